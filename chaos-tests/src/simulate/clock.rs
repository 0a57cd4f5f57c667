//! Simulated clocks. Each drifts, and faults step it forward or back.

use std::{
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
    time::Duration,
};

use perdure_kernel::{Clock, Timestamp};
use tokio::time::Instant;

/// A host's wall clock.
#[derive(Debug)]
pub(super) struct WallClock {
    origin: Instant,
    base: Timestamp,
    /// The net offset from steps, in nanoseconds. Negative if the clock was set back.
    set: AtomicI64,
    /// The sum of the absolute sizes of all steps, in nanoseconds.
    moved: AtomicU64,
    /// Drift in nanoseconds per second.
    drift: i64,
}

impl WallClock {
    /// A clock that shows `base` now.
    pub(super) fn new(base: Timestamp, drift: i64) -> Self {
        Self { origin: Instant::now(), base, set: AtomicI64::new(0), moved: AtomicU64::new(0), drift }
    }

    fn now(&self) -> Timestamp {
        let elapsed = self.origin.elapsed();
        let drift = i64::try_from(elapsed.as_millis()).unwrap_or(0).saturating_mul(self.drift) / 1000;
        let off = self.set.load(Ordering::Relaxed) + drift;
        Timestamp::from_nanos((self.base + elapsed).as_nanos() + off)
    }

    /// Steps the clock by `by` nanoseconds.
    pub(super) fn set(&self, by: i64) {
        self.set.fetch_add(by, Ordering::Relaxed);
        self.moved.fetch_add(by.unsigned_abs(), Ordering::Relaxed);
    }

    /// The sum of the absolute sizes of all steps.
    pub(super) fn moved(&self) -> Duration {
        Duration::from_nanos(self.moved.load(Ordering::Relaxed))
    }
}

/// The clock of one process. It is monotonic.
#[derive(Debug)]
pub(super) struct ProcessClock {
    wall: Arc<WallClock>,
    latest: AtomicI64,
    /// How far this clock is ahead of the wall clock, in nanoseconds.
    ahead: AtomicI64,
}

impl ProcessClock {
    pub(super) fn new(wall: &Arc<WallClock>) -> Self {
        Self { wall: Arc::clone(wall), latest: AtomicI64::new(i64::MIN), ahead: AtomicI64::new(0) }
    }
}

impl Clock for ProcessClock {
    fn now(&self) -> Timestamp {
        let (wall, latest) = (self.wall.now().as_nanos(), self.latest.load(Ordering::Relaxed));
        let mut now = wall + self.ahead.load(Ordering::Relaxed);
        if now < latest {
            // The wall clock was set back: continue from the latest reading.
            now = latest;
        }
        self.ahead.store((now - wall).max(0), Ordering::Relaxed);
        self.latest.store(now, Ordering::Relaxed);
        Timestamp::from_nanos(now)
    }

    fn ahead(&self) -> Duration {
        Duration::from_nanos(u64::try_from(self.ahead.load(Ordering::Relaxed)).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_process_goes_on_when_its_wall_clock_is_set_back() {
        let wall = Arc::new(WallClock::new(Timestamp::from_nanos(1_000_000_000_000), 1000));
        let clock = ProcessClock::new(&wall);
        let began = clock.now();
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!(clock.now().since(began), Duration::new(10, 10_000));
        wall.set(-3_000_000_000);
        assert_eq!(clock.now().since(began), Duration::new(10, 10_000));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(clock.now().since(began), Duration::new(11, 11_000));
        assert_eq!(clock.ahead(), Duration::from_secs(3));
        wall.set(60_000_000_000);
        assert!(clock.now().since(began) > Duration::from_secs(60));
    }
}
