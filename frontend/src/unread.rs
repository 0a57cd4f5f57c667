//! Workflow tasks that their workers may not have read yet.
//!
//! When a process is killed, its clients find their connections broken and read no more from them: what they had received
//! and not read is lost. So the arrival of a workflow task is told a moment later than its socket had it. If this process
//! dies before that, the task goes to a worker again by way of another node. The first worker may have read it all the
//! same: then two have it, and the first one to be done counts. What an activity does cannot be undone, so its arrival is
//! told at once.

use std::time::Duration;

use perdure_runtime::{ActorSystem, Delivery, DeliveryOutcome, Placement};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};

/// How long a worker has to read what its socket has.
const READ_WITHIN: Duration = Duration::from_millis(300);

/// Arrivals are told together so often.
const TOLD_EVERY: Duration = Duration::from_millis(50);

/// Tasks whose arrival is told later; that of more is told at once.
const UNREAD_MAX: usize = 50_000;

/// Tells of the arrival of workflow tasks when their workers have had time to read them.
#[derive(Clone)]
pub struct Unread(mpsc::Sender<Sent>);

/// A task that its socket has, and the instant at which it is taken to be read.
type Sent = (Instant, Delivery);

impl Unread {
    /// Tells until `system` stops, and then of all at once: in an orderly stop clients read what they have.
    pub fn start(system: &ActorSystem) -> Self {
        let (unread, mut sent) = mpsc::channel::<Sent>(UNREAD_MAX);
        let stopping = system.stopping();
        system.spawn_task(Placement::Thread(0), "unread workflow tasks", move || async move {
            // Outlives the wait for it, which the stop breaks off.
            let mut next = None;
            let telling = async {
                while let Some((at, delivery)) = sent.recv().await {
                    next = Some(delivery);
                    if at > Instant::now() {
                        sleep_until(at + TOLD_EVERY).await;
                    }
                    next.take().into_iter().for_each(Delivery::arrived);
                }
            };
            tokio::select! {
                biased;
                () = telling => {}
                () = stopping => {}
            }
            next.into_iter().for_each(Delivery::arrived);
            sent.close();
            while let Some((_, delivery)) = sent.recv().await {
                delivery.arrived();
            }
        });
        Self(unread)
    }

    /// Has `delivery` hear of an arrival later, and of a loss at once.
    pub(crate) fn delay(&self, delivery: Delivery) -> Delivery {
        let unread = self.0.clone();
        Delivery::telling(move |delivery_outcome| {
            if delivery_outcome == DeliveryOutcome::Arrived
                && let Err(full_or_ended) = unread.try_send((Instant::now() + READ_WITHIN, delivery))
            {
                full_or_ended.into_inner().1.arrived();
            }
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::{Arc, Mutex};

    use perdure_kernel::Timestamp;
    use perdure_runtime::{TokioClock, lock};
    use tokio::time::sleep;

    use super::*;

    type DeliveryOutcomes = Arc<Mutex<Vec<DeliveryOutcome>>>;

    fn sent(unread: &Unread, delivery_outcomes: &DeliveryOutcomes) -> Delivery {
        let delivery_outcomes = Arc::clone(delivery_outcomes);
        unread.delay(Delivery::telling(move |delivery_outcome| lock(&delivery_outcomes).push(delivery_outcome)))
    }

    #[test]
    fn an_arrival_is_told_later_and_a_loss_at_once() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        tokio::task::LocalSet::new().block_on(&runtime, async {
            let system = ActorSystem::local(Arc::new(TokioClock::new(Timestamp::EPOCH)));
            let (unread, delivery_outcomes) = (Unread::start(&system), DeliveryOutcomes::default());
            drop(sent(&unread, &delivery_outcomes));
            assert_eq!(std::mem::take(&mut *lock(&delivery_outcomes)), [DeliveryOutcome::Lost]);
            sent(&unread, &delivery_outcomes).arrived();
            sleep(READ_WITHIN).await;
            assert_eq!(*lock(&delivery_outcomes), []);
            sleep(TOLD_EVERY * 2).await;
            assert_eq!(std::mem::take(&mut *lock(&delivery_outcomes)), [DeliveryOutcome::Arrived]);

            // In an orderly stop nothing gets lost, and nobody waits.
            sent(&unread, &delivery_outcomes).arrived();
            assert!(system.shutdown(Duration::from_secs(1)).await.complete);
            sent(&unread, &delivery_outcomes).arrived();
            assert_eq!(*lock(&delivery_outcomes), [DeliveryOutcome::Arrived, DeliveryOutcome::Arrived]);
        });
    }
}
