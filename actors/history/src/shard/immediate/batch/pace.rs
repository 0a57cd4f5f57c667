//! Rate limiting of a batch's targets across steps.

use std::{cell::Cell, time::Duration};

use perdure_execution::batch::BatchState;
use perdure_kernel::{Limits, Timestamp};
use tokio::time::{Instant, sleep_until};

/// How long a step keeps starting new targets before it reports its progress.
const STEP_TIME: Duration = Duration::from_secs(1);

/// Longest time between two targets, whatever rate was asked for.
const GAP_MAX: Duration = Duration::from_secs(3600);

/// Maximum lag to catch up on. Timers may be coarser than the interval between two targets.
const LAG_MAX: Duration = Duration::from_millis(50);

/// Schedules the start of the next target.
pub(super) struct BatchPacer {
    began: Instant,
    /// `began` as a timestamp.
    began_at: Timestamp,
    gap: Duration,
    next: Cell<Instant>,
}

impl BatchPacer {
    pub(super) fn new(batch: &BatchState, limits: &Limits, now: Timestamp) -> Self {
        let gap = Duration::try_from_secs_f64(1.0 / batch.rate(limits)).unwrap_or(GAP_MAX).min(GAP_MAX);
        let began = Instant::now();
        // The stored time may come from another node's clock.
        let wait = Timestamp::from_nanos(batch.record.next_turn).since(now).min(gap);
        Self { began, began_at: now, gap, next: Cell::new(began + wait) }
    }

    /// Waits for the next slot. Returns false if this step has no more slots; it always gets the first.
    pub(super) async fn turn(&self, is_first: bool) -> bool {
        let (turn, now) = (self.next.get(), Instant::now());
        if !is_first && turn.max(now) >= self.began + STEP_TIME {
            return false;
        }
        self.next.set(turn.max(now.checked_sub(LAG_MAX).unwrap_or(now)) + self.gap);
        sleep_until(turn).await;
        true
    }

    /// The next slot as a timestamp.
    pub(super) fn next_turn(&self) -> Timestamp {
        self.began_at + self.next.get().saturating_duration_since(self.began)
    }
}

#[cfg(test)]
mod tests {
    use perdure_kernel::{ExecutionKey, NamespaceId};
    use perdure_proto::api::workflowservice::StartBatchOperationRequest;

    use super::*;

    fn pace(rate: f32, next_turn: Timestamp, now: Timestamp) -> BatchPacer {
        let request = StartBatchOperationRequest { max_operations_per_second: rate, ..Default::default() };
        let batch = BatchState {
            key: ExecutionKey::workflow(&NamespaceId::from("n"), "job", "run"),
            record: perdure_proto::records::Batch { next_turn: next_turn.as_nanos(), ..Default::default() },
            request: request.into(),
            page: Default::default(),
        };
        BatchPacer::new(&batch, &Limits::default(), now)
    }

    async fn turns(pace: &BatchPacer) -> u32 {
        let mut turns = 0;
        while pace.turn(turns == 0).await {
            turns += 1;
        }
        turns
    }

    #[tokio::test(start_paused = true)]
    async fn the_rate_holds_across_steps() {
        let (mut now, began) = (Timestamp::from_nanos(1_000_000_000_000), Instant::now());
        let mut next = Timestamp::EPOCH;
        let mut done = 0;
        while done < 100 {
            let pace = pace(20.0, next, now);
            let errand = Instant::now();
            done += turns(&pace).await;
            next = pace.next_turn();
            now = now + errand.elapsed();
        }
        let rate = f64::from(done) / began.elapsed().as_secs_f64();
        assert!((19.0..=21.0).contains(&rate), "{rate}");
    }

    #[tokio::test(start_paused = true)]
    async fn no_rate_and_no_clock_stops_a_batch() {
        let now = Timestamp::from_nanos(1_000_000_000_000);
        for rate in [f32::MIN_POSITIVE, f32::NAN, -1.0, f32::INFINITY] {
            assert!(pace(rate, now, now).turn(true).await, "{rate}");
        }
        // The previous owner's clock was an hour ahead.
        let began = Instant::now();
        assert!(pace(10.0, now + Duration::from_secs(3600), now).turn(true).await);
        assert_eq!(began.elapsed(), Duration::from_millis(100));
    }
}
