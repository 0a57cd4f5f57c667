//! What a shard is told.

use std::sync::Arc;

use perdure_execution::workflow::calls::reset::Fork;
use perdure_kernel::{BusinessKey, ExecutionKey, ServiceError, Timestamp};
use perdure_outbound::Undelivered;
use perdure_persistence::{
    StoreError,
    shard::{ImmediateBatch, ShardLease, StoredExecution, TimerRow},
};
use perdure_proto::{api::workflowservice as ws, records};
use perdure_rpc::{Address, Addressed, Ask};

use super::memory::{
    executions::Current,
    job::{ResetAsk, TaskResult},
};
use crate::destinations::{Destination, Ticket};

/// A message to a shard.
pub(crate) enum ShardMsg {
    /// A request.
    Call(Addressed),
    /// The store gave the lease and what was pending under the one before, or failed to.
    LeaseTaken(Result<Box<TakenLease>, StoreError>),
    /// An execution was read.
    Loaded(Box<Loaded>),
    /// The commit in flight ended.
    Committed {
        /// The incarnation of the shard that sent it.
        epoch: u64,
        /// What the store said.
        result: Result<(), StoreError>,
    },
    /// A try to deliver a completion callback ended.
    CallbackTried(Box<CallbackTried>),
    /// A copy of a closed run to its archives ended.
    Archived(Box<Archived>),
    /// Whom an immediate task called has answered.
    TaskEnded {
        /// The incarnation of the shard for which the task called.
        epoch: u64,
        /// The task's id.
        id: i64,
        /// What was said.
        task_result: TaskResult,
    },
    /// Matching refused a task that is in memory only: its sticky worker is gone.
    StickyWorkerGone(Box<records::ImmediateTask>),
    /// A page of timer rows was read.
    TimersRead {
        /// The incarnation of the shard that asked.
        epoch: u64,
        /// The page.
        rows: Result<Vec<TimerRow>, StoreError>,
    },
    /// A write to a separate visibility store ended.
    VisibilityWritten {
        /// The incarnation of the shard that sent it.
        epoch: u64,
        /// What the store said.
        result: Result<(), StoreError>,
    },
    /// Rows with visibility tasks that were left in the store were read.
    VisibilityTasksRead {
        /// The incarnation of the shard that asked.
        epoch: u64,
        /// The page.
        rows: Result<Vec<ImmediateBatch>, StoreError>,
    },
    /// The histories that a reset needs were read.
    ResetRead(Box<ResetRead>),
    /// A direct query came back from a worker.
    QueryReturned(Box<QueryReturned>),
    /// Another node owns the shard from now on.
    Release,
    /// Other nodes have come or gone: one of them may have taken the lease while it saw this one dead.
    CheckLease,
    /// The database has changed, or other nodes have taken this one for dead.
    CacheIsStale,
    /// The node's memory for executions is used up: give back what is more than this shard's share.
    Trim,
    /// The time of day has jumped: runs may be due.
    TimeSkipped,
    /// A read that answered its asker itself has ended, or a refusal waits for its turn.
    Answered,
}

impl From<Addressed> for ShardMsg {
    fn from(call: Addressed) -> Self {
        Self::Call(call)
    }
}

/// A lease with the tasks that its predecessors left.
pub(crate) struct TakenLease {
    pub(crate) lease: ShardLease,
    pub(crate) immediate: Vec<ImmediateBatch>,
    pub(crate) timers: Vec<TimerRow>,
}

/// An execution as the store has it.
pub(crate) struct Loaded {
    pub(crate) key: BusinessKey,
    /// The incarnation of the shard that asked.
    pub(crate) epoch: u64,
    pub(crate) result: Result<LoadedRun, StoreError>,
}

/// What was found.
pub(crate) struct LoadedRun {
    /// The id's current run.
    pub(super) current: Current,
    /// The run asked for, and its stored form; `None` when that is the current one and there is none.
    pub(super) run: Option<(Arc<str>, Option<StoredExecution>)>,
}

/// Outcome of a query that went to a worker through matching.
pub(crate) struct QueryReturned {
    /// Whom it was for.
    pub(crate) to: Address,
    pub(crate) ask: Ask<Box<ws::QueryWorkflowRequest>, ws::QueryWorkflowResponse>,
    /// The worker's sticky queue was tried; the normal one is left.
    pub(crate) was_sticky: bool,
    pub(crate) result: Result<ws::QueryWorkflowResponse, ServiceError>,
}

/// A try to deliver a completion callback that ended.
pub(crate) struct CallbackTried {
    /// The incarnation of the shard that made it.
    pub(super) epoch: u64,
    pub(super) task: i64,
    pub(super) destination: Destination,
    pub(super) ticket: Ticket,
    /// `None` when it was given up: the history cannot be read, or the shard stops.
    pub(super) outcome: Option<Result<(), Undelivered>>,
}

/// A copy to archives that ended.
pub(crate) struct Archived {
    /// The incarnation of the shard that made it.
    pub(super) epoch: u64,
    pub(super) key: ExecutionKey,
    /// The wake-up that it was made for.
    pub(super) entry: (Timestamp, i64),
    /// `None` when the archives were not asked: they are busy, or left alone.
    pub(super) ticket: Option<Ticket>,
    /// Whether all is there; `None` when it was given up because the shard stops.
    pub(super) done: Option<bool>,
}

/// The histories that a reset asked for.
pub(crate) struct ResetRead {
    /// The incarnation of the shard that asked.
    pub(super) epoch: u64,
    pub(super) base: ExecutionKey,
    pub(super) ask: ResetAsk,
    pub(super) result: Result<Fork, StoreError>,
}
