//! Which of the starts that wait may begin, and what becomes of the others.

use std::collections::BTreeSet;

use perdure_proto::{
    api::enums::ScheduleOverlapPolicy as Policy,
    records::{ScheduleTaskKind, ScheduledAction, ScheduledActionPhase},
};

use super::{state::at, step::Step};

/// What is decided about those that wait.
#[derive(Default)]
struct Choice {
    /// Start without regard to others.
    overlapping: Vec<i64>,
    /// Starts, and the next ones wait for its end.
    next: Option<i64>,
    /// The latest of those that would end all others: it takes the place of the one before it.
    newest: Option<i64>,
    /// Go on waiting.
    kept: BTreeSet<i64>,
    skipped: Vec<i64>,
    /// What the one that runs is told.
    told: Option<ScheduleTaskKind>,
}

impl Step<'_, '_> {
    /// Starts what may start by now.
    pub(super) fn start_what_may(&mut self) {
        self.drop_without_leave();
        let is_running = self.state.running().is_some();
        let mut choice = Choice::default();
        let waiting: Vec<_> = self.state.waiting().cloned().collect();
        for action in waiting {
            choice.add(action.id, self.state.overlap_policy(&action), is_running);
        }
        for id in &choice.skipped {
            self.forget(*id);
            self.state.record.skipped += 1;
        }
        if let Some(kind) = choice.told {
            self.tell_running(kind);
        }
        if !choice.skipped.is_empty() || !choice.kept.is_empty() {
            self.check_running();
        }
        for id in choice.overlapping {
            self.start(id, false);
        }
        if let Some(id) = choice.next {
            self.start(id, true);
        }
    }

    /// Starts by the spec are given up if their turn comes while it is paused, and when no actions are left.
    fn drop_without_leave(&mut self) {
        let switches = self.state.switches();
        let (paused, limited) = (switches.paused, switches.limited_actions);
        let mut left = usize::try_from(switches.remaining_actions).unwrap_or(0);
        if !paused && !limited {
            return;
        }
        // The pause may be over before the run is.
        let held_back = paused && self.state.running().is_some();
        let waits_on = |action: &ScheduledAction| held_back && self.state.overlap_policy(action) != Policy::AllowAll;
        let by_spec = self.state.waiting().filter(|action| !action.manual && !waits_on(action));
        let by_spec: Vec<i64> = by_spec.map(|action| action.id).collect();
        for id in by_spec {
            if paused {
                self.state.record.skipped += 1;
            } else if left > 0 {
                left -= 1;
                continue;
            }
            self.forget(id);
        }
    }

    fn start(&mut self, id: i64, followed: bool) {
        let Some(action) = self.state.actions.get(&id).cloned() else { return };
        if !action.manual && self.state.switches().limited_actions {
            self.switches().remaining_actions -= 1;
            self.state.record.changes += 1;
        }
        let workflow_id = self.state.workflow_id_at(at(action.nominal_time));
        let now = self.now().as_nanos();
        self.change(id, |action| {
            action.set_phase(ScheduledActionPhase::Starting);
            action.followed = followed;
            action.workflow_id = workflow_id;
            action.checked_at = now;
        });
        self.task(id, ScheduleTaskKind::Start);
    }

    /// Tells the action that runs to make room.
    fn tell_running(&mut self, kind: ScheduleTaskKind) {
        let Some(running) = self.state.running().cloned() else { return };
        if running.told() == kind || running.told() == ScheduleTaskKind::Terminate {
            return;
        }
        self.change(running.id, |action| action.set_told(kind));
        // One that is just being started is told as soon as it has been.
        if running.phase() == ScheduledActionPhase::Running {
            self.task(running.id, kind);
        }
    }

    /// Asks the run that others wait for whether it is still there, if that was not done for a while.
    fn check_running(&mut self) {
        let now = self.now();
        let Some(running) = self.state.running().cloned() else { return };
        if self.state.check_due().is_some_and(|due| due <= now) {
            self.change(running.id, |action| action.checked_at = now.as_nanos());
            self.task(running.id, ScheduleTaskKind::Check);
        }
    }
}

impl Choice {
    /// Decides about the next one that waits.
    fn add(&mut self, id: i64, policy: Policy, is_running: bool) {
        let is_free = !is_running && self.next.is_none();
        match policy {
            Policy::AllowAll => self.overlapping.push(id),
            Policy::CancelOther | Policy::TerminateOther => {
                let kind =
                    if policy == Policy::CancelOther { ScheduleTaskKind::Cancel } else { ScheduleTaskKind::Terminate };
                let before = self.newest.replace(id);
                self.skipped.extend(before);
                if is_free || (!is_running && self.next == before) {
                    self.next = Some(id);
                } else {
                    self.kept.insert(id);
                    self.told = is_running.then_some(kind);
                }
                self.kept.retain(|kept| Some(*kept) != before);
            }
            Policy::Unspecified | Policy::Skip | Policy::BufferOne | Policy::BufferAll if is_free => {
                self.next = Some(id);
            }
            Policy::BufferAll => {
                self.kept.insert(id);
            }
            Policy::BufferOne if self.kept.is_empty() => {
                self.kept.insert(id);
            }
            Policy::Unspecified | Policy::Skip | Policy::BufferOne => self.skipped.push(id),
        }
    }
}
