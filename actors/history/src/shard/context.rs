//! The executions that a job works on, and the errors for those that do not exist.

use perdure_kernel::{BusinessKey, ErrorKind, ExecutionKey, ServiceError, ShardId};
use perdure_rpc::Ask;
use perdure_runtime::Ctx;

use super::{
    Shard,
    memory::{executions::Executions, job::Selector, run::Run},
};

/// A request's context: the executions of its business id, and the run that it addresses.
pub(super) struct CallContext<'h> {
    pub(super) key: &'h BusinessKey,
    pub(super) executions: &'h mut Executions,
    /// The run as the request specified it.
    pub(super) asked: &'h Selector,
    /// The run's index; `None` if there is no such run.
    pub(super) found: Option<usize>,
}

/// The context of a request whose run exists.
pub(super) struct RunContext<'h> {
    pub(super) key: &'h BusinessKey,
    pub(super) executions: &'h mut Executions,
    pub(super) index: usize,
    /// The run as the request specified it.
    pub(super) asked: &'h Selector,
}

impl<'h> CallContext<'h> {
    /// The run, if there is one.
    pub(super) fn run(self) -> Option<RunContext<'h>> {
        let Self { key, executions, asked, found } = self;
        found.map(|index| RunContext { key, executions, index, asked })
    }

    /// Returns the run for a request that needs one. Rejects the request if there is none.
    pub(super) fn run_for<Q, R: Send + 'static>(self, ask: Ask<Q, R>) -> Option<(RunContext<'h>, Ask<Q, R>)> {
        if self.found.is_none() {
            ask.refuse(not_found(self.key, self.asked));
            return None;
        }
        self.run().map(|run| (run, ask))
    }
}

impl Shard {
    /// Schedules a retry of a failed task.
    pub(super) fn retry_task(&mut self, id: i64, ctx: &Ctx<Self>) {
        self.batcher.visibility.no_answer(id);
        self.batcher.immediate.retry(id, ctx.now(), &mut self.random);
    }

    /// A workflow's run in memory.
    pub(super) fn run_mut(&mut self, key: &ExecutionKey) -> Option<&mut Run> {
        let executions = self.memory.get_mut(&key.business)?;
        let index = executions.position(&key.run_id)?;
        executions.runs.get_mut(index)
    }
}

/// The error for a call to an execution that does not exist.
fn not_found(key: &BusinessKey, selector: &Selector) -> ServiceError {
    let (workflow_id, run_id) = (&key.business_id, selector.run_id());
    ServiceError::not_found(if run_id.is_empty() {
        format!("workflow not found for ID: {workflow_id}")
    } else {
        run_not_found(workflow_id, run_id)
    })
}

/// The not-found message for a specific run.
pub(super) fn run_not_found(workflow_id: &str, run_id: &str) -> String {
    format!("workflow execution not found for workflow ID {workflow_id:?} and run ID {run_id:?}")
}

/// The error for an archetype that is not registered on this node.
pub(super) fn unregistered(key: &BusinessKey) -> ServiceError {
    ServiceError::new(ErrorKind::Unimplemented, format!("archetype {} is not registered here", key.archetype.0))
}

/// The error for a job that cannot wait for the shard's lease.
pub(super) fn not_ready(shard: ShardId) -> ServiceError {
    ServiceError::unavailable(format!("shard {shard} is not ready; try again"))
}
