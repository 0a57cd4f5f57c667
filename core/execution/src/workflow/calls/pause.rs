//! Pausing and unpausing a run.

use perdure_kernel::{ErrorKind, ServiceError, ServiceResult};
use perdure_proto::api::{
    history::{
        WorkflowExecutionPausedEventAttributes, WorkflowExecutionUnpausedEventAttributes, history_event::Attributes,
    },
    workflowservice::{PauseWorkflowExecutionRequest, UnpauseWorkflowExecutionRequest},
};

use super::require_open;
use crate::{
    Env,
    request_id::is_repeated,
    workflow::{Decision, WorkflowState, change::Durability, draft::Draft},
};

/// Pauses the run. A retry of the last pause request is a no-op, even after that pause has ended.
pub fn decide(
    state: &WorkflowState,
    request: PauseWorkflowExecutionRequest,
    env: &mut Env<'_>,
) -> ServiceResult<Decision<()>> {
    require_open(state)?;
    let last = state.record.pause.as_ref().map_or(&state.record.ended_pause_request_id, |pause| &pause.request_id);
    if is_repeated(&request.request_id, last) {
        return Ok(Decision::nothing(()));
    }
    if state.is_paused() {
        return Err(ServiceError::new(ErrorKind::FailedPrecondition, "workflow is already paused."));
    }
    let mut draft = Draft::new(state, env);
    draft.pause(WorkflowExecutionPausedEventAttributes {
        identity: request.identity,
        reason: request.reason,
        request_id: request.request_id,
    });
    draft.force_close_on_overflow();
    Ok(Decision::change(draft.finish(Durability::BeforeReply), ()))
}

/// Unpauses the run. A retry of the last unpause request is a no-op, even if the run was paused again.
pub fn undo(
    state: &WorkflowState,
    request: UnpauseWorkflowExecutionRequest,
    env: &mut Env<'_>,
) -> ServiceResult<Decision<()>> {
    require_open(state)?;
    if is_repeated(&request.request_id, &state.record.unpause_request_id) {
        return Ok(Decision::nothing(()));
    }
    if !state.is_paused() {
        return Err(ServiceError::new(ErrorKind::FailedPrecondition, "workflow is not paused."));
    }
    let mut draft = Draft::new(state, env);
    draft.unpause(Attributes::WorkflowExecutionUnpausedEventAttributes(WorkflowExecutionUnpausedEventAttributes {
        identity: request.identity,
        reason: request.reason,
        request_id: request.request_id,
    }));
    draft.force_close_on_overflow();
    Ok(Decision::change(draft.finish(Durability::BeforeReply), ()))
}
