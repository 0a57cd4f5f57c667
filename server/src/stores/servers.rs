//! Opens PostgreSQL and MySQL from a static configuration.

use std::{path::PathBuf, sync::Arc, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use perdure_config::{
    Cause, Problem,
    static_config::{ConnectProtocol, Item, Persistence, Sql, SqlPlugin, StoreTls},
};
use perdure_persistence::{SharedStore, decorator::MetricsStore};
use perdure_persistence_sql::{
    MysqlStore, PostgresStore, ServerAddress, ServerOpenError, ServerOptions, ServerPassword, ServerPem, ServerSchema,
    ServerTls,
};
use tracing::warn;

use crate::StartError;

/// Interval between attempts to reach an unavailable database.
pub(super) const WAIT: Duration = Duration::from_secs(2);

/// The database product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Product {
    Postgres,
    /// MariaDB too.
    Mysql,
}

impl Product {
    /// The default port.
    fn port(self) -> u16 {
        match self {
            Self::Postgres => 5432,
            Self::Mysql => 3306,
        }
    }

    pub(crate) async fn open(self, options: ServerOptions) -> Result<SharedStore, ServerOpenError> {
        Ok(match self {
            Self::Postgres => Arc::new(PostgresStore::open(options).await?),
            Self::Mysql => Arc::new(MysqlStore::open(options).await?),
        })
    }

    /// Creates or migrates the database, and returns its previous schema version.
    pub(crate) async fn migrate(self, options: ServerOptions) -> Result<ServerSchema, ServerOpenError> {
        match self {
            Self::Postgres => PostgresStore::migrate(options).await,
            Self::Mysql => MysqlStore::migrate(options).await,
        }
    }

    /// Reads the schema version without changing anything.
    pub(crate) async fn schema(self, options: ServerOptions) -> Result<ServerSchema, ServerOpenError> {
        match self {
            Self::Postgres => PostgresStore::schema(options).await,
            Self::Mysql => MysqlStore::schema(options).await,
        }
    }

    /// Grants a role the privileges that a server needs.
    pub(crate) async fn admit(self, options: ServerOptions, role: &str) -> Result<(), ServerOpenError> {
        match self {
            Self::Postgres => PostgresStore::admit(options, role).await,
            Self::Mysql => MysqlStore::admit(options, role).await,
        }
    }
}

/// Opens the database, creating or migrating it if needed. Retries while it is unavailable.
pub(super) async fn open(product: Product, sql: &Sql) -> Result<(SharedStore, String), StartError> {
    let name = name(sql);
    let options = options(product, sql)?;
    let mut last_reason = String::new();
    loop {
        let error = match product.open(options.clone()).await {
            Ok(store) => return Ok((Arc::new(MetricsStore::new(store)), name)),
            Err(error) => error,
        };
        if !error.may_pass() {
            return Err(refused(&name, &error));
        }
        let reason = error.to_string();
        if last_reason != reason {
            warn!("waiting for the database: {reason}");
            last_reason = reason;
        }
        tokio::time::sleep(WAIT).await;
    }
}

/// What a start would reject in the SQL datastores that it opens, as far as that is known without connecting.
pub(crate) fn check(persistence: &Persistence) -> Vec<Problem> {
    let named = |name: &Item<String>| persistence.datastores.get(name.as_str());
    let mut opened = vec![named(&persistence.default_store)];
    // Only Cassandra leaves visibility to another SQL database.
    if named(&persistence.default_store).is_some_and(|main| main.cassandra.is_some()) {
        opened.extend([&persistence.visibility_store, &persistence.secondary_visibility_store].map(named));
    }
    opened.into_iter().filter_map(|store| store?.sql.as_ref()).flat_map(check_datastore).collect()
}

fn check_datastore(sql: &Sql) -> Vec<Problem> {
    let (product, check): (_, fn(_) -> _) = match *sql.plugin_name {
        Some(SqlPlugin::Postgres12 | SqlPlugin::Postgres12Pgx) => (Product::Postgres, PostgresStore::check_attributes),
        Some(SqlPlugin::Mysql8) => (Product::Mysql, MysqlStore::check_attributes),
        Some(SqlPlugin::Sqlite) | None => return Vec::new(),
    };
    let problem = |at, text| Problem { at, cause: Cause::Contradiction(text) };
    let options = match options(product, sql) {
        Ok(options) => options,
        Err(error) => return vec![problem(sql.origin.at, error.to_string())],
    };
    // One at a time, so that each is reported, and at its own line.
    let rejected = sql.connect_attributes.iter().filter_map(|(name, value)| {
        let alone = ServerOptions { attributes: vec![(name.clone(), value.value.clone())], ..options.clone() };
        check(alone).err().map(|error| problem(value.place(&sql.origin), error.to_string()))
    });
    rejected.collect()
}

/// A short description of the database, for messages.
pub(crate) fn name(sql: &Sql) -> String {
    format!("{} at {}", *sql.database_name, *sql.connect_addr)
}

/// Converts a failure to open the database to a [`StartError`].
pub(crate) fn refused(name: &str, error: &ServerOpenError) -> StartError {
    let (path, problem) = (PathBuf::from(name), error.to_string());
    match error {
        ServerOpenError::Foreign { .. } | ServerOpenError::TooNew { .. } => StartError::Schema { path, problem },
        ServerOpenError::Attribute { .. } => StartError::Usage(problem),
        ServerOpenError::Away { .. }
        | ServerOpenError::Crowded { .. }
        | ServerOpenError::ReadOnly { .. }
        | ServerOpenError::Refused { .. }
        | ServerOpenError::Password { .. }
        | ServerOpenError::NoDatabase { .. }
        | ServerOpenError::Forbidden { .. }
        | ServerOpenError::TooOld { .. }
        | ServerOpenError::Setting { .. }
        | ServerOpenError::Encoding { .. }
        | ServerOpenError::Failed { .. } => StartError::Database { path, problem },
    }
}

/// The options that a static configuration gives.
pub(crate) fn options(product: Product, sql: &Sql) -> Result<ServerOptions, StartError> {
    let usual = ServerOptions::new(address(product, sql)?, sql.database_name.value.clone(), sql.user.value.clone());
    // Temporal treats 0 as unlimited, which no database supports, so the default applies.
    let max_connections = if *sql.max_conns == 0 { usual.max_connections } else { *sql.max_conns };
    Ok(ServerOptions {
        password: match &sql.password_command {
            Some(command) => ServerPassword::Command {
                command: command.command.value.clone(),
                args: command.args.iter().map(|arg| arg.value.clone()).collect(),
                timeout: *command.timeout,
            },
            None if sql.password.value.is_empty() => ServerPassword::None,
            None => ServerPassword::Text(sql.password.value.clone()),
        },
        tls: sql.tls.as_ref().filter(|tls| *tls.enabled).map(tls).transpose()?,
        max_connections,
        max_idle_connections: if *sql.max_idle_conns == 0 { max_connections } else { *sql.max_idle_conns },
        max_connection_lifetime: Some(*sql.max_conn_lifetime).filter(|lifetime| !lifetime.is_zero()),
        attributes: sql.connect_attributes.iter().map(|(name, value)| (name.clone(), value.value.clone())).collect(),
        ..usual
    })
}

fn address(product: Product, sql: &Sql) -> Result<ServerAddress, StartError> {
    let given = sql.connect_addr.as_str();
    if *sql.connect_protocol == Some(ConnectProtocol::Unix) {
        return Ok(ServerAddress::Unix(given.into()));
    }
    let is_served = product == Product::Postgres || !given.contains(',');
    ServerAddress::parse(given, product.port()).filter(|_| is_served).ok_or_else(|| {
        StartError::Usage(format!(
            "{} takes host:port, such as db.example.com:{}, not {given:?}",
            sql.origin.key("connectAddr"),
            product.port()
        ))
    })
}

fn tls(tls: &StoreTls) -> Result<ServerTls, StartError> {
    let pem = |file: &Item<String>, data: &Item<String>, key: &str| -> Result<Option<ServerPem>, StartError> {
        if !file.value.is_empty() {
            return Ok(Some(ServerPem::File(file.value.clone().into())));
        }
        Ok(decoded(tls, data, key)?.map(ServerPem::Data))
    };
    let certificate = pem(&tls.cert_file, &tls.cert_data, "certData")?;
    let key = pem(&tls.key_file, &tls.key_data, "keyData")?;
    Ok(ServerTls {
        authorities: pem(&tls.ca_file, &tls.ca_data, "caData")?,
        verify_host: *tls.enable_host_verification,
        server_name: Some(tls.server_name.value.clone()).filter(|name| !name.is_empty()),
        identity: certificate.zip(key),
    })
}

/// Decodes base64 PEM data that is inline in the configuration, if there is any.
pub(super) fn decoded(tls: &StoreTls, data: &Item<String>, key: &str) -> Result<Option<Vec<u8>>, StartError> {
    if data.value.is_empty() {
        return Ok(None);
    }
    let refused = |error| StartError::Usage(format!("{} is not base64: {error}", tls.origin.key(key)));
    STANDARD.decode(data.value.trim()).map(Some).map_err(refused)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use perdure_config::static_config::StaticConfig;

    use super::*;

    fn read(keys: &str) -> Result<ServerOptions, String> {
        let text = format!(
            "persistence: {{datastores: {{main: {{sql: {{pluginName: postgres12, databaseName: temporal, user: me, {keys}}}}}}}}}"
        );
        let (config, _) = StaticConfig::read(&[&text]);
        options(Product::Postgres, config.persistence.datastores["main"].sql.as_ref().unwrap())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn addresses() {
        for (keys, expected) in [
            ("connectAddr: 'db:6543'", ServerAddress::Tcp { host: "db".to_owned(), port: 6543 }),
            ("connectAddr: db", ServerAddress::Tcp { host: "db".to_owned(), port: 5432 }),
            ("connectAddr: '[::1]:6543'", ServerAddress::Tcp { host: "::1".to_owned(), port: 6543 }),
            ("connectAddr: '::1'", ServerAddress::Tcp { host: "::1".to_owned(), port: 5432 }),
            ("connectAddr: /run/postgresql, connectProtocol: unix", ServerAddress::Unix("/run/postgresql".into())),
        ] {
            assert_eq!(read(keys).unwrap().address, expected, "{keys}");
        }
        for keys in ["connectAddr: ':5432'", "connectAddr: 'db:many'", "connectAddr: ''"] {
            let error = read(keys).unwrap_err();
            assert!(error.starts_with("persistence.datastores.main.sql.connectAddr takes host:port"), "{error}");
        }
    }

    #[test]
    fn every_key_acts() {
        let options = read(
            "connectAddr: db, password: p, maxConns: 7, maxIdleConns: 3, maxConnLifetime: 1h, \
             connectAttributes: {application_name: orders}, \
             tls: {enabled: true, caFile: /ca, certData: eA==, keyFile: /key, enableHostVerification: true, serverName: n}",
        );
        let options = options.unwrap();
        assert_eq!(options.password, ServerPassword::Text("p".to_owned()));
        assert_eq!((options.max_connections, options.max_idle_connections), (7, 3));
        assert_eq!(options.max_connection_lifetime, Some(Duration::from_secs(3600)));
        assert_eq!(options.attributes, [("application_name".to_owned(), "orders".to_owned())]);
        assert_eq!(
            options.tls,
            Some(ServerTls {
                authorities: Some(ServerPem::File("/ca".into())),
                verify_host: true,
                server_name: Some("n".to_owned()),
                identity: Some((ServerPem::Data(b"x".to_vec()), ServerPem::File("/key".into()))),
            })
        );
        let command = read("connectAddr: db, passwordCommand: {command: token, args: [a], timeout: 5s}").unwrap();
        let expected = ServerPassword::Command {
            command: "token".to_owned(),
            args: vec!["a".to_owned()],
            timeout: Duration::from_secs(5),
        };
        assert_eq!(command.password, expected);
        let plain = read("connectAddr: db, tls: {enabled: false, caFile: /ca}").unwrap();
        assert_eq!((plain.tls, plain.max_connections, plain.max_connection_lifetime), (None, 20, None));
        assert!(
            read("connectAddr: db, tls: {enabled: true, caData: '?'}").unwrap_err().contains("caData is not base64")
        );
    }
}
