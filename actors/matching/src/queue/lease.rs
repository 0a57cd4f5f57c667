//! Recovery from queue owners that are unaware of each other.
//!
//! Membership changes reach nodes at different times. A node with a stale view may take a queue that is in use
//! elsewhere, store tasks in its backlog, and release it again. A queue that matches all its tasks synchronously writes
//! nothing, so its owner would not notice, and those tasks would wait forever.
//!
//! A partition that gets no requests is not loaded, so its backlog reaches no worker. An owner that releases a
//! partition with tasks therefore tells the next owner to load it.
//!
//! That notification is lost if the node crashes or is cut off. So the root of a polled queue probes all partitions (a
//! roll call), periodically and whenever membership changes. Each partition then loads, or checks in the store that its
//! lease is still the latest.

use std::sync::Arc;

use perdure_kernel::Timestamp;
use perdure_persistence::{StoreErrorKind, StoreResult};
use perdure_rpc::{Ask, matching::TakeQueueOver};
use perdure_runtime::Ctx;
use perdure_task_queue::Input;

use super::{QueueMsg, TaskQueue, store::ack};

/// The range id in a roll call, which refers to no lease.
const NO_LEASE: i64 = 0;

impl TaskQueue {
    /// Notifies the queue's next owner that tasks may remain in the backlog.
    pub(super) fn notify_successor(&self) {
        let Some(caller) = self.caller.clone() else { return };
        let queue = self.name.clone();
        if self.is_behind() {
            // The next owner is usually a new incarnation on this node.
            let left = TakeQueueOver { queue, range_id: self.limits.last_range_id };
            let ask = Ask::with_callback(caller, left, |_| {});
            return self.shared.matching.send_to_partition(&self.name, ask.into());
        }
        // Until the backlog is loaded, it may hold tasks from previous owners.
        let may_leave_tasks = !self.machine.is_loaded() || self.machine.backlog_count() > 0;
        if let Some(range_id) = self.limits.range_id.filter(|_| may_leave_tasks) {
            self.shared.matching.announce_release(caller, TakeQueueOver { queue, range_id });
        }
    }

    /// Whether another node has held a later lease.
    fn is_behind(&self) -> bool {
        self.limits.range_id.is_some_and(|own| own < self.limits.last_range_id)
    }

    /// Records that another node held this lease. A queue with an earlier lease has missed the tasks stored since, and
    /// restarts.
    pub(super) fn found_lease(&mut self, range_id: i64, ctx: &mut Ctx<Self>) {
        self.limits.last_range_id = self.limits.last_range_id.max(range_id);
        self.check_lease(ctx);
        if range_id == NO_LEASE {
            self.verify_lease(ctx);
        }
        // A partition that was not loaded now acquires its lease and reads its backlog.
        self.feed(Input::Tick, ctx);
    }

    /// Handles a membership change, which may have moved partitions.
    pub(super) fn cluster_changed(&mut self, ctx: &mut Ctx<Self>) {
        self.probe_at = self.probe_at.map(|_| Timestamp::EPOCH);
        if self.machine.waiting_polls() > 0 {
            self.probe_partitions(ctx.now(), ctx);
        }
    }

    /// Probes all partitions if a roll call is due. Polls trigger this instead of a timer: without polls no worker
    /// misses a task, and the queues of a deleted namespace must not be loaded again.
    pub(super) fn probe_partitions(&mut self, now: Timestamp, ctx: &mut Ctx<Self>) {
        let Some(due) = self.probe_at.as_mut().filter(|due| **due <= now) else { return };
        *due = now + self.settings.lease_check_interval;
        self.verify_lease(ctx);
        let Some(caller) = &self.caller else { return };
        for partition in 1..self.partitions.all() {
            let queue = self.name.with_partition(partition);
            let call = TakeQueueOver { queue: queue.clone(), range_id: NO_LEASE };
            self.shared.matching.send_to_partition(&queue, Ask::with_callback(caller.clone(), call, |_| {}).into());
        }
    }

    /// Checks the lease with an empty fenced delete. Unlike a read, that never returns a stale result.
    fn verify_lease(&self, ctx: &mut Ctx<Self>) {
        let Some(range_id) = self.limits.range_id.filter(|_| !self.stopping) else { return };
        let (store, key) = (Arc::clone(&self.shared.store), self.key.clone());
        ctx.spawn_io(ack(store, key, range_id, Vec::new()), move |result| QueueMsg::LeaseVerified(range_id, result));
    }

    /// Handles the result of a lease check. After any other store error, the next roll call checks again.
    pub(super) fn lease_verified(&mut self, range_id: i64, result: &StoreResult<()>, ctx: &mut Ctx<Self>) {
        if result.as_ref().is_err_and(|error| error.kind == StoreErrorKind::LeaseLost) {
            self.found_lease(range_id + 1, ctx);
        }
    }

    /// Stops the queue if a later lease is known.
    pub(super) fn check_lease(&self, ctx: &Ctx<Self>) {
        if self.is_behind() {
            tracing::info!(queue = %self.name, "the task queue reloads: another node has held its lease");
            ctx.myself().drain();
        }
    }
}
