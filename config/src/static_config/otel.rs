//! `otel`: OpenTelemetry export of traces and metrics.

use std::time::Duration;

use super::{
    read::{Item, section},
    scalar::choice,
    stores::Texts,
};
use crate::problem::Problems;

section! {
    /// OpenTelemetry export of traces and metrics.
    pub struct Otel {
        /// Connections that exporters may share.
        "connections" connections: Vec<NamedConnection>,
        /// The exporters.
        "exporters" exporters: Vec<Exporter>,
    }
}

section! {
    /// A connection that exporters may share.
    pub struct NamedConnection {
        /// Its protocol.
        "kind" kind: Item<Option<Protocol>>,
        /// Its name.
        "metadata" metadata: Metadata,
        /// Its connection settings.
        "spec" spec: Connection,
    }
}

section! {
    /// Exports one signal to one destination.
    pub struct Exporter {
        /// Its signal, data model and protocol.
        "kind" kind: ExporterKind,
        /// Its name.
        "metadata" metadata: Metadata,
        /// Its destination.
        "spec" spec: ExporterSpec,
    }
}

section! {
    /// A name with labels.
    pub struct Metadata {
        /// The name.
        "name" name: Item<String>,
        /// Labels.
        "labels" labels: Texts,
    }
}

section! {
    /// An exporter's signal, data model and protocol.
    pub struct ExporterKind {
        /// The signal.
        "signal" signal: Item<Option<Signal>>,
        /// The data model.
        "model" model: Item<Option<Model>>,
        /// The protocol.
        "protocol" protocol: Item<Option<Protocol>>,
    }
}

section! {
    /// An exporter's destination: a shared or a dedicated connection.
    pub struct ExporterSpec {
        /// Name of a shared connection.
        "connection_name" connection_name: Item<String>,
        /// A dedicated connection.
        "connection" connection: Connection,
        /// Headers of every request.
        "headers" headers: Texts,
        /// How long a request may take.
        "timeout" timeout: Item<Duration> = Duration::from_secs(10),
        /// The retry policy.
        "retry" retry: Retry,
    }
}

section! {
    /// A gRPC connection.
    pub struct Connection {
        /// `host:port`.
        "endpoint" endpoint: Item<String>,
        /// Whether to wait for it.
        "block" block: Item<bool>,
        /// Without TLS.
        "insecure" insecure: Item<bool>,
        /// The `:authority` header.
        "authority" authority: Item<String>,
        /// The user agent.
        "user_agent" user_agent: Item<String>,
        /// The read buffer size, in bytes.
        "read_buffer_size" read_buffer_size: Item<u32> = 32_768,
        /// The write buffer size, in bytes.
        "write_buffer_size" write_buffer_size: Item<u32> = 32_768,
        /// Connection timeout and backoff.
        "connect_params" connect_params: ConnectParams,
    }
}

section! {
    /// Connection timeout and backoff.
    pub struct ConnectParams {
        /// The minimum timeout of a connection attempt.
        "min_connect_timeout" min_connect_timeout: Item<Duration> = Duration::from_secs(10),
        /// The backoff between attempts.
        "backoff" backoff: Backoff,
    }
}

section! {
    /// The backoff between connection attempts.
    pub struct Backoff {
        /// The delay after the first attempt.
        "base_delay" base_delay: Item<Duration> = Duration::from_secs(1),
        /// The factor by which the delay grows.
        "multiplier" multiplier: Item<f64> = 1.6,
        /// The fraction of the delay that is randomized.
        "jitter" jitter: Item<f64> = 0.2,
        /// The maximum delay.
        "max_delay" max_delay: Item<Duration> = Duration::from_secs(120),
    }
}

section! {
    /// The retry policy of failed requests.
    pub struct Retry {
        /// Whether failed requests are retried.
        "enabled" enabled: Item<bool> = true,
        /// The delay before the first retry.
        "initial_interval" initial_interval: Item<Duration> = Duration::from_secs(5),
        /// The maximum delay between retries.
        "max_interval" max_interval: Item<Duration> = Duration::from_secs(30),
        /// The maximum total time spent on retries.
        "max_elapsed_time" max_elapsed_time: Item<Duration> = Duration::from_secs(60),
    }
}

choice! {
    /// An OpenTelemetry signal.
    pub enum Signal, any case: false {
        /// Traces.
        Traces = "traces",
        /// Traces.
        Trace = "trace",
        /// Metrics.
        Metrics = "metrics",
        /// Metrics.
        Metric = "metric",
    }
}

choice! {
    /// The data model of an export.
    pub enum Model, any case: false {
        /// OTLP.
        Otlp = "otlp",
    }
}

choice! {
    /// The transport protocol.
    pub enum Protocol, any case: false {
        /// gRPC.
        Grpc = "grpc",
    }
}

impl Otel {
    pub(super) fn check(&self, problems: &mut Problems) {
        let mut names: Vec<&str> = Vec::new();
        for connection in &self.connections {
            let origin = &connection.origin;
            if connection.kind.is_none() && !connection.kind.is_refused() {
                problems.missing(connection.kind.place(origin), origin.key("kind"), "grpc");
            }
            let name = connection.metadata.name.as_str();
            if !name.is_empty() && names.contains(&name) {
                problems.contradiction(
                    connection.metadata.name.place(origin),
                    format!("{}.metadata.name is already used by another connection; write a unique name", origin.path),
                );
            }
            names.push(name);
        }
        for exporter in &self.exporters {
            exporter.check(&names, problems);
        }
    }
}

impl Exporter {
    fn check(&self, names: &[&str], problems: &mut Problems) {
        let kind = &self.kind;
        let section = if kind.origin.path.is_empty() { &self.origin } else { &kind.origin };
        for (key, missing, at, write) in [
            ("signal", kind.signal.is_none() && !kind.signal.is_refused(), kind.signal.at, "traces or metrics"),
            ("model", kind.model.is_none() && !kind.model.is_refused(), kind.model.at, "otlp"),
            ("protocol", kind.protocol.is_none() && !kind.protocol.is_refused(), kind.protocol.at, "grpc"),
        ] {
            if missing {
                problems.missing(at.unwrap_or(section.at), format!("{}.kind.{key}", self.origin.path), write);
            }
        }
        let name = &self.spec.connection_name;
        if name.is_given() && !names.contains(&name.as_str()) {
            problems.contradiction(
                name.place(&self.spec.origin),
                format!(
                    "{} names {:?}, which is not in otel.connections; write its metadata.name",
                    self.spec.origin.key("connection_name"),
                    name.value
                ),
            );
        }
    }
}
