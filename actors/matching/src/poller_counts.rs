//! Counts of waiting pollers in this node's partitions.

use std::{
    collections::HashMap,
    sync::{
        Arc, PoisonError, RwLock,
        atomic::{AtomicUsize, Ordering},
    },
};

use perdure_rpc::QueueName;

/// The number of waiting polls in each local partition. The counts may be slightly stale.
#[derive(Debug, Default)]
pub(crate) struct PollerCounts(RwLock<HashMap<QueueName, Arc<AtomicUsize>>>);

/// A loaded partition's count of waiting polls.
#[derive(Debug)]
pub(crate) struct PollerCount {
    lines: Arc<PollerCounts>,
    queue: QueueName,
    polls: Arc<AtomicUsize>,
}

impl PollerCounts {
    /// Registers a partition with no waiting polls.
    pub(crate) fn open(self: &Arc<Self>, queue: &QueueName) -> PollerCount {
        let polls = Arc::<AtomicUsize>::default();
        let mut lines = self.0.write().unwrap_or_else(PoisonError::into_inner);
        lines.insert(queue.clone(), Arc::clone(&polls));
        PollerCount { lines: Arc::clone(self), queue: queue.clone(), polls }
    }

    /// Finds a partition of a queue with a waiting poll, searching from `first`, and decrements its count.
    pub(crate) fn take(&self, queue: &QueueName, partitions: u32, first: u32) -> Option<u32> {
        let lines = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let takes = |polls: &Arc<AtomicUsize>| {
            polls.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |polls| polls.checked_sub(1)).is_ok()
        };
        (first..partitions).chain(0..first).find(|part| lines.get(&queue.with_partition(*part)).is_some_and(takes))
    }
}

impl PollerCount {
    /// Sets the number of waiting polls.
    pub(crate) fn set(&self, polls: usize) {
        self.polls.store(polls, Ordering::Relaxed);
    }
}

impl Drop for PollerCount {
    fn drop(&mut self) {
        let mut lines = self.lines.0.write().unwrap_or_else(PoisonError::into_inner);
        if lines.get(&self.queue).is_some_and(|polls| Arc::ptr_eq(polls, &self.polls)) {
            lines.remove(&self.queue);
        }
    }
}

#[cfg(test)]
mod tests {
    use perdure_kernel::NamespaceId;
    use perdure_rpc::TaskType;

    use super::*;

    #[test]
    fn each_poll_is_taken_once() {
        let lines = Arc::<PollerCounts>::default();
        let queue = QueueName::normal(&NamespaceId::from("n"), "orders", TaskType::Activity);
        let (first, third) = (lines.open(&queue), lines.open(&queue.with_partition(2)));
        assert_eq!(lines.take(&queue, 4, 1), None);
        first.set(1);
        third.set(2);
        let taken: Vec<_> = (0..4).map(|_| lines.take(&queue, 4, 1)).collect();
        assert_eq!(taken, [Some(2), Some(2), Some(0), None]);

        // A partition's next incarnation may start before the previous one is gone.
        let next = lines.open(&queue);
        drop(first);
        next.set(1);
        assert_eq!(lines.take(&queue, 4, 0), Some(0));
        drop(next);
        assert_eq!(lines.0.read().unwrap_or_else(PoisonError::into_inner).len(), 1);
    }
}
