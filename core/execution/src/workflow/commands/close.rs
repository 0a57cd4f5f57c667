//! Commands that close the run: complete, fail, cancel.

use perdure_proto::api::{
    command::{
        CancelWorkflowExecutionCommandAttributes, CompleteWorkflowExecutionCommandAttributes,
        FailWorkflowExecutionCommandAttributes,
    },
    enums::WorkflowTaskFailedCause,
    history::{WorkflowExecutionCanceledEventAttributes, history_event::Attributes},
};
use prost::Message;

use super::{CommandFailure, CommandResult, Commands};
use crate::workflow::draft::EventExtras;

impl Commands<'_, '_, '_, '_> {
    pub(super) fn complete(
        &mut self,
        command: CompleteWorkflowExecutionCommandAttributes,
        extras: EventExtras,
    ) -> CommandResult {
        self.require_all_seen()?;
        let size = command.result.as_ref().map_or(0, Message::encoded_len);
        // Intentional: Temporal records this cause for an oversized result, and clients can see it.
        let cause = WorkflowTaskFailedCause::BadScheduleActivityAttributes;
        self.require_blob(cause, size, "CompleteWorkflowExecutionCommandAttributes.Result")?;
        self.draft.complete(command.result, self.completed_event_id, extras);
        Ok(())
    }

    pub(super) fn fail(
        &mut self,
        command: FailWorkflowExecutionCommandAttributes,
        extras: EventExtras,
    ) -> CommandResult {
        self.require_all_seen()?;
        let cause = WorkflowTaskFailedCause::BadFailWorkflowExecutionAttributes;
        let Some(failure) = command.failure else {
            return Err(CommandFailure::fail(cause, "Failure is not set on FailWorkflowExecutionCommand."));
        };
        self.require_blob(cause, failure.encoded_len(), "FailWorkflowExecutionCommandAttributes.Failure")?;
        self.draft.fail(Some(failure), self.completed_event_id, extras);
        Ok(())
    }

    pub(super) fn cancel(
        &mut self,
        command: CancelWorkflowExecutionCommandAttributes,
        extras: EventExtras,
    ) -> CommandResult {
        self.require_all_seen()?;
        let attributes = WorkflowExecutionCanceledEventAttributes {
            workflow_task_completed_event_id: self.completed_event_id,
            details: command.details,
        };
        self.draft.close_by_command(Attributes::WorkflowExecutionCanceledEventAttributes(attributes), extras);
        Ok(())
    }

    /// A workflow cannot close while it has unhandled events. The task fails and is retried with them.
    pub(super) fn require_all_seen(&self) -> CommandResult {
        if self.had_buffered {
            return Err(CommandFailure::fail(WorkflowTaskFailedCause::UnhandledCommand, ""));
        }
        Ok(())
    }
}
