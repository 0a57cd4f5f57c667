//! Options for the Elasticsearch store.

use std::{fmt, time::Duration};

use perdure_tls::DatabaseTls;

/// The index and how to connect to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElasticOptions {
    /// The cluster's nodes, or a load balancer in front of them. Unreachable ones are skipped.
    pub addresses: Vec<Address>,
    /// Name of the index or of an alias. The index is created if it is missing.
    pub index: String,
    /// Credentials, if the server requires them.
    pub login: Option<Login>,
    /// Request signing for Amazon OpenSearch Service.
    pub signing: Option<AwsSigning>,
    /// TLS options for `https` addresses. By default the system's CAs are trusted and host names are verified.
    pub tls: Option<DatabaseTls>,
    /// How long a connection may be idle before it is closed; `None` for as long as the server keeps it.
    pub idle_timeout: Option<Duration>,
    /// When writes become visible to queries.
    pub refresh: Refresh,
    /// Whether every request is logged.
    pub log_requests: bool,
}

impl ElasticOptions {
    /// Creates options for servers without authentication.
    pub fn new(addresses: Vec<Address>, index: impl Into<String>) -> Self {
        Self {
            addresses,
            index: index.into(),
            login: None,
            signing: None,
            tls: None,
            idle_timeout: None,
            refresh: Refresh::Later,
            log_requests: false,
        }
    }

    /// The addresses, for messages.
    pub(crate) fn server(&self) -> String {
        self.addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    }
}

/// Where a server is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// Whether there is TLS.
    pub tls: bool,
    /// `host:port`.
    pub host: String,
    /// The path prefix of every request. Empty, or with a leading and no trailing `/`.
    pub prefix: String,
    /// Parameters added to every request's query string, without `?`.
    pub query: String,
}

impl Address {
    /// A server without TLS, at `host:port`.
    pub fn plain(host: impl Into<String>) -> Self {
        Self { tls: false, host: host.into(), prefix: String::new(), query: String::new() }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}{}", if self.tls { "https" } else { "http" }, self.host, self.prefix)
    }
}

/// When writes become visible to queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refresh {
    /// At the index's refresh interval, which is one second by default.
    Later,
    /// Immediately. This is expensive for the server and meant for tests.
    AtOnce,
}

/// A user.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    /// The name.
    pub user: String,
    /// The password.
    pub password: String,
}

/// Request signing options for Amazon OpenSearch Service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AwsSigning {
    /// The AWS region, such as `eu-central-1`.
    pub region: String,
    /// The signing credentials.
    pub credentials: AwsCredentials,
}

/// An AWS access key.
#[derive(Clone, PartialEq, Eq)]
pub struct AwsCredentials {
    /// The key's id.
    pub key_id: String,
    /// The key.
    pub secret: String,
    /// The token of temporary credentials.
    pub token: Option<String>,
}

// Options are logged; passwords and keys are not.
impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("user", &self.user).finish_non_exhaustive()
    }
}

impl fmt::Debug for AwsCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AwsCredentials").field("key_id", &self.key_id).finish_non_exhaustive()
    }
}
