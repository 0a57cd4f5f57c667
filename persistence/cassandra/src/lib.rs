//! The store for Cassandra (3.11 and newer) and ScyllaDB, for single- and multi-node clusters. It keeps everything
//! except visibility, which lives in a separate store fed by each shard's visibility queue.
//!
//! All authoritative state is in one table, with a partition per shard and per task queue (see `place`). Every write to
//! it is one lightweight transaction, conditional on the partition's lease (`rows`, `lease`). Events are written ahead
//! to their own partitions (`history`), and become visible once a transaction references them.
//!
//! Cassandra keeps a tombstone for each deleted row for ten days (`gc_grace_seconds`), and reads must scan past it.
//! Bulk deletes therefore use range tombstones, and reads start after them: tasks and timers at their ack level, and a
//! run's items in the generation that its version selects (`shard`).

mod connect;
mod error;
mod history;
mod keyspace;
mod lease;
mod maintain;
mod open;
mod options;
mod place;
mod pool;
mod queue;
mod registry;
mod rows;
mod schema;
mod shard;
mod store;

pub use keyspace::Replicas;
pub use open::CassandraOpenError;
pub use options::{Agreement, CassandraOptions, Consistency, Credentials};
pub use perdure_tls::DatabaseTls;
pub use store::CassandraStore;

/// A keyspace's schema version, and the version that this build uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CassandraSchema {
    /// Its version; 0 for a keyspace that is empty.
    pub found: u32,
    /// The newest version that this build knows.
    pub known: u32,
}
