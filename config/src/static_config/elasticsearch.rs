//! `elasticsearch`: a store for visibility.

use std::time::Duration;

use super::{
    read::{Item, section},
    scalar::choice,
    stores::{StoreTls, Texts},
};
use crate::problem::{Cause, Problems};

section! {
    /// Elasticsearch or OpenSearch, for visibility.
    pub struct Elasticsearch {
        /// The server version. Informational only.
        "version" version: Item<String>,
        /// Address.
        "url" url: Url,
        /// Addresses in place of `url`.
        "urls" urls: Vec<Url>,
        /// User.
        "username" username: Item<String>,
        /// The user's password.
        "password" password: Item<String>,
        /// Index names by purpose: `visibility`, `secondary_visibility`.
        "indices" indices: Texts,
        /// The client's log level.
        "logLevel" log_level: Item<Option<ClientLogLevel>> = Some(ClientLogLevel::Error),
        /// AWS request signing.
        "aws-request-signing" aws_request_signing: AwsRequestSigning,
        /// How often idle connections are closed; 0 never. Less than 15s counts as 15s.
        "closeIdleConnectionsInterval" close_idle_connections_interval: Item<Duration>,
        /// Whether the client discovers other nodes.
        "enableSniff" enable_sniff: Item<bool>,
        /// Whether the client checks the nodes' health.
        "enableHealthcheck" enable_healthcheck: Item<bool>,
        /// Whether requests are sent uncompressed.
        "disableGzip" disable_gzip: Item<bool>,
        /// TLS of the connections.
        "tls" tls: Option<StoreTls>,
    }
}

section! {
    /// An address in parts.
    pub struct Url {
        /// The scheme.
        "scheme" scheme: Item<Option<Scheme>>,
        /// `host:port`.
        "host" host: Item<String>,
        /// The path.
        "path" path: Item<String>,
        /// The query string, without `?`.
        "rawquery" raw_query: Item<String>,
    }
}

section! {
    /// AWS request signing.
    pub struct AwsRequestSigning {
        /// Whether to sign.
        "enabled" enabled: Item<bool>,
        /// Region; `AWS_REGION` when empty.
        "region" region: Item<String>,
        /// Where credentials come from.
        "credentialProvider" credential_provider: Item<Option<CredentialProvider>>,
        /// Credentials of the provider `static`.
        "static" static_credentials: StaticCredentials,
    }
}

section! {
    /// Credentials.
    pub struct StaticCredentials {
        /// The access key id.
        "accessKeyID" access_key_id: Item<String>,
        /// The secret access key.
        "secretAccessKey" secret_access_key: Item<String>,
        /// Token of temporary credentials.
        "token" token: Item<String>,
    }
}

choice! {
    /// The scheme of a URL.
    pub enum Scheme, any case: true {
        /// Plaintext.
        Http = "http",
        /// With TLS.
        Https = "https",
    }
}

choice! {
    /// The log level of the Elasticsearch client.
    pub enum ClientLogLevel, any case: false {
        /// Every request.
        Trace = "trace",
        /// Informational messages.
        Info = "info",
        /// Errors.
        Error = "error",
    }
}

choice! {
    /// Where credentials come from.
    pub enum CredentialProvider, any case: true {
        /// From this file.
        Static = "static",
        /// From environment variables.
        Environment = "environment",
        /// From the AWS SDK's default credential chain.
        AwsSdkDefault = "aws-sdk-default",
    }
}

/// The key of the visibility index in `indices`.
pub const VISIBILITY_INDEX: &str = "visibility";
/// The key of a secondary index, which is written alongside the first.
pub const SECONDARY_INDEX: &str = "secondary_visibility";

impl Elasticsearch {
    pub(super) fn check(&self, problems: &mut Problems) {
        if self.origin.refused {
            return;
        }
        let path = &self.origin.path;
        if self.urls.is_empty() {
            self.url.check(&self.origin, problems);
        }
        for url in &self.urls {
            url.check(&self.origin, problems);
        }
        match self.indices.get(VISIBILITY_INDEX) {
            Some(index) if index.is_given() => {}
            index => {
                let at = index.and_then(|index| index.at).unwrap_or(self.origin.at);
                problems.missing(at, format!("{path}.indices.{VISIBILITY_INDEX}"), "the name of the index");
            }
        }
        for (name, index) in &self.indices {
            if name != VISIBILITY_INDEX && name != SECONDARY_INDEX {
                problems.doubt(
                    index.place(&self.origin),
                    format!(
                        "{path}.indices.{name} has no effect: the indices are {VISIBILITY_INDEX} and {SECONDARY_INDEX}"
                    ),
                );
            }
        }
        let signing = &self.aws_request_signing;
        if *signing.enabled && signing.credential_provider.is_none() && !signing.credential_provider.is_refused() {
            problems.missing(
                signing.credential_provider.place(&signing.origin),
                signing.origin.key("credentialProvider"),
                "static, environment or aws-sdk-default",
            );
        }
        if *signing.enabled && *signing.credential_provider == Some(CredentialProvider::Static) {
            let given = &signing.static_credentials;
            let at = if given.origin.path.is_empty() { signing.origin.at } else { given.origin.at };
            for (key, item) in [("accessKeyID", &given.access_key_id), ("secretAccessKey", &given.secret_access_key)] {
                if !item.is_given() && !item.is_refused() {
                    let key = format!("{}.static.{key}", signing.origin.path);
                    problems.missing(item.at.unwrap_or(at), key, "it, or another credentialProvider");
                }
            }
        }
        if let Some(tls) = &self.tls {
            tls.check(problems);
        }
    }

    /// Reports the settings that are unsupported or have no effect.
    pub(super) fn not_served(&self, problems: &mut Problems) {
        let signing = &self.aws_request_signing;
        if *signing.enabled && *signing.credential_provider == Some(CredentialProvider::AwsSdkDefault) {
            let key = signing.origin.key("credentialProvider");
            let why =
                format!("{key} is aws-sdk-default, which this release does not serve; write static or environment");
            problems.add(signing.credential_provider.place(&signing.origin), Cause::NotServed(why));
        }
        if *self.enable_sniff {
            let why = "requests go to the addresses that are written here";
            problems.no_effect(self.enable_sniff.place(&self.origin), self.origin.key("enableSniff"), why);
        }
    }
}

impl Url {
    fn check(&self, store: &super::read::Origin, problems: &mut Problems) {
        let origin = if self.origin.path.is_empty() { store } else { &self.origin };
        let path = if self.origin.path.is_empty() { store.key("url") } else { self.origin.path.clone() };
        if !self.host.is_given() && !self.host.is_refused() {
            problems.missing(self.host.place(origin), format!("{path}.host"), "host:port of Elasticsearch");
        }
        if self.scheme.is_none() && !self.scheme.is_refused() {
            problems.missing(self.scheme.place(origin), format!("{path}.scheme"), "http or https");
        }
    }
}
