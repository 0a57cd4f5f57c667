//! A workflow run in memory.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

use perdure_execution::{
    items::WorkflowItem,
    workflow::{Durability, Transition, UpdateNotice, WorkflowState, visibility_change},
};
use perdure_kernel::Timestamp;
use perdure_proto::api::{history::HistoryEvent, workflowservice as ws};
use perdure_rpc::Ask;
use prost::Message;

use super::job::Selector;

/// A query request.
pub(in crate::shard) type QueryAsk = Ask<Box<ws::QueryWorkflowRequest>, ws::QueryWorkflowResponse>;

/// A query that is sent with a workflow task.
pub(in crate::shard) struct BufferedQuery {
    pub(in crate::shard) id: String,
    /// The run as the request specified it.
    pub(in crate::shard) asked: Selector,
    pub(in crate::shard) ask: QueryAsk,
}

/// Estimated bytes of a run, excluding its events.
const RUN_BYTES: usize = 4096;

/// A run in memory: its state, its unsaved changes and its waiting requests.
pub(in crate::shard) struct Run {
    pub(in crate::shard) run_id: Arc<str>,
    pub(in crate::shard) state: WorkflowState,
    /// Record version in the store; 0 when the run is not stored yet.
    pub(in crate::shard) version: i64,
    pub(in crate::shard) unsaved: Unsaved,
    pub(in crate::shard) tail: EventTail,
    pub(in crate::shard) queries: Vec<BufferedQuery>,
    /// Ids of the long polls for its events.
    pub(in crate::shard) watchers: Vec<u64>,
    /// Ids of the callers that wait for its updates.
    pub(in crate::shard) update_waiters: Vec<u64>,
    /// Updates that ended without an event and are not reported yet.
    pub(in crate::shard) ended_updates: Vec<UpdateNotice>,
    /// The in-memory timer for a workflow task's timeout.
    pub(in crate::shard) volatile_wake: Option<(Timestamp, i64)>,
    /// Id of the immediate task that handed the pending workflow task to matching, if that was done since
    /// the run came into memory.
    pub(in crate::shard) task_row: Option<i64>,
    /// Id of such a task that stays in the store until the start in `unsaved` is stored.
    pub(in crate::shard) kept_row: Option<i64>,
}

/// Changes that are not stored yet.
#[derive(Default)]
pub(in crate::shard) struct Unsaved {
    pub(in crate::shard) items: BTreeSet<WorkflowItem>,
    pub(in crate::shard) events: Vec<Arc<HistoryEvent>>,
    /// `Some` if the visibility record changed; the value is true if the search attributes changed too.
    pub(in crate::shard) shown: Option<bool>,
    /// The time of the oldest unsaved change.
    pub(in crate::shard) since: Option<Timestamp>,
}

impl Run {
    /// Wraps a new run, or one that was just loaded.
    pub(in crate::shard) fn new(state: WorkflowState, version: i64) -> Self {
        Self {
            run_id: Arc::clone(&state.key.run_id),
            tail: EventTail::starting_at(state.next_event_id()),
            state,
            version,
            unsaved: Unsaved::default(),
            queries: Vec::new(),
            watchers: Vec::new(),
            update_waiters: Vec::new(),
            ended_updates: Vec::new(),
            volatile_wake: None,
            task_row: None,
            kept_row: None,
        }
    }

    /// Applies a transition.
    pub(in crate::shard) fn take(&mut self, mut transition: Transition, now: Timestamp) {
        self.ended_updates.append(&mut transition.notices);
        if transition.durability == Durability::InMemory {
            self.state = transition.state;
            return;
        }
        self.unsaved.items.append(&mut transition.touched_items());
        for event in transition.events() {
            self.unsaved.events.push(Arc::clone(event));
            self.tail.push(Arc::clone(event));
        }
        if let Some(attributes_changed) = visibility_change(&self.state, &transition.state) {
            self.unsaved.shown = Some(attributes_changed || self.unsaved.shown == Some(true));
        }
        self.unsaved.since.get_or_insert(now);
        self.state = transition.state;
    }

    /// Id of the first event that is not stored.
    pub(in crate::shard) fn durable_end(&self) -> i64 {
        self.unsaved.events.first().map_or(self.state.next_event_id(), |event| event.event_id)
    }

    /// Whether the run is fully stored and no request waits for it. Updates without a waiting caller may be lost; a
    /// client that still wants one retries.
    pub(in crate::shard) fn is_quiet(&self) -> bool {
        let has_no_callers = self.queries.iter().all(|query| query.ask.reply.is_closed());
        let stored = self.unsaved.since.is_none() && !self.state.task_is_speculative();
        self.watchers.is_empty() && self.update_waiters.is_empty() && has_no_callers && stored
    }

    /// Approximate size in bytes.
    pub(in crate::shard) fn bytes(&self) -> usize {
        RUN_BYTES + self.tail.bytes + self.state.pending_updates_size()
    }
}

/// The latest events of a run, kept so that a worker's poll needs no read.
pub(in crate::shard) struct EventTail {
    events: VecDeque<Arc<HistoryEvent>>,
    first_id: i64,
    bytes: usize,
}

/// Bytes of events kept per run; older ones are read from the store.
const TAIL_BYTES_MAX: usize = 256 * 1024;

/// Estimated bytes of an event in addition to its encoded size. Every event value is as large as the largest variant.
const EVENT_BYTES: usize = size_of::<HistoryEvent>();

impl EventTail {
    fn starting_at(first_id: i64) -> Self {
        Self { events: VecDeque::new(), first_id, bytes: 0 }
    }

    fn push(&mut self, event: Arc<HistoryEvent>) {
        self.bytes += event.encoded_len() + EVENT_BYTES;
        self.events.push_back(event);
        while self.bytes > TAIL_BYTES_MAX && self.events.len() > 1 {
            if let Some(event) = self.events.pop_front() {
                self.bytes -= event.encoded_len() + EVENT_BYTES;
                self.first_id = event.event_id + 1;
            }
        }
    }

    /// Id of the first cached event.
    pub(in crate::shard) fn first_id(&self) -> i64 {
        self.first_id
    }

    /// Events `first..end`, or `None` if some of them are no longer cached.
    pub(in crate::shard) fn range(&self, first: i64, end: i64) -> Option<Vec<Arc<HistoryEvent>>> {
        if first >= end {
            return Some(Vec::new());
        }
        if first < self.first_id {
            return None;
        }
        let skip = usize::try_from(first - self.first_id).ok()?;
        let count = usize::try_from(end - first).ok()?;
        let events: Vec<_> = self.events.iter().skip(skip).take(count).cloned().collect();
        (events.len() == count).then_some(events)
    }
}
