//! Batch operations: one call for each of many executions.
//!
//! A batch is an archetype, and its record holds its progress. The shard runs one step at a time (`next_step`): it
//! reads the next page of targets from visibility, or processes some of them (`calls`). The step's result comes back as
//! an ordinary input (`report`) and schedules the next step. A batch therefore resumes where it was when its shard
//! restarts. If a report is lost, the step is repeated with the same request ids.

mod calls;
mod describe;
mod forms;
mod kind;
mod next_step;
mod report;
mod start;
mod state;
mod step;
mod visibility;

use bytes::Bytes;
use perdure_kernel::{
    BusinessKey, ExecutionKey, ServiceError, ServiceResult, Timestamp, VisibilityRecord, time_skipping::Pending,
};
use perdure_proto::{
    api::{enums::WorkflowExecutionStatus, workflowservice as ws},
    peer,
};

pub use self::{
    calls::{ResetPoint, TargetRequest, UnresolvedReset},
    kind::OperationKind,
    next_step::BatchStep,
    report::LIST_TRIES_MAX,
    state::BatchState,
    visibility::{DIVISION, TYPE_NAME, info},
};
use crate::{
    Env,
    archetype::{Forms, ItemName, Machine, Verdict},
    items::Damaged,
};

/// A request to a batch, already validated by the frontend.
#[derive(Clone, Debug, PartialEq)]
pub enum Input {
    /// Starts the batch.
    Start(Box<peer::StartBatch>),
    /// Describes the batch.
    Describe,
    /// Stops the batch. Completed work is not undone.
    Stop(ws::StopBatchOperationRequest),
    /// Reports the result of a step.
    Report(peer::BatchReport),
}

/// The reply to an [`Input`].
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// To [`Input::Describe`].
    Described(Box<ws::DescribeBatchOperationResponse>),
    /// To every other input.
    Done,
}

/// The state machine of batches.
#[derive(Clone, Copy, Debug)]
pub struct Batches;

type BatchVerdict = Verdict<BatchState, Reply>;

impl Machine for Batches {
    type State = BatchState;
    type Input = Input;
    type Reply = Reply;

    fn decide(
        &self,
        key: &BusinessKey,
        run: Option<&BatchState>,
        input: &Input,
        env: &mut Env<'_>,
    ) -> ServiceResult<BatchVerdict> {
        let there = || run.ok_or_else(|| not_found(&key.business_id));
        match input {
            Input::Start(start) => start::start(key, run, start, env),
            Input::Describe => Ok(describe::describe(there()?)),
            Input::Stop(_) => {
                let run = there()?;
                if !run.is_open() {
                    return Err(ServiceError::not_found("workflow execution already completed"));
                }
                let mut step = step::BatchDraft::new(run);
                step.close(WorkflowExecutionStatus::Terminated, env);
                Ok(step.finish(Reply::Done))
            }
            Input::Report(report) => Ok(report::take(there()?, report, env)),
        }
    }

    fn wake_at(&self, run: &BatchState) -> Option<Timestamp> {
        run.wake_at()
    }

    fn wake(&self, run: &BatchState, env: &mut Env<'_>) -> Verdict<BatchState, ()> {
        if run.wake_at().is_none_or(|at| at > env.now) {
            return Verdict::Reply(());
        }
        if !run.is_open() {
            return Verdict::Remove(());
        }
        let mut step = step::BatchDraft::new(run);
        step.schedule_next_step(env.now, env.now);
        step.finish(())
    }

    fn pending(&self, run: &BatchState) -> Pending {
        // A batch that only awaits deletion has nothing pending.
        run.wake_at().filter(|_| run.is_open()).map_or(Pending::Nothing, Pending::Time)
    }

    fn record(&self, run: &BatchState) -> Bytes {
        prost::Message::encode_to_vec(&run.record).into()
    }

    fn item(&self, run: &BatchState, item: &ItemName) -> Option<Bytes> {
        state::encode_item(run, item)
    }

    fn restore(&self, key: ExecutionKey, record: Bytes, items: Vec<(ItemName, Bytes)>) -> Result<BatchState, Damaged> {
        state::decode(key, record, items)
    }

    fn visibility(&self, run: &BatchState) -> Option<VisibilityRecord> {
        Some(visibility::visibility_record(run))
    }

    fn bytes(&self, run: &BatchState) -> usize {
        run.size()
    }

    fn forms(&self) -> Option<Forms<Input, Reply>> {
        Some(forms::FORMS)
    }
}

/// The error for a batch that does not exist, in Temporal's wording.
fn not_found(job_id: &str) -> ServiceError {
    ServiceError::not_found(format!("workflow not found for ID: {job_id}"))
}
