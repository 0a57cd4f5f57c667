//! Settings of the history service.

use std::time::Duration;

/// Static settings. A setting that can change at run time has a setter on [`crate::History`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistorySettings {
    /// The owner name that is stored with shard leases, for operators.
    pub owner: String,
    /// Cache size in bytes for executions and events, shared by all shards of this node
    /// (`history.hostLevelCacheMaxSizeBytes`).
    pub cache_bytes: usize,
    /// How long a workflow task's start may stay in memory only.
    pub lazy_flush: Duration,
    /// Maximum visibility tasks that a shard keeps in memory while the visibility store is unavailable. The rest are
    /// reloaded from the main store.
    pub visibility_tasks_max: usize,
}

impl Default for HistorySettings {
    fn default() -> Self {
        Self {
            owner: "perdure".to_owned(),
            cache_bytes: 32 * 1024 * 1024,
            lazy_flush: Duration::from_millis(500),
            visibility_tasks_max: 10_000,
        }
    }
}
