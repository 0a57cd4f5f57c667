//! Black-box tests of the workflow state machine, covering every call. [`kit::Kit`] checks the invariants after each
//! step, so a test asserts only what is specific to it.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod activities;
mod activity_changes;
mod activity_control;
mod activity_options;
mod activity_timeouts;
mod archives;
mod buffering;
mod callbacks;
mod cancellation;
mod chains;
mod children;
mod closing;
mod command_failures;
mod deletion;
mod id_policies;
mod kit;
mod options;
mod pausing;
mod random_acts;
mod random_beginnings;
mod random_messages;
mod random_operations;
mod random_runs;
mod reads;
mod resets;
mod scale;
mod server_attributes;
mod starts;
mod sticky;
mod tasks;
mod time_skipping;
mod timers;
mod update_refusals;
mod updates;
mod updates_at_the_end;
mod workflow_rules;
