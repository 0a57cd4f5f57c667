//! The static configuration of a server that is started without a file. It comes from environment variables, as in
//! Temporal's container image.

use crate::{
    problem::{Position, Problem},
    template::{Environment, Rendered, render},
};

/// The template that maps the variables to a configuration.
const TEMPLATE: &str = include_str!("environment.yaml");

/// Renders the static configuration from the environment.
///
/// # Errors
///
/// None in practice: the template uses only supported features.
pub fn from_environment(environment: Environment<'_>) -> Result<Rendered, Problem> {
    render(TEMPLATE, environment)
}

/// The environment variables that determine the value at a position in that configuration.
pub fn variables_at(at: Position) -> Vec<&'static str> {
    let line = usize::try_from(at.line).ok().and_then(|line| TEMPLATE.lines().nth(line.checked_sub(1)?));
    let names = line.unwrap_or_default().split("env \"").skip(1).filter_map(|rest| rest.split('"').next());
    names.collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::static_config::{SqlPlugin, StaticConfig, StoreKind};

    fn read(variables: &[(&str, &str)]) -> (StaticConfig, Vec<String>) {
        let environment =
            |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
        let rendered = from_environment(&environment).unwrap();
        let (config, problems) = StaticConfig::read(&[&rendered.text]);
        let told = problems.into_iter().map(|problem| {
            let problem = rendered.placed(problem);
            format!("{}: {}: {}", variables_at(problem.at).join(" "), problem.severity(), problem.cause)
        });
        (config, told.collect())
    }

    #[test]
    fn an_image_on_sqlite() {
        let (config, problems) = read(&[("DB", "sqlite"), ("DBNAME", "/data/p.db"), ("BIND_ON_IP", "0.0.0.0")]);
        assert_eq!(problems, Vec::<String>::new());
        let sql = config.persistence.datastores["default"].sql.as_ref().unwrap();
        assert_eq!((sql.database_name.as_str(), *config.persistence.num_history_shards), ("/data/p.db", 4));
        assert_eq!(*config.services["frontend"].rpc.grpc_port, 7233);
        assert_eq!(*config.services["history"].rpc.bind_on_ip, Some([0, 0, 0, 0].into()));
    }

    #[test]
    fn an_image_on_postgresql() {
        let (config, problems) = read(&[
            ("DB", "Postgres12_pgx"),
            ("POSTGRES_SEEDS", "db.example.com"),
            ("POSTGRES_USER", "temporal"),
            ("POSTGRES_PWD", "it's {{ \"secret\""),
            ("VISIBILITY_POSTGRES_SEEDS", "lists.example.com"),
            ("VISIBILITY_DB_PORT", "6543"),
            ("SQL_MAX_CONNS", "7"),
            ("NUM_HISTORY_SHARDS", "512"),
            ("TEMPORAL_BROADCAST_ADDRESS", "10.0.0.7"),
            ("PROMETHEUS_ENDPOINT", "0.0.0.0:9090"),
            ("USE_INTERNAL_FRONTEND", "1"),
            ("PUBLIC_FRONTEND_ADDRESS", "f:7233"),
        ]);
        assert_eq!(problems, Vec::<String>::new());
        let [main, lists] =
            ["default", "visibility"].map(|name| config.persistence.datastores[name].sql.as_ref().unwrap());
        assert_eq!(*main.plugin_name, Some(SqlPlugin::Postgres12Pgx));
        assert_eq!((main.connect_addr.as_str(), *main.max_conns), ("db.example.com:5432", 7));
        assert_eq!(main.password.as_str(), "it's {{ \"secret\"");
        assert_eq!((lists.connect_addr.as_str(), lists.user.as_str()), ("lists.example.com:6543", "temporal"));
        assert_eq!(lists.database_name.as_str(), "temporal_visibility");
        let cluster = &config.cluster_metadata.unwrap().cluster_information["active"];
        assert_eq!(cluster.rpc_address.as_str(), "10.0.0.7:7233");
        assert!(config.services.contains_key("internal-frontend"));
        assert_eq!(config.global.metrics.unwrap().prometheus.unwrap().listen_address.as_str(), "0.0.0.0:9090");
    }

    #[test]
    fn an_image_on_cassandra_with_tls() {
        let (config, problems) = read(&[
            ("CASSANDRA_SEEDS", "c1,c2"),
            ("CASSANDRA_ALLOWED_AUTHENTICATORS", "a.A, b.B"),
            ("CASSANDRA_MAX_CONNS", "5"),
            ("CASSANDRA_TLS_ENABLED", "true"),
            ("CASSANDRA_CA", "/ca"),
            ("CASSANDRA_CERT", "/c"),
            ("CASSANDRA_CERT_KEY", "/k"),
            ("CASSANDRA_HOST_VERIFICATION", "true"),
            ("CASSANDRA_HOST_NAME", "db"),
            ("CASSANDRA_ADDRESS_TRANSLATOR", "fixed-address-translator"),
            ("CASSANDRA_ADDRESS_TRANSLATOR_OPTIONS", "proxy"),
            ("ENABLE_ES", "true"),
            ("ES_SEEDS", "es"),
        ]);
        assert_eq!(problems, Vec::<String>::new());
        let cassandra = config.persistence.datastores["default"].cassandra.as_ref().unwrap();
        let tls = cassandra.tls.as_ref().unwrap();
        assert!(*tls.enabled && *tls.enable_host_verification);
        let texts = [&tls.ca_file, &tls.cert_file, &tls.key_file, &tls.server_name].map(|text| text.as_str());
        assert_eq!(texts, ["/ca", "/c", "/k", "db"]);
        let authenticators: Vec<&str> = cassandra.allowed_authenticators.iter().map(|name| name.as_str()).collect();
        assert_eq!((authenticators, *cassandra.max_conns), (vec!["a.A", "b.B"], 5));
        assert_eq!(cassandra.address_translator.as_ref().unwrap().options["advertised-hostname"].as_str(), "proxy");
    }

    #[test]
    fn http_and_archival_default_as_in_the_image() {
        let http_port = |variables: &[(&str, &str)]| *read(variables).0.services["frontend"].rpc.http_port;
        assert_eq!(http_port(&[]), 7243);
        assert_eq!(http_port(&[("FRONTEND_GRPC_PORT", "8233")]), 0);
        assert_eq!(http_port(&[("FRONTEND_GRPC_PORT", "8233"), ("FRONTEND_HTTP_PORT", "8243")]), 8243);
        let (config, _) = read(&[]);
        assert!(*config.archival.history.enable_read && *config.archival.visibility.enable_read);
    }

    #[test]
    fn security_is_read() {
        let (config, problems) = read(&[
            ("DB", "mysql8"),
            ("MYSQL_SEEDS", "db"),
            ("MYSQL_TX_ISOLATION_COMPAT", "1"),
            ("TEMPORAL_TLS_FRONTEND_CERT", "/c"),
            ("TEMPORAL_TLS_FRONTEND_KEY", "/k"),
            ("TEMPORAL_TLS_SERVER_CA_CERT", "/ca"),
            ("TEMPORAL_TLS_SERVER_CERT", "/c"),
            ("TEMPORAL_TLS_SERVER_KEY", "/k"),
            ("TEMPORAL_AUTH_AUTHORIZER", "default"),
            ("TEMPORAL_AUTH_CLAIM_MAPPER", "default"),
            ("TEMPORAL_JWT_KEY_SOURCE1", "https://keys.example.com"),
        ]);
        let expected = [
            "TEMPORAL_TLS_SERVER_CA_CERT: warning: the client CAs of global.tls.internode.server have no effect without requireClientAuth: true",
        ];
        assert_eq!(problems, expected);
        assert_eq!(config.global.tls.frontend.server.key_file.as_str(), "/k");
        assert!(config.global.authorization.authorizer.is_some());
    }

    #[test]
    fn problems_name_their_variables() {
        for (variables, expected) in [
            (
                &[("DB", "sqlite"), ("NUM_HISTORY_SHARDS", "many")][..],
                "NUM_HISTORY_SHARDS: error: persistence.numHistoryShards takes a whole number",
            ),
            (
                &[("DB", "postgres12")],
                "POSTGRES_SEEDS: error: persistence.datastores.default.sql.connectAddr is missing",
            ),
            (
                &[("DB", "postgres"), ("POSTGRES_SEEDS", "h")],
                "DB: error: persistence.datastores.default.sql.pluginName takes mysql8, postgres12",
            ),
            (&[("DB", "sqlite"), ("LOG_LEVEL", "loud")], "LOG_LEVEL: error: log.level takes debug, info"),
            (
                &[("DB", "sqlite"), ("BIND_ON_IP", "here")],
                "BIND_ON_IP: error: services.frontend.rpc.bindOnIP takes an IP",
            ),
        ] {
            let (_, problems) = read(variables);
            assert!(problems.iter().any(|problem| problem.starts_with(expected)), "{variables:?}: {problems:#?}");
        }
    }

    #[test]
    fn without_variables_it_is_cassandra_as_in_temporal() {
        let (config, _) = read(&[]);
        assert_eq!(config.persistence.datastores["default"].kind(), Some(StoreKind::Cassandra));
        let (config, _) = read(&[("ENABLE_ES", "true"), ("DB", "sqlite")]);
        assert_eq!(config.persistence.datastores["es-visibility"].kind(), Some(StoreKind::Elasticsearch));
    }
}
