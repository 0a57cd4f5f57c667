//! `cassandra`: a Cassandra cluster.

use std::time::Duration;

use super::{
    read::{Item, section},
    scalar::choice,
    stores::{StoreTls, Texts},
};
use crate::problem::Problems;

section! {
    /// A Cassandra cluster.
    pub struct Cassandra {
        /// Hosts, separated by commas.
        "hosts" hosts: Item<String>,
        /// Port of the hosts; 0 is the driver's default, 9042.
        "port" port: Item<u16>,
        /// User.
        "user" user: Item<String>,
        /// The user's password.
        "password" password: Item<String>,
        /// The server-side authenticators that are accepted; all if empty.
        "allowedAuthenticators" allowed_authenticators: Vec<Item<String>>,
        /// Keyspace.
        "keyspace" keyspace: Item<String>,
        /// Only hosts of this data centre are used.
        "datacenter" datacenter: Item<String>,
        /// Connections per host; 0 is the driver's default, 2.
        "maxConns" max_conns: Item<u32>,
        /// How long connecting may take.
        "connectTimeout" connect_timeout: Item<Duration> = Duration::from_secs(10),
        /// How long a read may take; 0 is `connect_timeout`.
        "timeout" timeout: Item<Duration>,
        /// How long a write may take; 0 is `timeout`.
        "writeTimeout" write_timeout: Item<Duration>,
        /// TLS of the connections.
        "tls" tls: Option<StoreTls>,
        /// Consistency levels.
        "consistency" consistency: Option<Consistency>,
        /// Whether only the hosts named here are used.
        "disableInitialHostLookup" disable_initial_host_lookup: Item<bool>,
        /// Translates the addresses that the cluster advertises.
        "addressTranslator" address_translator: Option<AddressTranslator>,
    }
    unread {
        "replicationFactor": "a keyspace has it already; perdure db create --replicas sets it for a new one",
        "secretName": "the Helm chart writes it for its own jobs; remove it",
        "secretKey": "the Helm chart writes it for its own jobs; remove it",
        "existingSecret": "the Helm chart writes it for its own jobs; remove it",
    }
}

section! {
    /// Consistency levels by store.
    pub struct Consistency {
        /// The levels of every store.
        "default" default: Option<ConsistencyLevels>,
    }
}

section! {
    /// The consistency levels of a store.
    pub struct ConsistencyLevels {
        /// The level of ordinary requests.
        "consistency" consistency: Item<Option<ConsistencyLevel>> = Some(ConsistencyLevel::LocalQuorum),
        /// The level of lightweight transactions.
        "serialConsistency" serial_consistency: Item<Option<SerialLevel>> = Some(SerialLevel::LocalSerial),
    }
}

section! {
    /// Translates the addresses that the cluster advertises.
    pub struct AddressTranslator {
        /// Name of the translator.
        "translator" translator: Item<String>,
        /// The translator's options.
        "options" options: Texts,
    }
}

choice! {
    /// How many replicas take part in a request.
    pub enum ConsistencyLevel, any case: true {
        /// Any host.
        Any = "ANY",
        /// One replica.
        One = "ONE",
        /// Two replicas.
        Two = "TWO",
        /// Three replicas.
        Three = "THREE",
        /// A majority of all replicas.
        Quorum = "QUORUM",
        /// All replicas.
        All = "ALL",
        /// A majority of the replicas in the local data centre.
        LocalQuorum = "LOCAL_QUORUM",
        /// A majority of the replicas in each data centre.
        EachQuorum = "EACH_QUORUM",
        /// One replica in the local data centre.
        LocalOne = "LOCAL_ONE",
    }
}

choice! {
    /// The consistency level of a lightweight transaction.
    pub enum SerialLevel, any case: true {
        /// Across all data centres.
        Serial = "SERIAL",
        /// Within the local data centre.
        LocalSerial = "LOCAL_SERIAL",
    }
}

impl Cassandra {
    pub(super) fn check(&self, problems: &mut Problems) {
        if self.origin.refused {
            return;
        }
        self.hosts.require(&self.origin, "hosts", "the hosts of the cluster, separated by commas", problems);
        self.keyspace.require(&self.origin, "keyspace", "the name of the keyspace", problems);
        if let Some(tls) = &self.tls {
            tls.check(problems);
        }
    }
}
