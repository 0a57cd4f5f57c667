//! Delays delivery confirmation of workflow tasks that their workers may not have read yet.
//!
//! When a process is killed, its clients see broken connections and discard data that they received but did not read. A
//! workflow task is therefore confirmed shortly after it is written to the socket. If this process dies first, another
//! node redelivers the task. The first worker may have read it anyway; then two workers run it and the first to finish
//! wins. An activity's side effects cannot be undone, so activity tasks are confirmed immediately.

use std::time::Duration;

use perdure_runtime::{ActorSystem, Delivery, DeliveryOutcome, Placement};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};

/// How long a worker is given to read a task from its socket.
const READ_WITHIN: Duration = Duration::from_millis(300);

/// Confirmations are batched at this interval.
const BATCH_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum delayed confirmations. Further tasks are confirmed immediately.
const UNREAD_MAX: usize = 50_000;

/// Confirms the delivery of workflow tasks once their workers have had time to read them.
#[derive(Clone)]
pub struct DelayedConfirmations(mpsc::Sender<DelayedDelivery>);

/// The time at which a sent task counts as read, and its delivery.
type DelayedDelivery = (Instant, Delivery);

impl DelayedConfirmations {
    /// Runs until `system` stops, then confirms all remaining tasks: in a graceful shutdown clients read what they
    /// received.
    pub fn start(system: &ActorSystem) -> Self {
        let (confirmations, mut sent) = mpsc::channel::<DelayedDelivery>(UNREAD_MAX);
        let stopping = system.stopping();
        system.spawn_task(Placement::Thread(0), "unread workflow tasks", move || async move {
            // Declared outside the wait, which shutdown cancels.
            let mut next = None;
            let with_callback = async {
                while let Some((at, delivery)) = sent.recv().await {
                    next = Some(delivery);
                    if at > Instant::now() {
                        sleep_until(at + BATCH_INTERVAL).await;
                    }
                    next.take().into_iter().for_each(Delivery::arrived);
                }
            };
            tokio::select! {
                biased;
                () = with_callback => {}
                () = stopping => {}
            }
            next.into_iter().for_each(Delivery::arrived);
            sent.close();
            while let Some((_, delivery)) = sent.recv().await {
                delivery.arrived();
            }
        });
        Self(confirmations)
    }

    /// Wraps `delivery` so that success is reported after the delay, and loss immediately.
    pub(crate) fn delay(&self, delivery: Delivery) -> Delivery {
        let confirmations = self.0.clone();
        Delivery::with_callback(move |delivery_outcome| {
            if delivery_outcome == DeliveryOutcome::Arrived
                && let Err(full_or_ended) = confirmations.try_send((Instant::now() + READ_WITHIN, delivery))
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

    fn sent(confirmations: &DelayedConfirmations, delivery_outcomes: &DeliveryOutcomes) -> Delivery {
        let delivery_outcomes = Arc::clone(delivery_outcomes);
        confirmations
            .delay(Delivery::with_callback(move |delivery_outcome| lock(&delivery_outcomes).push(delivery_outcome)))
    }

    #[test]
    fn delivery_is_confirmed_late_and_loss_reported_at_once() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        tokio::task::LocalSet::new().block_on(&runtime, async {
            let system = ActorSystem::local(Arc::new(TokioClock::new(Timestamp::EPOCH)));
            let (confirmations, delivery_outcomes) =
                (DelayedConfirmations::start(&system), DeliveryOutcomes::default());
            drop(sent(&confirmations, &delivery_outcomes));
            assert_eq!(std::mem::take(&mut *lock(&delivery_outcomes)), [DeliveryOutcome::Lost]);
            sent(&confirmations, &delivery_outcomes).arrived();
            sleep(READ_WITHIN).await;
            assert_eq!(*lock(&delivery_outcomes), []);
            sleep(BATCH_INTERVAL * 2).await;
            assert_eq!(std::mem::take(&mut *lock(&delivery_outcomes)), [DeliveryOutcome::Arrived]);

            // A graceful shutdown confirms immediately and loses nothing.
            sent(&confirmations, &delivery_outcomes).arrived();
            assert!(system.shutdown(Duration::from_secs(1)).await.complete);
            sent(&confirmations, &delivery_outcomes).arrived();
            assert_eq!(*lock(&delivery_outcomes), [DeliveryOutcome::Arrived, DeliveryOutcome::Arrived]);
        });
    }
}
