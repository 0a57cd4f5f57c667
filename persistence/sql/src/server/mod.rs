//! Code shared by the PostgreSQL and MySQL stores: options, open errors, the connection pool and group commit. The SQL
//! is specific to each.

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

/// Added to every range id when the server's identity changes. The new server may have lost the last few lease
/// acquisitions, and their range ids must not be reused.
pub(crate) const RANGE_ID_GAP: i64 = 1024;
