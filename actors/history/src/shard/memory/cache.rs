//! How much of the shard's executions stays in memory.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use perdure_kernel::{BusinessKey, Timestamp};

use super::executions::Executions;
use crate::budget::Budget;

/// Order of use and bytes used. Bounded by what the node's shards may take together.
pub(in crate::shard) struct Cache {
    budget: Arc<Budget>,
    bytes: usize,
    ticks: u64,
    /// Business ids by their tick of last use.
    order: BTreeMap<u64, BusinessKey>,
    /// Runs with a workflow task's start that is in memory only, by the time it was decided.
    lazy: VecDeque<(Timestamp, BusinessKey)>,
    lazy_flush: Duration,
}

impl Cache {
    pub(in crate::shard) fn new(budget: Arc<Budget>, lazy_flush: Duration) -> Self {
        budget.join();
        Self { budget, bytes: 0, ticks: 0, order: BTreeMap::new(), lazy: VecDeque::new(), lazy_flush }
    }

    /// An empty cache in place of this one.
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

    /// Notes that an id was used, and what it takes now. One of the quarter that was used last keeps its place.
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

    /// The id that was not used for longest, when the node's executions take more than they may and this shard's
    /// more than its share.
    pub(in crate::shard) fn pop_exceeding(&mut self) -> Option<BusinessKey> {
        let exceeds = self.budget.is_exceeded_by(self.bytes);
        if exceeds { self.order.pop_first().map(|(_, key)| key) } else { None }
    }

    /// An id is forgotten: what it took is free.
    pub(in crate::shard) fn forget(&mut self, executions: &Executions) {
        self.order.remove(&executions.used);
        self.set_bytes(self.bytes - executions.bytes);
    }

    /// Remembers a start that must be written when nothing else writes it.
    pub(in crate::shard) fn remember_lazy(&mut self, now: Timestamp, key: &BusinessKey) {
        self.lazy.push_back((now, key.clone()));
    }

    /// When the oldest such start is due.
    pub(in crate::shard) fn flush_due(&self) -> Option<Timestamp> {
        self.lazy.front().map(|(since, _)| *since + self.lazy_flush)
    }

    /// An id whose start is due.
    pub(in crate::shard) fn pop_lazy(&mut self, now: Timestamp) -> Option<BusinessKey> {
        let due = self.flush_due().is_some_and(|due| due <= now);
        if due { self.lazy.pop_front().map(|(_, key)| key) } else { None }
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        self.budget.leave(self.bytes);
    }
}
