//! Batch operations: one call for each of many executions.
//!
//! A batch is an archetype of its own. Its record says how far it has come. What is to be done next is an errand
//! (`errand`) that the shard runs: the next targets are read from a list, or some of them are dealt with (`calls`). What came
//! of it is an input (`report`) like any other, and begins the next errand. So a batch goes on where it was when its shard
//! starts anew, and what an errand did whose report got lost is done again under the same request ids.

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
    calls::{Call, Reset, ResetPoint},
    kind::Kind,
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

/// What can be asked of a batch. The frontend has checked all of it.
#[derive(Clone, Debug, PartialEq)]
pub enum Input {
    /// Begins it.
    Start(Box<peer::StartBatch>),
    /// Tells about it.
    Describe,
    /// Ends it. What it has done stays.
    Stop(ws::StopBatchOperationRequest),
    /// An errand has come to its end.
    Report(peer::BatchReport),
}

/// What is answered.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// To [`Input::Describe`].
    Described(Box<ws::DescribeBatchOperationResponse>),
    /// To all else.
    Done,
}

/// The machine of batches.
#[derive(Clone, Copy, Debug)]
pub struct Batches;

type Answer = Verdict<BatchState, Reply>;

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
    ) -> ServiceResult<Answer> {
        let there = || run.ok_or_else(|| not_found(&key.business_id));
        match input {
            Input::Start(start) => start::start(key, run, start, env),
            Input::Describe => Ok(describe::describe(there()?)),
            Input::Stop(_) => {
                let run = there()?;
                if !run.is_open() {
                    return Err(ServiceError::not_found("workflow execution already completed"));
                }
                let mut step = step::Step::new(run);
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
        let mut step = step::Step::new(run);
        step.go_on(env.now, env.now);
        step.finish(())
    }

    fn pending(&self, run: &BatchState) -> Pending {
        // One that waits for its removal alone has nothing to do any more.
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

/// The refusal of whatever names a batch that is not there, as clients know it.
fn not_found(job_id: &str) -> ServiceError {
    ServiceError::not_found(format!("workflow not found for ID: {job_id}"))
}
