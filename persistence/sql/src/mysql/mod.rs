//! The MySQL store, for clusters of one node or many. MySQL from 5.7 on, and MariaDB.
//!
//! A write is one text of several statements (`script`), so it costs one round trip as on PostgreSQL. What it is checked
//! against is locked first, by the row of the shard or queue that it belongs to; a check that does not hold is an error
//! of the statement that makes it, and nothing after that is looked at. Sessions are READ COMMITTED: a statement sees what
//! was committed before it, and locks rows but no gaps between them. InnoDB may still see two transactions in each
//! other's way. It undoes one of them whole, which is then carried out again (`pool`).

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
