//! What a run waits for, for a server that skips the time in which nothing happens.

use perdure_kernel::{
    time::span,
    time_skipping::{Pending, TEST_EXECUTION_TIMEOUT},
};
use perdure_proto::records;

use super::{deadline::Deadline, state::WorkflowState};

impl WorkflowState {
    /// What the run waits for. Its archives and its deletion are no reason to skip time: somebody may still want to read it.
    pub fn pending(&self) -> Pending {
        if self.is_at_work() {
            return Pending::Work;
        }
        let next =
            self.next_deadline().filter(|(_, deadline)| !matches!(deadline, Deadline::Archive | Deadline::Delete));
        let next = next.map(|(at, _)| at);
        match self.volatile.attempts.values().filter(|attempt| self.is_open() && is_in_progress(attempt)).count() {
            0 => next.map_or(Pending::Nothing, Pending::Time),
            count => Pending::Activities { count, next },
        }
    }

    /// Whether all that the run waits for is the execution timeout that the test server has given it.
    pub fn waits_for_test_timeout(&self) -> bool {
        let start = &self.start;
        let is_implicit = |timeout: &Option<_>| span(timeout.as_ref()) == TEST_EXECUTION_TIMEOUT;
        is_implicit(&start.workflow_execution_timeout)
            && self
                .next_deadline()
                .is_some_and(|(at, deadline)| deadline == Deadline::Run && self.pending() == Pending::Time(at))
            && (is_implicit(&start.workflow_run_timeout) || span(start.workflow_run_timeout.as_ref()).is_zero())
    }

    /// Whether a worker or another execution has something other than an activity to do for the run. What outlives a run does nothing for it.
    fn is_at_work(&self) -> bool {
        // A child that runs is a run of its own.
        let child = || self.children.values().any(|child| child.started_run_id.is_empty());
        let told = || !self.external_signals.is_empty() || !self.external_cancels.is_empty();
        self.is_open() && (self.task().is_some() || child() || told())
    }
}

/// Whether a worker has an attempt, or is to get it now.
pub(crate) fn is_in_progress(attempt: &records::ActivityAttempt) -> bool {
    attempt.started_time != 0 || !(attempt.waits_for_retry || attempt.held || attempt.pause.is_some())
}
