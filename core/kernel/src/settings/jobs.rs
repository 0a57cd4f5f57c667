//! Settings of background jobs, namespace deletion, memory and archival.

use std::time::Duration;

use crate::settings;

settings! {
    /// Settings of the server's background jobs. Each job reads them when it starts.
    pub struct JobSettings {
        /// Executions per second that are removed from a deleted namespace. 0 is no limit.
        deletion_rate: u32 = 100, "frontend.deleteNamespaceDeleteActivityRPS" (Global, Any);
        /// Page size for listing the executions of a deleted namespace.
        deletion_page: usize = 1000, "frontend.deleteNamespaceDeletePageSize" (Global, Positive);
        /// Whether the scavenger checks executions, histories and visibility records for consistency twice a day.
        /// Temporal's scanner is off by default and does not check visibility.
        scavenger: bool = true, "worker.executionsScannerEnabled" (Global, Any);
        /// Executions per second that the scavenger checks. 0 is no limit. Temporal's default is 10; here a check costs
        /// only a few reads.
        scavenger_rate: u32 = 1000, "worker.executionScannerPerHostQPS" (Global, Any);
        /// Whether the scavenger also reads and validates histories.
        scavenger_histories: bool = true, "worker.executionEnableHistoryEventIdValidator" (Global, Any);
    }
}

settings! {
    /// Settings of namespace deletion.
    pub struct DeletionRules {
        /// How long a deleted namespace is kept after its executions are removed, if the request sets no delay.
        delay: Duration = Duration::ZERO, "frontend.deleteNamespaceNamespaceDeleteDelay" (Global, Any);
        /// Namespaces that cannot be deleted.
        protected: Vec<String> = Vec::new(), "worker.protectedNamespaces" (Global, Any);
    }
}

settings! {
    /// A node's memory budget.
    pub struct MemorySettings {
        /// Size of a node's cache of workflow state, in bytes. Temporal's default (1000 MiB) assumes a dedicated
        /// machine; this one suits a laptop.
        execution_cache_bytes: usize = 16 * 1024 * 1024, "history.hostLevelCacheMaxSizeBytes" (Global, Positive);
    }
}

settings! {
    /// Switches for writing and reading the archives that the static configuration enables. They default to on, while
    /// Temporal's default to the static configuration: a value here can only turn archival off.
    pub struct ArchiveSettings {
        /// State of history archival: `enabled`, `paused` or `disabled`. If empty, `archival.history.state` applies.
        history_state: String = String::new(), "system.historyArchivalState" (Global, Any);
        /// State of visibility archival: `enabled`, `paused` or `disabled`. If empty, `archival.visibility.state`
        /// applies.
        visibility_state: String = String::new(), "system.visibilityArchivalState" (Global, Any);
        /// Whether archived histories can be read. Also requires `archival.history.enableRead`.
        history_read: bool = true, "system.enableReadFromHistoryArchival" (Global, Any);
        /// Whether archived visibility records can be read. Also requires `archival.visibility.enableRead`.
        visibility_read: bool = true, "system.enableReadFromVisibilityArchival" (Global, Any);
        /// Maximum number of executions in a page of archived visibility results.
        page_size_max: usize = 10_000, "frontend.visibilityArchivalQueryMaxPageSize" (Global, Positive);
    }
}
