//! Dispatches jobs to executions: in order, and one at a time per business id.

use std::time::Duration;

use perdure_kernel::{Archetype, BusinessKey, ErrorKind, ExecutionKey, ServiceError};
use perdure_rpc::{Address, Ask};
use perdure_runtime::Ctx;

use super::{
    Shard,
    handover::Ownership,
    memory::{
        executions::{CurrentRun, Executions},
        job::{Job, Selector},
        run::Run,
    },
};

/// Delay before a timer is retried if this node does not have its archetype.
const UNKNOWN_ARCHETYPE_DELAY: Duration = Duration::from_secs(10);

/// A request's context: the executions of its business id, and the run that it addresses.
pub(super) struct CallContext<'h> {
    pub(super) key: &'h BusinessKey,
    pub(super) executions: &'h mut Executions,
    /// The run as the request specified it.
    pub(super) asked: &'h Selector,
    /// The run's index; `None` if there is no such run.
    pub(super) found: Option<usize>,
}

/// The context of a request whose run exists.
pub(super) struct RunContext<'h> {
    pub(super) key: &'h BusinessKey,
    pub(super) executions: &'h mut Executions,
    pub(super) index: usize,
    /// The run as the request specified it.
    pub(super) asked: &'h Selector,
}

impl<'h> CallContext<'h> {
    /// The run, if there is one.
    pub(super) fn run(self) -> Option<RunContext<'h>> {
        let Self { key, executions, asked, found } = self;
        found.map(|index| RunContext { key, executions, index, asked })
    }

    /// Returns the run for a request that needs one. Rejects the request if there is none.
    pub(super) fn run_for<Q, R: Send + 'static>(self, ask: Ask<Q, R>) -> Option<(RunContext<'h>, Ask<Q, R>)> {
        if self.found.is_none() {
            ask.refuse(not_found(self.key, self.asked));
            return None;
        }
        self.run().map(|run| (run, ask))
    }
}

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
    /// Starts a job, or queues it behind the previous one.
    pub(super) fn submit(&mut self, to: Address, job: Job, ctx: &mut Ctx<Self>) {
        if self.has_moved() {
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
        while !executions.is_busy() && self.ownership != Ownership::Moving {
            let Some((selector, job)) = executions.waiting.pop_front() else { break };
            self.step(key, &mut executions, selector, job, ctx);
        }
        self.note_pending(&executions);
        executions.trim();
        if !self.batcher.is_open() && executions.is_forgettable() {
            // Without the lease, another owner may change the execution at any time.
            return self.cache.forget(&executions);
        }
        self.cache.touch(key, &mut executions);
        self.memory.insert(key.clone(), executions);
        self.evict();
        self.flush(ctx);
    }

    /// A workflow's run in memory.
    pub(super) fn run_mut(&mut self, key: &ExecutionKey) -> Option<&mut Run> {
        let executions = self.memory.get_mut(&key.business)?;
        let index = executions.position(&key.run_id)?;
        executions.runs.get_mut(index)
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

/// The error for a call to an execution that does not exist.
fn not_found(key: &BusinessKey, selector: &Selector) -> ServiceError {
    let (workflow_id, run_id) = (&key.business_id, selector.run_id());
    ServiceError::not_found(if run_id.is_empty() {
        format!("workflow not found for ID: {workflow_id}")
    } else {
        run_not_found(workflow_id, run_id)
    })
}

/// The not-found message for a specific run.
pub(super) fn run_not_found(workflow_id: &str, run_id: &str) -> String {
    format!("workflow execution not found for workflow ID {workflow_id:?} and run ID {run_id:?}")
}

/// The error for an archetype that is not registered on this node.
pub(super) fn unregistered(key: &BusinessKey) -> ServiceError {
    ServiceError::new(ErrorKind::Unimplemented, format!("archetype {} is not registered here", key.archetype.0))
}
