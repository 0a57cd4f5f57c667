//! Completion callbacks of a run and their delivery progress.
//!
//! On continue-as-new and retry, the next run inherits the callbacks that are on standby.

use std::sync::Arc;

use perdure_kernel::Timestamp;
use perdure_proto::{
    api::{
        common::{Callback, link},
        enums::{EventType, RetryState},
        history::{HistoryEvent, WorkflowExecutionOptionsUpdatedEventAttributes, history_event::Attributes},
    },
    records,
};

use super::{change::Change, draft::Draft, state::WorkflowState};
use crate::{
    completion::{Completion, Outcome, Source},
    delivery,
};

/// Names a callback of a run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallbackId {
    /// Request that attached it; empty for the start of the run.
    pub request_id: String,
    /// Its zero-based index among that request's callbacks.
    pub index: i32,
}

/// The result of a delivery attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallbackResult {
    /// The receiver accepted it.
    Succeeded,
    /// A retryable failure, with its error message.
    Retry(String),
    /// A permanent failure, with its error message.
    Failed(String),
}

impl WorkflowState {
    /// Registers callbacks. Existing ones are left unchanged.
    pub(crate) fn register_callbacks(
        &mut self,
        request_id: &str,
        update_id: &str,
        callbacks: &[Callback],
        at: Timestamp,
    ) {
        for (id, callback) in CallbackId::each(request_id, callbacks).zip(callbacks) {
            if self.callbacks.contains_key(&id) {
                continue;
            }
            let callback = records::CompletionCallback {
                request_id: id.request_id.clone(),
                index: id.index,
                registered_at: at.as_nanos(),
                callback: Some(callback.clone()),
                update_id: update_id.to_owned(),
                progress: None,
            };
            self.callbacks.insert(id, Arc::new(callback));
        }
    }

    /// Registers the request and callbacks that an options update attached. `event_id` is 0 while the event is
    /// buffered.
    pub(crate) fn attached(
        &mut self,
        updated: &WorkflowExecutionOptionsUpdatedEventAttributes,
        event_id: i64,
        at: Timestamp,
    ) {
        let request_id = &updated.attached_request_id;
        if !request_id.is_empty() {
            let event_type = EventType::WorkflowExecutionOptionsUpdated.into();
            self.attached_requests.insert(request_id.clone(), records::AttachedRequest { event_type, event_id });
        }
        self.register_callbacks(request_id, "", &updated.attached_completion_callbacks, at);
    }

    /// Sets a callback's delivery progress.
    pub(crate) fn apply_callback(&mut self, id: &CallbackId, progress: &Arc<records::CallbackProgress>) {
        let due = |progress: &records::CallbackProgress| {
            let at = Timestamp::from_nanos(progress.next_attempt_time);
            (!at.is_unset()).then(|| (at, id.clone()))
        };
        let volatile = &mut self.volatile;
        if let Some(before) =
            volatile.callbacks.insert(id.clone(), Arc::clone(progress)).and_then(|before| due(&before))
        {
            volatile.callback_retries.remove(&before);
        }
        volatile.callback_retries.extend(due(progress));
    }

    /// The standby callbacks that the next run of the chain inherits.
    pub(crate) fn inherited_callbacks(&self) -> Vec<Callback> {
        let standing_by = self
            .callbacks
            .iter()
            .filter(|(id, callback)| callback.update_id.is_empty() && !self.volatile.callbacks.contains_key(*id));
        standing_by.filter_map(|(_, callback)| callback.callback.clone()).collect()
    }

    /// The callback's destination, if it is scheduled and has `attempt` completed attempts.
    pub fn callback_to_deliver(&self, id: &CallbackId, attempt: i32) -> Option<&Callback> {
        let progress = self.volatile.callbacks.get(id)?;
        let wanted = delivery::is_in_flight(progress, attempt);
        self.callbacks.get(id).filter(|_| wanted)?.callback.as_ref()
    }

    /// The completion that a callback delivers, given the run's `close` event.
    pub fn completion(&self, id: &CallbackId, namespace: &str, close: &HistoryEvent) -> Option<Completion> {
        let reference = match self.attached_requests.get(&id.request_id) {
            // The attaching event may have been buffered and had no id, so refer to it by request id.
            Some(request) => link::workflow_event::Reference::RequestIdRef(link::workflow_event::RequestIdReference {
                request_id: id.request_id.clone(),
                event_type: request.event_type,
            }),
            None => link::workflow_event::Reference::EventRef(link::workflow_event::EventReference {
                event_id: 1,
                event_type: EventType::WorkflowExecutionStarted.into(),
            }),
        };
        Some(Completion {
            start_time: Timestamp::from_nanos(self.record.start_time),
            close_time: close.event_time.as_ref().map(Timestamp::from_proto).unwrap_or_default(),
            link: Source::Workflow(link::WorkflowEvent {
                namespace: namespace.to_owned(),
                workflow_id: self.workflow_id().to_owned(),
                run_id: self.run_id().to_owned(),
                reference: Some(reference),
            }),
            outcome: Outcome::of_close(close.attributes.as_ref()?)?,
        })
    }
}

impl CallbackId {
    /// The ids of the `callbacks` that a request attaches.
    pub(crate) fn each(request_id: &str, callbacks: &[Callback]) -> impl Iterator<Item = Self> + use<> {
        let request_id = request_id.to_owned();
        let count = i32::try_from(callbacks.len()).unwrap_or(i32::MAX);
        (0..count).map(move |index| Self { request_id: request_id.clone(), index })
    }
}

impl Draft<'_, '_> {
    /// Schedules the standby callbacks when the run closes. A run that is continued or reset leaves them to its
    /// successor. Update callbacks are always scheduled, because updates end with their run.
    pub(crate) fn trigger_callbacks(&mut self, close: &Attributes) {
        let inherited = self.state.volatile.run.was_reset || inherits_callbacks(close);
        self.schedule_callbacks(|callback| !inherited || !callback.update_id.is_empty());
    }

    /// Schedules the standby callbacks that match `wanted`.
    pub(crate) fn schedule_callbacks(&mut self, wanted: impl Fn(&records::CompletionCallback) -> bool) {
        let callbacks = self.state.callbacks.clone();
        for (id, _) in callbacks.iter().filter(|(_, callback)| wanted(callback)) {
            if !self.state.volatile.callbacks.contains_key(id) {
                self.deliver_callback(id, records::CallbackProgress::default());
            }
        }
    }

    /// Schedules the callbacks whose backoff has elapsed.
    pub(crate) fn retry_callbacks(&mut self) {
        while let Some((at, id)) = self.state.volatile.callback_retries.get_min().cloned() {
            let progress = self.state.volatile.callbacks.get(&id).map(|progress| (**progress).clone());
            let Some(progress) = progress.filter(|_| at <= self.now()) else { return };
            self.deliver_callback(&id, progress);
        }
    }

    /// Records the result of a delivery attempt.
    pub(crate) fn callback_tried(&mut self, id: &CallbackId, delivery: CallbackResult) {
        let Some(before) = self.state.volatile.callbacks.get(id) else { return };
        let progress = delivery::after_attempt(before.attempt, delivery, self.now(), self.env);
        self.change(Change::Callback { id: id.clone(), progress: Arc::new(progress) });
    }

    fn deliver_callback(&mut self, id: &CallbackId, mut progress: records::CallbackProgress) {
        self.tasks.push(delivery::schedule(id, &mut progress));
        self.change(Change::Callback { id: id.clone(), progress: Arc::new(progress) });
    }
}

/// Whether a successor inherits the callbacks of the run that this event closes. A cron successor does not: callbacks
/// fire when the first run closes.
fn inherits_callbacks(close: &Attributes) -> bool {
    match close {
        Attributes::WorkflowExecutionContinuedAsNewEventAttributes(_) => true,
        Attributes::WorkflowExecutionFailedEventAttributes(close) => close.retry_state() == RetryState::InProgress,
        Attributes::WorkflowExecutionTimedOutEventAttributes(close) => close.retry_state() == RetryState::InProgress,
        _ => false,
    }
}
