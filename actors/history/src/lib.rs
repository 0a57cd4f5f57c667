//! The history service: one supervised actor per shard, around the pure state machines of `perdure-execution`.
//!
//! A shard actor owns the executions in its token ranges. It handles requests in order, runs the state machine and
//! batches the decisions. It writes each batch in one conditional commit (group commit) and responds only afterwards.
//! It does not depend on workflow rules, SQL or gRPC.

mod budget;
mod destinations;
mod leases;
mod metrics;
mod outage;
mod settings;
mod shard;
mod supervisor;
mod timeouts;

pub use settings::HistorySettings;
pub use supervisor::{History, HistoryParts};
