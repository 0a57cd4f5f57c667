//! The static configuration: the file that a Temporal server is started with.
//!
//! [`StaticConfig::read`] parses files into typed values with Temporal's defaults and reports every problem.
//! [`StaticConfig::checked`] validates a configuration that a program has built. [`StaticConfig::unserved`] reports
//! what this release does not support. Each section has its own module and validates itself. `read` walks a file's
//! tree, and `scalar` parses single values.

mod archival;
mod authorization;
mod cassandra;
mod clients;
mod cluster;
mod elasticsearch;
mod fault_injection;
mod global;
mod log;
mod metrics;
mod otel;
mod persistence;
pub(crate) mod read;
mod scalar;
mod services;
mod sql;
mod stores;
mod tls;
mod unserved;

pub use archival::*;
pub use authorization::{
    Authorization, ExternalAuthorizer, ExternalTls, JwtKeyProvider, Provider as AuthorizationProvider,
    RemoteClusterAuth,
};
pub use cassandra::*;
pub use clients::*;
pub use cluster::*;
pub use elasticsearch::*;
pub use fault_injection::*;
pub use global::*;
pub use log::*;
pub use metrics::*;
pub use otel::*;
pub use persistence::*;
pub use read::{Entries, Item, Origin};
pub use services::{
    CONSOLE, ClientConnection, ClientParameters, EnforcementPolicy, KeepAliveServer, Rpc, ServerParameters, Service,
};
pub use sql::*;
pub use stores::*;
pub use tls::{ClientTls, ExpirationChecks, GroupTls, RootTls, ServerTls, WorkerTls};

use crate::{
    node::YamlNode,
    problem::{Cause, Position, Problem},
    template::{self, template_line},
    wrapped,
};
use read::{ConfigReader, section};
use read::{FromYaml, Section};

section! {
    /// The contents of a static configuration file, with defaults for unset keys.
    pub struct StaticConfig {
        /// Where the server's log goes.
        "log" log: Log,
        /// Stores.
        "persistence" persistence: Persistence,
        /// Process-wide settings.
        "global" global: Global,
        /// Services by name.
        "services" services: Entries<Service>,
        /// This cluster and others.
        "clusterMetadata" cluster_metadata: Option<ClusterMetadata>,
        /// Calls for namespaces that are active elsewhere.
        "dcRedirectionPolicy" dc_redirection_policy: DcRedirectionPolicy,
        /// Archival of closed workflows.
        "archival" archival: Archival,
        /// Defaults for new namespaces.
        "namespaceDefaults" namespace_defaults: NamespaceDefaults,
        /// How internal workers reach a frontend.
        "publicClient" public_client: PublicClient,
        /// The dynamic configuration file. Without it, only defaults apply.
        "dynamicConfigClient" dynamic_config_client: Option<DynamicConfigClient>,
        /// OpenTelemetry.
        "otel" otel: Otel,
        /// Visibility on SQL.
        "visibility" visibility: Visibility,
    }
}

impl StaticConfig {
    /// The top-level keys.
    pub(crate) const SECTIONS: &'static [&'static str] = <Self as Section>::KEYS;

    /// Parses and merges files as Temporal does, with later ones overriding earlier ones. Returns the result and its
    /// problems, in file order.
    pub fn read(texts: &[&str]) -> (Self, Vec<Problem>) {
        let mut config = Self::default();
        let mut reader = ConfigReader::default();
        let mut whole = true;
        for (file, text) in texts.iter().enumerate() {
            if let Some(line) = template_line(text) {
                reader
                    .problems
                    .add(Position { file, line, column: 1 }, Cause::Template { marker: template::MARKER, line });
                whole = false;
            } else if let Some(node) = YamlNode::parse(text, file, &mut reader.problems) {
                if let Some(instead) = wrapped::instead(&node) {
                    reader.problems.add(node.at, Cause::Form(instead.to_owned()));
                    whole = false;
                } else {
                    reader.file(&mut config, &node);
                }
            } else {
                whole = false;
            }
        }
        // Skip the cross-checks if a file could not be read, because its settings are unknown.
        if whole && !config.origin.refused {
            // The checks name key paths even if the section is absent.
            config.persistence.origin.path = "persistence".to_owned();
            config.check(&mut reader);
        }
        (config, reader.problems.into_sorted())
    }

    /// Reports invalid and unsupported settings in a partial configuration. Missing keys are not reported.
    pub(crate) fn check_parts(root: &YamlNode) -> Vec<Problem> {
        let (mut config, mut reader) = (Self::default(), ConfigReader::default());
        reader.file(&mut config, root);
        let mut problems = reader.problems.into_sorted();
        problems.extend(config.unserved(&[]));
        problems
    }

    /// Validates a configuration that a program has built.
    pub fn checked(mut self) -> (Self, Vec<Problem>) {
        self.locate("");
        let mut reader = ConfigReader::default();
        self.check(&mut reader);
        (self, reader.problems.into_sorted())
    }

    fn check(&self, reader: &mut ConfigReader) {
        let problems = &mut reader.problems;
        self.log.check(problems);
        self.persistence.check(&self.visibility, problems);
        self.global.check(problems);
        let main = self.persistence.datastores.get(self.persistence.default_store.as_str());
        let is_file =
            main.and_then(|store| store.sql.as_ref()).is_some_and(|sql| *sql.plugin_name == Some(SqlPlugin::Sqlite));
        services::check(&self.services, &self.global, !is_file, problems);
        match &self.cluster_metadata {
            Some(metadata) => metadata.check(problems),
            None => problems.missing(
                Position::default(),
                "clusterMetadata",
                "clusterMetadata with failoverVersionIncrement, masterClusterName, currentClusterName and \
                 clusterInformation",
            ),
        }
        self.archival.check(&self.namespace_defaults, problems);
        self.public_client.check(&self.services, problems);
        if let Some(client) = &self.dynamic_config_client {
            client.check(problems);
        }
        self.otel.check(problems);
        self.visibility.check(problems);
    }
}
