//! The SQLite store.
//!
//! One task owns the only write connection. It groups pending shard commits and task queue writes into one transaction,
//! so they share one fsync; see [`writer`]. Reads use a separate pool, and visibility queries a third ([`scans`]). In
//! WAL mode, readers and the writer do not block each other.
//!
//! A second server on the file is rejected ([`lock`]), because the two would steal each other's shards forever. Safety
//! does not depend on that: a transaction takes the write lock before it checks range ids and versions, so another
//! process is fenced like another node.

mod commit;
mod error;
mod lock;
mod maintain;
mod open;
mod options;
#[cfg(test)]
mod plan;
mod queue;
mod read;
mod registry;
mod scans;
mod statement;
mod store;
mod visibility;
mod writer;

pub use open::{SqliteOpenError, SqliteSchema};
pub use options::{SqliteLocation, SqliteOptions, SqliteSynchronous};
pub use store::SqliteStore;
