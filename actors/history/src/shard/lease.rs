//! The shard's lease: the fence of its writes and the source of its task ids.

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

/// Rows of immediate tasks read at a time.
const IMMEDIATE_PAGE: usize = 1000;

/// Wait before the lease is asked for again after the store failed.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Who waits for the lease and has less time than this hears why there is none: otherwise he would learn nothing but
/// that his time is over.
const LAST_MOMENT: Duration = Duration::from_secs(2);

/// How long a shard that was given to this node waits for its last owner to let it go.
const PATIENCE: Duration = Duration::from_millis(500);

/// How long it waits for a last owner that has said that it is letting go. That takes it two writes.
const HAND_OVER_MAX: Duration = Duration::from_secs(8);

/// Wait before a lease is taken back that another node has taken; it doubles with every further loss.
const LOSS_DELAY: Duration = Duration::from_millis(250);

/// Longest such wait.
const LOSS_DELAY_MAX: Duration = Duration::from_secs(30);

/// A lease held for so long was not fought over: the next loss is a first one.
const PEACE: Duration = Duration::from_secs(60);

/// When the lease may be taken.
///
/// Nodes whose views differ may both believe that a shard is theirs. Each takes the lease back after a wait that
/// grows, so that they do not fight for as long as that lasts.
pub(super) struct Claim {
    /// Whether other nodes may take it too.
    shared: bool,
    /// Whether this node has just had it.
    restarted: bool,
    /// Not before this; `None`: at once.
    at: Option<Timestamp>,
    predecessor: Predecessor,
    taking: bool,
    /// Whether another node may have taken it since the store was asked.
    lease_check_due: bool,
    /// Whether the last one went to another node, and no other has come yet.
    lost: bool,
    losses: u32,
    last_loss: Timestamp,
}

/// What is known of the node that had the shard before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Predecessor {
    /// It may still be writing what it has decided.
    Awaited,
    /// It has said that everything is stored.
    Finished,
    /// It was not waited for, or not any longer.
    Unknown,
}

impl Claim {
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

    /// Gives the last owner time to let go.
    pub(super) fn wait_for_predecessor(&mut self, now: Timestamp) {
        self.at = (self.shared && !self.restarted).then(|| now + PATIENCE);
        if self.at.is_some() {
            self.predecessor = Predecessor::Awaited;
        }
    }

    /// The last owner is alive, and letting go.
    pub(super) fn wait_longer(&mut self, now: Timestamp) {
        if self.awaits_predecessor() {
            self.at = Some(now + HAND_OVER_MAX);
        }
    }

    /// The last owner has let go.
    pub(super) fn hurry(&mut self) {
        self.at = None;
        if self.predecessor == Predecessor::Awaited {
            self.predecessor = Predecessor::Finished;
        }
    }

    /// Whether the last owner may still be at work, and this one has never asked for the lease.
    pub(super) fn awaits_predecessor(&self) -> bool {
        self.predecessor == Predecessor::Awaited
    }

    /// Whether the last owner has answered everybody whose change it stored.
    pub(super) fn was_handed_over(&self) -> bool {
        self.predecessor == Predecessor::Finished
    }

    /// The shard starts anew: it is its own predecessor, and answers may have been lost.
    pub(super) fn forget_predecessor(&mut self) {
        self.predecessor = Predecessor::Unknown;
    }

    /// It is not to be taken before this.
    pub(super) fn wait_until(&mut self, at: Timestamp) {
        self.at = Some(at);
    }

    /// Another node has taken the lease.
    pub(super) fn lose(&mut self, now: Timestamp) {
        if !self.shared {
            return;
        }
        if now.since(self.last_loss) > PEACE {
            self.losses = 0;
        }
        let delay = LOSS_DELAY.saturating_mul(1_u32.checked_shl(self.losses).unwrap_or(u32::MAX)).min(LOSS_DELAY_MAX);
        self.losses = (self.losses + 1).min(u32::BITS);
        self.last_loss = now + delay;
        self.at = Some(now + delay);
        self.lost = true;
    }

    /// Whether the lease went to another node, and is not back.
    pub(super) fn is_lost(&self) -> bool {
        self.lost
    }

    /// Whether other nodes may take it too.
    pub(super) fn is_shared(&self) -> bool {
        self.shared
    }

    /// Whether the store is being asked.
    pub(super) fn is_taking(&self) -> bool {
        self.taking
    }

    /// Another node may have it. What the store says of a lease that is being taken may be outdated when it arrives.
    fn request_lease_check(&mut self) {
        self.lease_check_due = self.taking;
    }

    /// Whether the lease that has just arrived is in doubt.
    fn take_lease_check(&mut self) -> bool {
        std::mem::take(&mut self.lease_check_due)
    }

    /// When it may be taken, where that is later.
    pub(super) fn due(&self) -> Option<Timestamp> {
        self.at.filter(|_| !self.taking)
    }

    /// Begins to take it, if that may be done.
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
    /// Finds out whether the lease is still here. Another node may have had the shard meanwhile. Until the next write
    /// nothing would tell, and what was begun there would never be woken here.
    pub(super) fn check_lease(&mut self, ctx: &mut Ctx<Self>) {
        if self.claim.shared && self.ownership == Ownership::Owned {
            self.claim.request_lease_check();
            self.batcher.request_lease_check();
            self.flush(ctx);
        }
    }

    /// Takes the lease, if there is none and it may be taken.
    pub(super) fn claim_lease(&mut self, ctx: &mut Ctx<Self>) {
        if self.batcher.is_open() || self.ownership != Ownership::Owned {
            return;
        }
        if !self.belongs_here() {
            // Whoever keeps the shards of this node lets it go as soon as he has seen the view.
            self.claim.at = Some(ctx.now() + PATIENCE);
        } else if self.claim.begin(ctx.now()) {
            self.acquire_lease(ctx);
        }
    }

    /// Asks the store for the lease and for what is pending.
    fn acquire_lease(&self, ctx: &mut Ctx<Self>) {
        let (store, id, owner) = (self.parts.store.clone(), self.parts.id, self.parts.settings.owner.clone());
        let first_page = PAGE;
        let starts = std::sync::Arc::clone(&self.parts.starts);
        ctx.spawn_io(
            async move {
                // Never closed.
                let _turn = starts.acquire().await;
                let taken = take(&store, id, &owner, first_page).await;
                // One that takes no writes is asked again later, and holds up no other shard meanwhile.
                if taken.as_ref().is_err_and(|error| error.kind != StoreErrorKind::ReadOnly) {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                taken
            },
            |result| ShardMsg::LeaseTaken(result.map(Box::new)),
        );
    }

    /// Refuses those who cannot wait for another try.
    fn refuse_at_last(&mut self, error: &StoreError, now: Timestamp) {
        let late = |job: &Job| job.deadline().is_some_and(|deadline| deadline <= now + LAST_MOMENT);
        for (to, job) in std::mem::take(&mut self.waiting) {
            if late(&job) { job.refuse(unreadable(error)) } else { self.waiting.push_back((to, job)) }
        }
    }

    /// The lease is here: what was pending goes on, what waited begins.
    pub(super) fn lease_taken(&mut self, taken: Result<Box<TakenLease>, StoreError>, ctx: &mut Ctx<Self>) {
        self.claim.end(taken.is_ok());
        let taken = match taken {
            Ok(taken) => taken,
            Err(error) => {
                self.parts.outage.fails(self.parts.id, &error, ctx.now());
                if error.kind == StoreErrorKind::ReadOnly && self.ownership == Ownership::Owned {
                    self.go_without_writes(error.message, ctx);
                } else {
                    self.refuse_at_last(&error, ctx.now());
                }
                return self.claim_lease(ctx);
            }
        };
        self.parts.outage.works(self.parts.id);
        if self.ownership == Ownership::Moving {
            // Its tasks are for the new owner, who fences this lease by taking its own.
            return;
        }
        tracing::debug!(shard = %self.parts.id, range_id = taken.lease.range_id, "shard taken");
        self.write_again();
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

    /// Loses the lease as soon as it is taken, and gives the wait before the next try.
    fn lose(claim: &mut Claim, now: Timestamp) -> Duration {
        assert!(claim.begin(now));
        claim.end(true);
        claim.lose(now);
        claim.due().map_or(Duration::ZERO, |at| at.since(now))
    }

    #[test]
    fn a_lease_that_is_fought_over_is_taken_back_ever_later() {
        let (mut claim, mut now, mut waits) = (Claim::new(true, false), NOW, Vec::new());
        for _ in 0..40 {
            let wait = lose(&mut claim, now);
            assert!(claim.is_lost() && !claim.begin(now + wait - Duration::from_nanos(1)));
            waits.push(wait);
            now = now + wait;
        }
        assert_eq!(waits[..3], [LOSS_DELAY, LOSS_DELAY * 2, LOSS_DELAY * 4]);
        assert_eq!(waits[39], LOSS_DELAY_MAX);
        assert_eq!(lose(&mut claim, now + PEACE * 2), LOSS_DELAY, "after a time of peace it is a first loss");
    }

    #[test]
    fn a_doubt_that_comes_while_the_lease_is_taken_is_about_the_one_that_arrives() {
        let mut claim = Claim::new(true, false);
        claim.request_lease_check();
        assert!(!claim.take_lease_check(), "there is none yet");
        assert!(claim.begin(NOW));
        claim.request_lease_check();
        claim.end(true);
        assert!(claim.take_lease_check() && !claim.take_lease_check());
    }

    #[test]
    fn who_is_alone_never_waits() {
        let mut claim = Claim::new(false, false);
        claim.wait_for_predecessor(NOW);
        assert_eq!(claim.due(), None);
        assert_eq!(lose(&mut claim, NOW), Duration::ZERO);
        assert!(claim.begin(NOW) && !claim.begin(NOW), "one try at a time");
    }

    #[test]
    fn a_new_owner_waits_for_the_last_one_but_not_for_long() {
        let mut claim = Claim::new(true, false);
        claim.wait_for_predecessor(NOW);
        assert_eq!((claim.due(), claim.begin(NOW)), (Some(NOW + PATIENCE), false));
        claim.hurry();
        assert!(claim.begin(NOW) && claim.was_handed_over());
        let mut patient = Claim::new(true, false);
        patient.wait_for_predecessor(NOW);
        assert!(patient.awaits_predecessor() && patient.begin(NOW + PATIENCE));
        patient.hurry();
        assert!(!patient.awaits_predecessor() && !patient.was_handed_over(), "its lease may have fenced a write");
        let mut restarted = Claim::new(true, true);
        restarted.wait_for_predecessor(NOW);
        assert!(restarted.begin(NOW), "it had the shard itself");
    }
}
