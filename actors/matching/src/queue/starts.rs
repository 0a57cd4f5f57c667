//! Matches of tasks with polls: asks history to record the start, and handles its response.

use perdure_kernel::{Archetype, BusinessKey, ErrorKind, ServiceError, ServiceResult, Timestamp};
use perdure_proto::{
    api::{taskqueue::PollerScalingDecision, workflowservice as ws},
    records::QueuedTask,
    tokens,
};
use perdure_rpc::{Address, Ask, Caller, HistoryCall, MatchingCall, QueueKind, history::QueryTaskStart};
use perdure_runtime::{Ctx, Delivery, DeliveryOutcome};
use perdure_task_queue::{AskId, Input, PollId, QueryId, StartId, StartOutcome, TaskSource, Work};
use prost::Message;
use std::time::Duration;

use super::{
    QueueMsg, TaskQueue,
    asks::{PendingPoll, PollAsk, QUERY_WAIT_DEFAULT},
    kinds::{ActivityPoll, AnswerOf, AskOf, PollKind, WorkflowPoll},
};

/// A match that waits for history's response.
pub(super) struct PendingStart {
    poll: PollId,
    waiting: PendingPoll,
    task: Option<DispatchedTask>,
    query: Option<QueryId>,
}

/// A task in flight to a poller.
pub(super) struct DispatchedTask {
    /// The task's run.
    run: Address,
    /// The request id of the task's start.
    request_id: String,
    source: TaskSource,
    waited: Duration,
}

impl DispatchedTask {
    /// Returns a handle that reports the task's delivery outcome to the queue.
    fn delivery(self, start: StartId, ctx: &Ctx<TaskQueue>) -> Delivery {
        let (myself, request_id) = (ctx.incarnation(), self.request_id);
        Delivery::with_callback(move |delivery_outcome| {
            // If the queue is gone, the shard that added the task offers it to the next queue.
            let _ = myself.tell(QueueMsg::Delivered(start, request_id, delivery_outcome));
        })
    }
}

impl TaskQueue {
    pub(super) fn start(&mut self, start: StartId, poll: PollId, work: Work, ctx: &Ctx<Self>) {
        let Some(waiting) = self.polls.remove(&poll).filter(|waiting| !waiting.ask.is_closed()) else {
            return self.inputs.push_back(Input::Started { start, outcome: StartOutcome::PollerGone });
        };
        match work {
            Work::Task { task, request, source, waited } => {
                let Some(to) = self.address_of(&task) else {
                    // A stored task without an execution can never be started.
                    tracing::error!(queue = %self.name, "dropping a task that names no execution");
                    self.polls.insert(poll, waiting);
                    return self.inputs.push_back(Input::Started { start, outcome: StartOutcome::Dropped });
                };
                let request_id = if task.start_request_id.is_empty() {
                    format!("{}:{request}", self.incarnation)
                } else {
                    task.start_request_id.clone()
                };
                let given = DispatchedTask { run: to.clone(), request_id: request_id.clone(), source, waited };
                let (task, queue) = (QueuedTask::clone(&task), self.name.clone());
                let caller = waiting.ask.caller().clone();
                match &waiting.ask {
                    PollAsk::Workflow(ask) => {
                        let request = WorkflowPoll::start(ask.request.request.clone(), task, request_id, queue);
                        self.ask_history::<WorkflowPoll>(start, to, request, caller, ctx);
                    }
                    PollAsk::Activity(ask) => {
                        let request = ActivityPoll::start(ask.request.request.clone(), task, request_id, queue);
                        self.ask_history::<ActivityPoll>(start, to, request, caller, ctx);
                    }
                }
                self.starts.insert(start, PendingStart { poll, waiting, task: Some(given), query: None });
            }
            Work::Query { query } => {
                let Some(run) = self.queries.get(&query).map(|ask| ask.request.run.clone()) else {
                    self.polls.insert(poll, waiting);
                    return self.inputs.push_back(Input::Started { start, outcome: StartOutcome::Dropped });
                };
                let myself = ctx.incarnation();
                let request = QueryTaskStart { sticky: self.name.kind == QueueKind::Sticky };
                let call = Ask::with_callback(waiting.ask.caller().clone(), request, move |result| {
                    let _ = myself.tell(QueueMsg::QueryTaskStarted(start, result));
                });
                self.starts.insert(start, PendingStart { poll, waiting, task: None, query: Some(query) });
                self.shared.history.send(run.into(), call.into());
            }
        }
    }

    pub(super) fn address_of(&self, task: &QueuedTask) -> Option<Address> {
        let execution = task.execution.as_ref()?;
        let archetype = Archetype(u16::try_from(execution.archetype).ok()?);
        let business_id = execution.business_id.as_str().into();
        let key = BusinessKey { namespace_id: self.name.namespace_id.clone(), archetype, business_id };
        Some(Address::new(key, &execution.run_id))
    }

    fn ask_history<K: PollKind>(&self, start: StartId, to: Address, request: K::Start, caller: Caller, ctx: &Ctx<Self>)
    where
        MatchingCall: From<AskOf<K>>,
        HistoryCall: From<Ask<Box<K::Start>, Box<K::Response>>>,
    {
        let myself = ctx.incarnation();
        let call = Ask::with_callback(caller, Box::new(request), move |answer| {
            let _ = myself.tell(K::started(start, answer));
        });
        self.shared.history.send(to, call.into());
    }

    pub(super) fn task_started<K: PollKind>(&mut self, start: StartId, answer: AnswerOf<K>, ctx: &mut Ctx<Self>)
    where
        MatchingCall: From<AskOf<K>>,
        HistoryCall: From<Ask<Box<K::Start>, Box<K::Response>>>,
    {
        let Some(started) = self.starts.remove(&start) else { return };
        let mut response = match answer {
            Ok(response) => response,
            Err(error) => {
                let outcome = self.outcome_of(&error, started.task.as_ref());
                return self.not_started(start, started, outcome, ctx);
            }
        };
        let PendingStart { poll, waiting: PendingPoll { ask, since }, task, query } = started;
        match K::ask(ask) {
            Ok(ask) => {
                let source = task.as_ref().map_or(TaskSource::Memory, |given| given.source);
                K::complete(&mut response, self.machine.backlog_count(), self.advice(since, source, ctx));
                self.count_success(task.as_ref());
                // Update the state machine first, because the delivery outcome may arrive immediately.
                self.feed(Input::Started { start, outcome: StartOutcome::Delivered }, ctx);
                ask.reply
                    .deliver(Ok(response), task.map_or_else(Delivery::untracked, |given| given.delivery(start, ctx)));
            }
            Err(ask) => {
                let started = PendingStart { poll, waiting: PendingPoll { ask: *ask, since }, task, query };
                self.not_started(start, started, StartOutcome::Dropped, ctx);
            }
        }
    }

    /// Advises the worker whether to keep more polls open, or fewer.
    fn advice(&mut self, since: Timestamp, source: TaskSource, ctx: &Ctx<Self>) -> Option<PollerScalingDecision> {
        let delta = self.machine.scaling(ctx.now(), since, source)?;
        Some(PollerScalingDecision { poll_request_delta_suggestion: delta })
    }

    pub(super) fn query_task_started(
        &mut self,
        start: StartId,
        result: ServiceResult<Box<ws::PollWorkflowTaskQueueResponse>>,
        ctx: &mut Ctx<Self>,
    ) {
        let Some(started) = self.starts.remove(&start) else { return };
        let asked = started.query.filter(|query| self.queries.contains_key(query));
        match (result, asked, started) {
            (
                Ok(mut response),
                Some(query),
                PendingStart { waiting: PendingPoll { ask: PollAsk::Workflow(ask), since }, .. },
            ) => {
                response.poller_scaling_decision = self.advice(since, TaskSource::Memory, ctx);
                let token = tokens::QueryTask {
                    namespace_id: self.name.namespace_id.to_string(),
                    task_queue: self.key.name.clone(),
                    query_id: self.query_id(query),
                    sticky: self.name.kind == QueueKind::Sticky,
                };
                response.task_token = token.encode_to_vec().into();
                response.query = self.queries.get(&query).map(|ask| ask.request.query.clone());
                self.count(|metrics| &metrics.poll_success);
                let myself = ctx.incarnation();
                let lost = move || {
                    // A stopped actor has already rejected the query.
                    let _ = myself.tell(QueueMsg::QueryUndelivered(query));
                };
                ask.reply.deliver(Ok(response), Delivery::new(lost));
                self.feed(Input::Started { start, outcome: StartOutcome::Delivered }, ctx);
            }
            (Err(error), Some(query), started) => {
                if let Some(ask) = self.queries.remove(&query) {
                    ask.refuse(error);
                }
                self.not_started(start, started, StartOutcome::Dropped, ctx);
            }
            (Ok(_) | Err(_), _, started) => self.not_started(start, started, StartOutcome::Dropped, ctx),
        }
    }

    /// Handles a task's delivery outcome.
    pub(super) fn delivered(
        &mut self,
        start: StartId,
        request_id: String,
        delivery_outcome: DeliveryOutcome,
        ctx: &mut Ctx<Self>,
    ) {
        if delivery_outcome == DeliveryOutcome::Arrived {
            return self.feed(Input::Arrived { start }, ctx);
        }
        tracing::debug!(queue = %self.name, start = request_id, "a task did not reach its worker");
        self.count(|metrics| &metrics.tasks_retried);
        let ask = AskId(self.number());
        self.feed(Input::Lost { start, request_id, ask }, ctx);
    }

    /// Requeues a query whose worker disconnected before delivery.
    pub(super) fn take_query_back(&mut self, query: QueryId, ctx: &mut Ctx<Self>) {
        let Some(ask) = self.queries.get(&query) else { return };
        let deadline = ask.caller.deadline.unwrap_or(ctx.now() + QUERY_WAIT_DEFAULT);
        self.feed(Input::QueryAnswered { query }, ctx);
        self.feed(Input::QueryAdded { query, deadline }, ctx);
    }

    /// Handles a failed start. The poll keeps waiting.
    fn not_started(&mut self, start: StartId, started: PendingStart, outcome: StartOutcome, ctx: &mut Ctx<Self>) {
        let PendingStart { poll, waiting, .. } = started;
        self.polls.insert(poll, waiting);
        self.feed(Input::Started { start, outcome }, ctx);
        self.watch_poll(poll, ctx);
    }

    fn count_success(&self, task: Option<&DispatchedTask>) {
        let (Some(metrics), Some(DispatchedTask { source, waited, .. })) = (&self.metrics, task) else { return };
        metrics.poll_success.increment(1);
        match source {
            TaskSource::Memory => {
                metrics.poll_success_sync.increment(1);
                metrics.sync_match.record(*waited);
            }
            TaskSource::Backlog => metrics.async_match.record(*waited),
        }
    }

    /// Decides what happens to a task whose start history rejected.
    fn outcome_of(&self, error: &ServiceError, task: Option<&DispatchedTask>) -> StartOutcome {
        match error.kind {
            // The normal errors for a stale task.
            ErrorKind::StaleTask | ErrorKind::NotFound | ErrorKind::NamespaceNotFound { .. } => {
                tracing::debug!(queue = %self.name, %error, "dropping a stale task");
                StartOutcome::Dropped
            }
            ErrorKind::Unavailable
            | ErrorKind::ResourceExhausted { .. }
            | ErrorKind::DeadlineExceeded
            | ErrorKind::Canceled
            | ErrorKind::StickyWorkerUnavailable => {
                self.count(|metrics| &metrics.tasks_retried);
                StartOutcome::Later
            }
            // A retry would always fail. The run's own timeouts handle the task.
            ErrorKind::InvalidArgument
            | ErrorKind::NamespaceAlreadyExists
            | ErrorKind::NamespaceInvalidState { .. }
            | ErrorKind::WorkflowExecutionAlreadyStarted { .. }
            | ErrorKind::ActivityExecutionAlreadyStarted { .. }
            | ErrorKind::FailedPrecondition
            | ErrorKind::WorkflowNotReady
            | ErrorKind::QueryFailed { .. }
            | ErrorKind::Aborted
            | ErrorKind::MultiOperation { .. }
            | ErrorKind::MultiOperationAborted
            | ErrorKind::PermissionDenied
            | ErrorKind::Unimplemented
            | ErrorKind::DataLoss
            | ErrorKind::Internal => {
                let (workflow_id, run_id) =
                    task.map(|DispatchedTask { run, .. }| (&*run.key.business_id, &*run.run_id)).unzip();
                tracing::error!(queue = %self.name, workflow_id, run_id, %error, "dropping a task that cannot be started");
                self.count(|metrics| &metrics.tasks_not_retryable);
                StartOutcome::Dropped
            }
        }
    }
}
