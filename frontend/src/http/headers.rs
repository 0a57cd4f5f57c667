//! Maps HTTP request headers to gRPC metadata.

use http::{HeaderMap, HeaderName, HeaderValue, Request, header};
use perdure_auth::fits;
use tonic::Status;

use crate::{access::RemoteClient, client_version::SERVER_VERSION};

/// The default client name.
const CLIENT: &str = "temporal-server-http";

const CLIENT_NAME: &str = "client-name";
const CLIENT_VERSION: &str = "client-version";

/// Headers that are passed on as they are, beside those that a configuration names.
const PASSED: [&str; 6] =
    ["authorization", "authorization-extras", CLIENT_NAME, CLIENT_VERSION, "grpc-timeout", "traceparent"];

/// Standard HTTP headers. They get the [`GATEWAY`] prefix, so that none is mistaken for a gRPC header.
const OF_HTTP: [&str; 24] = [
    "accept",
    "accept-charset",
    "accept-language",
    "accept-ranges",
    "authorization",
    "cache-control",
    "content-type",
    "cookie",
    "date",
    "expect",
    "from",
    "host",
    "if-match",
    "if-modified-since",
    "if-none-match",
    "if-schedule-tag-match",
    "if-unmodified-since",
    "max-forwards",
    "origin",
    "pragma",
    "referer",
    "user-agent",
    "via",
    "warning",
];

const GATEWAY: &str = "grpcgateway-";

/// Headers with this prefix are forwarded without it.
const METADATA: &str = "grpc-metadata-";

static FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
static FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");

/// True if a browser marks the request as cross-site (CSRF). Such a request could use the user's client certificate, or
/// reach a local server that has no authorization.
pub(super) fn is_cross_site(headers: &HeaderMap) -> bool {
    headers.get("sec-fetch-site").is_some_and(|site| site == "cross-site")
}

/// Rejects a request whose host is not in `allowed`.
pub(super) fn check_host<B>(request: &Request<B>, allowed: &[String]) -> Result<(), Status> {
    // HTTP/2 carries the host in the URI.
    let host = request.uri().authority().map(|authority| authority.as_str());
    let given = || request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    let host = host.or_else(given).unwrap_or_default();
    if allowed.iter().any(|pattern| fits(pattern, host)) {
        return Ok(());
    }
    Err(Status::permission_denied("frontend.httpAllowedHosts does not allow the requested host"))
}

/// Headers that a configuration passes on: names, or `prefix*`.
#[derive(Debug, Default)]
pub(super) struct ForwardedHeaders(Vec<String>);

impl ForwardedHeaders {
    pub(super) fn new(names: &[String]) -> Self {
        Self(names.iter().map(|name| name.to_ascii_lowercase()).collect())
    }

    /// The metadata of a call with these headers.
    pub(super) fn metadata(&self, headers: &HeaderMap, peer: &RemoteClient) -> HeaderMap {
        let mut metadata = HeaderMap::with_capacity(headers.len() + 4);
        for (name, value) in headers {
            if PASSED.contains(&name.as_str()) || self.names(name.as_str()) {
                metadata.append(name.clone(), value.clone());
            }
            let renamed = match name.as_str().strip_prefix(METADATA) {
                Some(rest) => HeaderName::from_bytes(rest.as_bytes()).ok(),
                None if OF_HTTP.contains(&name.as_str()) => HeaderName::try_from(format!("{GATEWAY}{name}")).ok(),
                None => None,
            };
            if let Some(renamed) = renamed {
                metadata.append(renamed, value.clone());
            }
        }
        let host = headers.get(&FORWARDED_HOST).or_else(|| headers.get(header::HOST));
        if let Some(host) = host {
            metadata.insert(&FORWARDED_HOST, host.clone());
        }
        let before = headers.get_all(&FORWARDED_FOR).iter().filter_map(|value| value.to_str().ok().map(str::to_owned));
        let hops: Vec<String> = before.chain(peer.address.map(|address| address.to_string())).collect();
        if let Ok(hops) = HeaderValue::try_from(hops.join(", ")) {
            metadata.insert(&FORWARDED_FOR, hops);
        }
        for (name, usual) in [(CLIENT_NAME, CLIENT), (CLIENT_VERSION, SERVER_VERSION)] {
            metadata.entry(name).or_insert(HeaderValue::from_static(usual));
        }
        metadata
    }

    fn names(&self, name: &str) -> bool {
        self.0.iter().any(|forwarded| match forwarded.strip_suffix('*') {
            Some(prefix) => name.starts_with(prefix),
            None => name == forwarded,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn services_see_what_is_theirs() {
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("authorization", "Bearer token"),
            ("accept", "a/b"),
            ("host", "here:1"),
            ("x-forwarded-for", "1.2.3.4"),
            ("x-mine", "yes"),
            ("x-team-name", "blue"),
            ("x-other", "no"),
            ("grpc-metadata-temporal-namespace", "default"),
        ] {
            headers.insert(name, HeaderValue::from_static(value));
        }
        let peer = RemoteClient { address: Some([5, 6, 7, 8].into()), ..RemoteClient::default() };
        let seen = ForwardedHeaders::new(&["X-Mine".to_owned(), "X-Team-*".to_owned()]).metadata(&headers, &peer);
        let seen: BTreeMap<&str, &str> =
            seen.iter().map(|(name, value)| (name.as_str(), value.to_str().unwrap())).collect();
        let expected = [
            ("authorization", "Bearer token"),
            ("client-name", CLIENT),
            ("client-version", SERVER_VERSION),
            ("grpcgateway-accept", "a/b"),
            ("grpcgateway-authorization", "Bearer token"),
            ("grpcgateway-host", "here:1"),
            ("temporal-namespace", "default"),
            ("x-forwarded-for", "1.2.3.4, 5.6.7.8"),
            ("x-forwarded-host", "here:1"),
            ("x-mine", "yes"),
            ("x-team-name", "blue"),
        ];
        assert_eq!(seen, BTreeMap::from(expected));
    }
}
