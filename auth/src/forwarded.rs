//! Which request headers the external authorizer gets.

use perdure_config::static_config::ExternalAuthorizer;

use crate::fits;

/// Headers that are sent only if the configuration names them exactly.
const WITHHELD: &[&str] = &[
    // Credentials, with which the service or a reader of its decision log could act as the caller. The HTTP API
    // repeats them with the prefix `grpcgateway-`.
    "*authorization*",
    "*cookie",
    // Identities that a policy may take as verified, although here the client writes them.
    "temporal-principal-*",
    "x-forwarded-client-cert",
    // Values that differ from call to call, so that no answer could be reused.
    "grpc-timeout",
    "grpc-previous-rpc-attempts",
    "content-length",
    "grpcgateway-date",
    "traceparent",
    "tracestate",
    "baggage",
    "b3",
    "x-b3-*",
    "uber-trace-id",
    "sentry-trace",
    "x-amzn-trace-id",
    "x-cloud-trace-context",
    "x-datadog-*",
    "x-envoy-expected-rq-timeout-ms",
    "x-request-id",
    // Binary metadata, which is mostly trace context too.
    "*-bin",
];

/// Selects headers by their names in lower case.
#[derive(Debug)]
pub(crate) struct HeaderSelector {
    patterns: Vec<String>,
    /// Further headers that carry credentials.
    pub(crate) credentials: Vec<String>,
}

impl HeaderSelector {
    pub(crate) fn new(config: &ExternalAuthorizer) -> Self {
        let configured = config.headers().map(|headers| headers.iter().map(|header| header.to_lowercase()).collect());
        Self { patterns: configured.unwrap_or_else(|| vec!["*".to_owned()]), credentials: Vec::new() }
    }

    pub(crate) fn includes(&self, name: &str) -> bool {
        if self.patterns.iter().any(|pattern| pattern == name) {
            return true;
        }
        self.patterns.iter().any(|pattern| fits(pattern, name))
            && !WITHHELD.iter().any(|pattern| fits(pattern, name))
            && !self.credentials.iter().any(|header| header == name.trim_start_matches("grpcgateway-"))
    }
}
