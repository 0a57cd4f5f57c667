//! Frontend settings that apply to all namespaces. Per-namespace limits are in [`crate::Limits`].

use std::time::Duration;

use crate::settings;

const SECOND: Duration = Duration::from_secs(1);

settings! {
    /// A frontend's admission control and response limits.
    pub struct FrontendSettings {
        /// Requests per second that one frontend serves, across all namespaces.
        rps: usize = 2400, "frontend.rps" (Global, Positive);
        /// Burst size, as a multiple of `rps`.
        burst_ratio: f64 = 2.0;
        /// Maximum length of a namespace name, in bytes. Duplicates the id length limit, because the name is checked
        /// before the namespace's limits are known.
        namespace_name_length_max: usize = 1000;
        /// Maximum length of an error message, in bytes. Longer messages are truncated.
        error_message_length_max: usize = 4000, "system.maxServiceErrorMessageLength" (Global, Positive);
        /// Memory budget for requests in flight, in bytes. Requests beyond it fail with `RESOURCE_EXHAUSTED`.
        request_bytes_max: usize = 256 * 1024 * 1024;
        /// Host names, including the port, that HTTP API requests may be addressed to. `*` matches any text.
        http_allowed_hosts: Vec<String> = vec!["*".to_owned()], "frontend.httpAllowedHosts" (Global, Any);
        /// Keepalive and lifetime of client connections.
        connections: ConnectionSettings = ConnectionSettings::default();
    }
}

settings! {
    /// Keepalive and lifetime of client connections. A connection uses the values in effect when it was accepted.
    pub struct ConnectionSettings {
        /// Connection age, with 10% jitter, at which a client is asked to reconnect, so that load spreads to new nodes.
        age_max: Duration = SECOND * 300, "frontend.keepAliveMaxConnectionAge" (Global, Positive);
        /// Grace period for calls in flight, including long polls, after a connection reaches its maximum age.
        age_grace: Duration = SECOND * 70, "frontend.keepAliveMaxConnectionAgeGrace" (Global, Positive);
        /// Time without a call after which a client connection is closed.
        idle_max: Duration = SECOND * 120, "frontend.keepAliveMaxConnectionIdle" (Global, Positive);
        /// Time without traffic after which the server sends a client a keepalive ping.
        ping_interval: Duration = SECOND * 60, "frontend.keepAliveTime" (Global, Positive);
        /// How long the server waits for the response to a keepalive ping.
        ping_timeout: Duration = SECOND * 10, "frontend.keepAliveTimeout" (Global, Positive);
    }
}
