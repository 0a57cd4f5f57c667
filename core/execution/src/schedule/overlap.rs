//! Overlap policies: which buffered starts run, wait or are skipped.

use std::collections::BTreeSet;

use perdure_proto::{
    api::enums::ScheduleOverlapPolicy as Policy,
    records::{ScheduleTaskKind, ScheduledAction, ScheduledActionPhase},
};

use super::{state::at, step::ScheduleDraft};

/// The decision about the buffered starts.
#[derive(Default)]
struct OverlapDecision {
    /// Actions that start regardless of others.
    overlapping: Vec<i64>,
    /// The action that starts next. Later ones wait for it to close.
    next: Option<i64>,
    /// The latest action that cancels or terminates others. It replaces the previous such action.
    newest: Option<i64>,
    /// Actions that stay buffered.
    kept: BTreeSet<i64>,
    skipped: Vec<i64>,
    /// The request to send to the running action: cancel or terminate.
    told: Option<ScheduleTaskKind>,
}

impl ScheduleDraft<'_, '_> {
    /// Starts the buffered actions that the overlap policies allow.
    pub(super) fn start_allowed(&mut self) {
        self.drop_disallowed();
        let is_running = self.state.running().is_some();
        let mut choice = OverlapDecision::default();
        let waiting: Vec<_> = self.state.waiting().cloned().collect();
        for action in waiting {
            choice.add(action.id, self.state.overlap_policy(&action), is_running);
        }
        for id in &choice.skipped {
            self.forget(*id);
            self.state.record.skipped += 1;
        }
        if let Some(kind) = choice.told {
            self.stop_running(kind);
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

    /// Drops spec-triggered starts whose turn comes while the schedule is paused or has no remaining actions.
    fn drop_disallowed(&mut self) {
        let switches = self.state.switches();
        let (paused, limited) = (switches.paused, switches.limited_actions);
        let mut left = usize::try_from(switches.remaining_actions).unwrap_or(0);
        if !paused && !limited {
            return;
        }
        // The pause may end before the running workflow does.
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

    /// Cancels or terminates the running action, so that the next one can start.
    fn stop_running(&mut self, kind: ScheduleTaskKind) {
        let Some(running) = self.state.running().cloned() else { return };
        if running.told() == kind || running.told() == ScheduleTaskKind::Terminate {
            return;
        }
        self.change(running.id, |action| action.set_told(kind));
        // If the start is still in flight, the request is sent once it completes.
        if running.phase() == ScheduledActionPhase::Running {
            self.task(running.id, kind);
        }
    }

    /// Checks that the run that others wait for is still running, unless it was checked recently.
    fn check_running(&mut self) {
        let now = self.now();
        let Some(running) = self.state.running().cloned() else { return };
        if self.state.check_due().is_some_and(|due| due <= now) {
            self.change(running.id, |action| action.checked_at = now.as_nanos());
            self.task(running.id, ScheduleTaskKind::Check);
        }
    }
}

impl OverlapDecision {
    /// Applies `policy` to the next buffered action.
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
