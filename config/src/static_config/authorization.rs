//! `global.authorization`: authentication and authorization of callers.

use std::time::Duration;

use super::{
    read::{Entries, Item, section},
    scalar::choice,
    tls::{ClientTls, ServerTls},
};
use crate::problem::{Cause, Problems};

section! {
    /// Authentication and authorization of callers.
    pub struct Authorization {
        /// The authorizer. Without one, every call is allowed.
        "authorizer" authorizer: Item<Option<Provider>>,
        /// The claim mapper, which derives a caller's roles. Without one, every caller has all permissions.
        "claimMapper" claim_mapper: Item<Option<Provider>>,
        /// The keys that verify tokens.
        "jwtKeyProvider" jwt_key_provider: JwtKeyProvider,
        /// The token claim that lists permissions. A nested claim is written `outer.inner`.
        "permissionsClaimName" permissions_claim_name: Item<String> = "permissions".to_owned(),
        /// A regular expression that parses a permission, with the groups `namespace` and `role`.
        "permissionsRegex" permissions_regex: Item<String>,
        /// The header that carries the token.
        "authHeaderName" auth_header_name: Item<String> = "authorization".to_owned(),
        /// The header that carries extra data for a claim mapper.
        "authExtraHeaderName" auth_extra_header_name: Item<String> = "authorization-extras".to_owned(),
        /// Audience that a token must have.
        "audience" audience: Item<String>,
        /// Tokens of calls to other clusters.
        "remoteClusterAuth" remote_cluster_auth: RemoteClusterAuth,
        /// The claim that identifies the caller. Temporal has neither this key nor those below.
        "subjectClaimName" subject_claim_name: Item<String> = "sub".to_owned(),
        /// Claim that lists the caller's groups.
        "groupsClaimName" groups_claim_name: Item<String> = "groups".to_owned(),
        /// Permissions (`namespace:role`) by group.
        "groupPermissions" group_permissions: Entries<Vec<Item<String>>>,
        /// The rules file of `authorizer: rules`.
        "rulesFile" rules_file: Item<String>,
        /// The service that `authorizer: external` calls.
        "external" external: ExternalAuthorizer,
    }
    added {
        /// The `iss` claim that a token must have; empty accepts any.
        "issuer" issuer, with_issuer: Item<String>,
    }
}

section! {
    /// An external authorizer that implements `envoy.service.auth.v3.Authorization`.
    pub struct ExternalAuthorizer {
        /// `http://host:port` or `https://host:port`.
        "address" address: Item<String>,
        /// The timeout of a decision. A call that times out is denied.
        "timeout" timeout: Item<Duration> = Duration::from_millis(200),
        /// How long a decision is cached for the same caller, address, headers, API and namespace. 0 disables the
        /// cache.
        "cacheFor" cache_for: Item<Duration> = Duration::from_secs(5),
    }
    added {
        /// Request headers that the service gets: names, or patterns with `*`. `None` is `*`. Patterns do not match
        /// credentials, nor headers that differ from call to call.
        "headers" headers, with_headers: Option<Vec<Item<String>>>,
        /// TLS towards an `https://` address.
        "tls" tls, with_tls: ExternalTls,
    }
}

section! {
    /// TLS towards an external authorizer. Certificates and keys are files of PEM text, or that text in base64.
    #[non_exhaustive]
    pub struct ExternalTls {
        /// Name that the service's certificate must have; without it, the host of the address.
        "serverName" server_name: Item<String>,
        /// Files of the CAs that the service's certificate is checked with; without any, the system's CAs.
        "rootCaFiles" root_ca_files: Vec<Item<String>>,
        /// The CAs, in base64.
        "rootCaData" root_ca_data: Vec<Item<String>>,
        /// File of the client certificate.
        "certFile" cert_file: Item<String>,
        /// File of the client key.
        "keyFile" key_file: Item<String>,
        /// The client certificate, in base64.
        "certData" cert_data: Item<String>,
        /// The client key, in base64.
        "keyData" key_data: Item<String>,
    }
}

impl ExternalTls {
    /// Converts to `global.tls` sections: how the service is verified, and the client certificate presented to it.
    pub fn sections(&self) -> (ClientTls, ServerTls) {
        let Self { origin, server_name, root_ca_files, root_ca_data, cert_file, key_file, cert_data, key_data } =
            self.clone();
        let client = ClientTls {
            origin: origin.clone(),
            server_name,
            root_ca_files,
            root_ca_data,
            force_tls: true.into(),
            ..ClientTls::default()
        };
        (client, ServerTls { origin, cert_file, key_file, cert_data, key_data, ..ServerTls::default() })
    }

    fn is_given(&self) -> bool {
        let single = [&self.server_name, &self.cert_file, &self.key_file, &self.cert_data, &self.key_data];
        single.into_iter().chain(&self.root_ca_files).chain(&self.root_ca_data).any(Item::is_given)
    }
}

impl ExternalAuthorizer {
    fn check(&self, problems: &mut Problems) {
        let tls = self.tls();
        let (client, shown) = tls.sections();
        client.check(problems);
        shown.check(problems);
        if tls.is_given() && self.address.starts_with("http://") {
            problems.contradiction(
                self.address.place(&self.origin),
                format!("{} needs an address that begins with https://", self.origin.key("tls")),
            );
        }
        let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_.*".contains(letter);
        for header in self.headers().iter().flatten().filter(|header| !header.chars().all(is_allowed)) {
            problems.add(
                header.place(&self.origin),
                Cause::Value {
                    key: self.origin.key("headers"),
                    takes: "names of headers, in which * stands for any text".to_owned(),
                    given: format!("{:?}", header.value),
                },
            );
        }
    }
}

section! {
    /// The keys that verify tokens.
    pub struct JwtKeyProvider {
        /// URIs of the key sets (JWKS): `https://`, `http://` or `file://`.
        "keySourceURIs" key_source_uris: Vec<Item<String>>,
        /// How often they are reloaded. 0 is never.
        "refreshInterval" refresh_interval: Item<Duration>,
    }
}

section! {
    /// Tokens of calls to other clusters.
    pub struct RemoteClusterAuth {
        /// Whether a call without one fails.
        "require" require: Item<bool>,
    }
}

choice! {
    /// The built-in authorizers and claim mappers.
    pub enum Provider, any case: true {
        /// Roles in JSON web tokens.
        Default = "default",
        /// Rules in a file. Valid only as an authorizer.
        Rules = "rules",
        /// An external service. Valid only as an authorizer.
        External = "external",
    }
}

/// The valid schemes of a key source.
const SCHEMES: [&str; 3] = ["https://", "http://", "file://"];

impl Authorization {
    pub(super) fn check(&self, problems: &mut Problems) {
        let path = &self.origin.path;
        let sources = &self.jwt_key_provider.key_source_uris;
        for source in sources.iter().filter(|source| source.is_given()) {
            if !SCHEMES.iter().any(|scheme| source.starts_with(scheme)) {
                problems.add(
                    source.place(&self.jwt_key_provider.origin),
                    Cause::Value {
                        key: self.jwt_key_provider.origin.key("keySourceURIs"),
                        takes: format!("addresses that begin with {}", SCHEMES.join(", ")),
                        given: format!("{:?}", source.value),
                    },
                );
            }
        }
        self.check_authorizer(problems);
        let issuer = self.issuer();
        if issuer.is_given() && self.claim_mapper.is_none() && !self.claim_mapper.is_refused() {
            let text = format!("{path}.issuer has no effect without claimMapper: default");
            problems.doubt(issuer.place(&self.origin), text);
        }
        if self.authorizer.is_none() && self.claim_mapper.is_some() && !self.authorizer.is_refused() {
            problems.doubt(
                self.claim_mapper.place(&self.origin),
                format!("{path}.claimMapper protects nothing without authorizer: default"),
            );
        }
        if self.claim_mapper.is_some() && !sources.iter().any(|source| source.is_given()) {
            problems.doubt(
                self.claim_mapper.place(&self.origin),
                format!("{path}.claimMapper rejects every token without jwtKeyProvider.keySourceURIs"),
            );
        }
    }

    /// Checks the keys that the selected authorizer requires.
    fn check_authorizer(&self, problems: &mut Problems) {
        let path = &self.origin.path;
        if let Some(mapper @ (Provider::Rules | Provider::External)) = *self.claim_mapper {
            let name = if mapper == Provider::Rules { "rules" } else { "external" };
            problems.contradiction(
                self.claim_mapper.place(&self.origin),
                format!("{path}.claimMapper takes default; {name} is an authorizer"),
            );
        }
        if *self.authorizer == Some(Provider::Rules) {
            self.rules_file.require(&self.origin, "rulesFile", "the path of the rules", problems);
        } else if self.rules_file.is_given() {
            problems.doubt(
                self.rules_file.place(&self.origin),
                format!("{path}.rulesFile has no effect without authorizer: rules"),
            );
        }
        let external = &self.external;
        if *self.authorizer == Some(Provider::External) {
            external.address.require(&self.origin, "external.address", "http://host:port of the service", problems);
            if external.address.is_given() && !SCHEMES[..2].iter().any(|scheme| external.address.starts_with(scheme)) {
                problems.add(
                    external.address.place(&external.origin),
                    Cause::Value {
                        key: external.origin.key("address"),
                        takes: "http://host:port or https://host:port".to_owned(),
                        given: format!("{:?}", external.address.value),
                    },
                );
            }
            external.check(problems);
        } else if external.address.is_given() || external.tls().is_given() || external.headers().is_some() {
            problems.doubt(
                external.address.place(&external.origin),
                format!("{} has no effect without authorizer: external", external.origin.path),
            );
        }
    }
}
