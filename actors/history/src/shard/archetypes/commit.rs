//! Adds the writes of non-workflow runs to the open batch.

use std::{collections::BTreeSet, sync::Arc};

use perdure_execution::{
    archetype::{AnyState, ItemName, NewRun, Transition, Verdict},
    workflow::NewTask,
};
use perdure_kernel::{Archetype, BusinessKey, ExecutionKey};
use perdure_persistence::shard::{CurrentRunWrite, ExecutionOp, ExecutionWrite, ItemKey, VisibilityWrite};
use perdure_proto::records;
use prost::Message;

use crate::shard::{
    Shard,
    batcher::Staged,
    commit::AfterCommit,
    listed::listed,
    memory::{
        archetype_run::ArchetypeRun,
        executions::{CurrentRun, Executions},
    },
};

/// What a decision writes in addition to the run's record.
#[derive(Default)]
struct Writes {
    items: BTreeSet<ItemName>,
    tasks: Vec<NewTask>,
    shown: bool,
    current: Option<CurrentRunWrite>,
}

impl Shard {
    /// Applies a transition to a run and stages its write.
    pub(in crate::shard) fn change_archetype_run(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        index: usize,
        transition: Transition<AnyState>,
        after: AfterCommit,
    ) {
        let Transition { state, items, tasks, shown } = transition;
        let before = std::mem::replace(&mut executions.archetype_runs[index].state, state);
        if key.archetype == Archetype::SCHEDULE {
            self.report_schedule(key, &before, &executions.archetype_runs[index].state);
        } else if key.archetype == Archetype::BATCH {
            self.follow_batch(key, &before, &executions.archetype_runs[index].state);
        }
        let staged = Staged::new(key, after);
        self.stage_archetype_run(executions, index, Writes { items, tasks, shown, current: None }, staged);
    }

    /// Stages a new run and makes it the current run of its business id.
    pub(in crate::shard) fn begin_archetype_run(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        new: NewRun<AnyState>,
        after: AfterCommit,
    ) {
        let NewRun { run_id, transition: Transition { state, items, tasks, shown } } = new;
        let run_key = ExecutionKey { business: key.clone(), run_id: run_id.into() };
        let expected = executions.current.run_id();
        executions.current = CurrentRun::Run(Arc::clone(&run_key.run_id));
        let pointer = CurrentRunWrite { expected, run_id: executions.current.run_id() };
        executions.archetype_runs.push(ArchetypeRun::new(run_key, state));
        let (index, staged) = (executions.archetype_runs.len() - 1, Staged::new(key, after));
        self.stage_archetype_run(executions, index, Writes { items, tasks, shown, current: Some(pointer) }, staged);
    }

    /// Applies a verdict that has no caller. Returns `after` if the verdict changes nothing.
    pub(in crate::shard) fn apply_verdict(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        index: usize,
        verdict: Verdict<AnyState, ()>,
        after: AfterCommit,
    ) -> Option<AfterCommit> {
        match verdict {
            Verdict::Change(transition, ()) => self.change_archetype_run(key, executions, index, transition, after),
            Verdict::Begin(new, ()) => self.begin_archetype_run(key, executions, new, after),
            Verdict::Remove(()) => self.stage_delete(key, executions, index, after),
            Verdict::Reply(()) | Verdict::Wait { .. } => return Some(after),
        }
        None
    }

    /// Writes an unchanged run with a timer row for its next wake-up.
    pub(in crate::shard) fn reschedule_archetype_run(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        index: usize,
        after: AfterCommit,
    ) {
        self.stage_archetype_run(executions, index, Writes::default(), Staged::new(key, after));
    }

    /// Rewrites a run's visibility record, its timer and its undelivered tasks.
    pub(in crate::shard) fn repair_archetype_run(
        &mut self,
        key: &BusinessKey,
        executions: &mut Executions,
        index: usize,
        after: AfterCommit,
    ) {
        let run = &executions.archetype_runs[index];
        let tasks = self.machine(key).map(|machine| machine.undelivered_tasks(&run.state)).unwrap_or_default();
        self.stage_archetype_run(
            executions,
            index,
            Writes { shown: true, tasks, ..Writes::default() },
            Staged::new(key, after),
        );
    }

    fn stage_archetype_run(
        &mut self,
        executions: &mut Executions,
        index: usize,
        writes: Writes,
        mut staged: Staged<AfterCommit>,
    ) {
        let Some(machine) = self.machine(&executions.key(index).business) else { return };
        let deadline = machine.wake_at(&executions.archetype_runs[index].state);
        if self.stage_timer(executions, index, deadline, false, &mut staged).is_none() {
            return;
        }
        let run = &mut executions.archetype_runs[index];
        for task in writes.tasks {
            self.batcher.add_task(&run.key, task, &mut staged);
        }
        let mut items_put = Vec::new();
        let mut items_deleted = Vec::new();
        for item in &writes.items {
            let (kind, name) = item.clone();
            match machine.item(&run.state, item) {
                Some(bytes) => items_put.push((ItemKey { kind, name }, bytes)),
                None if run.version > 0 => items_deleted.push(ItemKey { kind, name }),
                None => {}
            }
        }
        let mut shown = if writes.shown { machine.visibility(&run.state) } else { None };
        if self.batcher.visibility.is_separate() && shown.take().is_some() {
            self.batcher.add_visibility(&run.key, &mut staged);
        }
        let shown = shown.map(|record| VisibilityWrite {
            record: listed(record, &*self.parts.namespaces),
            attributes_changed: true,
        });
        let record = machine.record(&run.state);
        let record = records::Actor { wake_at: run.timer.at.as_nanos(), wake_id: run.timer.id, record };
        let expected_version = (run.version > 0).then_some(run.version);
        run.version += 1;
        run.state_bytes = machine.bytes(&run.state);
        let op = ExecutionOp::Put {
            expected_version,
            version: run.version,
            record: record.encode_to_vec().into(),
            items_put,
            items_deleted,
            history: Vec::new(),
            visibility: shown,
        };
        let write = ExecutionWrite { key: run.key.clone(), op, current: writes.current };
        self.batcher.push(write, staged);
        executions.uncommitted = true;
    }
}
