//! How things stood in an execution after any event of its history: what was under way then, computed from the events up to
//! that one alone.

use std::collections::BTreeMap;

use perdure_kernel::Timestamp;
use perdure_proto::api::history::{HistoryEvent, history_event::Attributes};

use crate::{
    effects::{Effect, effect},
    events::Kind,
    spans::{Span, at},
};

/// What its code was doing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Code {
    /// Nothing: it waited for whatever was under way.
    #[default]
    Idle,
    /// It was to run, and no worker had taken it yet.
    Due(Timestamp),
    /// This worker was running it.
    Runs(String),
    /// The execution had ended.
    Ended,
}

/// How things stood.
#[derive(Clone, Debug, Default)]
pub(crate) struct State {
    pub(crate) code: Code,
    /// The last workflow task that had been completed; 0 for none.
    pub(crate) decided: i64,
    /// Activities, timers, children, updates and the like, by the events that began them.
    in_flight: BTreeMap<i64, Span>,
    /// Signals and requests to cancel that its code had not seen.
    unseen: BTreeMap<i64, Span>,
}

impl State {
    /// The state after one more event. Events come in the order of their ids, from the first.
    pub(crate) fn take(&mut self, event: &HistoryEvent) {
        let id = event.event_id;
        match effect(event) {
            Effect::Begins { kind, label, takes } => {
                let due = takes.map(|time| at(event) + time);
                // No worker has taken it.
                self.in_flight.insert(id, Span { due, attempt: 0, ..Span::new(id, at(event), kind, label) });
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
                self.unseen.insert(id, Span::new(id, at(event), Kind::Message, label));
            }
            Effect::Trouble { .. } => self.code = Code::Due(at(event)),
            Effect::Nothing => {}
        }
        match &event.attributes {
            Some(Attributes::WorkflowTaskScheduledEventAttributes(_)) => self.code = Code::Due(at(event)),
            Some(Attributes::WorkflowTaskStartedEventAttributes(it)) => self.code = Code::Runs(it.identity.clone()),
            Some(Attributes::WorkflowTaskCompletedEventAttributes(it)) => {
                self.code = Code::Idle;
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
            ) => self.code = Code::Ended,
            _ => {}
        }
    }

    /// What was under way, in the order in which it began.
    pub(crate) fn in_flight(&self) -> impl ExactSizeIterator<Item = &Span> {
        self.in_flight.values()
    }

    /// What had come in and was not seen by its code yet.
    pub(crate) fn unseen(&self) -> impl ExactSizeIterator<Item = &Span> {
        self.unseen.values()
    }
}

/// The workflow task that a new run should begin anew to undo what an event tells: the one that decided it, else the next
/// one, which was the first to know of it, else the last before. `None` if its code has not run yet.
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
