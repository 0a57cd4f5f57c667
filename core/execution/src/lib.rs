//! The deterministic state machines of durable executions.
//!
//! A machine has no side effects. It does not read a clock, draw random numbers, wait, or access a store or the
//! network. Time, randomness and settings come in as [`Env`]. Writes and tasks go out as a [`workflow::Transition`].
//!
//! - [`workflow::WorkflowState`] is the state of a run.
//! - The functions in [`workflow::calls`] and [`workflow::timers`] make decisions. They take a state and an input, and
//!   return a transition and a response, or an error that changes nothing.
//! - [`workflow::WorkflowState::apply`] is the only place where state changes. The same function rebuilds a run from
//!   its history: `rebuild(events) == state`, apart from [`workflow::Volatile`].

pub mod activity;
pub mod archetype;
pub mod audit;
pub mod batch;
pub mod completion;
mod delivery;
pub mod durable;
pub mod env;
pub mod failures;
pub mod items;
mod request_id;
pub mod schedule;
pub mod workflow;

pub use env::Env;
