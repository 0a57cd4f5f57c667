//! The frontend's settings.

use std::sync::Arc;

pub use perdure_kernel::settings::{ConnectionSettings, FrontendSettings};

/// Returns the current settings. Called for every request, so it should only load a pointer.
pub type SettingsSource = Arc<dyn Fn() -> Arc<FrontendSettings> + Send + Sync>;

/// What `GetClusterInfo` and `ListClusters` tell about this cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterInfo {
    /// UUID given at the cluster's first start.
    pub cluster_id: String,
    /// Name from the static configuration.
    pub cluster_name: String,
    /// Address under which clients reach this cluster's frontend: `host:port`.
    pub rpc_address: String,
    /// History shards.
    pub history_shard_count: u32,
    /// Name of the store that holds executions, such as `sqlite`.
    pub persistence_store: String,
    /// Name of the visibility store.
    pub visibility_store: String,
    /// Failover version of this cluster's first writes.
    pub initial_failover_version: i64,
    /// Step between failover versions.
    pub failover_version_increment: i64,
}
