//! Forgetting executions that were not used for long.

use perdure_kernel::BusinessKey;

use super::{Shard, memory::executions::Executions};

/// Entries looked at in one round before eviction gives up: those in use go to the back of the line.
const EVICTIONS_PER_ROUND_MAX: usize = 64;

impl Shard {
    /// Forgets executions that were not used for long while they take more than their budget.
    pub(super) fn evict(&mut self) {
        for _ in 0..EVICTIONS_PER_ROUND_MAX {
            let Some(key) = self.cache.pop_exceeding() else { return };
            self.evict_one(&key);
        }
    }

    /// Forgets all that nobody is using. Reads then come from the store, even while a lease check waits for a slow one.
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

    /// Takes back the timers of runs that leave memory. What is stored stays.
    fn forget_wakes(&mut self, executions: &Executions) {
        for wake in executions.runs.iter().filter_map(|run| run.volatile_wake) {
            self.batcher.timers.remove(wake);
        }
    }
}
