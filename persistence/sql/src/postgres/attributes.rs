//! Parses `connectAttributes`: parameters of Temporal's drivers (lib/pq and pgx), and server settings.

use std::time::Duration;

use sqlx::postgres::{PgConnectOptions, PgSslMode};

use crate::server::ServerOpenError;

/// Connect timeout, unless `connect_timeout` overrides it.
const CONNECT_LIMIT: Duration = Duration::from_secs(10);

/// Driver parameters that are accepted but have no effect on this store.
const WITHOUT_EFFECT: [&str; 8] = [
    "description_cache_capacity",
    "disable_prepared_binary_result",
    "fallback_application_name",
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "sslsni",
];

/// The attributes of a connection, checked.
#[derive(Clone, Debug)]
pub(super) struct ConnectAttributes {
    /// Settings of the server, by name.
    pub(super) settings: Vec<(String, String)>,
    pub(super) connect_limit: Duration,
    /// True if the operator has turned named prepared statements off, as one does behind a pooler.
    pub(super) pooled: bool,
    ssl_mode: Option<PgSslMode>,
    ssl_root_cert: Option<String>,
    ssl_cert: Option<String>,
    ssl_key: Option<String>,
}

impl ConnectAttributes {
    pub(super) fn parse(given: &[(String, String)]) -> Result<Self, ServerOpenError> {
        let mut parsed = Self {
            settings: Vec::new(),
            connect_limit: CONNECT_LIMIT,
            pooled: false,
            ssl_mode: None,
            ssl_root_cert: None,
            ssl_cert: None,
            ssl_key: None,
        };
        for (name, value) in given {
            let refuse = |reason: &str| ServerOpenError::Attribute { name: name.clone(), reason: reason.to_owned() };
            parsed.take(name, value).map_err(refuse)?;
        }
        Ok(parsed)
    }

    fn take(&mut self, name: &str, value: &str) -> Result<(), &'static str> {
        match name {
            _ if WITHOUT_EFFECT.contains(&name) => {}
            "connect_timeout" => {
                let seconds = value.parse().map_err(|_| "expected a number of seconds")?;
                // As everywhere in PostgreSQL, 0 is "no limit".
                self.connect_limit = if seconds == 0 { Duration::MAX } else { Duration::from_secs(seconds) };
            }
            "binary_parameters" => self.pooled |= value == "yes",
            "default_query_exec_mode" => self.pooled |= value != "cache_statement",
            "statement_cache_capacity" => self.pooled |= value == "0",
            // With several hosts, the primary is always chosen.
            "target_session_attrs" if ["any", "primary", "read-write"].contains(&value) => {}
            "target_session_attrs" => return Err("Perdure needs the primary; write read-write"),
            "options" => {
                for (name, value) in command_line_settings(value)? {
                    self.set(&name, &value)?;
                }
            }
            "sslmode" => {
                let modes = "expected disable, allow, prefer, require, verify-ca or verify-full";
                self.ssl_mode = Some(value.parse().map_err(|_| modes)?);
            }
            "sslrootcert" => self.ssl_root_cert = Some(value.to_owned()),
            "sslcert" => self.ssl_cert = Some(value.to_owned()),
            "sslkey" => self.ssl_key = Some(value.to_owned()),
            _ if name.starts_with("ssl") => {
                return Err("the supported TLS parameters are sslmode, sslrootcert, sslcert and sslkey");
            }
            _ => self.set(name, value)?,
        }
        Ok(())
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), &'static str> {
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || "_.".contains(c)) {
            return Err("a name has letters, digits, dots and underscores");
        }
        self.settings.push((name.to_owned(), value.to_owned()));
        Ok(())
    }

    /// Applies the `ssl*` parameters, which override the section `tls`, as on Temporal. `has_ca`: that section names a CA.
    pub(super) fn with_tls(&self, mut options: PgConnectOptions, has_ca: bool) -> PgConnectOptions {
        let mode = match self.ssl_mode.unwrap_or_else(|| options.get_ssl_mode()) {
            // As in libpq, a configured CA is always verified against.
            PgSslMode::Require if has_ca || self.ssl_root_cert.is_some() => PgSslMode::VerifyCa,
            mode => mode,
        };
        if let Some(file) = &self.ssl_root_cert {
            options = options.ssl_root_cert(file);
        }
        if let Some(file) = &self.ssl_cert {
            options = options.ssl_client_cert(file);
        }
        if let Some(file) = &self.ssl_key {
            options = options.ssl_client_key(file);
        }
        options.ssl_mode(mode)
    }
}

/// The settings in a value of `options`: `-c name=value` and `--name=value`, where a backslash escapes a space.
fn command_line_settings(line: &str) -> Result<Vec<(String, String)>, &'static str> {
    const FORM: &str = "expected settings such as -c search_path=app";
    let (mut words, mut letters) = (vec![String::new()], line.chars());
    while let Some(letter) = letters.next() {
        match (letter, words.last_mut()) {
            ('\\', Some(word)) => word.extend(letters.next()),
            (_, Some(word)) if !letter.is_whitespace() => word.push(letter),
            _ => words.push(String::new()),
        }
    }
    let (mut words, mut settings) = (words.iter().map(String::as_str).filter(|word| !word.is_empty()), Vec::new());
    while let Some(word) = words.next() {
        let setting = if word == "-c" { words.next() } else { word.strip_prefix("--").or(word.strip_prefix("-c")) };
        let (name, value) = setting.and_then(|setting| setting.split_once('=')).ok_or(FORM)?;
        settings.push((name.replace('-', "_"), value.to_owned()));
    }
    Ok(settings)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn parse(name: &str, value: &str) -> Result<ConnectAttributes, ServerOpenError> {
        ConnectAttributes::parse(&[(name.to_owned(), value.to_owned())])
    }

    #[test]
    fn options_are_settings() {
        let parsed = parse("options", r"-c search_path=app,public  --lock-timeout=5s -capplication_name=a\ b").unwrap();
        let expected = [("search_path", "app,public"), ("lock_timeout", "5s"), ("application_name", "a b")];
        assert_eq!(parsed.settings, expected.map(|(name, value)| (name.to_owned(), value.to_owned())));
        for wrong in ["-c", "search_path=app", "-c search_path", "-c a;b=1"] {
            assert!(parse("options", wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn driver_parameters_are_not_server_settings() {
        for (name, value, pooled) in [
            ("binary_parameters", "yes", true),
            ("default_query_exec_mode", "exec", true),
            ("default_query_exec_mode", "cache_statement", false),
            ("target_session_attrs", "read-write", false),
            ("sslmode", "verify-full", false),
        ] {
            let parsed = parse(name, value).unwrap();
            assert_eq!((parsed.settings.len(), parsed.pooled), (0, pooled), "{name}");
        }
        assert!(parse("target_session_attrs", "standby").is_err());
    }

    #[test]
    fn ssl_parameters_override_the_tls_section() {
        let mode = |name, value, has_ca| {
            let options = PgConnectOptions::new_without_pgpass().ssl_mode(PgSslMode::Require);
            parse(name, value).unwrap().with_tls(options, has_ca).get_ssl_mode()
        };
        assert!(matches!(mode("sslmode", "verify-full", false), PgSslMode::VerifyFull));
        assert!(matches!(mode("search_path", "app", false), PgSslMode::Require));
        assert!(matches!(mode("sslrootcert", "ca.pem", false), PgSslMode::VerifyCa));
        assert!(matches!(mode("sslmode", "require", true), PgSslMode::VerifyCa));
    }
}
