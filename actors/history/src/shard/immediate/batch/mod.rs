//! Runs the steps of batch operations: lists their targets and calls each one.
//!
//! A step runs outside the actor for about a second and reports its progress to the batch, which then requests the next
//! step. A step that is lost with its shard is run again.

mod list;
mod pace;
mod reset;
mod targets;

use std::{collections::BTreeMap, rc::Rc, sync::Arc};

use perdure_execution::{
    archetype::AnyState,
    batch::{BatchState, BatchStep, Input, Reply},
};
use perdure_kernel::{BusinessKey, ServiceResult};
use perdure_persistence::visibility::VisibilityStore;
use perdure_proto::{peer::BatchReport, records};
use perdure_rpc::{Address, Caller, HistoryClient};
use perdure_runtime::Ctx;
use tokio::sync::oneshot;

use self::pace::BatchPacer;
use super::TaskContext;
use crate::shard::{Shard, memory::job::TaskResult, message::ShardMsg};

/// A shard's running steps, by the batch's run id: the task id, and a handle that cancels the step when dropped.
pub(in crate::shard) type BatchTasks = BTreeMap<Arc<str>, (i64, oneshot::Sender<()>)>;

/// A running step.
struct RunningStep {
    batch: BatchState,
    caller: Caller,
    history: HistoryClient,
    visibility_store: Arc<dyn VisibilityStore>,
    pace: BatchPacer,
}

impl Shard {
    /// Starts a batch's next step.
    pub(in crate::shard) fn run_batch(&mut self, at: TaskContext<'_>, task: &records::BatchTask, ctx: &mut Ctx<Self>) {
        let TaskContext { id, key, executions, index } = at;
        let run = executions.archetype_runs.get(index).and_then(|run| run.state.downcast_ref::<BatchState>());
        let Some((batch, step)) = run.and_then(|run| Some((run.clone(), run.next_step(task)?))) else {
            return self.batcher.immediate.finish(id);
        };
        let Some(caller) = self.caller_or_retry(id, &key.namespace_id, ctx) else { return };
        let (halt, halted) = oneshot::channel();
        self.batch_tasks.insert(Arc::clone(&batch.key.run_id), (id, halt));
        let stopping = self.deliveries.stopping();
        let (history, report_result) = (self.parts.history.clone(), self.result_callback(id, ctx));
        let batch_itself = Address::from(batch.key.clone());
        let work = Rc::new(RunningStep {
            pace: BatchPacer::new(&batch, &caller.namespace.limits, ctx.time_of_day()),
            batch,
            caller: caller.clone(),
            history: history.clone(),
            visibility_store: Arc::clone(&self.parts.visibility_store),
        });
        let number = task.errand;
        let running = async move {
            let outcome = tokio::select! {
                biased;
                // The step was cancelled.
                _ = halted => return,
                // The next owner of the shard finds the task in the store.
                () = stopping => return,
                outcome = work.run(step) => outcome,
            };
            let report = Input::Report(BatchReport { errand: number, outcome: Some(outcome) });
            let acknowledged: ServiceResult<Reply> = history.act(batch_itself, caller, report, None).await;
            report_result(TaskResult::Notified(acknowledged.map(|_| ())));
        };
        ctx.spawn_io(Box::pin(running), |()| ShardMsg::Answered);
    }

    /// Records a batch's progress in metrics, and cancels its step if the batch has ended.
    pub(in crate::shard) fn follow_batch(&mut self, key: &BusinessKey, before: &AnyState, after: &AnyState) {
        let (Some(before), Some(after)) = (before.downcast_ref::<BatchState>(), after.downcast_ref::<BatchState>())
        else {
            return;
        };
        let since = |now: i64, then: i64| u64::try_from(now - then).unwrap_or(0);
        let succeeded = since(after.record.succeeded, before.record.succeeded);
        let failed = since(after.record.failed, before.record.failed);
        if succeeded + failed > 0 {
            let namespace = self.parts.namespaces.by_id(&key.namespace_id);
            let labels = [("namespace", namespace.map(|namespace| namespace.name.clone()).unwrap_or_default())];
            metrics::counter!("batcher_processor_requests", &labels).increment(succeeded);
            metrics::counter!("batcher_processor_errors", &labels).increment(failed);
        }
        if after.is_open() {
            return;
        }
        if !after.record.trouble.is_empty() {
            let (job_id, reason) = (after.job_id(), &*after.record.trouble);
            tracing::warn!(job_id, reason, "the executions of a batch operation cannot be listed");
        }
        if let Some((task, _halt)) = self.batch_tasks.remove(&after.key.run_id) {
            self.batcher.immediate.finish(task);
        }
    }
}

impl RunningStep {
    async fn run(self: Rc<Self>, step: BatchStep) -> perdure_proto::peer::batch_report::Outcome {
        match step {
            BatchStep::List { after } => self.list(after).await,
            BatchStep::Work => self.process_targets().await,
        }
    }
}
