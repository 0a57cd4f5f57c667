//! Standalone activities: activities that clients start directly, without a workflow.
//!
//! A standalone activity has an id, is dispatched through the same task queues as workflow activities, is retried
//! according to its policy, and keeps its outcome until retention deletes it. It has no history: its state is its
//! record and a few items.

mod attempt;
mod callbacks;
mod describe;
mod end;
mod forms;
mod operate;
mod options;
mod outcome;
mod start;
mod state;
mod step;
mod timers;
mod update_options;
mod visibility;

use std::sync::Arc;

use bytes::Bytes;
use perdure_kernel::{
    BusinessKey, ErrorKind, ExecutionKey, ServiceError, ServiceResult, Timestamp, VisibilityRecord,
    time_skipping::Pending,
};
use perdure_proto::{
    api::{common::Payloads, workflowservice as ws},
    records, tokens,
};

pub use self::{
    start::{check_policies, fill_timeouts},
    state::ActivityState,
};
use crate::{
    Env,
    archetype::{Forms, ItemName, Machine, Verdict},
    items::Damaged,
    workflow::{
        NewTask,
        calls::activity_outcome::{AttemptOutcome, Reporter},
    },
};

/// A request to a standalone activity, already validated by the frontend.
#[derive(Clone, Debug, PartialEq)]
pub enum Input {
    /// Starts the activity, or applies the id policies if the id is in use.
    Start(Box<ws::StartActivityExecutionRequest>),
    /// Describes the activity: immediately, or once it has changed since the token was issued.
    Describe(Box<ws::DescribeActivityExecutionRequest>, Option<tokens::ActivityWatch>),
    /// Waits for its outcome.
    Poll,
    /// Requests cancellation.
    RequestCancel(ws::RequestCancelActivityExecutionRequest),
    /// Terminates the activity.
    Terminate(ws::TerminateActivityExecutionRequest),
    /// Terminates the activity if it is running, and deletes it.
    Delete,
    /// Prevents further attempts from starting.
    Pause(ws::PauseActivityExecutionRequest),
    /// Lets attempts start again.
    Unpause(ws::UnpauseActivityExecutionRequest),
    /// Restarts from the first attempt.
    Reset(ws::ResetActivityExecutionRequest),
    /// Changes its options.
    UpdateOptions(Box<ws::UpdateActivityExecutionOptionsRequest>),
    /// A poller took the task of an attempt.
    StartTask(Box<TaskStart>),
    /// Reports the attempt's outcome, by task token or by id.
    Report(tokens::ActivityTask, AttemptOutcome, Reporter),
    /// A heartbeat, with details to resume from.
    Heartbeat(tokens::ActivityTask, Option<Payloads>),
}

/// An attempt's task that was matched with a poller.
#[derive(Clone, Debug, PartialEq)]
pub struct TaskStart {
    /// The task as matching queued it.
    pub task: records::QueuedTask,
    /// Unique per match. A retry with the same id gets the same response.
    pub request_id: String,
    /// The poll request.
    pub poll: Arc<ws::PollActivityTaskQueueRequest>,
    /// The worker's SDK, from its `client-name` header.
    pub sdk_name: Arc<str>,
}

/// The reply to an [`Input`].
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// To [`Input::Start`].
    Started(Box<ws::StartActivityExecutionResponse>),
    /// To [`Input::Describe`].
    Described(Box<ws::DescribeActivityExecutionResponse>),
    /// To [`Input::Poll`].
    Polled(Box<ws::PollActivityExecutionResponse>),
    /// To [`Input::StartTask`].
    Task(Box<ws::PollActivityTaskQueueResponse>),
    /// To [`Input::Heartbeat`].
    Alive(ws::RecordActivityTaskHeartbeatResponse),
    /// To [`Input::UpdateOptions`].
    Options(Box<ws::UpdateActivityExecutionOptionsResponse>),
    /// To every other input.
    Done,
}

/// Types that a [`Reply`] may hold.
pub trait FromReply: Sized {
    /// Extracts the response from `reply`.
    ///
    /// # Errors
    ///
    /// `Internal` if the reply holds another type.
    fn from_reply(reply: Reply) -> ServiceResult<Self>;
}

macro_rules! replies {
    ($($variant:ident($type:ty);)*) => {
        $(impl FromReply for $type {
            fn from_reply(reply: Reply) -> ServiceResult<Self> {
                if let Reply::$variant(answer) = reply { Ok(answer) } else { Err(unexpected_reply()) }
            }
        })*
    };
}

replies! {
    Started(Box<ws::StartActivityExecutionResponse>);
    Described(Box<ws::DescribeActivityExecutionResponse>);
    Polled(Box<ws::PollActivityExecutionResponse>);
    Task(Box<ws::PollActivityTaskQueueResponse>);
    Alive(ws::RecordActivityTaskHeartbeatResponse);
    Options(Box<ws::UpdateActivityExecutionOptionsResponse>);
}

impl FromReply for () {
    fn from_reply(_reply: Reply) -> ServiceResult<Self> {
        Ok(())
    }
}

fn unexpected_reply() -> ServiceError {
    ServiceError::new(ErrorKind::Internal, "an activity returned an unexpected reply")
}

/// The state machine of standalone activities.
#[derive(Clone, Copy, Debug)]
pub struct Activities;

type ActivityVerdict = Verdict<ActivityState, Reply>;

impl Machine for Activities {
    type State = ActivityState;
    type Input = Input;
    type Reply = Reply;

    fn decide(
        &self,
        key: &BusinessKey,
        run: Option<&ActivityState>,
        input: &Input,
        env: &mut Env<'_>,
    ) -> ServiceResult<ActivityVerdict> {
        if let Input::Start(request) = input {
            return start::decide(key, run, request, env);
        }
        let run = run.ok_or_else(|| not_found(&key.business_id))?;
        match input {
            Input::Start(_) => Err(unexpected_reply()),
            Input::Describe(request, watch) => describe::describe(run, request, watch.as_ref(), env),
            Input::Poll => Ok(describe::poll(run, env)),
            Input::RequestCancel(request) => end::request_cancel(run, request, env),
            Input::Terminate(request) => end::terminate(run, request, env),
            Input::Delete => Ok(Verdict::Remove(Reply::Done)),
            Input::Pause(request) => operate::pause(run, request, env),
            Input::Unpause(request) => operate::unpause(run, request, env),
            Input::Reset(request) => operate::reset(run, request, env),
            Input::UpdateOptions(request) => update_options::update(run, request, env),
            Input::StartTask(start) => attempt::start_task(run, start, env),
            Input::Report(token, outcome, reporter) => outcome::report(run, token, outcome, reporter, env),
            Input::Heartbeat(token, details) => attempt::heartbeat(run, token, details.as_ref(), env),
        }
    }

    fn wake_at(&self, run: &ActivityState) -> Option<Timestamp> {
        run.next_deadline().map(|(at, _)| at)
    }

    fn wake(&self, run: &ActivityState, env: &mut Env<'_>) -> Verdict<ActivityState, ()> {
        timers::wake(run, env)
    }

    fn record(&self, run: &ActivityState) -> Bytes {
        state::encode_record(run)
    }

    fn item(&self, run: &ActivityState, item: &ItemName) -> Option<Bytes> {
        state::encode_item(run, item.0)
    }

    fn restore(
        &self,
        key: ExecutionKey,
        record: Bytes,
        items: Vec<(ItemName, Bytes)>,
    ) -> Result<ActivityState, Damaged> {
        state::decode(key, record, items)
    }

    fn visibility(&self, run: &ActivityState) -> Option<VisibilityRecord> {
        Some(visibility::visibility_record(run))
    }

    fn awaits_worker(&self, run: &ActivityState, task: &NewTask) -> bool {
        matches!(task, NewTask::Activity(task) if run.awaits(task.attempt, task.stamp))
    }

    fn undelivered_tasks(&self, run: &ActivityState) -> Vec<NewTask> {
        let is_due = run.status() == records::ActivityStatus::Scheduled && !run.attempt.waits_for_retry;
        is_due.then(|| run.task()).into_iter().collect()
    }

    fn pending(&self, run: &ActivityState) -> Pending {
        run.pending()
    }

    fn bytes(&self, run: &ActivityState) -> usize {
        run.size()
    }

    fn forms(&self) -> Option<Forms<Input, Reply>> {
        Some(forms::FORMS)
    }
}

/// The error for an activity or attempt that does not exist.
fn not_found(activity_id: &str) -> ServiceError {
    ServiceError::not_found(format!("activity not found for ID: {activity_id}"))
}
