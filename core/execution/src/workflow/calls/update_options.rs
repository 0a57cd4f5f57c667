//! A request to update a run's options.

use perdure_kernel::{ErrorKind, ServiceError, ServiceResult};
use perdure_proto::api::{
    workflow::{WorkflowExecutionOptions, versioning_override::Override},
    workflowservice::{UpdateWorkflowExecutionOptionsRequest, UpdateWorkflowExecutionOptionsResponse},
};

use super::require_open;
use crate::{
    Env,
    workflow::{
        Decision, WorkflowState,
        change::Durability,
        draft::Draft,
        options::{check_override, pins_current_version},
    },
};

/// Merges the masked options into the run's. No workflow task is scheduled, because options only affect how tasks are
/// dispatched. A request that changes nothing writes nothing.
pub fn decide(
    state: &WorkflowState,
    request: UpdateWorkflowExecutionOptionsRequest,
    env: &mut Env<'_>,
) -> ServiceResult<Decision<UpdateWorkflowExecutionOptionsResponse>> {
    require_open(state)?;
    let options = request.workflow_execution_options.unwrap_or_default();
    let given = options.versioning_override.as_ref();
    if pins_current_version(given) {
        require_pinned(state)?;
    }
    check_override(state, given)?;
    let mut draft = Draft::new(state, env);
    let mask = request.update_mask.unwrap_or_default();
    let (merged, changed) = draft.merge_options(&options, &mask, request.identity)?;
    let answer = |options| UpdateWorkflowExecutionOptionsResponse {
        workflow_execution_options: Some(options),
        ..Default::default()
    };
    if !changed {
        return Ok(Decision::nothing(answer(merged)));
    }
    draft.force_close_on_overflow();
    let transition = draft.finish(Durability::BeforeReply);
    // A fast-forward may have completed immediately, which disables time skipping.
    let time_skipping_config = transition.state.time_skipping_config().cloned();
    let answer = answer(WorkflowExecutionOptions { time_skipping_config, ..merged });
    Ok(Decision::change(transition, answer))
}

/// Rejects a pin without a version unless the run is already pinned.
fn require_pinned(state: &WorkflowState) -> ServiceResult<()> {
    let behavior = match state.versioning_override().and_then(|given| given.r#override) {
        Some(Override::AutoUpgrade(_)) => "AutoUpgrade",
        Some(Override::Pinned(_)) => return Ok(()),
        Some(Override::OneTime(_)) | None => "Unspecified",
    };
    let text = format!(
        "must specify a specific pinned override version because workflow with id {} has behavior {behavior} and is \
         not yet pinned to any version",
        state.workflow_id()
    );
    Err(ServiceError::new(ErrorKind::FailedPrecondition, text))
}
