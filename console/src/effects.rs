//! How an event starts, advances or ends a pending operation. Both the timeline and the per-event state build on this.

use std::time::Duration;

use perdure_kernel::time::span;
use perdure_proto::api::{
    common::WorkflowExecution,
    history::{HistoryEvent, history_event::Attributes},
};

use crate::{
    events::{Kind, activity, workflow},
    words,
};

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// Still pending.
    Open,
    /// Completed.
    Well,
    /// It failed or timed out.
    Badly,
    /// It was cancelled.
    GivenUp,
}

/// The effect of one event. An earlier operation is identified by the id of the event that began it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// An operation begins. `takes` is a timer's duration.
    Begins { kind: Kind, label: String, takes: Option<Duration> },
    /// The operation was started, on this attempt.
    Taken { began: i64, kind: Kind, attempt: i32 },
    /// The operation ends.
    Ends { began: i64, kind: Kind, end: End },
    /// A signal or cancellation request arrives.
    Comes { label: String, end: End },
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
            begins(Kind::Activity, activity(it.activity_type.as_ref()).to_owned())
        }
        Attributes::ActivityTaskStartedEventAttributes(it) => {
            Effect::Taken { began: it.scheduled_event_id, kind: Kind::Activity, attempt: it.attempt }
        }
        Attributes::TimerStartedEventAttributes(it) => {
            let time = span(it.start_to_fire_timeout.as_ref());
            let label = format!("timer of {}", words::duration(time));
            Effect::Begins { kind: Kind::Timer, label, takes: Some(time) }
        }
        Attributes::StartChildWorkflowExecutionInitiatedEventAttributes(it) => {
            begins(Kind::Other, format!("{} {}", workflow(it.workflow_type.as_ref()), it.workflow_id))
        }
        Attributes::ChildWorkflowExecutionStartedEventAttributes(it) => {
            Effect::Taken { began: it.initiated_event_id, kind: Kind::Other, attempt: 1 }
        }
        Attributes::SignalExternalWorkflowExecutionInitiatedEventAttributes(it) => {
            begins(Kind::Other, format!("signal {} to {}", it.signal_name, id(it.workflow_execution.as_ref())))
        }
        Attributes::RequestCancelExternalWorkflowExecutionInitiatedEventAttributes(it) => {
            begins(Kind::Other, format!("cancellation of {}", id(it.workflow_execution.as_ref())))
        }
        Attributes::NexusOperationScheduledEventAttributes(it) => {
            begins(Kind::Other, format!("{} of {}", it.operation, it.service))
        }
        Attributes::NexusOperationStartedEventAttributes(it) => {
            Effect::Taken { began: it.scheduled_event_id, kind: Kind::Other, attempt: 1 }
        }
        Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(it) => {
            let input = it.accepted_request.as_ref().and_then(|request| request.input.as_ref());
            begins(Kind::Message, format!("update {}", input.map(|input| input.name.as_str()).unwrap_or_default()))
        }
        Attributes::WorkflowExecutionSignaledEventAttributes(it) => {
            Effect::Comes { label: format!("signal {}", it.signal_name), end: End::Well }
        }
        Attributes::WorkflowExecutionCancelRequestedEventAttributes(_) => {
            Effect::Comes { label: "cancellation requested".to_owned(), end: End::GivenUp }
        }
        Attributes::WorkflowTaskFailedEventAttributes(_) => Effect::Trouble { label: "workflow task failed" },
        Attributes::WorkflowTaskTimedOutEventAttributes(_) => Effect::Trouble { label: "workflow task timed out" },
        _ => Effect::Nothing,
    }
}

/// For an event that ends an operation: the id of the event that began it, its kind and its outcome.
fn ended(attributes: &Attributes) -> Option<(i64, Kind, End)> {
    Some(match attributes {
        Attributes::ActivityTaskCompletedEventAttributes(it) => (it.scheduled_event_id, Kind::Activity, End::Well),
        Attributes::ActivityTaskFailedEventAttributes(it) => (it.scheduled_event_id, Kind::Activity, End::Badly),
        Attributes::ActivityTaskTimedOutEventAttributes(it) => (it.scheduled_event_id, Kind::Activity, End::Badly),
        Attributes::ActivityTaskCanceledEventAttributes(it) => (it.scheduled_event_id, Kind::Activity, End::GivenUp),
        Attributes::TimerFiredEventAttributes(it) => (it.started_event_id, Kind::Timer, End::Well),
        Attributes::TimerCanceledEventAttributes(it) => (it.started_event_id, Kind::Timer, End::GivenUp),
        Attributes::StartChildWorkflowExecutionFailedEventAttributes(it) => {
            (it.initiated_event_id, Kind::Other, End::Badly)
        }
        Attributes::ChildWorkflowExecutionCompletedEventAttributes(it) => {
            (it.initiated_event_id, Kind::Other, End::Well)
        }
        Attributes::ChildWorkflowExecutionFailedEventAttributes(it) => (it.initiated_event_id, Kind::Other, End::Badly),
        Attributes::ChildWorkflowExecutionTimedOutEventAttributes(it) => {
            (it.initiated_event_id, Kind::Other, End::Badly)
        }
        Attributes::ChildWorkflowExecutionTerminatedEventAttributes(it) => {
            (it.initiated_event_id, Kind::Other, End::Badly)
        }
        Attributes::ChildWorkflowExecutionCanceledEventAttributes(it) => {
            (it.initiated_event_id, Kind::Other, End::GivenUp)
        }
        Attributes::ExternalWorkflowExecutionSignaledEventAttributes(it) => {
            (it.initiated_event_id, Kind::Other, End::Well)
        }
        Attributes::SignalExternalWorkflowExecutionFailedEventAttributes(it) => {
            (it.initiated_event_id, Kind::Other, End::Badly)
        }
        Attributes::ExternalWorkflowExecutionCancelRequestedEventAttributes(it) => {
            (it.initiated_event_id, Kind::Other, End::Well)
        }
        Attributes::RequestCancelExternalWorkflowExecutionFailedEventAttributes(it) => {
            (it.initiated_event_id, Kind::Other, End::Badly)
        }
        Attributes::NexusOperationCompletedEventAttributes(it) => (it.scheduled_event_id, Kind::Other, End::Well),
        Attributes::NexusOperationFailedEventAttributes(it) => (it.scheduled_event_id, Kind::Other, End::Badly),
        Attributes::NexusOperationTimedOutEventAttributes(it) => (it.scheduled_event_id, Kind::Other, End::Badly),
        Attributes::NexusOperationCanceledEventAttributes(it) => (it.scheduled_event_id, Kind::Other, End::GivenUp),
        Attributes::WorkflowExecutionUpdateCompletedEventAttributes(it) => {
            (it.accepted_event_id, Kind::Message, End::Well)
        }
        _ => return None,
    })
}

fn id(execution: Option<&WorkflowExecution>) -> &str {
    execution.map(|execution| execution.workflow_id.as_str()).unwrap_or_default()
}
