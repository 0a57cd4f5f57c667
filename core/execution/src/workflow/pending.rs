//! What a run is waiting for. A time-skipping server uses this to skip idle time.

use perdure_kernel::{
    time::span,
    time_skipping::{Pending, TEST_EXECUTION_TIMEOUT},
};
use perdure_proto::records;

use super::{deadline::Deadline, state::WorkflowState};

impl WorkflowState {
    /// What the run waits for. Archival and deletion do not count, because a client may still want to read the run.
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

    /// Whether the run waits only for the test server's implicit execution timeout.
    pub fn waits_for_test_timeout(&self) -> bool {
        let start = &self.start;
        let is_implicit = |timeout: &Option<_>| span(timeout.as_ref()) == TEST_EXECUTION_TIMEOUT;
        is_implicit(&start.workflow_execution_timeout)
            && self
                .next_deadline()
                .is_some_and(|(at, deadline)| deadline == Deadline::Run && self.pending() == Pending::Time(at))
            && (is_implicit(&start.workflow_run_timeout) || span(start.workflow_run_timeout.as_ref()).is_zero())
    }

    /// Whether the run waits for a worker or another execution, not counting activities. Always false for a closed run.
    fn is_at_work(&self) -> bool {
        // A started child is accounted for as its own run.
        let child = || self.children.values().any(|child| child.started_run_id.is_empty());
        let has_external_requests = || !self.external_signals.is_empty() || !self.external_cancels.is_empty();
        self.is_open() && (self.task().is_some() || child() || has_external_requests())
    }
}

/// Whether an attempt is running or ready for a worker.
pub(crate) fn is_in_progress(attempt: &records::ActivityAttempt) -> bool {
    attempt.started_time != 0 || !(attempt.waits_for_retry || attempt.held || attempt.pause.is_some())
}
