//! Settings and bounds of a task queue partition.

use std::time::Duration;

pub use perdure_kernel::settings::QueueSettings as Settings;

/// Maximum tasks waiting in memory for a poller. Beyond it, the oldest spill to the backlog early.
pub const WAITING_TASKS_MAX: usize = 1_000;

/// Maximum unacknowledged tasks in memory, including those being written. Further tasks are rejected.
pub const UNACKNOWLEDGED_TASKS_MAX: usize = 5_000;

/// Maximum waiting polls in one partition. Further polls are rejected.
pub const WAITING_POLLS_MAX: usize = 100_000;

/// Maximum queries in flight in one partition. Further queries are rejected.
pub const QUERIES_MAX: usize = 2_000;

/// Capacity of the poller history. The least recently seen poller is evicted first.
pub const POLLERS_REMEMBERED_MAX: usize = 1_000;

/// A sticky queue that was not polled for this long has lost its worker.
pub const STICKY_POLLER_WINDOW: Duration = Duration::from_secs(10);

/// A query without a recent poller fails this long before its deadline, so that the error still reaches the caller.
pub const QUERY_REFUSAL_MARGIN: Duration = Duration::from_secs(1);

/// The low bits of a task id, which count within one range id. An exhausted range renews the lease.
pub const RANGE_BITS: u32 = 20;

/// Initial backoff of a task whose start failed. It doubles with each failure.
pub const START_RETRY_FIRST: Duration = Duration::from_millis(50);

/// Maximum backoff of a task whose start failed.
pub const START_RETRY_MAX: Duration = Duration::from_secs(10);

/// Initial backoff of a failed store call. It doubles with each failure.
pub const STORE_RETRY_FIRST: Duration = Duration::from_millis(100);

/// Maximum backoff of a failed store call.
pub const STORE_RETRY_MAX: Duration = Duration::from_secs(10);

/// Backoff after a forwarded poll or task failed or found no match.
pub const FORWARD_PAUSE: Duration = Duration::from_millis(200);

/// How long a draining partition waits for confirmation that tasks reached their workers.
pub const DELIVERY_MAX: Duration = Duration::from_secs(5);

/// Maximum number of priority levels. Priority 1 is served first.
pub const LEVELS_MAX: usize = 10;

/// Exponential backoff: doubles from `first` with each failure, up to `max`.
pub(crate) fn doubling(first: Duration, max: Duration, failures: u32) -> Duration {
    first.saturating_mul(1_u32.checked_shl(failures.saturating_sub(1)).unwrap_or(u32::MAX)).min(max)
}

/// How many tasks per level are scanned for one whose fairness key is below its rate limit.
pub(crate) const LIMITED_TASKS_PASSED_MAX: usize = 32;
