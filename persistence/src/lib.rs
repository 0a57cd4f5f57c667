//! The store traits: the persistence contract, free of domain logic.
//!
//! Stores keep opaque bytes under typed keys. Workflows, events and domain rules live in `core/`. Every back end passes
//! the suite in `conformance` (feature `testkit`).
//!
//! Shards write only through commits. A *commit* batches all of a shard's changes since its last commit, and is written
//! atomically under the shard's range id. See [`shard::ShardCommit`].

pub mod cluster;
#[cfg(any(test, feature = "testkit"))]
pub mod conformance;
pub mod decorator;
pub mod error;
pub mod key;
pub mod keyed;
pub mod maintenance;
pub mod memory;
pub mod namespace;
pub mod operation;
pub mod separate_visibility;
pub mod shard;
pub mod task_queue;
pub mod visibility;
pub mod visibility_writer;

use std::sync::Arc;

pub use cluster::{ClusterRecord, ClusterStore};
pub use error::{StoreError, StoreErrorKind, StoreResult};
pub use maintenance::MaintenanceStore;
pub use namespace::NamespaceStore;
pub use operation::Operation;
pub use separate_visibility::{ClosesToo, ListsBeside};
pub use shard::ShardStore;
pub use task_queue::TaskQueueStore;
pub use visibility::VisibilityStore;
pub use visibility_writer::{SeparateVisibility, VisibilityChange, VisibilityWriter};

/// A whole back end: every store trait, behind one handle.
pub trait Store:
    ShardStore + TaskQueueStore + NamespaceStore + ClusterStore + VisibilityStore + MaintenanceStore
{
}

impl<S> Store for S where
    S: ShardStore + TaskQueueStore + NamespaceStore + ClusterStore + VisibilityStore + MaintenanceStore
{
}

/// A shared back end.
pub type SharedStore = Arc<dyn Store>;
