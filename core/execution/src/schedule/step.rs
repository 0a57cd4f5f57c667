//! Builds a transition: a working copy of the state, the items to write and the tasks to enqueue.

use std::{collections::BTreeSet, sync::Arc};

use perdure_kernel::Timestamp;
use perdure_proto::{
    api::{enums::ScheduleOverlapPolicy, schedule},
    records::{self, ScheduleTaskKind, ScheduledActionPhase},
};

use super::{
    state::{Item, ScheduleState},
    visibility::visibility_record,
};
use crate::{
    Env,
    archetype::{ItemName, Transition, Verdict},
    workflow::NewTask,
};

/// The working copy. Changes apply immediately, so later parts of a decision see earlier ones.
pub(super) struct ScheduleDraft<'a, 'e> {
    pub(super) env: &'a mut Env<'e>,
    pub(super) state: ScheduleState,
    /// `None` for a new schedule.
    before: Option<ScheduleState>,
    /// Ids above this one were allocated by this step.
    known_ids: i64,
    items: BTreeSet<ItemName>,
    tasks: Vec<NewTask>,
}

impl<'a, 'e> ScheduleDraft<'a, 'e> {
    /// Begins a transition of an existing schedule.
    pub(super) fn new(state: &ScheduleState, env: &'a mut Env<'e>) -> Self {
        Self { before: Some(state.clone()), ..Self::first(state.clone(), env) }
    }

    /// Begins the first transition of a new schedule.
    pub(super) fn first(state: ScheduleState, env: &'a mut Env<'e>) -> Self {
        let known_ids = state.record.next_id;
        Self { env, state, before: None, known_ids, items: BTreeSet::new(), tasks: Vec::new() }
    }

    pub(super) fn now(&self) -> Timestamp {
        self.env.now
    }

    /// Mutable access to notes, the paused flag and remaining actions.
    pub(super) fn switches(&mut self) -> &mut schedule::ScheduleState {
        self.state.record.state.get_or_insert_default()
    }

    /// Marks an item dirty.
    pub(super) fn touch(&mut self, item: Item) {
        self.items.insert(item.name());
    }

    /// Buffers a start, or drops it if the buffer is full.
    pub(super) fn add(&mut self, start: NewStart) {
        // `actions` also holds the running action.
        if self.state.actions.len() > WAITING_MAX {
            self.state.record.dropped += 1;
            return;
        }
        let id = self.next_id();
        let mut action = records::ScheduledAction {
            id,
            nominal_time: start.nominal.as_nanos(),
            due_at: start.due_at.as_nanos(),
            manual: start.manual,
            ..Default::default()
        };
        action.set_phase(ScheduledActionPhase::Waiting);
        action.set_overlap_policy(start.overlap_policy);
        self.state.actions.insert(id, Arc::new(action));
        self.items.insert(Item::Action.numbered(id));
    }

    /// Allocates an id that is unique within this schedule.
    pub(super) fn next_id(&mut self) -> i64 {
        self.state.record.next_id += 1;
        self.state.record.next_id
    }

    /// Modifies an action, if it exists.
    pub(super) fn change(&mut self, id: i64, change: impl FnOnce(&mut records::ScheduledAction)) {
        if let Some(action) = self.state.actions.get_mut(&id) {
            change(Arc::make_mut(action));
            self.items.insert(Item::Action.numbered(id));
        }
    }

    /// Removes an action.
    pub(super) fn forget(&mut self, id: i64) {
        self.state.actions.remove(&id);
        let name = Item::Action.numbered(id);
        if id > self.known_ids {
            // The action was never stored.
            self.items.remove(&name);
        } else {
            self.items.insert(name);
        }
    }

    /// Stores a backfill, or removes it if `backfill` is `None`.
    pub(super) fn set_backfill(&mut self, id: i64, backfill: Option<records::ScheduleBackfill>) {
        match backfill {
            Some(backfill) => self.state.backfills.insert(id, Arc::new(backfill)),
            None => self.state.backfills.remove(&id),
        };
        self.items.insert(Item::Backfill.numbered(id));
    }

    /// Enqueues a task for an action.
    pub(super) fn task(&mut self, action_id: i64, kind: ScheduleTaskKind) {
        let mut task = records::ScheduleTask { action_id, ..Default::default() };
        task.set_kind(kind);
        self.tasks.push(NewTask::Schedule(task));
    }

    /// Returns the transition with the caller's reply.
    pub(super) fn finish<R>(self, reply: R) -> Verdict<ScheduleState, R> {
        Verdict::Change(self.transition(), reply)
    }

    /// Starts every action that may start, and returns the transition.
    pub(super) fn transition(mut self) -> Transition<ScheduleState> {
        self.take_due();
        self.take_backfills();
        self.start_allowed();
        let Self { state, before, items, tasks, .. } = self;
        match before {
            Some(before) => {
                let shown = visibility_record(&before) != visibility_record(&state);
                Transition { state, items, tasks, shown }
            }
            None => Transition { items: state.items(), state, tasks, shown: true },
        }
    }
}

/// A start to buffer.
pub(super) struct NewStart {
    pub(super) nominal: Timestamp,
    pub(super) due_at: Timestamp,
    pub(super) manual: bool,
    pub(super) overlap_policy: ScheduleOverlapPolicy,
}

/// Maximum number of buffered starts. Further ones are dropped and counted.
pub(super) const WAITING_MAX: usize = 1000;
