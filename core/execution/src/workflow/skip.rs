//! When a run skips time: as soon as it is idle, up to its next deadline.

use perdure_kernel::Timestamp;
use perdure_proto::{
    api::{
        enums::WorkflowExecutionStatus,
        history::{WorkflowExecutionTimeSkippingTransitionedEventAttributes, history_event::Attributes},
    },
    records,
};

use super::{
    deadline::Deadline,
    draft::{Draft, EventExtras},
    state::WorkflowState,
};

/// The target of a skip.
struct SkipTarget {
    at: Timestamp,
    /// Whether the run's fast-forward ends there.
    ends_fast_forward: bool,
}

impl WorkflowState {
    /// The time to skip to, if the run is idle at `now`. `None` if a deadline is already due, because that is handled
    /// first.
    fn next_stop(&self, now: Timestamp) -> Option<SkipTarget> {
        if !self.skips_time() || !self.is_idle() {
            return None;
        }
        let at = |nanos: i64| (nanos != 0).then(|| Timestamp::from_nanos(nanos));
        let waits = self.volatile.deadlines.iter().find(|(_, deadline)| makes_progress(*deadline)).map(|(at, _)| *at);
        let first_task = at(self.volatile.run.first_task_at);
        // A run must not skip to its timeout before its first workflow task.
        let expires = at(self.record.run_expires_at).filter(|_| self.record.first_task_scheduled);
        let end = self.fast_forward_end();
        let next = [waits, first_task, expires, end].into_iter().flatten().min()?;
        (next > now).then_some(SkipTarget { at: next, ends_fast_forward: end == Some(next) })
    }

    /// Whether no work is in progress, in the run or on its behalf.
    fn is_idle(&self) -> bool {
        self.status() == WorkflowExecutionStatus::Running
            && self.task().is_none()
            && !self.volatile.run.first_task_held
            && self.children.is_empty()
            && self.external_signals.is_empty()
            && self.external_cancels.is_empty()
            && self.volatile.attempts.values().all(|attempt| waits_for_retry(attempt))
    }
}

fn waits_for_retry(attempt: &records::ActivityAttempt) -> bool {
    attempt.waits_for_retry && attempt.pause.is_none() && !attempt.held
}

/// Whether this deadline lets the run make progress. Activity timeouts do not count, because no attempt is running.
fn makes_progress(deadline: Deadline) -> bool {
    match deadline {
        Deadline::Timer(_) | Deadline::ActivityRetry(_) => true,
        Deadline::FirstTask
        | Deadline::AskParent
        | Deadline::ActivityTimeout(..)
        | Deadline::TaskScheduleToStart
        | Deadline::TaskStartToClose
        | Deadline::FastForward
        | Deadline::Run
        | Deadline::Callbacks
        | Deadline::Archive
        | Deadline::Delete => false,
    }
}

impl Draft<'_, '_> {
    /// Skips time if possible, and returns whether it did. The deadline is then due, and the next wake-up handles it.
    pub(super) fn skip_time(&mut self) -> bool {
        let Some(stop) = self.state.next_stop(self.now()) else { return false };
        self.record_skip(Some(stop.at), stop.ends_fast_forward);
        true
    }

    /// Ends a fast-forward whose target time passed while the run was busy. This disables time skipping.
    pub(super) fn end_fast_forward(&mut self) {
        self.record_skip(None, true);
    }

    fn record_skip(&mut self, target: Option<Timestamp>, disabled_after_fast_forward: bool) {
        let attributes = WorkflowExecutionTimeSkippingTransitionedEventAttributes {
            target_time: target.map(Timestamp::to_proto),
            disabled_after_fast_forward,
            // As in Temporal, this is the run's clock despite the field's name.
            wall_clock_time: Some(self.now().to_proto()),
        };
        let attributes = Attributes::WorkflowExecutionTimeSkippingTransitionedEventAttributes(attributes);
        self.emit_or_buffer(attributes, EventExtras::default());
    }
}
