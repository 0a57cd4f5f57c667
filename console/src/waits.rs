//! The one-sentence diagnosis of an execution: what it is waiting for, or how it closed.

use std::time::Duration;

use perdure_kernel::Timestamp;
use perdure_proto::api::{
    enums::{PendingActivityState, PendingWorkflowTaskState, WorkflowExecutionStatus},
    history::{HistoryEvent, history_event::Attributes},
    taskqueue::PollerInfo,
    workflow::{
        PendingActivityInfo, PendingChildExecutionInfo, PendingWorkflowTaskInfo, WorkflowExecutionExtendedInfo,
    },
    workflowservice::DescribeWorkflowExecutionResponse,
};

use crate::{
    display::{self, relative, timestamp},
    effects::OperationOutcome,
    events::activity,
    spans::TimelineSpan,
    values::failure_text,
};

/// The length of a long poll plus a margin. A worker that has not polled for longer is considered gone.
pub(crate) const POLL_TIME: Duration = Duration::from_secs(75);

/// Maximum characters of a failure message in the sentence.
const FAILURE_MAX: usize = 160;

/// The severity of a diagnosis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiagnosisLevel {
    /// Completed successfully.
    Done,
    /// No problem is visible.
    Healthy,
    /// Something went wrong, but it can recover without intervention.
    Troubled,
    /// It needs intervention, or closed unsuccessfully.
    Stuck,
}

/// A diagnosis and its severity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Wait {
    pub(crate) text: String,
    pub(crate) severity: DiagnosisLevel,
}

/// A task queue and its pollers.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueueStatus {
    pub(crate) name: String,
    /// `None` if the queue was not described, or the call failed.
    pub(crate) pollers: Option<Vec<PollerInfo>>,
}

/// The inputs of a diagnosis.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiagnosisInput<'a> {
    pub(crate) described: &'a DescribeWorkflowExecutionResponse,
    /// The last events, in order.
    pub(crate) events: &'a [HistoryEvent],
    pub(crate) spans: &'a [TimelineSpan],
    /// The workflow task queue.
    pub(crate) workflows: &'a QueueStatus,
    /// The task queue of the activity that [`awaited`] returns.
    pub(crate) activities: &'a QueueStatus,
    pub(crate) now: Timestamp,
}

impl QueueStatus {
    fn has_no_pollers(&self, now: Timestamp) -> bool {
        let polls = |poller: &PollerInfo| {
            timestamp(poller.last_access_time.as_ref()).is_some_and(|seen| now.since(seen) < POLL_TIME)
        };
        self.pollers.as_ref().is_some_and(|pollers| !pollers.iter().any(polls))
    }
}

/// The activity to report: the one with the most attempts, then the one that has waited longest.
pub(crate) fn awaited(described: &DescribeWorkflowExecutionResponse) -> Option<&PendingActivityInfo> {
    let scheduled = |activity: &&PendingActivityInfo| {
        std::cmp::Reverse(timestamp(activity.scheduled_time.as_ref()).unwrap_or_default())
    };
    described.pending_activities.iter().max_by_key(|activity| (activity.attempt, scheduled(activity)))
}

/// What the execution waits for, or how it ended.
pub(crate) fn sentence(situation: DiagnosisInput<'_>) -> Wait {
    let DiagnosisInput { described, events, spans, workflows, now, .. } = situation;
    let status = described.workflow_execution_info.as_ref().map(|info| info.status()).unwrap_or_default();
    if status != WorkflowExecutionStatus::Running {
        let paused = described.workflow_extended_info.as_ref().and_then(paused);
        let duration_or_age = described.workflow_execution_info.as_ref().and_then(|info| {
            let close = timestamp(info.close_time.as_ref())?;
            Some(display::duration(close.since(timestamp(info.start_time.as_ref())?)))
        });
        return paused
            .filter(|_| status == WorkflowExecutionStatus::Paused)
            .unwrap_or_else(|| ended(status, duration_or_age, events));
    }
    if let Some(paused) = described.workflow_extended_info.as_ref().and_then(paused) {
        return paused;
    }
    if let Some(wait) = described.pending_workflow_task.as_ref().and_then(|task| on_code(task, workflows, events, now))
    {
        return wait;
    }
    if let Some(activity) = awaited(described) {
        return on_activity(activity, described.pending_activities.len(), situation);
    }
    if let Some(child) = described.pending_children.first() {
        return on_child(child, described.pending_children.len());
    }
    if let Some(operation) = described.pending_nexus_operations.first() {
        return healthy(format!("Waiting for Nexus operation {} of {}.", operation.operation, operation.service));
    }
    let timers = spans.iter().filter(|span| span.end == OperationOutcome::Open).filter_map(|span| span.due);
    match timers.min() {
        Some(due) if due > now => healthy(format!("Sleeping: the next timer fires {}.", relative(due, now))),
        Some(_) => healthy("A timer is due now.".to_owned()),
        None if described.pending_workflow_task.is_some() => healthy("A workflow task is pending.".to_owned()),
        None => healthy("Waiting for a signal or an update: nothing else is pending.".to_owned()),
    }
}

fn healthy(text: String) -> Wait {
    Wait { text, severity: DiagnosisLevel::Healthy }
}

fn stuck(text: String) -> Wait {
    Wait { text, severity: DiagnosisLevel::Stuck }
}

fn paused(info: &WorkflowExecutionExtendedInfo) -> Option<Wait> {
    let pause = info.pause_info.as_ref()?;
    let reason = if pause.reason.is_empty() { String::new() } else { format!(": {}", pause.reason) };
    Some(stuck(format!("Paused by {}{reason}.", pause.identity)))
}

/// Diagnoses a workflow task that is failing or waiting for a worker.
fn on_code(
    task: &PendingWorkflowTaskInfo,
    queue: &QueueStatus,
    events: &[HistoryEvent],
    now: Timestamp,
) -> Option<Wait> {
    let is_scheduled = task.state() == PendingWorkflowTaskState::Scheduled;
    if is_scheduled && queue.has_no_pollers(now) {
        return Some(stuck(format!(
            "No worker polls task queue {}, so the workflow cannot make progress.",
            queue.name
        )));
    }
    if task.attempt > 1 {
        let last_failure = events.iter().rev().find_map(|event| match &event.attributes {
            Some(Attributes::WorkflowTaskFailedEventAttributes(failed)) => {
                Some(failed.failure.as_ref().map(failure_in_sentence).unwrap_or_default())
            }
            Some(Attributes::WorkflowTaskTimedOutEventAttributes(_)) => Some("the task timed out".to_owned()),
            _ => None,
        });
        let last_failure =
            last_failure.filter(|text| !text.is_empty()).map(|text| format!(": {text}")).unwrap_or_default();
        return Some(stuck(format!("Workflow task failing, attempt {}{last_failure}.", task.attempt)));
    }
    if !is_scheduled {
        return None;
    }
    // Workers take a task within milliseconds unless they are busy.
    let since = timestamp(task.scheduled_time.as_ref()).map(|since| now.since(since)).unwrap_or_default();
    (since > Duration::from_secs(1)).then(|| Wait {
        text: format!(
            "A workflow task has waited {} for a worker on task queue {}.",
            display::duration(since),
            queue.name
        ),
        severity: DiagnosisLevel::Troubled,
    })
}

fn on_activity(info: &PendingActivityInfo, count: usize, situation: DiagnosisInput<'_>) -> Wait {
    let now = situation.now;
    let mut text = format!("Waiting for activity {}", activity(info.activity_type.as_ref()));
    let mut severity = DiagnosisLevel::Healthy;
    if info.attempt > 1 {
        text += &format!(", attempt {}", info.attempt);
        if info.maximum_attempts > 0 {
            text += &format!(" of {}", info.maximum_attempts);
        }
    }
    if let Some(failure) = &info.last_failure {
        text += &format!(", last failure: {}", failure_in_sentence(failure));
        severity = DiagnosisLevel::Troubled;
    }
    let next = timestamp(info.next_attempt_schedule_time.as_ref()).filter(|next| *next > now);
    if info.paused || info.state() == PendingActivityState::Paused {
        text += ", which is paused";
        severity = DiagnosisLevel::Stuck;
    } else if let Some(next) = next {
        text += &format!(", next retry {}", relative(next, now));
    } else if info.state() == PendingActivityState::Scheduled {
        if situation.activities.has_no_pollers(now) {
            text += &format!(", and no worker polls task queue {} for activities", situation.activities.name);
            severity = DiagnosisLevel::Stuck;
        } else {
            text += ", which no worker has started yet";
        }
    } else if let Some(started) = timestamp(info.last_started_time.as_ref()) {
        text += &format!(", started {}", relative(started, now));
        if !info.last_worker_identity.is_empty() {
            text += &format!(" by {}", info.last_worker_identity);
        }
    }
    if count > 1 {
        text += &format!("; and for {}", display::many(count as i64 - 1, "other activity", "other activities"));
    }
    Wait { text: text + ".", severity }
}

fn on_child(child: &PendingChildExecutionInfo, count: usize) -> Wait {
    let others = match count {
        0 | 1 => String::new(),
        _ => format!(", and {} more", count - 1),
    };
    healthy(format!("Waiting for child workflow {} ({}){others}.", child.workflow_id, child.workflow_type_name))
}

fn failure_in_sentence(failure: &perdure_proto::api::failure::Failure) -> String {
    let text = failure_text(failure);
    let line = text.lines().next().unwrap_or_default();
    display::beginning(line.trim_end_matches('.'), FAILURE_MAX)
}

/// Describes how the execution closed.
fn ended(status: WorkflowExecutionStatus, duration_or_age: Option<String>, events: &[HistoryEvent]) -> Wait {
    let after = duration_or_age.map(|duration_or_age| format!(" after {duration_or_age}")).unwrap_or_default();
    let last = events.last().and_then(|event| event.attributes.as_ref());
    let failure = match last {
        Some(Attributes::WorkflowExecutionFailedEventAttributes(it)) => it.failure.as_ref().map(failure_in_sentence),
        Some(Attributes::WorkflowExecutionTerminatedEventAttributes(it)) => {
            Some(it.reason.clone()).filter(|reason| !reason.is_empty())
        }
        _ => None,
    };
    let because = failure.map(|failure| format!(": {failure}")).unwrap_or_default();
    match status {
        WorkflowExecutionStatus::Completed => {
            Wait { text: format!("Completed{after}."), severity: DiagnosisLevel::Done }
        }
        WorkflowExecutionStatus::Failed => stuck(format!("Failed{after}{because}.")),
        WorkflowExecutionStatus::Canceled => healthy(format!("Canceled{after}.")),
        WorkflowExecutionStatus::Terminated => stuck(format!("Terminated{after}{because}.")),
        WorkflowExecutionStatus::ContinuedAsNew => healthy("Continued as new.".to_owned()),
        WorkflowExecutionStatus::TimedOut => {
            stuck(format!("Timed out{after}: it exceeded its run or execution timeout."))
        }
        WorkflowExecutionStatus::Paused => stuck("Paused.".to_owned()),
        WorkflowExecutionStatus::Running | WorkflowExecutionStatus::Unspecified => healthy(String::new()),
    }
}

#[cfg(test)]
#[path = "waits_tests.rs"]
mod tests;
