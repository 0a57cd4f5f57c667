//! Requests from background jobs to shards: namespace deletion, checks, repairs and descriptions.

use std::time::Duration;

use perdure_kernel::{ShardId, Timestamp};

/// Deletes a run of any archetype. An open workflow is terminated first. A missing run is not an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemoveRun;

/// Rewrites the rows derived from a run's record: its visibility record and its wake-up timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RepairRun;

/// Describes the shard itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DescribeShard;

/// Tells the new owner to wait: the previous owner is flushing its pending writes and will then send [`TakeOver`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AwaitHandOver;

/// Tells the new owner to acquire the shard now: the previous owner has released it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TakeOver;

/// A shard's in-memory state.
#[derive(Clone, Debug, PartialEq)]
pub struct ShardDescription {
    /// The shard id.
    pub shard: ShardId,
    /// The owner name under which it acquires leases.
    pub owner: String,
    /// The range id that it holds; `None` while it waits for one.
    pub range_id: Option<i64>,
    /// How many times the shard has reloaded since its actor was created.
    pub renewals: u64,
    /// Business ids in memory.
    pub executions: usize,
    /// Estimated size of the cached executions, in bytes.
    pub cache_bytes: usize,
    /// The limit on `cache_bytes`.
    pub cache_bytes_max: usize,
    /// Immediate tasks that are not finished.
    pub tasks: usize,
    /// Timers in memory.
    pub timers: usize,
    /// When the next of them is due.
    pub next_timer: Option<Timestamp>,
    /// All stored timers up to this time are in memory; `None` if every stored timer is.
    pub timer_horizon: Option<Timestamp>,
    /// Long polls waiting for events.
    pub long_polls: usize,
    /// Requests that wait for the lease.
    pub waiting: usize,
    /// Age of the commit in flight; `None` if there is none.
    pub commit_age: Option<Duration>,
}
