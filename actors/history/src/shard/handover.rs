//! Letting a shard go that another node owns from now on.
//!
//! What was decided is committed first. Whatever waits then (for its turn, for events, for an update, for the
//! lease) is asked anew of the new owner, whom its callers never hear of. What has a row in the store the new
//! owner finds there.

use perdure_execution::{Env, workflow::calls::hand_over};
use perdure_kernel::{BusinessKey, ServiceResult, Timestamp};
use perdure_rpc::{Address, Ask, Caller, HistoryCall, Place, routes::shard_place};
use perdure_runtime::{Ctx, Permit, Reply};

use super::{
    Shard, WAITING_FOR_LEASE_MAX,
    memory::{
        executions::Executions,
        job::{Job, Selector},
    },
};

/// Whether a shard goes on where it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ownership {
    /// It does.
    Owned,
    /// The system stops: who waits is told to try again.
    Stopping,
    /// Another node gets it: what is decided is being written, and nothing else is begun.
    Moving,
    /// Nothing of it is here any more but answers on their way.
    Moved,
}

/// A request as it came. It is kept while its commit is under way, where another node can take the lease: then
/// nothing was done, and the request is made again.
pub(super) struct SavedRequest<Q> {
    to: Address,
    caller: Caller,
    request: Q,
}

impl Shard {
    /// Whether the shard belongs to this node.
    pub(super) fn belongs_here(&self) -> bool {
        let place = |view: &_| shard_place(view, self.parts.id);
        self.parts.peer_client.as_ref().is_none_or(|peer_client| place(&peer_client.views().current()) == Place::Here)
    }

    /// Whether whatever comes in is for another node.
    pub(super) fn has_let_go(&self) -> bool {
        self.ownership == Ownership::Moved
    }

    /// Another node owns the shard from now on.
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

    /// Lets go once everything decided is stored. Says whether the actor can stop.
    pub(super) fn hand_over(&mut self, ctx: &mut Ctx<Self>) -> bool {
        if self.ownership == Ownership::Moving {
            let stored = self.store_started_tasks(ctx);
            // A lease that comes late would take the shard from its new owner.
            if !stored || self.claim.is_taking() || !self.batcher.is_settled() || self.write_acks(ctx) {
                return false;
            }
            self.ownership = Ownership::Moved;
            self.refusals.close();
            self.serving = None;
            self.parts.outage.works(self.parts.id);
            for (to, job) in self.take_back() {
                self.send_on(to, job);
            }
            for (to, job) in std::mem::take(&mut self.waiting) {
                self.send_on(to, job);
            }
            self.cache = self.cache.emptied();
            self.batcher = self.batcher.emptied();
            // A node that only thought for a moment that the shard was its own cannot speak for the one that has it.
            if !self.claim.awaits_predecessor() {
                self.parts.history.pass_on(self.parts.id);
            }
        }
        ctx.io_in_flight() == 0
    }

    /// Writes the starts of workflow tasks that are in memory only: their workers will answer to the next owner. Says whether
    /// none is left. Those of ids that are busy are left until the store has answered.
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

    /// Takes back all that was asked of executions and waits: for its turn, for events, for an update. Nothing of them
    /// is in memory then.
    pub(super) fn take_back(&mut self) -> Vec<(Address, Job)> {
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

    /// Asks the new owner in place of this one.
    pub(super) fn send_on(&self, to: Address, job: Job) {
        if let Some(call) = job.into_call() {
            self.parts.history.send(to, call);
        }
    }

    /// Keeps a request for the case that the lease is lost.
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

    /// Answers a request whose commit has ended, or has it made again.
    pub(super) fn conclude_commit<Q, R>(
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
