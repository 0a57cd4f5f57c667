//! Connections, from the name of the host to a session that may write.
//!
//! A direct connection gets its settings once and keeps prepared statements. A pooler may hand each transaction to another
//! session of the server, and that session to other clients: there every call is a transaction with local settings and an
//! unnamed statement.

use std::sync::atomic::{AtomicBool, Ordering};

use sqlx::{
    AssertSqlSafe, ConnectOptions, Connection, PgConnection, Postgres, Row, Transaction,
    postgres::{PgConnectOptions, PgRow, PgSslMode},
};
use tokio::time::timeout;

use super::{
    attributes::Attributes,
    error::{NO_DATABASE, TOO_MANY, code, words},
};
use crate::server::{ServerAddress, ServerOpenError, ServerOptions, ServerPem, ServerTls, pool::Connect, relay};

/// Prepared statements that a connection keeps: ours, and the latest filters of lists.
const STATEMENT_CACHE: usize = 256;

/// What a socket's file is called before its port.
const SOCKET_NAME: &str = ".s.PGSQL.";

/// Plans are kept while tables grow: one that was made for a small table must not read all of a large one.
/// Statements are short: compiling them costs more than it gains.
const SETTINGS: [(&str, &str); 1] = [("enable_seqscan", "off")];
const NO_COMPILING: (&str, &str) = ("jit", "off");
const COMPILES_FROM: u32 = 110_000;

/// What an abandoned call still does ends soon after its connection, and not with its time. Where a server's system
/// cannot tell that a client is gone, the setting is refused.
const WATCH_CLIENT: &str = "DO $$ BEGIN PERFORM set_config('client_connection_check_interval', '1000', false); \
     EXCEPTION WHEN OTHERS THEN NULL; END $$; ";
const WATCHES_FROM: u32 = 140_000;

/// Whether the server has got our start-up parameters from us. A pooler applies them with `SET`, or not at all.
const IS_DIRECT: &str =
    "SELECT bool_and(source = 'client') FROM pg_settings WHERE name IN ('application_name', 'DateStyle', 'TimeZone')";

/// What stands against using this server.
const STATE: &str = "SELECT pg_is_in_recovery(), current_setting('default_transaction_read_only')::boolean, \
     current_setting('server_encoding')";

/// A role sees this of its own sessions.
const STALLED: &str = "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() \
     AND wait_event = 'SyncRep' AND query_start < now() - interval '1 second')";

/// Makes the connections of one database.
#[derive(Debug)]
pub(super) struct Connector {
    options: ServerOptions,
    attributes: Attributes,
    /// Where the primary may be.
    addresses: Vec<ServerAddress>,
    /// Set for good once a connection has led to a pooler: what is right there is right anywhere.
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
        let attributes = Attributes::parse(&options.attributes)?;
        Ok(Self { addresses: options.address.each(), pooled: attributes.pooled.into(), options, attributes })
    }

    /// Whether a call must be made within [`Connector::begin`], and by an unnamed statement.
    pub(super) fn is_pooled(&self) -> bool {
        self.pooled.load(Ordering::Relaxed)
    }

    /// Begins a transaction that has our settings, whichever session it is in.
    pub(super) async fn begin<'c>(&self, conn: &'c mut PgConnection) -> sqlx::Result<Transaction<'c, Postgres>> {
        let limit = self.options.call_timeout.as_millis();
        // The server ends the transaction of a node that has fallen silent, and with it its locks.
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
        // What is acknowledged is durable, whatever the server's default is.
        format!(
            "SELECT {}; SELECT set_config('synchronous_commit', 'on', {local}) \
             WHERE current_setting('synchronous_commit') = 'off'",
            calls.join(", ")
        )
    }

    /// For messages.
    pub(super) fn server(&self) -> String {
        format!("PostgreSQL at {}", self.options.address)
    }

    /// A session that may write.
    pub(super) async fn session(&self) -> Result<PgConnection, ServerOpenError> {
        match self.session_with_primary().await? {
            (conn, true) => Ok(conn),
            (_, false) => Err(ServerOpenError::ReadOnly { server: self.server() }),
        }
    }

    /// A session with a server that has all that was written, and whether it takes writes now: one whose disk is
    /// full may have been told to take none. The server may have changed since the last session: names are resolved
    /// anew, and a standby is refused.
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

    /// Finds out whether the connection leads to a pooler, sets up a session that is ours, and reads [`STATE`].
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

    /// A connection to a database of the server, as it comes. Of several hosts it is to the first that is no standby.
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
            // PgBouncer refuses this start-up parameter, and numbers travel in binary anyway.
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
        timeout(limit, call)
            .await
            .map_err(|_| ServerOpenError::Away { server: self.server(), reason: format!("no answer within {limit:?}") })
    }

    /// What a failure to connect, or to set up a session, means.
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
                // Full, starting, stopping.
                Some("08" | "53" | "57") => ServerOpenError::Away { server, reason },
                _ => ServerOpenError::Failed { server, reason },
            },
            (None, sqlx::Error::Io(_)) => ServerOpenError::Away { server, reason },
            (None, _) => ServerOpenError::Failed { server, reason },
        }
    }
}

/// A string as SQL has it, whatever `standard_conforming_strings` says.
fn quoted(text: &str) -> String {
    format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
}
