//! Options of a development server, as plain values for embedding programs.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
};

use perdure_config::Assignment;
use perdure_proto::api::enums::IndexedValueType;

/// The namespace that always exists.
pub(crate) const DEFAULT_NAMESPACE: &str = "default";

/// The default port of the gRPC service.
pub(crate) const DEFAULT_PORT: u16 = 7233;

/// The console's default port is the gRPC port plus this offset, as in Temporal.
pub(crate) const CONSOLE_PORT_DISTANCE: u16 = 1000;

/// Options of a time-skipping test server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeSkipping {
    /// If true, time passes normally until a client unlocks time skipping.
    pub locked: bool,
    /// If true, namespaces are created on first use.
    pub any_namespace: bool,
}

/// What a development server serves in addition to gRPC; by default nothing. Port 0 picks a free one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DevPorts {
    /// Address of the HTTP API.
    pub http: Option<SocketAddr>,
    /// Address of the web console.
    pub console: Option<SocketAddr>,
    /// URL of the console's default codec server. Each browser can override it.
    pub codec: Option<String>,
}

/// Options of `perdure server start-dev`. The default matches the command without flags.
#[derive(Clone, Debug, PartialEq)]
pub struct StartDevOptions {
    /// Address of the gRPC service. Port 0 picks a free one.
    pub frontend: SocketAddr,
    /// Namespaces to create at startup, without duplicates. `default` is the first.
    pub namespaces: Vec<String>,
    /// Database file; without one nothing outlives the process.
    pub database: Option<PathBuf>,
    /// SQLite pragmas, in the order given. Names are identifiers; values hold no `;`.
    pub sqlite_pragmas: Vec<(String, String)>,
    /// Search attributes to register in each of the namespaces, each name once.
    pub search_attributes: Vec<(String, IndexedValueType)>,
    /// Dynamic configuration.
    pub dynamic_config: DynamicConfigOptions,
    /// Address of the Prometheus endpoint. Port 0 picks a free one.
    pub metrics: SocketAddr,
    /// Log level and format.
    pub log: LogOptions,
    /// Print the effective configuration to stderr before starting.
    pub print_config: bool,
    /// Flags that were given and have no effect, for a line in the log.
    pub without_effect: Vec<&'static str>,
}

/// Where dynamic configuration comes from besides the built-in defaults.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DynamicConfigOptions {
    /// A file in Temporal's format, reloaded when it changes.
    pub file: Option<PathBuf>,
    /// Values that override the file.
    pub values: Vec<Assignment>,
}

/// Level and format of the log on stderr.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogOptions {
    /// The minimum level.
    pub level: LogLevel,
    /// The line format.
    pub format: LogFormat,
}

/// The minimum level that is logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum LogLevel {
    /// Everything.
    Debug,
    /// Normal operation.
    Info,
    /// What an operator should look at.
    Warn,
    /// Failures.
    Error,
    /// Nothing.
    Never,
}

/// The format of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Plain text.
    Text,
    /// One JSON object a line.
    Json,
    /// Text with colours when stderr is a terminal.
    Pretty,
}

impl Default for StartDevOptions {
    fn default() -> Self {
        let ip = IpAddr::V4(Ipv4Addr::LOCALHOST);
        Self {
            frontend: SocketAddr::new(ip, DEFAULT_PORT),
            namespaces: vec![DEFAULT_NAMESPACE.to_owned()],
            database: None,
            sqlite_pragmas: Vec::new(),
            search_attributes: Vec::new(),
            dynamic_config: DynamicConfigOptions::default(),
            metrics: SocketAddr::new(ip, 0),
            log: LogOptions { level: LogLevel::Warn, format: LogFormat::Text },
            print_config: false,
            without_effect: Vec::new(),
        }
    }
}
