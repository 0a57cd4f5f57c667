//! Calls to a run from clients, workers and matching: one file per call.
//!
//! Each function takes the run's state and a request that the frontend has validated. It returns a [`super::Decision`],
//! or an error that changes nothing.

pub mod activity_outcome;
pub mod activity_target;
pub mod archived;
pub mod attach;
pub mod callback_tried;
pub mod cancel;
pub mod child_closed;
pub mod child_start;
pub mod delete;
pub mod external_cancel;
pub mod external_signal;
pub mod first_task;
pub mod hand_over;
pub mod heartbeat;
pub mod pause;
pub mod pause_activity;
pub mod poll_time_skipping;
pub mod reset;
pub mod reset_activity;
pub mod reset_sticky;
pub mod signal;
pub mod start_activity;
pub mod start_task;
pub mod task_completed;
pub mod task_failed;
pub mod terminate;
pub mod unpause_activity;
pub mod update;
pub mod update_activity_options;
pub mod update_options;

use perdure_kernel::ServiceError;
use perdure_proto::api::common::WorkflowExecution;

use super::state::WorkflowState;

/// Fails unless the run is open.
pub(crate) fn require_open(state: &WorkflowState) -> Result<(), ServiceError> {
    if state.is_open() { Ok(()) } else { Err(ServiceError::not_found("workflow execution already completed")) }
}

/// Fails unless the run is a child of `parent`.
pub(crate) fn require_child(state: &WorkflowState, parent: &WorkflowExecution) -> Result<(), ServiceError> {
    if state.is_child_of(parent) { Ok(()) } else { Err(ServiceError::not_found("workflow parent does not match")) }
}

/// Fails if the request names a chain that the run is not part of.
pub(crate) fn require_chain(state: &WorkflowState, first_run_id: &str) -> Result<(), ServiceError> {
    if first_run_id.is_empty() || first_run_id == state.first_run_id() {
        Ok(())
    } else {
        Err(ServiceError::not_found("workflow execution not found"))
    }
}
