//! Applies a closed parent's close policy to a child.

use perdure_kernel::{NamespaceId, ServiceResult};
use perdure_proto::{api::common::WorkflowExecution, records::immediate_task::Task};
use perdure_rpc::{Address, other_workflows::ParentClosed};
use perdure_runtime::Ctx;

use crate::shard::{Shard, memory::job::TaskResult};

impl Shard {
    /// Notifies the child. A deleted or closed child is ignored.
    pub(in crate::shard) fn close_child(&mut self, id: i64, ctx: &Ctx<Self>) {
        let Some(task) = self.batcher.immediate.get(id).cloned() else { return };
        let (Some(parent), Some(Task::CloseChild(close))) = (task.execution, task.task) else {
            return self.batcher.immediate.finish(id);
        };
        let namespace = NamespaceId::from(close.namespace_id.as_str());
        // Address the chain's current run.
        let child = Address::workflow(&namespace, &close.workflow_id, "");
        let Some(caller) = self.internal_caller(&namespace) else { return self.batcher.immediate.finish(id) };
        let call = ParentClosed {
            policy: close.policy(),
            first_run_id: close.first_run_id,
            parent: WorkflowExecution { workflow_id: parent.business_id, run_id: parent.run_id },
            initiated_event_id: close.initiated_event_id,
            identity: close.identity,
        };
        self.call(id, caller, child, call, |result: ServiceResult<()>| TaskResult::Notified(result), ctx);
    }
}
