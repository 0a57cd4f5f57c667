//! The inputs and outputs of a partition's state machine.

use std::{sync::Arc, time::Duration};

use perdure_kernel::Timestamp;
use perdure_proto::records::QueuedTask;

/// Identifies a poll. The actor assigns ascending ids, which order the poller queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PollId(pub u64);

/// Identifies a pending request to add a task. Assigned by the actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AskId(pub u64);

/// Identifies a query. The actor assigns ascending ids, which order waiting queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueryId(pub u64);

/// Identifies a match of a poll with work until history responds. Assigned by the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StartId(pub u64);

/// Identifies a task forwarded to the parent partition. Assigned by the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ForwardId(pub u64);

/// A task's position in the backlog. Tasks are served in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// Index of its priority level.
    pub level: usize,
    /// Its order within the level: see [`crate::fairness`].
    pub pass: i64,
    /// Unique in the queue, ascending with time.
    pub id: i64,
}

/// A task in the backlog.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredTask {
    /// Its position.
    pub place: Position,
    /// Hash of its fairness key: see [`crate::fairness`].
    pub key: u64,
    /// The task.
    pub task: Arc<QueuedTask>,
}

/// A summary of the backlog left by previous owners.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BacklogSurvey {
    /// Levels with tasks.
    pub levels: Vec<LevelSurvey>,
}

/// A summary of one priority level's backlog.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LevelSurvey {
    /// Index of the priority level.
    pub level: usize,
    /// Pass of the first task.
    pub first_pass: i64,
    /// A histogram of creation times: each bucket's oldest time and task count.
    pub ages: Vec<(Timestamp, u64)>,
    /// Fairness key hashes with their last passes. If there are too many keys, those with the greatest passes.
    pub last_passes: Vec<(u64, i64)>,
}

/// An operator's task queue configuration, scaled to one partition.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct QueueConfig {
    /// Dispatches per second for a fairness key of weight 1; `None` for no limit.
    pub key_rate: Option<f64>,
    /// Weight overrides by fairness key hash. They replace the tasks' own weights.
    pub weights: std::collections::BTreeMap<u64, f32>,
}

/// The result of recording a task's start in history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartOutcome {
    /// The start was recorded and the actor has answered the poll. The delivery outcome follows as [`Input::Arrived`]
    /// or [`Input::Lost`].
    Delivered,
    /// The task is obsolete or can never start. Drop it and requeue the poll.
    Dropped,
    /// A transient failure. Retry the task later and requeue the poll.
    Later,
    /// The poller disconnected before history was called.
    PollerGone,
}

/// How a forwarded poll, task or query ended at the parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forwarded {
    /// The poll was answered with work, the task found a poller, or the query was answered.
    Done,
    /// No match before the deadline.
    Empty,
    /// The call to the parent failed.
    Failed,
}

/// An event for a partition.
#[derive(Clone, Debug, PartialEq)]
pub enum Input {
    /// The partition was loaded.
    Opened,
    /// A worker asks for work.
    PollArrived {
        /// Its id.
        poll: PollId,
        /// When to send an empty response.
        deadline: Timestamp,
    },
    /// A poller disconnected.
    PollGone {
        /// Which poll.
        poll: PollId,
    },
    /// History, or a child partition, offers a task.
    TaskAdded {
        /// The request to acknowledge.
        ask: AskId,
        /// The task.
        task: Arc<QueuedTask>,
        /// Set by a child partition: keep the task in memory until then, never store it.
        until: Option<Timestamp>,
    },
    /// A task reached its worker.
    Arrived {
        /// The task's start.
        start: StartId,
    },
    /// A task did not reach its worker, and is dispatched again at once.
    Lost {
        /// The task's start.
        start: StartId,
        /// The request id under which history recorded the start. The next start reuses it.
        request_id: String,
        /// A new request id for a forwarded task. This partition takes ownership of it, because the child does not know
        /// that it was started. No caller waits for this acknowledgement.
        ask: AskId,
    },
    /// History, or a child partition, sends a query for a worker.
    QueryAdded {
        /// Its id.
        query: QueryId,
        /// When its caller stops waiting.
        deadline: Timestamp,
    },
    /// A worker, or the parent partition, answered a query, and the actor has relayed the answer.
    QueryAnswered {
        /// Which query.
        query: QueryId,
    },
    /// History responded to a start.
    Started {
        /// Which start.
        start: StartId,
        /// The result.
        outcome: StartOutcome,
    },
    /// The store granted the lease.
    LeaseAcquired {
        /// The lease's range id.
        range_id: i64,
    },
    /// The store summarized the backlog.
    Surveyed(BacklogSurvey),
    /// The store could not grant the lease.
    LeaseFailed,
    /// The store wrote the tasks of [`Output::Append`].
    Appended,
    /// The write failed, or its outcome is unknown.
    AppendFailed,
    /// The store read a page.
    PageRead {
        /// Tasks of one level, ascending, without those that could not be decoded.
        tasks: Vec<StoredTask>,
        /// Position of the last row; `None` if there were no rows.
        last: Option<Position>,
        /// Whether the page was full, so that more may follow.
        full: bool,
    },
    /// A read or survey failed.
    ReadFailed,
    /// Stored tasks whose work was done under an earlier owner of the queue.
    FoundDone(Vec<Position>),
    /// The store deleted finished tasks.
    Acked,
    /// The store could not delete.
    AckFailed,
    /// A forwarded poll completed.
    PollForwarded {
        /// Which poll.
        poll: PollId,
        /// How it ended.
        outcome: Forwarded,
    },
    /// A forwarded task completed.
    TaskForwarded {
        /// Which task.
        forward: ForwardId,
        /// How it ended.
        outcome: Forwarded,
    },
    /// Sets the partition's dispatches per second: `None` is no limit, and 0 stops dispatch.
    RateSet(Option<f64>),
    /// Sets the operator's configuration.
    Configured(Box<QueueConfig>),
    /// Time passed: see [`crate::QueueMachine::next_wake`].
    Tick,
    /// The partition is about to stop: return all tasks to their senders and end all polls.
    Drain,
}

/// Where a dispatched task came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskSource {
    /// Directly from its sender (a sync match).
    Memory,
    /// From the backlog.
    Backlog,
}

/// The work that a poll is matched with.
#[derive(Clone, Debug, PartialEq)]
pub enum Work {
    /// A task.
    Task {
        /// The task.
        task: Arc<QueuedTask>,
        /// Makes the start idempotent: a task keeps the same number until a start succeeds.
        request: u64,
        /// Where it came from.
        source: TaskSource,
        /// How long the task has been in this partition's memory.
        waited: Duration,
    },
    /// A query.
    Query {
        /// Which one.
        query: QueryId,
    },
}

/// Why a task is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddRefusal {
    /// No worker polls the sticky queue.
    StickyWorkerUnavailable,
    /// Too many tasks are waiting to be written.
    Overloaded,
    /// The backlog write failed. The task may still have been stored.
    NotStored,
    /// No poller arrived before the child partition's deadline.
    NoPoller,
    /// The partition is stopping.
    Stopping,
}

/// Why a query ends without an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryRefusal {
    /// No worker polls the sticky queue.
    StickyWorkerUnavailable,
    /// No worker has polled the queue recently.
    NoPoller,
    /// The caller's deadline passed.
    DeadlineExceeded,
    /// Too many queries are in flight.
    Overloaded,
    /// The partition is stopping.
    Stopping,
}

/// An effect for the actor to carry out.
#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    /// Ask history to record the start; answer with [`Input::Started`].
    Start {
        /// Identifies the match.
        start: StartId,
        /// The poll that gets the work.
        poll: PollId,
        /// The work.
        work: Work,
    },
    /// Send a poller an empty response. Also ends a forwarded poll.
    AnswerPollEmpty {
        /// Which poll.
        poll: PollId,
    },
    /// Reject a poll because too many are waiting.
    RefusePoll {
        /// Which poll.
        poll: PollId,
    },
    /// Acknowledge a task.
    AckAdd {
        /// The request that added the task.
        ask: AskId,
    },
    /// Reject a task.
    RefuseAdd {
        /// The request that added the task.
        ask: AskId,
        /// Why.
        refusal: AddRefusal,
    },
    /// Return a task that was started, but reached no worker, to its run.
    Return {
        /// The task, with the request id of its start.
        task: Arc<QueuedTask>,
        /// The request that waits for its acknowledgement, if any.
        ask: Option<AskId>,
    },
    /// End a query without an answer.
    FailQuery {
        /// Which query.
        query: QueryId,
        /// Why.
        refusal: QueryRefusal,
    },
    /// Acquire the lease; answer with [`Input::LeaseAcquired`] or [`Input::LeaseFailed`].
    AcquireLease,
    /// Write to the backlog; answer with [`Input::Appended`] or [`Input::AppendFailed`].
    Append {
        /// The fencing token.
        range_id: i64,
        /// Ascending by id.
        tasks: Vec<StoredTask>,
    },
    /// Summarize the backlog; answer with [`Input::Surveyed`] or [`Input::ReadFailed`].
    Survey,
    /// Read a level of the backlog; answer with [`Input::PageRead`] or [`Input::ReadFailed`].
    Read {
        /// Read this level's tasks after this position.
        after: Position,
        /// The maximum number of rows.
        limit: usize,
    },
    /// Delete finished tasks; answer with [`Input::Acked`] or [`Input::AckFailed`].
    Ack {
        /// The fencing token.
        range_id: i64,
        /// For each listed level, delete every task up to this position.
        through: Vec<Position>,
    },
    /// Forward a poll to the parent; answer with [`Input::PollForwarded`].
    ForwardPoll {
        /// Which poll.
        poll: PollId,
    },
    /// Offer a task to the parent; answer with [`Input::TaskForwarded`].
    ForwardTask {
        /// Identifies the forwarded task.
        forward: ForwardId,
        /// The task.
        task: Arc<QueuedTask>,
        /// The deadline for a match at the parent.
        until: Timestamp,
    },
    /// Forward a query to the parent; relay its answer and send [`Input::QueryAnswered`].
    ForwardQuery {
        /// Which query.
        query: QueryId,
    },
    /// A task expired and was dropped.
    TaskExpired,
    /// The partition was idle for [`crate::Settings::idle_max`] and may be unloaded.
    GoIdle,
}
