//! What PostgreSQL and MySQL have in common as servers that a store connects to: how one is named and opened, the
//! connections that are kept, and commits on their way. What is said on a connection is each one's own.

pub(crate) mod lookups;
mod open;
mod options;
mod password;
pub(crate) mod pool;
pub(crate) mod relay;
pub(crate) mod store;
pub(crate) mod writer;

pub use open::ServerOpenError;
pub use options::{ServerAddress, ServerOptions, ServerPassword, ServerPem, ServerSchema, ServerTls};

/// Added to every range id when the database is found on another server. That one may lack the last few acquisitions of a
/// lease, and none of their range ids may be given out again.
pub(crate) const RANGE_ID_GAP: i64 = 1024;
