//! LRU eviction of cached executions.

use perdure_kernel::BusinessKey;

use super::{Shard, memory::executions::Executions};

/// Maximum entries examined in one eviction round. Entries in use move to the back of the LRU order.
const EVICTIONS_PER_ROUND_MAX: usize = 64;

impl Shard {
    /// Evicts the least recently used executions while the cache exceeds its budget.
    pub(super) fn evict(&mut self) {
        for _ in 0..EVICTIONS_PER_ROUND_MAX {
            let Some(key) = self.cache.pop_exceeding() else { return };
            self.evict_one(&key);
        }
    }

    /// Evicts all executions that are not in use. Reads then go to the store, even while a lease check waits for a slow
    /// store.
    pub(super) fn evict_all(&mut self) {
        let keys: Vec<BusinessKey> = self.memory.keys().cloned().collect();
        for key in keys {
            self.evict_one(&key);
        }
    }

    fn evict_one(&mut self, key: &BusinessKey) {
        let Some(executions) = self.memory.get_mut(key) else { return };
        if !executions.is_forgettable() {
            self.cache.touch(key, executions);
        } else if let Some(executions) = self.memory.remove(key) {
            self.cache.forget(&executions);
            self.forget_wakes(&executions);
        }
    }

    /// Removes the in-memory timers of evicted runs. Stored timers stay.
    fn forget_wakes(&mut self, executions: &Executions) {
        for wake in executions.runs.iter().filter_map(|run| run.volatile_wake) {
            self.batcher.timers.remove(wake);
        }
    }
}
