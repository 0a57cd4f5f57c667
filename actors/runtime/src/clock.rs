//! Clock implementations.

use std::{
    sync::atomic::{AtomicI64, Ordering},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use perdure_kernel::{Clock, Timestamp};

/// How often the monotonic clock is compared with the wall clock.
const COMPARE_EVERY: Duration = Duration::from_secs(1);

/// A wall clock further ahead than this was set forward, or the machine slept.
const STEP: Duration = Duration::from_millis(100);

/// A wall clock further behind than this was set back.
const SET_BACK: Duration = Duration::from_secs(1);

fn nanos(span: Duration) -> i64 {
    i64::try_from(span.as_nanos()).unwrap_or(i64::MAX)
}

fn wall() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, nanos)
}

/// The system clock, for production. It follows the wall clock forward and never goes back. If the wall clock is set
/// back, this clock continues from where it was and tracks how far ahead it is.
#[derive(Debug)]
pub struct SystemClock {
    origin: Instant,
    /// The wall clock at `origin`. Only ever grows.
    base: AtomicI64,
    /// When the two were last compared, in nanoseconds after `origin`.
    compared: AtomicI64,
    /// How far the wall clock was behind at that comparison, if it had been set back.
    ahead: AtomicI64,
}

impl SystemClock {
    /// A clock that starts at the present wall-clock time.
    pub fn new() -> Self {
        Self {
            origin: Instant::now(),
            base: AtomicI64::new(wall()),
            compared: AtomicI64::new(0),
            ahead: AtomicI64::new(0),
        }
    }
}

impl Default for SystemClock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock for SystemClock {
    fn now(&self) -> Timestamp {
        let elapsed = nanos(self.origin.elapsed());
        let compared = self.compared.load(Ordering::Relaxed);
        if elapsed.saturating_sub(compared) >= nanos(COMPARE_EVERY)
            && self.compared.compare_exchange(compared, elapsed, Ordering::Relaxed, Ordering::Relaxed).is_ok()
        {
            // Read the wall clock first. Preemption between the two reads then makes the base too small, which is
            // harmless. A base that is too large would never be corrected.
            let wall = wall();
            let base = wall.saturating_sub(nanos(self.origin.elapsed()));
            let ahead = self.base.load(Ordering::Acquire).saturating_sub(base);
            if ahead < -nanos(STEP) {
                self.base.fetch_max(base, Ordering::AcqRel);
            }
            self.ahead.store(if ahead > nanos(SET_BACK) { ahead } else { 0 }, Ordering::Release);
        }
        Timestamp::from_nanos(self.base.load(Ordering::Acquire).saturating_add(elapsed))
    }

    fn ahead(&self) -> Duration {
        Duration::from_nanos(u64::try_from(self.ahead.load(Ordering::Acquire)).unwrap_or(0))
    }
}

/// A clock that moves with tokio's, paused time included. For tests and simulations; make it inside the
/// runtime whose time it follows.
#[derive(Debug)]
pub struct TokioClock {
    origin: tokio::time::Instant,
    base: Timestamp,
    ahead: AtomicI64,
}

impl TokioClock {
    /// Creates a clock that starts at `base`.
    pub fn new(base: Timestamp) -> Self {
        Self { origin: tokio::time::Instant::now(), base, ahead: AtomicI64::new(0) }
    }

    /// Simulates the wall clock being set back by `by`.
    pub fn set_back(&self, by: Duration) {
        self.ahead.store(nanos(by), Ordering::SeqCst);
    }
}

impl Clock for TokioClock {
    fn now(&self) -> Timestamp {
        self.base + self.origin.elapsed()
    }

    fn ahead(&self) -> Duration {
        Duration::from_nanos(u64::try_from(self.ahead.load(Ordering::SeqCst)).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follows_the_wall_forward_only() {
        let clock = SystemClock::new();
        let real = wall();
        assert!(clock.now().as_nanos().abs_diff(real) < 1_000_000_000);

        // As if the wall clock had been set forward by an hour since.
        clock.base.store(real - nanos(Duration::from_secs(3600)), Ordering::Release);
        clock.compared.store(-nanos(COMPARE_EVERY), Ordering::Release);
        assert!(clock.now().as_nanos() >= real);

        // As if it had been set back by an hour.
        clock.base.store(real + nanos(Duration::from_secs(3600)), Ordering::Release);
        clock.compared.store(-nanos(COMPARE_EVERY), Ordering::Release);
        let ahead = clock.now();
        assert!(ahead.as_nanos() >= real + nanos(Duration::from_secs(3600)));
        assert!(clock.now() >= ahead);
        assert!(clock.time_of_day().as_nanos().abs_diff(real) < 1_000_000_000);

        // As if it had been corrected.
        clock.base.store(real, Ordering::Release);
        clock.compared.store(-nanos(COMPARE_EVERY), Ordering::Release);
        assert!(clock.now().as_nanos().abs_diff(real) < 1_000_000_000);
        assert_eq!(clock.ahead(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn follows_paused_time() {
        let base = Timestamp::from_nanos(1_700_000_000_000_000_000);
        let clock = TokioClock::new(base);
        tokio::time::advance(Duration::from_secs(90)).await;
        assert_eq!(clock.now(), base + Duration::from_secs(90));
    }
}
