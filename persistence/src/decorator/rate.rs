//! Rate limits on store calls.
//!
//! A call beyond the limit waits instead of failing: a failed commit would make its shard reload, which costs the database more
//! than the commit. Admission control bounds how many calls can wait.

use std::{
    fmt,
    future::Future,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

use super::Interceptor;
use crate::{Operation, StoreResult};

/// Upper bound on the burst duration, regardless of settings.
const BURST_MAX: Duration = Duration::from_secs(3600);

/// Calls that share a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallClass {
    /// Reads and commits of shards.
    History,
    /// Calls of task queues.
    Matching,
    /// Reads and writes of namespaces.
    Namespaces,
    /// Calls of background jobs.
    Jobs,
    /// Visibility queries.
    VisibilityReads,
    /// Writes to a separate visibility store.
    VisibilityWrites,
}

impl CallClass {
    const COUNT: usize = Self::VisibilityWrites as usize + 1;

    /// `None` for membership and lease calls: throttling them would make the node look dead.
    fn of(operation: Operation) -> Option<Self> {
        use Operation as O;
        Some(match operation {
            O::AcquireShard | O::ClusterRecord | O::PutClusterRecord | O::ClusterRecords | O::DeleteClusterRecord => {
                return None;
            }
            O::Commit | O::LoadExecution | O::CurrentRun | O::ReadHistory | O::ReadImmediate | O::ReadTimers => {
                Self::History
            }
            O::AcquireQueue | O::AppendTasks | O::ReadTasks | O::SummarizeBacklog | O::AckTasks | O::PutQueueRecord => {
                Self::Matching
            }
            O::CreateNamespace
            | O::NamespaceById
            | O::NamespaceByName
            | O::UpdateNamespace
            | O::ListNamespaces
            | O::DeleteNamespace => Self::Namespaces,
            O::ListExecutions
            | O::ListQueues
            | O::DeleteQueue
            | O::Verify
            | O::ScanVisibility
            | O::LoadVisibility
            | O::RemoveVisibility => Self::Jobs,
            O::ListVisibility | O::CountVisibility | O::CountVisibilityGroups => Self::VisibilityReads,
            O::WriteVisibility => Self::VisibilityWrites,
        })
    }
}

/// Returns calls per second (0 is unlimited) and the burst as a multiple of that rate. Called on every store call, so
/// that changes apply immediately.
pub type RateSource = Arc<dyn Fn(CallClass) -> (usize, f64) + Send + Sync>;

/// The interceptor that paces calls.
pub struct RateLimits {
    rates: RateSource,
    /// If set, overrides the class of every operation.
    class: Option<CallClass>,
    /// For each class, the instant up to which earlier calls have reserved its rate.
    used_until: Mutex<[Option<Instant>; CallClass::COUNT]>,
}

impl RateLimits {
    /// Paces each call by the class of its operation.
    pub fn new(rates: RateSource) -> Self {
        Self { rates, class: None, used_until: Mutex::default() }
    }

    /// Paces all calls of one user of a store by one class.
    pub fn of_class(rates: RateSource, class: CallClass) -> Self {
        Self { class: Some(class), ..Self::new(rates) }
    }

    /// Reserves the next slot. Returns `None` if the call need not wait.
    fn reserve(&self, operation: Operation) -> Option<Instant> {
        let class = CallClass::of(operation).map(|own| self.class.unwrap_or(own))?;
        let (rate, burst_ratio) = (self.rates)(class);
        let interval = Duration::from_secs(1).checked_div(u32::try_from(rate).unwrap_or(u32::MAX))?;
        let burst = Duration::try_from_secs_f64(burst_ratio).unwrap_or(BURST_MAX).clamp(interval, BURST_MAX);
        let now = Instant::now();
        let mut used_until = self.used_until.lock().unwrap_or_else(PoisonError::into_inner);
        let used = &mut used_until[class as usize];
        let until = *used.insert(used.map_or(now, |used| used.max(now)) + interval);
        (until > now + burst).then(|| until - burst)
    }
}

impl Interceptor for RateLimits {
    async fn around<T: Send>(
        &self,
        operation: Operation,
        call: impl Future<Output = StoreResult<T>> + Send,
    ) -> StoreResult<T> {
        if let Some(turn) = self.reserve(operation) {
            tokio::time::sleep_until(turn).await;
        }
        call.await
    }
}

impl fmt::Debug for RateLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RateLimits").field("class", &self.class).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    async fn time_of(limits: &RateLimits, operation: Operation, calls: usize) -> Duration {
        let began = Instant::now();
        for _ in 0..calls {
            limits.around(operation, async { Ok(()) }).await.unwrap();
        }
        began.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn calls_beyond_the_burst_wait_and_other_classes_do_not() {
        let rates: RateSource = Arc::new(|class| (if class == CallClass::History { 10 } else { 0 }, 2.0));
        let limits = RateLimits::new(Arc::clone(&rates));
        assert_eq!(time_of(&limits, Operation::Commit, 20).await, Duration::ZERO);
        assert_eq!(time_of(&limits, Operation::LoadExecution, 30).await, Duration::from_secs(3));
        assert_eq!(time_of(&limits, Operation::AppendTasks, 1000).await, Duration::ZERO);
        assert_eq!(time_of(&limits, Operation::AcquireShard, 1000).await, Duration::ZERO);
        let jobs = RateLimits::of_class(rates, CallClass::Jobs);
        assert_eq!(time_of(&jobs, Operation::LoadExecution, 1000).await, Duration::ZERO);
    }
}
