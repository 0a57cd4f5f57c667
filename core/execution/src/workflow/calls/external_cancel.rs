//! The result of cancelling another workflow.

use perdure_kernel::ServiceResult;
use perdure_proto::api::{
    enums::CancelExternalWorkflowExecutionFailedCause,
    history::{
        ExternalWorkflowExecutionCancelRequestedEventAttributes,
        RequestCancelExternalWorkflowExecutionFailedEventAttributes, history_event::Attributes,
    },
};

use super::require_open;
use crate::{
    Env,
    workflow::{
        Decision, WorkflowState,
        change::Durability,
        draft::{Draft, EventExtras},
        task::TaskScheduling,
    },
};

/// Records whether the cancellation request was delivered, and schedules a workflow task. `namespace` is the current
/// name of the target's namespace. A duplicate is ignored.
pub fn decide(
    state: &WorkflowState,
    initiated_event_id: i64,
    namespace: String,
    outcome: Result<(), CancelExternalWorkflowExecutionFailedCause>,
    env: &mut Env<'_>,
) -> ServiceResult<Decision<()>> {
    require_open(state)?;
    let pending = state.external_cancels.get(&initiated_event_id).and_then(|pending| pending.initiated.as_ref());
    let Some(initiated) = pending else { return Ok(Decision::nothing(())) };
    let (namespace_id, workflow_execution) = (initiated.namespace_id.clone(), initiated.workflow_execution.clone());
    let attributes = match outcome {
        Ok(()) => Attributes::ExternalWorkflowExecutionCancelRequestedEventAttributes(
            ExternalWorkflowExecutionCancelRequestedEventAttributes {
                initiated_event_id,
                namespace,
                namespace_id,
                workflow_execution,
            },
        ),
        Err(cause) => {
            let attributes = RequestCancelExternalWorkflowExecutionFailedEventAttributes {
                cause: cause.into(),
                namespace,
                namespace_id,
                workflow_execution,
                initiated_event_id,
                ..Default::default()
            };
            Attributes::RequestCancelExternalWorkflowExecutionFailedEventAttributes(attributes)
        }
    };
    let mut draft = Draft::new(state, env);
    draft.emit_or_buffer(attributes, EventExtras::default());
    draft.schedule_task(TaskScheduling::Dispatch);
    draft.force_close_on_overflow();
    Ok(Decision::change(draft.finish(Durability::BeforeReply), ()))
}
