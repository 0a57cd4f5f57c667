//! Small records about the cluster as a whole: its id, the shard map.

use async_trait::async_trait;
use bytes::Bytes;

use crate::{Operation, StoreError, StoreErrorKind, StoreResult};

/// A named record of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterRecord {
    /// Its name.
    pub name: String,
    /// Grows by one with every write; a record that was deleted and is written again begins at 1.
    pub version: i64,
    /// What it says.
    pub record: Bytes,
}

/// Named, versioned cluster records.
#[async_trait]
pub trait ClusterStore: Send + Sync + 'static {
    /// Record and its version, or `None`.
    async fn cluster_record(&self, name: &str) -> StoreResult<Option<(i64, Bytes)>>;

    /// Writes a record. `Conflict` unless the stored version is `expected` (`None`: absent). Returns the new version.
    async fn put_cluster_record(&self, name: &str, expected: Option<i64>, record: Bytes) -> StoreResult<i64>;

    /// Every record whose name begins with `prefix`, ordered by the bytes of their names. Meant for few: the members
    /// of the cluster, the leases of its jobs. Only clusters of several nodes call this.
    async fn cluster_records(&self, _prefix: &str) -> StoreResult<Vec<ClusterRecord>> {
        Err(one_node(Operation::ClusterRecords))
    }

    /// Removes a record. `Conflict` unless the stored version is `expected`; removing an absent one is no error. Only
    /// clusters of several nodes call this.
    async fn delete_cluster_record(&self, _name: &str, _expected: i64) -> StoreResult<()> {
        Err(one_node(Operation::DeleteClusterRecord))
    }

    /// Names the database server. It differs after whatever may have lost acknowledged writes: a failover, a restore. A store
    /// that gives one revokes all leases when it changes, and takes no write under a lease before it has. `None` where the
    /// store cannot tell.
    async fn server_identity(&self) -> StoreResult<Option<String>> {
        Ok(None)
    }

    /// Name of the back end, as `GetClusterInfo` reports it: `sqlite`, `memory`.
    fn backend(&self) -> &'static str;

    /// Waits for writes under way, then lets go of the database. Calls after this fail with `Unavailable`.
    async fn close(&self);
}

fn one_node(operation: Operation) -> StoreError {
    StoreError::new(StoreErrorKind::Unavailable, operation.name(), "this store serves one node alone")
}
