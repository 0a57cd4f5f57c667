//! Workflow commands: one file per command.
//!
//! A command either changes the draft or fails, and the first failure discards all of them. Users see failure causes in
//! their histories, so each check specifies its cause.

mod activity;
pub(crate) mod activity_options;
mod child;
mod child_options;
mod close;
mod continue_as_new;
mod external_cancel;
mod external_signal;
mod marker;
mod message;
mod properties;
mod search_attributes;
mod target_namespaces;
mod timer;

use std::time::Duration;

use perdure_kernel::{ServiceError, time::span};
use perdure_proto::{
    Duration as ProtoDuration,
    api::{
        command::{Command, command::Attributes},
        enums::{CommandType, WorkflowTaskFailedCause},
        history::history_event,
        protocol::Message,
        workflowservice::RespondWorkflowTaskCompletedRequest,
    },
};

use self::message::PendingMessages;
pub use self::target_namespaces::TargetNamespaces;
use super::draft::{Draft, EventExtras};

/// Why commands were not executed.
#[derive(Clone, Debug, PartialEq)]
pub enum CommandFailure {
    /// The request is malformed. It is rejected, and the workflow task is unchanged.
    Reject(ServiceError),
    /// The workflow task fails and is retried.
    FailTask {
        /// The cause recorded in the history.
        cause: WorkflowTaskFailedCause,
        /// The error message; may be empty.
        text: String,
    },
    /// The workflow task fails and the run is terminated, because a retry cannot succeed.
    EndRun {
        /// The cause recorded in the history.
        cause: WorkflowTaskFailedCause,
        /// The error message.
        text: String,
    },
}

impl CommandFailure {
    /// [`CommandFailure::FailTask`].
    pub(crate) fn fail(cause: WorkflowTaskFailedCause, text: impl Into<String>) -> Self {
        Self::FailTask { cause, text: text.into() }
    }
}

/// The outcome of one command.
type CommandResult = Result<(), CommandFailure>;

/// Executes the commands of one workflow task completion.
pub(crate) struct Commands<'r, 'd, 'a, 'e> {
    draft: &'r mut Draft<'a, 'e>,
    request: &'d RespondWorkflowTaskCompletedRequest,
    /// Other namespaces that commands name.
    target_namespaces: &'d TargetNamespaces,
    /// Id of the workflow task's completed event, which every event made here refers to.
    completed_event_id: i64,
    /// Whether there are buffered events that the worker has not seen. If so, it may not close the workflow.
    had_buffered: bool,
    /// Activities for which the worker requested eager execution.
    eager_activities: Vec<i64>,
    /// The worker's update protocol messages.
    messages: PendingMessages,
    /// Whether commands caused follow-up events, which need a new workflow task.
    wake: bool,
}

impl<'r, 'd, 'a, 'e> Commands<'r, 'd, 'a, 'e> {
    pub(crate) fn new(
        draft: &'r mut Draft<'a, 'e>,
        request: &'d RespondWorkflowTaskCompletedRequest,
        target_namespaces: &'d TargetNamespaces,
        completed_event_id: i64,
        had_buffered: bool,
    ) -> Self {
        Self {
            draft,
            request,
            target_namespaces,
            completed_event_id,
            had_buffered,
            eager_activities: Vec::new(),
            messages: PendingMessages::default(),
            wake: false,
        }
    }

    /// Starts the eager activities. Returns them, and whether a new workflow task is needed.
    pub(crate) fn finish(self) -> (Vec<i64>, bool) {
        let Self { draft, request, mut eager_activities, wake, had_buffered, .. } = self;
        // Deferred until now, because a later command may have cancelled the activity or closed the run.
        eager_activities.retain(|id| draft.start_eagerly(*id, request));
        (eager_activities, wake || had_buffered)
    }

    /// Executes the commands in order, then the unreferenced messages. Stops at the first failure.
    pub(crate) fn handle_all(&mut self, commands: Vec<Command>, messages: Vec<Message>) -> CommandResult {
        if let Some(index) = commands.iter().position(closes)
            && index + 1 < commands.len()
        {
            let kinds: Vec<String> = commands.iter().map(|command| format!("{:?}", command.command_type())).collect();
            return Err(CommandFailure::Reject(ServiceError::invalid_argument(format!(
                "invalid command sequence: [{}], command {} must be the last command.",
                kinds.join(", "),
                kinds[index]
            ))));
        }
        self.messages = PendingMessages::new(messages);
        commands.into_iter().try_for_each(|command| self.handle(command))?;
        self.other_messages()
    }

    fn handle(&mut self, command: Command) -> CommandResult {
        let kind = command.command_type();
        let extras = EventExtras {
            user_metadata: command.user_metadata,
            group_markers: command.event_group_markers,
            ..EventExtras::default()
        };
        let fitting = command.attributes.filter(|attributes| kind_of(attributes) == kind);
        let Some(attributes) = fitting else { return Err(missing_attributes(kind)) };
        match attributes {
            Attributes::ScheduleActivityTaskCommandAttributes(schedule) => self.schedule_activity(schedule, extras),
            Attributes::RequestCancelActivityTaskCommandAttributes(cancel) => self.cancel_activity(&cancel, extras),
            Attributes::StartTimerCommandAttributes(start) => self.start_timer(start, extras),
            Attributes::CancelTimerCommandAttributes(cancel) => self.cancel_timer(cancel, extras),
            Attributes::CompleteWorkflowExecutionCommandAttributes(complete) => self.complete(complete, extras),
            Attributes::FailWorkflowExecutionCommandAttributes(fail) => self.fail(fail, extras),
            Attributes::CancelWorkflowExecutionCommandAttributes(cancel) => self.cancel(cancel, extras),
            Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(next) => self.continue_as_new(next, extras),
            Attributes::RecordMarkerCommandAttributes(marker) => self.record_marker(marker, extras),
            Attributes::UpsertWorkflowSearchAttributesCommandAttributes(upsert) => {
                self.upsert_search_attributes(upsert, extras)
            }
            Attributes::ModifyWorkflowPropertiesCommandAttributes(modify) => self.modify_properties(modify, extras),
            Attributes::StartChildWorkflowExecutionCommandAttributes(start) => self.start_child(start, extras),
            Attributes::SignalExternalWorkflowExecutionCommandAttributes(signal) => {
                self.signal_external(signal, extras)
            }
            Attributes::RequestCancelExternalWorkflowExecutionCommandAttributes(cancel) => {
                self.cancel_external(cancel, extras)
            }
            Attributes::ProtocolMessageCommandAttributes(message) => self.protocol_message(&message),
            Attributes::ScheduleNexusOperationCommandAttributes(_)
            | Attributes::RequestCancelNexusOperationCommandAttributes(_) => Err(not_served(kind)),
        }
    }

    /// Buffers a command's follow-up event until all command events are written. Workers predict the ids of their
    /// command events and use them to identify activities and timers. If a command closes the run, follow-up events are
    /// dropped.
    fn follow_up(&mut self, attributes: history_event::Attributes) {
        self.draft.buffer(attributes, EventExtras::default());
        self.wake = true;
    }

    /// Checks the length limit on ids and names.
    fn require_length(&self, cause: WorkflowTaskFailedCause, field: &str, command: &str, value: &str) -> CommandResult {
        let limit = self.draft.env.limits().id_length_max;
        if value.len() <= limit {
            return Ok(());
        }
        let text =
            format!("{field} on {command} exceeds length limit. {field}={value} Length={} Limit={limit}", value.len());
        Err(CommandFailure::fail(cause, text))
    }

    /// Checks a limit on pending items. A limit of 0 means unlimited.
    fn check_pending_limit(
        &self,
        cause: WorkflowTaskFailedCause,
        what: &str,
        count: usize,
        limit: usize,
    ) -> CommandResult {
        if limit == 0 || count < limit {
            return Ok(());
        }
        let text = format!("the number of {what}, {count}, has reached the per-workflow limit of {limit}");
        Err(CommandFailure::fail(cause, text))
    }

    /// Checks the payload size limit. A retry would exceed it again, so the run is terminated.
    fn require_blob(&self, cause: WorkflowTaskFailedCause, size: usize, what: &str) -> CommandResult {
        if size <= self.draft.env.limits().blob_size_max {
            return Ok(());
        }
        Err(CommandFailure::EndRun { cause, text: format!("{what} exceeds size limit.") })
    }
}

/// Whether a command closes the run.
fn closes(command: &Command) -> bool {
    matches!(
        command.command_type(),
        CommandType::CompleteWorkflowExecution
            | CommandType::FailWorkflowExecution
            | CommandType::CancelWorkflowExecution
            | CommandType::ContinueAsNewWorkflowExecution
    )
}

/// The type of command that attributes belong to.
fn kind_of(attributes: &Attributes) -> CommandType {
    match attributes {
        Attributes::ScheduleActivityTaskCommandAttributes(_) => CommandType::ScheduleActivityTask,
        Attributes::RequestCancelActivityTaskCommandAttributes(_) => CommandType::RequestCancelActivityTask,
        Attributes::StartTimerCommandAttributes(_) => CommandType::StartTimer,
        Attributes::CancelTimerCommandAttributes(_) => CommandType::CancelTimer,
        Attributes::CompleteWorkflowExecutionCommandAttributes(_) => CommandType::CompleteWorkflowExecution,
        Attributes::FailWorkflowExecutionCommandAttributes(_) => CommandType::FailWorkflowExecution,
        Attributes::CancelWorkflowExecutionCommandAttributes(_) => CommandType::CancelWorkflowExecution,
        Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(_) => CommandType::ContinueAsNewWorkflowExecution,
        Attributes::RecordMarkerCommandAttributes(_) => CommandType::RecordMarker,
        Attributes::UpsertWorkflowSearchAttributesCommandAttributes(_) => CommandType::UpsertWorkflowSearchAttributes,
        Attributes::ModifyWorkflowPropertiesCommandAttributes(_) => CommandType::ModifyWorkflowProperties,
        Attributes::RequestCancelExternalWorkflowExecutionCommandAttributes(_) => {
            CommandType::RequestCancelExternalWorkflowExecution
        }
        Attributes::StartChildWorkflowExecutionCommandAttributes(_) => CommandType::StartChildWorkflowExecution,
        Attributes::SignalExternalWorkflowExecutionCommandAttributes(_) => CommandType::SignalExternalWorkflowExecution,
        Attributes::ProtocolMessageCommandAttributes(_) => CommandType::ProtocolMessage,
        Attributes::ScheduleNexusOperationCommandAttributes(_) => CommandType::ScheduleNexusOperation,
        Attributes::RequestCancelNexusOperationCommandAttributes(_) => CommandType::RequestCancelNexusOperation,
    }
}

/// Validates a worker's duration. A negative one is rejected with Temporal's message, and one above `max` is capped.
pub(crate) fn duration(value: Option<&ProtoDuration>, max: Duration) -> Result<Duration, &'static str> {
    let negative = value.is_some_and(|value| value.seconds < 0 || value.nanos < 0);
    if negative { Err("negative duration") } else { Ok(span(value).min(max)) }
}

/// The failure for a command with missing or mismatched attributes.
fn missing_attributes(kind: CommandType) -> CommandFailure {
    use WorkflowTaskFailedCause as Cause;
    let cause = match kind {
        CommandType::ScheduleActivityTask => Cause::BadScheduleActivityAttributes,
        CommandType::RequestCancelActivityTask => Cause::BadRequestCancelActivityAttributes,
        CommandType::StartTimer => Cause::BadStartTimerAttributes,
        CommandType::CancelTimer => Cause::BadCancelTimerAttributes,
        CommandType::CompleteWorkflowExecution => Cause::BadCompleteWorkflowExecutionAttributes,
        CommandType::FailWorkflowExecution => Cause::BadFailWorkflowExecutionAttributes,
        CommandType::CancelWorkflowExecution => Cause::BadCancelWorkflowExecutionAttributes,
        CommandType::ContinueAsNewWorkflowExecution => Cause::BadContinueAsNewAttributes,
        CommandType::RecordMarker => Cause::BadRecordMarkerAttributes,
        CommandType::UpsertWorkflowSearchAttributes => Cause::BadSearchAttributes,
        CommandType::ModifyWorkflowProperties => Cause::BadModifyWorkflowPropertiesAttributes,
        CommandType::StartChildWorkflowExecution => Cause::BadStartChildExecutionAttributes,
        CommandType::SignalExternalWorkflowExecution => Cause::BadSignalWorkflowExecutionAttributes,
        CommandType::RequestCancelExternalWorkflowExecution => {
            Cause::BadRequestCancelExternalWorkflowExecutionAttributes
        }
        CommandType::ProtocolMessage => Cause::BadUpdateWorkflowExecutionMessage,
        CommandType::Unspecified | CommandType::ScheduleNexusOperation | CommandType::RequestCancelNexusOperation => {
            let text = format!("Unknown command type: {kind:?}");
            return CommandFailure::Reject(ServiceError::invalid_argument(text));
        }
    };
    CommandFailure::fail(cause, format!("{kind:?}CommandAttributes is not set on {kind:?}Command."))
}

/// The failure for a command that this server does not support yet.
fn not_served(kind: CommandType) -> CommandFailure {
    let text = format!("command {kind:?} is not served by this server yet; see docs/compatibility.md");
    CommandFailure::fail(WorkflowTaskFailedCause::FeatureDisabled, text)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    /// Checks the table of commands in `docs/compatibility.md` against the code.
    #[test]
    fn the_document_says_which_commands_are_served() {
        let document = include_str!("../../../../../docs/compatibility.md");
        let table = document.split_once("\n## Commands\n").unwrap().1.split("\n## ").next().unwrap();
        let rows = table.lines().filter(|line| line.starts_with("| ")).skip(1);
        let mut documented: Vec<String> = rows.map(str::to_owned).collect();
        let kinds = (1..=i32::from(u8::MAX)).filter_map(|number| CommandType::try_from(number).ok());
        let mut known: Vec<String> = kinds
            .map(|kind| match missing_attributes(kind) {
                CommandFailure::Reject(_) => format!("| {kind:?} | not served |"),
                CommandFailure::FailTask { .. } | CommandFailure::EndRun { .. } => format!("| {kind:?} | served |"),
            })
            .collect();
        documented.sort();
        known.sort();
        assert_eq!(documented, known);
    }
}
