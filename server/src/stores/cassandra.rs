//! Opens Cassandra and ScyllaDB from a static configuration.

use std::{path::PathBuf, sync::Arc, time::Duration};

use perdure_config::static_config::{self, Cassandra, ConsistencyLevel, Item, SerialLevel, StoreTls};
use perdure_persistence::{SharedStore, decorator::MetricsStore};
use perdure_persistence_cassandra::{
    Agreement, CassandraOpenError, CassandraOptions, CassandraStore, Consistency, Credentials, DatabaseTls,
};
use tracing::warn;

use super::servers::{WAIT, decoded};
use crate::StartError;

/// The default port, as in Temporal.
const PORT: u16 = 9042;

/// The option of the only supported address translator.
const ADVERTISED_HOSTNAME: &str = "advertised-hostname";

/// Opens the keyspace, creating or migrating its tables if needed. Retries while the cluster is unavailable.
pub(super) async fn open(cassandra: &Cassandra) -> Result<(SharedStore, String), StartError> {
    let name = name(cassandra);
    let options = options(cassandra)?;
    let mut last_reason = String::new();
    loop {
        let error = match CassandraStore::open(options.clone()).await {
            Ok(store) => return Ok((Arc::new(MetricsStore::new(Arc::new(store))), name)),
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

/// Converts a failure to open the keyspace to a [`StartError`].
pub(crate) fn refused(name: &str, error: &CassandraOpenError) -> StartError {
    let (path, problem) = (PathBuf::from(name), error.to_string());
    match error {
        CassandraOpenError::Foreign { .. } | CassandraOpenError::TooNew { .. } => StartError::Schema { path, problem },
        CassandraOpenError::WhichDatacenter { .. } | CassandraOpenError::Replicas { .. } => StartError::Usage(problem),
        CassandraOpenError::Away { .. }
        | CassandraOpenError::Changing { .. }
        | CassandraOpenError::Refused { .. }
        | CassandraOpenError::Tls { .. }
        | CassandraOpenError::NoKeyspace { .. }
        | CassandraOpenError::NoDatacenter { .. }
        | CassandraOpenError::Forbidden { .. }
        | CassandraOpenError::TooOld { .. }
        | CassandraOpenError::Failed { .. } => StartError::Database { path, problem },
    }
}

/// A short description of the keyspace, for messages.
pub(super) fn name(cassandra: &Cassandra) -> String {
    format!("keyspace {} at {}", *cassandra.keyspace, *cassandra.hosts)
}

pub(super) fn options(cassandra: &Cassandra) -> Result<CassandraOptions, StartError> {
    let port = if *cassandra.port == 0 { PORT } else { *cassandra.port };
    let hosts = cassandra.hosts.split(',').map(str::trim).filter(|host| !host.is_empty());
    let usual = CassandraOptions::new(hosts.map(|host| with_port(host, port)).collect(), cassandra.keyspace.as_str());
    let or = |given: Duration, otherwise: Duration| if given.is_zero() { otherwise } else { given };
    let connect_timeout = or(*cassandra.connect_timeout, usual.connect_timeout);
    let read_timeout = or(*cassandra.timeout, connect_timeout);
    let levels = cassandra.consistency.as_ref().and_then(|levels| levels.default.as_ref());
    Ok(CassandraOptions {
        credentials: Some(cassandra.user.value.clone()).filter(|user| !user.is_empty()).map(|user| Credentials {
            user,
            password: cassandra.password.value.clone(),
            authenticators: cassandra.allowed_authenticators.iter().map(|name| name.value.clone()).collect(),
        }),
        datacenter: Some(cassandra.datacenter.value.clone()).filter(|datacenter| !datacenter.is_empty()),
        connections: if *cassandra.max_conns == 0 { usual.connections } else { *cassandra.max_conns },
        connect_timeout,
        read_timeout,
        write_timeout: or(*cassandra.write_timeout, read_timeout),
        consistency: levels.map_or(Ok(usual.consistency), consistency)?,
        agreement: match levels.and_then(|levels| *levels.serial_consistency) {
            Some(SerialLevel::Serial) => Agreement::Global,
            Some(SerialLevel::LocalSerial) | None => Agreement::Local,
        },
        named_hosts_only: *cassandra.disable_initial_host_lookup,
        advertised_host: advertised_host(cassandra)?,
        tls: cassandra.tls.as_ref().filter(|tls| *tls.enabled).map(tls).transpose()?,
        ..usual
    })
}

/// Appends `port` if `host` has none. An IPv6 address is put in brackets first.
fn with_port(host: &str, port: u16) -> String {
    match host.rsplit_once(':') {
        Some((name, _)) if !name.contains(':') || name.ends_with(']') => host.to_owned(),
        Some(_) if !host.starts_with('[') => format!("[{host}]:{port}"),
        Some(_) | None => format!("{host}:{port}"),
    }
}

/// Rejects levels below a quorum, whose reads could miss acknowledged writes.
fn consistency(levels: &static_config::ConsistencyLevels) -> Result<Consistency, StartError> {
    match *levels.consistency {
        Some(ConsistencyLevel::LocalQuorum) | None => Ok(Consistency::LocalQuorum),
        Some(ConsistencyLevel::Quorum) => Ok(Consistency::Quorum),
        Some(ConsistencyLevel::EachQuorum) => Ok(Consistency::EachQuorum),
        Some(ConsistencyLevel::All) => Ok(Consistency::All),
        Some(
            ConsistencyLevel::Any
            | ConsistencyLevel::One
            | ConsistencyLevel::Two
            | ConsistencyLevel::Three
            | ConsistencyLevel::LocalOne,
        ) => Err(StartError::Usage(format!(
            "{} takes LOCAL_QUORUM, QUORUM, EACH_QUORUM or ALL: weaker levels could miss acknowledged writes",
            levels.origin.key("consistency")
        ))),
    }
}

/// Supports Temporal's only built-in translator, which maps every node to one host. Others need a custom build there.
fn advertised_host(cassandra: &Cassandra) -> Result<Option<String>, StartError> {
    let Some(given) = cassandra.address_translator.as_ref().filter(|given| !given.translator.is_empty()) else {
        return Ok(None);
    };
    let host = given.options.get(ADVERTISED_HOSTNAME).map(|host| host.value.clone()).filter(|host| !host.is_empty());
    if given.translator.as_str() == "fixed-address-translator" && host.is_some() {
        return Ok(host);
    }
    Err(StartError::Usage(format!(
        "{} takes translator: fixed-address-translator with options: {{{ADVERTISED_HOSTNAME}: HOST}}; others are not supported",
        given.origin.path
    )))
}

/// TLS options for Cassandra and Elasticsearch, with the PEM files read into memory.
pub(super) fn tls(tls: &StoreTls) -> Result<DatabaseTls, StartError> {
    let pem = |file: &Item<String>, data: &Item<String>, key: &str| -> Result<Option<Vec<u8>>, StartError> {
        if file.value.is_empty() {
            return decoded(tls, data, key);
        }
        let refused = |error| StartError::Usage(format!("{} cannot be read: {error}", file.value));
        std::fs::read(&file.value).map(Some).map_err(refused)
    };
    let certificate = pem(&tls.cert_file, &tls.cert_data, "certData")?;
    let key = pem(&tls.key_file, &tls.key_data, "keyData")?;
    Ok(DatabaseTls {
        authorities: pem(&tls.ca_file, &tls.ca_data, "caData")?,
        identity: certificate.zip(key),
        verify_host: *tls.enable_host_verification,
        server_name: Some(tls.server_name.value.clone()).filter(|name| !name.is_empty()),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use perdure_config::static_config::StaticConfig;

    use super::*;

    fn read(keys: &str) -> Result<CassandraOptions, String> {
        let text = format!("persistence: {{datastores: {{main: {{cassandra: {{keyspace: temporal, {keys}}}}}}}}}");
        let (config, _) = StaticConfig::read(&[&text]);
        options(config.persistence.datastores["main"].cassandra.as_ref().unwrap()).map_err(|error| error.to_string())
    }

    #[test]
    fn hosts() {
        for (keys, expected) in [
            ("hosts: 'a, b:9043 ,'", vec!["a:9042", "b:9043"]),
            ("hosts: 'a,::1,[::2],[::3]:1', port: 7", vec!["a:7", "[::1]:7", "[::2]:7", "[::3]:1"]),
        ] {
            assert_eq!(read(keys).unwrap().hosts, expected, "{keys}");
        }
    }

    #[test]
    fn every_key_acts() {
        let options = read(
            "hosts: h, user: u, password: p, allowedAuthenticators: [a], datacenter: dc, maxConns: 7, connectTimeout: 1s, \
             timeout: 2s, writeTimeout: 3s, disableInitialHostLookup: true, \
             consistency: {default: {consistency: quorum, serialConsistency: serial}}, \
             addressTranslator: {translator: fixed-address-translator, options: {advertised-hostname: proxy}}, \
             tls: {enabled: true, caData: eA==, certData: eQ==, keyData: eg==, enableHostVerification: true, serverName: n}",
        );
        let expected = CassandraOptions {
            credentials: Some(Credentials { user: "u".into(), password: "p".into(), authenticators: vec!["a".into()] }),
            datacenter: Some("dc".to_owned()),
            connections: 7,
            connect_timeout: Duration::from_secs(1),
            read_timeout: Duration::from_secs(2),
            write_timeout: Duration::from_secs(3),
            consistency: Consistency::Quorum,
            agreement: Agreement::Global,
            named_hosts_only: true,
            advertised_host: Some("proxy".to_owned()),
            tls: Some(DatabaseTls {
                authorities: Some(b"x".to_vec()),
                identity: Some((b"y".to_vec(), b"z".to_vec())),
                verify_host: true,
                server_name: Some("n".to_owned()),
            }),
            ..CassandraOptions::new(vec!["h:9042".to_owned()], "temporal")
        };
        assert_eq!(options.unwrap(), expected);
        assert_eq!(read("hosts: h, connectTimeout: 4s").unwrap().write_timeout, Duration::from_secs(4));
    }

    #[test]
    fn unsupported_values_are_rejected() {
        let weak = read("hosts: h, consistency: {default: {consistency: one}}").unwrap_err();
        assert!(weak.contains("consistency.default.consistency takes LOCAL_QUORUM, QUORUM"), "{weak}");
        let own = read("hosts: h, addressTranslator: {translator: mine}").unwrap_err();
        assert!(own.contains("addressTranslator takes translator: fixed-address-translator"), "{own}");
    }
}
