//! A child that has not run yet checks whether its parent still waits for it.
//!
//! The call that starts a child can arrive late from a partitioned node, after the parent has closed or given up on the
//! child. Nothing would ever schedule that child's first workflow task.

use std::time::Duration;

use perdure_execution::workflow::calls::terminate;
use perdure_kernel::{NamespaceId, ServiceError, ServiceResult, error::Retry};
use perdure_proto::api::{
    enums::WorkflowExecutionStatus as Status,
    workflowservice::{DescribeWorkflowExecutionRequest, DescribeWorkflowExecutionResponse},
};
use perdure_rpc::Address;
use perdure_runtime::Ctx;

use super::{SERVER_IDENTITY, TaskContext};
use crate::shard::{Shard, batcher::immediate::Immediate, memory::job::TaskResult};

/// Delay before the next check if the parent still waits for the child.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(30);

/// The termination reason of an orphaned child.
const UNWANTED: &str = "its parent does not wait for it";

impl Shard {
    /// Checks with the parent, and terminates the child if the parent does not wait for it.
    pub(in crate::shard) fn ask_parent(
        &mut self,
        at: TaskContext<'_>,
        task_result: Option<TaskResult>,
        ctx: &Ctx<Self>,
    ) {
        let state = at.state();
        let parent = state.start.parent_workflow_execution.clone();
        let (true, Some(parent)) = (state.is_open() && state.volatile.run.first_task_held, parent) else {
            return self.batcher.immediate.finish(at.id);
        };
        let takes_place = matches!(task_result, Some(TaskResult::Started(Ok(_))));
        let parent_run = match task_result {
            None => parent.run_id,
            // The parent was reset. The new run inherits its children.
            Some(TaskResult::Started(Ok(run_id))) => run_id,
            Some(TaskResult::Notified(Err(error)) | TaskResult::Started(Err(error)))
                if error.kind.retry() == Retry::Yes =>
            {
                return self.retry_task(at.id, ctx);
            }
            Some(TaskResult::Notified(Err(_)) | TaskResult::Started(Err(_))) => {
                return self.end_orphaned_child(at, ctx);
            }
            // The parent will soon release the child or give up on it.
            Some(TaskResult::Notified(Ok(())) | TaskResult::Delivered(_) | TaskResult::Effect(_)) => {
                return self.batcher.immediate.retry_at(at.id, ctx.now() + ASK_AGAIN_AFTER);
            }
        };
        let namespace = NamespaceId::from(state.start.parent_workflow_namespace_id.as_str());
        let Some(caller) = self.internal_caller(&namespace) else { return self.end_orphaned_child(at, ctx) };
        let asked = CheckedChild {
            workflow_id: state.key.business.business_id.to_string(),
            run_id: state.key.run_id.to_string(),
            initiated_event_id: state.start.parent_initiated_event_id,
            takes_place,
        };
        let to = Address::workflow(&namespace, &parent.workflow_id, &parent_run);
        let request = DescribeWorkflowExecutionRequest::default();
        self.call(at.id, caller, to, request, move |answer| asked.answered(answer), ctx);
    }

    fn end_orphaned_child(&mut self, at: TaskContext<'_>, ctx: &Ctx<Self>) {
        self.record_task_result(
            at,
            |state, env| terminate::by_parent(state, SERVER_IDENTITY, env),
            Immediate::finish,
            ctx,
        );
    }
}

/// The child being checked.
struct CheckedChild {
    workflow_id: String,
    run_id: String,
    initiated_event_id: i64,
    /// True if the described run replaced the parent through a reset, so that its event ids differ.
    takes_place: bool,
}

impl CheckedChild {
    /// Interprets the parent's description: it waits, it does not wait, or another run must be checked.
    fn answered(self, answer: ServiceResult<DescribeWorkflowExecutionResponse>) -> TaskResult {
        let parent = match answer {
            Ok(parent) => parent,
            Err(error) => return TaskResult::Notified(Err(error)),
        };
        let info = parent.workflow_execution_info.unwrap_or_default();
        if !self.takes_place && info.history_length < self.initiated_event_id {
            // A node that unknowingly lost the parent's shard returns stale state.
            return TaskResult::Notified(Err(ServiceError::unavailable("the parent's latest state is not known")));
        }
        let is_open = matches!(info.status(), Status::Running | Status::Paused);
        // If the child's start was recorded, the task that recorded it releases or terminates the child.
        let waits = parent.pending_children.iter().any(|child| {
            let starting = is_open
                && child.run_id.is_empty()
                && child.initiated_id == self.initiated_event_id
                && child.workflow_id == self.workflow_id;
            starting || child.run_id == self.run_id
        });
        let successor = parent.workflow_extended_info.map(|info| info.reset_run_id).unwrap_or_default();
        if waits {
            TaskResult::Notified(Ok(()))
        } else if is_open || successor.is_empty() {
            TaskResult::Notified(Err(ServiceError::not_found(UNWANTED)))
        } else {
            TaskResult::Started(Ok(successor))
        }
    }
}
