//! Settings of a node as a whole: its load on the database, and its shutdown.

use std::time::Duration;

use crate::settings;

settings! {
    /// Database calls per second. A call beyond a limit waits for its turn; shards put more changes into each commit meanwhile.
    #[non_exhaustive]
    pub struct StoreRates {
        /// Reads and commits of a node's shards per second. 0 is no limit; Temporal's default is 9000.
        history: usize = 0, "history.persistenceMaxQPS" (Global, Any);
        /// Reads and commits of all shards per second. 0: `history.persistenceMaxQPS` applies.
        history_cluster: usize = 0, "history.persistenceGlobalMaxQPS" (Global, Any);
        /// Database calls of a node's task queues per second. 0 is no limit; Temporal's default is 3000.
        matching: usize = 0, "matching.persistenceMaxQPS" (Global, Any);
        /// Database calls of all task queues per second. 0: `matching.persistenceMaxQPS` applies.
        matching_cluster: usize = 0, "matching.persistenceGlobalMaxQPS" (Global, Any);
        /// A node's reads and writes of namespaces per second. 0 is no limit; Temporal's default is 2000.
        frontend: usize = 0, "frontend.persistenceMaxQPS" (Global, Any);
        /// Reads and writes of namespaces per second, across all nodes. 0: `frontend.persistenceMaxQPS` applies.
        frontend_cluster: usize = 0, "frontend.persistenceGlobalMaxQPS" (Global, Any);
        /// Database calls of a node's scavenger and namespace deletions per second. 0 is no limit; Temporal's default is 500.
        worker: usize = 0, "worker.persistenceMaxQPS" (Global, Any);
        /// Database calls of the scavenger and namespace deletions per second, across all nodes. 0:
        /// `worker.persistenceMaxQPS` applies.
        worker_cluster: usize = 0, "worker.persistenceGlobalMaxQPS" (Global, Any);
        /// A node's visibility queries per second. 0 is no limit; Temporal's default is 9000.
        visibility_reads: usize = 0, "system.visibilityPersistenceMaxReadQPS" (Global, Any);
        /// A node's bulk writes to a separate visibility store per second. 0 is no limit; Temporal's default is 9000.
        visibility_writes: usize = 0, "system.visibilityPersistenceMaxWriteQPS" (Global, Any);
        /// Burst of database calls, as a multiple of their rate.
        burst_ratio: f64 = 1.0, "system.persistenceQPSBurstRatio" (Global, Positive);
    }
}

settings! {
    /// Settings that all frontends of a cluster share.
    #[non_exhaustive]
    pub struct ClusterFrontendSettings {
        /// Requests per second that all frontends together serve. 0: `frontend.rps` applies.
        rps: usize = 0, "frontend.globalRPS" (Global, Any);
        /// How long a stopping frontend fails its health check and keeps serving, so that load balancers notice.
        fail_health_check: Duration = Duration::ZERO, "frontend.shutdownFailHealthCheckDuration" (Global, Any);
        /// How long a stopping frontend waits for requests in flight. Values below 10 s count as 10 s.
        drain: Duration = Duration::ZERO, "frontend.shutdownDrainDuration" (Global, Any);
    }
}

/// One node's share of a cluster-wide limit, rounded up; `per_node` if there is no such limit.
pub fn share_of(cluster_wide: usize, nodes: usize, per_node: usize) -> usize {
    if cluster_wide == 0 { per_node } else { cluster_wide.div_ceil(nodes.max(1)) }
}
