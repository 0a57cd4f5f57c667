//! The public gRPC services: validation, admission and error mapping.
//!
//! A request passes admission in [`call`](crate) (namespace, state, rate limits, client version, in-flight limit). Its
//! handler then validates it, calls a history shard or a task queue, and responds. Handlers keep no state and never
//! access executions or tasks in a store; they list and count through the visibility store. [`status::to_status`]
//! converts every error to the status and detail that Temporal's clients decode.
//!
//! [`WORKFLOW_SERVED`] and its siblings list the implemented RPCs; `docs/compatibility.md` has the details.

mod access;
mod actors;
mod admin;
mod admission;
mod call;
mod client_version;
mod confirmations;
mod connections;
mod health;
mod http;
mod in_process;
mod namespaces;
mod operations;
mod operator;
mod oversize;
mod reflection;
mod rejection_log;
mod scope;
mod server;
mod service;
mod settings;
pub mod status;
mod test_service;
mod validate;
mod visibility;
mod waits;
mod workflow;

pub use actors::{SERVED as ACTOR_SERVED, UNSERVED as ACTOR_UNSERVED};
pub use admin::{ClusterFacts, ClusterSource, NodeFacts, NodeSource};
pub use client_version::{SERVER_VERSION, SUPPORTED_CLIENTS};
pub use confirmations::DelayedConfirmations;
pub use connections::ListenerOptions;
pub use in_process::InProcessChannel;
pub use namespaces::{NamespaceDeletions, NamespaceService, NamespaceSnapshots};
pub use operator::{SERVED as OPERATOR_SERVED, UNSERVED as OPERATOR_UNSERVED};
pub use server::{Frontend, FrontendParts, REQUEST_SIZE_MAX};
pub use settings::{ClusterInfo, ConnectionSettings, FrontendSettings, SettingsSource};
pub use test_service::TestTime;
pub use workflow::service::{SERVED as WORKFLOW_SERVED, UNSERVED as WORKFLOW_UNSERVED};
