//! Workers. Each caches the runs that it has worked on, until it stops abruptly and another replaces it.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc, time::Duration};

use perdure_kernel::{Random, invariants::Invariant, random::SplitMix};
use perdure_proto::api::{
    common::WorkflowExecution,
    enums::QueryResultType,
    history::HistoryEvent,
    query::WorkflowQueryResult,
    taskqueue::{StickyExecutionAttributes, TaskQueue},
    workflowservice::{
        GetWorkflowExecutionHistoryRequest, PollActivityTaskQueueRequest, PollActivityTaskQueueResponse,
        PollNexusTaskQueueRequest, PollWorkflowTaskQueueRequest, PollWorkflowTaskQueueResponse,
        ResetStickyTaskQueueRequest, RespondQueryTaskCompletedRequest, RespondWorkflowTaskCompletedRequest,
        RespondWorkflowTaskFailedRequest, TerminateWorkflowExecutionRequest,
    },
};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    Workload,
    calls::{POLL, RETRY_PAUSE, Rpc, SHORT_CALL, with_deadline},
    heartbeats,
    journal::RunPart,
    messages,
    progress::Progress,
    reports::ActivityReporter,
    script::ActivityScript,
    updates,
};

/// Concurrent polls of a worker for each kind of task.
const POLLS: usize = 2;

/// The lifetime of a worker in seconds: the minimum and the random range above it.
const LIFETIME_SECONDS: (u64, u64) = (15, 60);

/// How long a response is retried. After that, its task has timed out anyway.
pub(super) const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// Pause between two heartbeats.
const HEARTBEAT_PAUSE: Duration = Duration::from_millis(300);

/// One in this many workflow tasks is dropped, and one is failed.
const ONE_IN: u64 = 50;

/// After one in this many workflow tasks, the worker evicts the run and resets its sticky queue.
const FORGETS_ONE_IN: u64 = 30;

/// One in this many activity attempts is reported by id instead of by task token.
const BY_IDS_ONE_IN: u64 = 4;

/// The schedule-to-start timeout of sticky queues.
const STICKY_WAIT: Duration = Duration::from_secs(2);

/// Runs one worker after another in a slot.
pub(super) async fn keep(workload: Workload, slot: u32) {
    let mut random = workload.fork();
    for life in 0.. {
        let name = format!("worker-{slot}-{life}");
        let sticky = format!("{}-{name}", workload.0.queue);
        let worker = Rc::new(Worker {
            sticky: sticky.clone(),
            name: name.clone(),
            workload: workload.clone(),
            known: RefCell::default(),
            random: RefCell::new(SplitMix::new(random.next_u64())),
        });
        let lifetime = Duration::from_secs(LIFETIME_SECONDS.0 + random.below(LIFETIME_SECONDS.1));
        let mut polls = JoinSet::new();
        polls.spawn_local(heartbeats::arrive(workload.clone(), slot as usize, name.clone()));
        for index in 0..POLLS {
            let first = slot as usize + index;
            polls.spawn_local(Rc::clone(&worker).workflow_tasks(first, false));
            polls.spawn_local(Rc::clone(&worker).activity_tasks(first));
        }
        polls.spawn_local(Rc::clone(&worker).workflow_tasks(slot as usize, true));
        polls.spawn_local(Rc::clone(&worker).nexus_tasks(slot as usize));
        // Its polls and its tasks in flight are dropped with it.
        let _ = timeout(lifetime, async { while polls.join_next().await.is_some() {} }).await;
        drop(polls);
        if random.below(2) == 0 {
            heartbeats::leave(&workload, slot as usize, &name, &sticky).await;
        }
    }
}

struct Worker {
    workload: Workload,
    name: String,
    /// The name of its sticky queue.
    sticky: String,
    /// The cached runs, by run id.
    known: RefCell<BTreeMap<String, Progress>>,
    random: RefCell<SplitMix>,
}

impl Worker {
    fn one_in(&self, of: u64) -> bool {
        self.random.borrow_mut().below(of) == 0
    }

    fn normal_queue(&self) -> TaskQueue {
        messages::normal_queue(&self.workload.0.queue)
    }

    async fn workflow_tasks(self: Rc<Self>, first: usize, sticky: bool) {
        let queue =
            if sticky { messages::sticky_queue(&self.sticky, &self.workload.0.queue) } else { self.normal_queue() };
        let request = PollWorkflowTaskQueueRequest {
            namespace: self.workload.0.namespace.clone(),
            task_queue: Some(queue),
            identity: self.name.clone(),
            ..Default::default()
        };
        for turn in first.. {
            let mut rpc = self.workload.node(turn);
            match rpc.poll_workflow_task_queue(with_deadline(request.clone(), POLL)).await {
                Ok(response) => {
                    let mut task = Some(response.into_inner()).filter(|task| !task.task_token.is_empty());
                    while let Some(given) = task.take() {
                        task = self.workflow_task(turn, given).await;
                    }
                }
                Err(_) => sleep(RETRY_PAUSE).await,
            }
        }
    }

    /// Polls once for Nexus tasks. There are none, but a non-retryable error would make an SDK shut down the whole
    /// worker.
    async fn nexus_tasks(self: Rc<Self>, turn: usize) {
        let (namespace, task_queue) = (self.workload.0.namespace.clone(), Some(self.normal_queue()));
        let request = PollNexusTaskQueueRequest { namespace, task_queue, ..Default::default() };
        let answer = self.workload.node(turn).poll_nexus_task_queue(with_deadline(request, POLL)).await;
        if let Some(status) = answer.err().filter(|status| status.code() == tonic::Code::Unimplemented) {
            self.workload.broken(Invariant::RefusalsAreFair, &self.name, format!("a poll for Nexus tasks: {status}"));
        }
    }

    /// Processes a workflow task. Returns the next one if the response included it.
    async fn workflow_task(
        &self,
        turn: usize,
        task: PollWorkflowTaskQueueResponse,
    ) -> Option<PollWorkflowTaskQueueResponse> {
        let execution = task.workflow_execution.clone().unwrap_or_default();
        let run_id = execution.run_id.clone();
        self.workload.0.journal.borrow_mut().given_workflow_task(&task);
        let progress = self.progress(turn, &task).await?;
        let signals = progress.signals().to_string();
        if task.query.is_some() {
            self.answer_query(turn, task, &signals).await;
            self.known.borrow_mut().insert(run_id, progress);
            return None;
        }
        if progress.is_to_be_terminated() {
            self.terminate(turn, execution).await;
            return None;
        }
        if self.one_in(ONE_IN) {
            return None;
        }
        if self.one_in(ONE_IN) {
            self.fail_task(turn, task).await;
            return None;
        }
        let journal = &self.workload.0.journal;
        let mut results = Vec::new();
        let mut result = |part| {
            let result = journal.borrow_mut().result(&run_id, part);
            results.push(result.clone());
            result
        };
        let (mut commands, messages) = updates::accept_and_complete(&task.messages, |update_id| {
            messages::payloads(&result(RunPart::Update(update_id.to_owned())))
        });
        commands.extend(progress.next(&execution.workflow_id, &self.workload.0.queue, || result(RunPart::Run)));
        let answered = |text: &str| WorkflowQueryResult {
            result_type: QueryResultType::Answered.into(),
            answer: Some(messages::payloads(text)),
            ..Default::default()
        };
        let request = RespondWorkflowTaskCompletedRequest {
            namespace: self.workload.0.namespace.clone(),
            identity: self.name.clone(),
            task_token: task.task_token,
            commands,
            messages,
            query_results: task.queries.into_keys().map(|id| (id, answered(&signals))).collect(),
            return_new_workflow_task: true,
            sticky_attributes: Some(StickyExecutionAttributes {
                worker_task_queue: Some(messages::sticky_queue(&self.sticky, &self.workload.0.queue)),
                schedule_to_start_timeout: Some(messages::duration(STICKY_WAIT)),
            }),
            ..Default::default()
        };
        let call = |mut rpc: Rpc, request| async move { rpc.respond_workflow_task_completed(request).await };
        let answer = self.workload.retry((turn, ANSWER_WITHIN, SHORT_CALL), &request, call).await;
        let Ok(response) = answer.result else {
            // Whatever the outcome, other workers may have advanced the run, so evict it.
            self.known.borrow_mut().remove(&run_id);
            return None;
        };
        results.iter().for_each(|result| journal.borrow_mut().acknowledge(result));
        if self.one_in(FORGETS_ONE_IN) {
            self.forget(turn, task.workflow_execution).await;
        } else {
            self.known.borrow_mut().insert(run_id, progress);
        }
        response.workflow_task.filter(|task| !task.task_token.is_empty())
    }

    /// Resets the sticky queue of an evicted run, so that any worker can get its next task.
    async fn forget(&self, turn: usize, execution: Option<WorkflowExecution>) {
        let request = ResetStickyTaskQueueRequest { namespace: self.workload.0.namespace.clone(), execution };
        // If this fails, the task comes to this worker, which reads the history again.
        let _ = self.workload.node(turn).reset_sticky_task_queue(with_deadline(request, SHORT_CALL)).await;
    }

    /// Terminates a workflow. Its task is redelivered until that succeeds.
    async fn terminate(&self, turn: usize, execution: WorkflowExecution) {
        let request = TerminateWorkflowExecutionRequest {
            namespace: self.workload.0.namespace.clone(),
            workflow_execution: Some(execution),
            reason: "chaos".to_owned(),
            ..Default::default()
        };
        let _ = self.workload.node(turn).terminate_workflow_execution(with_deadline(request, SHORT_CALL)).await;
    }

    /// Replays the task's run from the task's events and the cache, or from the full history if the two do not line up.
    async fn progress(&self, turn: usize, task: &PollWorkflowTaskQueueResponse) -> Option<Progress> {
        let execution = task.workflow_execution.clone().unwrap_or_default();
        let mut request = GetWorkflowExecutionHistoryRequest {
            namespace: self.workload.0.namespace.clone(),
            execution: task.workflow_execution.clone(),
            next_page_token: task.next_page_token.clone(),
            ..Default::default()
        };
        let mut events = task.history.clone().unwrap_or_default().events;
        let known = self.known.borrow_mut().remove(&execution.run_id);
        let next = events.first().map_or(0, |event| event.event_id);
        let mut more = !request.next_page_token.is_empty();
        let (mut progress, until) = match known {
            _ if next == 1 => (Progress::default(), task.started_event_id),
            Some(known) if next == known.last_event + 1 || events.is_empty() => (known, task.started_event_id),
            Some(_) | None => {
                events.clear();
                (request.next_page_token, more) = (bytes::Bytes::new(), true);
                (Progress::default(), i64::MAX)
            }
        };
        events.iter().for_each(|event| progress.take(event));
        while more && progress.last_event < until {
            let (events, next) = self.page(turn, &request).await?;
            events.iter().for_each(|event| progress.take(event));
            more = !next.is_empty();
            request.next_page_token = next;
        }
        // A node that has lost the shard without noticing returns a stale history. SDKs drop such a task too.
        let own = task.history.iter().flat_map(|history| &history.events);
        let is_whole = progress.apply_events(own) && progress.last_event >= task.started_event_id;
        if !is_whole {
            tracing::debug!(execution.run_id, progress.last_event, task.started_event_id, "the history is incomplete");
        }
        is_whole.then_some(progress)
    }

    async fn page(
        &self,
        turn: usize,
        request: &GetWorkflowExecutionHistoryRequest,
    ) -> Option<(Vec<HistoryEvent>, bytes::Bytes)> {
        let call = |mut rpc: Rpc, request| async move { rpc.get_workflow_execution_history(request).await };
        let answer = self.workload.retry((turn, ANSWER_WITHIN, SHORT_CALL), request, call).await;
        let page = answer.result.ok()?;
        Some((page.history.unwrap_or_default().events, page.next_page_token))
    }

    async fn answer_query(&self, turn: usize, task: PollWorkflowTaskQueueResponse, signals: &str) {
        let request = RespondQueryTaskCompletedRequest {
            namespace: self.workload.0.namespace.clone(),
            task_token: task.task_token,
            completed_type: QueryResultType::Answered.into(),
            query_result: Some(messages::payloads(signals)),
            ..Default::default()
        };
        // The query's caller may have given up already.
        let _ = self.workload.node(turn).respond_query_task_completed(with_deadline(request, SHORT_CALL)).await;
    }

    async fn fail_task(&self, turn: usize, task: PollWorkflowTaskQueueResponse) {
        let request = RespondWorkflowTaskFailedRequest {
            namespace: self.workload.0.namespace.clone(),
            identity: self.name.clone(),
            task_token: task.task_token,
            failure: Some(messages::failure()),
            ..Default::default()
        };
        // If this fails, the task times out.
        let _ = self.workload.node(turn).respond_workflow_task_failed(with_deadline(request, SHORT_CALL)).await;
    }

    async fn activity_tasks(self: Rc<Self>, first: usize) {
        let request = PollActivityTaskQueueRequest {
            namespace: self.workload.0.namespace.clone(),
            task_queue: Some(self.normal_queue()),
            identity: self.name.clone(),
            ..Default::default()
        };
        for turn in first.. {
            let mut rpc = self.workload.node(turn);
            match rpc.poll_activity_task_queue(with_deadline(request.clone(), POLL)).await {
                Ok(response) => {
                    let task = response.into_inner();
                    if !task.task_token.is_empty() {
                        self.activity_task(turn, task).await;
                    }
                }
                Err(_) => sleep(RETRY_PAUSE).await,
            }
        }
    }

    async fn activity_task(&self, turn: usize, given: PollActivityTaskQueueResponse) {
        let task: ActivityScript = serde_json::from_str(&messages::text(given.input.as_ref())).unwrap_or_default();
        let by_ids = self.one_in(BY_IDS_ONE_IN);
        let reporter = ActivityReporter::new(&self.workload, turn, &self.name, &given, by_ids);
        let (journal, run_id) = (&self.workload.0.journal, &reporter.run_id);
        journal.borrow_mut().given(run_id, &given.activity_id, given.attempt, self.workload.0.load.calm);
        let attempt = u32::try_from(given.attempt).unwrap_or(0);
        if attempt <= task.fails {
            return reporter.fails(messages::failure()).await;
        }
        if attempt <= task.fails + task.vanishes {
            return;
        }
        for _ in 0..task.beats {
            sleep(HEARTBEAT_PAUSE).await;
            match reporter.beats().await {
                Some(false) => {}
                Some(true) => return reporter.stops().await,
                None => return,
            }
        }
        let result = journal.borrow_mut().result(run_id, RunPart::Activity(given.activity_id));
        if reporter.completes(&result).await {
            journal.borrow_mut().acknowledge(&result);
        }
    }
}
