//! Rate limiting for jobs.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// A rate limiter. Each step waits for its slot, and unused slots do not accumulate.
#[derive(Debug)]
pub(crate) struct RateLimiter {
    gap: Duration,
    next: Instant,
}

impl RateLimiter {
    /// `rate` is in steps per second; 0 means no limit.
    pub(crate) fn new(rate: u32) -> Self {
        let gap = if rate == 0 { Duration::ZERO } else { Duration::from_secs(1) / rate };
        Self { gap, next: Instant::now() }
    }

    /// Waits for the next slot.
    pub(crate) async fn step(&mut self) {
        if self.gap.is_zero() {
            return;
        }
        sleep_until(self.next).await;
        self.next = self.next.max(Instant::now()) + self.gap;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn steps_are_evenly_spaced_and_unused_slots_do_not_accumulate() {
        let began = Instant::now();
        let mut pace = RateLimiter::new(10);
        for _ in 0..11 {
            pace.step().await;
        }
        assert_eq!(began.elapsed(), Duration::from_secs(1));
        tokio::time::advance(Duration::from_secs(60)).await;
        let again = Instant::now();
        for _ in 0..3 {
            pace.step().await;
        }
        assert_eq!(again.elapsed(), Duration::from_millis(200));
        let mut free = RateLimiter::new(0);
        free.step().await;
        assert_eq!(again.elapsed(), Duration::from_millis(200));
    }
}
