//! Workflow executions.

mod activity;
mod activity_control;
pub mod activity_mask;
mod apply;
pub(crate) mod beginning;
mod buffer;
pub mod callbacks;
pub mod calls;
mod change;
mod close;
pub mod commands;
pub mod deadline;
pub mod describe;
mod describe_activity;
mod draft;
pub mod effective_options;
mod event_kind;
mod external_payloads;
pub mod family;
pub(crate) mod fields;
pub mod id_policy;
mod invariants;
pub mod limits;
mod offers;
mod options;
pub mod pause;
pub(crate) mod pending;
mod priority;
pub mod query;
pub(crate) mod queue_name;
mod reset;
mod reset_points;
mod rule_query;
mod rules;
mod server_attributes;
pub(crate) mod size;
mod skip;
mod speculative;
pub mod start;
pub(crate) mod state;
mod task;
pub mod time_skipping;
pub mod timers;
pub mod updates;
mod visibility;

pub use callbacks::CallbackId;
pub use change::{Change, Durability, NewTask, Transition};
pub use deadline::Deadline;
pub use server_attributes::search_attributes;
pub use start::{NewRun, Signal};
pub use state::{Volatile, WorkflowState};
pub use updates::{PendingUpdate, UpdateEnd, UpdateNotice, UpdateStatus};
pub use visibility::{visibility_change, visibility_record};

/// A decision: a transition, and the response to send once it is durable.
#[derive(Clone, Debug)]
pub struct Decision<A> {
    /// What changes; `None` when nothing does.
    pub transition: Option<Transition>,
    /// The response to the caller.
    pub answer: A,
}

impl<A> Decision<A> {
    /// A decision that changes something.
    pub(crate) fn change(transition: Transition, answer: A) -> Self {
        Self { transition: Some(transition), answer }
    }

    /// A decision that changes nothing.
    pub(crate) fn nothing(answer: A) -> Self {
        Self { transition: None, answer }
    }
}
