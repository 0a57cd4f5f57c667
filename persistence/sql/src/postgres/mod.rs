//! The PostgreSQL store, for clusters of one node or many. Versions 10 and newer.
//!
//! Every write is one statement: a call of a function where it takes more than one (`schema/postgresql`). So a write
//! costs one round trip, and no transaction is ever left open by a node that died. What writes are checked against is
//! locked first, by the row of the shard or queue they belong to; no row is shared by the commits of different shards.
//!
//! Behind a pooler a session is not ours to keep, so each call is a transaction there, with its settings: see `connect`.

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
