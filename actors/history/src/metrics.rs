//! Workflow metrics, under Temporal's names.

use std::{collections::BTreeMap, sync::Mutex};

use metrics::{Counter, Histogram};
use perdure_execution::workflow::WorkflowState;
use perdure_kernel::{Namespace, NamespaceId};
use perdure_proto::api::{
    enums::{CommandType, EventType, TimeoutType},
    history::HistoryEvent,
};
use perdure_rpc::{NamespaceSnapshots, TaskType};
use perdure_runtime::lock;

use crate::timeouts::{Timeout, TimeoutKind};

/// Cardinality limit. Workflow completions are labelled by namespace, type and task queue, and commands and timeouts by
/// namespace and type. Combinations beyond the limit are counted without those labels.
const KINDS_MAX: usize = 5_000;

/// The value of an omitted label.
const OMITTED: &str = "__omitted__";

/// How a workflow ended, and its namespace, type and task queue.
type CloseLabels = (EventType, NamespaceId, String, String);

/// Cached metric handles.
pub(crate) struct WorkflowMetrics {
    /// A run's state transition count, recorded whenever a transition is written.
    pub(crate) transitions: Histogram,
    /// Executions per commit.
    pub(crate) commits: Histogram,
    ends: Mutex<BTreeMap<CloseLabels, Counter>>,
    commands: Mutex<BTreeMap<(NamespaceId, CommandType), Counter>>,
    timeouts: Mutex<BTreeMap<(NamespaceId, Timeout), Counter>>,
    starts: Mutex<BTreeMap<(NamespaceId, &'static str), Counter>>,
}

impl WorkflowMetrics {
    pub(crate) fn new() -> Self {
        let transitions = metrics::histogram!("state_transition_count", "service_name" => "history");
        let commits = metrics::histogram!("shard_commit_executions");
        Self {
            transitions,
            commits,
            ends: Mutex::default(),
            commands: Mutex::default(),
            timeouts: Mutex::default(),
            starts: Mutex::default(),
        }
    }

    /// Counts a request from matching to start a task for a worker.
    pub(crate) fn count_start(&self, namespace: &Namespace, task_type: TaskType) {
        let operation = match task_type {
            TaskType::Workflow => "RecordWorkflowTaskStarted",
            TaskType::Activity => "RecordActivityTaskStarted",
        };
        let counter = |namespace: &str| {
            let labels = [
                ("service_name", "history".to_owned()),
                ("operation", operation.to_owned()),
                ("namespace", namespace.to_owned()),
            ];
            metrics::counter!("service_requests", &labels)
        };
        let mut known = lock(&self.starts);
        counted(&mut known, (namespace.id.clone(), operation), &namespace.name, counter).increment(1);
    }

    /// Counts applied commands.
    pub(crate) fn count_commands(&self, namespace: &Namespace, commands: &[CommandType]) {
        let mut known = lock(&self.commands);
        for command in commands {
            let counter = |namespace: &str| {
                let labels = [
                    ("service_name", "history".to_owned()),
                    ("operation", "RespondWorkflowTaskCompleted".to_owned()),
                    ("namespace", namespace.to_owned()),
                    ("commandType", format!("{command:?}")),
                ];
                metrics::counter!("command", &labels)
            };
            counted(&mut known, (namespace.id.clone(), *command), &namespace.name, counter).increment(1);
        }
    }

    /// Counts timeouts.
    pub(crate) fn count_timeouts(&self, namespace: &Namespace, timeouts: &[Timeout]) {
        let mut known = lock(&self.timeouts);
        for timeout in timeouts {
            let counter = |namespace: &str| {
                let operation = match timeout.of {
                    TimeoutKind::Activity => "TimerActiveTaskActivityTimeout",
                    TimeoutKind::WorkflowTask => "TimerActiveTaskWorkflowTaskTimeout",
                };
                let labels = [
                    ("service_name", "history".to_owned()),
                    ("operation", operation.to_owned()),
                    ("namespace", namespace.to_owned()),
                    ("first_attempt", timeout.first_attempt.to_string()),
                ];
                match timeout.kind {
                    TimeoutType::ScheduleToStart => metrics::counter!("schedule_to_start_timeout", &labels),
                    TimeoutType::ScheduleToClose => metrics::counter!("schedule_to_close_timeout", &labels),
                    TimeoutType::Heartbeat => metrics::counter!("heartbeat_timeout", &labels),
                    TimeoutType::StartToClose | TimeoutType::Unspecified => {
                        metrics::counter!("start_to_close_timeout", &labels)
                    }
                }
            };
            counted(&mut known, (namespace.id.clone(), *timeout), &namespace.name, counter).increment(1);
        }
    }

    /// Returns the counter for a run's completion. `event` is the run's last event.
    pub(crate) fn end(
        &self,
        event: &HistoryEvent,
        state: &WorkflowState,
        namespaces: &dyn NamespaceSnapshots,
    ) -> Option<Counter> {
        if state.is_open() {
            return None;
        }
        let (end, id) = (event.event_type(), &state.key.business.namespace_id);
        let kind = (end, id.clone(), state.workflow_type().to_owned(), state.task_queue().to_owned());
        let mut ends = lock(&self.ends);
        if let Some(known) = ends.get(&kind) {
            return Some(known.clone());
        }
        if ends.len() >= KINDS_MAX {
            return counter_of(end, OMITTED, OMITTED, OMITTED);
        }
        let counter = counter_of(end, &namespaces.by_id(id)?.name, &kind.2, &kind.3)?;
        ends.insert(kind, counter.clone());
        Some(counter)
    }
}

/// Returns a cached per-namespace counter. Beyond [`KINDS_MAX`] the namespace label is omitted.
fn counted<K: Ord>(
    known: &mut BTreeMap<(NamespaceId, K), Counter>,
    kind: (NamespaceId, K),
    namespace: &str,
    counter: impl Fn(&str) -> Counter,
) -> Counter {
    if let Some(known) = known.get(&kind) {
        return known.clone();
    }
    if known.len() >= KINDS_MAX {
        return counter(OMITTED);
    }
    let counter = counter(namespace);
    known.insert(kind, counter.clone());
    counter
}

/// Returns `None` for an event that does not close a workflow.
fn counter_of(end: EventType, namespace: &str, workflow_type: &str, task_queue: &str) -> Option<Counter> {
    let counter = |name: &'static str| {
        let labels = [
            ("service_name", "history".to_owned()),
            ("operation", "CompletionStats".to_owned()),
            ("namespace", namespace.to_owned()),
            ("workflowType", workflow_type.to_owned()),
            ("taskqueue", task_queue.to_owned()),
        ];
        metrics::counter!(name, &labels)
    };
    Some(match end {
        EventType::WorkflowExecutionCompleted => counter("workflow_success"),
        EventType::WorkflowExecutionFailed => counter("workflow_failed"),
        EventType::WorkflowExecutionTimedOut => counter("workflow_timeout"),
        EventType::WorkflowExecutionCanceled => counter("workflow_cancel"),
        EventType::WorkflowExecutionTerminated => counter("workflow_terminate"),
        EventType::WorkflowExecutionContinuedAsNew => counter("workflow_continued_as_new"),
        _another => return None,
    })
}
