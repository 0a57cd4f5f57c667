//! Hands a shard over to the node that now owns it.
//!
//! Pending decisions are committed first. Requests that still wait (in a job queue, for events, for an update or for
//! the lease) are forwarded to the new owner, transparently to their callers. The new owner loads stored tasks and
//! timers itself.

use perdure_execution::{Env, workflow::calls::hand_over};
use perdure_kernel::{BusinessKey, ServiceResult, Timestamp};
use perdure_rpc::{Address, Ask, Assignment, Caller, HistoryCall, routes::shard_place};
use perdure_runtime::{Ctx, Permit, Reply};

use super::{
    Shard, WAITING_FOR_LEASE_MAX,
    memory::{
        executions::Executions,
        job::{Job, Selector},
    },
};

/// A shard's ownership state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ownership {
    /// The shard stays on this node.
    Owned,
    /// The system is stopping. Waiting callers get a retryable error.
    Stopping,
    /// The shard is moving to another node. Pending decisions are being written, and no new work starts.
    Moving,
    /// The shard has moved. Only responses in flight remain.
    Moved,
}

/// A copy of a request, kept while its commit is in flight if another node can take the lease. If that happens, nothing
/// was written and the request is retried.
pub(super) struct SavedRequest<Q> {
    to: Address,
    caller: Caller,
    request: Q,
}

impl Shard {
    /// Whether the shard belongs to this node.
    pub(super) fn belongs_here(&self) -> bool {
        let place = |view: &_| shard_place(view, self.parts.id);
        self.parts
            .peer_client
            .as_ref()
            .is_none_or(|peer_client| place(&peer_client.views().current()) == Assignment::Here)
    }

    /// Whether incoming calls must be forwarded to another node.
    pub(super) fn has_moved(&self) -> bool {
        self.ownership == Ownership::Moved
    }

    /// Starts the handover to another node.
    pub(super) fn release(&mut self) {
        if self.ownership == Ownership::Owned {
            tracing::debug!(shard = %self.parts.id, "shard moves to another node");
            self.ownership = Ownership::Moving;
            if self.batcher.is_open() {
                self.parts.history.announce_hand_over(self.parts.id);
            }
            self.deliveries.stop();
            self.batcher.visibility.stop();
        }
    }

    /// Completes the handover once all decisions are stored. Returns true if the actor can stop.
    pub(super) fn hand_over(&mut self, ctx: &mut Ctx<Self>) -> bool {
        if self.ownership == Ownership::Moving {
            let stored = self.store_started_tasks(ctx);
            // A lease acquisition that completes late would take the shard from its new owner.
            if !stored || self.claim.is_taking() || !self.batcher.is_settled() || self.write_acks(ctx) {
                return false;
            }
            self.ownership = Ownership::Moved;
            self.held_responses.close();
            self.serving = None;
            self.parts.outage.may_start_work(self.parts.id);
            for (to, job) in self.take_waiting_jobs() {
                self.forward_job(to, job);
            }
            for (to, job) in std::mem::take(&mut self.waiting) {
                self.forward_job(to, job);
            }
            self.cache = self.cache.emptied();
            self.batcher = self.batcher.emptied();
            // A node that only briefly considered the shard its own must not announce a handover for the real owner.
            if !self.claim.awaits_predecessor() {
                self.parts.history.announce_release(self.parts.id);
            }
        }
        ctx.io_in_flight() == 0
    }

    /// Writes the workflow task starts that are in memory only, because their workers will respond to the next owner.
    /// Returns true if none remain. Starts of busy ids remain until the store has responded.
    pub(super) fn store_started_tasks(&mut self, ctx: &mut Ctx<Self>) -> bool {
        if self.batcher.is_open() && self.batcher.is_settled() {
            self.store_speculative_tasks(ctx);
        }
        self.flush_lazy(Timestamp::MAX, ctx);
        !self.batcher.is_open() || self.cache.flush_due().is_none()
    }

    fn store_speculative_tasks(&mut self, ctx: &Ctx<Self>) {
        let needed = |executions: &Executions| executions.runs.iter().position(|run| hand_over::is_needed(&run.state));
        let idle = self.memory.iter().filter(|(_, executions)| !executions.is_busy());
        let found: Vec<_> = idle.filter_map(|(key, executions)| Some((key.clone(), needed(executions)?))).collect();
        for (key, index) in found {
            let Some(namespace) = self.parts.namespaces.by_id(&key.namespace_id) else { continue };
            let Some(mut executions) = self.memory.remove(&key) else { continue };
            let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
            let transition = hand_over::decide(&executions.runs[index].state, &mut env);
            self.commit(&key, &mut executions, index, transition, Box::new(|_, _, _| {}), ctx);
            self.memory.insert(key, executions);
        }
    }

    /// Removes and returns all requests that wait in a job queue, for events or for an update. Afterwards no execution
    /// is in memory.
    pub(super) fn take_waiting_jobs(&mut self) -> Vec<(Address, Job)> {
        let mut asked = Vec::new();
        for (key, mut executions) in self.memory.drain().collect::<Vec<_>>() {
            let mut take = |run_id, job| asked.push((Address { key: BusinessKey::clone(&key), run_id }, job));
            for run in &mut executions.runs {
                for ask in self.watchers.take_all(run) {
                    take(run.run_id.clone(), Job::Call(ask));
                }
                for query in std::mem::take(&mut run.queries) {
                    take(query.asked.into_run_id(), Job::Call(HistoryCall::Query(query.ask)));
                }
            }
            for (run_id, ask) in self.waits.take_all(&mut executions) {
                take(run_id, Job::Call(HistoryCall::Act(ask)));
            }
            for (selector, job) in executions.waiting {
                take(selector.into_run_id(), job);
            }
        }
        for (key, update) in self.update_waiters.drain() {
            if let Some((selector, call)) = update.again() {
                asked.push((Address { key, run_id: selector.into_run_id() }, Job::Call(call)));
            }
        }
        asked
    }

    /// Forwards a job's request to the new owner.
    pub(super) fn forward_job(&self, to: Address, job: Job) {
        if let Some(call) = job.into_call() {
            self.parts.history.send(to, call);
        }
    }

    /// Saves a request so that it can be retried if the lease is lost.
    pub(super) fn saved_request<Q: Clone>(
        &self,
        key: &BusinessKey,
        asked: &Selector,
        caller: &Caller,
        request: &Q,
    ) -> Option<SavedRequest<Q>> {
        self.parts.peer_client.as_ref()?;
        let to = Address { key: key.clone(), run_id: asked.clone().into_run_id() };
        Some(SavedRequest { to, caller: caller.clone(), request: request.clone() })
    }

    /// Responds to a request whose commit has ended, or retries it.
    pub(super) fn respond_after_commit<Q, R>(
        &mut self,
        saved_request: Option<SavedRequest<Q>>,
        reply: Reply<ServiceResult<R>>,
        permit: Option<Permit>,
        result: ServiceResult<R>,
    ) where
        HistoryCall: From<Ask<Q, R>>,
    {
        match (result, saved_request) {
            (Err(_), Some(SavedRequest { to, caller, request }))
                if self.claim.is_lost() && self.waiting.len() < WAITING_FOR_LEASE_MAX =>
            {
                let ask = Ask { caller, request, reply, permit };
                self.waiting.push_back((to, Job::Call(ask.into())));
            }
            (result, _) => reply.send(result),
        }
    }
}
