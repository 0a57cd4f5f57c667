//! Small cluster-wide records, such as the cluster id and the shard map.

use async_trait::async_trait;
use bytes::Bytes;

use crate::{Operation, StoreError, StoreErrorKind, StoreResult};

/// A named record of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterRecord {
    /// The record's name.
    pub name: String,
    /// Incremented by every write. Restarts at 1 after the record is deleted.
    pub version: i64,
    /// The encoded value.
    pub record: Bytes,
}

/// Named, versioned cluster records.
#[async_trait]
pub trait ClusterStore: Send + Sync + 'static {
    /// Returns the version and value of a record, or `None`.
    async fn cluster_record(&self, name: &str) -> StoreResult<Option<(i64, Bytes)>>;

    /// Writes a record. `Conflict` unless the stored version is `expected` (`None`: absent). Returns the new version.
    async fn put_cluster_record(&self, name: &str, expected: Option<i64>, record: Bytes) -> StoreResult<i64>;

    /// Returns every record whose name starts with `prefix`, in byte order of the names. Meant for small sets, such as
    /// cluster members and job leases. Only multi-node clusters call this.
    async fn cluster_records(&self, _prefix: &str) -> StoreResult<Vec<ClusterRecord>> {
        Err(one_node(Operation::ClusterRecords))
    }

    /// Deletes a record. `Conflict` unless the stored version is `expected`. Deleting an absent record succeeds. Only
    /// multi-node clusters call this.
    async fn delete_cluster_record(&self, _name: &str, _expected: i64) -> StoreResult<()> {
        Err(one_node(Operation::DeleteClusterRecord))
    }

    /// Identifies the database server. The identity changes after any event that may have lost acknowledged writes,
    /// such as a failover or a restore. When it changes, the store revokes all leases and rejects leased writes until
    /// it has done so. `None` if the store cannot detect such events.
    async fn server_identity(&self) -> StoreResult<Option<String>> {
        Ok(None)
    }

    /// Name of the back end, as `GetClusterInfo` reports it: `sqlite`, `memory`.
    fn backend(&self) -> &'static str;

    /// Waits for writes in flight, then disconnects. Later calls fail with `Unavailable`.
    async fn close(&self);
}

fn one_node(operation: Operation) -> StoreError {
    StoreError::new(StoreErrorKind::Unavailable, operation.name(), "this store supports only single-node clusters")
}
