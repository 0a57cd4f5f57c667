//! The actor of one task queue partition.

mod answers;
mod asks;
mod describe;
mod forward;
mod inherited;
mod kinds;
mod lease;
mod limits;
mod shutdown;
mod starts;
mod store;
mod survey;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use perdure_kernel::{ServiceResult, Timestamp};
use perdure_persistence::{
    StoreResult,
    task_queue::{BacklogSummary, BacklogTask, QueueKey},
};
use perdure_proto::api::workflowservice as ws;
use perdure_rpc::{
    Ask, Caller, MatchingCall, QueueKind, QueueName,
    matching::{DescribeQueue, DirectQuery},
    trace::{Part, Trace},
};
use perdure_runtime::{Actor, Ctx, DeliveryOutcome, Drained, Reply};
use perdure_task_queue::{
    AskId, ForwardId, Input, Output, PartitionRole, PollId, Position, QueryId, QueueMachine, StartId,
};
use tokio::sync::oneshot;

use crate::{
    directory::Shared,
    metrics::QueueMetrics,
    poller_counts::PollerCount,
    settings::{Partitions, QueueSettings},
};
use asks::{PendingPoll, PollAsk};
use forward::ParentResponse;
use kinds::{ActivityPoll, WorkflowPoll};
use limits::QueueRates;
use shutdown::ShutDown;
use starts::PendingStart;
use store::AcquiredQueue;

/// How long settings are cached.
const SETTINGS_AGE_MAX: Duration = Duration::from_secs(1);

/// The span attribute for the task queue name.
const QUEUE: &str = "temporalTaskQueue";

/// Maximum describe requests that wait for the backlog's first page.
const DESCRIBES_WAITING_MAX: usize = 100;

/// A message to a task queue partition.
pub(crate) enum QueueMsg {
    Call(MatchingCall),
    /// The membership view changed, and this queue stays on this node.
    ClusterChanged,
    PollGone(PollId),
    WorkflowTaskStarted(StartId, ServiceResult<Box<ws::PollWorkflowTaskQueueResponse>>),
    ActivityTaskStarted(StartId, ServiceResult<Box<ws::PollActivityTaskQueueResponse>>),
    QueryTaskStarted(StartId, ServiceResult<Box<ws::PollWorkflowTaskQueueResponse>>),
    Leased(ServiceResult<AcquiredQueue>),
    /// The result of checking the lease with this range id.
    LeaseVerified(i64, StoreResult<()>),
    /// The delivery outcome of a task that was sent to a worker.
    Delivered(StartId, String, DeliveryOutcome),
    QueryUndelivered(QueryId),
    Surveyed(StoreResult<BacklogSummary>),
    ConfigStored(StoreResult<()>),
    Appended(StoreResult<()>),
    /// A page of a level, and how many tasks it could hold.
    PageRead(StoreResult<Vec<BacklogTask>>, usize, usize),
    /// Tasks of a level that finished under a previous owner.
    FoundDone(usize, Vec<Position>),
    Acked(StoreResult<()>),
    /// `None` if the forwarded poll was cancelled.
    WorkflowPollForwarded(PollId, Option<ParentResponse<ws::PollWorkflowTaskQueueResponse>>),
    ActivityPollForwarded(PollId, Option<ParentResponse<ws::PollActivityTaskQueueResponse>>),
    TaskForwarded(ForwardId, ServiceResult<()>),
    QueryForwarded(QueryId),
}

impl From<MatchingCall> for QueueMsg {
    fn from(call: MatchingCall) -> Self {
        Self::Call(call)
    }
}

/// The actor: the state machine, and the pending requests that it refers to by id.
pub(crate) struct TaskQueue {
    name: QueueName,
    key: QueueKey,
    line: PollerCount,
    shared: Arc<Shared>,
    machine: QueueMachine,
    /// Distinguishes this incarnation's ids from those of others.
    incarnation: String,
    numbers: u64,
    inputs: VecDeque<Input>,
    outputs: Vec<Output>,
    polls: BTreeMap<PollId, PendingPoll>,
    adds: BTreeMap<AskId, Reply<ServiceResult<()>>>,
    queries: BTreeMap<QueryId, Ask<Box<DirectQuery>, ws::QueryWorkflowResponse>>,
    starts: BTreeMap<StartId, PendingStart>,
    /// Dropping a sender cancels the poll that was forwarded to the parent.
    forwarded: BTreeMap<PollId, oneshot::Sender<()>>,
    /// Levels whose inherited tasks have not been checked yet.
    inherited: BTreeSet<usize>,
    describes: Vec<Ask<DescribeQueue, Box<ws::DescribeTaskQueueResponse>>>,
    /// The latest caller. It supplies the namespace for the queue's own requests.
    caller: Option<Caller>,
    settings: QueueSettings,
    partitions: Partitions,
    settings_at: Timestamp,
    limits: QueueRates,
    metrics: Option<QueueMetrics>,
    shut_down: ShutDown,
    /// When the next roll call is due. Only a root has roll calls.
    probe_at: Option<Timestamp>,
    /// True if the actor stops once nothing is in flight.
    stopping: bool,
}

impl TaskQueue {
    pub(crate) fn new(name: QueueName, shared: Arc<Shared>, now: Timestamp) -> Self {
        let role = match (name.kind, name.partition) {
            (QueueKind::Sticky, _) => PartitionRole::Sticky,
            (QueueKind::Normal, 0) => PartitionRole::Root,
            (QueueKind::Normal, _) => PartitionRole::Child,
        };
        let key = QueueKey {
            namespace_id: name.namespace_id.clone(),
            name: name.rpc_name(),
            task_type: name.task_type as i32,
        };
        let settings = QueueSettings::default();
        Self {
            machine: QueueMachine::new(role, settings.clone(), now),
            incarnation: shared.uuid(),
            line: shared.lines.open(&name),
            name,
            key,
            shared,
            numbers: 0,
            inputs: VecDeque::new(),
            outputs: Vec::new(),
            polls: BTreeMap::new(),
            adds: BTreeMap::new(),
            queries: BTreeMap::new(),
            starts: BTreeMap::new(),
            forwarded: BTreeMap::new(),
            inherited: BTreeSet::new(),
            describes: Vec::new(),
            caller: None,
            settings,
            partitions: Partitions::default(),
            settings_at: Timestamp::EPOCH,
            limits: QueueRates::default(),
            metrics: None,
            shut_down: ShutDown::default(),
            probe_at: (role == PartitionRole::Root).then_some(Timestamp::EPOCH),
            stopping: false,
        }
    }

    fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    /// Feeds an input to the state machine, runs its outputs and sets the timer.
    fn feed(&mut self, input: Input, ctx: &mut Ctx<Self>) {
        let now = ctx.now();
        self.inputs.push_back(input);
        let mut outputs = std::mem::take(&mut self.outputs);
        while let Some(input) = self.inputs.pop_front() {
            self.machine.handle(now, input, &mut outputs);
            for output in outputs.drain(..) {
                self.act(output, ctx);
            }
        }
        self.outputs = outputs;
        self.line.set(self.machine.waiting_polls());
        if self.knows_its_backlog() {
            self.answer_describes(ctx);
        }
        if let Some(at) = self.machine.next_wake(now) {
            ctx.set_timer(at);
        }
        if self.stopping && self.machine.is_drained() && !self.limits.is_writing() {
            ctx.stop();
            self.forward_pending();
        }
    }

    /// Forwards the requests that are still pending when the queue stops to its next owner.
    fn forward_pending(&mut self) {
        let describes = std::mem::take(&mut self.describes).into_iter().map(MatchingCall::from);
        for call in describes.chain(self.limits.take_asks()) {
            self.shared.matching.send_to_partition(&self.name, call);
        }
        self.notify_successor();
    }

    fn act(&mut self, output: Output, ctx: &mut Ctx<Self>) {
        match output {
            Output::Start { start, poll, work } => self.start(start, poll, work, ctx),
            Output::AnswerPollEmpty { poll } => self.answer_poll_empty(poll),
            Output::RefusePoll { poll } => self.refuse_poll(poll),
            Output::AckAdd { ask } => self.acknowledge(ask),
            Output::RefuseAdd { ask, refusal } => self.refuse_add(ask, refusal),
            Output::Return { task, ask } => self.return_to_run(&task, ask),
            Output::FailQuery { query, refusal } => self.fail_query(query, refusal),
            Output::AcquireLease => self.acquire_lease(ctx),
            Output::Append { range_id, tasks } => self.append(range_id, tasks, ctx),
            Output::Survey => self.survey(ctx),
            Output::Read { after, limit } => self.read(after, limit, ctx),
            Output::Ack { range_id, through } => self.ack(range_id, &through, ctx),
            Output::ForwardPoll { poll } => self.forward_poll(poll, ctx),
            Output::ForwardTask { forward, task, until } => self.forward_task(forward, &task, until, ctx),
            Output::ForwardQuery { query } => self.forward_query(query, ctx),
            Output::TaskExpired => self.count(|metrics| &metrics.tasks_dropped),
            Output::GoIdle => {
                if ctx.try_passivate() {
                    tracing::debug!(queue = %self.name, "unloading an idle task queue");
                }
            }
        }
    }

    fn count(&self, counter: impl FnOnce(&QueueMetrics) -> &metrics::Counter) {
        if let Some(metrics) = &self.metrics {
            counter(metrics).increment(1);
        }
    }

    /// Takes the namespace from a caller, and with it the settings and metric labels.
    fn observe(&mut self, caller: &Caller, now: Timestamp) {
        let known = self.caller.as_ref().is_some_and(|known| Arc::ptr_eq(&known.namespace, &caller.namespace));
        if !known {
            self.caller = Some(Caller { deadline: None, trace: Trace::default(), ..caller.clone() });
        }
        if self.metrics.is_none() {
            self.metrics = Some(QueueMetrics::new(&caller.namespace.name, &self.name));
        }
        if !known || now.since(self.settings_at) >= SETTINGS_AGE_MAX {
            self.settings_at = now;
            let settings = self.shared.settings.queue(&caller.namespace.name, &self.name);
            let partitions = self.shared.settings.partitions(&caller.namespace.name, &self.name);
            if (&settings, &partitions) != (&self.settings, &self.partitions) {
                self.machine.set_settings(settings.clone());
                (self.settings, self.partitions) = (settings, partitions);
                self.share_rate();
            }
        }
    }

    fn call(&mut self, call: MatchingCall, ctx: &mut Ctx<Self>) {
        let now = ctx.now();
        self.observe(call.caller(), now);
        let call = call.recorded(Part::Matching, |span| span.note(QUEUE, &self.name.to_string()));
        match call {
            MatchingCall::AddTask(ask) => self.add(ask.request.task, None, ask.reply, ctx),
            MatchingCall::OfferTask(ask) => self.add(ask.request.task, Some(ask.request.until), ask.reply, ctx),
            MatchingCall::Query(ask) => self.query(ask, now, ctx),
            MatchingCall::PollWorkflowTask(ask) => self.poll(PollAsk::Workflow(ask), now, ctx),
            MatchingCall::PollActivityTask(ask) => self.poll(PollAsk::Activity(ask), now, ctx),
            MatchingCall::AnswerQuery(ask) => self.answer_query(*ask.request, ask.reply, ctx),
            MatchingCall::WorkerGone(ask) => {
                ask.reply.send(Ok(()));
                // The next request gets a fresh queue with no pollers.
                ctx.myself().drain();
            }
            MatchingCall::CancelPolls(ask) => self.cancel_polls(ask, ctx),
            MatchingCall::Configure(ask) => self.configure(ask, ctx),
            MatchingCall::FetchConfig(ask) => self.fetch_config(ask, ctx),
            MatchingCall::TakeConfig(ask) => self.take_config(ask, ctx),
            MatchingCall::Describe(ask) => self.describe(ask, ctx),
            MatchingCall::TakeOver(ask) => {
                ask.reply.send(Ok(()));
                self.found_lease(ask.request.range_id, ctx);
            }
        }
    }
}

impl Actor for TaskQueue {
    type Msg = QueueMsg;

    const KIND: &'static str = "task_queue";

    fn started(&mut self, ctx: &mut Ctx<Self>) {
        // A child opens on its first request, because it needs a caller to fetch the root's configuration.
        if self.name.partition == 0 {
            self.feed(Input::Opened, ctx);
        }
    }

    fn handle(&mut self, msg: QueueMsg, ctx: &mut Ctx<Self>) {
        match msg {
            QueueMsg::Call(call) => self.call(call, ctx),
            QueueMsg::ClusterChanged => self.cluster_changed(ctx),
            QueueMsg::PollGone(poll) => self.poll_gone(poll, ctx),
            QueueMsg::WorkflowTaskStarted(start, answer) => self.task_started::<WorkflowPoll>(start, answer, ctx),
            QueueMsg::ActivityTaskStarted(start, answer) => self.task_started::<ActivityPoll>(start, answer, ctx),
            QueueMsg::QueryTaskStarted(start, result) => self.query_task_started(start, result, ctx),
            QueueMsg::Delivered(start, request_id, delivery_outcome) => {
                self.delivered(start, request_id, delivery_outcome, ctx)
            }
            QueueMsg::QueryUndelivered(query) => self.take_query_back(query, ctx),
            QueueMsg::Leased(result) => self.leased(result, ctx),
            QueueMsg::LeaseVerified(range_id, result) => self.lease_verified(range_id, &result, ctx),
            QueueMsg::Surveyed(result) => self.surveyed(result, ctx),
            QueueMsg::ConfigStored(result) => self.config_stored(&result, ctx),
            QueueMsg::Appended(result) => self.appended(result, ctx),
            QueueMsg::PageRead(result, level, limit) => self.page_read(result, level, limit, ctx),
            QueueMsg::FoundDone(level, done) => self.found_done(level, done, ctx),
            QueueMsg::Acked(result) => self.acked(result, ctx),
            QueueMsg::WorkflowPollForwarded(poll, answer) => self.poll_forwarded::<WorkflowPoll>(poll, answer, ctx),
            QueueMsg::ActivityPollForwarded(poll, answer) => self.poll_forwarded::<ActivityPoll>(poll, answer, ctx),
            QueueMsg::TaskForwarded(forward, result) => self.task_forwarded(forward, &result, ctx),
            QueueMsg::QueryForwarded(query) => self.feed(Input::QueryAnswered { query }, ctx),
        }
    }

    fn timer(&mut self, ctx: &mut Ctx<Self>) {
        self.feed(Input::Tick, ctx);
    }

    fn drain(&mut self, ctx: &mut Ctx<Self>) -> Drained {
        self.stopping = true;
        // `feed` stops the actor once the machine has drained.
        self.feed(Input::Drain, ctx);
        Drained::Later
    }
}
