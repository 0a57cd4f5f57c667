//! SQL stores over sqlx.
//!
//! [`SqliteStore`] is the embedded default. [`PostgresStore`] and [`MysqlStore`] serve clusters. All three share the
//! group commit rules (`merge`), row decoding (`rows`) and visibility queries (`visibility`). The latter two also share
//! `server`.

mod hex;
mod merge;
mod mysql;
mod postgres;
mod rows;
mod server;
mod sqlite;
mod visibility;

use std::pin::Pin;

pub(crate) use perdure_persistence::{key, keyed as commit};

pub use mysql::MysqlStore;
pub use postgres::PostgresStore;
pub use server::{ServerAddress, ServerOpenError, ServerOptions, ServerPassword, ServerPem, ServerSchema, ServerTls};
pub use sqlite::{SqliteLocation, SqliteOpenError, SqliteOptions, SqliteSchema, SqliteStore, SqliteSynchronous};

/// A boxed future. An async function is compiled again in every crate that awaits it. Boxing compiles these futures,
/// and the driver with them, once in this crate.
pub(crate) type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
