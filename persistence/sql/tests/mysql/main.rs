//! The MySQL store on a real server: the conformance suite and MySQL-specific tests.

#![allow(clippy::unwrap_used)]

mod connections;
mod packets;
mod restores;
mod schemas;
mod server;
#[path = "../servers/mod.rs"]
mod servers;
mod visibility;

use std::sync::Arc;

use perdure_persistence::conformance::Subject;
use perdure_persistence_sql::MysqlStore;

use self::{
    server::Server,
    servers::{SHARD, commit, key},
};

type Store = MysqlStore;

async fn subject() -> Subject {
    Subject::new(Arc::new(MysqlStore::open(Server::newest().new_database()).await.unwrap()))
}

perdure_persistence::conformance_suite!(subject);
perdure_persistence::several_nodes_suite!(subject);
