//! Coverage of a workload: the transitions between history events, and the error codes that it saw.
//!
//! A transition that no seed reaches is untested, so `perdure simulate` lists those.

use std::collections::BTreeSet;

use perdure_proto::api::{
    enums::EventType::{self, *},
    history::{HistoryEvent, history_event::Attributes as A},
};
use tonic::Code;

/// Each event type, with the types that can follow from it.
const STEPS: &[(EventType, &[EventType])] = &[
    (WorkflowTaskScheduled, &[WorkflowTaskStarted, WorkflowTaskTimedOut]),
    (WorkflowTaskStarted, &[WorkflowTaskCompleted, WorkflowTaskFailed, WorkflowTaskTimedOut]),
    (
        ActivityTaskScheduled,
        &[ActivityTaskStarted, ActivityTaskCancelRequested, ActivityTaskCanceled, ActivityTaskTimedOut],
    ),
    (ActivityTaskStarted, &[ActivityTaskCompleted, ActivityTaskFailed, ActivityTaskTimedOut, ActivityTaskCanceled]),
    (TimerStarted, &[TimerFired, TimerCanceled]),
    (StartChildWorkflowExecutionInitiated, &[ChildWorkflowExecutionStarted, StartChildWorkflowExecutionFailed]),
    (
        ChildWorkflowExecutionStarted,
        &[
            ChildWorkflowExecutionCompleted,
            ChildWorkflowExecutionFailed,
            ChildWorkflowExecutionCanceled,
            ChildWorkflowExecutionTimedOut,
            ChildWorkflowExecutionTerminated,
        ],
    ),
    (
        RequestCancelExternalWorkflowExecutionInitiated,
        &[ExternalWorkflowExecutionCancelRequested, RequestCancelExternalWorkflowExecutionFailed],
    ),
    (
        SignalExternalWorkflowExecutionInitiated,
        &[ExternalWorkflowExecutionSignaled, SignalExternalWorkflowExecutionFailed],
    ),
    (WorkflowExecutionUpdateAccepted, &[WorkflowExecutionUpdateCompleted]),
    (
        WorkflowExecutionStarted,
        &[
            WorkflowTaskScheduled,
            ActivityTaskScheduled,
            TimerStarted,
            StartChildWorkflowExecutionInitiated,
            RequestCancelExternalWorkflowExecutionInitiated,
            SignalExternalWorkflowExecutionInitiated,
            MarkerRecorded,
            UpsertWorkflowSearchAttributes,
            WorkflowPropertiesModified,
            WorkflowExecutionSignaled,
            WorkflowExecutionCancelRequested,
            WorkflowExecutionUpdateAdmitted,
            WorkflowExecutionUpdateAccepted,
            WorkflowExecutionOptionsUpdated,
            WorkflowExecutionPaused,
            WorkflowExecutionUnpaused,
            WorkflowExecutionTimeSkippingTransitioned,
            WorkflowExecutionCompleted,
            WorkflowExecutionFailed,
            WorkflowExecutionTimedOut,
            WorkflowExecutionCanceled,
            WorkflowExecutionTerminated,
            WorkflowExecutionContinuedAsNew,
        ],
    ),
];

/// The error codes that a server returns under faults, apart from those of a broken connection.
const ERROR_CODES: &[Code] = &[
    Code::InvalidArgument,
    Code::NotFound,
    Code::AlreadyExists,
    Code::FailedPrecondition,
    Code::ResourceExhausted,
    Code::DeadlineExceeded,
    Code::Unavailable,
    Code::Aborted,
];

/// The coverage of one or more workloads, by name.
pub type Coverage = BTreeSet<String>;

/// The transitions and error codes that are not in `reached`.
pub fn unreached(reached: &Coverage) -> Vec<String> {
    let steps = STEPS.iter().flat_map(|(from, to)| to.iter().map(|to| step(*from, *to)));
    steps.chain(ERROR_CODES.iter().copied().map(error_code)).filter(|name| !reached.contains(name)).collect()
}

fn step(from: EventType, to: EventType) -> String {
    let name = |kind: EventType| kind.as_str_name().trim_start_matches("EVENT_TYPE_").to_lowercase();
    if from == WorkflowExecutionStarted { name(to) } else { format!("{} after {}", name(to), name(from)) }
}

pub(super) fn error_code(code: Code) -> String {
    format!("{code:?}")
}

/// The transitions of a run.
pub(super) fn steps(events: &[HistoryEvent]) -> impl Iterator<Item = String> {
    events.iter().skip(1).map(|event| {
        let before = usize::try_from(follows(event) - 1).ok().and_then(|index| events.get(index));
        step(before.map_or(WorkflowExecutionStarted, HistoryEvent::event_type), event.event_type())
    })
}

/// The id of the event that this event refers to, or 1 if it refers to none.
fn follows(event: &HistoryEvent) -> i64 {
    let latest = |started: i64, scheduled: i64| if started > 0 { started } else { scheduled };
    match event.attributes.as_ref() {
        Some(A::WorkflowTaskStartedEventAttributes(task)) => task.scheduled_event_id,
        Some(A::WorkflowTaskCompletedEventAttributes(task)) => task.started_event_id,
        Some(A::WorkflowTaskFailedEventAttributes(task)) => latest(task.started_event_id, task.scheduled_event_id),
        Some(A::WorkflowTaskTimedOutEventAttributes(task)) => latest(task.started_event_id, task.scheduled_event_id),
        Some(A::ActivityTaskStartedEventAttributes(task)) => task.scheduled_event_id,
        Some(A::ActivityTaskCancelRequestedEventAttributes(task)) => task.scheduled_event_id,
        Some(A::ActivityTaskCompletedEventAttributes(task)) => task.started_event_id,
        Some(A::ActivityTaskFailedEventAttributes(task)) => latest(task.started_event_id, task.scheduled_event_id),
        Some(A::ActivityTaskTimedOutEventAttributes(task)) => latest(task.started_event_id, task.scheduled_event_id),
        Some(A::ActivityTaskCanceledEventAttributes(task)) => latest(task.started_event_id, task.scheduled_event_id),
        Some(A::TimerFiredEventAttributes(timer)) => timer.started_event_id,
        Some(A::TimerCanceledEventAttributes(timer)) => timer.started_event_id,
        Some(A::StartChildWorkflowExecutionFailedEventAttributes(child)) => child.initiated_event_id,
        Some(A::ChildWorkflowExecutionStartedEventAttributes(child)) => child.initiated_event_id,
        Some(A::ChildWorkflowExecutionCompletedEventAttributes(child)) => child.started_event_id,
        Some(A::ChildWorkflowExecutionFailedEventAttributes(child)) => child.started_event_id,
        Some(A::ChildWorkflowExecutionCanceledEventAttributes(child)) => child.started_event_id,
        Some(A::ChildWorkflowExecutionTimedOutEventAttributes(child)) => child.started_event_id,
        Some(A::ChildWorkflowExecutionTerminatedEventAttributes(child)) => child.started_event_id,
        Some(A::ExternalWorkflowExecutionCancelRequestedEventAttributes(other)) => other.initiated_event_id,
        Some(A::RequestCancelExternalWorkflowExecutionFailedEventAttributes(other)) => other.initiated_event_id,
        Some(A::ExternalWorkflowExecutionSignaledEventAttributes(other)) => other.initiated_event_id,
        Some(A::SignalExternalWorkflowExecutionFailedEventAttributes(other)) => other.initiated_event_id,
        Some(A::WorkflowExecutionUpdateCompletedEventAttributes(update)) => update.accepted_event_id,
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use perdure_proto::api::history::{ActivityTaskScheduledEventAttributes, ActivityTaskTimedOutEventAttributes};

    use super::*;

    fn event(event_id: i64, kind: EventType, attributes: A) -> HistoryEvent {
        HistoryEvent { event_id, event_type: kind.into(), attributes: Some(attributes), ..Default::default() }
    }

    #[test]
    fn a_step_that_was_taken_is_not_missed() {
        let timed_out = ActivityTaskTimedOutEventAttributes { scheduled_event_id: 2, ..Default::default() };
        let events = [
            event(1, WorkflowExecutionStarted, A::WorkflowExecutionStartedEventAttributes(Default::default())),
            event(
                2,
                ActivityTaskScheduled,
                A::ActivityTaskScheduledEventAttributes(ActivityTaskScheduledEventAttributes::default()),
            ),
            event(3, ActivityTaskTimedOut, A::ActivityTaskTimedOutEventAttributes(timed_out)),
        ];
        let reached: Coverage = steps(&events).collect();
        assert_eq!(
            reached,
            BTreeSet::from(
                ["activity_task_scheduled", "activity_task_timed_out after activity_task_scheduled"].map(str::to_owned)
            )
        );
        let missed = unreached(&reached);
        assert!(!missed.iter().any(|name| reached.contains(name)));
        assert!(missed.contains(&"activity_task_timed_out after activity_task_started".to_owned()));
        assert!(missed.contains(&"NotFound".to_owned()));
    }
}
