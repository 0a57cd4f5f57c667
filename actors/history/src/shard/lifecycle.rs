//! A shard's lifecycle as a pure state machine: its lease, its stay on this node, and read-only mode.
//!
//! ```text
//! lease       Wanted -> Acquiring -> Held -> Wanted (reload, handover)
//! ownership   Owned -> Stopping, or Owned -> Moving -> Moved
//! ```
//!
//! Nodes with different membership views may both consider a shard their own. Each reacquires the lease with
//! exponential backoff, which limits contention until the views converge.
//!
//! Acquiring the lease is a write. While the store rejects writes, the shard serves reads from the store without a
//! lease, and rejects changes immediately with the reason.

use std::time::Duration;

use perdure_kernel::{ServiceError, Timestamp};

/// How long a newly assigned shard waits for its previous owner to release it.
const PREDECESSOR_WAIT: Duration = Duration::from_millis(500);

/// How long it waits for a previous owner that has announced a handover. A handover takes two writes.
const HAND_OVER_MAX: Duration = Duration::from_secs(8);

/// Backoff before a lease that another node took is reacquired. It doubles with every further loss.
const LOSS_DELAY: Duration = Duration::from_millis(250);

/// Maximum backoff.
const LOSS_DELAY_MAX: Duration = Duration::from_secs(30);

/// A lease held for this long was uncontended, so the backoff resets.
const BACKOFF_RESET_AFTER: Duration = Duration::from_secs(60);

/// Delay between attempts to acquire the lease from a read-only store.
const READ_ONLY_DELAY: Duration = Duration::from_secs(1);

/// The lifecycle. `G` is a guard that lives as long as the lease is held.
pub(super) struct Lifecycle<G> {
    /// Whether other nodes can acquire the lease too.
    shared: bool,
    lease: LeaseState<G>,
    ownership: Ownership,
    predecessor: Predecessor,
    /// Why the store is read-only, if it is.
    read_only_reason: Option<String>,
    /// Whether another node took the last lease and it has not been reacquired.
    lost: bool,
    losses: u32,
    /// When the backoff after the last loss ends.
    backoff_ends: Timestamp,
    epoch: u64,
}

enum LeaseState<G> {
    Wanted {
        not_before: Option<Timestamp>,
    },
    Acquiring {
        /// Whether another node may have taken the lease since the acquisition started.
        needs_check: bool,
    },
    Held {
        _guard: G,
    },
}

/// Whether the shard stays on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ownership {
    /// The shard stays on this node.
    Owned,
    /// The system is stopping. Waiting callers get a retryable error.
    Stopping,
    /// The shard is moving to another node. Pending decisions are being written, and no new work starts.
    Moving,
    /// The shard has moved. Only responses in flight remain.
    Moved,
}

/// The state of the shard's previous owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Predecessor {
    /// It may still be writing its decisions.
    Awaited,
    /// It has confirmed that everything is stored.
    Finished,
    /// This node did not wait for it, or has stopped waiting.
    Unknown,
}

/// What becomes of a new job.
#[derive(Debug, PartialEq)]
pub(super) enum Admission {
    Run,
    /// It waits for the lease.
    Wait,
    /// It goes to the shard's new owner.
    Forward,
    /// It needs a write, and the store is read-only.
    ReadOnly(ServiceError),
    /// The shard is stopping and will get no lease.
    NotReady,
}

/// What the shard must do with a new lease.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Acquired {
    /// State that was read without a lease may be stale.
    pub(super) was_read_only: bool,
    /// The lease may already be lost.
    pub(super) needs_check: bool,
}

/// How a shard that is leaving ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exit {
    Stop,
    HandOver,
}

/// Transitions.
impl<G> Lifecycle<G> {
    pub(super) fn new(shared: bool) -> Self {
        Self {
            shared,
            lease: LeaseState::Wanted { not_before: None },
            ownership: Ownership::Owned,
            predecessor: Predecessor::Unknown,
            read_only_reason: None,
            lost: false,
            losses: 0,
            backoff_ends: Timestamp::EPOCH,
            epoch: 0,
        }
    }

    /// Gives the previous owner of a newly assigned shard time to release it.
    pub(super) fn await_predecessor(&mut self, now: Timestamp) {
        if self.shared {
            self.predecessor = Predecessor::Awaited;
            self.delay(Some(now + PREDECESSOR_WAIT));
        }
    }

    /// Extends that wait, because the previous owner is alive and handing over.
    pub(super) fn predecessor_began(&mut self, now: Timestamp) {
        if self.predecessor == Predecessor::Awaited {
            self.delay(Some(now + HAND_OVER_MAX));
        }
    }

    /// Ends any wait, because the previous owner has released the shard.
    pub(super) fn predecessor_finished(&mut self) {
        self.delay(None);
        if self.predecessor == Predecessor::Awaited {
            self.predecessor = Predecessor::Finished;
        }
    }

    /// Returns true if the shard must acquire the lease now. `belongs_here` consults the membership view.
    pub(super) fn begin_acquisition(&mut self, now: Timestamp, belongs_here: impl FnOnce() -> bool) -> bool {
        let (&LeaseState::Wanted { not_before }, Ownership::Owned) = (&self.lease, self.ownership) else {
            return false;
        };
        if !belongs_here() {
            // The shard controller releases this shard as soon as it sees the view.
            self.delay(Some(now + PREDECESSOR_WAIT));
            return false;
        } else if not_before.is_some_and(|at| at > now) {
            return false;
        }
        self.lease = LeaseState::Acquiring { needs_check: false };
        if self.predecessor == Predecessor::Awaited {
            self.predecessor = Predecessor::Unknown;
        }
        true
    }

    /// Ends an acquisition that failed. Returns true if the shard now serves reads without a lease.
    pub(super) fn acquisition_failed(&mut self, read_only_reason: Option<&str>, now: Timestamp) -> bool {
        let reason = read_only_reason.filter(|_| self.ownership == Ownership::Owned);
        self.lease = LeaseState::Wanted { not_before: reason.map(|_| now + READ_ONLY_DELAY) };
        if let Some(reason) = reason {
            self.read_only_reason = Some(reason.to_owned());
        }
        reason.is_some()
    }

    /// Ends an acquisition that succeeded. Returns `None` if the shard is moving: its new owner fences this lease.
    pub(super) fn acquired(&mut self, guard: impl FnOnce() -> G) -> Option<Acquired> {
        let needs_check = matches!(self.lease, LeaseState::Acquiring { needs_check: true });
        self.lost = false;
        if self.is_moving() {
            self.lease = LeaseState::Wanted { not_before: None };
            return None;
        }
        self.lease = LeaseState::Held { _guard: guard() };
        let was_read_only = self.read_only_reason.take().is_some();
        self.epoch += u64::from(was_read_only);
        Some(Acquired { was_read_only, needs_check })
    }

    /// Notes that another node may have had the shard. Returns true if the shard must check its lease now.
    pub(super) fn doubt_lease(&mut self) -> bool {
        let matters = self.shared && self.ownership == Ownership::Owned;
        if let LeaseState::Acquiring { needs_check } = &mut self.lease {
            *needs_check |= matters;
        }
        matters && self.holds_lease()
    }

    /// Records that another node has taken the lease. A reload follows.
    pub(super) fn lose_lease(&mut self, now: Timestamp) {
        if !self.shared {
            return;
        }
        if now.since(self.backoff_ends) > BACKOFF_RESET_AFTER {
            self.losses = 0;
        }
        let delay = LOSS_DELAY.saturating_mul(1_u32.checked_shl(self.losses).unwrap_or(u32::MAX)).min(LOSS_DELAY_MAX);
        self.losses = (self.losses + 1).min(u32::BITS);
        self.backoff_ends = now + delay;
        self.lost = true;
    }

    /// Gives up the lease for a new one. The shard is then its own predecessor, and responses may have been lost.
    pub(super) fn reload(&mut self) {
        self.epoch += 1;
        self.predecessor = Predecessor::Unknown;
        self.lease = LeaseState::Wanted { not_before: self.lost.then_some(self.backoff_ends) };
    }

    /// Begins to leave. Returns false if the shard is leaving already.
    pub(super) fn leave(&mut self, exit: Exit) -> bool {
        let begins = self.ownership == Ownership::Owned;
        if begins {
            self.ownership = match exit {
                Exit::Stop => Ownership::Stopping,
                Exit::HandOver => Ownership::Moving,
            };
        }
        begins
    }

    /// Completes a handover. Returns true if the new owner must be told: a node that only briefly considered the shard
    /// its own must not speak for the real previous owner.
    pub(super) fn moved(&mut self) -> bool {
        self.ownership = Ownership::Moved;
        self.lease = LeaseState::Wanted { not_before: None };
        self.predecessor != Predecessor::Awaited
    }

    fn delay(&mut self, until: Option<Timestamp>) {
        if let LeaseState::Wanted { not_before } = &mut self.lease {
            *not_before = until;
        }
    }
}

/// Queries.
impl<G> Lifecycle<G> {
    pub(super) fn admission(&self, only_reads: bool) -> Admission {
        if self.has_moved() {
            Admission::Forward
        } else if self.holds_lease() || (self.read_only_reason.is_some() && only_reads) {
            Admission::Run
        } else if let Some(error) = self.read_only_error() {
            Admission::ReadOnly(error)
        } else if self.ownership == Ownership::Stopping {
            Admission::NotReady
        } else {
            Admission::Wait
        }
    }

    /// Changes whenever the shard drops its memory. Store responses from earlier epochs are ignored.
    pub(super) fn epoch(&self) -> u64 {
        self.epoch
    }

    /// When the next acquisition may begin, if it is delayed.
    pub(super) fn due(&self) -> Option<Timestamp> {
        match self.lease {
            LeaseState::Wanted { not_before } => not_before.filter(|_| self.ownership == Ownership::Owned),
            LeaseState::Acquiring { .. } | LeaseState::Held { .. } => None,
        }
    }

    pub(super) fn holds_lease(&self) -> bool {
        matches!(self.lease, LeaseState::Held { .. })
    }

    pub(super) fn is_acquiring(&self) -> bool {
        matches!(self.lease, LeaseState::Acquiring { .. })
    }

    /// Whether another node took the lease and it has not been reacquired.
    pub(super) fn is_lost(&self) -> bool {
        self.lost
    }

    /// Whether other nodes can acquire the lease too.
    pub(super) fn is_shared(&self) -> bool {
        self.shared
    }

    /// Whether the previous owner responded to every caller whose change it stored.
    pub(super) fn was_handed_over(&self) -> bool {
        self.predecessor == Predecessor::Finished
    }

    /// Whether pending tasks and timers may start.
    pub(super) fn may_start_work(&self) -> bool {
        self.holds_lease() && !self.is_moving()
    }

    pub(super) fn is_moving(&self) -> bool {
        self.ownership == Ownership::Moving
    }

    pub(super) fn has_moved(&self) -> bool {
        self.ownership == Ownership::Moved
    }

    /// How the shard ends, if it is leaving.
    pub(super) fn exit(&self) -> Option<Exit> {
        match self.ownership {
            Ownership::Owned => None,
            Ownership::Stopping => Some(Exit::Stop),
            Ownership::Moving | Ownership::Moved => Some(Exit::HandOver),
        }
    }

    /// The error for changes while the store is read-only.
    pub(super) fn read_only_error(&self) -> Option<ServiceError> {
        self.read_only_reason.as_deref().map(ServiceError::not_stored)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::from_nanos(1_000_000_000_000_000_000);

    fn begin(shard: &mut Lifecycle<()>, now: Timestamp) -> bool {
        shard.begin_acquisition(now, || true)
    }

    /// Loses the lease as soon as it is acquired, and returns the backoff before the next attempt.
    fn lose(shard: &mut Lifecycle<()>, now: Timestamp) -> Duration {
        assert!(begin(shard, now) && shard.acquired(|| ()).is_some());
        shard.lose_lease(now);
        shard.reload();
        shard.due().map_or(Duration::ZERO, |at| at.since(now))
    }

    #[test]
    fn a_contended_lease_is_reacquired_with_backoff() {
        let (mut shard, mut now, mut waits) = (Lifecycle::new(true), NOW, Vec::new());
        for _ in 0..40 {
            let wait = lose(&mut shard, now);
            assert!(shard.is_lost() && !begin(&mut shard, now + wait - Duration::from_nanos(1)));
            waits.push(wait);
            now = now + wait;
        }
        assert_eq!(waits[..3], [LOSS_DELAY, LOSS_DELAY * 2, LOSS_DELAY * 4]);
        assert_eq!(waits[39], LOSS_DELAY_MAX);
        assert_eq!(lose(&mut shard, now + BACKOFF_RESET_AFTER * 2), LOSS_DELAY, "the backoff does not reset");
    }

    #[test]
    fn a_doubt_during_acquisition_applies_to_the_new_lease() {
        for doubts in [false, true] {
            let mut shard = Lifecycle::new(true);
            assert!(!shard.doubt_lease(), "there is none yet");
            assert!(begin(&mut shard, NOW));
            assert!(!(doubts && shard.doubt_lease()));
            assert_eq!(shard.acquired(|| ()), Some(Acquired { was_read_only: false, needs_check: doubts }));
            assert!(shard.doubt_lease());
        }
    }

    #[test]
    fn a_single_node_never_waits() {
        let mut shard = Lifecycle::new(false);
        shard.await_predecessor(NOW);
        assert_eq!(lose(&mut shard, NOW), Duration::ZERO);
        assert!(begin(&mut shard, NOW) && !begin(&mut shard, NOW), "one attempt at a time");
    }

    #[test]
    fn a_new_owner_waits_for_the_last_one_but_not_for_long() {
        let mut shard = Lifecycle::new(true);
        shard.await_predecessor(NOW);
        assert_eq!((shard.due(), begin(&mut shard, NOW)), (Some(NOW + PREDECESSOR_WAIT), false));
        shard.predecessor_began(NOW);
        assert_eq!(shard.due(), Some(NOW + HAND_OVER_MAX));
        shard.predecessor_finished();
        assert!(begin(&mut shard, NOW) && shard.was_handed_over());

        let mut patient = Lifecycle::new(true);
        patient.await_predecessor(NOW);
        assert!(begin(&mut patient, NOW + PREDECESSOR_WAIT));
        patient.predecessor_finished();
        assert!(!patient.was_handed_over(), "its lease may have fenced a write");
    }

    #[test]
    fn a_read_only_store_serves_reads_until_the_lease_begins_a_new_epoch() {
        let mut shard = Lifecycle::new(false);
        assert!(begin(&mut shard, NOW) && shard.admission(true) == Admission::Wait);
        assert!(shard.acquisition_failed(Some("full"), NOW));
        assert_eq!(shard.admission(true), Admission::Run);
        assert_eq!(shard.admission(false), Admission::ReadOnly(ServiceError::not_stored("full")));
        assert!(!begin(&mut shard, NOW) && begin(&mut shard, NOW + READ_ONLY_DELAY));
        assert_eq!(shard.acquired(|| ()), Some(Acquired { was_read_only: true, needs_check: false }));
        assert_eq!((shard.admission(false), shard.epoch()), (Admission::Run, 1));
    }

    #[test]
    fn a_shard_that_leaves_uses_no_new_lease() {
        let mut shard = Lifecycle::new(true);
        assert!(begin(&mut shard, NOW) && shard.leave(Exit::HandOver) && !shard.leave(Exit::Stop));
        assert_eq!((shard.acquired(|| ()), shard.admission(true)), (None, Admission::Wait));
        assert!(!begin(&mut shard, NOW) && shard.moved());
        assert_eq!(shard.admission(true), Admission::Forward);

        let mut brief = Lifecycle::<()>::new(true);
        brief.await_predecessor(NOW);
        assert!(brief.leave(Exit::HandOver) && brief.due().is_none() && !brief.moved());
    }

    #[test]
    fn a_view_that_changes_during_an_acquisition_leaves_no_deadline() {
        let mut shard = Lifecycle::new(true);
        assert!(begin(&mut shard, NOW) && !shard.begin_acquisition(NOW, || false));
        assert!(shard.acquired(|| ()).is_some());
        assert_eq!(shard.due(), None);
    }
}
