//! The task queue state machine, which matches pollers with tasks.
//!
//! [`QueueMachine`] holds one partition of one task queue. It takes [`Input`]s with the current time and returns
//! [`Output`]s; it reads no clock and does no IO. Its invariants:
//!
//! - A task goes to the poller that has waited longest. Higher priorities go first, fairness keys share a priority by
//!   weight (see [`fairness`]), and each key is FIFO across memory and backlog. Dispatch waits for earlier stored tasks
//!   to be read, unless the store is failing.
//! - A task is acknowledged once a poller has it or the backlog holds it. Its sender is responsible for it until then,
//!   so a crash loses nothing.
//! - A poll is answered once, and never after its client disconnected.
//! - Everything in memory is bounded: see [`settings`].

pub mod fairness;
pub mod input;
pub mod settings;
pub mod workers;

mod ages;
mod backlog;
mod describe;
mod dispatch;
mod forward;
mod machine;
mod poller_history;
mod poller_queue;
mod queries;
mod rate;
mod scaling;
mod tasks;

pub use describe::Description;
pub use input::{
    AddRefusal, AskId, BacklogSurvey, ForwardId, Forwarded, Input, LevelSurvey, Output, PollId, Position, QueryId,
    QueryRefusal, QueueConfig, StartId, StartOutcome, StoredTask, TaskSource, Work,
};
pub use machine::{PartitionRole, QueueMachine};
pub use poller_history::PollerNote;
pub use settings::Settings;
