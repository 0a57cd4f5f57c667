//! A child notifies its parent that it has closed with no successor run.

use perdure_kernel::ServiceResult;
use perdure_proto::{api::common::WorkflowExecution, records::immediate_task::Task};
use perdure_rpc::other_workflows::ChildClosed;
use perdure_runtime::Ctx;

use crate::shard::{Shard, batcher::immediate::execution_key, memory::job::TaskResult};

impl Shard {
    /// Notifies the parent. A parent that is gone, or no longer waits for this child, needs no notification.
    pub(in crate::shard) fn report_close(&mut self, id: i64, ctx: &Ctx<Self>) {
        let Some(task) = self.batcher.immediate.get(id).cloned() else { return };
        let (Some(child), Some(Task::ReportClose(report))) = (task.execution, task.task) else {
            return self.batcher.immediate.finish(id);
        };
        let (Some(parent), Some(close_event)) = (report.parent, report.close_event) else {
            return self.batcher.immediate.finish(id);
        };
        let parent = execution_key(&parent);
        // All of the cluster's namespaces are known, so this one was deleted, and the parent with it.
        let Some(caller) = self.internal_caller(&parent.business.namespace_id) else {
            return self.batcher.immediate.finish(id);
        };
        let call = ChildClosed {
            initiated_event_id: report.initiated_event_id,
            child: WorkflowExecution { workflow_id: child.business_id, run_id: child.run_id },
            first_run_id: report.first_run_id,
            close_event,
        };
        self.call(
            id,
            caller,
            parent.into(),
            Box::new(call),
            |result: ServiceResult<()>| TaskResult::Notified(result),
            ctx,
        );
    }
}
