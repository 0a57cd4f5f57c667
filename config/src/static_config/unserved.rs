//! Reports settings that this release does not support. A server does not start if ignoring one would weaken security
//! or lose data. It only reports the others.

use super::{
    Archive, Exporter, Global, Metrics, NamespaceArchivalState, NamespaceArchive, RedirectionPolicy, RootTls, Rpc,
    Signal, StaticConfig,
    read::{Item, Origin},
};
use crate::problem::{Cause, Problem, Problems};

impl StaticConfig {
    /// Returns the unsupported settings in file order: [`Cause::NotServed`] for those that prevent startup, and
    /// [`Cause::NoEffect`] for the rest. `own` names the custom datastores that the embedding program supplies.
    pub fn unserved(&self, own: &[&str]) -> Vec<Problem> {
        let mut problems = Problems::default();
        self.persistence.not_served(own, &mut problems);
        self.global.not_served(&mut problems);
        self.archives_not_served(&mut problems);
        self.without_effect(&mut problems);
        problems.into_sorted()
    }

    fn archives_not_served(&self, problems: &mut Problems) {
        let defaults = &self.namespace_defaults.archival;
        for (kind, archive, namespaces) in [
            ("history", &self.archival.history, &defaults.history),
            ("visibility", &self.archival.visibility, &defaults.visibility),
        ] {
            archive_not_served(kind, archive, namespaces, problems);
        }
    }

    fn without_effect(&self, problems: &mut Problems) {
        let log = &self.log;
        if *log.development {
            no_effect(problems, &log.development, &log.origin, "development", "no log level causes a panic");
        }
        for service in self.services.values() {
            service.rpc.without_effect(problems);
        }
        if let Some(clusters) = &self.cluster_metadata {
            let (origin, alone) = (&clusters.origin, "there is one cluster");
            if *clusters.enable_global_namespace {
                no_effect(problems, &clusters.enable_global_namespace, origin, "enableGlobalNamespace", alone);
            }
            let own = clusters.current_cluster_name.as_str();
            let others = clusters.cluster_information.iter().filter(|(name, _)| *name != own);
            for (_, cluster) in others.filter(|_| clusters.cluster_information.contains_key(own)) {
                if *cluster.enabled {
                    problems.no_effect(cluster.origin.at, cluster.origin.path.clone(), "other clusters are not served");
                }
            }
            if let Some(tag) = clusters.tags.values().next() {
                no_effect(problems, tag, origin, "tags", "cluster tags are not shown anywhere");
            }
        }
        let redirection = &self.dc_redirection_policy;
        if !matches!(*redirection.policy, None | Some(RedirectionPolicy::Noop)) {
            no_effect(problems, &redirection.policy, &redirection.origin, "policy", "there is one cluster");
        }
        let client = &self.public_client;
        if client.host_port.is_given() || client.http_host_port.is_given() || client.force_tls_config.is_some() {
            let why = "the server's own workers need no frontend";
            problems.no_effect(client.origin.at, client.origin.path.clone(), why);
        }
        let metrics = |exporter: &&Exporter| matches!(*exporter.kind.signal, Some(Signal::Metric | Signal::Metrics));
        if let Some(exporter) = self.otel.exporters.iter().find(metrics) {
            let why = "metrics are scraped from global.metrics.prometheus.listenAddress";
            problems.no_effect(exporter.origin.at, exporter.origin.path.clone(), why);
        }
        if let Some(columns) = self.visibility.persistence_custom_search_attributes.values().next() {
            let why = "search attributes need no reserved columns";
            no_effect(problems, columns, &self.visibility.origin, "persistenceCustomSearchAttributes", why);
        }
    }
}

fn no_effect<T>(problems: &mut Problems, item: &Item<T>, section: &Origin, key: &str, why: &'static str) {
    problems.no_effect(item.place(section), section.key(key), why);
}

fn archive_not_served(kind: &str, archive: &Archive, namespaces: &NamespaceArchive, problems: &mut Problems) {
    let Some(provider) = archive.provider.as_ref().filter(|provider| !provider.custom_stores.is_empty()) else {
        return;
    };
    let scheme = namespaces.uri.split_once("://").map_or("", |(scheme, _)| scheme);
    if *namespaces.state == Some(NamespaceArchivalState::Enabled) && provider.custom_stores.contains_key(scheme) {
        problems.add(
            namespaces.uri.place(&namespaces.origin),
            Cause::NotServed(format!(
                "{} begins with {scheme}://, and custom archive providers are not supported: closed workflows would be \
                 lost after their retention; write file://, s3:// or gs://, or state: disabled",
                namespaces.origin.key("URI")
            )),
        );
    } else {
        let stores = format!("archival.{kind}.provider.customStores");
        problems.no_effect(provider.origin.at, stores, "custom archive providers are not supported");
    }
}

impl Rpc {
    fn without_effect(&self, problems: &mut Problems) {
        let origin = &self.origin;
        for (at, key, given) in [
            (
                self.keep_alive_server.origin.at,
                "keepAliveServerConfig",
                self.keep_alive_server.parameters.is_some() || self.keep_alive_server.enforcement.is_some(),
            ),
            (self.client_connection.origin.at, "clientConnectionConfig", self.client_connection.parameters.is_some()),
        ] {
            if given {
                problems.no_effect(at, origin.key(key), "connections between nodes have their own keepalive");
            }
        }
    }
}

impl Global {
    fn not_served(&self, problems: &mut Problems) {
        self.tls.without_effect(problems);
        if *self.pprof.port != 0 {
            no_effect(problems, &self.pprof.port, &self.pprof.origin, "port", "there are no profiles over HTTP");
        }
        if let Some(metrics) = &self.metrics {
            metrics.without_effect(problems);
        }
    }
}

impl RootTls {
    fn without_effect(&self, problems: &mut Problems) {
        for cluster in self.remote_clusters.values() {
            problems.no_effect(cluster.origin.at, cluster.origin.path.clone(), "other clusters are not served");
        }
        let worker = &self.system_worker;
        let certificate = [&worker.cert_file, &worker.cert_data].into_iter().any(|item| item.is_given());
        if certificate || worker.client.is_on() {
            let why = "the server's own workers need no frontend";
            problems.no_effect(worker.origin.at, worker.origin.path.clone(), why);
        }
    }
}

impl Metrics {
    fn without_effect(&self, problems: &mut Problems) {
        if let Some(statsd) = &self.statsd {
            let why = "metrics are only served to Prometheus";
            problems.no_effect(statsd.origin.at, statsd.origin.path.clone(), why);
        }
    }
}
