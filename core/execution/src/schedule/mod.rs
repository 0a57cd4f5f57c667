//! Schedules: they start workflows at the times that their spec names.
//!
//! A schedule is an archetype of its own. Whatever comes due becomes an action that waits (`due`), the overlap policies
//! say which of them may start (`overlap`), and a start is an errand that the shard runs and whose outcome comes back
//! (`schedule_request`). A workflow that others wait for carries a completion callback, by which its end is told (`closed`).

mod change;
mod closed;
mod describe;
mod due;
mod forms;
mod overlap;
mod requests;
pub mod spec;
mod state;
mod step;
mod visibility;

use bytes::Bytes;
use perdure_kernel::{
    BusinessKey, ErrorKind, ExecutionKey, ServiceError, ServiceResult, Timestamp, VisibilityRecord,
    time_skipping::Pending,
};
use perdure_proto::{api::workflowservice as ws, records};

pub use self::{
    closed::closing,
    requests::{Outcome, ScheduleRequest, refusal},
    state::ScheduleState,
    visibility::{LIST_INFO, PAUSED, renew},
};
use crate::{
    Env,
    archetype::{Forms, ItemName, Machine, Verdict},
    items::Damaged,
};

/// Actions that are remembered to be shown.
const RECENT_MAX: usize = 10;

/// What can be asked of a schedule. The frontend has checked all of it.
#[derive(Clone, Debug, PartialEq)]
pub enum Input {
    /// Makes it.
    Create(Box<ws::CreateScheduleRequest>),
    /// Tells about it.
    Describe,
    /// Replaces what it is to do.
    Update(Box<ws::UpdateScheduleRequest>),
    /// Pauses, unpauses or triggers it, or has it make up for times.
    Patch(ws::PatchScheduleRequest),
    /// Tells its times between two instants.
    MatchingTimes(ws::ListScheduleMatchingTimesRequest),
    /// Removes it. The workflows that it started go on.
    Delete,
    /// A workflow that it started has closed for good.
    Closed(Box<records::ScheduledRunClosed>),
}

/// What is answered.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// To [`Input::Create`].
    Created(ws::CreateScheduleResponse),
    /// To [`Input::Describe`].
    Described(Box<ws::DescribeScheduleResponse>),
    /// To [`Input::MatchingTimes`].
    Times(ws::ListScheduleMatchingTimesResponse),
    /// To all else.
    Done,
}

/// The machine of schedules.
#[derive(Clone, Copy, Debug)]
pub struct Schedules;

type Answer = Verdict<ScheduleState, Reply>;

impl Machine for Schedules {
    type State = ScheduleState;
    type Input = Input;
    type Reply = Reply;

    fn decide(
        &self,
        key: &BusinessKey,
        run: Option<&ScheduleState>,
        input: &Input,
        env: &mut Env<'_>,
    ) -> ServiceResult<Answer> {
        if let Input::Create(request) = input {
            return change::create(key, run, request, env);
        }
        let run = run.ok_or_else(|| not_found(&key.business_id))?;
        match input {
            Input::Create(_) => Err(mistaken()),
            Input::Describe => Ok(describe::describe(run, env.now)),
            Input::Update(request) => change::update(run, request, env),
            Input::Patch(request) => change::patch(run, request, env),
            Input::MatchingTimes(request) => describe::matching_times(run, request),
            Input::Delete => Ok(Verdict::Remove(Reply::Done)),
            Input::Closed(close) => closed::closed(run, close, env),
        }
    }

    fn wake_at(&self, run: &ScheduleState) -> Option<Timestamp> {
        run.wake_at()
    }

    fn wake(&self, run: &ScheduleState, env: &mut Env<'_>) -> Verdict<ScheduleState, ()> {
        let now = env.now;
        if run.removal().is_some_and(|at| at <= now) {
            return Verdict::Remove(());
        }
        match run.wake_at() {
            // Taking what is due is part of every step.
            Some(at) if at <= now => step::Step::new(run, env).finish(()),
            Some(_) | None => Verdict::Reply(()),
        }
    }

    fn pending(&self, run: &ScheduleState) -> Pending {
        // One that waits for its removal alone has nothing to do any more.
        let wakes_for = run.wake_at().filter(|_| run.removal().is_none());
        wakes_for.map_or(Pending::Nothing, Pending::Time)
    }

    fn record(&self, run: &ScheduleState) -> Bytes {
        prost::Message::encode_to_vec(&run.record).into()
    }

    fn item(&self, run: &ScheduleState, item: &ItemName) -> Option<Bytes> {
        state::encode_item(run, item)
    }

    fn restore(
        &self,
        key: ExecutionKey,
        record: Bytes,
        items: Vec<(ItemName, Bytes)>,
    ) -> Result<ScheduleState, Damaged> {
        state::decode(key, record, items)
    }

    fn visibility(&self, run: &ScheduleState) -> Option<VisibilityRecord> {
        Some(visibility::visibility_record(run))
    }

    fn bytes(&self, run: &ScheduleState) -> usize {
        run.size()
    }

    fn forms(&self) -> Option<Forms<Input, Reply>> {
        Some(forms::FORMS)
    }
}

/// The refusal of whatever names a schedule that is not there, as clients know it.
fn not_found(schedule_id: &str) -> ServiceError {
    ServiceError::not_found(format!("workflow not found for ID: temporal-sys-scheduler:{schedule_id}"))
}

fn mistaken() -> ServiceError {
    ServiceError::new(ErrorKind::Internal, "a schedule answered another question")
}
