//! The MySQL store, for single- and multi-node clusters. Supports MySQL 5.7 and newer, and MariaDB.
//!
//! A write is one multi-statement text (`script`), so it costs one round trip, as on PostgreSQL. It first locks the row
//! of its shard or queue, which protects the rows that it checks. A failed check raises an error, which skips the
//! remaining statements. Sessions are READ COMMITTED: a statement sees all earlier commits, and takes row locks but no
//! gap locks. InnoDB may still detect a deadlock. It then rolls back one transaction, which `pool` retries.

mod commit;
mod connect;
mod error;
mod identity;
mod maintain;
mod pool;
mod queue;
mod read;
mod registry;
mod schema;
mod script;
mod split;
mod store;
mod visibility;

pub use store::MysqlStore;
