//! The library behind the `perdure` binary: command line, wiring and the embedding API.
//!
//! [`start`] runs a server from a static configuration, and [`start_dev`] runs a development server from
//! [`StartDevOptions`]. [`cli::parse`] builds the options of both from a command line. [`config_check`] validates
//! configuration files.
//!
//! To add actors, implement [`DurableActor`] and name the types in [`main!`].
//!
//! To embed a server, start a [`Node`] from [`NodeOptions`], or a [`ConfiguredNode`] from a static configuration.

mod actors;
mod archives;
pub mod auth;
mod bind;
pub mod chaos;
pub mod cli;
pub mod cluster;
pub mod config_check;
mod config_flags;
mod config_keys;
mod config_source;
mod configured;
pub mod database;
mod default_namespace;
pub mod dynamic;
mod error;
mod files;
mod http_port;
mod internode;
pub mod limits;
pub mod listen;
pub mod logging;
pub mod metrics;
mod node;
mod notify;
pub mod operator;
mod options;
mod probes;
pub mod program;
pub mod report;
mod services;
pub mod signals;
pub mod simulate;
mod start;
mod start_dev;
mod start_flags;
mod stores;
mod terminal;
mod time_zones;
pub mod traces;

pub use actors::Actors;
pub use config_source::{ConfigSource, LoadedConfig};
pub use configured::ConfiguredNode;
pub use error::StartError;
pub use node::{Node, NodeOptions};
pub use options::{DevPorts, DynamicConfigOptions, LogFormat, LogLevel, LogOptions, StartDevOptions, TimeSkipping};
pub use perdure_execution::{
    Env,
    archetype::{Actor, Decision, Registry, Unregistered},
    durable::{Context, DurableActor, EffectOptions, Harness, Outcome, PendingEffect, WorkflowEvent},
};
pub use perdure_kernel::{ErrorKind, ServiceError, ServiceResult, Timestamp};
pub use perdure_membership::{Service, Services};
pub use perdure_proto::api::enums::WorkflowExecutionStatus;
pub use services::Frontends;
pub use start::{StartOptions, start, start_with};

/// This release, and the release of Temporal whose API it serves.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (Temporal API 1.32)");

/// Runs a development server until it is asked to stop.
///
/// # Errors
///
/// The server does not start; the error says what to change.
pub fn start_dev(options: StartDevOptions) -> Result<(), StartError> {
    start_dev_on(options, DevPorts::default())
}

/// Like [`start_dev`], and also serves the HTTP API and the console on `ports`.
///
/// # Errors
///
/// As for [`start_dev`].
pub fn start_dev_on(options: StartDevOptions, ports: DevPorts) -> Result<(), StartError> {
    start_dev::run(&options, None, ports, Registry::default())
}

/// Runs an in-memory, time-skipping server for tests until it is asked to stop.
///
/// # Errors
///
/// As for [`start_dev`].
pub fn start_skipping(options: StartDevOptions, time: TimeSkipping, ports: DevPorts) -> Result<(), StartError> {
    start_dev::run(&StartDevOptions { database: None, ..options }, Some(time), ports, Registry::default())
}
