//! The backlog: tasks that found no waiting poller, persisted under a lease.
//!
//! A level's tasks are stored in dispatch order (by pass, then id), so each page is read from a cursor where the
//! previous one ended. A task written after the cursor stays in the store only. A task written before it is also kept
//! in memory; if too many are, the last ones are evicted and the cursor moves back.

mod read;
mod write;

use std::collections::BTreeSet;

use perdure_kernel::Timestamp;

use crate::{
    AddRefusal, Output, Position, QueueMachine,
    ages::AgeHistogram,
    settings::{LEVELS_MAX, RANGE_BITS, STORE_RETRY_FIRST, STORE_RETRY_MAX, doubling},
    tasks::{DispatchLimit, TaskEntry, TaskKey, TaskOrigin},
};

#[derive(Debug)]
pub(crate) struct Backlog {
    /// False for sticky queues, which store nothing.
    stored: bool,
    lease: LeaseState,
    lease_failures: u32,
    survey: Survey,
    levels: [BacklogLevel; LEVELS_MAX],
    /// The level being read. Reads never overlap with `append`, so a page is read either wholly before or wholly after
    /// a write.
    reading: Option<usize>,
    read_after: Timestamp,
    read_failures: u32,
    append: Option<Vec<(Position, TaskEntry)>>,
    /// Tasks up to this arrival number are written to the backlog as soon as a write can begin.
    spill_through: u64,
    acking: Option<Vec<Position>>,
    finished: u64,
    /// When the oldest undeleted task finished, or when the last delete failed.
    finished_since: Option<Timestamp>,
}

#[derive(Debug)]
enum LeaseState {
    None,
    Retry(Timestamp),
    Acquiring,
    Held { range_id: i64, next_id: i64, end_id: i64 },
}

/// Progress of the survey, which summarizes the backlog left by previous owners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Survey {
    Needed,
    Asked,
    Done,
}

/// The backlog state of one priority level. Positions are (pass, id).
#[derive(Debug)]
struct BacklogLevel {
    /// The read cursor: stored tasks up to this position are in memory or finished.
    cursor: (i64, i64),
    /// Stored tasks after `cursor`.
    unread: AgeHistogram,
    /// True if the store may hold more tasks after `cursor` than `unread` counts.
    unknown: bool,
    /// Unfinished tasks up to `cursor`, and tasks being written.
    outstanding: BTreeSet<(i64, i64)>,
    /// The highest position of a finished task.
    finished_max: (i64, i64),
    /// Stored tasks up to this position are deleted.
    acked: (i64, i64),
    /// A delete up to this position was requested, so new tasks must be written after it.
    ack_asked: (i64, i64),
    /// The lowest pass in the write in flight.
    writing: Option<i64>,
}

const START: (i64, i64) = (i64::MIN, i64::MIN);

impl Default for BacklogLevel {
    fn default() -> Self {
        Self {
            cursor: START,
            unread: AgeHistogram::default(),
            unknown: false,
            outstanding: BTreeSet::new(),
            finished_max: START,
            acked: START,
            ack_asked: START,
            writing: None,
        }
    }
}

impl BacklogLevel {
    fn any_unread(&self) -> bool {
        self.unknown || self.unread.count() > 0
    }

    /// The position up to which every task is finished and no task will be written. `present` and `next_id` are the
    /// lowest pass and id that a new task can get.
    fn ack_level(&self, present: i64, next_id: i64) -> (i64, i64) {
        // A task being written may lie after unread tasks, so cap at the cursor.
        let read = self.outstanding.first().map_or(self.cursor, |(pass, id)| self.cursor.min((*pass, id - 1)));
        read.min((present, next_id - 1))
    }
}

impl Backlog {
    pub(crate) fn new(stored: bool) -> Self {
        Self {
            stored,
            lease: LeaseState::None,
            lease_failures: 0,
            survey: if stored { Survey::Needed } else { Survey::Done },
            levels: Default::default(),
            reading: None,
            read_after: Timestamp::EPOCH,
            read_failures: 0,
            append: None,
            spill_through: 0,
            acking: None,
            finished: 0,
            finished_since: None,
        }
    }

    /// Which of a level's tasks may be dispatched now.
    pub(crate) fn gate(&self, level: usize) -> DispatchLimit {
        if self.survey != Survey::Done {
            return DispatchLimit { pass_max: i64::MIN, holds_others: true };
        }
        let level = &self.levels[level];
        let unread = level.any_unread().then_some(level.cursor.0);
        match (unread, level.writing) {
            (None, None) => DispatchLimit::OPEN,
            // While reads fail, do not block other levels.
            (Some(pass_max), None) => DispatchLimit { pass_max, holds_others: self.read_failures == 0 },
            (None, Some(pass_max)) => DispatchLimit { pass_max, holds_others: true },
            (Some(read), Some(written)) => DispatchLimit { pass_max: read.min(written), holds_others: true },
        }
    }

    /// True if a task with this pass must wait for unread tasks, so it may as well be stored at once.
    pub(crate) fn is_behind(&self, level: usize, pass: i64) -> bool {
        let level = &self.levels[level];
        self.survey == Survey::Done && level.any_unread() && pass > level.cursor.0
    }

    /// The number of a level's stored tasks that are not in memory.
    pub(crate) fn unread_of(&self, level: usize) -> u64 {
        self.levels[level].unread.count()
    }

    /// Creation time of a level's oldest unread task.
    pub(crate) fn oldest_unread_of(&self, level: usize) -> Option<Timestamp> {
        self.levels[level].unread.oldest()
    }

    /// The tasks in the write in flight. They are neither dispatchable nor known to be stored.
    pub(crate) fn writing(&self) -> impl Iterator<Item = &TaskEntry> {
        self.append.iter().flatten().map(|(_, entry)| entry)
    }

    /// The number of unread tasks plus those being written.
    pub(crate) fn elsewhere(&self) -> u64 {
        let unread: u64 = self.levels.iter().map(|level| level.unread.count()).sum();
        unread + self.append.as_ref().map_or(0, |append| append.len() as u64)
    }

    /// True once the lease was acquired and the backlog surveyed.
    pub(crate) fn is_loaded(&self) -> bool {
        self.survey == Survey::Done
    }

    /// True if an append or a delete is in flight.
    pub(crate) fn is_writing(&self) -> bool {
        self.append.is_some() || self.acking.is_some()
    }

    /// A level's read level and ack level, as task ids.
    pub(crate) fn read_and_ack_ids(&self, level: usize) -> (i64, i64) {
        let level = &self.levels[level];
        let ack = level.outstanding.first().map_or(level.cursor.1, |(_, id)| id - 1);
        (level.cursor.1.max(0), ack.max(0))
    }

    /// The first and last task id still available under the lease.
    pub(crate) fn id_block(&self) -> (i64, i64) {
        match self.lease {
            LeaseState::Held { next_id, end_id, .. } => (next_id, end_id - 1),
            LeaseState::None | LeaseState::Retry(_) | LeaseState::Acquiring => (0, 0),
        }
    }

    /// Marks a backlog task as finished, so that it can be deleted.
    pub(crate) fn finish(&mut self, place: Position, now: Timestamp) {
        let level = &mut self.levels[place.level];
        let place = (place.pass, place.id);
        if level.outstanding.remove(&place) {
            level.finished_max = level.finished_max.max(place);
            self.finished += 1;
            self.finished_since.get_or_insert(now);
        }
    }

    /// Spills tasks up to this arrival number to the backlog without waiting for a sync match.
    pub(crate) fn spill_through(&mut self, order: u64) {
        self.spill_through = self.spill_through.max(order);
    }
}

impl QueueMachine {
    /// Whether finished tasks could be deleted.
    pub(crate) fn has_garbage(&self) -> bool {
        self.backlog.finished > 0 && self.deletable().next().is_some()
    }

    /// The ack level of each priority level that has finished tasks left to delete.
    fn deletable(&self) -> impl Iterator<Item = Position> {
        let next_id = match self.backlog.lease {
            LeaseState::Held { next_id, .. } => next_id,
            LeaseState::None | LeaseState::Retry(_) | LeaseState::Acquiring => i64::MIN + 1,
        };
        self.backlog.levels.iter().zip(&self.fairness).enumerate().filter_map(move |(index, (level, fairness))| {
            let (pass, id) = level.ack_level(fairness.present(), next_id);
            ((pass, id) > level.acked).then_some(Position { level: index, pass, id })
        })
    }

    /// Starts the backlog's next store operations.
    pub(crate) fn maintain_backlog(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        if !self.backlog.stored {
            return;
        }
        match self.backlog.lease {
            LeaseState::None => self.acquire(out),
            LeaseState::Retry(at) if at <= now => self.acquire(out),
            LeaseState::Retry(_) | LeaseState::Acquiring => {}
            LeaseState::Held { range_id, .. } => {
                // Read first: under load, back-to-back writes would starve reads.
                self.read(now, out);
                self.spill(now, out);
                self.delete_finished(now, range_id, out);
            }
        }
    }

    fn acquire(&mut self, out: &mut Vec<Output>) {
        if !self.draining {
            self.backlog.lease = LeaseState::Acquiring;
            out.push(Output::AcquireLease);
        }
    }

    pub(crate) fn lease_acquired(&mut self, range_id: i64) {
        let next_id = range_id << RANGE_BITS;
        self.backlog.lease = LeaseState::Held { range_id, next_id, end_id: next_id + (1 << RANGE_BITS) };
        self.backlog.lease_failures = 0;
    }

    /// Nothing can be stored without a lease, so waiting tasks are rejected and their senders keep them.
    pub(crate) fn lease_failed(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        self.backlog.lease_failures += 1;
        let pause = doubling(STORE_RETRY_FIRST, STORE_RETRY_MAX, self.backlog.lease_failures);
        self.backlog.lease = LeaseState::Retry(now + pause);
        while let Some(entry) = self.tasks.take_oldest_arrival() {
            self.refuse(entry, AddRefusal::NotStored, out);
        }
    }

    /// The time of the backlog's next timer.
    pub(crate) fn backlog_wake(&self) -> Option<Timestamp> {
        // A draining partition takes no lease, reads and writes no tasks, and deletes without delay.
        if !self.backlog.stored || self.draining {
            return None;
        }
        match self.backlog.lease {
            LeaseState::Retry(at) => Some(at),
            LeaseState::None | LeaseState::Acquiring => None,
            LeaseState::Held { .. } => {
                let spill = self.tasks.oldest_arrival().filter(|_| self.may_append());
                let delete = self.backlog.finished_since.filter(|_| self.backlog.acking.is_none());
                [
                    spill.map(|(_, at)| at),
                    self.wants_to_read().then_some(self.backlog.read_after),
                    // Avoid spinning when the interval is zero and an older unfinished task blocks the delete.
                    delete.map(|since| since + self.settings.delete_interval.max(STORE_RETRY_FIRST)),
                ]
                .into_iter()
                .flatten()
                .min()
            }
        }
    }

    /// Finishes loaded tasks that no longer need a worker. Tasks already matched with a poller are skipped.
    pub(crate) fn found_done(&mut self, now: Timestamp, places: Vec<Position>, out: &mut Vec<Output>) {
        for Position { level, pass, id } in places {
            if let Some(entry) = self.tasks.take(TaskKey::Backlog(level, pass, id)) {
                self.fairness[level].serve(pass);
                self.finish(now, &entry, out);
            }
        }
    }

    /// Makes a stored task dispatchable.
    fn load(&mut self, place: Position, entry: TaskEntry) {
        let source = TaskOrigin::Backlog { id: place.id };
        self.tasks.insert(TaskEntry { source, level: place.level, pass: place.pass, ..entry });
    }
}
