//! Acquires the shard's lease, which fences its writes and allocates its task ids.

use std::time::Duration;

use perdure_kernel::{
    Timestamp,
    invariants::{Invariant, InvariantViolation},
};
use perdure_persistence::{SharedStore, StoreError, StoreErrorKind};
use perdure_proto::records;
use perdure_runtime::Ctx;
use prost::Message;

use super::{
    Shard,
    batcher::timers::PAGE,
    handover::Ownership,
    load::unreadable,
    memory::job::Job,
    message::{ShardMsg, TakenLease},
};

/// Immediate task rows per read.
const IMMEDIATE_PAGE: usize = 1000;

/// Delay before lease acquisition is retried after a store error.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A caller that waits for the lease with less time left than this gets the store's error. Otherwise it would see only
/// a timeout.
const DEADLINE_MARGIN: Duration = Duration::from_secs(2);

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

/// Decides when the lease may be acquired.
///
/// Nodes with different membership views may both consider a shard their own. Each reacquires the lease with
/// exponential backoff, which limits contention until the views converge.
pub(super) struct LeaseClaim {
    /// Whether other nodes can acquire the lease too.
    shared: bool,
    /// Whether the shard was restarted on this node.
    restarted: bool,
    /// The earliest time to acquire the lease; `None` means immediately.
    at: Option<Timestamp>,
    predecessor: Predecessor,
    taking: bool,
    /// Whether another node may have taken the lease since the acquisition started.
    lease_check_due: bool,
    /// Whether another node took the last lease and it has not been reacquired.
    lost: bool,
    losses: u32,
    last_loss: Timestamp,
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

impl LeaseClaim {
    pub(super) fn new(shared: bool, restarted: bool) -> Self {
        Self {
            shared,
            restarted,
            at: None,
            predecessor: Predecessor::Unknown,
            taking: false,
            lease_check_due: false,
            lost: false,
            losses: 0,
            last_loss: Timestamp::EPOCH,
        }
    }

    /// Gives the previous owner time to release the shard.
    pub(super) fn wait_for_predecessor(&mut self, now: Timestamp) {
        self.at = (self.shared && !self.restarted).then(|| now + PREDECESSOR_WAIT);
        if self.at.is_some() {
            self.predecessor = Predecessor::Awaited;
        }
    }

    /// Extends the wait, because the previous owner is alive and handing over.
    pub(super) fn wait_longer(&mut self, now: Timestamp) {
        if self.awaits_predecessor() {
            self.at = Some(now + HAND_OVER_MAX);
        }
    }

    /// Ends the wait, because the previous owner has released the shard.
    pub(super) fn end_wait(&mut self) {
        self.at = None;
        if self.predecessor == Predecessor::Awaited {
            self.predecessor = Predecessor::Finished;
        }
    }

    /// Whether the previous owner may still be active and this node has never requested the lease.
    pub(super) fn awaits_predecessor(&self) -> bool {
        self.predecessor == Predecessor::Awaited
    }

    /// Whether the previous owner responded to every caller whose change it stored.
    pub(super) fn was_handed_over(&self) -> bool {
        self.predecessor == Predecessor::Finished
    }

    /// Called on a reload: the shard is then its own predecessor, and responses may have been lost.
    pub(super) fn forget_predecessor(&mut self) {
        self.predecessor = Predecessor::Unknown;
    }

    /// Delays acquisition until `at`.
    pub(super) fn wait_until(&mut self, at: Timestamp) {
        self.at = Some(at);
    }

    /// Records that another node has taken the lease.
    pub(super) fn lose(&mut self, now: Timestamp) {
        if !self.shared {
            return;
        }
        if now.since(self.last_loss) > BACKOFF_RESET_AFTER {
            self.losses = 0;
        }
        let delay = LOSS_DELAY.saturating_mul(1_u32.checked_shl(self.losses).unwrap_or(u32::MAX)).min(LOSS_DELAY_MAX);
        self.losses = (self.losses + 1).min(u32::BITS);
        self.last_loss = now + delay;
        self.at = Some(now + delay);
        self.lost = true;
    }

    /// Whether another node took the lease and it has not been reacquired.
    pub(super) fn is_lost(&self) -> bool {
        self.lost
    }

    /// Whether other nodes can acquire the lease too.
    pub(super) fn is_shared(&self) -> bool {
        self.shared
    }

    /// Whether an acquisition is in flight.
    pub(super) fn is_taking(&self) -> bool {
        self.taking
    }

    /// Requests a lease check after the acquisition in flight, whose result may be stale when it arrives.
    fn request_lease_check(&mut self) {
        self.lease_check_due = self.taking;
    }

    /// Whether the lease that was just acquired needs a check.
    fn take_lease_check(&mut self) -> bool {
        std::mem::take(&mut self.lease_check_due)
    }

    /// When the lease may be acquired, if acquisition is delayed.
    pub(super) fn due(&self) -> Option<Timestamp> {
        self.at.filter(|_| !self.taking)
    }

    /// Starts an acquisition if one is allowed now.
    fn begin(&mut self, now: Timestamp) -> bool {
        let begins = !self.taking && self.at.is_none_or(|at| at <= now);
        if begins {
            self.at = None;
            self.taking = true;
            self.lease_check_due = false;
            if self.awaits_predecessor() {
                self.forget_predecessor();
            }
        }
        begins
    }

    fn end(&mut self, taken: bool) {
        self.taking = false;
        self.lost &= !taken;
    }
}

impl Shard {
    /// Checks that the lease is still held. Another node may have owned the shard meanwhile. Without the check this
    /// would go unnoticed until the next write, and runs started there would never be woken here.
    pub(super) fn check_lease(&mut self, ctx: &mut Ctx<Self>) {
        if self.claim.shared && self.ownership == Ownership::Owned {
            self.claim.request_lease_check();
            self.batcher.request_lease_check();
            self.flush(ctx);
        }
    }

    /// Acquires the lease if it is not held and acquisition is allowed.
    pub(super) fn claim_lease(&mut self, ctx: &mut Ctx<Self>) {
        if self.batcher.is_open() || self.ownership != Ownership::Owned {
            return;
        }
        if !self.belongs_here() {
            // The shard controller releases this shard as soon as it sees the view.
            self.claim.at = Some(ctx.now() + PREDECESSOR_WAIT);
        } else if self.claim.begin(ctx.now()) {
            self.acquire_lease(ctx);
        }
    }

    /// Acquires the lease and loads the pending tasks and timers.
    fn acquire_lease(&self, ctx: &mut Ctx<Self>) {
        let (store, id, owner) = (self.parts.store.clone(), self.parts.id, self.parts.settings.owner.clone());
        let first_page = PAGE;
        let starts = std::sync::Arc::clone(&self.parts.starts);
        ctx.spawn_io(
            async move {
                // The semaphore is never closed.
                let _turn = starts.acquire().await;
                let taken = take(&store, id, &owner, first_page).await;
                // A read-only store is retried later, so that this shard does not block others meanwhile.
                if taken.as_ref().is_err_and(|error| error.kind != StoreErrorKind::ReadOnly) {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                taken
            },
            |result| ShardMsg::LeaseTaken(result.map(Box::new)),
        );
    }

    /// Rejects the requests whose deadline is too close for another attempt.
    fn reject_near_deadline(&mut self, error: &StoreError, now: Timestamp) {
        let late = |job: &Job| job.deadline().is_some_and(|deadline| deadline <= now + DEADLINE_MARGIN);
        for (to, job) in std::mem::take(&mut self.waiting) {
            if late(&job) { job.refuse(unreadable(error)) } else { self.waiting.push_back((to, job)) }
        }
    }

    /// Handles the result of an acquisition. On success, pending tasks resume and waiting requests start.
    pub(super) fn lease_taken(&mut self, taken: Result<Box<TakenLease>, StoreError>, ctx: &mut Ctx<Self>) {
        self.claim.end(taken.is_ok());
        let taken = match taken {
            Ok(taken) => taken,
            Err(error) => {
                self.parts.outage.fails(self.parts.id, &error, ctx.now());
                if error.kind == StoreErrorKind::ReadOnly && self.ownership == Ownership::Owned {
                    self.enter_read_only(error.message, ctx);
                } else {
                    self.reject_near_deadline(&error, ctx.now());
                }
                return self.claim_lease(ctx);
            }
        };
        self.parts.outage.may_start_work(self.parts.id);
        if self.ownership == Ownership::Moving {
            // The tasks are left to the new owner, which fences this lease by acquiring its own.
            return;
        }
        tracing::debug!(shard = %self.parts.id, range_id = taken.lease.range_id, "shard lease acquired");
        self.leave_read_only();
        self.batcher.open(&taken.lease);
        self.serving = Some(self.parts.leases.serve(self.parts.id));
        self.batcher.timers.resume(taken.timers, PAGE);
        for row in taken.immediate {
            match records::ImmediateTasks::decode(row.tasks) {
                Ok(row) => self.batcher.immediate.resume(row.tasks),
                Err(error) => ctx.system().report_violation(InvariantViolation {
                    invariant: Invariant::StoredStateAgrees,
                    about: format!("shard {}", self.parts.id),
                    found: format!("the row of its tasks from {} on cannot be read: {error}", row.first_id),
                }),
            }
        }
        if self.claim.take_lease_check() {
            self.batcher.request_lease_check();
            self.flush(ctx);
        }
        self.begin_resumed(ctx);
        for (to, job) in std::mem::take(&mut self.waiting) {
            self.submit(to, job, ctx);
        }
    }
}

async fn take(
    store: &SharedStore,
    id: perdure_kernel::ShardId,
    owner: &str,
    timers_page: usize,
) -> Result<TakenLease, StoreError> {
    let lease = store.acquire_shard(id, owner).await?;
    let mut immediate = Vec::new();
    let mut from = lease.immediate_ack;
    loop {
        let page = store.read_immediate(id, from, IMMEDIATE_PAGE).await?;
        let full = page.len() == IMMEDIATE_PAGE;
        if let Some(last) = page.last() {
            from = last.last_id + 1;
        }
        immediate.extend(page);
        if !full {
            break;
        }
    }
    let timers = store.read_timers(id, (Timestamp::EPOCH, 0), Timestamp::MAX, timers_page).await?;
    Ok(TakenLease { lease, immediate, timers })
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::from_nanos(1_000_000_000_000_000_000);

    /// Loses the lease as soon as it is acquired, and returns the backoff before the next attempt.
    fn lose(claim: &mut LeaseClaim, now: Timestamp) -> Duration {
        assert!(claim.begin(now));
        claim.end(true);
        claim.lose(now);
        claim.due().map_or(Duration::ZERO, |at| at.since(now))
    }

    #[test]
    fn a_contended_lease_is_reacquired_with_backoff() {
        let (mut claim, mut now, mut waits) = (LeaseClaim::new(true, false), NOW, Vec::new());
        for _ in 0..40 {
            let wait = lose(&mut claim, now);
            assert!(claim.is_lost() && !claim.begin(now + wait - Duration::from_nanos(1)));
            waits.push(wait);
            now = now + wait;
        }
        assert_eq!(waits[..3], [LOSS_DELAY, LOSS_DELAY * 2, LOSS_DELAY * 4]);
        assert_eq!(waits[39], LOSS_DELAY_MAX);
        assert_eq!(
            lose(&mut claim, now + BACKOFF_RESET_AFTER * 2),
            LOSS_DELAY,
            "the backoff resets after an uncontended period"
        );
    }

    #[test]
    fn a_check_requested_during_acquisition_applies_to_the_new_lease() {
        let mut claim = LeaseClaim::new(true, false);
        claim.request_lease_check();
        assert!(!claim.take_lease_check(), "there is none yet");
        assert!(claim.begin(NOW));
        claim.request_lease_check();
        claim.end(true);
        assert!(claim.take_lease_check() && !claim.take_lease_check());
    }

    #[test]
    fn a_single_node_never_waits() {
        let mut claim = LeaseClaim::new(false, false);
        claim.wait_for_predecessor(NOW);
        assert_eq!(claim.due(), None);
        assert_eq!(lose(&mut claim, NOW), Duration::ZERO);
        assert!(claim.begin(NOW) && !claim.begin(NOW), "one attempt at a time");
    }

    #[test]
    fn a_new_owner_waits_for_the_last_one_but_not_for_long() {
        let mut claim = LeaseClaim::new(true, false);
        claim.wait_for_predecessor(NOW);
        assert_eq!((claim.due(), claim.begin(NOW)), (Some(NOW + PREDECESSOR_WAIT), false));
        claim.end_wait();
        assert!(claim.begin(NOW) && claim.was_handed_over());
        let mut patient = LeaseClaim::new(true, false);
        patient.wait_for_predecessor(NOW);
        assert!(patient.awaits_predecessor() && patient.begin(NOW + PREDECESSOR_WAIT));
        patient.end_wait();
        assert!(!patient.awaits_predecessor() && !patient.was_handed_over(), "its lease may have fenced a write");
        let mut restarted = LeaseClaim::new(true, true);
        restarted.wait_for_predecessor(NOW);
        assert!(restarted.begin(NOW), "it had the shard itself");
    }
}
