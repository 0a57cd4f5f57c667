//! Hands workflow and activity tasks to matching.

use perdure_execution::workflow::{NewTask, WorkflowState};
use perdure_kernel::{
    Archetype, BusinessKey, ErrorKind, ExecutionKey, NamespaceId, ServiceResult, Timestamp, error::Retry,
};
use perdure_proto::{
    peer::{AwaitsWorker, ReturnTask},
    records::{self, immediate_task::Task},
};
use perdure_rpc::{
    Ask, Caller, QueueName, TaskType,
    matching::{AddTask, MatchingCall},
};
use perdure_runtime::{Ctx, Reply};

use super::TaskContext;
use crate::shard::{
    Shard,
    batcher::immediate::{execution_key, stored_task},
    context::{CallContext, RunContext},
    memory::{executions::Executions, job::TaskResult},
    message::ShardMsg,
};

impl Shard {
    /// Offers a task to matching.
    pub(in crate::shard) fn offer(&mut self, id: i64, ctx: &Ctx<Self>) {
        let Some(task) = self.batcher.immediate.get(id) else { return };
        let Some(mut add) = add_task(task, ctx.now()) else { return self.batcher.immediate.finish(id) };
        add.task.offered_before = self.batcher.has_inherited(id);
        self.batcher.immediate.start_of(id).clone_into(&mut add.task.start_request_id);
        let Some(caller) = self.internal_caller(&add.queue.namespace_id) else {
            // A deleted namespace's runs are gone, so their tasks are dropped too.
            return self.batcher.immediate.run_again(id);
        };
        let queue = add.queue.clone();
        let report_result = self.result_callback(id, ctx);
        let ask = Ask::with_callback(caller, add, move |result: ServiceResult<()>| {
            report_result(TaskResult::Notified(result))
        });
        self.parts.matching.send(&queue, MatchingCall::AddTask(ask));
    }

    /// Offers a task that a previous owner left, or whose namespace was unknown here, unless it is stale.
    pub(super) fn offer_if_awaited(&mut self, at: TaskContext<'_>, task: &NewTask, ctx: &Ctx<Self>) {
        // After a crash, a start may have been stored without a response. After a handover, the worker has the task.
        let run = at.executions.runs.get(at.index).filter(|_| matches!(task, NewTask::Workflow(_)));
        let start = run.and_then(|run| run.state.started_task()).map(|task| task.request_id.clone());
        let is_with_worker = start.is_some() && self.lifecycle.was_handed_over();
        if is_with_worker || !self.awaits_worker(at.key, at.executions, at.index, task) {
            self.batcher.immediate.finish(at.id);
        } else if self.caller_or_retry(at.id, &at.key.namespace_id, ctx).is_some() {
            if let Some(start) = start {
                self.batcher.immediate.reuse_start(at.id, start);
            }
            self.offer(at.id, ctx);
        }
    }

    /// Responds whether a task in matching's backlog still has to be delivered to a worker.
    pub(in crate::shard) fn report_whether_awaited(
        &self,
        at: CallContext<'_>,
        request: &AwaitsWorker,
        reply: Reply<ServiceResult<bool>>,
    ) {
        let task = request.task.clone().unwrap_or_default();
        let records::QueuedTask { scheduled_event_id, attempt, stamp, .. } = task;
        let task = if request.is_workflow_task {
            NewTask::Workflow(records::DispatchWorkflowTask {
                scheduled_event_id,
                attempt,
                stamp,
                ..Default::default()
            })
        } else {
            NewTask::Activity(records::DispatchActivityTask {
                scheduled_event_id,
                attempt,
                stamp,
                ..Default::default()
            })
        };
        let awaited = at.run().is_some_and(|run| self.awaits_worker(run.key, run.executions, run.index, &task));
        if awaited {
            return reply.send(Ok(true));
        }
        // Matching will drop the task.
        self.respond_after_lease_check(reply, false);
    }

    fn awaits_worker(&self, key: &BusinessKey, executions: &Executions, index: usize, task: &NewTask) -> bool {
        if key.archetype == Archetype::WORKFLOW {
            executions.runs.get(index).is_some_and(|run| run.state.awaits_worker(task))
        } else {
            self.archetype_run_awaits_worker(key, executions, index, task)
        }
    }

    /// Handles matching's response to an offer.
    pub(in crate::shard) fn offered(&mut self, id: i64, result: ServiceResult<()>, ctx: &Ctx<Self>) {
        let Err(error) = result else { return self.batcher.immediate.finish(id) };
        self.keep_start(id);
        if error.kind == ErrorKind::StickyWorkerUnavailable {
            // The sticky worker is gone. Fall back to the normal queue.
            if let Some(Task::WorkflowTask(task)) =
                self.batcher.immediate.get_mut(id).and_then(|task| task.task.as_mut())
            {
                task.sticky = false;
                task.task_queue.clone_from(&task.normal_task_queue);
                return self.offer(id, ctx);
            }
        }
        match error.kind.retry() {
            Retry::Yes => self.retry_task(id, ctx),
            Retry::No => {
                tracing::debug!(shard = %self.parts.id, id, %error, "task dropped by matching");
                self.batcher.immediate.finish(id);
            }
        }
    }
}

/// Recovery of lost task starts.
impl Shard {
    /// The request id under which to start a task: the id of an existing start by another queue, if that start may be
    /// taken over, and otherwise `asked`.
    ///
    /// A task that is still on offer has reached no worker. On a single node, another queue also means that the first
    /// one has failed, so a workflow task is dispatched again: if two workers have it, the first completion wins. In a
    /// cluster the queue may only have moved, and its backlog still lists tasks that workers are running.
    pub(in crate::shard) fn start_id<'a>(
        &self,
        state: &'a WorkflowState,
        task_type: TaskType,
        scheduled_event_id: i64,
        asked: &'a str,
    ) -> &'a str {
        let may_repeat = task_type == TaskType::Workflow && !self.lifecycle.is_shared();
        start_request_id(state, task_type, scheduled_event_id)
            .filter(|start_request_id| queue_of(start_request_id) != queue_of(asked))
            .filter(|_| may_repeat || self.is_on_offer(state, task_type, scheduled_event_id))
            .unwrap_or(asked)
    }

    /// Makes a task that matching returned keep its start request id. Otherwise the next queue could reuse that start
    /// only while the task is on offer, and would treat the task as done after storing it.
    fn keep_start(&mut self, id: i64) {
        if self.lifecycle.was_handed_over() && self.batcher.has_inherited(id) {
            // The start may belong to the previous owner's offer, whose queue delivers or returns the task.
            return;
        }
        let Some(records::ImmediateTask { execution: Some(execution), task: Some(task), .. }) =
            self.batcher.immediate.get(id)
        else {
            return;
        };
        let Some((task_type, scheduled_event_id)) = for_worker(task) else { return };
        let key = execution_key(execution);
        let start = self.run_mut(&key).and_then(|run| start_request_id(&run.state, task_type, scheduled_event_id));
        if let Some(start) = start.map(str::to_owned) {
            self.batcher.immediate.reuse_start(id, start);
        }
    }

    /// Offers a started task that reached no worker again, with its existing start, and responds true. If this shard
    /// owner still has the task on offer, responds false: the queue's rejection of that offer causes the retry.
    pub(in crate::shard) fn task_returned(&self, at: CallContext<'_>, ask: Ask<Box<ReturnTask>, bool>) {
        let Some((target, Ask { caller, request, reply, .. })) = at.run_for(ask) else { return };
        let RunContext { key, executions, index, .. } = target;
        if key.archetype != Archetype::WORKFLOW {
            return reply.send(Ok(false));
        }
        let state = &executions.runs[index].state;
        let ReturnTask { task, is_workflow_task, task_queue } = *request;
        let task = task.unwrap_or_default();
        let (task_type, name) = if is_workflow_task {
            // The sticky queue may have lost its worker too, so use the normal queue.
            (TaskType::Workflow, state.task_queue())
        } else {
            (TaskType::Activity, &*task_queue)
        };
        if self.is_on_offer(state, task_type, task.scheduled_event_id) {
            return reply.send(Ok(false));
        }
        reply.send(Ok(true));
        if start_request_id(state, task_type, task.scheduled_event_id) != Some(&*task.start_request_id) {
            // The task has ended in the meantime.
            return;
        }
        let queue = QueueName::normal(&key.namespace_id, name, task_type);
        let add = AddTask { queue: queue.clone(), task };
        let ask = Ask::with_callback(Caller { deadline: None, ..caller }, add, |result: ServiceResult<()>| {
            if let Err(error) = result {
                tracing::debug!(%error, "a task that had reached no worker is left to its timeout");
            }
        });
        self.parts.matching.send(&queue, MatchingCall::AddTask(ask));
    }

    /// Whether a task is certain to be with no worker: see `Immediate::is_on_offer`.
    fn is_on_offer(&self, state: &WorkflowState, task_type: TaskType, scheduled_event_id: i64) -> bool {
        let asked = Some((task_type, scheduled_event_id));
        self.batcher.immediate.is_on_offer(state.run_id(), |task| for_worker(task) == asked)
    }
}

/// The type and scheduled event id of a worker task; `None` for internal tasks.
fn for_worker(task: &Task) -> Option<(TaskType, i64)> {
    match task {
        Task::WorkflowTask(task) => Some((TaskType::Workflow, task.scheduled_event_id)),
        Task::ActivityTask(task) => Some((TaskType::Activity, task.scheduled_event_id)),
        _another => None,
    }
}

/// A task's start request id, if it is started.
fn start_request_id(state: &WorkflowState, task_type: TaskType, scheduled_event_id: i64) -> Option<&str> {
    match task_type {
        TaskType::Workflow => state.started_task().map(|task| &*task.request_id),
        TaskType::Activity => {
            let attempt = state.attempt(scheduled_event_id).filter(|attempt| attempt.started_time != 0);
            attempt.map(|attempt| &*attempt.request_id)
        }
    }
}

/// The queue incarnation that generated a start request id.
fn queue_of(start_id: &str) -> &str {
    start_id.rsplit_once(':').map_or("", |(queue, _)| queue)
}

/// Speculative workflow tasks, which are in memory only. If one is lost, the run's own timeout recovers it.
impl Shard {
    /// Offers a task that has no row.
    pub(in crate::shard) fn offer_from_memory(&self, key: &ExecutionKey, task: NewTask, ctx: &Ctx<Self>) {
        self.offer_once(stored_task(0, key, task), ctx);
    }

    /// Offers a task on the normal queue, because its sticky worker is gone.
    pub(in crate::shard) fn offer_to_any(&self, mut task: records::ImmediateTask, ctx: &Ctx<Self>) {
        if let Some(Task::WorkflowTask(task)) = task.task.as_mut() {
            task.sticky = false;
            task.task_queue.clone_from(&task.normal_task_queue);
        }
        self.offer_once(task, ctx);
    }

    fn offer_once(&self, task: records::ImmediateTask, ctx: &Ctx<Self>) {
        let Some(add) = add_task(&task, ctx.now()) else { return };
        let Some(caller) = self.internal_caller(&add.queue.namespace_id) else { return };
        let queue = add.queue.clone();
        let myself = ctx.incarnation();
        let ask = Ask::with_callback(caller, add, move |result: ServiceResult<()>| match result {
            Ok(()) => {}
            Err(error) if error.kind == ErrorKind::StickyWorkerUnavailable => {
                // A stopped shard has forgotten the task.
                let _ = myself.tell(ShardMsg::StickyWorkerGone(Box::new(task)));
            }
            Err(error) => tracing::debug!(%error, "a speculative workflow task did not reach matching"),
        });
        self.parts.matching.send(&queue, MatchingCall::AddTask(ask));
    }
}

/// Converts a task to a request for matching.
fn add_task(task: &records::ImmediateTask, now: Timestamp) -> Option<AddTask> {
    let execution = task.execution.as_ref()?;
    let namespace = NamespaceId::from(execution.namespace_id.as_str());
    let queued =
        records::QueuedTask { execution: Some(execution.clone()), created_at: now.as_nanos(), ..Default::default() };
    let expires = |after: i64| if after == 0 { 0 } else { now.as_nanos().saturating_add(after) };
    Some(match task.task.as_ref()? {
        Task::WorkflowTask(task) => AddTask {
            queue: if task.sticky {
                QueueName::sticky(&namespace, &task.task_queue)
            } else {
                QueueName::normal(&namespace, &task.task_queue, TaskType::Workflow)
            },
            task: records::QueuedTask {
                scheduled_event_id: task.scheduled_event_id,
                attempt: task.attempt,
                stamp: task.stamp,
                expires_at: expires(task.schedule_to_start),
                priority: task.priority.clone(),
                ..queued
            },
        },
        Task::ActivityTask(task) => AddTask {
            queue: QueueName::normal(&namespace, &task.task_queue, TaskType::Activity),
            task: records::QueuedTask {
                scheduled_event_id: task.scheduled_event_id,
                attempt: task.attempt,
                stamp: task.stamp,
                expires_at: expires(task.schedule_to_start),
                priority: task.priority.clone(),
                ..queued
            },
        },
        Task::StartChild(_)
        | Task::SignalExternal(_)
        | Task::CancelExternal(_)
        | Task::ReportClose(_)
        | Task::CloseChild(_)
        | Task::AskParent(_)
        | Task::Callback(_)
        | Task::Visibility(_)
        | Task::Schedule(_)
        | Task::Effect(_)
        | Task::Batch(_) => return None,
    })
}
