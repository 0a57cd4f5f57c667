//! The store's handle.

use super::{connect::Connector, identity, maintain, pool::Pool, queue, read, registry, schema, visibility};
use crate::server::store::server_store;

server_store! {
    /// A store in a MySQL database.
    MysqlStore, "mysql"
}
