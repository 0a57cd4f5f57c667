//! A real server for these tests: MariaDB (see `tests/services/mariadb`), or the MySQL version or `host:port` in
//! `PERDURE_MYSQL`. It accepts `root` without a password.

#[path = "../../../../tests/services/started.rs"]
mod started;

use std::sync::{
    OnceLock,
    atomic::{AtomicU32, Ordering},
};

use perdure_persistence_sql::{ServerAddress, ServerOptions};
use sqlx::{
    AssertSqlSafe, ConnectOptions, Connection, MySqlConnection,
    mysql::{MySqlConnectOptions, MySqlSslMode},
};

use started::Started;

/// A server that runs for as long as this process.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// Keeps the server alive, if these tests started it.
    _started: Option<Started>,
}

impl Server {
    pub(crate) fn newest() -> &'static Self {
        static SERVER: OnceLock<Server> = OnceLock::new();
        SERVER.get_or_init(|| {
            let (address, _started) = Started::chosen("mariadb", "mysql", "PERDURE_MYSQL").unwrap();
            let (host, port) = address.rsplit_once(':').unwrap();
            Self { host: host.to_owned(), port: port.parse().unwrap(), _started }
        })
    }

    pub(crate) fn all() -> [&'static Self; 1] {
        [Self::newest()]
    }

    /// A name that no other test has.
    pub(crate) fn unique(&self) -> String {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        format!("test_{}_{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed))
    }

    /// Options for a database that does not exist yet.
    pub(crate) fn new_database(&self) -> ServerOptions {
        let address = ServerAddress::Tcp { host: self.host.clone(), port: self.port };
        ServerOptions::new(address, self.unique(), "root")
    }

    /// The same, under the name that the shared tests call.
    pub(crate) async fn new_schema(&self) -> ServerOptions {
        self.new_database()
    }

    /// A connection that bypasses the store.
    pub(crate) async fn connect(&self) -> MySqlConnection {
        let options = MySqlConnectOptions::new().host(&self.host).port(self.port).username("root");
        options.ssl_mode(MySqlSslMode::Disabled).connect().await.unwrap()
    }

    /// A connection to a store's tables that bypasses the store.
    pub(crate) async fn raw(&self, options: &ServerOptions) -> MySqlConnection {
        let mut conn = self.connect().await;
        run(&mut conn, &format!("USE {}", options.database)).await;
        conn
    }

    /// Runs statements.
    pub(crate) async fn run(&self, sql: &str) {
        let mut conn = self.connect().await;
        run(&mut conn, sql).await;
        conn.close().await.unwrap();
    }
}

pub(crate) async fn run(conn: &mut MySqlConnection, sql: &str) {
    sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).execute(conn).await.unwrap();
}
