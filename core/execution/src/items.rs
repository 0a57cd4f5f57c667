//! Splits a workflow run into stored items, so that a commit writes only what changed.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use perdure_kernel::ExecutionKey;
use perdure_proto::{api::history::history_event::Attributes, records};
use prost::{DecodeError, Message};

use crate::workflow::{
    CallbackId, Change, Volatile, WorkflowState, beginning, deadline,
    family::{self, PendingOperation},
    size,
};

/// An error decoding a stored run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Damaged {
    /// The bytes are not the expected protobuf message.
    Message(DecodeError),
    /// An unknown item kind, written by a newer version.
    UnknownItem(u16),
}

impl From<DecodeError> for Damaged {
    fn from(error: DecodeError) -> Self {
        Self::Message(error)
    }
}

impl std::fmt::Display for Damaged {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Message(error) => write!(f, "stored message cannot be read: {error}"),
            Self::UnknownItem(kind) => write!(f, "stored item of unknown kind {kind}"),
        }
    }
}

/// Names a stored item of a workflow run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WorkflowItem {
    /// The retained attributes of the first event.
    Start,
    /// The memo.
    Memo,
    /// The search attributes.
    SearchAttributes,
    /// An open activity's schedule, by scheduled event id.
    Activity(i64),
    /// An open activity's attempt, by scheduled event id.
    Attempt(i64),
    /// A pending timer, by started event id.
    Timer(i64),
    /// A signal's request id.
    SignalRequest(String),
    /// A buffered event, by its number.
    Buffered(i64),
    /// A pending child, by initiated event id.
    Child(i64),
    /// A pending signal to another workflow, by initiated event id.
    ExternalSignal(i64),
    /// A pending cancellation of another workflow, by initiated event id.
    ExternalCancel(i64),
    /// An update that is recorded in history, by update id.
    Update(String),
    /// A completion callback.
    Callback(CallbackId),
    /// A request attached to the run, by its id.
    AttachedRequest(String),
}

/// Numbers of item kinds in the store. Never reuse one.
mod kind {
    pub(super) const START: u16 = 1;
    pub(super) const MEMO: u16 = 2;
    pub(super) const SEARCH_ATTRIBUTES: u16 = 3;
    pub(super) const ACTIVITY: u16 = 4;
    pub(super) const ATTEMPT: u16 = 5;
    pub(super) const TIMER: u16 = 6;
    pub(super) const SIGNAL_REQUEST: u16 = 7;
    pub(super) const BUFFERED: u16 = 8;
    pub(super) const CHILD: u16 = 9;
    pub(super) const EXTERNAL_SIGNAL: u16 = 10;
    pub(super) const EXTERNAL_CANCEL: u16 = 11;
    pub(super) const UPDATE: u16 = 12;
    pub(super) const CALLBACK: u16 = 13;
    pub(super) const ATTACHED_REQUEST: u16 = 20;
}

impl WorkflowItem {
    /// Kind and name under which the item is stored.
    pub fn stored_key(&self) -> (u16, String) {
        match self {
            Self::Start => (kind::START, String::new()),
            Self::Memo => (kind::MEMO, String::new()),
            Self::SearchAttributes => (kind::SEARCH_ATTRIBUTES, String::new()),
            Self::Activity(id) => (kind::ACTIVITY, id.to_string()),
            Self::Attempt(id) => (kind::ATTEMPT, id.to_string()),
            Self::Timer(id) => (kind::TIMER, id.to_string()),
            Self::SignalRequest(id) => (kind::SIGNAL_REQUEST, id.clone()),
            Self::Buffered(id) => (kind::BUFFERED, id.to_string()),
            Self::Child(id) => (kind::CHILD, id.to_string()),
            Self::ExternalSignal(id) => (kind::EXTERNAL_SIGNAL, id.to_string()),
            Self::ExternalCancel(id) => (kind::EXTERNAL_CANCEL, id.to_string()),
            Self::Update(id) => (kind::UPDATE, id.clone()),
            Self::Callback(id) => (kind::CALLBACK, format!("{}:{}", id.index, id.request_id)),
            Self::AttachedRequest(id) => (kind::ATTACHED_REQUEST, id.clone()),
        }
    }

    /// Adds the items that `change` may write or remove.
    pub(crate) fn touched_by(change: &Change, items: &mut BTreeSet<Self>) {
        match change {
            Change::Event(event) => touched_by_event(event.attributes.as_ref(), event.event_id, items),
            Change::Attempt { scheduled_event_id, .. } => {
                items.insert(Self::Attempt(*scheduled_event_id));
            }
            Change::Buffer(buffered) => {
                items.insert(Self::Buffered(buffered.id));
                if let Some(event) = &buffered.event {
                    touched_by_event(event.attributes.as_ref(), event.event_id, items);
                }
            }
            Change::Callback { id, .. } => {
                items.insert(Self::Callback(id.clone()));
            }
            Change::SignalRequest(id) => {
                items.insert(Self::SignalRequest(id.clone()));
            }
            Change::ClearBuffer(ids) => items.extend(ids.iter().copied().map(Self::Buffered)),
            Change::Run(_) | Change::Updates(_) => {}
        }
    }

    /// The item's current encoding, or `None` if the run does not have the item.
    pub fn encode(&self, state: &WorkflowState) -> Option<Bytes> {
        match self {
            Self::Start => Some(state.start.encode_to_vec().into()),
            Self::Memo => (!state.memo.fields.is_empty()).then(|| state.memo.encode_to_vec().into()),
            Self::SearchAttributes => {
                let attributes = &state.search_attributes;
                (!attributes.indexed_fields.is_empty()).then(|| attributes.encode_to_vec().into())
            }
            Self::Activity(id) => state.activities.get(id).map(|activity| activity.encode_to_vec().into()),
            Self::Attempt(id) => state.volatile.attempts.get(id).map(|attempt| attempt.encode_to_vec().into()),
            Self::Timer(id) => state.timers.get(id).map(|timer| timer.encode_to_vec().into()),
            Self::SignalRequest(id) => state.volatile.signal_requests.contains(id).then(Bytes::new),
            Self::Buffered(id) => {
                let event = state.volatile.buffered.iter().find(|event| event.id == *id);
                event.map(|event| event.encode_to_vec().into())
            }
            Self::Child(id) => state.children.get(id).map(|child| child.encode_to_vec().into()),
            Self::ExternalSignal(id) => state.external_signals.get(id).map(|signal| signal.encode_to_vec().into()),
            Self::ExternalCancel(id) => state.external_cancels.get(id).map(|cancel| cancel.encode_to_vec().into()),
            Self::Update(id) => state.updates.get(id).map(|update| update.encode_to_vec().into()),
            Self::Callback(id) => state.callbacks.get(id).map(|callback| {
                let progress = state.volatile.callbacks.get(id).map(|progress| (**progress).clone());
                records::CompletionCallback { progress, ..(**callback).clone() }.encode_to_vec().into()
            }),
            Self::AttachedRequest(id) => state.attached_requests.get(id).map(|request| request.encode_to_vec().into()),
        }
    }
}

/// Items that an event writes or removes.
fn touched_by_event(attributes: Option<&Attributes>, event_id: i64, items: &mut BTreeSet<WorkflowItem>) {
    use WorkflowItem::{
        Activity, AttachedRequest, Attempt, Callback, Child, ExternalCancel, ExternalSignal, Memo, SearchAttributes,
        Start, Timer, Update,
    };
    let Some(attributes) = attributes else { return };
    let mut activity_closed = |id: i64| items.extend([Activity(id), Attempt(id)]);
    match attributes {
        Attributes::WorkflowExecutionStartedEventAttributes(start) => {
            items.extend([Start, Memo, SearchAttributes]);
            items.extend(CallbackId::each("", &start.completion_callbacks).map(Callback));
        }
        Attributes::WorkflowExecutionOptionsUpdatedEventAttributes(updated) => {
            let request_id = &updated.attached_request_id;
            items.extend((!request_id.is_empty()).then(|| AttachedRequest(request_id.clone())));
            items.extend(CallbackId::each(request_id, &updated.attached_completion_callbacks).map(Callback));
        }
        Attributes::ActivityTaskScheduledEventAttributes(_) => items.extend([Activity(event_id), Attempt(event_id)]),
        Attributes::ActivityTaskCompletedEventAttributes(event) => activity_closed(event.scheduled_event_id),
        Attributes::ActivityTaskFailedEventAttributes(event) => activity_closed(event.scheduled_event_id),
        Attributes::ActivityTaskTimedOutEventAttributes(event) => activity_closed(event.scheduled_event_id),
        Attributes::ActivityTaskCanceledEventAttributes(event) => activity_closed(event.scheduled_event_id),
        Attributes::TimerStartedEventAttributes(_) => items.extend([Timer(event_id)]),
        Attributes::TimerFiredEventAttributes(event) => items.extend([Timer(event.started_event_id)]),
        Attributes::TimerCanceledEventAttributes(event) => items.extend([Timer(event.started_event_id)]),
        Attributes::UpsertWorkflowSearchAttributesEventAttributes(_) => items.extend([SearchAttributes]),
        Attributes::WorkflowPropertiesModifiedEventAttributes(_) => items.extend([Memo]),
        Attributes::StartChildWorkflowExecutionInitiatedEventAttributes(_) => items.extend([Child(event_id)]),
        Attributes::SignalExternalWorkflowExecutionInitiatedEventAttributes(_) => {
            items.extend([ExternalSignal(event_id)]);
        }
        Attributes::RequestCancelExternalWorkflowExecutionInitiatedEventAttributes(_) => {
            items.extend([ExternalCancel(event_id)]);
        }
        Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(event) => {
            let meta = event.request.as_ref().and_then(|request| request.meta.as_ref());
            items.extend([Update(meta.map_or_else(String::new, |meta| meta.update_id.clone()))]);
        }
        Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(event) => {
            items.extend([Update(event.protocol_instance_id.clone())]);
        }
        Attributes::WorkflowExecutionUpdateCompletedEventAttributes(event) => {
            items.extend(event.meta.as_ref().map(|meta| Update(meta.update_id.clone())));
        }
        // Every other event changes a pending child, signal or cancellation, or only the record. The match need not be
        // exhaustive: tests do a storage round trip after every transition, which catches a missing item.
        other => match family::pending(other) {
            Some(PendingOperation::Child(id)) => items.extend([Child(id)]),
            Some(PendingOperation::Signal(id)) => items.extend([ExternalSignal(id)]),
            Some(PendingOperation::Cancel(id)) => items.extend([ExternalCancel(id)]),
            None => {}
        },
    }
}

/// The record's bytes: rewritten at every commit.
pub fn encode_record(state: &WorkflowState) -> Bytes {
    let mut record = state.record.clone();
    let mut run = state.volatile.run.clone();
    run.task.take_if(|task| task.speculative);
    record.volatile = Some(run);
    record.encode_to_vec().into()
}

/// Decodes a run from its stored record and items.
pub fn decode(
    key: ExecutionKey,
    record: &Bytes,
    items: impl IntoIterator<Item = ((u16, String), Bytes)>,
) -> Result<WorkflowState, Damaged> {
    let mut record = records::Workflow::decode(record.clone())?;
    let run = record.volatile.take().unwrap_or_default();
    let mut state = WorkflowState { record, ..WorkflowState::empty(key) };
    let mut volatile = Volatile { run, ..Volatile::default() };
    let mut attempts = OrdMap::new();
    let mut signal_requests = OrdSet::new();
    let mut progresses = Vec::new();
    for ((kind, name), bytes) in items {
        match kind {
            // Earlier versions stored all the attributes.
            kind::START => state.start = Arc::new(beginning::kept(Message::decode(bytes)?)),
            kind::MEMO => state.memo = Arc::new(Message::decode(bytes)?),
            kind::SEARCH_ATTRIBUTES => state.search_attributes = Arc::new(Message::decode(bytes)?),
            kind::ACTIVITY => {
                let activity = records::ScheduledActivity::decode(bytes)?;
                let activity_id = activity.attributes.as_ref().map(|attributes| attributes.activity_id.clone());
                state.activity_ids.insert(activity_id.unwrap_or_default(), activity.scheduled_event_id);
                state.activities.insert(activity.scheduled_event_id, Arc::new(activity));
            }
            kind::ATTEMPT => {
                attempts.insert(name.parse().unwrap_or_default(), Arc::new(Message::decode(bytes)?));
            }
            kind::TIMER => {
                let timer = records::Timer::decode(bytes)?;
                state.timer_ids.insert(timer.timer_id.clone(), timer.started_event_id);
                volatile.deadlines.insert(deadline::of_timer(&timer));
                state.timers.insert(timer.started_event_id, Arc::new(timer));
            }
            kind::SIGNAL_REQUEST => {
                signal_requests.insert(name);
            }
            kind::UPDATE => {
                state.updates.insert(name, Message::decode(bytes)?);
            }
            kind::CALLBACK => {
                let mut callback = records::CompletionCallback::decode(bytes)?;
                let id = CallbackId { request_id: callback.request_id.clone(), index: callback.index };
                let progress = callback.progress.take();
                state.callbacks.insert(id.clone(), Arc::new(callback));
                progresses.extend(progress.map(|progress| (id, Arc::new(progress))));
            }
            kind::ATTACHED_REQUEST => {
                state.attached_requests.insert(name, Message::decode(bytes)?);
            }
            kind::BUFFERED => volatile.buffered.push(Arc::new(Message::decode(bytes)?)),
            kind::CHILD => {
                let child = records::PendingChild::decode(bytes)?;
                state.children.insert(child.initiated_event_id, Arc::new(child));
            }
            kind::EXTERNAL_SIGNAL => {
                let signal = records::PendingSignal::decode(bytes)?;
                state.external_signals.insert(signal.initiated_event_id, Arc::new(signal));
            }
            kind::EXTERNAL_CANCEL => {
                let cancel = records::PendingCancel::decode(bytes)?;
                state.external_cancels.insert(cancel.initiated_event_id, Arc::new(cancel));
            }
            unknown => return Err(Damaged::UnknownItem(unknown)),
        }
    }
    volatile.buffered.sort_by_key(|event| event.id);
    for (id, activity) in &state.activities {
        if let Some(attempt) = attempts.get(id) {
            volatile.deadlines.extend(deadline::of_activity(activity, attempt));
        }
    }
    volatile.attempts_size = attempts.values().map(|attempt| size::of_attempt(attempt)).sum();
    volatile.attempts = attempts;
    volatile.signal_requests = signal_requests;
    state.volatile = volatile;
    for (id, progress) in &progresses {
        state.apply_callback(id, progress);
    }
    Ok(state)
}
