//! The state of a workflow run.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use perdure_kernel::{ExecutionKey, Timestamp};
use perdure_proto::{
    api::{
        common::{Memo, SearchAttributes},
        enums::WorkflowExecutionStatus,
        history::WorkflowExecutionStartedEventAttributes,
    },
    records,
};

use super::{callbacks::CallbackId, deadline::Deadline, draft::TASK_ID_BASE, updates::PendingUpdate};

/// A workflow run.
///
/// Cheap to clone: fields that can grow are shared. A decision works on a clone and returns it, so a rejected decision
/// has no effect.
#[derive(Clone, Debug, PartialEq)]
pub struct WorkflowState {
    /// The run's key.
    pub key: ExecutionKey,
    /// Small fields derived from events. Its `volatile` field is always `None` here: see [`Volatile::run`].
    pub record: records::Workflow,
    /// The retained attributes of the first event: see `super::beginning::kept`.
    pub start: Arc<WorkflowExecutionStartedEventAttributes>,
    /// The current memo.
    pub memo: Arc<Memo>,
    /// The current search attributes.
    pub search_attributes: Arc<SearchAttributes>,
    /// Open activities by the id of their scheduled event.
    pub activities: OrdMap<i64, Arc<records::ScheduledActivity>>,
    /// Open activities' scheduled event ids by activity id.
    pub activity_ids: OrdMap<String, i64>,
    /// Pending timers by the id of their started event.
    pub timers: OrdMap<i64, Arc<records::Timer>>,
    /// Pending timers' started event ids by timer id.
    pub timer_ids: OrdMap<String, i64>,
    /// Children that have not closed, by the id of their initiated event.
    pub children: OrdMap<i64, Arc<records::PendingChild>>,
    /// Pending signals to other workflows, by the id of their initiated event.
    pub external_signals: OrdMap<i64, Arc<records::PendingSignal>>,
    /// Pending cancellations of other workflows, by the id of their initiated event.
    pub external_cancels: OrdMap<i64, Arc<records::PendingCancel>>,
    /// Updates that were accepted, or admitted by an event, by id.
    pub updates: OrdMap<String, records::Update>,
    /// Completion callbacks, including finished ones. Their `progress` is `None` here: see [`Volatile::callbacks`].
    pub callbacks: OrdMap<CallbackId, Arc<records::CompletionCallback>>,
    /// Requests attached to the run after its start, by their id.
    pub attached_requests: OrdMap<String, records::AttachedRequest>,
    /// State that is not derived from events.
    pub volatile: Volatile,
}

/// The part of a run's state that is not derived from events. A rebuild from history leaves it at its default.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Volatile {
    /// Workflow task, stickiness, counters.
    pub run: records::WorkflowVolatile,
    /// Attempts of open activities by the id of their scheduled event.
    pub attempts: OrdMap<i64, Arc<records::ActivityAttempt>>,
    /// Total bytes of heartbeat details and failures in `attempts`. Derived from them.
    pub attempts_size: usize,
    /// Events buffered until the running workflow task ends, in arrival order.
    pub buffered: Vec<Arc<records::BufferedEvent>>,
    /// Request ids of signals received.
    pub signal_requests: OrdSet<String>,
    /// Updates that are not yet in the history, in order of admission. Not stored.
    pub updates: Vec<Arc<PendingUpdate>>,
    /// Deadlines of activities and timers, earliest first. Derived from them.
    pub deadlines: OrdSet<(Timestamp, Deadline)>,
    /// Progress of the completion callbacks that were triggered.
    pub callbacks: OrdMap<CallbackId, Arc<records::CallbackProgress>>,
    /// Callbacks that are backing off, earliest first. Derived from their progress.
    pub callback_retries: OrdSet<(Timestamp, CallbackId)>,
}

impl WorkflowState {
    /// A run before its first event.
    pub fn empty(key: ExecutionKey) -> Self {
        Self {
            key,
            record: records::Workflow { next_event_id: 1, ..Default::default() },
            start: Arc::default(),
            memo: Arc::default(),
            search_attributes: Arc::default(),
            activities: OrdMap::new(),
            activity_ids: OrdMap::new(),
            timers: OrdMap::new(),
            timer_ids: OrdMap::new(),
            children: OrdMap::new(),
            external_signals: OrdMap::new(),
            external_cancels: OrdMap::new(),
            updates: OrdMap::new(),
            callbacks: OrdMap::new(),
            attached_requests: OrdMap::new(),
            volatile: Volatile::default(),
        }
    }

    /// Whether the run is open. Calls check this before they change a run.
    pub fn is_open(&self) -> bool {
        matches!(self.status(), WorkflowExecutionStatus::Running | WorkflowExecutionStatus::Paused)
    }

    /// Whether a reset replaced this run. The new run then owns its children.
    pub fn leaves_children_to_reset(&self) -> bool {
        let run = &self.volatile.run;
        run.was_reset && !run.reset_run_id.is_empty()
    }

    /// The run's status.
    pub fn status(&self) -> WorkflowExecutionStatus {
        self.record.status()
    }

    /// The workflow id.
    pub fn workflow_id(&self) -> &str {
        &self.key.business.business_id
    }

    /// The run id.
    pub fn run_id(&self) -> &str {
        &self.key.run_id
    }

    /// Id that the next event will get.
    pub fn next_event_id(&self) -> i64 {
        self.record.next_event_id
    }

    /// The task id after which the run's event task ids start.
    pub(super) fn task_ids_after(&self) -> i64 {
        self.record.task_ids_after.max(TASK_ID_BASE)
    }

    /// Task id of the run's last event.
    pub fn last_task_id(&self) -> i64 {
        self.task_ids_after() + self.next_event_id() - 1
    }

    /// The workflow task that is scheduled or started.
    pub fn task(&self) -> Option<&records::WorkflowTask> {
        self.volatile.run.task.as_ref()
    }

    /// Converts wall-clock time to the run's clock.
    pub(crate) fn in_own_time(&self, time_of_day: Timestamp) -> Timestamp {
        Timestamp::from_nanos(time_of_day.as_nanos().saturating_add(self.volatile.run.ahead))
    }

    /// Converts the run's clock to wall-clock time.
    pub(crate) fn in_time_of_day(&self, own: Timestamp) -> Timestamp {
        Timestamp::from_nanos(own.as_nanos().saturating_sub(self.volatile.run.ahead))
    }

    /// Converts the run's clock to its successor's: unchanged with time skipping, otherwise wall-clock time.
    pub(crate) fn in_time_of_next_run(&self, own: Timestamp) -> Timestamp {
        if self.record.time_skipping.is_some() { own } else { self.in_time_of_day(own) }
    }

    /// The workflow task that a worker is running.
    pub fn started_task(&self) -> Option<&records::WorkflowTask> {
        self.task().filter(|task| task.started_time != 0)
    }

    /// The attempt number of the pending or next workflow task.
    pub fn task_attempt(&self) -> i32 {
        self.task().map_or(self.volatile.run.next_task_attempt.max(1), |task| task.attempt)
    }

    /// Whether the run closed with another one following it.
    pub fn is_continued(&self) -> bool {
        !self.record.new_execution_run_id.is_empty()
    }

    /// Whether new events must be buffered, because a workflow task is running.
    pub fn buffers_events(&self) -> bool {
        self.started_task().is_some()
    }

    /// Name of the workflow's own task queue.
    pub fn task_queue(&self) -> &str {
        self.start.task_queue.as_ref().map_or("", |queue| &queue.name)
    }

    /// Name of the workflow's type.
    pub fn workflow_type(&self) -> &str {
        self.start.workflow_type.as_ref().map_or("", |kind| &kind.name)
    }

    /// First run of the chain.
    pub fn first_run_id(&self) -> &str {
        &self.start.first_execution_run_id
    }

    /// When the run times out, if it does.
    pub fn run_expiration(&self) -> Option<Timestamp> {
        let at = Timestamp::from_nanos(self.record.run_expires_at);
        (!at.is_unset()).then_some(at)
    }

    /// An activity's attempt. Every open activity has one.
    pub fn attempt(&self, scheduled_event_id: i64) -> Option<&Arc<records::ActivityAttempt>> {
        self.volatile.attempts.get(&scheduled_event_id)
    }

    /// Whether a worker ever completed a workflow task of this run.
    pub fn completed_a_task(&self) -> bool {
        self.record.last_completed_started_event_id > 0
    }

    /// A copy without the in-memory state, as a load from the store would return it.
    pub fn without_memory(&self) -> Self {
        let mut state = self.clone();
        state.volatile.updates.clear();
        state.volatile.run.task.take_if(|task| task.speculative);
        state
    }

    /// A copy as a rebuild from history would give it: without its volatile part.
    pub fn without_volatile(&self) -> Self {
        Self { volatile: Volatile::default(), ..self.clone() }
    }
}
