//! The namespace registry: cached snapshots, the actors that change namespaces, and the actor that reads them.
//!
//! Handlers and shards read snapshots ([`Namespaces`] behind `perdure_rpc::NamespaceService`) without waiting. Each
//! namespace has one owner in the cluster, which serializes its changes. Writes are conditional on the version that was
//! read, so correctness does not depend on ownership. Every node's snapshot is replaced before the caller gets its
//! response. One actor on each node handles cache misses and, while there are several nodes, polls for their changes. A
//! single node reads only on demand.
//!
//! This crate checks no permissions or rate limits. It does not delete a namespace's contents either; `perdure-worker`
//! does that.

mod aliases;
mod archives;
mod changes;
mod delete;
mod deprecate;
mod describe;
mod fault;
mod list;
mod owner;
mod reader;
mod register;
mod rules;
mod service;
mod snapshots;
mod update;
mod write;

pub use perdure_kernel::settings::DeletionRules;
pub use service::{DeletionRulesSource, Namespaces, Options, Settings};
pub use snapshots::LimitsSource;

/// Name of the namespace that the server keeps for its own workflows.
pub const SYSTEM_NAMESPACE: &str = "temporal-system";
