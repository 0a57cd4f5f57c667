//! When a call may be sent again after its connection broke: the rules that the `calls!` tables name.

use perdure_kernel::{ErrorKind, ServiceError};
use perdure_proto::api::{
    enums::{WorkflowIdConflictPolicy, WorkflowIdReusePolicy},
    workflowservice as ws,
};

use super::{Codec, Resend};
use crate::{HistoryCall, MatchingCall, NamespaceCall, WorkersCall, history::Act};

/// A second attempt changes nothing.
pub(crate) fn always<Q>(_request: &Q, _codec: &Codec) -> bool {
    true
}

/// A second attempt would fail because the first succeeded, restart an activity's attempt, or deliver a task twice.
pub(crate) fn never<Q>(_request: &Q, _codec: &Codec) -> bool {
    false
}

/// The receiver deduplicates by the update, token, task or event that the call names.
pub(crate) fn by_identity<Q>(_request: &Q, _codec: &Codec) -> bool {
    true
}

/// The archetype's state machine knows.
pub(crate) fn by_machine(act: &Act, codec: &Codec) -> bool {
    codec.repeats(&act.input)
}

/// The receiver deduplicates by request id, if there is one.
pub(crate) fn by_request_id(request: &impl HasRequestId, _codec: &Codec) -> bool {
    !request.request_id().is_empty()
}

/// The request id only deduplicates the signal: a second attempt could terminate the run of the first.
pub(crate) fn by_request_id_unless_replacing(request: &ws::SignalWithStartWorkflowExecutionRequest, _: &Codec) -> bool {
    !request.request_id.is_empty()
        && request.workflow_id_reuse_policy() != WorkflowIdReusePolicy::TerminateIfRunning
        && request.workflow_id_conflict_policy() != WorkflowIdConflictPolicy::TerminateExisting
}

/// A request with a request id.
pub(crate) trait HasRequestId {
    fn request_id(&self) -> &str;
}

macro_rules! has_request_id {
    ($($request:ident),*) => {
        $(impl HasRequestId for Box<ws::$request> {
            fn request_id(&self) -> &str {
                &self.request_id
            }
        })*
    };
}

has_request_id!(
    StartWorkflowExecutionRequest,
    SignalWorkflowExecutionRequest,
    RequestCancelWorkflowExecutionRequest,
    ResetWorkflowExecutionRequest,
    PauseWorkflowExecutionRequest,
    UnpauseWorkflowExecutionRequest
);

impl Resend for HistoryCall {
    fn repeated(self, unknown: fn() -> ServiceError) -> Self {
        // Only the run that applied the call knows its request id, and the workflow may since have closed in a later
        // run.
        if !matches!(self, Self::Signal(_) | Self::RequestCancel(_) | Self::Pause(_) | Self::Unpause(_)) {
            return self;
        }
        self.amending(move |refusal| {
            if refusal.kind == ErrorKind::NotFound {
                *refusal = unknown();
            }
        })
    }
}

impl Resend for MatchingCall {}

impl Resend for WorkersCall {}

impl Resend for NamespaceCall {}
