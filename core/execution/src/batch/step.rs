//! Builds a batch's transition.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use perdure_kernel::Timestamp;
use perdure_proto::{api::enums::WorkflowExecutionStatus, records};

use super::state::{BatchState, Item};
use crate::{
    Env,
    archetype::{ItemName, Transition, Verdict},
    workflow::NewTask,
};

/// A step that is due later than this waits on a timer instead of as a task. An unfinished task keeps the rows of all
/// later tasks in the store.
const LONG_WAIT: Duration = Duration::from_secs(2);

/// The working copy, with the items to write and the tasks to enqueue.
pub(super) struct BatchDraft {
    pub(super) state: BatchState,
    items: BTreeSet<ItemName>,
    tasks: Vec<NewTask>,
    shown: bool,
}

impl BatchDraft {
    /// Begins a transition of an existing batch.
    pub(super) fn new(state: &BatchState) -> Self {
        Self { state: state.clone(), items: BTreeSet::new(), tasks: Vec::new(), shown: false }
    }

    /// Begins the first transition of a new batch.
    pub(super) fn first(state: BatchState) -> Self {
        let items = [Item::Request.name(), Item::Page.name()].into();
        Self { state, items, tasks: Vec::new(), shown: true }
    }

    /// Replaces the current page of targets.
    pub(super) fn set_page(&mut self, page: records::BatchPage) {
        self.state.page = Arc::new(page);
        self.state.record.done_of_page = 0;
        self.items.insert(Item::Page.name());
    }

    /// Schedules the next step for `at`. A step that is due within `LONG_WAIT` is enqueued immediately.
    pub(super) fn schedule_next_step(&mut self, at: Timestamp, now: Timestamp) {
        let record = &mut self.state.record;
        if at > now + LONG_WAIT {
            record.resume_at = at.as_nanos();
            return;
        }
        record.resume_at = 0;
        record.errand += 1;
        self.tasks.push(NewTask::Batch(records::BatchTask { errand: record.errand }));
    }

    /// Closes the batch. The start request is kept for describe.
    pub(super) fn close(&mut self, status: WorkflowExecutionStatus, env: &mut Env<'_>) {
        let record = &mut self.state.record;
        record.set_status(status);
        // The clock may have moved backwards since the start.
        record.closed_at = env.now.as_nanos().max(record.started_at);
        record.remove_at = env.deletion_time().as_nanos();
        record.resume_at = 0;
        record.next = bytes::Bytes::new();
        self.set_page(records::BatchPage::default());
        self.shown = true;
    }

    /// Returns the transition.
    pub(super) fn transition(self) -> Transition<BatchState> {
        let Self { state, items, tasks, shown } = self;
        Transition { state, items, tasks, shown }
    }

    /// Returns the transition with the caller's reply.
    pub(super) fn finish<R>(self, reply: R) -> Verdict<BatchState, R> {
        Verdict::Change(self.transition(), reply)
    }
}
