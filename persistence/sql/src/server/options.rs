//! Options for stores on a database server.

use std::{fmt, path::PathBuf, time::Duration};

/// Where a server listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerAddress {
    /// A host name or IP address, and a port. A name is resolved for each connection.
    Tcp {
        /// The host. For PostgreSQL also several, as in `a:5432,b`, of which the primary is used.
        host: String,
        /// The port.
        port: u16,
    },
    /// A Unix socket. For PostgreSQL on port 5432, the directory of `/var/run/postgresql/.s.PGSQL.5432` is enough.
    Unix(PathBuf),
}

impl ServerAddress {
    /// Parses `host` or `host:port`. An IPv6 address with a port needs brackets. `None` if the text is neither.
    pub fn parse(text: &str, default_port: u16) -> Option<Self> {
        if text.contains(',') {
            let all_valid = text.split(',').all(|one| Self::parse(one.trim(), default_port).is_some());
            return all_valid.then(|| Self::Tcp { host: text.to_owned(), port: default_port });
        }
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, port.parse().ok()?),
            Some(_) | None => (text, default_port),
        };
        let host = host.trim_matches(['[', ']']);
        (!host.is_empty()).then(|| Self::Tcp { host: host.to_owned(), port })
    }

    /// Splits a multi-host address into one address per host.
    pub(crate) fn each(&self) -> Vec<Self> {
        match self {
            Self::Tcp { host, port } if host.contains(',') => {
                host.split(',').filter_map(|one| Self::parse(one.trim(), *port)).collect()
            }
            Self::Tcp { .. } | Self::Unix(_) => vec![self.clone()],
        }
    }
}

impl fmt::Display for ServerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp { host, .. } if host.contains(',') => f.write_str(host),
            Self::Tcp { host, port } => write!(f, "{host}:{port}"),
            Self::Unix(path) => write!(f, "{}", path.display()),
        }
    }
}

/// The source of the password.
#[derive(Clone, PartialEq, Eq)]
pub enum ServerPassword {
    /// No password. PostgreSQL falls back to the `PGPASSWORD` environment variable.
    None,
    /// A fixed password.
    Text(String),
    /// The output of a command, without trailing newlines. The command runs for each connection.
    Command {
        /// The program.
        command: String,
        /// Its arguments.
        args: Vec<String>,
        /// The command's timeout.
        timeout: Duration,
    },
}

// Options are logged; passwords are not.
impl fmt::Debug for ServerPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("None"),
            Self::Text(_) => f.write_str("Text(..)"),
            Self::Command { command, .. } => {
                f.debug_struct("Command").field("command", command).finish_non_exhaustive()
            }
        }
    }
}

/// A certificate or a key, as PEM.
#[derive(Clone, PartialEq, Eq)]
pub enum ServerPem {
    /// A file, which is read for each connection.
    File(PathBuf),
    /// The text itself.
    Data(Vec<u8>),
}

impl fmt::Debug for ServerPem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
            Self::Data(_) => f.write_str("Data(..)"),
        }
    }
}

/// TLS options. Without them, connections are unencrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerTls {
    /// CAs to trust in addition to the public ones. With neither CAs nor `verify_host`, any certificate is accepted.
    pub authorities: Option<ServerPem>,
    /// Whether the server's certificate must name the host.
    pub verify_host: bool,
    /// With `verify_host`: the name that the certificate must have, in place of the address's host. It is never dialled.
    pub server_name: Option<String>,
    /// The client certificate and its key.
    pub identity: Option<(ServerPem, ServerPem)>,
}

/// Options of a store on a database server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerOptions {
    /// Where the server listens.
    pub address: ServerAddress,
    /// The database.
    pub database: String,
    /// The role, or user.
    pub user: String,
    /// Its password.
    pub password: ServerPassword,
    /// TLS options, if TLS is enabled.
    pub tls: Option<ServerTls>,
    /// Maximum open connections; at least two.
    pub max_connections: u32,
    /// Maximum idle connections.
    pub max_idle_connections: u32,
    /// After this a connection is replaced. `None`: never.
    pub max_connection_lifetime: Option<Duration>,
    /// Server settings applied to each connection (`application_name`, `search_path`, `tx_isolation`), and common
    /// driver parameters such as `connect_timeout`.
    pub attributes: Vec<(String, String)>,
    /// Server-side timeout of a call. The server rolls back a write that exceeds it. If the server does not respond,
    /// the write's outcome is unknown.
    pub call_timeout: Duration,
}

impl ServerOptions {
    /// Creates options with the default limits.
    pub fn new(address: ServerAddress, database: impl Into<String>, user: impl Into<String>) -> Self {
        Self {
            address,
            database: database.into(),
            user: user.into(),
            password: ServerPassword::None,
            tls: None,
            max_connections: 20,
            max_idle_connections: 20,
            max_connection_lifetime: None,
            attributes: Vec::new(),
            call_timeout: Duration::from_secs(10),
        }
    }
}

impl ServerTls {
    /// The name that the certificate is checked for, if that is not the address's host.
    pub(crate) fn verified_name(&self) -> Option<&str> {
        self.server_name.as_deref().filter(|_| self.verify_host)
    }
}

/// A database's schema version, and the version that this build uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServerSchema {
    /// The database's version; 0 if it is empty or does not exist.
    pub found: u32,
    /// The newest version that this build knows.
    pub known: u32,
}
