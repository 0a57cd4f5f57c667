//! What has come due becomes a start: by the spec, and of times that a client wants made up for.

use std::time::Duration;

use perdure_kernel::Timestamp;
use perdure_proto::{api::enums::ScheduleOverlapPolicy, records};

use super::{
    spec::Due,
    state::{ScheduleState, at},
    step::{NewStart, Step},
};

/// Times that one step takes; the next one follows at once. Less than may wait: what is skipped is never dropped for
/// want of room.
const TIMES_PER_STEP: usize = 500;

/// Starts under way at a time, and waiting ones, from which on backfills and overlapping starts wait where they are.
const STARTING_MAX: usize = 100;
const BACKFILLED_MAX: usize = 500;

/// How long after the start of a run it is asked whether it is still there, while others wait for its end.
const CHECK_AFTER: Duration = Duration::from_secs(300);

/// How long a schedule is kept that has nothing to do any more.
const IDLE_TIME: Duration = Duration::from_secs(7 * 24 * 3600);

impl ScheduleState {
    /// When something is to be done next.
    pub(super) fn wake_at(&self) -> Option<Timestamp> {
        let backfill = (!self.backfills.is_empty() && self.can_add_backfills()).then(|| at(self.record.done_until));
        // Never the unset time.
        let at_once = backfill.map(|at| at.max(Timestamp::from_nanos(1)));
        [at_once, self.next_due().map(|due| due.at), self.next_check(), self.removal()].into_iter().flatten().min()
    }

    /// What the spec starts next.
    fn next_due(&self) -> Option<Due> {
        if !self.acts() || self.starting() >= STARTING_MAX {
            return None;
        }
        self.next_time(at(self.record.done_until))
    }

    /// The next time of the spec, whether it counts or not.
    pub(super) fn next_time(&self, after: Timestamp) -> Option<Due> {
        self.spec.as_ref().as_ref().ok()?.next_after(after).ok()?
    }

    /// When the running action is to be asked whether it still runs.
    pub(super) fn next_check(&self) -> Option<Timestamp> {
        self.waiting().next()?;
        self.check_due()
    }

    /// The same, whether others wait or not.
    pub(super) fn check_due(&self) -> Option<Timestamp> {
        let running = self.running().filter(|running| !running.run_id.is_empty())?;
        Some(at(running.checked_at) + CHECK_AFTER)
    }

    fn can_add_backfills(&self) -> bool {
        self.starting() < STARTING_MAX && self.actions.len() < BACKFILLED_MAX
    }

    /// When a schedule goes that will never do anything again.
    pub(super) fn removal(&self) -> Option<Timestamp> {
        let is_busy = !self.actions.is_empty() || !self.backfills.is_empty();
        if self.switches().paused || is_busy {
            return None;
        }
        let is_at_its_end = match self.spec.as_ref() {
            // What cannot tell its times keeps them for a server that can.
            Err(_) => false,
            Ok(spec) => !self.acts() || spec.next_after(at(self.record.done_until)) == Ok(None),
        };
        let record = &self.record;
        let last = record.created_at.max(record.updated_at).max(record.last_action_at);
        is_at_its_end.then(|| at(last) + IDLE_TIME)
    }
}

impl Step<'_, '_> {
    /// Takes what is due by the spec. Says whether that was all.
    pub(super) fn take_due(&mut self) -> bool {
        let now = self.now();
        if !self.state.acts() {
            // What falls into a pause is not made up for.
            self.pass_over();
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

    /// Leaves out all times of the spec up to now. One that its jitter puts later is not among them.
    pub(super) fn pass_over(&mut self) {
        let now = self.now();
        for _ in 0..TIMES_PER_STEP {
            match self.state.next_time(at(self.state.record.done_until)) {
                Some(due) if due.at <= now => self.state.record.done_until = due.at.as_nanos(),
                Some(_) | None => return,
            }
        }
        self.state.record.done_until = now.as_nanos();
    }

    /// Takes times of backfills, in their order, as far as there is room.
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
