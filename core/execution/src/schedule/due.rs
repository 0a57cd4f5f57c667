//! Turns due times, from the spec and from backfills, into buffered starts.

use std::time::Duration;

use perdure_kernel::Timestamp;
use perdure_proto::{api::enums::ScheduleOverlapPolicy, records};

use super::{
    spec::Due,
    state::{ScheduleState, at},
    step::{NewStart, ScheduleDraft},
};

/// Maximum times processed in one step; the next step follows immediately. This is below the buffer's capacity, so
/// starts that will be skipped are never dropped for lack of space.
const TIMES_PER_STEP: usize = 500;

/// Backpressure thresholds for backfills and overlapping starts: the number of starts in flight, and of buffered ones.
const STARTING_MAX: usize = 100;
const BACKFILLED_MAX: usize = 500;

/// How long after a run's start to check that it is still running, while other starts wait for it.
const CHECK_AFTER: Duration = Duration::from_secs(300);

/// How long an idle schedule with no future actions is kept.
const IDLE_TIME: Duration = Duration::from_secs(7 * 24 * 3600);

impl ScheduleState {
    /// The schedule's next deadline.
    pub(super) fn wake_at(&self) -> Option<Timestamp> {
        let backfill = (!self.backfills.is_empty() && self.can_add_backfills()).then(|| at(self.record.done_until));
        // Zero would mean an unset time.
        let at_once = backfill.map(|at| at.max(Timestamp::from_nanos(1)));
        [at_once, self.next_due().map(|due| due.at), self.next_check(), self.removal()].into_iter().flatten().min()
    }

    /// The next time at which the spec starts an action.
    fn next_due(&self) -> Option<Due> {
        if !self.acts() || self.starting() >= STARTING_MAX {
            return None;
        }
        self.next_time(at(self.record.done_until))
    }

    /// The spec's next time, regardless of pause and remaining actions.
    pub(super) fn next_time(&self, after: Timestamp) -> Option<Due> {
        self.spec.as_ref().as_ref().ok()?.next_after(after).ok()?
    }

    /// When to check that the running action is still running. Set only while other starts wait.
    pub(super) fn next_check(&self) -> Option<Timestamp> {
        self.waiting().next()?;
        self.check_due()
    }

    /// Like `next_check`, but also when no starts wait.
    pub(super) fn check_due(&self) -> Option<Timestamp> {
        let running = self.running().filter(|running| !running.run_id.is_empty())?;
        Some(at(running.checked_at) + CHECK_AFTER)
    }

    fn can_add_backfills(&self) -> bool {
        self.starting() < STARTING_MAX && self.actions.len() < BACKFILLED_MAX
    }

    /// When to delete a schedule that has no future actions.
    pub(super) fn removal(&self) -> Option<Timestamp> {
        let is_busy = !self.actions.is_empty() || !self.backfills.is_empty();
        if self.switches().paused || is_busy {
            return None;
        }
        let is_at_its_end = match self.spec.as_ref() {
            // A spec that fails to load is kept, because another server may be able to load it.
            Err(_) => false,
            Ok(spec) => !self.acts() || spec.next_after(at(self.record.done_until)) == Ok(None),
        };
        let record = &self.record;
        let last = record.created_at.max(record.updated_at).max(record.last_action_at);
        is_at_its_end.then(|| at(last) + IDLE_TIME)
    }
}

impl ScheduleDraft<'_, '_> {
    /// Buffers the starts that are due by the spec. Returns whether it caught up.
    pub(super) fn take_due(&mut self) -> bool {
        let now = self.now();
        if !self.state.acts() {
            // Times that fall into a pause are not caught up.
            self.skip_until_now();
            return true;
        }
        for _ in 0..TIMES_PER_STEP {
            if self.state.starting() >= STARTING_MAX {
                return false;
            }
            let Some(due) = self.state.next_time(at(self.state.record.done_until)).filter(|due| due.at <= now) else {
                return true;
            };
            self.state.record.done_until = due.at.as_nanos();
            if due.at + self.state.catchup_window() < now {
                self.state.record.missed += 1;
                continue;
            }
            let overlap_policy = ScheduleOverlapPolicy::Unspecified;
            self.add(NewStart { nominal: due.nominal, due_at: due.at, manual: false, overlap_policy });
        }
        false
    }

    /// Skips the spec's times up to now. A time that jitter moves past now is not skipped.
    pub(super) fn skip_until_now(&mut self) {
        let now = self.now();
        for _ in 0..TIMES_PER_STEP {
            match self.state.next_time(at(self.state.record.done_until)) {
                Some(due) if due.at <= now => self.state.record.done_until = due.at.as_nanos(),
                Some(_) | None => return,
            }
        }
        self.state.record.done_until = now.as_nanos();
    }

    /// Buffers the starts of backfills, in order, while there is capacity.
    pub(super) fn take_backfills(&mut self) {
        for _ in 0..TIMES_PER_STEP {
            let Some((id, backfill)) = self.state.backfills.get_min().cloned() else { return };
            if !self.state.can_add_backfills() {
                return;
            }
            let next = self.state.next_time(at(backfill.done_until)).filter(|due| due.at <= at(backfill.end_time));
            let Some(due) = next else {
                self.set_backfill(id, None);
                continue;
            };
            let overlap_policy = backfill.overlap_policy();
            self.add(NewStart { nominal: due.nominal, due_at: due.at, manual: true, overlap_policy });
            let rest = records::ScheduleBackfill { done_until: due.at.as_nanos(), ..*backfill };
            self.set_backfill(id, Some(rest));
        }
    }
}
