//! Invariants that hold for every history, whatever its workflow does.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use perdure_kernel::{Timestamp, invariants::Invariant};
use perdure_proto::api::{
    enums::{EventType, RetryState, WorkflowTaskFailedCause},
    history::{
        ActivityTaskScheduledEventAttributes as Scheduled,
        ChildWorkflowExecutionStartedEventAttributes as ChildStarted, HistoryEvent, history_event::Attributes,
    },
};

/// How long children may outlive their parent.
const CHILDREN_END_WITHIN: Duration = Duration::from_secs(1);

/// The violations in a run's events.
pub(super) fn violations(events: &[HistoryEvent]) -> Vec<(Invariant, String)> {
    let twice = duplicate_ids(events).into_iter().chain(refused_children(events));
    let twice = twice.map(|found| (Invariant::RequestsCountOnce, found));
    let tries = wrong_attempts(events).into_iter().map(|found| (Invariant::TriesFollowPolicies, found));
    twice.chain(tries).collect()
}

/// Finds duplicate ids. Workers give each activity, timer and child of a run a unique id, and accept each update once.
fn duplicate_ids(events: &[HistoryEvent]) -> Vec<String> {
    let mut begun = BTreeSet::new();
    let ids = events.iter().filter_map(|event| {
        let id = match event.attributes.as_ref()? {
            Attributes::ActivityTaskScheduledEventAttributes(activity) => &activity.activity_id,
            Attributes::TimerStartedEventAttributes(timer) => &timer.timer_id,
            Attributes::StartChildWorkflowExecutionInitiatedEventAttributes(child) => &child.workflow_id,
            Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(update) => &update.protocol_instance_id,
            _ => return None,
        };
        Some((event.event_type(), id))
    });
    let twice = ids.filter(|(kind, id)| !begun.insert((kind.as_str_name(), *id)));
    twice.map(|(kind, id)| format!("{kind:?} is recorded twice for {id}")).collect()
}

/// True if the event marks the reset point of a run.
pub(super) fn is_reset(event: &HistoryEvent) -> bool {
    matches!(
        &event.attributes,
        Some(Attributes::WorkflowTaskFailedEventAttributes(task)) if task.cause() == WorkflowTaskFailedCause::ResetWorkflow
    )
}

/// Finds rejected child starts. Child ids are unique until a reset, so a rejected start has collided with its own
/// earlier attempt.
fn refused_children(events: &[HistoryEvent]) -> impl Iterator<Item = String> {
    events.iter().take_while(|event| !is_reset(event)).filter_map(|event| match event.attributes.as_ref()? {
        Attributes::StartChildWorkflowExecutionFailedEventAttributes(child) => {
            Some(format!("the start of {} was rejected: {:?}", child.workflow_id, child.cause()))
        }
        _ => None,
    })
}

/// Finds activities with more attempts than their retry policy allows, or that gave up with fewer.
fn wrong_attempts(events: &[HistoryEvent]) -> Vec<String> {
    let mut scheduled: BTreeMap<i64, &Scheduled> = BTreeMap::new();
    let mut tries = BTreeMap::new();
    let mut wrong = Vec::new();
    let max_of = |activity: &Scheduled| activity.retry_policy.as_ref().map_or(0, |policy| policy.maximum_attempts);
    for event in events {
        let used_up = RetryState::MaximumAttemptsReached;
        let given_up = match event.attributes.as_ref() {
            Some(Attributes::ActivityTaskScheduledEventAttributes(activity)) => {
                scheduled.insert(event.event_id, activity);
                continue;
            }
            Some(Attributes::ActivityTaskStartedEventAttributes(start)) => {
                tries.insert(start.scheduled_event_id, start.attempt);
                let Some(activity) = scheduled.get(&start.scheduled_event_id) else { continue };
                let max = max_of(activity);
                if max > 0 && start.attempt > max {
                    wrong.push(format!("activity {}: attempt {} of {max}", activity.activity_id, start.attempt));
                }
                continue;
            }
            Some(Attributes::ActivityTaskFailedEventAttributes(end)) if end.retry_state() == used_up => {
                end.scheduled_event_id
            }
            Some(Attributes::ActivityTaskTimedOutEventAttributes(end)) if end.retry_state() == used_up => {
                end.scheduled_event_id
            }
            _ => continue,
        };
        if let (Some(activity), Some(tries)) = (scheduled.get(&given_up), tries.get(&given_up))
            && *tries != max_of(activity)
        {
            wrong.push(format!("activity {}: gave up after {tries} attempts", activity.activity_id));
        }
    }
    wrong
}

/// Finds children that kept running after their parent closed. `run` returns the events of a run.
pub(super) fn outlived_by<'a>(
    parent: &[HistoryEvent],
    run: impl Fn(&str) -> Option<&'a [HistoryEvent]>,
) -> Vec<String> {
    let at = |event: &HistoryEvent| event.event_time.as_ref().map(Timestamp::from_proto).unwrap_or_default();
    let mut children: BTreeMap<i64, &ChildStarted> = BTreeMap::new();
    for event in parent {
        use Attributes as A;
        let ended = match event.attributes.as_ref() {
            Some(A::ChildWorkflowExecutionStartedEventAttributes(child)) => {
                children.insert(child.initiated_event_id, child);
                continue;
            }
            Some(A::ChildWorkflowExecutionCompletedEventAttributes(end)) => end.initiated_event_id,
            Some(A::ChildWorkflowExecutionFailedEventAttributes(end)) => end.initiated_event_id,
            Some(A::ChildWorkflowExecutionCanceledEventAttributes(end)) => end.initiated_event_id,
            Some(A::ChildWorkflowExecutionTimedOutEventAttributes(end)) => end.initiated_event_id,
            Some(A::ChildWorkflowExecutionTerminatedEventAttributes(end)) => end.initiated_event_id,
            _ => continue,
        };
        children.remove(&ended);
    }
    let Some(end) = parent.last() else { return Vec::new() };
    let left = children.into_values().filter_map(|child| child.workflow_execution.as_ref());
    let lasts = left.filter_map(|child| Some((child, run(&child.run_id)?.last()?)));
    let outlive = lasts.filter(|(_, last)| {
        last.event_type() != EventType::WorkflowExecutionTerminated && at(last) > at(end) + CHILDREN_END_WITHIN
    });
    outlive
        .map(|(child, last)| format!("ended at {}, its child {} at {}", at(end), child.workflow_id, at(last)))
        .collect()
}
