//! The commit pipeline (group commit): decisions made while one commit is in flight go into the next one.

use std::sync::Arc;

use perdure_execution::workflow::{NewTask, Transition, WorkflowState};
use perdure_kernel::{Archetype, BusinessKey, ServiceResult, Timestamp, invariants::InvariantViolation};
use perdure_persistence::shard::{CurrentRunWrite, ExecutionOp, ExecutionWrite, ShardCommit};
use perdure_runtime::Ctx;

use super::{
    Shard,
    batcher::Staged,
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
        let (store, epoch) = (self.parts.store.clone(), self.lifecycle.epoch());
        ctx.spawn_io(async move { store.commit(commit).await }, move |result| ShardMsg::Committed { epoch, result });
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
