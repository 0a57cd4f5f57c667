//! The shard actor's messages.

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
    executions::CurrentRun,
    job::{ResetAsk, TaskResult},
};
use crate::destinations::{CallbackDestination, Ticket};

/// A message to a shard.
pub(crate) enum ShardMsg {
    /// A request.
    Call(Addressed),
    /// A lease acquisition ended. On success it carries the work that was pending under the previous lease.
    LeaseTaken(Result<Box<TakenLease>, StoreError>),
    /// An execution was loaded.
    Loaded(Box<LoadResult>),
    /// The commit in flight ended.
    Committed {
        /// The incarnation of the shard that sent it.
        epoch: u64,
        /// The store's result.
        result: Result<(), StoreError>,
    },
    /// An attempt to deliver a completion callback ended.
    CallbackTried(Box<CallbackTried>),
    /// The archival of a closed run ended.
    Archived(Box<Archived>),
    /// An immediate task's call returned.
    TaskEnded {
        /// The incarnation of the shard for which the task called.
        epoch: u64,
        /// The task's id.
        id: i64,
        /// The call's result.
        task_result: TaskResult,
    },
    /// Matching rejected a speculative task because its sticky worker is gone.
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
        /// The store's result.
        result: Result<(), StoreError>,
    },
    /// Rows with spilled visibility tasks were read.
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
    /// Another node now owns the shard.
    Release,
    /// Membership changed. Another node may have taken the lease while it considered this one dead.
    CheckLease,
    /// The database has changed, or other nodes have declared this one dead.
    CacheIsStale,
    /// The node's memory budget is exceeded. The shard must evict down to its share.
    Trim,
    /// The wall clock has jumped, so timers may be due.
    TimeSkipped,
    /// A read that responded to its caller directly has ended, or a rejection is waiting to be processed.
    Answered,
}

impl From<Addressed> for ShardMsg {
    fn from(call: Addressed) -> Self {
        Self::Call(call)
    }
}

/// A lease, with the tasks and timers that previous owners left.
pub(crate) struct TakenLease {
    pub(crate) lease: ShardLease,
    pub(crate) immediate: Vec<ImmediateBatch>,
    pub(crate) timers: Vec<TimerRow>,
}

/// The result of loading an execution.
pub(crate) struct LoadResult {
    pub(crate) key: BusinessKey,
    /// The incarnation of the shard that asked.
    pub(crate) epoch: u64,
    pub(crate) result: Result<LoadedRun, StoreError>,
}

/// What a load found.
pub(crate) struct LoadedRun {
    /// The id's current run.
    pub(super) current: CurrentRun,
    /// The requested run's id and stored form; `None` if the current run was requested and there is none.
    pub(super) run: Option<(Arc<str>, Option<StoredExecution>)>,
}

/// Outcome of a query that went to a worker through matching.
pub(crate) struct QueryReturned {
    /// The query's target.
    pub(crate) to: Address,
    pub(crate) ask: Ask<Box<ws::QueryWorkflowRequest>, ws::QueryWorkflowResponse>,
    /// True if the query went to the sticky queue, so that the normal queue can still be tried.
    pub(crate) was_sticky: bool,
    pub(crate) result: Result<ws::QueryWorkflowResponse, ServiceError>,
}

/// A finished attempt to deliver a completion callback.
pub(crate) struct CallbackTried {
    /// The incarnation of the shard that made it.
    pub(super) epoch: u64,
    pub(super) task: i64,
    pub(super) destination: CallbackDestination,
    pub(super) ticket: Ticket,
    /// `None` if the attempt was abandoned: the history is unreadable, or the shard is stopping.
    pub(super) outcome: Option<Result<(), Undelivered>>,
}

/// A finished archival attempt.
pub(crate) struct Archived {
    /// The incarnation of the shard that made it.
    pub(super) epoch: u64,
    pub(super) key: ExecutionKey,
    /// The timer that triggered the attempt.
    pub(super) entry: (Timestamp, i64),
    /// `None` if the attempt was not admitted: the archives are at their concurrency limit or their circuit breaker is
    /// open.
    pub(super) ticket: Option<Ticket>,
    /// Whether everything was archived; `None` if the attempt was abandoned because the shard is stopping.
    pub(super) done: Option<bool>,
}

/// The histories read for a reset.
pub(crate) struct ResetRead {
    /// The incarnation of the shard that asked.
    pub(super) epoch: u64,
    pub(super) base: ExecutionKey,
    pub(super) ask: ResetAsk,
    pub(super) result: Result<Fork, StoreError>,
}
