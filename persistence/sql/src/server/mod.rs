//! What PostgreSQL and MySQL have in common as servers that a store connects to: how one is named and opened, the
//! connections that are kept, and commits on their way. What is said on a connection is each one's own.

pub(crate) mod lookups;
mod open;
mod options;
mod password;
pub(crate) mod pool;
pub(crate) mod store;
pub(crate) mod writer;

pub use open::ServerOpenError;
pub use options::{ServerAddress, ServerOptions, ServerPassword, ServerPem, ServerSchema, ServerTls};
