//! The worker registry: each worker's latest heartbeat, in memory only.
//!
//! A worker expires after [`RegistrySettings::ttl`] without a heartbeat. Above [`RegistrySettings::entries_max`],
//! workers are evicted in LRU order, but never within [`RegistrySettings::evict_age_min`] of a heartbeat. At
//! [`OVERSHOOT_MAX`] times the capacity, new workers are ignored.

mod filter;

use std::{collections::BTreeMap, ops::Bound, sync::Arc, time::Duration};

use perdure_kernel::{NamespaceId, Timestamp};
use perdure_proto::api::{enums::WorkerStatus, worker::WorkerHeartbeat};

pub use filter::WorkerFilter;
pub use perdure_kernel::settings::RegistrySettings;
pub use perdure_kernel::where_clause::QueryError;

/// Task queue name prefixes of the server's system workers.
const SYSTEM_QUEUE_PREFIXES: [&str; 2] = ["temporal-sys-", "temporal-archival-tq"];

/// The multiple of [`RegistrySettings::entries_max`] at which new workers are ignored.
pub const OVERSHOOT_MAX: usize = 2;

#[derive(Debug)]
struct WorkerEntry {
    heartbeat: Arc<WorkerHeartbeat>,
    /// Its key in [`WorkerRegistry::by_age`].
    last_heartbeat: (Timestamp, u64),
    system: bool,
}

/// Workers by namespace and instance key.
#[derive(Debug, Default)]
pub struct WorkerRegistry {
    workers: BTreeMap<(NamespaceId, String), WorkerEntry>,
    /// Workers in LRU order. The sequence number breaks ties between simultaneous heartbeats.
    by_age: BTreeMap<(Timestamp, u64), (NamespaceId, String)>,
    numbers: u64,
}

/// A page of workers.
#[derive(Debug, PartialEq)]
pub struct WorkerPage {
    /// Ascending by instance key.
    pub workers: Vec<Arc<WorkerHeartbeat>>,
    /// The last worker's instance key, if more workers follow.
    pub more_after: Option<String>,
}

impl WorkerRegistry {
    /// Records heartbeats. A worker that has shut down is removed at once.
    pub fn record(
        &mut self,
        now: Timestamp,
        namespace: &NamespaceId,
        heartbeats: Vec<WorkerHeartbeat>,
        settings: &RegistrySettings,
    ) {
        for heartbeat in heartbeats {
            let key = (namespace.clone(), heartbeat.worker_instance_key.clone());
            if let Some(known) = self.workers.remove(&key) {
                self.by_age.remove(&known.last_heartbeat);
            }
            if heartbeat.status == i32::from(WorkerStatus::Shutdown) {
                continue;
            }
            if self.workers.len() >= settings.entries_max {
                self.evict_surplus(now, settings, 1);
                if self.workers.len() >= settings.entries_max.saturating_mul(OVERSHOOT_MAX) {
                    continue;
                }
            }
            self.numbers += 1;
            let last_heartbeat = (now, self.numbers);
            let system = SYSTEM_QUEUE_PREFIXES.iter().any(|prefix| heartbeat.task_queue.starts_with(prefix));
            self.by_age.insert(last_heartbeat, key.clone());
            self.workers.insert(key, WorkerEntry { heartbeat: Arc::new(heartbeat), last_heartbeat, system });
        }
    }

    /// Evicts expired workers, then the oldest ones above the capacity.
    pub fn evict(&mut self, now: Timestamp, settings: &RegistrySettings) {
        while self.forget_oldest(now, settings.ttl) {}
        self.evict_surplus(now, settings, 0);
    }

    fn evict_surplus(&mut self, now: Timestamp, settings: &RegistrySettings, capacity: usize) {
        while self.workers.len() + capacity > settings.entries_max && self.forget_oldest(now, settings.evict_age_min) {}
    }

    /// Evicts the least recently seen worker if its last heartbeat is older than `age`.
    fn forget_oldest(&mut self, now: Timestamp, age: Duration) -> bool {
        let Some(oldest) = self.by_age.first_entry().filter(|oldest| now.since(oldest.key().0) > age) else {
            return false;
        };
        let key = oldest.remove();
        self.workers.remove(&key);
        true
    }

    /// The number of workers across all namespaces.
    pub fn len(&self) -> usize {
        self.workers.len()
    }

    /// Whether no worker is known.
    pub fn is_empty(&self) -> bool {
        self.workers.is_empty()
    }

    /// A worker's latest heartbeat.
    pub fn get(&self, namespace: &NamespaceId, instance_key: &str) -> Option<Arc<WorkerHeartbeat>> {
        let key = (namespace.clone(), instance_key.to_owned());
        self.workers.get(&key).map(|worker| Arc::clone(&worker.heartbeat))
    }

    /// Lists up to `limit` workers that match the filter, after instance key `after`.
    pub fn list(
        &self,
        namespace: &NamespaceId,
        filter: &WorkerFilter,
        with_system: bool,
        after: Option<&str>,
        limit: usize,
    ) -> WorkerPage {
        let mut found = self.matching(namespace, filter, with_system, after);
        let workers: Vec<_> = found.by_ref().take(limit).cloned().collect();
        let more = found.next().is_some();
        let more_after = workers.last().filter(|_| more).map(|last| last.worker_instance_key.clone());
        WorkerPage { workers, more_after }
    }

    /// Counts the workers that match the filter.
    pub fn count(&self, namespace: &NamespaceId, filter: &WorkerFilter, with_system: bool) -> usize {
        self.matching(namespace, filter, with_system, None).count()
    }

    fn matching<'a>(
        &'a self,
        namespace: &'a NamespaceId,
        filter: &'a WorkerFilter,
        with_system: bool,
        after: Option<&str>,
    ) -> impl Iterator<Item = &'a Arc<WorkerHeartbeat>> {
        let from = match after {
            Some(after) => Bound::Excluded((namespace.clone(), after.to_owned())),
            None => Bound::Included((namespace.clone(), String::new())),
        };
        self.workers
            .range((from, Bound::Unbounded))
            .take_while(move |((found, _), _)| found == namespace)
            .filter(move |(_, worker)| (with_system || !worker.system) && filter.matches(&worker.heartbeat))
            .map(|(_, worker)| &worker.heartbeat)
    }
}

#[cfg(test)]
mod tests;
