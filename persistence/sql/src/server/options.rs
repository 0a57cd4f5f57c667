//! How a store on a database server is opened.

use std::{fmt, path::PathBuf, time::Duration};

/// Where a server listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerAddress {
    /// A host, by name or number, and its port. A name is resolved anew for each connection.
    Tcp {
        /// The host. For PostgreSQL also several, as in `a:5432,b`, of which the primary is used.
        host: String,
        /// The port.
        port: u16,
    },
    /// A Unix socket. Of PostgreSQL's, `/var/run/postgresql/.s.PGSQL.5432`, the folder will do for port 5432.
    Unix(PathBuf),
}

impl ServerAddress {
    /// The address in `host` or `host:port`. An IPv6 address has colons of its own, and stands in brackets before its port.
    /// `None` if the text is neither.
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

    /// Each of its hosts as an address of its own.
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

/// How this side proves who it is.
#[derive(Clone, PartialEq, Eq)]
pub enum ServerPassword {
    /// Not by a password. With PostgreSQL, by that of the variable `PGPASSWORD` if there is one.
    None,
    /// By this one.
    Text(String),
    /// By what a command prints, less its last line breaks. It is run anew for each connection.
    Command {
        /// The program.
        command: String,
        /// Its arguments.
        args: Vec<String>,
        /// How long it may take.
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
    /// In a file, which is read anew for each connection.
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

/// TLS to the server. Without it connections are in the clear.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerTls {
    /// Authorities that the server's certificate may come from, besides the public ones. Without any and without
    /// `verify_host` every certificate will do.
    pub authorities: Option<ServerPem>,
    /// Whether the server's certificate must name the host.
    pub verify_host: bool,
    /// With `verify_host`: the name that the certificate must have, in place of the address's host. It is never dialled.
    pub server_name: Option<String>,
    /// This side's certificate and its key.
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
    /// TLS, if the connections are to have it.
    pub tls: Option<ServerTls>,
    /// Most connections at a time; at least two.
    pub max_connections: u32,
    /// Most connections that are kept while nobody needs them.
    pub max_idle_connections: u32,
    /// After this a connection is replaced. `None`: never.
    pub max_connection_lifetime: Option<Duration>,
    /// Settings of the server that each connection makes (`application_name`, `search_path`, `tx_isolation`), and
    /// parameters of the usual drivers, such as `connect_timeout`.
    pub attributes: Vec<(String, String)>,
    /// How long a call may take in the database. A write that is not done by then is undone by the server; one that the
    /// server says nothing of has an unknown outcome.
    pub call_timeout: Duration,
}

impl ServerOptions {
    /// A database of a server, with the usual bounds.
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

/// Which schema a database has, and which this build reads and writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServerSchema {
    /// Its version; 0 for a database that is empty or not there.
    pub found: u32,
    /// The newest version that this build knows.
    pub known: u32,
}
