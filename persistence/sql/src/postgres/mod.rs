//! The PostgreSQL store, for single- and multi-node clusters. Supports version 10 and newer.
//!
//! Every write is one statement, which calls a function if it needs several steps (`schema/postgresql`). A write
//! therefore costs one round trip, and a crashed node never leaves a transaction open. It first locks the row of its
//! shard or queue, which protects the rows that it checks. Commits of different shards share no rows.
//!
//! Behind a pooler, sessions are shared, so each call is a transaction with its own settings. See `connect`.

mod attributes;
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
mod store;
mod visibility;

pub use store::PostgresStore;
