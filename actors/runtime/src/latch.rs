//! Waiting for a flag or for a change.
//!
//! Waiters wake in FIFO order. tokio's `watch` wakes them in a random order that only an unstable build of tokio can
//! seed, which would make simulations non-deterministic.

use std::{
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use tokio::sync::Notify;

/// A monotonic counter.
#[derive(Debug, Default)]
struct Counter {
    value: AtomicU64,
    raised: Notify,
}

impl Counter {
    fn get(&self) -> u64 {
        self.value.load(Ordering::SeqCst)
    }

    fn raise(&self) {
        self.value.fetch_add(1, Ordering::SeqCst);
        self.raised.notify_waiters();
    }

    /// Waits until the value exceeds `seen`, and returns it.
    async fn above(&self, seen: u64) -> u64 {
        loop {
            // Made before the value is read, or a raise in between would be missed.
            let raised = self.raised.notified();
            match self.get() {
                value if value > seen => return value,
                _ => raised.await,
            }
        }
    }
}

/// A flag that is set once and can be waited for.
#[derive(Debug, Default)]
pub(crate) struct Latch(Counter);

impl Latch {
    pub(crate) fn set(&self) {
        self.0.raise();
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0.get() > 0
    }

    pub(crate) async fn wait(self: Arc<Self>) {
        self.0.above(0).await;
    }
}

/// Tells tasks to stop: when it is raised, or dropped.
#[derive(Debug, Default)]
pub struct StopSignal(Arc<Latch>);

impl StopSignal {
    /// Wakes all waiters, and lets later ones pass.
    pub fn raise(&self) {
        self.0.set();
    }

    /// Whether it was raised.
    pub fn is_raised(&self) -> bool {
        self.0.is_set()
    }

    /// Resolves once it is raised or dropped.
    pub fn raised(&self) -> impl Future<Output = ()> + use<> {
        Arc::clone(&self.0).wait()
    }
}

impl Drop for StopSignal {
    fn drop(&mut self) {
        self.raise();
    }
}

/// Notifies its clones that some shared state has changed. Each clone tracks the changes that it has seen.
#[derive(Clone, Debug, Default)]
pub struct Changes {
    count: Arc<Counter>,
    seen: u64,
}

impl Changes {
    /// Wakes all waiters. Call it after the change.
    pub fn announce(&self) {
        self.count.raise();
    }

    /// Resolves when there are changes that this handle has not waited for. Cancel safe.
    pub async fn changed(&mut self) {
        self.seen = self.count.above(self.seen).await;
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_stop_signal_is_raised_by_a_call_or_by_its_drop() {
        let (called, dropped) = (StopSignal::default(), StopSignal::default());
        let mut waits = [called.raised().boxed(), dropped.raised().boxed()];
        assert!(waits.iter_mut().all(|wait| wait.now_or_never().is_none()));
        called.raise();
        drop(dropped);
        assert!(waits.iter_mut().all(|wait| wait.now_or_never().is_some()));
        assert!(called.is_raised() && called.raised().now_or_never().is_some());
    }

    #[test]
    fn each_handle_sees_changes_once() {
        let mut first = Changes::default();
        let mut second = first.clone();
        assert!(first.changed().now_or_never().is_none());
        second.announce();
        second.announce();
        for handle in [&mut first, &mut second] {
            assert!(handle.changed().now_or_never().is_some());
            assert!(handle.changed().now_or_never().is_none());
        }
    }
}
