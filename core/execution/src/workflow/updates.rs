//! Updates: requests that workflow code accepts or rejects, and then completes.
//!
//! An update exists only in memory until it is accepted. It is admitted, then sent to a worker with a workflow task. If
//! it is lost, the client, which is still waiting, retries it. Acceptance and completion are recorded in the history; a
//! rejection is not.

use std::sync::Arc;

use perdure_kernel::ServiceError;
use perdure_proto::{
    Any,
    api::{
        enums::{ResourceExhaustedCause, ResourceExhaustedScope},
        failure::{ApplicationFailureInfo, Failure, failure::FailureInfo},
        protocol::{Message, message::SequencingId},
        update::{Outcome, Request, outcome},
    },
};
use prost::Message as _;

use super::{draft::Draft, state::WorkflowState};

/// Name of the request's type in an [`Any`].
const REQUEST_TYPE: &str = "type.googleapis.com/temporal.api.update.v1.Request";

/// An update that is in memory only.
#[derive(Clone, Debug, PartialEq)]
pub struct PendingUpdate {
    /// The update's id.
    pub id: String,
    /// The update's stage.
    pub stage: PendingStage,
    /// The request; `None` if it is in a history event or no longer needed.
    pub request: Option<Request>,
}

/// The stage of an update that has not been accepted.
#[derive(Clone, Debug, PartialEq)]
pub enum PendingStage {
    /// It will be sent with the next workflow task.
    Admitted,
    /// It was sent to a worker.
    Sent,
    /// The worker rejected an update that an event admitted. The event remains, so the rejection must be remembered.
    Rejected(Box<Failure>),
    /// The run closed before accepting it.
    Aborted,
}

/// The status of an update in a run.
#[derive(Clone, Debug, PartialEq)]
pub enum UpdateStatus {
    /// The run has no such update.
    Unknown,
    /// It awaits a worker's acceptance or rejection.
    Admitted,
    /// The workflow is processing it, or closed without completing it.
    Accepted,
    /// It is completed.
    Completed {
        /// The event with the outcome.
        event_id: i64,
    },
    /// It was rejected.
    Rejected(Box<Failure>),
    /// The run closed before any worker accepted it.
    Aborted,
}

/// The result of an update that ended without a history event.
#[derive(Clone, Debug, PartialEq)]
pub struct UpdateNotice {
    /// The update's id.
    pub id: String,
    /// How it ended.
    pub end: UpdateEnd,
}

/// See [`UpdateNotice`].
#[derive(Clone, Debug, PartialEq)]
pub enum UpdateEnd {
    /// The worker rejected it, or the server did in its place.
    Rejected(Box<Failure>),
    /// It cannot be processed. Its waiters get this error.
    Refused(ServiceError),
}

impl WorkflowState {
    /// The status of an update.
    pub fn find_update(&self, id: &str) -> UpdateStatus {
        if let Some(pending) = self.volatile.updates.iter().find(|pending| pending.id == id) {
            return match &pending.stage {
                PendingStage::Admitted | PendingStage::Sent => UpdateStatus::Admitted,
                PendingStage::Rejected(failure) => UpdateStatus::Rejected(failure.clone()),
                PendingStage::Aborted => UpdateStatus::Aborted,
            };
        }
        match self.updates.get(id) {
            None => UpdateStatus::Unknown,
            Some(update) if update.completed_event_id != 0 => {
                UpdateStatus::Completed { event_id: update.completed_event_id }
            }
            Some(update) if update.accepted_event_id != 0 => UpdateStatus::Accepted,
            Some(_) if self.is_open() => UpdateStatus::Admitted,
            Some(_) => UpdateStatus::Aborted,
        }
    }

    /// The number of updates that are admitted, sent or accepted.
    pub fn updates_in_flight(&self) -> usize {
        let pending_count = self.updates.len() - usize::try_from(self.record.completed_updates).unwrap_or(0);
        pending_count + self.volatile.updates.iter().filter(|pending| pending.request.is_some()).count()
    }

    /// Updates of this run: those in flight and those that completed. Rejected ones do not count.
    pub fn updates_total(&self) -> usize {
        self.updates_in_flight() + usize::try_from(self.record.completed_updates).unwrap_or(0)
    }

    /// Approximate bytes of the updates that are in memory only.
    pub fn pending_updates_size(&self) -> usize {
        let size = |pending: &Arc<PendingUpdate>| {
            2 * pending.id.len() + pending.request.as_ref().map_or(0, |request| request.encoded_len())
        };
        self.volatile.updates.iter().map(size).sum()
    }

    /// Whether an update needs a workflow task to deliver it.
    pub(crate) fn has_outgoing_updates(&self) -> bool {
        let waits = |stage: &PendingStage| match stage {
            PendingStage::Admitted | PendingStage::Sent => true,
            PendingStage::Rejected(_) | PendingStage::Aborted => false,
        };
        self.volatile.updates.iter().any(|pending| waits(&pending.stage))
            || self.admitted_undelivered().next().is_some()
    }

    /// The update request messages for the current workflow task. With `again`, includes updates that were already
    /// sent. An update admitted by an event has no message, because the worker reads the event.
    pub fn update_messages(&self, again: bool) -> Vec<Message> {
        let started_event_id = self.task().map_or(0, |task| task.started_event_id);
        let outgoing = self.volatile.updates.iter().filter(|pending| is_outgoing(&pending.stage, again));
        let message = |pending: &Arc<PendingUpdate>| {
            let request = pending.request.as_ref()?;
            Some(Message {
                id: message_id(&pending.id),
                protocol_instance_id: pending.id.clone(),
                sequencing_id: Some(SequencingId::EventId(started_event_id - 1)),
                body: Some(Any { type_url: REQUEST_TYPE.to_owned(), value: request.encode_to_vec() }),
            })
        };
        outgoing.filter_map(message).collect()
    }

    /// Ids of the updates that were sent with the current workflow task.
    pub fn sent_updates(&self) -> Vec<String> {
        let sent = self.volatile.updates.iter().filter(|pending| pending.stage == PendingStage::Sent);
        sent.map(|pending| pending.id.clone()).collect()
    }

    /// Updates that an event admitted and that no worker has seen since the run was loaded.
    fn admitted_undelivered(&self) -> impl Iterator<Item = &String> {
        // Rare: only a reset admits updates with events.
        let admitted = (self.record.admitted_updates > 0 && self.is_open()).then_some(&self.updates);
        let unaccepted = admitted.into_iter().flatten().filter(|(_, update)| update.accepted_event_id == 0);
        let ids = unaccepted.map(|(id, _)| id);
        ids.filter(|id| !self.volatile.updates.iter().any(|pending| pending.id == **id))
    }
}

impl Draft<'_, '_> {
    /// Returns [`WorkflowState::update_messages`] and marks those updates as sent.
    pub(crate) fn send_updates(&mut self, again: bool) -> Vec<Message> {
        let messages = self.state.update_messages(again);
        let unseen: Vec<String> = self.state.admitted_undelivered().cloned().collect();
        for pending in &mut self.state.volatile.updates {
            if pending.stage == PendingStage::Admitted {
                Arc::make_mut(pending).stage = PendingStage::Sent;
                self.updates_changed = true;
            }
        }
        for id in unseen {
            self.push_update(PendingUpdate { id, stage: PendingStage::Sent, request: None });
        }
        messages
    }

    /// Admits an update in memory.
    pub(crate) fn push_update(&mut self, update: PendingUpdate) {
        self.state.volatile.updates.push(Arc::new(update));
        self.updates_changed = true;
    }

    /// Takes an update out of memory: it is accepted or rejected.
    pub(crate) fn take_update(&mut self, id: &str) -> Option<Arc<PendingUpdate>> {
        let index = self.state.volatile.updates.iter().position(|pending| pending.id == id)?;
        self.updates_changed = true;
        Some(self.state.volatile.updates.remove(index))
    }

    /// Rejects an update: notifies its waiters and removes it.
    pub(crate) fn reject_update(&mut self, id: &str, failure: Failure) {
        self.take_update(id);
        let failure = Box::new(failure);
        if self.state.updates.contains_key(id) {
            let stage = PendingStage::Rejected(failure.clone());
            self.push_update(PendingUpdate { id: id.to_owned(), stage, request: None });
        }
        self.notices.push(UpdateNotice { id: id.to_owned(), end: UpdateEnd::Rejected(failure) });
    }

    /// Requeues the updates that were sent to a different worker than the responding one, which received only `had`.
    pub(crate) fn recall_updates(&mut self, had: &[String]) {
        for pending in &mut self.state.volatile.updates {
            // One without a request is in the history, which every worker has.
            if pending.stage == PendingStage::Sent && pending.request.is_some() && !had.contains(&pending.id) {
                Arc::make_mut(pending).stage = PendingStage::Admitted;
                self.updates_changed = true;
            }
        }
    }

    /// Rejects the updates that the worker received but ignored. Sending them again would not help.
    pub(crate) fn reject_unprocessed_updates(&mut self) {
        for id in self.state.sent_updates() {
            self.reject_update(&id, unprocessed());
        }
    }

    /// Fails updates after a workflow task could not be completed. Updates that its worker saw may be the cause, so
    /// they are not sent again. The others go with the next task, unless tasks keep failing.
    pub(crate) fn refuse_updates_of_failed_task(&mut self) {
        let failing = self.state.task_attempt() >= FAILING_ATTEMPT;
        for pending in std::mem::take(&mut self.state.volatile.updates) {
            let error = match (&pending.stage, pending.request.is_some()) {
                (PendingStage::Sent, true) => Some(unexpected_task_failure()),
                (PendingStage::Admitted, true) if failing => Some(task_keeps_failing()),
                (
                    PendingStage::Admitted | PendingStage::Sent | PendingStage::Rejected(_) | PendingStage::Aborted,
                    _,
                ) => None,
            };
            match error {
                Some(error) => {
                    self.updates_changed = true;
                    self.notices.push(UpdateNotice { id: pending.id.clone(), end: UpdateEnd::Refused(error) });
                }
                None => self.state.volatile.updates.push(pending),
            }
        }
    }

    /// Aborts the unaccepted updates of a closed run. If the run has a successor, they can be retried there.
    pub(crate) fn abort_updates(&mut self) {
        if self.state.volatile.updates.is_empty() {
            return;
        }
        self.updates_changed = true;
        if self.state.is_continued() {
            self.state.volatile.updates.clear();
            return;
        }
        for pending in &mut self.state.volatile.updates {
            let pending = Arc::make_mut(pending);
            pending.stage = PendingStage::Aborted;
            pending.request = None;
        }
    }
}

/// The workflow task attempt from which new updates are rejected.
pub(crate) const FAILING_ATTEMPT: i32 = 3;

/// Id of the message that carries an update's request.
pub(crate) fn message_id(update_id: &str) -> String {
    format!("{update_id}/request")
}

fn is_outgoing(stage: &PendingStage, again: bool) -> bool {
    match stage {
        PendingStage::Admitted => true,
        PendingStage::Sent => again,
        PendingStage::Rejected(_) | PendingStage::Aborted => false,
    }
}

/// The outcome of an update that was accepted by a run which closed before answering it.
pub fn abandoned() -> Outcome {
    let message = "Workflow Update failed because the Workflow completed before the Update completed.";
    failed(server_failure(message, "AcceptedUpdateCompletedWorkflow"))
}

/// The outcome of an update that was rejected.
pub fn failed(failure: Failure) -> Outcome {
    Outcome { value: Some(outcome::Value::Failure(failure)) }
}

fn unprocessed() -> Failure {
    let message = "Workflow Update is rejected because it wasn't processed by worker. Probably, Workflow Update is not supported by the worker.";
    server_failure(message, "UnprocessedUpdate")
}

fn server_failure(message: &str, kind: &str) -> Failure {
    Failure {
        message: message.to_owned(),
        source: "Server".to_owned(),
        failure_info: Some(FailureInfo::ApplicationFailureInfo(ApplicationFailureInfo {
            r#type: kind.to_owned(),
            non_retryable: true,
            ..Default::default()
        })),
        ..Default::default()
    }
}

/// The error for an update whose run closed before any worker accepted it.
pub fn aborted_by_closing() -> ServiceError {
    ServiceError::not_found("workflow update was aborted by closing workflow")
}

/// The retryable error for a workflow that is about to close or has continued in another run.
pub fn workflow_is_closing() -> ServiceError {
    ServiceError::exhausted(
        ResourceExhaustedCause::BusyWorkflow,
        ResourceExhaustedScope::Namespace,
        "workflow operation can not be applied because workflow is closing",
    )
}

/// The retryable error for an in-memory update that was lost.
pub fn aborted_by_server() -> ServiceError {
    ServiceError::unavailable("workflow update was aborted")
}

fn unexpected_task_failure() -> ServiceError {
    ServiceError::not_ready("Unable to perform workflow execution update due to unexpected workflow task failure.")
}

/// The error for an update while workflow tasks keep failing.
pub(crate) fn task_keeps_failing() -> ServiceError {
    ServiceError::not_ready("Unable to perform workflow execution update due to Workflow Task in failed state.")
}
