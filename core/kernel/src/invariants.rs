//! The invariants that a cluster maintains under any fault.

use std::fmt;

/// An invariant. Tests, simulations and servers report violations under the same names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Invariant {
    /// History event ids start at 1 and have no gaps.
    EventsAreContiguous,
    /// A run's stored state, history and visibility record are consistent.
    StoredStateAgrees,
    /// A business id has at most one open run.
    OneOpenRun,
    /// Fencing: only the latest holder of a shard's lease can write to the shard.
    OldLeasesWriteNothing,
    /// Durability: every acknowledged write is kept.
    NothingAcknowledgedIsLost,
    /// Idempotency: a retried request takes effect once.
    RequestsCountOnce,
    /// A task has exactly one result: the one that was acknowledged.
    ResultsCountOnce,
    /// A task attempt is dispatched to at most one worker.
    TasksAreGivenOnce,
    /// An activity's attempts follow its retry policy.
    TriesFollowPolicies,
    /// A timer never fires before its deadline.
    TimersAreNotEarly,
    /// Once faults stop, a timer fires soon after its deadline.
    TimersAreNotLate,
    /// A closed run is immutable.
    ClosedRunsStay,
    /// Visibility queries and other listings match the actual state.
    ListsAgree,
    /// A deletion leaves no data behind.
    DeletedIsGone,
    /// Every error is either caused by the request or retryable.
    RefusalsAreFair,
    /// Liveness: once faults stop, every execution finishes.
    EverythingEnds,
}

impl Invariant {
    /// Every invariant.
    pub const ALL: [Self; 16] = [
        Self::EventsAreContiguous,
        Self::StoredStateAgrees,
        Self::OneOpenRun,
        Self::OldLeasesWriteNothing,
        Self::NothingAcknowledgedIsLost,
        Self::RequestsCountOnce,
        Self::ResultsCountOnce,
        Self::TasksAreGivenOnce,
        Self::TriesFollowPolicies,
        Self::TimersAreNotEarly,
        Self::TimersAreNotLate,
        Self::ClosedRunsStay,
        Self::ListsAgree,
        Self::DeletedIsGone,
        Self::RefusalsAreFair,
        Self::EverythingEnds,
    ];

    /// The name used in reports and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::EventsAreContiguous => "events_are_contiguous",
            Self::StoredStateAgrees => "stored_state_agrees",
            Self::OneOpenRun => "one_open_run",
            Self::OldLeasesWriteNothing => "old_leases_write_nothing",
            Self::NothingAcknowledgedIsLost => "nothing_acknowledged_is_lost",
            Self::RequestsCountOnce => "requests_count_once",
            Self::ResultsCountOnce => "results_count_once",
            Self::TasksAreGivenOnce => "tasks_are_given_once",
            Self::TriesFollowPolicies => "tries_follow_policies",
            Self::TimersAreNotEarly => "timers_are_not_early",
            Self::TimersAreNotLate => "timers_are_not_late",
            Self::ClosedRunsStay => "closed_runs_stay",
            Self::ListsAgree => "lists_agree",
            Self::DeletedIsGone => "deleted_is_gone",
            Self::RefusalsAreFair => "refusals_are_fair",
            Self::EverythingEnds => "everything_ends",
        }
    }
}

impl fmt::Display for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvariantViolation {
    /// The violated invariant.
    pub invariant: Invariant,
    /// The affected object, usually an id.
    pub about: String,
    /// What the check observed.
    pub found: String,
}

impl fmt::Display for InvariantViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", self.invariant, self.about, self.found)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_differ() {
        let names: BTreeSet<&str> = Invariant::ALL.into_iter().map(Invariant::name).collect();
        assert_eq!(names.len(), Invariant::ALL.len());
    }
}
