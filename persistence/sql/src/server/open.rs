//! Errors from opening a database.

/// An error from opening a database. The message is one line and gives the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ServerOpenError {
    /// The server is unreachable, possibly temporarily.
    #[error("{server} is not responding ({reason}); start it, or correct its address")]
    Away {
        /// The product name, with host and port or the socket.
        server: String,
        /// The cause.
        reason: String,
    },
    /// The server has reached its connection limit.
    #[error(
        "{server} has no connection left ({reason}); raise its max_connections, or lower maxConns of \
         its users"
    )]
    Crowded {
        /// The product name, with host and port or the socket.
        server: String,
        /// The server's message.
        reason: String,
    },
    /// The server is a standby or is set to read-only.
    #[error("{server} is read-only; name the primary server")]
    ReadOnly {
        /// The product name, with host and port or the socket.
        server: String,
    },
    /// The server rejected the login.
    #[error("{server} rejected the login of {user} ({reason}); correct user and password, or {rules}")]
    Refused {
        /// The product name, with host and port or the socket.
        server: String,
        /// The role.
        user: String,
        /// The server's message.
        reason: String,
        /// The server configuration that controls logins.
        rules: &'static str,
    },
    /// The password command failed.
    #[error("the password command {command} failed ({reason}); run it by hand to see why")]
    Password {
        /// The program.
        command: String,
        /// The cause.
        reason: String,
    },
    /// An attribute that cannot be set.
    #[error("the connection attribute {name} is not accepted ({reason}); correct or remove it")]
    Attribute {
        /// Its name as given.
        name: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The database does not exist, and the role may not create it.
    #[error("database {database} does not exist and {user} may not create it ({reason}); create it, then start again")]
    NoDatabase {
        /// The database.
        database: String,
        /// The role.
        user: String,
        /// The server's message.
        reason: String,
    },
    /// The role may not create or alter tables.
    #[error(
        "{user} may not create tables in database {database} ({reason}); run `perdure db migrate` as a role that can"
    )]
    Forbidden {
        /// The database.
        database: String,
        /// The role.
        user: String,
        /// The server's message.
        reason: String,
    },
    /// A database that another program uses.
    #[error(
        "database {database} belongs to another program (it has a table {table}); give Perdure a database of its own: \
         Temporal's cannot be taken over"
    )]
    Foreign {
        /// The database.
        database: String,
        /// One of the tables in it.
        table: String,
    },
    /// A newer build has migrated the database to an incompatible schema.
    #[error(
        "database {database} has schema version {found} but this build knows versions up to {known}; start a newer build"
    )]
    TooNew {
        /// The database.
        database: String,
        /// Its schema version.
        found: u32,
        /// The newest version that this build knows.
        known: u32,
    },
    /// The server version is too old.
    #[error("{server} has version {found}; Perdure needs {needed}, so upgrade it or name another server")]
    TooOld {
        /// The product name, with host and port or the socket.
        server: String,
        /// The version that the server reports.
        found: String,
        /// The minimum version.
        needed: &'static str,
    },
    /// A server setting is incompatible with Perdure.
    #[error("{server} has {setting}; {remedy}")]
    Setting {
        /// The product name, with host and port or the socket.
        server: String,
        /// The setting and its value.
        setting: String,
        /// What to set it to.
        remedy: &'static str,
    },
    /// The database's encoding cannot represent every string.
    #[error("database {database} has the encoding {encoding}; recreate it with UTF8")]
    Encoding {
        /// The database.
        database: String,
        /// Its encoding.
        encoding: String,
    },
    /// Any other failure.
    #[error("{server} cannot be used: {reason}")]
    Failed {
        /// The product name, with host and port or the socket.
        server: String,
        /// The server's or driver's message.
        reason: String,
    },
}

impl ServerOpenError {
    /// True if the error is transient, so a retry may succeed without operator action. Startup retries such errors.
    pub fn may_pass(&self) -> bool {
        matches!(self, Self::Away { .. } | Self::Crowded { .. } | Self::ReadOnly { .. })
    }
}
