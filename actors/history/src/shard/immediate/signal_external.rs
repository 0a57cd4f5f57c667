//! A workflow signals another.

use perdure_execution::workflow::calls::external_signal;
use perdure_kernel::{ErrorKind, NamespaceId, ServiceResult};
use perdure_proto::api::{
    enums::SignalExternalWorkflowExecutionFailedCause as Cause, workflowservice::SignalWorkflowExecutionRequest,
};
use perdure_rpc::{Address, other_workflows::ExternalSignal};
use perdure_runtime::Ctx;

use super::{SERVER_IDENTITY, TaskContext};
use crate::shard::{Shard, batcher::immediate::Immediate, memory::job::TaskResult};

impl Shard {
    pub(in crate::shard) fn signal_external(
        &mut self,
        at: TaskContext<'_>,
        event_id: i64,
        task_result: Option<TaskResult>,
        ctx: &Ctx<Self>,
    ) {
        let state = at.state();
        let pending = state.external_signals.get(&event_id).filter(|_| state.is_open()).cloned();
        let Some(initiated) = pending.as_ref().and_then(|pending| pending.initiated.as_ref()) else {
            return self.batcher.immediate.finish(at.id);
        };
        let namespace = NamespaceId::from(initiated.namespace_id.as_str());
        let execution = initiated.workflow_execution.as_ref();
        let (id, run_id) = execution.map_or(("", ""), |execution| (&execution.workflow_id, &execution.run_id));
        let target = Address::workflow(&namespace, id, run_id);
        let Some(caller) = self.internal_caller(&namespace) else {
            let (name, outcome) = (initiated.namespace.clone(), Err(Cause::NamespaceNotFound));
            return self.record_signal(at, event_id, name, outcome, ctx);
        };
        let namespace = caller.namespace.clone();
        let outcome = match task_result {
            // A workflow cannot signal itself, whichever run it addresses.
            None if target.key == *at.key => Err(Cause::ExternalWorkflowExecutionNotFound),
            None => {
                let call = ExternalSignal {
                    request: SignalWorkflowExecutionRequest {
                        namespace: namespace.name.clone(),
                        workflow_execution: initiated.workflow_execution.clone(),
                        signal_name: initiated.signal_name.clone(),
                        input: initiated.input.clone(),
                        identity: SERVER_IDENTITY.to_owned(),
                        request_id: state.family_request_id(event_id),
                        header: initiated.header.clone(),
                        ..Default::default()
                    },
                    from: state.execution(),
                    child_only: initiated.child_workflow_only,
                };
                let on_response = |result: ServiceResult<()>| TaskResult::Notified(result);
                return self.call(at.id, caller, target, Box::new(call), on_response, ctx);
            }
            Some(TaskResult::Notified(Err(error))) => match failure(&error.kind) {
                Some(cause) => Err(cause),
                None => return self.retry_task(at.id, ctx),
            },
            Some(
                TaskResult::Notified(Ok(()))
                | TaskResult::Started(_)
                | TaskResult::Delivered(_)
                | TaskResult::Effect(_),
            ) => Ok(()),
        };
        self.record_signal(at, event_id, namespace.name.clone(), outcome, ctx);
    }

    fn record_signal(
        &mut self,
        at: TaskContext<'_>,
        event_id: i64,
        namespace: String,
        outcome: Result<(), Cause>,
        ctx: &Ctx<Self>,
    ) {
        self.record_task_result(
            at,
            |state, env| external_signal::decide(state, event_id, namespace, outcome, env),
            Immediate::finish,
            ctx,
        );
    }
}

/// The failure cause to record in the workflow; `None` for a transient error.
fn failure(kind: &ErrorKind) -> Option<Cause> {
    Some(match kind {
        ErrorKind::NotFound => Cause::ExternalWorkflowExecutionNotFound,
        ErrorKind::NamespaceNotFound { .. } => Cause::NamespaceNotFound,
        ErrorKind::InvalidArgument => Cause::SignalCountLimitExceeded,
        ErrorKind::WorkflowExecutionAlreadyStarted { .. }
        | ErrorKind::ActivityExecutionAlreadyStarted { .. }
        | ErrorKind::NamespaceAlreadyExists
        | ErrorKind::NamespaceInvalidState { .. }
        | ErrorKind::FailedPrecondition
        | ErrorKind::WorkflowNotReady
        | ErrorKind::QueryFailed { .. }
        | ErrorKind::Aborted
        | ErrorKind::MultiOperation { .. }
        | ErrorKind::MultiOperationAborted
        | ErrorKind::ResourceExhausted { .. }
        | ErrorKind::PermissionDenied
        | ErrorKind::DeadlineExceeded
        | ErrorKind::Canceled
        | ErrorKind::Unavailable
        | ErrorKind::Unimplemented
        | ErrorKind::DataLoss
        | ErrorKind::Internal
        | ErrorKind::StaleTask
        | ErrorKind::StickyWorkerUnavailable => return None,
    })
}
