//! What a decision changes.

use std::{collections::BTreeSet, sync::Arc};

use perdure_proto::{api::history::HistoryEvent, records};

use super::{
    callbacks::CallbackId,
    state::WorkflowState,
    updates::{PendingUpdate, UpdateNotice},
};
use crate::items::WorkflowItem;

/// One change to a run's state. [`WorkflowState::apply`] applies it.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// A history event with its final id.
    Event(Arc<HistoryEvent>),
    /// Sets an open activity's attempt.
    Attempt {
        /// The activity's scheduled event id.
        scheduled_event_id: i64,
        /// Its attempt.
        attempt: Arc<records::ActivityAttempt>,
    },
    /// Buffers an event. The activity or timer that it closes is removed immediately, and option and pause changes
    /// apply immediately. Its other effects apply when it is flushed to the history.
    Buffer(Arc<records::BufferedEvent>),
    /// Removes the buffered events with these ids. They follow as [`Change::Event`], or the run is closed.
    ClearBuffer(Vec<i64>),
    /// Sets a completion callback's delivery progress.
    Callback {
        /// The callback's id.
        id: CallbackId,
        /// Its progress.
        progress: Arc<records::CallbackProgress>,
    },
    /// Records a signal's request id for deduplication.
    SignalRequest(String),
    /// Replaces the run's volatile record.
    Run(Box<records::WorkflowVolatile>),
    /// Replaces the in-memory updates.
    Updates(Vec<Arc<PendingUpdate>>),
}

impl Change {
    /// The event that this change appends to the history.
    pub(crate) fn event(&self) -> Option<&Arc<HistoryEvent>> {
        match self {
            Self::Event(event) => Some(event),
            Self::Attempt { .. }
            | Self::Buffer(_)
            | Self::ClearBuffer(_)
            | Self::Callback { .. }
            | Self::SignalRequest(_)
            | Self::Run(_)
            | Self::Updates(_) => None,
        }
    }
}

/// A side effect to perform once the transition is durable.
#[derive(Clone, Debug, PartialEq)]
pub enum NewTask {
    /// A workflow task for matching.
    Workflow(records::DispatchWorkflowTask),
    /// An activity attempt for matching.
    Activity(records::DispatchActivityTask),
    /// Start a pending child.
    StartChild(records::StartChild),
    /// Deliver a pending signal to another workflow.
    SignalExternal(records::SignalExternal),
    /// Deliver a pending cancellation to another workflow.
    CancelExternal(records::CancelExternal),
    /// Tell the parent how this run ended.
    ReportClose(Box<records::ReportClose>),
    /// Apply the parent close policy to a child.
    CloseChild(Box<records::CloseChild>),
    /// Ask the parent whether this child, whose first task is still held, is still pending there.
    AskParent,
    /// A completion callback to deliver.
    Callback(records::DeliverCallback),
    /// An effect of a schedule. It has a kind of its own, which release 41bf351 can read.
    Schedule(records::ScheduleTask),
    /// A step of a batch.
    Batch(records::BatchTask),
    /// An effect: see [`crate::archetype::Effect`].
    Effect(Box<records::RunEffect>),
}

/// When a transition must be on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Before any reply is sent.
    BeforeReply,
    /// With the run's next commit. Losing it only makes a task be dispatched again.
    WithNext,
    /// Never: it changes only in-memory state. If it is lost, the caller retries.
    InMemory,
}

/// The result of a decision: its state changes and side effects, as data.
#[derive(Clone, Debug)]
pub struct Transition {
    /// The state after the changes.
    pub state: WorkflowState,
    /// The changes, in order.
    pub changes: Vec<Change>,
    /// Tasks to enqueue.
    pub tasks: Vec<NewTask>,
    /// When it must be on disk.
    pub durability: Durability,
    /// Updates that ended without a history event. Their waiters are notified once the transition is durable.
    pub notices: Vec<UpdateNotice>,
    /// A run that starts in the same commit: by continue-as-new, retry, cron, or in place of this one.
    pub successor: Option<Box<Transition>>,
}

impl Transition {
    /// New history events, in order.
    pub fn events(&self) -> impl Iterator<Item = &Arc<HistoryEvent>> {
        self.changes.iter().filter_map(Change::event)
    }

    /// Stored items that may differ from what the store holds.
    pub fn touched_items(&self) -> BTreeSet<WorkflowItem> {
        let mut items = BTreeSet::new();
        for change in &self.changes {
            WorkflowItem::touched_by(change, &mut items);
        }
        items
    }
}
