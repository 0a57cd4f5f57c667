//! Pause, unpause, reset and option updates of open activities, by operators or rules. These write no events.

use std::time::Duration;

use perdure_kernel::Timestamp;
use perdure_proto::records;

use super::{draft::Draft, task::as_nanos};

/// The prefix of a paused activity type in `TemporalPauseInfo`.
const PAUSED_TYPE: &str = "property:activityType=";

impl Draft<'_, '_> {
    /// Pauses an activity. A running attempt may finish; a task in matching is invalidated.
    pub(crate) fn pause_activity(&mut self, id: i64, pause: records::ActivityPause) {
        let Some(attempt) = self.state.attempt(id) else { return };
        let mut next = (**attempt).clone();
        if next.started_time == 0 {
            next.stamp += 1;
        }
        next.waits_for_retry = false;
        next.pause = Some(pause);
        self.set_attempt(id, next);
        self.refresh_pause_info();
    }

    /// Reschedules an unstarted attempt for `at`, as a retry with no last failure. A paused attempt keeps the time but
    /// is not dispatched.
    pub(crate) fn redispatch_activity(&mut self, id: i64, mut next: records::ActivityAttempt, at: Timestamp) {
        let last = Timestamp::from_nanos(next.last_attempt_complete_time);
        next.scheduled_time = at.as_nanos();
        next.retry_interval = as_nanos(at.since(last));
        next.last_failure = None;
        leave_attempt(&mut next);
        forget_reset(&mut next);
        let (paused, now) = (next.pause.is_some(), self.now());
        next.waits_for_retry = !paused && at > now;
        let ready = !paused && at <= now;
        self.set_attempt(id, next);
        if ready {
            self.dispatch_unless_ruled_out(id);
        }
    }

    /// Now plus a random fraction of `jitter`.
    pub(crate) fn jittered(&mut self, jitter: Duration) -> Timestamp {
        let share = match u64::try_from(jitter.as_nanos()) {
            Ok(0) => 0,
            Ok(nanos) => self.env.random.below(nanos),
            Err(_) => self.env.random.below(u64::MAX),
        };
        self.now() + Duration::from_nanos(share)
    }

    /// Recomputes the list of paused activity types. An activity that closes while paused stays listed until the next
    /// pause or unpause.
    pub(crate) fn refresh_pause_info(&mut self) {
        let paused = self
            .state
            .activities
            .iter()
            .filter(|(id, _)| self.state.attempt(**id).is_some_and(|attempt| attempt.pause.is_some()));
        let types = paused.filter_map(|(_, activity)| activity.attributes.as_ref()?.activity_type.as_ref());
        let entries: std::collections::BTreeSet<_> = types.map(|kind| format!("{PAUSED_TYPE}{}", kind.name)).collect();
        self.state.volatile.run.pause_info = entries.into_iter().collect();
    }
}

/// Whether the attempt is in matching, available to workers.
pub(crate) fn with_matching(attempt: &records::ActivityAttempt) -> bool {
    attempt.started_time == 0 && !attempt.waits_for_retry && attempt.pause.is_none() && !attempt.held
}

/// Detaches the attempt from its worker and clears any hold from an earlier pause of the run.
pub(crate) fn leave_attempt(attempt: &mut records::ActivityAttempt) {
    attempt.held = false;
    attempt.started_time = 0;
    attempt.request_id.clear();
    if !attempt.identity.is_empty() {
        attempt.last_worker_identity = std::mem::take(&mut attempt.identity);
    }
}

/// Completes a pending reset when a new attempt begins.
pub(crate) fn forget_reset(attempt: &mut records::ActivityAttempt) {
    if attempt.reset_heartbeats {
        forget_heartbeats(attempt);
    }
    attempt.reset = false;
    attempt.reset_heartbeats = false;
}

/// Clears the heartbeat details.
pub(crate) fn forget_heartbeats(attempt: &mut records::ActivityAttempt) {
    attempt.heartbeat_details = None;
    attempt.last_heartbeat_time = 0;
}

/// Unpauses an attempt. Tasks dispatched earlier stay invalid.
pub(crate) fn unpause(attempt: &mut records::ActivityAttempt) {
    if let Some(pause) = attempt.pause.take() {
        attempt.ended_pause_request_id = pause.request_id;
    }
    attempt.stamp += 1;
}
