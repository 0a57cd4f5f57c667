//! Schedules, which start workflows at the times given by a spec.
//!
//! A schedule is an archetype. Each due time becomes a buffered action (`due`), and the overlap policies decide which
//! actions may start (`overlap`). Each start is an effect (`requests`, `effects`). A workflow
//! that other actions wait for has a completion callback, which notifies the schedule when it closes (`closed`).

mod change;
mod closed;
mod describe;
mod due;
mod effects;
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
    requests::{RequestOutcome, ScheduleRequest},
    state::ScheduleState,
    visibility::{LIST_INFO, PAUSED, renew},
};
use crate::{
    Env,
    archetype::{Effect, EffectOutcome, Forms, ItemName, Machine, Verdict},
    items::Damaged,
    workflow::NewTask,
};

/// The number of recent actions kept for describe.
const RECENT_MAX: usize = 10;

/// A request to a schedule, already validated by the frontend.
#[derive(Clone, Debug, PartialEq)]
pub enum Input {
    /// Creates the schedule.
    Create(Box<ws::CreateScheduleRequest>),
    /// Describes the schedule.
    Describe,
    /// Replaces its definition.
    Update(Box<ws::UpdateScheduleRequest>),
    /// Pauses, unpauses, triggers or backfills it.
    Patch(ws::PatchScheduleRequest),
    /// Lists its matching times in a range.
    MatchingTimes(ws::ListScheduleMatchingTimesRequest),
    /// Deletes it. Workflows that it started keep running.
    Delete,
    /// The last run of a workflow that it started has closed.
    Closed(Box<records::ScheduledRunClosed>),
}

/// The reply to an [`Input`].
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// To [`Input::Create`].
    Created(ws::CreateScheduleResponse),
    /// To [`Input::Describe`].
    Described(Box<ws::DescribeScheduleResponse>),
    /// To [`Input::MatchingTimes`].
    Times(ws::ListScheduleMatchingTimesResponse),
    /// To every other input.
    Done,
}

/// The state machine of schedules.
#[derive(Clone, Copy, Debug)]
pub struct Schedules;

type ScheduleVerdict = Verdict<ScheduleState, Reply>;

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
    ) -> ServiceResult<ScheduleVerdict> {
        if let Input::Create(request) = input {
            return change::create(key, run, request, env);
        }
        let run = run.ok_or_else(|| not_found(&key.business_id))?;
        match input {
            Input::Create(_) => Err(unexpected_reply()),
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
            // Every step processes the due times.
            Some(at) if at <= now => step::ScheduleDraft::new(run, env).finish(()),
            Some(_) | None => Verdict::Reply(()),
        }
    }

    fn effect(
        &self,
        run: &ScheduleState,
        task: &NewTask,
        _: records::MessageOrigin,
        env: &mut Env<'_>,
    ) -> Option<Effect> {
        let NewTask::Schedule(task) = task else { return None };
        effects::effect(run, task, env)
    }

    fn effect_ended(
        &self,
        run: &ScheduleState,
        task: &NewTask,
        outcome: EffectOutcome,
        env: &mut Env<'_>,
    ) -> Verdict<ScheduleState, ()> {
        let NewTask::Schedule(task) = task else { return Verdict::Reply(()) };
        effects::ended(run, task, outcome, env).map_or(Verdict::Reply(()), |transition| Verdict::Change(transition, ()))
    }

    fn pending(&self, run: &ScheduleState) -> Pending {
        // A schedule that only awaits deletion has nothing pending.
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

/// The error for a schedule that does not exist, in Temporal's wording.
fn not_found(schedule_id: &str) -> ServiceError {
    ServiceError::not_found(format!("workflow not found for ID: temporal-sys-scheduler:{schedule_id}"))
}

fn unexpected_reply() -> ServiceError {
    ServiceError::new(ErrorKind::Internal, "a schedule returned an unexpected reply")
}
