//! How an event starts, advances or ends a pending operation. Both the timeline and the per-event state build on this.

use std::time::Duration;

use perdure_kernel::time::span;
use perdure_proto::api::{
    common::WorkflowExecution,
    history::{HistoryEvent, history_event::Attributes},
};

use crate::{
    display,
    events::{EventCategory, activity, workflow},
};

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OperationOutcome {
    /// Still pending.
    Open,
    /// Completed.
    Completed,
    /// It failed or timed out.
    Badly,
    /// It was cancelled.
    GivenUp,
}

/// The effect of one event. An earlier operation is identified by the id of the event that began it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// An operation begins. `takes` is a timer's duration.
    Begins { kind: EventCategory, label: String, takes: Option<Duration> },
    /// The operation was started, on this attempt.
    Taken { began: i64, kind: EventCategory, attempt: i32 },
    /// The operation ends.
    Ends { began: i64, kind: EventCategory, end: OperationOutcome },
    /// A signal or cancellation request arrives.
    Comes { label: String, end: OperationOutcome },
    /// A workflow task failed or timed out.
    Trouble { label: &'static str },
    /// Nothing that the console tracks.
    Nothing,
}

/// The effect of an event.
pub(crate) fn effect(event: &HistoryEvent) -> Effect {
    let Some(attributes) = &event.attributes else { return Effect::Nothing };
    let begins = |kind, label| Effect::Begins { kind, label, takes: None };
    if let Some((began, kind, end)) = ended(attributes) {
        return Effect::Ends { began, kind, end };
    }
    match attributes {
        Attributes::ActivityTaskScheduledEventAttributes(it) => {
            begins(EventCategory::Activity, activity(it.activity_type.as_ref()).to_owned())
        }
        Attributes::ActivityTaskStartedEventAttributes(it) => {
            Effect::Taken { began: it.scheduled_event_id, kind: EventCategory::Activity, attempt: it.attempt }
        }
        Attributes::TimerStartedEventAttributes(it) => {
            let time = span(it.start_to_fire_timeout.as_ref());
            let label = format!("timer of {}", display::duration(time));
            Effect::Begins { kind: EventCategory::Timer, label, takes: Some(time) }
        }
        Attributes::StartChildWorkflowExecutionInitiatedEventAttributes(it) => {
            begins(EventCategory::Other, format!("{} {}", workflow(it.workflow_type.as_ref()), it.workflow_id))
        }
        Attributes::ChildWorkflowExecutionStartedEventAttributes(it) => {
            Effect::Taken { began: it.initiated_event_id, kind: EventCategory::Other, attempt: 1 }
        }
        Attributes::SignalExternalWorkflowExecutionInitiatedEventAttributes(it) => {
            begins(EventCategory::Other, format!("signal {} to {}", it.signal_name, id(it.workflow_execution.as_ref())))
        }
        Attributes::RequestCancelExternalWorkflowExecutionInitiatedEventAttributes(it) => {
            begins(EventCategory::Other, format!("cancellation of {}", id(it.workflow_execution.as_ref())))
        }
        Attributes::NexusOperationScheduledEventAttributes(it) => {
            begins(EventCategory::Other, format!("{} of {}", it.operation, it.service))
        }
        Attributes::NexusOperationStartedEventAttributes(it) => {
            Effect::Taken { began: it.scheduled_event_id, kind: EventCategory::Other, attempt: 1 }
        }
        Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(it) => {
            let input = it.accepted_request.as_ref().and_then(|request| request.input.as_ref());
            begins(
                EventCategory::Message,
                format!("update {}", input.map(|input| input.name.as_str()).unwrap_or_default()),
            )
        }
        Attributes::WorkflowExecutionSignaledEventAttributes(it) => {
            Effect::Comes { label: format!("signal {}", it.signal_name), end: OperationOutcome::Completed }
        }
        Attributes::WorkflowExecutionCancelRequestedEventAttributes(_) => {
            Effect::Comes { label: "cancellation requested".to_owned(), end: OperationOutcome::GivenUp }
        }
        Attributes::WorkflowTaskFailedEventAttributes(_) => Effect::Trouble { label: "workflow task failed" },
        Attributes::WorkflowTaskTimedOutEventAttributes(_) => Effect::Trouble { label: "workflow task timed out" },
        _ => Effect::Nothing,
    }
}

/// For an event that ends an operation: the id of the event that began it, its kind and its outcome.
fn ended(attributes: &Attributes) -> Option<(i64, EventCategory, OperationOutcome)> {
    Some(match attributes {
        Attributes::ActivityTaskCompletedEventAttributes(it) => {
            (it.scheduled_event_id, EventCategory::Activity, OperationOutcome::Completed)
        }
        Attributes::ActivityTaskFailedEventAttributes(it) => {
            (it.scheduled_event_id, EventCategory::Activity, OperationOutcome::Badly)
        }
        Attributes::ActivityTaskTimedOutEventAttributes(it) => {
            (it.scheduled_event_id, EventCategory::Activity, OperationOutcome::Badly)
        }
        Attributes::ActivityTaskCanceledEventAttributes(it) => {
            (it.scheduled_event_id, EventCategory::Activity, OperationOutcome::GivenUp)
        }
        Attributes::TimerFiredEventAttributes(it) => {
            (it.started_event_id, EventCategory::Timer, OperationOutcome::Completed)
        }
        Attributes::TimerCanceledEventAttributes(it) => {
            (it.started_event_id, EventCategory::Timer, OperationOutcome::GivenUp)
        }
        Attributes::StartChildWorkflowExecutionFailedEventAttributes(it) => {
            (it.initiated_event_id, EventCategory::Other, OperationOutcome::Badly)
        }
        Attributes::ChildWorkflowExecutionCompletedEventAttributes(it) => {
            (it.initiated_event_id, EventCategory::Other, OperationOutcome::Completed)
        }
        Attributes::ChildWorkflowExecutionFailedEventAttributes(it) => {
            (it.initiated_event_id, EventCategory::Other, OperationOutcome::Badly)
        }
        Attributes::ChildWorkflowExecutionTimedOutEventAttributes(it) => {
            (it.initiated_event_id, EventCategory::Other, OperationOutcome::Badly)
        }
        Attributes::ChildWorkflowExecutionTerminatedEventAttributes(it) => {
            (it.initiated_event_id, EventCategory::Other, OperationOutcome::Badly)
        }
        Attributes::ChildWorkflowExecutionCanceledEventAttributes(it) => {
            (it.initiated_event_id, EventCategory::Other, OperationOutcome::GivenUp)
        }
        Attributes::ExternalWorkflowExecutionSignaledEventAttributes(it) => {
            (it.initiated_event_id, EventCategory::Other, OperationOutcome::Completed)
        }
        Attributes::SignalExternalWorkflowExecutionFailedEventAttributes(it) => {
            (it.initiated_event_id, EventCategory::Other, OperationOutcome::Badly)
        }
        Attributes::ExternalWorkflowExecutionCancelRequestedEventAttributes(it) => {
            (it.initiated_event_id, EventCategory::Other, OperationOutcome::Completed)
        }
        Attributes::RequestCancelExternalWorkflowExecutionFailedEventAttributes(it) => {
            (it.initiated_event_id, EventCategory::Other, OperationOutcome::Badly)
        }
        Attributes::NexusOperationCompletedEventAttributes(it) => {
            (it.scheduled_event_id, EventCategory::Other, OperationOutcome::Completed)
        }
        Attributes::NexusOperationFailedEventAttributes(it) => {
            (it.scheduled_event_id, EventCategory::Other, OperationOutcome::Badly)
        }
        Attributes::NexusOperationTimedOutEventAttributes(it) => {
            (it.scheduled_event_id, EventCategory::Other, OperationOutcome::Badly)
        }
        Attributes::NexusOperationCanceledEventAttributes(it) => {
            (it.scheduled_event_id, EventCategory::Other, OperationOutcome::GivenUp)
        }
        Attributes::WorkflowExecutionUpdateCompletedEventAttributes(it) => {
            (it.accepted_event_id, EventCategory::Message, OperationOutcome::Completed)
        }
        _ => return None,
    })
}

fn id(execution: Option<&WorkflowExecution>) -> &str {
    execution.map(|execution| execution.workflow_id.as_str()).unwrap_or_default()
}
