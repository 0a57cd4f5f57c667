//! What a failover to a lagging replica may lose, and what it may not.
//!
//! A write may be lost only if it was in flight or acknowledged between the replica's last commit and the primary's
//! death. The ledger records such a write as one of unknown outcome. Every other write is audited as in any plan.

pub(super) mod clients;

use std::{cell::Cell, fmt};

use tokio::sync::watch;

use super::Workload;

/// The phase of a failover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum FailoverPhase {
    /// Commits are safe, and nodes must answer from the database.
    #[default]
    Steady,
    /// The replica receives no commits.
    Lagging,
    /// The primary is dead. Commits are safe again, but nodes may still answer from memory.
    FailedOver,
}

/// The state of the database at one instant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Epoch {
    phase: FailoverPhase,
    /// Primaries that have died so far.
    failovers: u32,
}

/// Acknowledged writes that clients found missing, where that was allowed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Losses {
    /// Workflows and standalone activities that are gone.
    starts: u32,
    /// Executions that were seen to close, and had to close a second time.
    ends: u32,
}

impl fmt::Display for Losses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} acknowledged starts and {} ends", self.starts, self.ends)
    }
}

#[derive(Default)]
pub(super) struct Failovers {
    epoch: watch::Sender<Epoch>,
    /// `None` unless the plan has lossy failovers.
    losses: Cell<Option<Losses>>,
}

impl Failovers {
    pub(super) fn are_expected(&self) -> bool {
        self.losses.get().is_some()
    }

    fn enter(&self, phase: FailoverPhase) {
        let failovers = self.now().failovers + u32::from(phase == FailoverPhase::FailedOver);
        self.epoch.send_replace(Epoch { phase, failovers });
    }

    fn now(&self) -> Epoch {
        *self.epoch.borrow()
    }

    /// Whether a write that was sent at `sent`, and is acknowledged now, may be lost.
    fn may_lose(&self, sent: Epoch) -> bool {
        let now = self.now();
        now.phase == FailoverPhase::Lagging || now.failovers != sent.failovers
    }

    /// True if every response since `asked` must agree with the database from now on.
    fn is_steady_since(&self, asked: Epoch) -> bool {
        asked.phase == FailoverPhase::Steady && self.now() == asked
    }

    async fn until(&self, reached: impl FnMut(&Epoch) -> bool) {
        // It fails only without a sender, and this holds the sender.
        let _ = self.epoch.subscribe().wait_for(reached).await;
    }

    fn count(&self, change: impl FnOnce(&mut Losses)) {
        let mut losses = self.losses.get().unwrap_or_default();
        change(&mut losses);
        self.losses.set(Some(losses));
    }
}

impl Workload {
    /// Makes [`Workload::run`] use clients that can tell what a failover was allowed to lose.
    pub(crate) fn expect_lossy_failovers(&self) {
        self.0.failovers.losses.set(Some(Losses::default()));
    }

    /// Records the next phase of a failover.
    pub(crate) fn enter(&self, phase: FailoverPhase) {
        self.0.failovers.enter(phase);
        self.0.journal.borrow_mut().at_risk = phase == FailoverPhase::Lagging;
        if phase == FailoverPhase::FailedOver {
            // The manual tells operators to do this: workers have cached histories that no longer exist.
            self.restart_workers();
        }
    }

    /// What failovers have lost so far; `None` unless the plan has lossy ones.
    pub(crate) fn losses(&self) -> Option<Losses> {
        self.0.failovers.losses.get()
    }
}

#[cfg(test)]
mod tests {
    use super::{
        FailoverPhase::{FailedOver, Lagging, Steady},
        Failovers,
    };

    #[test]
    fn only_calls_that_overlap_a_failover_are_excused() {
        // Phases before the call and during it; whether its write may be lost, and whether its answer must be right.
        for (before, during, expected) in [
            (&[][..], &[][..], (false, true)),
            (&[], &[Lagging], (true, false)),
            (&[Lagging], &[], (true, false)),
            (&[Lagging], &[FailedOver], (true, false)),
            (&[], &[Lagging, FailedOver, Steady], (true, false)),
            (&[Lagging, FailedOver], &[], (false, false)),
            (&[Lagging, FailedOver], &[Steady], (false, false)),
            (&[Lagging, FailedOver, Steady], &[], (false, true)),
        ] {
            let failovers = Failovers::default();
            before.iter().for_each(|phase| failovers.enter(*phase));
            let sent = failovers.now();
            during.iter().for_each(|phase| failovers.enter(*phase));
            let found = (failovers.may_lose(sent), failovers.is_steady_since(sent));
            assert_eq!(found, expected, "{before:?}, then {during:?}");
        }
    }
}
