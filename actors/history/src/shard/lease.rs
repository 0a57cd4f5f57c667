//! Acquires the shard's lease, which fences its writes and allocates its task ids.

use std::time::Duration;

use perdure_kernel::{
    Timestamp,
    invariants::{Invariant, InvariantViolation},
};
use perdure_persistence::{SharedStore, StoreError, StoreErrorKind};
use perdure_proto::records;
use perdure_rpc::{Assignment, PeerClient, routes::shard_place};
use perdure_runtime::Ctx;
use prost::Message;

use super::{
    Shard,
    archetypes::Waits,
    batcher::timers::PAGE,
    calls::watch::Watchers,
    immediate::{BatchTasks, Deliveries},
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

impl Shard {
    /// Checks that the lease is still held. Another node may have owned the shard meanwhile. Without the check this
    /// would go unnoticed until the next write, and runs started there would never be woken here.
    pub(super) fn check_lease(&mut self, ctx: &mut Ctx<Self>) {
        if self.lifecycle.doubt_lease() {
            self.batcher.request_lease_check();
            self.flush(ctx);
        }
    }

    /// Reloads the shard after it lost its lease or its store stopped responding. The shard drops its in-memory state
    /// and acquires a new lease, which fences any write still in flight.
    pub(super) fn reload(&mut self, reason: &str, ctx: &mut Ctx<Self>) {
        tracing::debug!(shard = %self.parts.id, reason, "shard reloads");
        self.lifecycle.reload();
        self.cache = self.cache.emptied();
        self.batcher = self.batcher.emptied();
        self.deliveries.stop();
        self.deliveries = Deliveries::default();
        self.batch_tasks = BatchTasks::default();
        for (to, job) in self.update_waiters.take_for_retry(ctx.now()) {
            self.accept(to, job, ctx);
        }
        // Reads do not depend on the lost state, so they keep waiting for the lease. A caller whose change was queued
        // behind the failed one decides for itself whether to retry.
        for (to, job) in self.take_waiting_jobs(ctx.now()).into_iter().filter(|(_, job)| job.only_reads()) {
            self.accept(to, job, ctx);
        }
        self.watchers = Watchers::default();
        self.waits = Waits::default();
        self.claim_lease(ctx);
    }

    /// Acquires the lease if it is not held and acquisition is allowed.
    pub(super) fn claim_lease(&mut self, ctx: &mut Ctx<Self>) {
        let is_here = |peers: &PeerClient| shard_place(&peers.views().current(), self.parts.id) == Assignment::Here;
        if self.lifecycle.begin_acquisition(ctx.now(), || self.parts.peer_client.as_ref().is_none_or(is_here)) {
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
        let taken = match taken {
            Ok(taken) => taken,
            Err(error) => {
                self.parts.outage.fails(self.parts.id, &error, ctx.now());
                let read_only_reason = (error.kind == StoreErrorKind::ReadOnly).then_some(&*error.message);
                if self.lifecycle.acquisition_failed(read_only_reason, ctx.now()) {
                    for (to, job) in std::mem::take(&mut self.waiting) {
                        self.accept(to, job, ctx);
                    }
                } else {
                    self.reject_near_deadline(&error, ctx.now());
                }
                return self.claim_lease(ctx);
            }
        };
        self.parts.outage.may_start_work(self.parts.id);
        let Some(acquired) = self.lifecycle.acquired(|| self.parts.leases.serve(self.parts.id)) else { return };
        tracing::debug!(shard = %self.parts.id, range_id = taken.lease.range_id, "shard lease acquired");
        if acquired.was_read_only {
            let jobs = self.take_waiting_jobs(ctx.now());
            self.waiting.extend(jobs);
            self.cache = self.cache.emptied();
        }
        self.batcher.open(&taken.lease);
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
        if acquired.needs_check {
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
