//! Connection setup, from host name to writable session.
//!
//! A direct connection gets its settings once and caches prepared statements. A pooler may run each transaction in a
//! different server session, which other clients share. Behind a pooler, every call is therefore a transaction with
//! local settings and an unnamed statement.

use std::sync::atomic::{AtomicBool, Ordering};

use sqlx::{
    AssertSqlSafe, ConnectOptions, Connection, PgConnection, Postgres, Row, Transaction,
    postgres::{PgConnectOptions, PgRow, PgSslMode},
};
use tokio::time::timeout;

use super::{
    attributes::ConnectAttributes,
    error::{NO_DATABASE, TOO_MANY, code, words},
};
use crate::server::{ServerAddress, ServerOpenError, ServerOptions, ServerPem, ServerTls, pool::Connect, relay};

/// Prepared statements cached per connection: the fixed ones and recent visibility filters.
const STATEMENT_CACHE: usize = 256;

/// The socket's file name up to the port number.
const SOCKET_NAME: &str = ".s.PGSQL.";

/// Cached plans outlive table growth, so a plan made for a small table must not scan a large one. Statements are short,
/// so JIT compilation costs more than it gains.
const SETTINGS: [(&str, &str); 1] = [("enable_seqscan", "off")];
const NO_COMPILING: (&str, &str) = ("jit", "off");
const COMPILES_FROM: u32 = 110_000;

/// Makes the server cancel an abandoned call soon after its connection closes, instead of at its timeout. The server
/// rejects this setting on systems that cannot detect a disconnected client.
const WATCH_CLIENT: &str = "DO $$ BEGIN PERFORM set_config('client_connection_check_interval', '1000', false); \
     EXCEPTION WHEN OTHERS THEN NULL; END $$; ";
const WATCHES_FROM: u32 = 140_000;

/// True if the server received the startup parameters directly. A pooler applies them with `SET`, or not at all.
const IS_DIRECT: &str =
    "SELECT bool_and(source = 'client') FROM pg_settings WHERE name IN ('application_name', 'DateStyle', 'TimeZone')";

/// Reads the settings that can make a server unusable.
const STATE: &str = "SELECT pg_is_in_recovery(), current_setting('default_transaction_read_only')::boolean, \
     current_setting('server_encoding')";

/// Detects a commit stuck on a standby. A role can see its own sessions here.
const STALLED: &str = "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() \
     AND wait_event = 'SyncRep' AND query_start < now() - interval '1 second')";

/// Opens connections to one database.
#[derive(Debug)]
pub(super) struct Connector {
    options: ServerOptions,
    attributes: ConnectAttributes,
    /// Candidate addresses of the primary.
    addresses: Vec<ServerAddress>,
    /// Set permanently once a connection reaches a pooler. Pooled mode is also correct on direct connections.
    pooled: AtomicBool,
}

impl Connect for Connector {
    type Connection = PgConnection;

    fn options(&self) -> &ServerOptions {
        &self.options
    }

    async fn session_to_read(&self) -> Result<PgConnection, ServerOpenError> {
        self.session_with_primary().await.map(|(conn, _)| conn)
    }

    async fn is_stalled(conn: &mut PgConnection) -> sqlx::Result<bool> {
        sqlx::raw_sql(STALLED).fetch_one(conn).await?.try_get(0)
    }
}

impl Connector {
    pub(super) fn new(options: ServerOptions) -> Result<Self, ServerOpenError> {
        let attributes = ConnectAttributes::parse(&options.attributes)?;
        Ok(Self { addresses: options.address.each(), pooled: attributes.pooled.into(), options, attributes })
    }

    /// True if calls must run inside [`Connector::begin`] and use unnamed statements.
    pub(super) fn is_pooled(&self) -> bool {
        self.pooled.load(Ordering::Relaxed)
    }

    /// Begins a transaction with Perdure's settings, in whichever session it gets.
    pub(super) async fn begin<'c>(&self, conn: &'c mut PgConnection) -> sqlx::Result<Transaction<'c, Postgres>> {
        let limit = self.options.call_timeout.as_millis();
        // The server aborts an unresponsive node's transaction, which releases its locks.
        let text = format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = {limit}; {}",
            self.settings(conn, true)
        );
        conn.begin_with(AssertSqlSafe(text)).await
    }

    /// Statements that apply our settings and the operator's: to the session, or if `local` to the transaction.
    fn settings(&self, conn: &PgConnection, local: bool) -> String {
        let limit = self.options.call_timeout.as_millis().to_string();
        let compiles = conn.server_version_num().unwrap_or_default() >= COMPILES_FROM;
        let ours = SETTINGS.into_iter().chain([("statement_timeout", &*limit)]).chain(compiles.then_some(NO_COMPILING));
        let all = ours.chain(self.attributes.settings.iter().map(|(name, value)| (&**name, &**value)));
        // Unlike `SET`, this takes a list such as `search_path` as one text.
        let calls: Vec<_> =
            all.map(|(name, value)| format!("set_config('{name}', {}, {local})", quoted(value))).collect();
        // Acknowledged commits must be durable, whatever the server's default is.
        format!(
            "SELECT {}; SELECT set_config('synchronous_commit', 'on', {local}) \
             WHERE current_setting('synchronous_commit') = 'off'",
            calls.join(", ")
        )
    }

    /// Describes the server for messages.
    pub(super) fn server(&self) -> String {
        format!("PostgreSQL at {}", self.options.address)
    }

    /// Opens a writable session.
    pub(super) async fn session(&self) -> Result<PgConnection, ServerOpenError> {
        match self.session_with_primary().await? {
            (conn, true) => Ok(conn),
            (_, false) => Err(ServerOpenError::ReadOnly { server: self.server() }),
        }
    }

    /// Opens a session with the primary, and returns whether it accepts writes: a primary with a full disk may have
    /// been set to read-only. The server may have changed, so host names are resolved again and a standby is rejected.
    async fn session_with_primary(&self) -> Result<(PgConnection, bool), ServerOpenError> {
        let mut conn = self.connect(&self.options.database).await?;
        let state = self.in_time(self.set_up(&mut conn)).await?.map_err(|error| self.failed(&error))?;
        let read = |error: sqlx::Error| self.failed(&error);
        if state.try_get(0).map_err(read)? {
            return Err(ServerOpenError::ReadOnly { server: self.server() });
        }
        let encoding: String = state.try_get(2).map_err(read)?;
        if encoding != "UTF8" {
            return Err(ServerOpenError::Encoding { database: self.options.database.clone(), encoding });
        }
        let only_reads: bool = state.try_get(1).map_err(read)?;
        Ok((conn, !only_reads))
    }

    /// Detects a pooler, configures the session if it is direct, and reads [`STATE`].
    async fn set_up(&self, conn: &mut PgConnection) -> sqlx::Result<PgRow> {
        if !self.is_pooled() && !sqlx::raw_sql(IS_DIRECT).fetch_one(&mut *conn).await?.try_get::<bool, _>(0)? {
            tracing::info!(
                server = self.server(),
                "the database is behind a pooler: each call is a transaction of its own"
            );
            self.pooled.store(true, Ordering::Relaxed);
        }
        if self.is_pooled() {
            let mut transaction = self.begin(conn).await?;
            let state = sqlx::raw_sql(STATE).fetch_one(&mut *transaction).await?;
            return transaction.commit().await.map(|()| state);
        }
        let watch = if conn.server_version_num().unwrap_or_default() >= WATCHES_FROM { WATCH_CLIENT } else { "" };
        let settings = self.settings(conn, false);
        let text = format!("SET default_transaction_isolation = 'read committed'; {watch}{settings}; {STATE}");
        sqlx::raw_sql(AssertSqlSafe(text)).fetch_all(conn).await?.pop().ok_or(sqlx::Error::RowNotFound)
    }

    /// Opens a raw connection to a database, without session setup. With several hosts, it uses the first that is not a
    /// standby.
    pub(super) async fn connect(&self, database: &str) -> Result<PgConnection, ServerOpenError> {
        let password = self.options.password.read().await?;
        let server_name = self.options.tls.as_ref().and_then(ServerTls::verified_name);
        let mut failure = ServerOpenError::ReadOnly { server: self.server() };
        for address in &self.addresses {
            let connect = async {
                let dialled = relay::dial(address, server_name, |address| {
                    let mut target = self.target(&address).database(database);
                    if let Some(password) = &password {
                        target = target.password(password);
                    }
                    async move { target.connect().await }
                });
                let mut conn = dialled.await?;
                let skipped = self.addresses.len() > 1
                    && sqlx::raw_sql(STATE).fetch_one(&mut conn).await?.try_get::<bool, _>(0)?;
                Ok((!skipped).then_some(conn))
            };
            match self.in_time(connect).await.and_then(|connected| connected.map_err(|error| self.failed(&error))) {
                Ok(Some(conn)) => return Ok(conn),
                Ok(None) => {}
                Err(error) if error.may_pass() => failure = error,
                Err(error) => return Err(error),
            }
        }
        Err(failure)
    }

    fn target(&self, address: &ServerAddress) -> PgConnectOptions {
        let options = PgConnectOptions::new()
            .username(&self.options.user)
            .application_name("perdure")
            // PgBouncer rejects this startup parameter, and numbers are sent in binary anyway.
            .extra_float_digits(None)
            .statement_cache_capacity(STATEMENT_CACHE)
            .disable_statement_logging();
        let options = match address {
            ServerAddress::Tcp { host, port } => options.host(host).port(*port),
            ServerAddress::Unix(path) => {
                let name = path.file_name().and_then(|name| name.to_str());
                let port = name.and_then(|name| name.strip_prefix(SOCKET_NAME)).and_then(|port| port.parse().ok());
                match (port, path.parent()) {
                    (Some(port), Some(folder)) => options.socket(folder).port(port),
                    _ => options.socket(path).port(5432),
                }
            }
        };
        let has_ca = self.options.tls.as_ref().is_some_and(|tls| tls.authorities.is_some());
        self.attributes.with_tls(self.with_tls_section(options), has_ca)
    }

    fn with_tls_section(&self, options: PgConnectOptions) -> PgConnectOptions {
        let Some(tls) = &self.options.tls else { return options.ssl_mode(PgSslMode::Disable) };
        let options = options.ssl_mode(if tls.verify_host { PgSslMode::VerifyFull } else { PgSslMode::Require });
        let options = match tls.verified_name() {
            Some(name) => options.host(name),
            None => options,
        };
        let options = match &tls.authorities {
            Some(ServerPem::File(path)) => options.ssl_root_cert(path),
            Some(ServerPem::Data(pem)) => options.ssl_root_cert_from_pem(pem.clone()),
            None => options,
        };
        let Some((certificate, key)) = &tls.identity else { return options };
        let options = match certificate {
            ServerPem::File(path) => options.ssl_client_cert(path),
            ServerPem::Data(pem) => options.ssl_client_cert_from_pem(pem),
        };
        match key {
            ServerPem::File(path) => options.ssl_client_key(path),
            ServerPem::Data(pem) => options.ssl_client_key_from_pem(pem),
        }
    }

    async fn in_time<T>(&self, call: impl Future<Output = T>) -> Result<T, ServerOpenError> {
        let limit = self.attributes.connect_limit;
        timeout(limit, call).await.map_err(|_| ServerOpenError::Away {
            server: self.server(),
            reason: format!("no response within {limit:?}"),
        })
    }

    /// Classifies a failure to connect or to set up a session.
    pub(super) fn failed(&self, error: &sqlx::Error) -> ServerOpenError {
        let (server, reason) = (self.server(), words(error));
        let (database, user) = (self.options.database.clone(), self.options.user.clone());
        match (code(error).as_deref(), error) {
            (Some(TOO_MANY), _) => ServerOpenError::Crowded { server, reason },
            (Some(NO_DATABASE), _) => ServerOpenError::NoDatabase { database, user, reason },
            // PgBouncer passes the server's text on under a code of its own.
            (Some(_), _) if reason.contains(&format!("database \"{database}\" does not exist")) => {
                ServerOpenError::NoDatabase { database, user, reason }
            }
            (Some(code), _) => match code.get(..2) {
                Some("28") => ServerOpenError::Refused { server, user, reason, rules: "its pg_hba.conf" },
                // The server is full, starting or stopping.
                Some("08" | "53" | "57") => ServerOpenError::Away { server, reason },
                _ => ServerOpenError::Failed { server, reason },
            },
            (None, sqlx::Error::Io(_)) => ServerOpenError::Away { server, reason },
            (None, _) => ServerOpenError::Failed { server, reason },
        }
    }
}

/// Quotes an SQL string literal, independently of `standard_conforming_strings`.
fn quoted(text: &str) -> String {
    format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
}
