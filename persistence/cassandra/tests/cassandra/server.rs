//! A real server for these tests (see `tests/services/cassandra`). `PERDURE_CASSANDRA` selects a version or a
//! `host:port`.

#[path = "../../../../tests/services/started.rs"]
mod started;

use std::{
    fs,
    path::PathBuf,
    sync::{
        OnceLock,
        atomic::{AtomicU32, Ordering},
    },
};

use perdure_persistence_cassandra::{CassandraOptions, Credentials};
use scylla::client::{session::Session, session_builder::SessionBuilder};

use started::Started;

/// A server that runs for as long as this process.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) address: String,
    /// Keeps the server alive, if these tests started it.
    started: Option<Started>,
}

impl Server {
    /// `None` where there is no Java.
    pub(crate) fn find() -> Option<&'static Self> {
        static SERVER: OnceLock<Option<Server>> = OnceLock::new();
        let find = || Started::chosen("cassandra", "cassandra", "PERDURE_CASSANDRA");
        SERVER.get_or_init(|| find().map(|(address, started)| Self { address, started })).as_ref()
    }

    /// The folder of its certificates, if these tests have started it.
    pub(crate) fn certificates(&self) -> Option<PathBuf> {
        let home = &self.started.as_ref()?.home;
        Some(fs::read_to_string(home.join("tls")).unwrap().trim().into())
    }

    /// Options for a keyspace that does not exist yet.
    pub(crate) fn options(&self) -> CassandraOptions {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let name = format!("test_{}_{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let credentials =
            |name: &str| Credentials { user: name.to_owned(), password: name.to_owned(), authenticators: Vec::new() };
        CassandraOptions {
            credentials: Some(credentials("cassandra")),
            // The machine may be under heavy load.
            read_timeout: std::time::Duration::from_secs(60),
            write_timeout: std::time::Duration::from_secs(60),
            ..CassandraOptions::new(vec![self.address.clone()], name)
        }
    }

    /// A session that bypasses the store.
    pub(crate) async fn session(&self) -> Session {
        let session = SessionBuilder::new().known_node(&self.address).user("cassandra", "cassandra");
        session.build().await.unwrap()
    }

    /// Runs a statement as the administrator. Each test has its own runtime, and so its own session.
    pub(crate) async fn run(&self, statement: &str) {
        self.session().await.query_unpaged(statement, ()).await.unwrap();
    }

    /// Removes a keyspace. Hundreds of them would be too much for a small server.
    pub(crate) fn remove(&'static self, keyspace: String) {
        let removal = async move { self.run(&format!("DROP KEYSPACE {keyspace}")).await };
        // Use a new thread, because `drop` may be called inside a runtime.
        let remove = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(removal);
        std::thread::spawn(remove).join().unwrap();
    }

    /// Options for a new and empty keyspace.
    pub(crate) async fn new_keyspace(&self) -> CassandraOptions {
        let options = self.options();
        let replication = "{'class': 'SimpleStrategy', 'replication_factor': 1}";
        self.run(&format!("CREATE KEYSPACE {} WITH replication = {replication}", options.keyspace)).await;
        options
    }
}
