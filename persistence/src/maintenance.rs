//! Store maintenance: finding and removing orphaned data.

use async_trait::async_trait;
use perdure_kernel::{ExecutionKey, VisibilityRecord};

use crate::StoreResult;

/// A finding of a store check: orphaned data, or corruption that the database reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remains {
    /// A name for metrics and scripts: `history_without_run`.
    pub problem: &'static str,
    /// A human-readable description, with the amount.
    pub text: String,
    /// True if the problem has been removed or repaired.
    pub removed: bool,
}

/// Maintenance calls. They may be slow, but do not block other calls.
#[async_trait]
pub trait MaintenanceStore: Send + Sync + 'static {
    /// Checks for orphaned data and corruption. With `remove`, deletes the data that no shard can depend on. Each kind
    /// of problem is checked against one snapshot.
    async fn verify(&self, remove: bool) -> StoreResult<Vec<Remains>>;

    /// Returns up to `limit` visibility records of all namespaces that follow the record of `after`. The order is
    /// store-specific and stable. Records written or removed during a scan may be missed; all others appear once.
    async fn scan_visibility(&self, after: Option<&ExecutionKey>, limit: usize) -> StoreResult<Vec<VisibilityRecord>>;

    /// Returns the visibility records of `runs` in the same order, with `None` for runs that have none.
    async fn load_visibility(&self, runs: &[ExecutionKey]) -> StoreResult<Vec<Option<VisibilityRecord>>>;

    /// Deletes the visibility records of `runs`, which must no longer exist. Absent records are ignored.
    async fn remove_visibility(&self, runs: &[ExecutionKey]) -> StoreResult<()>;
}
