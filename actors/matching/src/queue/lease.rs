//! Owners that do not know of each other.
//!
//! Nodes learn one after the other who is in the cluster. One that does not know yet may take a queue that is in use
//! elsewhere, store tasks in its backlog, and leave it again. A queue that finds workers for all its tasks writes nothing,
//! so its owner would not notice, and those tasks would wait for ever.
//!
//! A partition that nobody asks anything is not in memory, and its backlog reaches no worker: whoever leaves one with tasks
//! has its next owner load it.
//!
//! Such word is lost with a node that dies or is cut off. So the root of a queue that is polled calls the roll, now and then and
//! whenever the cluster changes: each partition comes to memory, or asks the store whether its lease is still the last one.

use std::sync::Arc;

use perdure_kernel::Timestamp;
use perdure_persistence::{StoreErrorKind, StoreResult};
use perdure_rpc::{Ask, matching::TakeQueueOver};
use perdure_runtime::Ctx;
use perdure_task_queue::Input;

use super::{Msg, TaskQueue, store::ack};

/// The range id of a roll call, which knows of no lease.
const NO_LEASE: i64 = 0;

impl TaskQueue {
    /// Tells whoever has the queue from now on what is left there.
    pub(super) fn tell_successor(&self) {
        let Some(caller) = self.caller.clone() else { return };
        let queue = self.name.clone();
        if self.is_behind() {
            // Mostly this node, with a fresh queue.
            let left = TakeQueueOver { queue, range_id: self.limits.last_range_id };
            let ask = Ask::with_callback(caller, left, |_| {});
            return self.shared.matching.send_to_partition(&self.name, ask.into());
        }
        // Until the backlog has been looked through there may be tasks of earlier owners.
        let may_leave_tasks = !self.machine.is_loaded() || self.machine.backlog_count() > 0;
        if let Some(range_id) = self.limits.range_id.filter(|_| may_leave_tasks) {
            self.shared.matching.pass_on(caller, TakeQueueOver { queue, range_id });
        }
    }

    /// Whether another node has had a later lease.
    fn is_behind(&self) -> bool {
        self.limits.range_id.is_some_and(|own| own < self.limits.last_range_id)
    }

    /// Another node had this lease. A queue that took its own before knows nothing of what was stored since, and
    /// begins anew.
    pub(super) fn found_lease(&mut self, range_id: i64, ctx: &mut Ctx<Self>) {
        self.limits.last_range_id = self.limits.last_range_id.max(range_id);
        self.check_lease(ctx);
        if range_id == NO_LEASE {
            self.verify_lease(ctx);
        }
        // One that was not in memory takes its lease now, and reads its backlog.
        self.feed(Input::Tick, ctx);
    }

    /// Nodes have come or gone, and partitions with them.
    pub(super) fn cluster_changed(&mut self, ctx: &mut Ctx<Self>) {
        self.roll_call_at = self.roll_call_at.map(|_| Timestamp::EPOCH);
        if self.machine.waiting_polls() > 0 {
            self.call_roll(ctx.now(), ctx);
        }
    }

    /// Calls the roll, if that is due. Polls bring it about, not a timer: without them nobody misses a task, and the queues of
    /// a namespace that was deleted must not come back.
    pub(super) fn call_roll(&mut self, now: Timestamp, ctx: &mut Ctx<Self>) {
        let Some(due) = self.roll_call_at.as_mut().filter(|due| **due <= now) else { return };
        *due = now + self.settings.lease_check_interval;
        self.verify_lease(ctx);
        let Some(caller) = &self.caller else { return };
        for partition in 1..self.partitions.all() {
            let queue = self.name.with_partition(partition);
            let call = TakeQueueOver { queue: queue.clone(), range_id: NO_LEASE };
            self.shared.matching.send_to_partition(&queue, Ask::with_callback(caller.clone(), call, |_| {}).into());
        }
    }

    /// Deletes nothing, under the lease: unlike a read, that is never answered from the past.
    fn verify_lease(&self, ctx: &mut Ctx<Self>) {
        let Some(range_id) = self.limits.range_id.filter(|_| !self.stopping) else { return };
        let (store, key) = (Arc::clone(&self.shared.store), self.key.clone());
        ctx.spawn_io(ack(store, key, range_id, Vec::new()), move |result| Msg::LeaseVerified(range_id, result));
    }

    /// A store that does not say is asked again at the next roll call.
    pub(super) fn lease_verified(&mut self, range_id: i64, result: &StoreResult<()>, ctx: &mut Ctx<Self>) {
        if result.as_ref().is_err_and(|error| error.kind == StoreErrorKind::LeaseLost) {
            self.found_lease(range_id + 1, ctx);
        }
    }

    /// Ends a queue whose lease is not the last one that is known.
    pub(super) fn check_lease(&self, ctx: &Ctx<Self>) {
        if self.is_behind() {
            tracing::info!(queue = %self.name, "the task queue begins anew: another node has had it");
            ctx.myself().drain();
        }
    }
}
