//! The node's memory budget for cached executions, shared by its shards.
//!
//! A shard may use whatever the others leave free. Over the budget, shards above their fair share evict: busy shards
//! notice by themselves, and idle shards are notified.

use std::sync::{
    OnceLock,
    atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};

/// Memory used by the shards of a node.
#[derive(Default)]
pub(crate) struct Budget {
    max: AtomicUsize,
    taken: AtomicUsize,
    shards: AtomicUsize,
    /// True if all shards were asked to evict since usage was last within the budget.
    asked: AtomicBool,
    ask: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

impl Budget {
    /// A budget of `max` bytes.
    pub(crate) fn new(max: usize) -> Self {
        Self { max: max.into(), ..Self::default() }
    }

    /// Changes the budget. A shard that exceeds it evicts at its next check.
    pub(crate) fn set_max(&self, max: usize) {
        self.max.store(max, Relaxed);
    }

    /// Registers `ask`, which is called when all shards must check their share. It must not block.
    pub(crate) fn on_crowded(&self, ask: impl Fn() + Send + Sync + 'static) {
        let _ = self.ask.set(Box::new(ask));
    }

    /// The limit for all shards together, in bytes.
    pub(crate) fn max(&self) -> usize {
        self.max.load(Relaxed)
    }

    /// Registers a shard.
    pub(crate) fn join(&self) {
        self.shards.fetch_add(1, Relaxed);
    }

    /// Unregisters a shard and releases its `bytes`.
    pub(crate) fn leave(&self, bytes: usize) {
        self.shards.fetch_sub(1, Relaxed);
        self.change(bytes, 0);
    }

    /// Records that a shard's usage changed from `before` to `after`.
    pub(crate) fn change(&self, before: usize, after: usize) {
        // Each shard subtracts only what it added, so the sum cannot fall below zero.
        self.taken.fetch_add(after.wrapping_sub(before), Relaxed);
    }

    /// Whether a shard that uses `bytes` must evict.
    pub(crate) fn is_exceeded_by(&self, bytes: usize) -> bool {
        let max = self.max();
        if self.taken.load(Relaxed) <= max {
            if self.asked.load(Relaxed) {
                self.asked.store(false, Relaxed);
            }
            return false;
        }
        if bytes > max / self.shards.load(Relaxed).max(1) {
            return true;
        }
        // Another shard is over its share, and may be too idle to notice.
        if !self.asked.swap(true, Relaxed)
            && let Some(ask) = self.ask.get()
        {
            ask();
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn a_shard_over_its_share_evicts() {
        let budget = Budget::new(100);
        let asked = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&asked);
        budget.on_crowded(move || {
            count.fetch_add(1, Relaxed);
        });
        budget.join();
        budget.change(0, 90);
        assert!(!budget.is_exceeded_by(90), "alone it may take nearly everything");
        budget.join();
        budget.change(0, 20);
        assert_eq!((budget.is_exceeded_by(20), budget.is_exceeded_by(90)), (false, true));
        assert_eq!(asked.load(Relaxed), 1, "the other one is asked");
        assert!(!budget.is_exceeded_by(20));
        assert_eq!(asked.load(Relaxed), 1, "once is enough");
        budget.change(90, 50);
        assert_eq!((budget.is_exceeded_by(20), budget.is_exceeded_by(50)), (false, false));
        budget.change(50, 90);
        assert!(!budget.is_exceeded_by(20));
        assert_eq!(asked.load(Relaxed), 2, "the next time it is asked again");
        budget.leave(90);
        budget.change(20, 100);
        assert!(!budget.is_exceeded_by(100));
        budget.set_max(50);
        assert!(budget.is_exceeded_by(100), "less is allowed now");
    }
}
