//! Settings and bounds of a task queue partition.

use std::time::Duration;

pub use perdure_kernel::settings::QueueSettings as Settings;

/// Tasks that wait in memory for a poller before the oldest go to the backlog early.
pub const WAITING_TASKS_MAX: usize = 1_000;

/// Tasks in memory that are not acknowledged, those being written included; more are refused.
pub const UNACKNOWLEDGED_TASKS_MAX: usize = 5_000;

/// Polls that wait in one partition; more are refused.
pub const WAITING_POLLS_MAX: usize = 100_000;

/// Queries under way in one partition; more are refused.
pub const QUERIES_MAX: usize = 2_000;

/// Pollers remembered for describe; the one seen longest ago is forgotten first.
pub const POLLERS_REMEMBERED_MAX: usize = 1_000;

/// A sticky queue that was not polled for this long has lost its worker.
pub const STICKY_POLLER_WINDOW: Duration = Duration::from_secs(10);

/// A query without a recent poller is refused this long before its deadline, so that the reason still
/// reaches the caller.
pub const QUERY_REFUSAL_MARGIN: Duration = Duration::from_secs(1);

/// Bits of a task id that count within one range id; an exhausted range takes the lease again.
pub const RANGE_BITS: u32 = 20;

/// First pause before a task whose start failed is offered again; doubles with each failure.
pub const START_RETRY_FIRST: Duration = Duration::from_millis(50);

/// Longest pause before a task whose start failed is offered again.
pub const START_RETRY_MAX: Duration = Duration::from_secs(10);

/// First pause before a failed store call is tried again; doubles with each failure.
pub const STORE_RETRY_FIRST: Duration = Duration::from_millis(100);

/// Longest pause before a failed store call is tried again.
pub const STORE_RETRY_MAX: Duration = Duration::from_secs(10);

/// Pause after the parent partition refused something.
pub const FORWARD_PAUSE: Duration = Duration::from_millis(200);

/// How long a partition that is to stop waits to hear that tasks have reached their workers.
pub const DELIVERY_MAX: Duration = Duration::from_secs(5);

/// Priority levels at most; 1 is served first.
pub const LEVELS_MAX: usize = 10;

/// A pause that doubles from `first` with each failure, at most `max`.
pub(crate) fn doubling(first: Duration, max: Duration, failures: u32) -> Duration {
    first.saturating_mul(1_u32.checked_shl(failures.saturating_sub(1)).unwrap_or(u32::MAX)).min(max)
}

/// Tasks of each level that are looked through for one whose fairness key is not at its rate limit.
pub(crate) const LIMITED_TASKS_PASSED_MAX: usize = 32;
