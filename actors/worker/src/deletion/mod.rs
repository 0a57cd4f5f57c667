//! Namespace deletion.
//!
//! `DeleteNamespace` marks and renames a namespace, which then accepts no requests. This job deletes its executions
//! through their shards, then its task queues, then its remaining visibility records, and after an optional delay the
//! namespace itself. The mark is stored with the namespace, so an interrupted job restarts, and each step deletes
//! whatever is left.

mod actor;
mod job;

pub(crate) use actor::{DeletionMsg, Deletions};
