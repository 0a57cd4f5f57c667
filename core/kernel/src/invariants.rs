//! What a cluster promises whatever happens to it, by name.

use std::fmt;

/// A promise. Tests, simulations and servers name a broken one alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Invariant {
    /// The events of a history are numbered from 1 on, without a gap.
    EventsAreContiguous,
    /// What is stored of a run, its history and lists say the same.
    StoredStateAgrees,
    /// Of the runs of an id one is open at most.
    OneOpenRun,
    /// Only whoever took a shard's lease last writes to it.
    OldLeasesWriteNothing,
    /// What was acknowledged is there.
    NothingAcknowledgedIsLost,
    /// A request that was made again counts once.
    RequestsCountOnce,
    /// A task has one result, and it is the one that was acknowledged.
    ResultsCountOnce,
    /// No worker gets a try that another has.
    TasksAreGivenOnce,
    /// An activity is tried as often as its policy says.
    TriesFollowPolicies,
    /// A timer does not fire before its time.
    TimersAreNotEarly,
    /// Once nothing fails any more, a timer fires soon after its time.
    TimersAreNotLate,
    /// A run that has closed does not change.
    ClosedRunsStay,
    /// Lists show what there is.
    ListsAgree,
    /// Nothing is left of what was deleted.
    DeletedIsGone,
    /// A refusal tells what the caller did, or that he may try again.
    RefusalsAreFair,
    /// Once nothing fails any more, everything ends.
    EverythingEnds,
}

impl Invariant {
    /// All of them.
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

    /// Its name in reports and metrics.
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

/// A promise that was not kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvariantViolation {
    /// Which.
    pub invariant: Invariant,
    /// What it is about: an id, mostly.
    pub about: String,
    /// What was found.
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
