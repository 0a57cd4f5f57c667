//! Which calls are safe to retry when the connection broke before the response arrived.

use perdure_kernel::{ErrorKind, ServiceError};
use perdure_proto::api::{
    enums::{WorkflowIdConflictPolicy, WorkflowIdReusePolicy},
    workflowservice::SignalWithStartWorkflowExecutionRequest,
};

use super::{Codec, Idempotency};
use crate::{HistoryCall, MatchingCall, NamespaceCall, WorkersCall};

impl Idempotency for HistoryCall {
    fn repeats(&self, codec: &Codec) -> bool {
        match self {
            Self::Act(ask) => codec.repeats(&ask.request.input),
            // Deduplicated by request id.
            Self::StartWorkflow(ask) => !ask.request.request_id.is_empty(),
            // The request id only deduplicates the signal: a retry could terminate the run of the first attempt.
            Self::SignalWithStart(ask) => !ask.request.request_id.is_empty() && !replaces_open_run(&ask.request),
            Self::Signal(ask) => !ask.request.request_id.is_empty(),
            Self::RequestCancel(ask) => !ask.request.request_id.is_empty(),
            Self::Reset(ask) => !ask.request.request_id.is_empty(),
            Self::Pause(ask) => !ask.request.request_id.is_empty(),
            Self::Unpause(ask) => !ask.request.request_id.is_empty(),
            // Deduplicated by update id.
            Self::UpdateWorkflow(_) | Self::UpdateWithStart(_) | Self::PollUpdate(_) => true,
            // Deduplicated by token, or by the task or event that they name.
            Self::WorkflowTaskCompleted(_)
            | Self::WorkflowTaskFailed(_)
            | Self::ActivityOutcome(_)
            | Self::ActivityHeartbeat(_)
            | Self::StartWorkflowTask(_)
            | Self::StartActivityTask(_)
            | Self::StartChild(_)
            | Self::FirstTask(_)
            | Self::SignalExternal(_)
            | Self::CancelExternal(_)
            | Self::ChildClosed(_)
            | Self::ParentClosed(_) => true,
            // Idempotent: a second attempt changes nothing.
            Self::UpdateOptions(_)
            | Self::PauseActivity(_)
            | Self::UnpauseActivity(_)
            | Self::UpdateActivityOptions(_)
            | Self::ResetSticky(_)
            | Self::RemoveRun(_)
            | Self::MendRun(_)
            | Self::AwaitHandOver(_)
            | Self::TakeOver(_) => true,
            // Read-only.
            Self::DescribeWorkflow(_)
            | Self::ReadHistory(_)
            | Self::ReadHistoryReverse(_)
            | Self::Query(_)
            | Self::StartQueryTask(_)
            | Self::PollTimeSkipping(_)
            | Self::AwaitsWorker(_)
            | Self::DescribeShard(_) => true,
            // A retry would fail with "not found", or would restart an activity attempt.
            Self::Terminate(_) | Self::Delete(_) | Self::ResetActivity(_) => false,
            // A retry would deliver the task to two workers.
            Self::ReturnTask(_) => false,
        }
    }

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

fn replaces_open_run(request: &SignalWithStartWorkflowExecutionRequest) -> bool {
    request.workflow_id_reuse_policy() == WorkflowIdReusePolicy::TerminateIfRunning
        || request.workflow_id_conflict_policy() == WorkflowIdConflictPolicy::TerminateExisting
}

impl Idempotency for MatchingCall {
    fn repeats(&self, _codec: &Codec) -> bool {
        match self {
            // The shard starts a duplicated task only once.
            Self::AddTask(_) | Self::OfferTask(_) => true,
            Self::Query(_)
            | Self::PollWorkflowTask(_)
            | Self::PollActivityTask(_)
            | Self::AnswerQuery(_)
            | Self::WorkerGone(_)
            | Self::CancelPolls(_)
            | Self::Configure(_)
            | Self::FetchConfig(_)
            | Self::TakeConfig(_)
            | Self::Describe(_)
            | Self::TakeOver(_) => true,
        }
    }
}

impl Idempotency for WorkersCall {
    fn repeats(&self, _codec: &Codec) -> bool {
        match self {
            Self::Record(_) | Self::List(_) | Self::Count(_) | Self::Describe(_) => true,
        }
    }
}

impl Idempotency for NamespaceCall {
    fn repeats(&self, _codec: &Codec) -> bool {
        match self {
            // Idempotent: a second attempt changes nothing.
            Self::Update(_) | Self::Deprecate(_) | Self::AddAttributes(_) | Self::RemoveAttributes(_) => true,
            // A retry would fail because the first attempt succeeded.
            Self::Register(_) | Self::Delete(_) | Self::CreateRule(_) | Self::DeleteRule(_) => false,
        }
    }
}
