//! Attaches a start request to the running workflow that it found.

use perdure_kernel::{ServiceError, ServiceResult};
use perdure_proto::api::{
    common::{Callback, Link},
    history::{WorkflowExecutionOptionsUpdatedEventAttributes, history_event::Attributes},
};

use super::require_open;
use crate::{
    Env,
    workflow::{
        Decision, WorkflowState,
        change::Durability,
        draft::{Draft, EventExtras},
    },
};

/// The data to attach. An event is written even if all fields are empty.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Attachment {
    /// The request id, which deduplicates retries of the start. May be empty.
    pub request_id: String,
    /// Completion callbacks. May be empty.
    pub callbacks: Vec<Callback>,
    /// Links. May be empty.
    pub links: Vec<Link>,
}

/// Records the attachment.
pub fn decide(state: &WorkflowState, attachment: Attachment, env: &mut Env<'_>) -> ServiceResult<Decision<()>> {
    require_open(state)?;
    check_callback_limit(state, attachment.callbacks.len(), env.limits().callbacks_per_execution_max)?;
    let mut draft = Draft::new(state, env);
    let attributes = WorkflowExecutionOptionsUpdatedEventAttributes {
        attached_request_id: attachment.request_id,
        attached_completion_callbacks: attachment.callbacks,
        ..Default::default()
    };
    let extras = EventExtras { links: attachment.links, ..EventExtras::default() };
    draft.emit_or_buffer(Attributes::WorkflowExecutionOptionsUpdatedEventAttributes(attributes), extras);
    draft.force_close_on_overflow();
    Ok(Decision::change(draft.finish(Durability::BeforeReply), ()))
}

/// Rejects callbacks over the per-run limit, which includes update callbacks.
pub(crate) fn check_callback_limit(state: &WorkflowState, more: usize, max: usize) -> ServiceResult<()> {
    let present = state.callbacks.len();
    if more == 0 || present + more <= max {
        return Ok(());
    }
    Err(ServiceError::failed_precondition(format!(
        "cannot attach more than {max} callbacks to a workflow ({present} callbacks already attached)"
    )))
}
