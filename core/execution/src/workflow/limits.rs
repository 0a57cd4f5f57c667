//! Limits on a run's size.

use perdure_kernel::{Limits, ServiceError, ServiceResult};

use super::{
    calls::terminate,
    change::{Durability, Transition},
    state::WorkflowState,
};
use crate::Env;

/// The termination reason, if the run exceeds a size limit and must be terminated instead of applying `decided`.
pub fn exceeded(before: &WorkflowState, decided: &Transition, limits: &Limits) -> Option<&'static str> {
    let after = &decided.state;
    let over = |value: i64, bound: usize| usize::try_from(value).unwrap_or(0) > bound;
    if !before.is_open() || !after.is_open() || decided.durability == Durability::InMemory {
        None
    } else if over(before.record.history_size, limits.history_size_max) {
        Some("Workflow history size exceeds limit.")
    } else if over(before.next_event_id() - 1, limits.history_count_max) {
        Some("Workflow history count exceeds limit.")
    } else if after.outgrows(limits.mutable_state_size_max) {
        Some("Workflow mutable state size exceeds limit.")
    } else {
        None
    }
}

/// Returns `decided`, or a termination if the run exceeds a size limit.
pub fn bounded(before: &WorkflowState, decided: Transition, env: &mut Env<'_>) -> Transition {
    match exceeded(before, &decided, env.limits()) {
        Some(reason) => terminate::by_server(before, reason, env),
        None => decided,
    }
}

/// Rejects a payload over the blob size limit.
pub fn require_blob(size: usize, limits: &Limits) -> ServiceResult<()> {
    if size > limits.blob_size_max {
        return Err(ServiceError::invalid_argument("Blob data size exceeds limit."));
    }
    Ok(())
}
