//! Options for the Cassandra store.

use std::{fmt, time::Duration};

use perdure_tls::DatabaseTls;
use scylla::statement::{self, SerialConsistency};

/// The consistency level of reads and writes. Anything below a quorum could miss acknowledged writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// A majority of the replicas in the coordinator's data centre.
    LocalQuorum,
    /// A majority of all replicas.
    Quorum,
    /// A majority in each data centre.
    EachQuorum,
    /// All replicas.
    All,
}

impl Consistency {
    pub(crate) fn of_driver(self) -> statement::Consistency {
        match self {
            Self::LocalQuorum => statement::Consistency::LocalQuorum,
            Self::Quorum => statement::Consistency::Quorum,
            Self::EachQuorum => statement::Consistency::EachQuorum,
            Self::All => statement::Consistency::All,
        }
    }
}

/// The serial consistency level of lightweight transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agreement {
    /// `LOCAL_SERIAL`: the replicas of one data centre. Every node of a cluster must then use the same data centre.
    Local,
    /// `SERIAL`: the replicas of all data centres.
    Global,
}

impl Agreement {
    pub(crate) fn of_writes(self) -> SerialConsistency {
        match self {
            Self::Local => SerialConsistency::LocalSerial,
            Self::Global => SerialConsistency::Serial,
        }
    }

    pub(crate) fn of_reads(self) -> statement::Consistency {
        match self {
            Self::Local => statement::Consistency::LocalSerial,
            Self::Global => statement::Consistency::Serial,
        }
    }
}

/// Login credentials.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The role.
    pub user: String,
    /// Its password.
    pub password: String,
    /// Class names of the server authenticators that may receive the password. Empty allows all.
    pub authenticators: Vec<String>,
}

// Options are logged; passwords are not.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("user", &self.user).finish_non_exhaustive()
    }
}

/// Options of a store on Cassandra or ScyllaDB.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CassandraOptions {
    /// Contact points, with ports: `db1.example.com:9042`.
    pub hosts: Vec<String>,
    /// The keyspace. It must exist: only its operator knows how many replicas it needs.
    pub keyspace: String,
    /// Credentials, if the server requires them.
    pub credentials: Option<Credentials>,
    /// The data centre whose hosts are used; `None`: all.
    pub datacenter: Option<String>,
    /// Connections to each host.
    pub connections: u32,
    /// How long connecting to a host may take.
    pub connect_timeout: Duration,
    /// How long a read may take.
    pub read_timeout: Duration,
    /// The write timeout. A write that exceeds it has an unknown outcome.
    pub write_timeout: Duration,
    /// The consistency level.
    pub consistency: Consistency,
    /// The serial consistency level of lightweight transactions.
    pub agreement: Agreement,
    /// Uses `hosts` alone, whatever others the cluster has.
    pub named_hosts_only: bool,
    /// Connects to this host instead of every address that the cluster advertises, for example to use a proxy.
    pub advertised_host: Option<String>,
    /// TLS options, if TLS is enabled.
    pub tls: Option<DatabaseTls>,
}

impl CassandraOptions {
    /// Creates options with the default limits.
    pub fn new(hosts: Vec<String>, keyspace: impl Into<String>) -> Self {
        const TIMEOUT: Duration = Duration::from_secs(10);
        Self {
            hosts,
            keyspace: keyspace.into(),
            credentials: None,
            datacenter: None,
            connections: 2,
            connect_timeout: TIMEOUT,
            read_timeout: TIMEOUT,
            write_timeout: TIMEOUT,
            consistency: Consistency::LocalQuorum,
            agreement: Agreement::Local,
            named_hosts_only: false,
            advertised_host: None,
            tls: None,
        }
    }

    /// Describes the cluster for messages.
    pub(crate) fn server(&self) -> String {
        format!("Cassandra at {}", self.hosts.join(", "))
    }

    /// The keyspace as a quoted CQL identifier.
    pub(crate) fn quoted_keyspace(&self) -> String {
        format!("\"{}\"", self.keyspace.replace('"', "\"\""))
    }
}
