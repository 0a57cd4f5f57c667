//! The state of an execution after any event, computed from the history up to that event.

use std::collections::BTreeMap;

use perdure_kernel::Timestamp;
use perdure_proto::api::history::{HistoryEvent, history_event::Attributes};

use crate::{
    effects::{Effect, effect},
    events::EventCategory,
    spans::{TimelineSpan, at},
};

/// The state of the workflow task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum WorkflowTaskState {
    /// No workflow task is pending.
    #[default]
    Idle,
    /// A workflow task has been waiting for a worker since this time.
    Due(Timestamp),
    /// This worker is running a workflow task.
    Runs(String),
    /// The execution is closed.
    Ended,
}

/// The state after an event.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReplayedState {
    pub(crate) code: WorkflowTaskState,
    /// Event id of the last completed workflow task; 0 for none.
    pub(crate) decided: i64,
    /// Activities, timers, children, updates and the like, by the events that began them.
    in_flight: BTreeMap<i64, TimelineSpan>,
    /// Signals and cancellation requests not yet delivered to the workflow code.
    unseen: BTreeMap<i64, TimelineSpan>,
}

impl ReplayedState {
    /// Applies the next event. Events must be applied in id order, from the first.
    pub(crate) fn take(&mut self, event: &HistoryEvent) {
        let id = event.event_id;
        match effect(event) {
            Effect::Begins { kind, label, takes } => {
                let due = takes.map(|time| at(event) + time);
                // Attempt 0 means that no worker has started it.
                self.in_flight
                    .insert(id, TimelineSpan { due, attempt: 0, ..TimelineSpan::new(id, at(event), kind, label) });
            }
            Effect::Taken { began, attempt, .. } => {
                if let Some(span) = self.in_flight.get_mut(&began) {
                    span.attempt = attempt.max(1);
                }
            }
            Effect::Ends { began, .. } => {
                self.in_flight.remove(&began);
            }
            Effect::Comes { label, .. } => {
                self.unseen.insert(id, TimelineSpan::new(id, at(event), EventCategory::Message, label));
            }
            Effect::Trouble { .. } => self.code = WorkflowTaskState::Due(at(event)),
            Effect::Nothing => {}
        }
        match &event.attributes {
            Some(Attributes::WorkflowTaskScheduledEventAttributes(_)) => self.code = WorkflowTaskState::Due(at(event)),
            Some(Attributes::WorkflowTaskStartedEventAttributes(it)) => {
                self.code = WorkflowTaskState::Runs(it.identity.clone())
            }
            Some(Attributes::WorkflowTaskCompletedEventAttributes(it)) => {
                self.code = WorkflowTaskState::Idle;
                self.decided = id;
                self.unseen = self.unseen.split_off(&it.started_event_id);
            }
            Some(
                Attributes::WorkflowExecutionCompletedEventAttributes(_)
                | Attributes::WorkflowExecutionFailedEventAttributes(_)
                | Attributes::WorkflowExecutionTimedOutEventAttributes(_)
                | Attributes::WorkflowExecutionCanceledEventAttributes(_)
                | Attributes::WorkflowExecutionTerminatedEventAttributes(_)
                | Attributes::WorkflowExecutionContinuedAsNewEventAttributes(_),
            ) => self.code = WorkflowTaskState::Ended,
            _ => {}
        }
    }

    /// Pending operations, oldest first.
    pub(crate) fn in_flight(&self) -> impl ExactSizeIterator<Item = &TimelineSpan> {
        self.in_flight.values()
    }

    /// Signals and cancellation requests not yet delivered to the workflow code.
    pub(crate) fn unseen(&self) -> impl ExactSizeIterator<Item = &TimelineSpan> {
        self.unseen.values()
    }
}

/// The workflow task to reset to in order to undo an event: the task that produced it, else the next completed task,
/// else the previous one. `None` if no workflow task has completed.
pub(crate) fn reset_point(event: &HistoryEvent, events: &[HistoryEvent], decided: i64) -> Option<i64> {
    let is_task =
        |event: &&HistoryEvent| matches!(event.attributes, Some(Attributes::WorkflowTaskCompletedEventAttributes(_)));
    let begun_by = crate::values::number(event, "workflow_task_completed_event_id").filter(|id| *id > 0);
    let next = || events.iter().filter(is_task).map(|event| event.event_id).find(|id| *id >= event.event_id);
    begun_by.or_else(next).or(Some(decided).filter(|id| *id > 0))
}

#[cfg(test)]
#[path = "state_tests.rs"]
mod tests;
