//! The timer queue, which orders the wake-ups of runs.
//!
//! Rows that are due soon are kept in memory. If there are too many, the latest stay only in the store and are paged in
//! later. A shard without distant timers reads nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use perdure_kernel::{ExecutionKey, Timestamp};
use perdure_persistence::shard::TimerRow;
use perdure_proto::records;
use prost::Message;

use super::immediate::execution_key;

/// Rows per read.
pub(in crate::shard) const PAGE: usize = 2_500;

/// Maximum rows in memory.
const ROWS_MAX: usize = 5_000;

/// Low-water mark: the next page is read when fewer rows are in memory.
const ROWS_LOW: usize = 500;

/// Delay before a failed page read is retried.
const READ_RETRY_DELAY: Duration = Duration::from_secs(1);

/// A timer's position: its fire time and id.
type TimerKey = (Timestamp, i64);

/// Later than every entry.
const END: TimerKey = (Timestamp::MAX, i64::MAX);

/// Timers in memory.
pub(in crate::shard) struct TimerQueue {
    entries: BTreeMap<TimerKey, PendingTimer>,
    /// All stored rows before this position are in memory.
    horizon: TimerKey,
    /// Stored rows that have fired and are being processed.
    firing: BTreeSet<TimerKey>,
    /// Rows whose commit is not durable yet.
    staged: BTreeSet<TimerKey>,
    finished: usize,
    reading: bool,
    /// The earliest time for the next page read. It is in the future after a store error.
    read_at: Timestamp,
}

struct PendingTimer {
    key: ExecutionKey,
    stored: bool,
    /// The original entry, if this one retries a timer that could not be processed.
    again: Option<TimerKey>,
    /// True if the run has a newer timer, so that this one wakes nothing.
    void: bool,
}

impl PendingTimer {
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
    /// Adds the first page of timers that a previous owner left.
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
                self.entries.insert((row.fire_at, row.id), PendingTimer::stored(execution_key(&execution)));
            }
            None => tracing::error!(id = row.id, "timer row is damaged"),
        }
    }

    /// Records a row that is being written. No range delete may cover it until it is known to be stored.
    pub(in crate::shard) fn stage(&mut self, entry: TimerKey) {
        self.staged.insert(entry);
    }

    /// Adds a timer whose row is in the store.
    pub(in crate::shard) fn insert_stored(&mut self, fire_at: Timestamp, id: i64, key: ExecutionKey) {
        self.staged.remove(&(fire_at, id));
        // A page read in flight may miss this row.
        if (fire_at, id) >= self.horizon && !self.reading {
            return;
        }
        self.entries.insert((fire_at, id), PendingTimer::stored(key));
        if self.entries.len() > ROWS_MAX && !self.reading {
            let latest = self.entries.iter().rev().find(|(_, pending)| pending.stored).map(|(entry, _)| *entry);
            if let Some(entry) = latest {
                self.entries.remove(&entry);
                self.horizon = entry;
            }
        }
    }

    /// Adds a timer that is in memory only.
    pub(in crate::shard) fn insert_volatile(&mut self, entry: TimerKey, key: ExecutionKey) {
        self.entries.insert(entry, PendingTimer { key, stored: false, again: None, void: false });
    }

    /// Reschedules a timer that fired but could not be processed. Its row, if any, stays.
    pub(in crate::shard) fn postpone(&mut self, entry: TimerKey, until: Timestamp, key: ExecutionKey) {
        self.entries.insert((until, entry.1), PendingTimer { key, stored: false, again: Some(entry), void: false });
    }

    /// Removes a timer.
    pub(in crate::shard) fn remove(&mut self, entry: TimerKey) {
        if self.entries.remove(&entry).is_some_and(|pending| pending.stored) {
            self.finished += 1;
        }
    }

    /// Marks a timer as superseded. When it is due it wakes nothing, and its row is deleted with the others.
    pub(in crate::shard) fn supersede(&mut self, entry: TimerKey) {
        if let Some(pending) = self.entries.get_mut(&entry) {
            pending.void = true;
        }
    }

    /// Whether the row that a run refers to as its next wake-up exists and is in the future. A row that was due by a
    /// previous owner's clock may have fired without effect and been deleted, even if this owner's clock is behind.
    pub(in crate::shard) fn will_wake(&self, entry: TimerKey, now: Timestamp) -> bool {
        entry.0 > now && (entry >= self.horizon || self.entries.contains_key(&entry) || self.staged.contains(&entry))
    }

    /// Returns the number of timers in memory, the first fire time, and the time up to which all stored timers are in
    /// memory (`None` if all are).
    pub(in crate::shard) fn describe(&self) -> (usize, Option<Timestamp>, Option<Timestamp>) {
        (self.entries.len(), self.first_due(), (self.horizon < END).then_some(self.horizon.0))
    }

    /// When the next page should be read.
    pub(in crate::shard) fn next_page(&self) -> Option<Timestamp> {
        self.wants_page().then_some(self.read_at)
    }

    /// When the next timer is due, in wall-clock time.
    pub(in crate::shard) fn first_due(&self) -> Option<Timestamp> {
        self.entries.first_key_value().map(|((at, _), _)| *at)
    }

    /// Whether rows could be deleted.
    pub(in crate::shard) fn has_finished(&self) -> bool {
        self.finished > 0
    }

    /// Returns the time before which all rows are finished, once `worth` rows have finished. Never later than `now`.
    pub(in crate::shard) fn take_ack(&mut self, worth: usize, now: Timestamp) -> Option<Timestamp> {
        if self.finished < worth {
            return None;
        }
        self.finished = 0;
        let pending = self.entries.iter().find(|(_, pending)| pending.stored).map(|(entry, _)| *entry);
        let open = [pending, self.firing.first().copied(), self.staged.first().copied(), Some(self.horizon)];
        open.into_iter().flatten().min().map(|(at, _)| at.min(now))
    }

    /// Pops a due timer, with the run that it wakes.
    pub(in crate::shard) fn pop_due(&mut self, now: Timestamp) -> Option<(TimerKey, ExecutionKey)> {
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

    /// Marks a fired timer as processed, so that its row can be deleted.
    pub(in crate::shard) fn finish(&mut self, entry: TimerKey) {
        if self.firing.remove(&entry) {
            self.finished += 1;
        }
    }

    fn wants_page(&self) -> bool {
        !self.reading && self.horizon < END && self.entries.len() < ROWS_LOW
    }

    /// Starts a page read if one is due. Returns the entry to read after.
    pub(in crate::shard) fn begin_page(&mut self, now: Timestamp) -> Option<TimerKey> {
        if !self.wants_page() || self.read_at > now {
            return None;
        }
        self.reading = true;
        let (at, id) = self.horizon;
        Some((at, id - 1))
    }

    /// Adds the page that was read.
    pub(in crate::shard) fn end_page(&mut self, rows: Vec<TimerRow>) {
        self.reading = false;
        self.resume(rows, PAGE);
    }

    /// Schedules a retry of a failed page read.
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
        // The page was read before row 12 was written, so it lacks that row.
        queue.reading = true;
        queue.insert_stored(at(12), 12, key());
        queue.resume(vec![row(10), row(11), row(13)], 3);
        assert_eq!(fire(&mut queue, at(20)), [10, 11, 12, 13]);
    }

    #[test]
    fn range_deletes_spare_pending_firing_and_staged_rows() {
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
        assert_eq!(end(&mut queue, (at(2), 2)), Some(at(2)), "a row is being written");
        queue.insert_stored(at(2), 99, key());
        fire(&mut queue, at(3));
        assert_eq!(end(&mut queue, (at(2), 99)), Some(at(4)));
        fire(&mut queue, at(4));
        assert_eq!(end(&mut queue, (at(4), 4)), Some(at(100)), "never beyond the present");
    }

    #[test]
    fn a_row_deleted_by_an_owner_with_a_fast_clock_wakes_no_run() {
        let mut queue = TimerQueue::default();
        queue.resume(vec![row(5), row(7)], 2);
        assert!(queue.will_wake((at(5), 5), at(4)) && !queue.will_wake((at(5), 5), at(5)));
        assert!(!queue.will_wake((at(6), 6), at(4)), "it is gone");
        assert!(queue.will_wake((at(8), 8), at(4)), "it may be in the store, on a later page");
    }

    #[test]
    fn a_superseded_timer_wakes_no_run() {
        let mut queue = TimerQueue::default();
        queue.resume((1..=3).map(row).collect(), 10);
        queue.supersede((at(2), 2));
        assert_eq!(queue.take_ack(0, at(1)), Some(at(1)));
        assert_eq!(fire(&mut queue, at(3)), [1, 3]);
        [1, 3].into_iter().for_each(|second| queue.finish((at(second), second)));
        assert_eq!(queue.take_ack(3, at(4)), Some(at(4)), "its row goes with the others");
    }

    #[test]
    fn a_postponed_timer_fires_again_with_its_original_entry() {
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
