//! One-line summaries of history events.

use perdure_proto::api::{
    common::{ActivityType, Payloads, WorkflowExecution, WorkflowType},
    enums::EventType,
    history::{HistoryEvent, history_event::Attributes},
};

use crate::{display, payload, values::failure_text};

/// Maximum length of a summary in characters.
const ABOUT_MAX: usize = 160;

/// An event's category. Each has its own colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventCategory {
    /// The execution itself.
    Execution,
    /// A workflow task.
    Task,
    /// An activity.
    Activity,
    /// A timer.
    Timer,
    /// A child workflow, an external workflow or a Nexus operation.
    Other,
    /// A signal, an update or a request to cancel.
    Message,
    /// A marker or other annotation.
    Note,
}

impl EventCategory {
    /// The CSS class.
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Execution => "k-execution",
            Self::Task => "k-task",
            Self::Activity => "k-activity",
            Self::Timer => "k-timer",
            Self::Other => "k-other",
            Self::Message => "k-message",
            Self::Note => "k-note",
        }
    }
}

/// The display name of an event's type.
pub(crate) fn name(event: &HistoryEvent) -> String {
    let name = display::plain(event.event_type().as_str_name(), "EVENT_TYPE_");
    if event.event_type() == EventType::WorkflowExecutionSignaled {
        return "Signal received".to_owned();
    }
    name.replace("orkflow execution", "orkflow").replace("Activity task", "Activity")
}

/// The category of an event.
pub(crate) fn kind(event: &HistoryEvent) -> EventCategory {
    let name = event.event_type().as_str_name().trim_start_matches("EVENT_TYPE_");
    let begins = |beginnings: &[&str]| beginnings.iter().any(|beginning| name.starts_with(beginning));
    if begins(&["WORKFLOW_EXECUTION_SIGNALED", "WORKFLOW_EXECUTION_UPDATE", "WORKFLOW_EXECUTION_CANCEL_REQUESTED"]) {
        EventCategory::Message
    } else if begins(&["WORKFLOW_TASK"]) {
        EventCategory::Task
    } else if begins(&["ACTIVITY"]) {
        EventCategory::Activity
    } else if begins(&["TIMER"]) {
        EventCategory::Timer
    } else if name.contains("CHILD") || name.contains("EXTERNAL") || begins(&["NEXUS"]) {
        EventCategory::Other
    } else if begins(&["WORKFLOW_EXECUTION"]) {
        EventCategory::Execution
    } else {
        EventCategory::Note
    }
}

/// A short summary of an event; empty if its name is enough.
pub(crate) fn about(event: &HistoryEvent) -> String {
    let Some(attributes) = &event.attributes else { return String::new() };
    let text = match attributes {
        Attributes::WorkflowExecutionStartedEventAttributes(it) => {
            call(workflow(it.workflow_type.as_ref()), it.input.as_ref())
        }
        Attributes::WorkflowExecutionCompletedEventAttributes(it) => result(it.result.as_ref()),
        Attributes::WorkflowExecutionFailedEventAttributes(it) => {
            it.failure.as_ref().map(failure_text).unwrap_or_default()
        }
        Attributes::WorkflowExecutionTerminatedEventAttributes(it) => it.reason.clone(),
        Attributes::WorkflowExecutionCancelRequestedEventAttributes(it) => it.cause.clone(),
        Attributes::WorkflowExecutionContinuedAsNewEventAttributes(it) => {
            call(workflow(it.workflow_type.as_ref()), it.input.as_ref())
        }
        Attributes::WorkflowExecutionSignaledEventAttributes(it) => call(&it.signal_name, it.input.as_ref()),
        Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(it) => {
            let input = it.accepted_request.as_ref().and_then(|request| request.input.as_ref());
            input.map(|input| call(&input.name, input.args.as_ref())).unwrap_or_default()
        }
        Attributes::WorkflowTaskStartedEventAttributes(it) => it.identity.clone(),
        Attributes::WorkflowTaskFailedEventAttributes(it) => it.failure.as_ref().map(failure_text).unwrap_or_default(),
        Attributes::ActivityTaskScheduledEventAttributes(it) => {
            call(activity(it.activity_type.as_ref()), it.input.as_ref())
        }
        Attributes::ActivityTaskStartedEventAttributes(it) if it.attempt > 1 => {
            format!("attempt {}, {}", it.attempt, it.identity)
        }
        Attributes::ActivityTaskStartedEventAttributes(it) => it.identity.clone(),
        Attributes::ActivityTaskCompletedEventAttributes(it) => result(it.result.as_ref()),
        Attributes::ActivityTaskFailedEventAttributes(it) => it.failure.as_ref().map(failure_text).unwrap_or_default(),
        Attributes::ActivityTaskTimedOutEventAttributes(it) => {
            it.failure.as_ref().map(failure_text).unwrap_or_default()
        }
        Attributes::TimerStartedEventAttributes(it) => {
            display::proto_duration(it.start_to_fire_timeout.as_ref()).unwrap_or_default()
        }
        Attributes::MarkerRecordedEventAttributes(it) => it.marker_name.clone(),
        Attributes::StartChildWorkflowExecutionInitiatedEventAttributes(it) => {
            format!("{} {}", it.workflow_id, call(workflow(it.workflow_type.as_ref()), it.input.as_ref()))
        }
        Attributes::StartChildWorkflowExecutionFailedEventAttributes(it) => it.workflow_id.clone(),
        Attributes::ChildWorkflowExecutionStartedEventAttributes(it) => id(it.workflow_execution.as_ref()),
        Attributes::ChildWorkflowExecutionCompletedEventAttributes(it) => {
            format!("{} {}", id(it.workflow_execution.as_ref()), result(it.result.as_ref()))
        }
        Attributes::ChildWorkflowExecutionFailedEventAttributes(it) => {
            let failure = it.failure.as_ref().map(failure_text).unwrap_or_default();
            format!("{}: {failure}", id(it.workflow_execution.as_ref()))
        }
        Attributes::ChildWorkflowExecutionCanceledEventAttributes(it) => id(it.workflow_execution.as_ref()),
        Attributes::ChildWorkflowExecutionTimedOutEventAttributes(it) => id(it.workflow_execution.as_ref()),
        Attributes::ChildWorkflowExecutionTerminatedEventAttributes(it) => id(it.workflow_execution.as_ref()),
        Attributes::SignalExternalWorkflowExecutionInitiatedEventAttributes(it) => {
            format!("{} to {}", it.signal_name, id(it.workflow_execution.as_ref()))
        }
        Attributes::NexusOperationScheduledEventAttributes(it) => format!("{}.{}", it.service, it.operation),
        _ => String::new(),
    };
    display::beginning(text.trim(), ABOUT_MAX)
}

fn call(name: &str, input: Option<&Payloads>) -> String {
    format!("{name}({})", payload::brief(input, ABOUT_MAX).unwrap_or_default())
}

fn result(result: Option<&Payloads>) -> String {
    payload::brief(result, ABOUT_MAX).filter(|text| text != "null").map(|text| format!("→ {text}")).unwrap_or_default()
}

fn id(execution: Option<&WorkflowExecution>) -> String {
    execution.map(|execution| execution.workflow_id.clone()).unwrap_or_default()
}

/// The name of an activity type.
pub(crate) fn activity(of: Option<&ActivityType>) -> &str {
    of.map(|of| of.name.as_str()).unwrap_or_default()
}

/// The name of a workflow type.
pub(crate) fn workflow(of: Option<&WorkflowType>) -> &str {
    of.map(|of| of.name.as_str()).unwrap_or_default()
}
