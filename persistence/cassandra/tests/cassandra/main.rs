//! The Cassandra store on a real server: the conformance suite and Cassandra-specific tests.

#![allow(clippy::unwrap_used)]

#[path = "../../../../tests/services/faulty_links.rs"]
mod faulty_links;
mod opening;
mod partitions;
mod server;

use std::sync::Arc;

use perdure_persistence::{conformance::Subject, memory::MemoryStore};
use perdure_persistence_cassandra::{CassandraOptions, CassandraStore};

use self::{
    faulty_links::{Nodes, Proxy},
    server::Server,
};

/// A keyspace that is dropped with its test.
struct Keyspace(&'static Server, String);

impl Drop for Keyspace {
    fn drop(&mut self) {
        self.0.remove(std::mem::take(&mut self.1));
    }
}

async fn subject() -> Subject {
    // The missing server was already reported. Run the suite on the in-memory store instead.
    let Some(server) = Server::find() else { return Subject::new(Arc::new(MemoryStore::new())) };
    let options = server.new_keyspace().await;
    let keyspace = Keyspace(server, options.keyspace.clone());
    Subject::keeping(Arc::new(CassandraStore::open(options).await.unwrap()), keyspace)
}

async fn two_nodes() -> Option<Nodes> {
    let server = Server::find()?;
    let options = server.new_keyspace().await;
    let near = Arc::new(CassandraStore::open(options.clone()).await.unwrap());
    let proxy = Proxy::before(server.address.clone()).await;
    let hosts = vec![proxy.address.to_string()];
    let far = Arc::new(CassandraStore::open(CassandraOptions { hosts, ..options }).await.unwrap());
    Some(Nodes { proxy, far, near })
}

perdure_persistence::listless_suite!(subject);
perdure_persistence::several_nodes_suite!(subject);
