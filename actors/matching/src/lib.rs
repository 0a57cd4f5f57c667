//! The matching service: the task queue actors.
//!
//! [`Matching`] finds or starts the actor of a task queue partition. `queue` is that actor, a thin shell around
//! [`perdure_task_queue::QueueMachine`]. It turns requests into inputs, and outputs into store calls, history calls and
//! responses. `workers` is the actor that tracks workers.

pub mod settings;

mod directory;
mod metrics;
mod poller_counts;
mod queue;
mod workers;

pub use directory::{Matching, MatchingParts};
pub use settings::{FixedSettings, Partitions, QueueSettings, SettingsSource};
