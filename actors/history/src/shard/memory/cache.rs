//! LRU order and memory accounting for the shard's cached executions.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use perdure_kernel::{BusinessKey, Timestamp};

use super::executions::Executions;
use crate::budget::Budget;

/// LRU order and bytes used. Bounded by the node's memory budget.
pub(in crate::shard) struct ExecutionCache {
    budget: Arc<Budget>,
    bytes: usize,
    ticks: u64,
    /// Business ids by their tick of last use.
    order: BTreeMap<u64, BusinessKey>,
    /// Runs whose workflow task start is in memory only, ordered by the time of the start.
    lazy: VecDeque<(Timestamp, BusinessKey)>,
    lazy_flush: Duration,
}

impl ExecutionCache {
    pub(in crate::shard) fn new(budget: Arc<Budget>, lazy_flush: Duration) -> Self {
        budget.join();
        Self { budget, bytes: 0, ticks: 0, order: BTreeMap::new(), lazy: VecDeque::new(), lazy_flush }
    }

    /// Returns an empty cache with the same configuration.
    pub(in crate::shard) fn emptied(&self) -> Self {
        Self::new(Arc::clone(&self.budget), self.lazy_flush)
    }

    /// Bytes used, and the most that all shards of this node may use.
    pub(in crate::shard) fn size(&self) -> (usize, usize) {
        (self.bytes, self.budget.max())
    }

    fn set_bytes(&mut self, bytes: usize) {
        self.budget.change(self.bytes, bytes);
        self.bytes = bytes;
    }

    /// Records a use of a business id and its current size. An id in the most recently used quarter keeps its position.
    pub(in crate::shard) fn touch(&mut self, key: &BusinessKey, executions: &mut Executions) {
        self.ticks += 1;
        let recent = u64::try_from(self.order.len() / 4).unwrap_or(0);
        if self.ticks - executions.used > recent || !self.order.contains_key(&executions.used) {
            self.order.remove(&executions.used);
            executions.used = self.ticks;
            self.order.insert(self.ticks, key.clone());
        }
        let bytes = executions.measure();
        self.set_bytes(self.bytes + bytes - executions.bytes);
        executions.bytes = bytes;
    }

    /// Pops the least recently used id if the node exceeds its budget and this shard exceeds its share.
    pub(in crate::shard) fn pop_exceeding(&mut self) -> Option<BusinessKey> {
        let exceeds = self.budget.is_exceeded_by(self.bytes);
        if exceeds { self.order.pop_first().map(|(_, key)| key) } else { None }
    }

    /// Removes an id and releases its bytes.
    pub(in crate::shard) fn forget(&mut self, executions: &Executions) {
        self.order.remove(&executions.used);
        self.set_bytes(self.bytes - executions.bytes);
    }

    /// Schedules a flush for a start, in case no other commit writes it.
    pub(in crate::shard) fn remember_lazy(&mut self, now: Timestamp, key: &BusinessKey) {
        self.lazy.push_back((now, key.clone()));
    }

    /// When the oldest such start is due.
    pub(in crate::shard) fn flush_due(&self) -> Option<Timestamp> {
        self.lazy.front().map(|(since, _)| *since + self.lazy_flush)
    }

    /// Pops an id whose start is due to be flushed.
    pub(in crate::shard) fn pop_lazy(&mut self, now: Timestamp) -> Option<BusinessKey> {
        let due = self.flush_due().is_some_and(|due| due <= now);
        if due { self.lazy.pop_front().map(|(_, key)| key) } else { None }
    }
}

impl Drop for ExecutionCache {
    fn drop(&mut self) {
        self.budget.leave(self.bytes);
    }
}
