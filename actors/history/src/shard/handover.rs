//! Ends a shard: it stops with its node, or is handed over to the node that now owns it.
//!
//! In a handover, pending decisions are committed first. Requests that still wait (in a job queue, for events, for an
//! update or for the lease) are forwarded to the new owner, transparently to their callers. The new owner loads stored
//! tasks and timers itself.

use perdure_execution::{Env, workflow::calls::hand_over};
use perdure_kernel::{BusinessKey, ServiceError, Timestamp};
use perdure_rpc::{Address, HistoryCall};
use perdure_runtime::Ctx;

use super::{
    Shard,
    lifecycle::Exit,
    memory::{executions::Executions, job::Job},
};

impl Shard {
    /// Starts the handover to another node.
    pub(super) fn release(&mut self) {
        if self.lifecycle.leave(Exit::HandOver) {
            tracing::debug!(shard = %self.parts.id, "shard moves to another node");
            if self.lifecycle.holds_lease() {
                self.parts.history.announce_hand_over(self.parts.id);
            }
            self.deliveries.stop();
            self.batcher.visibility.stop();
        }
    }

    /// Stops the actor if the shard is leaving and has finished.
    pub(super) fn stop_when_idle(&mut self, ctx: &mut Ctx<Self>) {
        let ends = match self.lifecycle.exit() {
            None => false,
            Some(Exit::Stop) => self.release_callers(ctx),
            Some(Exit::HandOver) => self.hand_over(ctx),
        };
        if ends {
            ctx.stop();
        }
    }

    /// Releases waiting callers once nothing is in flight. Returns true if the actor can stop.
    fn release_callers(&mut self, ctx: &mut Ctx<Self>) -> bool {
        if !self.store_started_tasks(ctx) || !self.is_idle(ctx) || self.write_acks(ctx) {
            return false;
        }
        for (_, job) in std::mem::take(&mut self.waiting) {
            job.refuse(ServiceError::unavailable(format!("shard {} is stopping; try again", self.parts.id)));
        }
        self.watchers.release_all(&mut self.memory);
        self.waits.expire(Timestamp::MAX, &mut self.memory);
        self.update_waiters.release_all();
        true
    }

    /// Whether the shard can stop without leaving a request unanswered. Without a lease there is nothing to finish.
    fn is_idle(&self, ctx: &Ctx<Self>) -> bool {
        !self.lifecycle.holds_lease() || (self.batcher.is_settled() && ctx.io_in_flight() == 0)
    }

    /// Completes the handover once all decisions are stored. Returns true if the actor can stop.
    fn hand_over(&mut self, ctx: &mut Ctx<Self>) -> bool {
        if self.lifecycle.is_moving() {
            let stored = self.store_started_tasks(ctx);
            // A lease acquisition that completes late would take the shard from its new owner.
            if !stored || self.lifecycle.is_acquiring() || !self.batcher.is_settled() || self.write_acks(ctx) {
                return false;
            }
            let announces = self.lifecycle.moved();
            self.held_responses.close();
            self.parts.outage.may_start_work(self.parts.id);
            for (to, job) in self.take_waiting_jobs(ctx.now()) {
                self.forward_job(to, job);
            }
            for (to, job) in std::mem::take(&mut self.waiting) {
                self.forward_job(to, job);
            }
            self.cache = self.cache.emptied();
            self.batcher = self.batcher.emptied();
            if announces {
                self.parts.history.announce_release(self.parts.id);
            }
        }
        ctx.io_in_flight() == 0
    }

    /// Writes the workflow task starts that are in memory only, because their workers will respond to the next owner.
    /// Returns true if none remain. Starts of busy ids remain until the store has responded.
    fn store_started_tasks(&mut self, ctx: &mut Ctx<Self>) -> bool {
        if self.lifecycle.holds_lease() && self.batcher.is_settled() {
            self.store_speculative_tasks(ctx);
        }
        self.flush_lazy(Timestamp::MAX, ctx);
        !self.lifecycle.holds_lease() || self.cache.flush_due().is_none()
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
    pub(super) fn take_waiting_jobs(&mut self, now: Timestamp) -> Vec<(Address, Job)> {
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
        asked.extend(self.update_waiters.take_for_retry(now));
        asked
    }
}
