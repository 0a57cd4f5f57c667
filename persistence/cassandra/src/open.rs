//! Errors from opening a keyspace.

/// An error from opening a keyspace. The message is one line and gives the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CassandraOpenError {
    /// No host is reachable, possibly temporarily.
    #[error("{server} is not responding ({reason}); start it, or correct hosts and port")]
    Away {
        /// The hosts.
        server: String,
        /// The cause.
        reason: String,
    },
    /// Another node holds the schema lock and has not finished.
    #[error(
        "{holder} is still migrating keyspace {keyspace}; if that node is not running, its lock expires within \
         {minutes} minutes"
    )]
    Changing {
        /// The keyspace.
        keyspace: String,
        /// The lock's holder.
        holder: String,
        /// Minutes until the lock expires, at most.
        minutes: i32,
    },
    /// The server rejected the login.
    #[error("{server} rejected the login of {user} ({reason}); correct user and password")]
    Refused {
        /// The hosts.
        server: String,
        /// The role.
        user: String,
        /// The server's message.
        reason: String,
    },
    /// The TLS configuration is invalid.
    #[error("tls cannot be used: {reason}")]
    Tls {
        /// What is wrong.
        reason: String,
    },
    /// The keyspace does not exist.
    #[error("{server} has no keyspace {keyspace}; create it with `perdure db create`, or correct its name")]
    NoKeyspace {
        /// The hosts.
        server: String,
        /// The keyspace.
        keyspace: String,
    },
    /// The cluster has several data centres, and no replication was given for the new keyspace.
    #[error(
        "{server} has several data centres ({found}); say which are to hold the data, and in how many replicas: --replicas \
         NAME=3"
    )]
    WhichDatacenter {
        /// The hosts.
        server: String,
        /// The data centres.
        found: String,
    },
    /// The requested replica count does not fit the data centre.
    #[error(
        "data centre {datacenter} of {server} takes a replica for each of its hosts, {hosts} in all, not {replicas}; say how \
         many with --replicas"
    )]
    Replicas {
        /// The hosts.
        server: String,
        /// The data centre.
        datacenter: String,
        /// The replicas that were asked for.
        replicas: usize,
        /// The number of hosts.
        hosts: usize,
    },
    /// The data centre does not exist.
    #[error("{server} has no data centre {datacenter}; it has {found}")]
    NoDatacenter {
        /// The hosts.
        server: String,
        /// The requested data centre.
        datacenter: String,
        /// The existing data centres.
        found: String,
    },
    /// The role may not create or use the tables.
    #[error(
        "{user} may not use keyspace {keyspace} ({reason}); as an administrator: GRANT ALL ON KEYSPACE {keyspace} TO {user}"
    )]
    Forbidden {
        /// The keyspace.
        keyspace: String,
        /// The role.
        user: String,
        /// The server's message.
        reason: String,
    },
    /// A keyspace that another program uses.
    #[error(
        "keyspace {keyspace} belongs to another program (it has a table {table}); give Perdure a keyspace of its own: \
         Temporal's cannot be taken over"
    )]
    Foreign {
        /// The keyspace.
        keyspace: String,
        /// One of the tables in it.
        table: String,
    },
    /// A newer build has migrated the keyspace to an incompatible schema.
    #[error(
        "keyspace {keyspace} has schema version {found} but this build knows versions up to {known}; start a newer build"
    )]
    TooNew {
        /// The keyspace.
        keyspace: String,
        /// Its schema version.
        found: u32,
        /// The newest version that this build knows.
        known: u32,
    },
    /// The server version is too old.
    #[error("{server} has version {found}; Perdure needs Cassandra 3.11 or ScyllaDB, so upgrade it or name another")]
    TooOld {
        /// The hosts.
        server: String,
        /// The version that the server reports.
        found: String,
    },
    /// Any other failure.
    #[error("{server} cannot be used: {reason}")]
    Failed {
        /// The hosts.
        server: String,
        /// The server's or driver's message.
        reason: String,
    },
}

impl CassandraOpenError {
    /// True if the error is transient, so a retry may succeed without operator action. Startup retries such errors.
    pub fn may_pass(&self) -> bool {
        matches!(self, Self::Away { .. } | Self::Changing { .. })
    }
}
