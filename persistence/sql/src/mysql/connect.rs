//! Connection setup, from host name to writable session.

use std::time::Duration;

use perdure_kernel::go_duration;
use sqlx::{
    AssertSqlSafe, ConnectOptions, MySqlConnection, Row,
    mysql::{MySqlConnectOptions, MySqlSslMode},
};
use tokio::time::timeout;

use super::{
    error::{NO_DATABASE, STRANGER, TOO_MANY, number, words},
    identity::NOTE_START,
};
use crate::server::{ServerAddress, ServerOpenError, ServerOptions, ServerPem, ServerTls, pool::Connect, relay};

/// Connect timeout, unless `timeout` overrides it.
const CONNECT_LIMIT: Duration = Duration::from_secs(10);

/// Minimum `max_allowed_packet`. Packets are slightly smaller, and a single value may be this long.
const PACKET_MIN: u64 = 1 << 20;

/// Parameters of Temporal's driver that control how it reads and sends. They have no effect on this driver.
const OF_THE_DRIVER: [&str; 20] = [
    "allowFallbackToPlaintext",
    "allowNativePasswords",
    "allowOldPasswords",
    "charset",
    "checkConnLiveness",
    "clientFoundRows",
    "collation",
    "columnsWithAlias",
    "compress",
    "connectionAttributes",
    "interpolateParams",
    "loc",
    "maxAllowedPacket",
    "multiStatements",
    "parseTime",
    "readTimeout",
    "rejectReadOnly",
    "serverPubKey",
    "timeTruncate",
    "writeTimeout",
];

/// A statement must see the writes that an earlier one waited for. The setting's name depends on the server.
const ISOLATION: &str = "READ-COMMITTED";
const ISOLATION_NAMES: [&str; 2] = ["tx_isolation", "transaction_isolation"];

/// Settings that the statements rely on, whatever the server defaults and connection attributes are. Values that do not
/// fit are errors. Subqueries are evaluated row by row, because a visibility page must not wait for their whole result.
/// MariaDB ignores the comments for these MySQL versions, and MySQL ignores those for MariaDB.
const SETTINGS: &str = "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; \
     SET sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', autocommit = 1, time_zone = '+00:00', \
     group_concat_max_len = 1048576, optimizer_switch = /*!50700 'semijoin=off,materialization=off' */ \
     /*M! 'semijoin=off,materialization=off,exists_to_in=off' */";

/// Reads the settings that can make a server unusable.
const STATE: &str = "SELECT version(), @@global.read_only, @@global.innodb_read_only, @@max_allowed_packet";

/// Detects a commit stuck on a replica. A user can see its own sessions here. One commit of a group waits for the
/// replica, and the others wait for that commit. `time` is in whole seconds.
const STALLED: &str = "SELECT 1 FROM information_schema.processlist WHERE db = database() AND time > 1 \
     AND (state LIKE 'Waiting for semi-sync ACK%' OR state = 'waiting for handler commit') LIMIT 1";

/// Opens connections to one database.
#[derive(Clone, Debug)]
pub(super) struct Connector {
    options: ServerOptions,
    /// The caller's attributes as a statement; may be empty.
    attributes: String,
    /// True if passwords may be sent in clear text, as some authentication plugins require.
    sends_passwords: bool,
    limit: Duration,
}

impl Connect for Connector {
    type Connection = MySqlConnection;

    fn options(&self) -> &ServerOptions {
        &self.options
    }

    /// Reads also require a writable server: a read-only one may be a lagging replica.
    async fn session_to_read(&self) -> Result<MySqlConnection, ServerOpenError> {
        self.session().await
    }

    async fn is_stalled(conn: &mut MySqlConnection) -> sqlx::Result<bool> {
        Ok(!sqlx::raw_sql(STALLED).fetch_all(conn).await?.is_empty())
    }
}

impl Connector {
    pub(super) fn new(options: ServerOptions) -> Result<Self, ServerOpenError> {
        let (mut attributes, mut sends_passwords, mut limit) = (Vec::new(), false, CONNECT_LIMIT);
        for (name, value) in &options.attributes {
            let refuse = |reason: &str| ServerOpenError::Attribute { name: name.clone(), reason: reason.to_owned() };
            let value = value.trim().trim_matches(['\'', '"']);
            if name == "timeout" {
                limit = duration(value).ok_or_else(|| refuse("expected a duration such as 10s"))?;
            } else if name == "allowCleartextPasswords" {
                sends_passwords = value == "true";
            } else if name == "tls" {
                return Err(refuse("TLS is set up by the section `tls`"));
            } else if ISOLATION_NAMES.contains(&name.to_lowercase().as_str()) {
                if !value.eq_ignore_ascii_case(ISOLATION) {
                    return Err(refuse("transactions are READ-COMMITTED"));
                }
            } else if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
                return Err(refuse("a name has letters, digits and underscores"));
            } else if value.contains(['\'', '\\']) {
                return Err(refuse("a value must not contain quotes or backslashes"));
            } else if !OF_THE_DRIVER.contains(&name.as_str()) {
                let is_number = value.parse::<f64>().is_ok();
                attributes.push(if is_number { format!("{name} = {value}") } else { format!("{name} = '{value}'") });
            }
        }
        let attributes = if attributes.is_empty() { String::new() } else { format!("SET {}; ", attributes.join(", ")) };
        Ok(Self { options, attributes, sends_passwords, limit })
    }

    /// Describes the server for messages.
    pub(super) fn server(&self) -> String {
        format!("MySQL at {}", self.options.address)
    }

    /// Opens a writable session. The server may have changed, so the host name is resolved again and a read-only server
    /// is rejected.
    pub(super) async fn session(&self) -> Result<MySqlConnection, ServerOpenError> {
        let mut conn = self.connect(Some(&self.options.database)).await?;
        let limit = self.options.call_timeout;
        let limits = format!(
            "SET innodb_lock_wait_timeout = {} /*!50708 , max_execution_time = {} */ /*M! , max_statement_time = {} */",
            limit.as_secs().max(1),
            limit.as_millis(),
            limit.as_secs_f64(),
        );
        let text = format!("{}{SETTINGS}; {limits}; {NOTE_START}; {STATE}", self.attributes);
        let read = |error: sqlx::Error| self.failed(&error);
        let state = self.in_time(sqlx::raw_sql(AssertSqlSafe(text)).fetch_all(&mut conn)).await?.map_err(read)?;
        let state = state.first().ok_or_else(|| read(sqlx::Error::RowNotFound))?;
        let version: &[u8] = state.try_get_unchecked(0).map_err(read)?;
        self.check_version(&String::from_utf8_lossy(version))?;
        for column in [1, 2] {
            if state.try_get_unchecked::<i64, _>(column).map_err(read)? != 0 {
                return Err(ServerOpenError::ReadOnly { server: self.server() });
            }
        }
        let packet: u64 = state.try_get_unchecked(3).map_err(read)?;
        if packet < PACKET_MIN {
            return Err(ServerOpenError::Setting {
                server: self.server(),
                setting: format!("max_allowed_packet = {packet}"),
                remedy: "set it to 16M at least, enough for the largest payloads combined",
            });
        }
        Ok(conn)
    }

    fn check_version(&self, version: &str) -> Result<(), ServerOpenError> {
        let mut numbers = version.split(['.', '-']).map_while(|number| number.parse::<u32>().ok());
        let found = (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0));
        let (least, needed) =
            if version.contains("MariaDB") { ((10, 3), "MariaDB 10.3") } else { ((5, 7), "MySQL 5.7") };
        if found < least {
            return Err(ServerOpenError::TooOld { server: self.server(), found: version.to_owned(), needed });
        }
        Ok(())
    }

    /// Opens a raw connection, optionally to a database, without session setup.
    pub(super) async fn connect(&self, database: Option<&str>) -> Result<MySqlConnection, ServerOpenError> {
        let password = self.options.password.read().await?;
        let server_name = self.options.tls.as_ref().and_then(ServerTls::verified_name);
        let dialled = relay::dial(&self.options.address, server_name, |address| {
            let mut target = self.target(&address);
            if let Some(database) = database {
                target = target.database(database);
            }
            if let Some(password) = &password {
                target = target.password(password);
            }
            async move { target.connect().await }
        });
        self.in_time(dialled).await?.map_err(|error| self.failed(&error))
    }

    fn target(&self, address: &ServerAddress) -> MySqlConnectOptions {
        // All session settings are in `SETTINGS`.
        let options = MySqlConnectOptions::new()
            .username(&self.options.user)
            .pipes_as_concat(false)
            .no_engine_substitution(false)
            .timezone(None::<String>)
            .set_names(false)
            .enable_cleartext_plugin(self.sends_passwords)
            .statement_cache_capacity(0)
            .disable_statement_logging();
        let options = match address {
            ServerAddress::Tcp { host, port } => options.host(host).port(*port),
            ServerAddress::Unix(path) => options.socket(path),
        };
        let Some(tls) = &self.options.tls else { return options.ssl_mode(MySqlSslMode::Disabled) };
        let options = match (tls.verify_host, &tls.authorities) {
            (true, _) => options.ssl_mode(MySqlSslMode::VerifyIdentity),
            (false, Some(_)) => options.ssl_mode(MySqlSslMode::VerifyCa),
            (false, None) => options.ssl_mode(MySqlSslMode::Required),
        };
        let options = match tls.verified_name() {
            Some(name) => options.host(name),
            None => options,
        };
        let options = match &tls.authorities {
            Some(ServerPem::File(path)) => options.ssl_ca(path),
            Some(ServerPem::Data(pem)) => options.ssl_ca_from_pem(pem.clone()),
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
        timeout(self.limit, call).await.map_err(|_| ServerOpenError::Away {
            server: self.server(),
            reason: format!("no response within {:?}", self.limit),
        })
    }

    /// Classifies a failure to connect or to set up a session.
    pub(super) fn failed(&self, error: &sqlx::Error) -> ServerOpenError {
        let (server, reason) = (self.server(), words(error));
        let (database, user) = (self.options.database.clone(), self.options.user.clone());
        match (number(error), error) {
            (Some(number), _) if TOO_MANY.contains(&number) => ServerOpenError::Crowded { server, reason },
            (Some(NO_DATABASE), _) => ServerOpenError::NoDatabase { database, user, reason },
            // 1044: the database does not exist, or this user has no access to it.
            (Some(number), _) if STRANGER.contains(&number) || number == 1044 => {
                ServerOpenError::Refused { server, user, reason, rules: "the user's grants on the server" }
            }
            // The server is starting, stopping or not ready.
            (Some(1047 | 1053 | 1152..=1161), _) | (None, sqlx::Error::Io(_)) => {
                ServerOpenError::Away { server, reason }
            }
            (Some(_) | None, _) => ServerOpenError::Failed { server, reason },
        }
    }
}

/// Parses a duration as Temporal's driver does: `10s`, `500ms`, `1m`.
fn duration(text: &str) -> Option<Duration> {
    u64::try_from(go_duration::parse(text)?).ok().map(Duration::from_nanos)
}
