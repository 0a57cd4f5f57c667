//! Real servers for these tests: see `tests/services/postgres`.

#[path = "../../../../tests/services/started.rs"]
mod started;

use std::{
    fs,
    sync::{
        OnceLock,
        atomic::{AtomicU32, Ordering},
    },
};

use perdure_persistence_sql::{ServerAddress, ServerOptions};
use sqlx::{AssertSqlSafe, Connection, PgConnection, postgres::PgConnectOptions};

use started::Started;

/// The oldest and newest tested versions. `tests/services/postgres` has others, and `PERDURE_POSTGRES` selects one in
/// place of the newest.
const OLDEST: &str = "10";
const NEWEST: &str = "18";

/// A server that runs for as long as this process.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) port: u16,
    started: Started,
}

impl Server {
    pub(crate) fn oldest() -> &'static Self {
        static SERVER: OnceLock<Server> = OnceLock::new();
        SERVER.get_or_init(|| Self::start(OLDEST))
    }

    pub(crate) fn newest() -> &'static Self {
        static SERVER: OnceLock<Server> = OnceLock::new();
        SERVER.get_or_init(|| Self::start(&std::env::var("PERDURE_POSTGRES").unwrap_or(NEWEST.to_owned())))
    }

    /// The servers that every test of this crate can run on.
    #[allow(dead_code, reason = "for the tests")]
    pub(crate) fn all() -> [&'static Self; 2] {
        [Self::oldest(), Self::newest()]
    }

    pub(crate) fn start(version: &str) -> Self {
        let started = Started::find("postgres", version).unwrap();
        Self { port: started.port, started }
    }

    /// A PgBouncer in front of version 18; see `tests/services/pgbouncer`. `None` if it is not installed.
    #[allow(dead_code, reason = "for the tests")]
    pub(crate) fn pooler() -> Option<Self> {
        Started::find("pgbouncer", "").map(|started| Self { port: started.port, started })
    }

    /// The id of its first process.
    #[allow(dead_code, reason = "for the example that measures")]
    pub(crate) fn process(&self) -> String {
        fs::read_to_string(self.started.home.join("pid")).unwrap().trim().to_owned()
    }

    /// A name that no other test has.
    pub(crate) fn unique(&self) -> String {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        format!("test_{}_{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed))
    }

    /// Options for a database that does not exist yet.
    pub(crate) fn new_database(&self) -> ServerOptions {
        let address = ServerAddress::Tcp { host: "127.0.0.1".to_owned(), port: self.port };
        ServerOptions::new(address, self.unique(), "postgres")
    }

    /// Options for a new schema in a shared database, which is faster than a database per test.
    pub(crate) async fn new_schema(&self) -> ServerOptions {
        let schema = self.unique();
        self.run("postgres", &format!("CREATE SCHEMA {schema}")).await;
        let attributes = vec![("search_path".to_owned(), schema)];
        ServerOptions { database: "postgres".to_owned(), attributes, ..self.new_database() }
    }

    /// A connection that bypasses the store.
    pub(crate) async fn connect(&self, database: &str) -> PgConnection {
        let options = PgConnectOptions::new().host("127.0.0.1").port(self.port).username("postgres").database(database);
        PgConnection::connect_with(&options.extra_float_digits(None)).await.unwrap()
    }

    /// Runs statements in a database.
    pub(crate) async fn run(&self, database: &str, sql: &str) {
        let mut conn = self.connect(database).await;
        sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).execute(&mut conn).await.unwrap();
        conn.close().await.unwrap();
    }

    /// A connection to a store's tables that bypasses the store.
    #[allow(dead_code, reason = "for the tests")]
    pub(crate) async fn raw(&self, options: &ServerOptions) -> PgConnection {
        let mut conn = self.connect(&options.database).await;
        run(&mut conn, &format!("SET search_path = {}", options.attributes[0].1)).await;
        conn
    }
}

pub(crate) async fn run(conn: &mut PgConnection, sql: &str) {
    sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).execute(conn).await.unwrap();
}
