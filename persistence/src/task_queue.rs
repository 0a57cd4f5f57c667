//! Task queues: leases and the backlog of tasks that no poller was waiting for.

use std::collections::BTreeMap;

use async_trait::async_trait;
use bytes::Bytes;
use perdure_kernel::{NamespaceId, Timestamp};

use crate::StoreResult;

/// Names a stored task queue partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueueKey {
    /// The queue's namespace.
    pub namespace_id: NamespaceId,
    /// The queue's name, with its partition (`name`, `/_sys/name/3`).
    pub name: String,
    /// Number of `temporal.api.enums.v1.TaskQueueType`.
    pub task_type: i32,
}

/// A held lease on a queue partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueLease {
    /// Fencing token. Every write carries it, and every acquire increments it.
    pub range_id: i64,
    /// Opaque settings of the queue (rates, weights, user data). Empty for a new queue.
    pub record: Bytes,
}

/// A task's position in its queue. Tasks are read in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskPosition {
    /// Its priority level; lower ones come first. Not negative.
    pub level: i32,
    /// The task's order within the level.
    pub pass: i64,
    /// Unique in the queue.
    pub id: i64,
}

impl TaskPosition {
    /// The position before every task of a level.
    pub fn start_of(level: i32) -> Self {
        Self { level, pass: i64::MIN, id: i64::MIN }
    }
}

/// A task in the backlog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BacklogTask {
    /// Position in the queue.
    pub position: TaskPosition,
    /// Identifies the task's fairness key. Tasks of different keys share a level.
    pub fair_key: i64,
    /// When the task was created.
    pub created_at: Timestamp,
    /// After this the task need not be delivered; [`Timestamp::EPOCH`] for never.
    pub expires_at: Timestamp,
    /// Encoded task.
    pub task: Bytes,
}

/// A summary of a backlog.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BacklogSummary {
    /// Levels that hold tasks, ascending.
    pub levels: Vec<LevelSummary>,
}

/// A summary of one priority level of a backlog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LevelSummary {
    /// The level.
    pub level: i32,
    /// The pass of its first task.
    pub first_pass: i64,
    /// A histogram of creation times, ascending: each bucket's oldest creation time and its task count. A bucket spans
    /// one second or a thousandth of the time between the oldest and the newest task, whichever is longer.
    pub ages: Vec<(Timestamp, u64)>,
    /// The last pass of each `fair_key`, ascending by key. If there are more keys than requested, those with the
    /// greatest passes are kept.
    pub last_passes: Vec<(i64, i64)>,
}

/// Minimum width of a summary's histogram bucket, in nanoseconds.
pub const SUMMARY_SPAN_MIN: i64 = 1_000_000_000;

/// Number of histogram buckets between a level's oldest and newest task.
pub const SUMMARY_SPANS: i64 = 1000;

/// The fields of a task that a summary needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BacklogNote {
    /// The task's order within the level.
    pub pass: i64,
    /// Identifies the task's fairness key. Tasks of different keys share a level.
    pub fair_key: i64,
    /// When the task was created.
    pub created_at: Timestamp,
}

impl LevelSummary {
    /// Summarizes the tasks of a level. `tasks` must not be empty.
    pub fn of(level: i32, tasks: &[BacklogNote], keys_max: usize) -> Self {
        let created = || tasks.iter().map(|task| task.created_at.as_nanos());
        let (oldest, youngest) = (created().min().unwrap_or(0), created().max().unwrap_or(0));
        let span = SUMMARY_SPAN_MIN.max((youngest - oldest) / SUMMARY_SPANS);
        let mut ages: BTreeMap<i64, (Timestamp, u64)> = BTreeMap::new();
        let mut last: BTreeMap<i64, i64> = BTreeMap::new();
        for task in tasks {
            let of_span = ages.entry(task.created_at.as_nanos() / span).or_insert((task.created_at, 0));
            *of_span = (of_span.0.min(task.created_at), of_span.1 + 1);
            let pass = last.entry(task.fair_key).or_insert(task.pass);
            *pass = (*pass).max(task.pass);
        }
        let mut last_passes: Vec<(i64, i64)> = last.into_iter().collect();
        last_passes.sort_by_key(|(key, pass)| (std::cmp::Reverse(*pass), *key));
        last_passes.truncate(keys_max);
        last_passes.sort_unstable();
        let first_pass = tasks.iter().map(|task| task.pass).min().unwrap_or(0);
        Self { level, first_pass, ages: ages.into_values().collect(), last_passes }
    }
}

/// Task queue partitions and their backlogs.
#[async_trait]
pub trait TaskQueueStore: Send + Sync + 'static {
    /// Acquires the queue, creating it if needed. Increments the range id, which fences every earlier owner.
    async fn acquire_queue(&self, key: &QueueKey) -> StoreResult<QueueLease>;

    /// Appends tasks atomically and durably. `LeaseLost` when the range id does not match.
    async fn append_tasks(&self, key: &QueueKey, range_id: i64, tasks: Vec<BacklogTask>) -> StoreResult<()>;

    /// Returns up to `limit` tasks of level `after.level` that follow `after`, in order.
    async fn read_tasks(&self, key: &QueueKey, after: TaskPosition, limit: usize) -> StoreResult<Vec<BacklogTask>>;

    /// Summarizes a backlog, with at most `keys_max` keys per level. This scans the whole backlog, so it is meant for a
    /// new owner's startup.
    async fn summarize_backlog(&self, key: &QueueKey, keys_max: usize) -> StoreResult<BacklogSummary>;

    /// For each position in `through`, deletes the tasks of its level up to and including it. `LeaseLost` if the range
    /// id does not match.
    async fn ack_tasks(&self, key: &QueueKey, range_id: i64, through: Vec<TaskPosition>) -> StoreResult<()>;

    /// Replaces the queue's opaque record. `LeaseLost` when the range id does not match.
    async fn put_queue_record(&self, key: &QueueKey, range_id: i64, record: Bytes) -> StoreResult<()>;

    /// Every stored queue of a namespace, ordered by key.
    async fn list_queues(&self, namespace_id: &NamespaceId) -> StoreResult<Vec<QueueKey>>;

    /// Removes a queue with its backlog. Removing an absent queue is no error.
    async fn delete_queue(&self, key: &QueueKey) -> StoreResult<()>;
}
