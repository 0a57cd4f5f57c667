//! Dispatches jobs to executions: in order, and one at a time per business id.

use std::time::Duration;

use perdure_kernel::{Archetype, BusinessKey};
use perdure_rpc::Address;
use perdure_runtime::Ctx;

use super::{
    Shard, WAITING_FOR_LEASE_MAX,
    context::{CallContext, not_ready, unregistered},
    lifecycle::Admission,
    memory::{
        executions::{CurrentRun, Executions},
        job::{Job, Selector},
    },
};

/// Delay before a timer is retried if this node does not have its archetype.
const UNKNOWN_ARCHETYPE_DELAY: Duration = Duration::from_secs(10);

/// Where a run is.
enum RunLocation {
    /// In memory, at this position.
    Here(usize),
    /// The run does not exist.
    Nowhere,
    /// The run must be looked up in the store.
    Unknown,
}

impl Shard {
    /// Submits a caller's job, or queues it until the lease is acquired.
    pub(super) fn accept(&mut self, to: Address, job: Job, ctx: &mut Ctx<Self>) {
        match self.lifecycle.admission(job.only_reads()) {
            Admission::Run => self.submit(to, job, ctx),
            Admission::Wait if self.waiting.len() < WAITING_FOR_LEASE_MAX => self.waiting.push_back((to, job)),
            Admission::Wait | Admission::NotReady => job.refuse(not_ready(self.parts.id)),
            Admission::Forward => self.forward_job(to, job),
            Admission::ReadOnly(error) => job.refuse(error),
        }
    }

    /// Forwards a job's request to the new owner.
    pub(super) fn forward_job(&self, to: Address, job: Job) {
        if let Some(call) = job.into_call() {
            self.parts.history.send(to, call);
        }
    }

    /// Starts a job, or queues it behind the previous one.
    pub(super) fn submit(&mut self, to: Address, job: Job, ctx: &mut Ctx<Self>) {
        if self.lifecycle.has_moved() {
            return self.forward_job(to, job);
        }
        let Address { key, run_id } = to;
        let executions = self.memory.entry(key.clone()).or_default();
        executions.waiting.push_back((Selector::of(run_id), job));
        if !executions.is_busy() {
            self.advance(&key, ctx);
        }
    }

    /// Runs a business id's queued jobs until one has to wait.
    pub(super) fn advance(&mut self, key: &BusinessKey, ctx: &mut Ctx<Self>) {
        let Some(mut executions) = self.memory.remove(key) else { return };
        if !executions.is_busy() {
            executions.runs.iter_mut().for_each(|run| self.release_queries(run, ctx));
        }
        while !executions.is_busy() && !self.lifecycle.is_moving() {
            let Some((selector, job)) = executions.waiting.pop_front() else { break };
            self.step(key, &mut executions, selector, job, ctx);
        }
        self.note_pending(&executions);
        executions.trim();
        if !self.lifecycle.holds_lease() && executions.is_forgettable() {
            // Without the lease, another owner may change the execution at any time.
            return self.cache.forget(&executions);
        }
        self.cache.touch(key, &mut executions);
        self.memory.insert(key.clone(), executions);
        self.evict();
        self.flush(ctx);
    }

    fn step(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        selector: Selector,
        job: Job,
        ctx: &mut Ctx<Self>,
    ) {
        if key.archetype != Archetype::WORKFLOW && self.parts.archetypes.machine(key.archetype).is_none() {
            return self.put_off(key, job, ctx);
        }
        let found = match locate(executions, &selector) {
            RunLocation::Here(index) => Some(index),
            RunLocation::Nowhere => None,
            RunLocation::Unknown => {
                executions.waiting.push_front((selector.clone(), job));
                return self.load(key, executions, selector, ctx);
            }
        };
        executions.missing = None;
        let place = CallContext { key, executions, asked: &selector, found };
        match job {
            Job::Call(call) => {
                let trace = call.caller().trace.clone();
                self.with_trace(trace, |shard| shard.handle_call(place, call, ctx));
            }
            Job::Reset { ask, stage } => {
                if let Some((target, ask)) = place.run_for(ask) {
                    self.reset(target, ask, Some(stage), ctx);
                }
            }
            Job::Again { ask, until } => self.act(place, ask, Some(until), ctx),
            Job::Wake { entry, archived, .. } => self.wake(place, entry, archived, ctx),
            Job::Task { id, task_result, key } => match place.run() {
                Some(run) => self.process_task(id, run, task_result, ctx),
                None => self.drop_task(id, key),
            },
        }
    }

    /// Handles a job for an archetype that this node does not have. Its runs stay untouched until a later deployment.
    fn put_off(&mut self, key: &BusinessKey, job: Job, ctx: &Ctx<Self>) {
        match job {
            Job::Wake { key, entry, .. } => {
                self.batcher.timers.postpone(entry, ctx.time_of_day() + UNKNOWN_ARCHETYPE_DELAY, key)
            }
            Job::Task { id, .. } => self.retry_task(id, ctx),
            Job::Call(_) | Job::Again { .. } | Job::Reset { .. } => job.refuse(unregistered(key)),
        }
    }
}

fn locate(executions: &Executions, selector: &Selector) -> RunLocation {
    let run_id = match selector {
        Selector::Run(run_id) => run_id,
        Selector::Current => match &executions.current {
            CurrentRun::Unknown => return RunLocation::Unknown,
            CurrentRun::Absent => return RunLocation::Nowhere,
            CurrentRun::Run(run_id) => run_id,
        },
    };
    match executions.position(run_id) {
        Some(index) => RunLocation::Here(index),
        None if executions.missing.as_ref() == Some(run_id) => RunLocation::Nowhere,
        None => RunLocation::Unknown,
    }
}
