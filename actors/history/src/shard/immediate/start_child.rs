//! A parent starts a child in three idempotent steps: it creates the child without a first workflow task, records the
//! start, and has the child schedule that task.

use perdure_execution::workflow::calls::child_start::{self, ChildStartOutcome};
use perdure_kernel::{ErrorKind, NamespaceId, ServiceResult, error::Retry};
use perdure_proto::{
    api::{
        enums::{ParentClosePolicy, StartChildWorkflowExecutionFailedCause as Cause, WorkflowIdConflictPolicy},
        workflowservice::StartWorkflowExecutionRequest,
    },
    records,
};
use perdure_rpc::{
    Address, Caller,
    other_workflows::{ChildStart, FirstTask, ParentClosed},
};
use perdure_runtime::Ctx;

use super::{SERVER_IDENTITY, TaskContext};
use crate::shard::{Shard, batcher::immediate::Immediate, memory::job::TaskResult};

impl Shard {
    pub(in crate::shard) fn start_child(
        &mut self,
        at: TaskContext<'_>,
        event_id: i64,
        task_result: Option<TaskResult>,
        ctx: &Ctx<Self>,
    ) {
        let state = at.state();
        let (open, child) = (state.is_open(), state.children.get(&event_id).cloned());
        let Some(child) = child else { return self.batcher.immediate.finish(at.id) };
        let started = !child.started_run_id.is_empty();
        match task_result {
            Some(TaskResult::Started(Ok(run_id))) if open && !started => {
                let outcome = ChildStartOutcome::Started(run_id);
                // Run the task again to schedule the child's first workflow task.
                return self.record_task_result(
                    at,
                    |state, env| child_start::decide(state, event_id, outcome, env),
                    Immediate::run_again,
                    ctx,
                );
            }
            Some(TaskResult::Started(Err(error))) => {
                return match failure(&error.kind) {
                    Some(cause) => self.record_failure(at, event_id, cause, ctx),
                    None => self.retry_task(at.id, ctx),
                };
            }
            Some(TaskResult::Notified(Err(error))) if error.kind.retry() == Retry::Yes => {
                return self.retry_task(at.id, ctx);
            }
            Some(TaskResult::Notified(_) | TaskResult::Delivered(_) | TaskResult::Effect(_)) => {
                return self.batcher.immediate.finish(at.id);
            }
            Some(TaskResult::Started(Ok(_))) | None => {}
        }
        let namespace = NamespaceId::from(child.namespace_id.as_str());
        // The child's started run, or the id's current run if the start is not recorded yet.
        let target = Address::workflow(&namespace, &child.workflow_id, &child.started_run_id);
        let Some(caller) = self.internal_caller(&namespace) else {
            return self.record_failure(at, event_id, Cause::NamespaceNotFound, ctx);
        };
        let on_response = |result: ServiceResult<()>| TaskResult::Notified(result);
        // A reset does not close the children, and the new run may never learn of this one.
        let lives_on = child.parent_close_policy() == ParentClosePolicy::Abandon || state.leaves_children_to_reset();
        match (open, started, lives_on) {
            (true, false, _) => self.ask_start(&at, &child, caller, target, ctx),
            (true, true, _) | (false, true, true) => {
                self.call(at.id, caller, target, FirstTask, on_response, ctx);
            }
            // A separate task applies the parent close policy.
            (false, true, false) => self.batcher.immediate.finish(at.id),
            // The parent closed first. If the child was created meanwhile, terminate it: it has never run.
            (false, false, _) => {
                let call = ParentClosed {
                    first_run_id: String::new(),
                    parent: at.state().execution(),
                    initiated_event_id: event_id,
                    policy: ParentClosePolicy::Terminate,
                    identity: SERVER_IDENTITY.to_owned(),
                };
                self.call(at.id, caller, target, call, on_response, ctx);
            }
        }
    }

    fn ask_start(
        &mut self,
        at: &TaskContext<'_>,
        child: &records::PendingChild,
        caller: Caller,
        target: Address,
        ctx: &Ctx<Self>,
    ) {
        let state = at.state();
        let Some(initiated) = &child.initiated else { return self.batcher.immediate.finish(at.id) };
        let parent_namespace_id = at.key.namespace_id.to_string();
        let parent_namespace = self.parts.namespaces.by_id(&at.key.namespace_id);
        let request = StartWorkflowExecutionRequest {
            namespace: caller.namespace.name.clone(),
            workflow_id: initiated.workflow_id.clone(),
            workflow_type: initiated.workflow_type.clone(),
            task_queue: initiated.task_queue.clone(),
            input: initiated.input.clone(),
            header: initiated.header.clone(),
            workflow_execution_timeout: initiated.workflow_execution_timeout,
            workflow_run_timeout: initiated.workflow_run_timeout,
            workflow_task_timeout: initiated.workflow_task_timeout,
            request_id: state.family_request_id(child.initiated_event_id),
            workflow_id_reuse_policy: initiated.workflow_id_reuse_policy,
            workflow_id_conflict_policy: WorkflowIdConflictPolicy::Fail.into(),
            retry_policy: initiated.retry_policy.clone(),
            cron_schedule: initiated.cron_schedule.clone(),
            memo: initiated.memo.clone(),
            search_attributes: initiated.search_attributes.clone(),
            user_metadata: child.user_metadata.clone(),
            versioning_override: initiated.versioning_override.clone(),
            priority: state.priority_of(initiated.priority.as_ref()),
            time_skipping_config: initiated.time_skipping_config.clone(),
            ..Default::default()
        };
        let start = ChildStart {
            request,
            parent_namespace: parent_namespace.map_or_else(|| parent_namespace_id.clone(), |known| known.name.clone()),
            parent_namespace_id,
            parent: state.execution(),
            initiated_event_id: child.initiated_event_id,
            root: state.root(),
            time_skipping: initiated.time_skipping_state_propagation,
        };
        self.call(at.id, caller, target, Box::new(start), TaskResult::Started, ctx);
    }

    fn record_failure(&mut self, at: TaskContext<'_>, event_id: i64, cause: Cause, ctx: &Ctx<Self>) {
        let outcome = ChildStartOutcome::Failed(cause);
        self.record_task_result(
            at,
            |state, env| child_start::decide(state, event_id, outcome, env),
            Immediate::finish,
            ctx,
        );
    }
}

/// The failure cause to record in the parent; `None` for a transient error.
fn failure(kind: &ErrorKind) -> Option<Cause> {
    match kind {
        ErrorKind::WorkflowExecutionAlreadyStarted { .. } => Some(Cause::WorkflowAlreadyExists),
        ErrorKind::NamespaceNotFound { .. } => Some(Cause::NamespaceNotFound),
        ErrorKind::InvalidArgument
        | ErrorKind::NotFound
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
        | ErrorKind::StickyWorkerUnavailable => None,
    }
}
