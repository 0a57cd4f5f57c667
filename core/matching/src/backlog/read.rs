//! Surveys the backlog left by previous owners, and reads it in pages.

use perdure_kernel::Timestamp;

use super::Survey;
use crate::{
    BacklogSurvey, Output, Position, QueueMachine, StoredTask,
    settings::{LEVELS_MAX, STORE_RETRY_FIRST, STORE_RETRY_MAX, doubling},
    tasks::{TaskEntry, TaskOrigin},
};

impl QueueMachine {
    /// The highest-priority level that needs another page and has memory for it.
    fn level_to_read(&self) -> Option<usize> {
        let backlog = &self.backlog;
        if backlog.reading.is_some() || backlog.append.is_some() || self.draining {
            return None;
        }
        let (reload_at, capacity) = (self.settings.reload_at.max(1), self.settings.page_size.max(1) * 2);
        (0..LEVELS_MAX).find(|level| {
            let loaded = self.tasks.loaded_of(*level);
            backlog.levels[*level].any_unread() && loaded < reload_at && loaded + self.delayed.len() < capacity
        })
    }

    pub(super) fn wants_to_read(&self) -> bool {
        match self.backlog.survey {
            Survey::Needed => !self.draining,
            Survey::Asked => false,
            Survey::Done => self.level_to_read().is_some(),
        }
    }

    pub(super) fn read(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        if !self.wants_to_read() || self.backlog.read_after > now {
            return;
        }
        if self.backlog.survey == Survey::Needed {
            self.backlog.survey = Survey::Asked;
            return out.push(Output::Survey);
        }
        let Some(index) = self.level_to_read() else { return };
        self.backlog.reading = Some(index);
        let (pass, id) = self.backlog.levels[index].cursor;
        out.push(Output::Read { after: Position { level: index, pass, id }, limit: self.settings.page_size.max(1) });
    }

    /// Applies the survey result. Tasks that arrived in the meantime are queued after the stored ones.
    pub(crate) fn surveyed(&mut self, survey: BacklogSurvey) {
        self.backlog.survey = Survey::Done;
        self.backlog.read_failures = 0;
        // Nothing has been dispatched yet, so reset fairness and reassign the passes of new tasks.
        self.fairness = Default::default();
        for found in survey.levels {
            let index = found.level.min(LEVELS_MAX - 1);
            self.fairness[index].recover(found.first_pass, found.last_passes);
            // The counts may be estimates: only a partial page proves that the end was reached.
            self.backlog.levels[index].unknown = !found.ages.is_empty();
            for (oldest, count) in found.ages {
                self.backlog.levels[index].unread.add(oldest, count);
            }
        }
        for entry in self.tasks.take_fresh() {
            let pass = self.pass_for(entry.level, entry.key, &entry.task);
            self.tasks.insert(TaskEntry { pass, ..entry });
        }
    }

    pub(crate) fn page_read(&mut self, now: Timestamp, tasks: Vec<StoredTask>, last: Option<Position>, full: bool) {
        let Some(index) = self.backlog.reading.take() else { return };
        self.backlog.read_failures = 0;
        for StoredTask { place, key, task } in tasks {
            let level = &mut self.backlog.levels[index];
            // Skip a task that is already in memory, after a write with an unknown outcome.
            if !level.outstanding.insert((place.pass, place.id)) {
                continue;
            }
            let source = TaskOrigin::Backlog { id: place.id };
            let entry =
                TaskEntry { task, source, level: index, pass: place.pass, key, request: None, failures: 0, since: now };
            level.unread.remove(entry.created());
            self.load(place, entry);
        }
        let level = &mut self.backlog.levels[index];
        level.cursor = last.map_or(level.cursor, |last| level.cursor.max((last.pass, last.id)));
        if !full {
            level.unread.clear();
            level.unknown = false;
        }
    }

    pub(crate) fn read_failed(&mut self, now: Timestamp) {
        let backlog = &mut self.backlog;
        if backlog.survey == Survey::Asked {
            backlog.survey = Survey::Needed;
        }
        backlog.reading = None;
        backlog.read_failures += 1;
        backlog.read_after = now + doubling(STORE_RETRY_FIRST, STORE_RETRY_MAX, backlog.read_failures);
    }
}
