//! The state of a run, as a worker replays it from the history.

use std::collections::{BTreeMap, BTreeSet};

use perdure_proto::api::{
    common::WorkflowExecution,
    history::{HistoryEvent, history_event::Attributes},
};

use super::{
    messages,
    script::{PlannedEnd, Script},
};

/// The replayed state of a run.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress {
    pub(super) script: Script,
    /// Id of the last event that was read.
    pub(super) last_event: i64,
    /// The name of each activity, timer, child or request, by the id of the event that began it.
    pub(super) names: BTreeMap<i64, String>,
    /// The activities, timers, children and external requests that were begun, by name.
    pub(super) begun: BTreeSet<String>,
    pub(super) ended: BTreeSet<String>,
    /// Children that have started.
    pub(super) started: BTreeSet<String>,
    /// Signals by payload, because one that is retried across a continue-as-new arrives twice.
    pub(super) signals: BTreeSet<String>,
    pub(super) cancel_asked: bool,
}

impl Progress {
    /// Applies the next event.
    pub(super) fn take(&mut self, event: &HistoryEvent) {
        use Attributes as A;
        self.last_event = event.event_id;
        let Some(attributes) = &event.attributes else { return };
        match attributes {
            A::WorkflowExecutionStartedEventAttributes(started) => {
                self.script = serde_json::from_str(&messages::text(started.input.as_ref())).unwrap_or_default();
                self.signals.clone_from(&self.script.signals_before);
            }
            A::WorkflowExecutionSignaledEventAttributes(signal) => {
                self.signals.insert(messages::text(signal.input.as_ref()));
            }
            A::WorkflowExecutionCancelRequestedEventAttributes(_) => self.cancel_asked = true,
            A::ActivityTaskScheduledEventAttributes(scheduled) => self.begins(event, scheduled.activity_id.clone()),
            A::ActivityTaskCancelRequestedEventAttributes(cancel) => {
                let activity = self.names.get(&cancel.scheduled_event_id);
                self.begun.extend(activity.map(|activity| cancel_of(activity)));
            }
            A::ActivityTaskCompletedEventAttributes(end) => self.ends(end.scheduled_event_id),
            A::ActivityTaskFailedEventAttributes(end) => self.ends(end.scheduled_event_id),
            A::ActivityTaskTimedOutEventAttributes(end) => self.ends(end.scheduled_event_id),
            A::ActivityTaskCanceledEventAttributes(end) => self.ends(end.scheduled_event_id),
            A::TimerStartedEventAttributes(timer) => self.begins(event, timer.timer_id.clone()),
            A::TimerFiredEventAttributes(timer) => self.ends(timer.started_event_id),
            A::TimerCanceledEventAttributes(timer) => self.ends(timer.started_event_id),
            A::MarkerRecordedEventAttributes(marker) => self.begins(event, marker.marker_name.clone()),
            A::SignalExternalWorkflowExecutionInitiatedEventAttributes(signal) => {
                self.begins(event, signal_of(id_of(signal.workflow_execution.as_ref())));
            }
            A::ExternalWorkflowExecutionSignaledEventAttributes(end) => self.ends(end.initiated_event_id),
            A::SignalExternalWorkflowExecutionFailedEventAttributes(end) => self.ends(end.initiated_event_id),
            A::RequestCancelExternalWorkflowExecutionInitiatedEventAttributes(cancel) => {
                self.begins(event, cancel_of(id_of(cancel.workflow_execution.as_ref())));
            }
            A::ExternalWorkflowExecutionCancelRequestedEventAttributes(end) => self.ends(end.initiated_event_id),
            A::RequestCancelExternalWorkflowExecutionFailedEventAttributes(end) => self.ends(end.initiated_event_id),
            A::StartChildWorkflowExecutionInitiatedEventAttributes(child) => {
                self.begins(event, child.workflow_id.clone());
            }
            A::StartChildWorkflowExecutionFailedEventAttributes(child) => self.ends(child.initiated_event_id),
            A::ChildWorkflowExecutionStartedEventAttributes(child) => {
                self.started.insert(id_of(child.workflow_execution.as_ref()).to_owned());
            }
            A::ChildWorkflowExecutionCompletedEventAttributes(end) => self.ends(end.initiated_event_id),
            A::ChildWorkflowExecutionFailedEventAttributes(end) => self.ends(end.initiated_event_id),
            A::ChildWorkflowExecutionCanceledEventAttributes(end) => self.ends(end.initiated_event_id),
            A::ChildWorkflowExecutionTimedOutEventAttributes(end) => self.ends(end.initiated_event_id),
            A::ChildWorkflowExecutionTerminatedEventAttributes(end) => self.ends(end.initiated_event_id),
            _ => {}
        }
    }

    /// Applies those events that are new. Returns false if there is a gap before them.
    pub(super) fn apply_events<'e>(&mut self, events: impl IntoIterator<Item = &'e HistoryEvent>) -> bool {
        events.into_iter().all(|event| {
            if event.event_id == self.last_event + 1 {
                self.take(event);
            }
            event.event_id <= self.last_event
        })
    }

    fn begins(&mut self, event: &HistoryEvent, name: String) {
        self.names.insert(event.event_id, name.clone());
        self.begun.insert(name);
    }

    fn ends(&mut self, begun_by: i64) {
        self.ended.extend(self.names.get(&begun_by).cloned());
    }

    /// True if the worker should terminate the run instead of working on it.
    pub(super) fn is_to_be_terminated(&self) -> bool {
        self.script.planned_end == PlannedEnd::IsTerminated
    }

    /// How many signals the chain has had.
    pub(super) fn signals(&self) -> usize {
        self.signals.len()
    }
}

fn id_of(execution: Option<&WorkflowExecution>) -> &str {
    execution.map_or("", |execution| &execution.workflow_id)
}

/// The name of a cancellation request.
pub(super) fn cancel_of(id: &str) -> String {
    format!("cancel {id}")
}

/// The name of a signal to another workflow.
pub(super) fn signal_of(id: &str) -> String {
    format!("signal {id}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_of_a_task_complete_a_history_unless_some_are_missing() {
        let events = [4, 5, 6].map(|event_id| HistoryEvent { event_id, ..Default::default() });
        for (last_event, expected) in [(2, (false, 2)), (3, (true, 6)), (5, (true, 6)), (9, (true, 9))] {
            let mut progress = Progress { last_event, ..Progress::default() };
            assert_eq!((progress.apply_events(&events), progress.last_event), expected);
        }
    }
}
