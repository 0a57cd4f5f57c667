//! Immediate tasks: side effects outside a run that start as soon as its commit is durable. Each kind has its own file.
//!
//! Notification tasks make a call and finish with its response. Other tasks belong to a run of this shard: they build
//! their request from the run, make the call, and apply the response to the run as a decision. Any task may restart at
//! any time (after a crash, or when it got no response), so its calls must be idempotent.
//!
//! A new archetype needs no new kind of task: its calls are effects (`effect`).

mod actors;
mod ask_parent;
mod batch;
mod callback;
mod cancel_external;
mod close_child;
mod effect;
mod matching;
mod report_close;
mod schedule;
mod signal_external;
mod start_child;

use std::{sync::Arc, time::Duration};

use perdure_execution::{
    Env,
    archetype::{AnyState, Transition},
    workflow::{Decision, NewTask, WorkflowState, limits},
};
use perdure_kernel::{BusinessKey, ExecutionKey, Namespace, NamespaceId, ServiceResult, error::Retry};
use perdure_persistence::VisibilityChange;
use perdure_proto::records::immediate_task::Task;
use perdure_rpc::{Address, Ask, Caller, HistoryCall};
use perdure_runtime::Ctx;

use super::{
    Shard,
    batcher::immediate::Immediate,
    commit::AfterCommit,
    context::RunContext,
    memory::{executions::Executions, job::TaskResult},
    message::ShardMsg,
};

pub(super) use self::{batch::BatchTasks, callback::Deliveries};

/// Delay before a task is retried if its namespace is unknown on this node.
const UNKNOWN_NAMESPACE_DELAY: Duration = Duration::from_secs(1);

/// The identity under which the server itself acts.
const SERVER_IDENTITY: &str = "history-service";

/// A running task and its run.
pub(in crate::shard) struct TaskContext<'h> {
    /// The task.
    pub(in crate::shard) id: i64,
    pub(in crate::shard) key: &'h BusinessKey,
    pub(in crate::shard) executions: &'h mut Executions,
    /// The run's index.
    pub(in crate::shard) index: usize,
}

impl TaskContext<'_> {
    fn state(&self) -> &WorkflowState {
        &self.executions.runs[self.index].state
    }
}

impl Shard {
    /// Processes a task that belongs to a run.
    pub(in crate::shard) fn process_task(
        &mut self,
        id: i64,
        run: RunContext<'_>,
        task_result: Option<TaskResult>,
        ctx: &mut Ctx<Self>,
    ) {
        let RunContext { key, executions, index, .. } = run;
        let at = TaskContext { id, key, executions, index };
        let Some(Some(task)) = self.batcher.immediate.get(at.id).map(|task| task.task.clone()) else { return };
        match task {
            Task::StartChild(task) => self.start_child(at, task.initiated_event_id, task_result, ctx),
            Task::SignalExternal(task) => self.signal_external(at, task.initiated_event_id, task_result, ctx),
            Task::Callback(task) => self.callback(at, task, task_result, ctx),
            Task::AskParent(_) => self.ask_parent(at, task_result, ctx),
            Task::CancelExternal(task) => self.cancel_external(at, task.initiated_event_id, task_result, ctx),
            Task::Visibility(_) => self.visibility().read_record(id, at.executions, at.index, ctx.now()),
            Task::Schedule(task) => self.run_effect(at, &NewTask::Schedule(task), task_result, ctx),
            Task::Effect(task) => self.run_effect(at, &NewTask::Effect(Box::new(task)), task_result, ctx),
            Task::Batch(task) => self.run_batch(at, &task, ctx),
            Task::WorkflowTask(task) => self.offer_if_awaited(at, &NewTask::Workflow(task), ctx),
            Task::ActivityTask(task) => self.offer_if_awaited(at, &NewTask::Activity(task), ctx),
            Task::ReportClose(_) | Task::CloseChild(_) => {}
        }
    }

    /// Finishes a task whose run is gone. A visibility task deletes the run's record.
    pub(in crate::shard) fn drop_task(&mut self, id: i64, key: ExecutionKey) {
        match self.batcher.immediate.get(id).map(|task| task.task.as_ref()) {
            Some(Some(Task::Visibility(_))) => self.batcher.visibility.answer(id, VisibilityChange::Remove { key }),
            Some(_) | None => self.batcher.immediate.finish(id),
        }
    }

    /// Handles the response to a notification task. A recipient that no longer exists needs no notification.
    pub(in crate::shard) fn on_response(&mut self, id: i64, result: ServiceResult<()>, ctx: &Ctx<Self>) {
        match result {
            Err(error) if error.kind.retry() == Retry::Yes => self.retry_task(id, ctx),
            Err(error) => {
                tracing::debug!(shard = %self.parts.id, id, %error, "task rejected");
                self.batcher.immediate.finish(id);
            }
            Ok(()) => self.batcher.immediate.finish(id),
        }
    }

    /// Returns a callback that passes a task's result to the shard. The result is ignored if the lease has changed or
    /// the shard has stopped; the task is then reloaded from the store and restarts.
    fn result_callback(&self, id: i64, ctx: &Ctx<Self>) -> impl FnOnce(TaskResult) + Send + use<> {
        let (myself, epoch) = (ctx.incarnation(), self.lifecycle.epoch());
        move |task_result| {
            let _ = myself.tell(ShardMsg::TaskEnded { epoch, id, task_result });
        }
    }

    /// Calls another execution for a task. The response comes back as a [`TaskResult`].
    fn call<Q: 'static, R: Send + 'static>(
        &self,
        id: i64,
        caller: Caller,
        to: Address,
        request: Q,
        task_result: impl FnOnce(ServiceResult<R>) -> TaskResult + Send + 'static,
        ctx: &Ctx<Self>,
    ) where
        HistoryCall: From<Ask<Q, R>>,
    {
        let report_result = self.result_callback(id, ctx);
        let ask = Ask::with_callback(caller, request, move |result| report_result(task_result(result)));
        self.parts.history.send(to, ask.into());
    }

    /// Records a task's result in its run. The task finishes once that is durable, or if the run ignores the result.
    fn record_task_result(
        &mut self,
        at: TaskContext<'_>,
        decide: impl FnOnce(&WorkflowState, &mut Env<'_>) -> ServiceResult<Decision<()>>,
        then: fn(&mut Immediate, i64),
        ctx: &Ctx<Self>,
    ) {
        let TaskContext { id, key, executions, index } = at;
        let Some(caller) = self.caller_or_retry(id, &key.namespace_id, ctx) else { return };
        let namespace: Arc<Namespace> = caller.namespace;
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        let state = &executions.runs[index].state;
        let transition = decide(state, &mut env).ok().and_then(|decision| decision.transition);
        let Some(transition) = transition else { return self.batcher.immediate.finish(id) };
        let transition = limits::bounded(state, transition, &mut env);
        self.commit(key, executions, index, transition, once_stored(id, then), ctx);
    }

    /// Like [`Self::record_task_result`], for a non-workflow run whose state machine has already decided.
    fn record_in_archetype_run(&mut self, at: TaskContext<'_>, transition: Option<Transition<AnyState>>) {
        let TaskContext { id, key, executions, index } = at;
        let Some(transition) = transition else { return self.batcher.immediate.finish(id) };
        self.change_archetype_run(key, executions, index, transition, once_stored(id, Immediate::finish));
    }

    /// Returns an internal caller for a namespace. If the namespace is unknown on this node, schedules a retry of the
    /// task.
    fn caller_or_retry(&mut self, id: i64, namespace: &NamespaceId, ctx: &Ctx<Self>) -> Option<Caller> {
        let caller = self.internal_caller(namespace);
        if caller.is_none() {
            self.batcher.immediate.retry_at(id, ctx.now() + UNKNOWN_NAMESPACE_DELAY);
        }
        caller
    }

    /// Returns an internal caller for a namespace, without a deadline; `None` if the namespace is gone.
    pub(in crate::shard) fn internal_caller(&self, namespace: &NamespaceId) -> Option<Caller> {
        let namespace: Arc<Namespace> = self.parts.namespaces.by_id(namespace)?;
        Some(Caller { trace: self.batcher.trace.clone(), ..Caller::server(namespace) })
    }
}

/// Continues a task once its result is durable. After a failed write the shard reloads, and the task restarts.
fn once_stored(id: i64, then: fn(&mut Immediate, i64)) -> AfterCommit {
    Box::new(move |shard, result, _| {
        if result.is_ok() {
            then(&mut shard.batcher.immediate, id);
        }
    })
}
