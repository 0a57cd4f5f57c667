//! The commit pipeline (group commit): decisions made while one commit is in flight go into the next one.
//!
//! No result is visible before it is durable. If a write fails or its outcome is unknown, the shard reloads under a new
//! range id, which fences any write still in flight. Later decisions depend on that write and are aborted too.

use std::sync::Arc;

use perdure_execution::workflow::{NewTask, Transition, WorkflowState};
use perdure_kernel::{
    Archetype, BusinessKey, ServiceError, ServiceResult, ShardId, Timestamp,
    invariants::{Invariant, InvariantViolation},
};
use perdure_persistence::{
    StoreError, StoreErrorKind,
    shard::{CurrentRunWrite, ExecutionOp, ExecutionWrite, ShardCommit},
};
use perdure_runtime::Ctx;

use super::{
    Shard,
    batcher::{AbortedWrites, Staged, Stored},
    memory::{
        executions::{CurrentRun, Executions},
        run::Run,
        stored_timer::StoredTimer,
    },
    message::ShardMsg,
};

/// The action to run once a decision's commit has ended.
pub(super) type AfterCommit = Box<dyn FnOnce(&mut Shard, ServiceResult<()>, &mut Ctx<Shard>)>;

impl Shard {
    /// Applies a transition and adds it to the open batch, together with any successor run.
    pub(super) fn commit(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        index: usize,
        mut transition: Transition,
        after: AfterCommit,
        ctx: &Ctx<Self>,
    ) {
        let now = ctx.now();
        let after = if_stored(transition.breaks(&executions.runs[index].state), after);
        let successor = transition.successor.take();
        let tasks = std::mem::take(&mut transition.tasks);
        executions.runs[index].take(transition, now);
        self.stage(key, executions, index, tasks, None, after);
        if let Some(successor) = successor {
            self.create(key, executions, *successor, Box::new(|_, _, _| {}), ctx);
        }
    }

    /// Adds a new run to the open batch and makes it the current run of its business id.
    pub(super) fn create(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        mut transition: Transition,
        after: AfterCommit,
        ctx: &Ctx<Self>,
    ) {
        let after = if_stored(executions.second_open_run(key), after);
        let tasks = std::mem::take(&mut transition.tasks);
        let run = Run::new(WorkflowState::empty(transition.state.key.clone()), 0);
        let expected = executions.current.run_id();
        executions.current = CurrentRun::Run(Arc::clone(&run.run_id));
        let pointer = CurrentRunWrite { expected, run_id: executions.current.run_id() };
        let index = executions.add(run);
        executions.runs[index].take(transition, ctx.now());
        self.stage(key, executions, index, tasks, Some(pointer), after);
    }

    /// Adds a run's unsaved changes to the open batch.
    pub(super) fn stage(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        index: usize,
        tasks: Vec<NewTask>,
        current: Option<CurrentRunWrite>,
        after: AfterCommit,
    ) {
        let run = &mut executions.runs[index];
        let mut staged = Staged::new(key, after).releasing(run.kept_row.take());
        // A closed run gets a new timer for its deletion, which supersedes the earlier ones.
        let (deadline, exact) = (run.state.next_deadline().map(|(at, _)| at), !run.state.is_open());
        if self.stage_timer(executions, index, deadline, exact, &mut staged).is_none() {
            return;
        }
        let run = &mut executions.runs[index];
        let notices = self.subscriptions.notices(run, &self.parts.archetypes, &*self.parts.namespaces);
        for task in tasks.into_iter().chain(notices) {
            let is_workflow_task = matches!(task, NewTask::Workflow(_));
            let id = self.batcher.add_task(&run.state.key, task, &mut staged);
            if is_workflow_task {
                run.task_row = id;
            }
        }
        if let Some(wake) = run.volatile_wake.take() {
            self.batcher.timers.remove(wake);
        }
        if run.unsaved.shown.is_some() && self.batcher.visibility.is_separate() {
            run.unsaved.shown = None;
            self.batcher.add_visibility(&run.state.key, &mut staged);
        }
        let metrics = &self.parts.metrics;
        metrics.transitions.record(run.state.volatile.run.state_transitions as f64);
        staged.ends = run.unsaved.events.last().and_then(|last| metrics.end(last, &run.state, &*self.parts.namespaces));
        self.batcher.push(run.write(current, &*self.parts.namespaces), staged);
        executions.uncommitted = true;
    }

    /// Adds a timer row for a run's next deadline to the open batch, unless its stored timer suffices. Returns `None`
    /// if the shard has no lease.
    pub(super) fn stage_timer(
        &mut self,
        executions: &mut Executions,
        index: usize,
        deadline: Option<Timestamp>,
        exact: bool,
        staged: &mut Staged<AfterCommit>,
    ) -> Option<()> {
        let before = executions.timer(index);
        if let Some(at) = deadline.and_then(|deadline| before.replacement(deadline, exact)) {
            let id = self.batcher.add_wake(executions.key(index), at, before.entry(), staged)?;
            executions.set_timer(index, StoredTimer { at, id });
        }
        Some(())
    }

    /// Adds the deletion of a run of any archetype to the open batch. Waiting requests are retried and find no run.
    pub(super) fn stage_delete(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        index: usize,
        after: AfterCommit,
    ) {
        self.waits.notify(executions);
        let run_key = executions.key(index).clone();
        let (kept_row, is_listed) = if key.archetype == Archetype::WORKFLOW {
            (executions.runs.remove(index).kept_row, true)
        } else {
            let (run, machine) =
                (executions.archetype_runs.remove(index), self.parts.archetypes.machine(key.archetype));
            self.batch_tasks.remove(&run.run_id);
            (None, machine.is_some_and(|machine| machine.visibility(&run.state).is_some()))
        };
        self.note_removal(&run_key);
        let current = executions.forget_current(&run_key.run_id);
        let mut staged = Staged::new(key, after).releasing(kept_row);
        if is_listed {
            self.batcher.add_visibility(&run_key, &mut staged);
        }
        self.batcher.push(ExecutionWrite { key: run_key, op: ExecutionOp::Delete, current }, staged);
        executions.uncommitted = true;
    }

    /// Writes the workflow task starts that no other commit has written since.
    pub(super) fn flush_lazy(&mut self, now: Timestamp, ctx: &mut Ctx<Self>) {
        let mut busy = Vec::new();
        while let Some(key) = self.cache.pop_lazy(now) {
            let Some(mut executions) = self.memory.remove(&key) else { continue };
            match executions.runs.iter().position(|run| run.unsaved.since.is_some()) {
                Some(_) if executions.is_busy() => busy.push(key.clone()),
                Some(index) => {
                    self.stage(&key, &mut executions, index, Vec::new(), None, Box::new(|_, _, _| {}));
                    busy.extend(executions.runs.iter().any(|run| run.unsaved.since.is_some()).then(|| key.clone()));
                }
                None => {}
            }
            self.memory.insert(key, executions);
        }
        for key in busy {
            self.cache.remember_lazy(ctx.now(), &key);
        }
        self.flush(ctx);
    }

    /// Sends the open batch to the store unless a commit is in flight.
    pub(super) fn flush(&mut self, ctx: &mut Ctx<Self>) {
        if let Some(commit) = self.batcher.next_commit(ctx.latest()) {
            self.write(commit, ctx);
        }
    }

    /// Deletes the rows of all finished tasks and timers, however few, because a new owner would run them again.
    /// Returns true if there were any.
    pub(super) fn write_acks(&mut self, ctx: &mut Ctx<Self>) -> bool {
        let Some(commit) = self.batcher.last_commit(ctx.latest()) else { return false };
        self.write(commit, ctx);
        true
    }

    fn write(&self, commit: ShardCommit, ctx: &mut Ctx<Self>) {
        self.parts.metrics.commits.record(commit.executions.len() as f64);
        let (store, epoch) = (self.parts.store.clone(), self.epoch);
        ctx.spawn_io(async move { store.commit(commit).await }, move |result| ShardMsg::Committed { epoch, result });
    }

    /// Handles the result of a commit.
    pub(super) fn committed(&mut self, result: Result<(), StoreError>, ctx: &mut Ctx<Self>) {
        match result {
            Ok(()) => self.acknowledge(ctx),
            Err(error) => self.commit_failed(&error, ctx),
        }
    }

    fn acknowledge(&mut self, ctx: &mut Ctx<Self>) {
        let stored = self.batcher.committed();
        // Send the next batch first, so that the store works while the responses go out.
        self.flush(ctx);
        let mut keys = Vec::with_capacity(stored.size_hint().0);
        for Stored { key, tasks, trace, after } in stored {
            self.with_trace(trace, |shard| {
                for id in tasks {
                    shard.begin_task(id, ctx);
                }
                after(shard, Ok(()), ctx);
            });
            keys.extend(key);
        }
        // A run and its successor are consecutive writes. Handling their id twice would allow a second change while the
        // first is still in the open batch.
        keys.dedup();
        for key in keys {
            if let Some(executions) = self.memory.get_mut(&key) {
                executions.uncommitted = false;
                self.watchers.notify(executions);
                self.waits.notify(executions);
                if executions.runs.iter().any(Run::has_update_changes)
                    && let Some(mut executions) = self.memory.remove(&key)
                {
                    self.settle_updates(&mut executions, ctx);
                    self.memory.insert(key.clone(), executions);
                }
            }
            self.advance(&key, ctx);
        }
        if self.batcher.is_settled() && self.batcher.is_used_up() {
            self.reload("the range's task ids are used up", ctx);
        }
    }

    fn commit_failed(&mut self, error: &StoreError, ctx: &mut Ctx<Self>) {
        if error.kind == StoreErrorKind::LeaseLost {
            self.claim.lose(ctx.now());
        }
        if let Some(violation) = state_mismatch(error, self.parts.id) {
            ctx.system().report_violation(violation);
        }
        let AbortedWrites { sent, unsent } = self.batcher.give_up();
        if error.kind.may_pass() || error.kind == StoreErrorKind::OutcomeUnknown {
            self.parts.outage.fails(self.parts.id, error, ctx.now());
        } else if !sent.is_empty() || error.kind != StoreErrorKind::LeaseLost {
            tracing::warn!(shard = %self.parts.id, %error, executions = sent.len(), "commit failed");
        }
        for after in sent {
            after(self, Err(unwritten(error)), ctx);
        }
        for after in unsent {
            let unsent = format!("the write before this one failed, nothing changed; try again: {}", error.message);
            after(self, Err(ServiceError::unavailable(unsent)), ctx);
        }
        self.reload("a commit failed", ctx);
    }
}

/// Reports an invariant violation only once the violating decision is stored. A shard that has lost its lease
/// unknowingly decides on stale state, and the store rejects that write.
fn if_stored(violation: Option<InvariantViolation>, after: AfterCommit) -> AfterCommit {
    let Some(violation) = violation else { return after };
    Box::new(move |shard, result, ctx| {
        if result.is_ok() {
            ctx.system().report_violation(violation);
        }
        after(shard, result, ctx);
    })
}

/// Detects an error which shows that the stored state differs from the shard's, although the lease was held and no
/// other node can have written.
fn state_mismatch(error: &StoreError, shard: ShardId) -> Option<InvariantViolation> {
    match error.kind {
        StoreErrorKind::Conflict | StoreErrorKind::AlreadyExists | StoreErrorKind::NotFound => {
            Some(InvariantViolation {
                invariant: Invariant::StoredStateAgrees,
                about: format!("shard {shard}"),
                found: format!("its cached state differs from the stored state: {}", error.message),
            })
        }
        StoreErrorKind::LeaseLost
        | StoreErrorKind::Unavailable
        | StoreErrorKind::ReadOnly
        | StoreErrorKind::OutcomeUnknown
        | StoreErrorKind::Corrupt => None,
    }
}

/// The error that a client gets when its write was not confirmed.
fn unwritten(error: &StoreError) -> ServiceError {
    match error.kind {
        StoreErrorKind::OutcomeUnknown => ServiceError::unavailable(
            "the database did not confirm the write, which may have been applied; try again with the same request id",
        ),
        StoreErrorKind::LeaseLost
        | StoreErrorKind::Conflict
        | StoreErrorKind::AlreadyExists
        | StoreErrorKind::NotFound
        | StoreErrorKind::Unavailable
        | StoreErrorKind::ReadOnly
        | StoreErrorKind::Corrupt => ServiceError::unavailable(format!(
            "the database rejected the write and nothing changed; try again: {}",
            error.message
        )),
    }
}
