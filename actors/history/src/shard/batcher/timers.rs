//! The timer queue: which run wakes when.
//!
//! Rows that are due soon are in memory; when there are too many, the latest are left to the store and
//! read when their turn comes. A shard without distant timers reads nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use perdure_kernel::{ExecutionKey, Timestamp};
use perdure_persistence::shard::TimerRow;
use perdure_proto::records;
use prost::Message;

use super::immediate::execution_key;

/// Rows read at a time.
pub(in crate::shard) const PAGE: usize = 2_500;

/// Rows kept in memory.
const ROWS_MAX: usize = 5_000;

/// Below so many rows in memory the next page is read.
const ROWS_LOW: usize = 500;

/// Wait before a page is read again after the store failed.
const READ_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Position of a timer: when, and which.
type Entry = (Timestamp, i64);

/// Later than every entry.
const END: Entry = (Timestamp::MAX, i64::MAX);

/// Timers in memory.
pub(in crate::shard) struct TimerQueue {
    entries: BTreeMap<Entry, Pending>,
    /// Stored rows before this are all in memory.
    horizon: Entry,
    /// Stored rows that fired and are being worked off.
    firing: BTreeSet<Entry>,
    /// Rows that are on their way to the store.
    staged: BTreeSet<Entry>,
    finished: usize,
    reading: bool,
    /// When the next page may be read: later than now after the store failed.
    read_at: Timestamp,
}

struct Pending {
    key: ExecutionKey,
    stored: bool,
    /// The timer that could not be worked off and is tried again.
    again: Option<Entry>,
    /// Its run has another one by now: it wakes nobody.
    void: bool,
}

impl Pending {
    fn stored(key: ExecutionKey) -> Self {
        Self { key, stored: true, again: None, void: false }
    }
}

impl Default for TimerQueue {
    fn default() -> Self {
        Self {
            entries: BTreeMap::new(),
            horizon: END,
            firing: BTreeSet::new(),
            staged: BTreeSet::new(),
            finished: 0,
            reading: false,
            read_at: Timestamp::EPOCH,
        }
    }
}

impl TimerQueue {
    /// Takes in the first page that an earlier owner left.
    pub(in crate::shard) fn resume(&mut self, rows: Vec<TimerRow>, page: usize) {
        let full = rows.len() >= page;
        let mut last = None;
        for row in rows {
            last = Some((row.fire_at, row.id));
            self.take_row(row);
        }
        self.horizon = match last {
            Some((at, id)) if full => (at, id + 1),
            Some(_) | None => END,
        };
    }

    fn take_row(&mut self, row: TimerRow) {
        let execution = records::WakeTask::decode(row.task).ok().and_then(|task| task.execution);
        match execution {
            Some(execution) => {
                self.entries.insert((row.fire_at, row.id), Pending::stored(execution_key(&execution)));
            }
            None => tracing::error!(id = row.id, "timer row is damaged"),
        }
    }

    /// Notes a row that goes to the store: no range may delete it before it is known to be there.
    pub(in crate::shard) fn stage(&mut self, entry: Entry) {
        self.staged.insert(entry);
    }

    /// Adds a timer whose row is in the store.
    pub(in crate::shard) fn insert_stored(&mut self, fire_at: Timestamp, id: i64, key: ExecutionKey) {
        self.staged.remove(&(fire_at, id));
        // The page that is being read may miss it.
        if (fire_at, id) >= self.horizon && !self.reading {
            return;
        }
        self.entries.insert((fire_at, id), Pending::stored(key));
        if self.entries.len() > ROWS_MAX && !self.reading {
            let latest = self.entries.iter().rev().find(|(_, pending)| pending.stored).map(|(entry, _)| *entry);
            if let Some(entry) = latest {
                self.entries.remove(&entry);
                self.horizon = entry;
            }
        }
    }

    /// Adds a timer that is in memory only.
    pub(in crate::shard) fn insert_volatile(&mut self, entry: Entry, key: ExecutionKey) {
        self.entries.insert(entry, Pending { key, stored: false, again: None, void: false });
    }

    /// Lets a timer that fired but could not be worked off fire again. Its row, if it has one, stays.
    pub(in crate::shard) fn postpone(&mut self, entry: Entry, until: Timestamp, key: ExecutionKey) {
        self.entries.insert((until, entry.1), Pending { key, stored: false, again: Some(entry), void: false });
    }

    /// Takes a timer back.
    pub(in crate::shard) fn remove(&mut self, entry: Entry) {
        if self.entries.remove(&entry).is_some_and(|pending| pending.stored) {
            self.finished += 1;
        }
    }

    /// Has a timer wake nobody when its time comes. Its row is deleted then, with others.
    pub(in crate::shard) fn make_void(&mut self, entry: Entry) {
        if let Some(pending) = self.entries.get_mut(&entry) {
            pending.void = true;
        }
    }

    /// Whether the row that a run names as its next wake-up is there and lies ahead. A row whose time has come by the
    /// clock of an earlier owner may have fired for nothing and be deleted, though this one's clock is behind.
    pub(in crate::shard) fn will_wake(&self, entry: Entry, now: Timestamp) -> bool {
        entry.0 > now && (entry >= self.horizon || self.entries.contains_key(&entry) || self.staged.contains(&entry))
    }

    /// Timers in memory, when the first of them is due, and until when all stored ones are among them (`None`:
    /// all are).
    pub(in crate::shard) fn describe(&self) -> (usize, Option<Timestamp>, Option<Timestamp>) {
        (self.entries.len(), self.first_due(), (self.horizon < END).then_some(self.horizon.0))
    }

    /// When the next page of them is due.
    pub(in crate::shard) fn next_page(&self) -> Option<Timestamp> {
        self.wants_page().then_some(self.read_at)
    }

    /// When the next timer is due, in the time of day.
    pub(in crate::shard) fn first_due(&self) -> Option<Timestamp> {
        self.entries.first_key_value().map(|((at, _), _)| *at)
    }

    /// Whether rows could be deleted.
    pub(in crate::shard) fn has_finished(&self) -> bool {
        self.finished > 0
    }

    /// The instant before which all rows are finished, once that is worth a write. Never later than `now`.
    pub(in crate::shard) fn take_ack(&mut self, worth: usize, now: Timestamp) -> Option<Timestamp> {
        if self.finished < worth {
            return None;
        }
        self.finished = 0;
        let pending = self.entries.iter().find(|(_, pending)| pending.stored).map(|(entry, _)| *entry);
        let open = [pending, self.firing.first().copied(), self.staged.first().copied(), Some(self.horizon)];
        open.into_iter().flatten().min().map(|(at, _)| at.min(now))
    }

    /// A timer that is due, and the run that it wakes.
    pub(in crate::shard) fn pop_due(&mut self, now: Timestamp) -> Option<(Entry, ExecutionKey)> {
        let (entry, pending) = loop {
            if self.first_due().is_none_or(|at| at > now) {
                return None;
            }
            let (entry, pending) = self.entries.pop_first()?;
            if !pending.void {
                break (entry, pending);
            }
            self.finished += 1;
        };
        let entry = pending.again.unwrap_or(entry);
        if pending.stored {
            self.firing.insert(entry);
        }
        Some((entry, pending.key))
    }

    /// A timer that fired is worked off: its row is not needed any more.
    pub(in crate::shard) fn finish(&mut self, entry: Entry) {
        if self.firing.remove(&entry) {
            self.finished += 1;
        }
    }

    fn wants_page(&self) -> bool {
        !self.reading && self.horizon < END && self.entries.len() < ROWS_LOW
    }

    /// After which entry the next page is to be read now, if it is time for one.
    pub(in crate::shard) fn begin_page(&mut self, now: Timestamp) -> Option<Entry> {
        if !self.wants_page() || self.read_at > now {
            return None;
        }
        self.reading = true;
        let (at, id) = self.horizon;
        Some((at, id - 1))
    }

    /// The page is here.
    pub(in crate::shard) fn end_page(&mut self, rows: Vec<TimerRow>) {
        self.reading = false;
        self.resume(rows, PAGE);
    }

    /// The page cannot be read: it is tried again later.
    pub(in crate::shard) fn page_failed(&mut self, now: Timestamp) {
        self.reading = false;
        self.read_at = now + READ_RETRY_DELAY;
    }
}

#[cfg(test)]
mod tests {
    use perdure_kernel::NamespaceId;

    use super::*;

    fn key() -> ExecutionKey {
        ExecutionKey::workflow(&NamespaceId::from("ns"), "order", "run")
    }

    fn row(second: i64) -> TimerRow {
        let task = records::WakeTask { execution: Some(super::super::immediate::execution_ref(&key())) };
        TimerRow { fire_at: at(second), id: second, task: task.encode_to_vec().into() }
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::EPOCH + Duration::from_secs(u64::try_from(second).unwrap_or(0))
    }

    fn fire(queue: &mut TimerQueue, now: Timestamp) -> Vec<i64> {
        std::iter::from_fn(|| queue.pop_due(now)).map(|((_, id), _)| id).collect()
    }

    #[test]
    fn rows_beyond_the_horizon_are_left_to_the_store_but_not_while_a_page_is_read() {
        let mut queue = TimerQueue::default();
        queue.resume(vec![row(1), row(2), row(3)], 3);
        queue.insert_stored(at(10), 10, key());
        assert_eq!(queue.first_due(), Some(at(1)));
        assert_eq!(fire(&mut queue, at(9)), [1, 2, 3]);
        // The page was read before row 12 was written: it is not on it.
        queue.reading = true;
        queue.insert_stored(at(12), 12, key());
        queue.resume(vec![row(10), row(11), row(13)], 3);
        assert_eq!(fire(&mut queue, at(20)), [10, 11, 12, 13]);
    }

    #[test]
    fn ranges_spare_what_is_pending_firing_or_on_its_way() {
        let mut queue = TimerQueue::default();
        let end = |queue: &mut TimerQueue, entry| {
            queue.finish(entry);
            queue.take_ack(0, at(100))
        };
        queue.resume((1..=4).map(row).collect(), 10);
        fire(&mut queue, at(3));
        queue.stage((at(2), 99));
        assert_eq!(end(&mut queue, (at(3), 3)), Some(at(1)));
        assert_eq!(end(&mut queue, (at(1), 1)), Some(at(2)));
        assert_eq!(end(&mut queue, (at(2), 2)), Some(at(2)), "a row is on its way");
        queue.insert_stored(at(2), 99, key());
        fire(&mut queue, at(3));
        assert_eq!(end(&mut queue, (at(2), 99)), Some(at(4)));
        fire(&mut queue, at(4));
        assert_eq!(end(&mut queue, (at(4), 4)), Some(at(100)), "never beyond the present");
    }

    #[test]
    fn a_row_that_an_owner_whose_clock_was_ahead_has_deleted_wakes_nobody() {
        let mut queue = TimerQueue::default();
        queue.resume(vec![row(5), row(7)], 2);
        assert!(queue.will_wake((at(5), 5), at(4)) && !queue.will_wake((at(5), 5), at(5)));
        assert!(!queue.will_wake((at(6), 6), at(4)), "it is gone");
        assert!(queue.will_wake((at(8), 8), at(4)), "it may be in the store, on a later page");
    }

    #[test]
    fn a_timer_in_whose_place_there_is_another_wakes_nobody() {
        let mut queue = TimerQueue::default();
        queue.resume((1..=3).map(row).collect(), 10);
        queue.make_void((at(2), 2));
        assert_eq!(queue.take_ack(0, at(1)), Some(at(1)));
        assert_eq!(fire(&mut queue, at(3)), [1, 3]);
        [1, 3].into_iter().for_each(|second| queue.finish((at(second), second)));
        assert_eq!(queue.take_ack(3, at(4)), Some(at(4)), "its row goes with the others");
    }

    #[test]
    fn a_postponed_timer_fires_again_under_its_own_name() {
        let mut queue = TimerQueue::default();
        queue.resume(vec![row(1)], 10);
        assert_eq!(fire(&mut queue, at(1)), [1]);
        queue.postpone((at(1), 1), at(5), key());
        assert_eq!(queue.take_ack(0, at(100)), Some(at(1)), "its row stays");
        assert_eq!(queue.pop_due(at(5)).map(|(entry, _)| entry), Some((at(1), 1)));
        queue.finish((at(1), 1));
        assert_eq!(queue.take_ack(0, at(100)), Some(at(100)));
    }
}
