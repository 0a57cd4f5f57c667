//! The server's background jobs.
//!
//! - [`deletion`]: empties and then removes deleted namespaces. The namespace's record holds the
//!   job's state, so the job resumes after a restart.
//! - [`scavenger`]: checks executions, histories and visibility for consistency, repairs what it can, and counts.
//! - [`rebuild`]: rebuilds a visibility store from the runs in the main store. Operators start it.
//!
//! In a cluster each job runs on one node, under a lease.
//!
//! Jobs read stores and call shards. They never write a shard's data: only a run's shard changes the run.

mod cursor;
pub mod deletion;
mod expected;
mod lease;
mod pace;
pub mod rebuild;
pub mod scavenger;
mod service;

pub use service::{Jobs, JobsParts, SettingsSource, WorkerSettings};
