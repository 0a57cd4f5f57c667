//! Checks that every task that waits for a worker is stored, in its shard or in a backlog.
//!
//! No index leads from a run to its task, so all stored tasks are read, and kept as hashes. A run whose task is not among them is
//! only a suspect, since the task may be newer. It is reported if the task is also missing from a scan that began after the run
//! was read, and the run has not changed by the end of that scan.

use std::{
    collections::HashSet,
    hash::{BuildHasher, RandomState},
};

use perdure_execution::{audit, workflow::NewTask};
use perdure_kernel::{ExecutionKey, NamespaceId, ShardId};
use perdure_persistence::{
    StoreResult,
    shard::StoredExecution,
    task_queue::{QueueKey, TaskPosition},
};
use perdure_proto::{
    api::enums::TaskQueueType,
    records::{self, immediate_task::Task},
};
use perdure_rpc::jobs::{Finding, RepairOutcome};
use prost::Message;

use super::check::{Check, CheckTally, PAGE};
use crate::pace::RateLimiter;

/// Maximum stored tasks that a check keeps in memory, at about 16 bytes each. With more, the search for missing tasks
/// is skipped.
const TASKS_MAX: usize = 20_000_000;

/// Maximum suspects collected before a scan resolves them.
const SUSPECTS_MAX: usize = 100_000;

/// Maximum priority levels of a backlog: the largest value that `matching.priorityLevels` accepts.
const LEVELS: i32 = 10;

/// The state of the search for missing tasks.
#[derive(Default)]
pub(super) struct TaskSearch {
    hasher: RandomState,
    /// The last scan; `None` before the first.
    stored: Option<HashSet<u64>>,
    too_many: bool,
    suspects: Vec<SuspectTask>,
}

struct SuspectTask {
    shard: ShardId,
    key: ExecutionKey,
    version: i64,
    tasks: Vec<u64>,
}

/// Identifies a task within its run: whether it is a workflow task, scheduled event id, attempt, stamp.
type TaskId = (bool, i64, i32, i32);

fn workflow_task(task: &records::DispatchWorkflowTask) -> TaskId {
    (true, task.scheduled_event_id, task.attempt, task.stamp)
}

fn activity_task(task: &records::DispatchActivityTask) -> TaskId {
    (false, task.scheduled_event_id, task.attempt, task.stamp)
}

impl TaskSearch {
    fn hash(&self, run_id: &str, task: TaskId) -> u64 {
        self.hasher.hash_one((run_id, task))
    }

    fn is_missing_any(&self, tasks: &[u64]) -> bool {
        !self.too_many && tasks.iter().any(|task| !self.stored.as_ref().is_some_and(|stored| stored.contains(task)))
    }

    fn add(&mut self, execution: Option<&records::ExecutionRef>, task: TaskId) {
        let hash = self.hash(execution.map_or("", |execution| &execution.run_id), task);
        let stored = self.stored.get_or_insert_default();
        self.too_many |= stored.len() == TASKS_MAX;
        if !self.too_many {
            stored.insert(hash);
        }
    }
}

impl Check {
    /// Records a run as a suspect if the last scan lacks any of its tasks.
    pub(super) fn note_tasks(
        &self,
        search: &mut TaskSearch,
        shard: ShardId,
        key: &ExecutionKey,
        run: &StoredExecution,
    ) {
        let items = run.items.iter().map(|(item, bytes)| ((item.kind, item.name.clone()), bytes.clone())).collect();
        let tasks = audit::undelivered_tasks(&self.archetypes, key, &run.record, items);
        let ids = tasks.iter().filter_map(|task| {
            if let NewTask::Workflow(task) = task {
                Some(workflow_task(task))
            } else if let NewTask::Activity(task) = task {
                Some(activity_task(task))
            } else {
                None
            }
        });
        let tasks: Vec<u64> = ids.map(|id| search.hash(&key.run_id, id)).collect();
        if search.is_missing_any(&tasks) {
            search.suspects.push(SuspectTask { shard, key: key.clone(), version: run.version, tasks });
        }
    }

    /// Resolves the suspects, if there are many or no more will come.
    pub(super) async fn find_missing_tasks(
        &self,
        search: &mut TaskSearch,
        is_last: bool,
        tally: &mut CheckTally,
        pace: &mut RateLimiter,
    ) -> StoreResult<()> {
        if search.suspects.is_empty() || (!is_last && search.suspects.len() < SUSPECTS_MAX) {
            return Ok(());
        }
        self.scan_tasks(search, pace).await?;
        if search.too_many {
            tracing::warn!(limit = TASKS_MAX, "too many tasks are stored; the check does not look for missing ones");
        }
        for SuspectTask { shard, key, version, tasks } in std::mem::take(&mut search.suspects) {
            if search.is_missing_any(&tasks)
                && self.store.load_execution(shard, &key).await?.is_some_and(|run| run.version == version)
            {
                let outcome = match self.repairer.as_ref().filter(|_| self.scope.repair) {
                    Some(repairer) => repairer.repair(&key).await.map_or_else(
                        |error| RepairOutcome::Failed(error.message.to_string()),
                        |()| RepairOutcome::Repaired,
                    ),
                    None => RepairOutcome::Left,
                };
                let text = "it waits for a worker, but its task is in no queue".to_owned();
                tally.add(Finding { run: Some(key), problem: "task_missing", text, outcome }).await;
            }
        }
        Ok(())
    }

    /// Tasks move from shards to backlogs and never back, so shards are read first.
    async fn scan_tasks(&self, search: &mut TaskSearch, pace: &mut RateLimiter) -> StoreResult<()> {
        search.stored = Some(HashSet::new());
        for shard in self.shard_map.shards() {
            self.scan_shard(search, shard, pace).await?;
        }
        let mut after: Option<NamespaceId> = None;
        loop {
            let namespaces = self.store.list_namespaces(after.as_ref(), PAGE).await?;
            let Some(last) = namespaces.last() else { return Ok(()) };
            after = Some(last.id.clone());
            for namespace in
                namespaces.iter().filter(|row| self.scope.namespace.as_ref().is_none_or(|id| *id == row.id))
            {
                for queue in self.store.list_queues(&namespace.id).await? {
                    self.scan_backlog(search, &queue, pace).await?;
                }
            }
        }
    }

    async fn scan_shard(&self, search: &mut TaskSearch, shard: ShardId, pace: &mut RateLimiter) -> StoreResult<()> {
        let mut from = 0;
        while !search.too_many {
            pace.step().await;
            let rows = self.store.read_immediate(shard, from, PAGE).await?;
            let Some(last) = rows.last() else { break };
            from = last.last_id + 1;
            for task in rows
                .into_iter()
                .filter_map(|row| records::ImmediateTasks::decode(row.tasks).ok())
                .flat_map(|row| row.tasks)
            {
                if let Some(Task::WorkflowTask(dispatch)) = &task.task {
                    search.add(task.execution.as_ref(), workflow_task(dispatch));
                } else if let Some(Task::ActivityTask(dispatch)) = &task.task {
                    search.add(task.execution.as_ref(), activity_task(dispatch));
                }
            }
        }
        Ok(())
    }

    async fn scan_backlog(&self, search: &mut TaskSearch, queue: &QueueKey, pace: &mut RateLimiter) -> StoreResult<()> {
        let is_workflow = queue.task_type == i32::from(TaskQueueType::Workflow);
        for level in 0..LEVELS {
            let mut after = TaskPosition::start_of(level);
            while !search.too_many {
                pace.step().await;
                let rows = self.store.read_tasks(queue, after, PAGE).await?;
                let Some(last) = rows.last() else { break };
                after = last.position;
                for task in rows.into_iter().filter_map(|row| records::QueuedTask::decode(row.task).ok()) {
                    search
                        .add(task.execution.as_ref(), (is_workflow, task.scheduled_event_id, task.attempt, task.stamp));
                }
            }
        }
        Ok(())
    }
}
