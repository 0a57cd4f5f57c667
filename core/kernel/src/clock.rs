//! The injectable clock.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use crate::Timestamp;

/// A source of time. Actors hold one; state machines get a [`Timestamp`] in their environment instead.
pub trait Clock: Send + Sync + 'static {
    /// The current time. It is monotonic within a process, so it may be ahead of wall-clock time.
    fn now(&self) -> Timestamp;

    /// How far this clock is ahead of wall-clock time, because the system clock was set back.
    fn ahead(&self) -> Duration {
        Duration::ZERO
    }

    /// How far wall-clock time is ahead of this clock, because a test server skipped time.
    fn skipped(&self) -> Duration {
        Duration::ZERO
    }

    /// The current wall-clock time.
    fn time_of_day(&self) -> Timestamp {
        self.to_time_of_day(self.now())
    }

    /// Converts an instant of this clock to wall-clock time, using the current offset.
    fn to_time_of_day(&self, at: Timestamp) -> Timestamp {
        at - self.ahead() + self.skipped()
    }

    /// Converts wall-clock time to an instant of this clock, using the current offset.
    fn at_time_of_day(&self, time_of_day: Timestamp) -> Timestamp {
        time_of_day + self.ahead() - self.skipped()
    }
}

/// A clock that only moves when it is advanced. For tests and simulations.
#[derive(Debug)]
pub struct ManualClock(AtomicI64);

impl ManualClock {
    /// Creates a clock set to `now`.
    pub fn new(now: Timestamp) -> Self {
        Self(AtomicI64::new(now.as_nanos()))
    }

    /// Moves the clock forward.
    pub fn advance(&self, by: Duration) {
        self.0.fetch_add(i64::try_from(by.as_nanos()).unwrap_or(i64::MAX), Ordering::SeqCst);
    }
}

impl Clock for ManualClock {
    fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.0.load(Ordering::SeqCst))
    }
}
