//! A worker's update protocol messages: acceptance, rejection and response. A protocol message command positions a
//! message among the commands. Messages that no command references are processed last.

use std::collections::BTreeMap;

use perdure_kernel::ServiceError;
use perdure_proto::api::{
    command::ProtocolMessageCommandAttributes,
    enums::{UpdateAdmittedEventOrigin, WorkflowTaskFailedCause},
    history::{
        WorkflowExecutionUpdateAcceptedEventAttributes, WorkflowExecutionUpdateAdmittedEventAttributes,
        WorkflowExecutionUpdateCompletedEventAttributes, history_event::Attributes,
    },
    protocol::Message,
    update::{Acceptance, Rejection, Request, Response},
};
use prost::Message as _;

use super::{CommandFailure, CommandResult, Commands};
use crate::workflow::{
    calls::update::{admitted, require_total},
    draft::{Draft, EventExtras},
    updates::{PendingStage, message_id},
};

const CAUSE: WorkflowTaskFailedCause = WorkflowTaskFailedCause::BadUpdateWorkflowExecutionMessage;

/// The name of the update protocol.
const PROTOCOL: &str = "temporal.api.update.v1";

/// The unprocessed messages of one workflow task completion.
#[derive(Default)]
pub(super) struct PendingMessages {
    waiting: Vec<Option<Message>>,
    places: BTreeMap<String, usize>,
}

impl PendingMessages {
    pub(super) fn new(messages: Vec<Message>) -> Self {
        let places = messages.iter().enumerate().map(|(place, message)| (message.id.clone(), place)).collect();
        Self { waiting: messages.into_iter().map(Some).collect(), places }
    }

    fn take(&mut self, id: &str) -> Option<Message> {
        let place = self.places.remove(id)?;
        self.waiting.get_mut(place)?.take()
    }

    fn take_remaining(&mut self) -> impl Iterator<Item = Message> + use<> {
        std::mem::take(&mut self.waiting).into_iter().flatten()
    }
}

/// The body of an update protocol message.
enum MessageBody {
    Accepts(Acceptance),
    Rejects(Rejection),
    Answers(Response),
}

impl MessageBody {
    /// The message's type as error texts show it.
    fn name(&self) -> &'static str {
        match self {
            Self::Accepts(_) => "*update.Acceptance",
            Self::Rejects(_) => "*update.Rejection",
            Self::Answers(_) => "*update.Response",
        }
    }

    /// The request that the worker echoes, so that the server can recover an update that it lost.
    fn request(&self) -> Option<&Request> {
        match self {
            Self::Accepts(acceptance) => acceptance.accepted_request.as_ref(),
            Self::Rejects(rejection) => rejection.rejected_request.as_ref(),
            Self::Answers(_) => None,
        }
    }
}

/// An update's state while a workflow task completion is processed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UpdateProgress {
    Admitted,
    Sent,
    ProvisionallyAccepted,
    Accepted,
    ProvisionallyCompleted,
    Completed,
    Aborted,
}

impl Commands<'_, '_, '_, '_> {
    /// Processes the message that a command references.
    pub(super) fn protocol_message(&mut self, command: &ProtocolMessageCommandAttributes) -> CommandResult {
        if command.message_id.is_empty() {
            return Err(CommandFailure::fail(CAUSE, "MessageID is not set on ProtocolMessageCommand."));
        }
        match self.messages.take(&command.message_id) {
            Some(message) => self.message(message),
            None => {
                let text = format!("ProtocolMessageCommand referenced absent message ID {}", command.message_id);
                Err(CommandFailure::fail(CAUSE, text))
            }
        }
    }

    /// Processes the messages that no command referenced.
    pub(super) fn other_messages(&mut self) -> CommandResult {
        self.messages.take_remaining().try_for_each(|message| self.message(message))
    }

    fn message(&mut self, message: Message) -> CommandResult {
        let malformed = |text: String| CommandFailure::Reject(ServiceError::invalid_argument(text));
        let Some(body) = message.body else { return Err(malformed("nil message body".to_owned())) };
        let name = body.type_url.rsplit('/').next().unwrap_or_default();
        if name.is_empty() {
            return Err(malformed("no message name specified".to_owned()));
        }
        let Some((protocol, kind)) = name.rsplit_once('.') else {
            return Err(malformed(format!("failed to extract protocol type: no . found in {name:?}")));
        };
        if body.encoded_len() > self.draft.env.limits().blob_size_max {
            return Err(CommandFailure::EndRun {
                cause: CAUSE,
                text: format!("Message type {name} exceeds size limit."),
            });
        }
        if protocol != PROTOCOL {
            return Err(CommandFailure::fail(CAUSE, format!("unsupported protocol type {protocol}")));
        }
        let id = message.protocol_instance_id;
        let decode_body = decode_body(kind, &body.value);
        let state = match self.state_of(&id) {
            Some(state) => state,
            None => self.resurrect(&id, decode_body.as_ref().ok())?,
        };
        let decode_body = decode_body.map_err(|text| CommandFailure::fail(CAUSE, text))?;
        if !self.draft.state.is_open() && !matches!(decode_body, MessageBody::Rejects(_)) {
            // A command has closed the run: the update is aborted with it.
            return Ok(());
        }
        let fits = match decode_body {
            MessageBody::Accepts(_) | MessageBody::Rejects(_) => {
                matches!(state, UpdateProgress::Admitted | UpdateProgress::Sent)
            }
            MessageBody::Answers(_) => {
                matches!(state, UpdateProgress::ProvisionallyAccepted | UpdateProgress::Accepted)
            }
        };
        if !fits {
            let name = decode_body.name();
            return Err(CommandFailure::fail(
                CAUSE,
                format!(
                    "invalid state transition attempted for Update {id}: received {name} message while in state {state:?}"
                ),
            ));
        }
        match decode_body {
            MessageBody::Accepts(acceptance) => self.accept(&id, acceptance),
            MessageBody::Rejects(rejection) => {
                self.draft.reject_update(&id, rejection.failure.unwrap_or_default());
                Ok(())
            }
            MessageBody::Answers(response) => self.answer(&id, response),
        }
    }

    /// The update's state, if the update is known.
    fn state_of(&self, id: &str) -> Option<UpdateProgress> {
        let state = &self.draft.state;
        let rejected_now = || self.draft.notices.iter().any(|notice| notice.id == id);
        if let Some(pending) = state.volatile.updates.iter().find(|pending| pending.id == id) {
            return Some(match pending.stage {
                PendingStage::Admitted => UpdateProgress::Admitted,
                PendingStage::Sent => UpdateProgress::Sent,
                PendingStage::Rejected(_) if rejected_now() => UpdateProgress::ProvisionallyCompleted,
                PendingStage::Rejected(_) => UpdateProgress::Completed,
                PendingStage::Aborted => UpdateProgress::Aborted,
            });
        }
        let Some(update) = state.updates.get(id) else {
            return rejected_now().then_some(UpdateProgress::ProvisionallyCompleted);
        };
        let now = |event_id: i64| self.completed_event_id != 0 && event_id > self.completed_event_id;
        Some(match (update.accepted_event_id, update.completed_event_id) {
            (0, 0) => UpdateProgress::Admitted,
            (accepted, 0) if now(accepted) => UpdateProgress::ProvisionallyAccepted,
            (_, 0) => UpdateProgress::Accepted,
            (_, completed) if now(completed) => UpdateProgress::ProvisionallyCompleted,
            (_, _) => UpdateProgress::Completed,
        })
    }

    /// Recovers an update that the server lost, from the worker's copy of the request.
    fn resurrect(&mut self, id: &str, decode_body: Option<&MessageBody>) -> Result<UpdateProgress, CommandFailure> {
        require_total(&self.draft.state, self.draft.env.limits().updates_total_max).map_err(CommandFailure::Reject)?;
        match decode_body.and_then(MessageBody::request) {
            Some(request) => {
                self.draft.push_update(admitted(id, request.clone()));
                Ok(UpdateProgress::Admitted)
            }
            None => {
                let text = format!(
                    "update {id} wasn't found on the server. This is most likely a transient error which will be resolved automatically by retries"
                );
                Err(CommandFailure::fail(CAUSE, text))
            }
        }
    }

    fn accept(&mut self, id: &str, acceptance: Acceptance) -> CommandResult {
        let unset =
            |field: &str| Err(CommandFailure::fail(CAUSE, format!("invalid *update.Acceptance: {field} is not set")));
        if acceptance.accepted_request_sequencing_event_id == 0 {
            return unset("accepted_request_sequencing_event_id");
        }
        if acceptance.accepted_request_message_id.is_empty() {
            return unset("accepted_request_message_id");
        }
        let request = self.draft.take_update(id).and_then(|pending| std::sync::Arc::unwrap_or_clone(pending).request);
        let attributes = WorkflowExecutionUpdateAcceptedEventAttributes {
            protocol_instance_id: id.to_owned(),
            accepted_request_message_id: message_id(id),
            accepted_request_sequencing_event_id: acceptance.accepted_request_sequencing_event_id,
            accepted_request: request,
        };
        self.draft.emit(Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(attributes));
        Ok(())
    }

    fn answer(&mut self, id: &str, response: Response) -> CommandResult {
        let invalid = |what: String| Err(CommandFailure::fail(CAUSE, format!("invalid *update.Response: {what}")));
        let Some(meta) = response.meta else { return invalid("meta is not set".to_owned()) };
        if meta.update_id.is_empty() {
            return invalid("meta.update_id is not set".to_owned());
        }
        if meta.update_id != id {
            return invalid(format!("meta.update_id != {id}"));
        }
        if response.outcome.is_none() {
            return invalid("outcome is not set".to_owned());
        }
        let accepted_event_id = self.draft.state.updates.get(id).map_or(0, |update| update.accepted_event_id);
        let attributes = WorkflowExecutionUpdateCompletedEventAttributes {
            meta: Some(meta),
            accepted_event_id,
            outcome: response.outcome,
        };
        self.draft.emit(Attributes::WorkflowExecutionUpdateCompletedEventAttributes(attributes));
        Ok(())
    }
}

impl Draft<'_, '_> {
    /// Admits an update with a history event, as a reset does when it reapplies one. Workers read the request from that
    /// event, so the accepted event does not repeat it.
    pub(crate) fn admit_update(&mut self, request: Request, origin: UpdateAdmittedEventOrigin) {
        let attributes =
            WorkflowExecutionUpdateAdmittedEventAttributes { request: Some(request), origin: origin.into() };
        let attributes = Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(attributes);
        self.emit_or_buffer(attributes, EventExtras::default());
    }
}

/// Decodes a message body by its type name.
fn decode_body(kind: &str, body: &[u8]) -> Result<MessageBody, String> {
    let unreadable = |error: prost::DecodeError| format!("unable to unmarshal request: {error}");
    match kind {
        "Acceptance" => Acceptance::decode(body).map(MessageBody::Accepts).map_err(unreadable),
        "Rejection" => Rejection::decode(body).map(MessageBody::Rejects).map_err(unreadable),
        "Response" => Response::decode(body).map(MessageBody::Answers).map_err(unreadable),
        other => Err(format!("Message type *update.{other} not supported")),
    }
}
