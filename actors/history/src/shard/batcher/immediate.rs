//! Pending immediate tasks and their retry times.
//!
//! A task's row stays in the store until the task is finished, so a crash loses no task. A later commit deletes the
//! rows of finished tasks by range.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use perdure_execution::workflow::NewTask;
use perdure_kernel::{Archetype, BusinessKey, ExecutionKey, NamespaceId, Random, Timestamp, backoff};
use perdure_proto::records::{self, immediate_task::Task};

/// Backoff after a task's first failure. It doubles with every failure.
const RETRY_INITIAL: Duration = Duration::from_millis(100);

/// Maximum backoff.
const RETRY_MAX: Duration = Duration::from_secs(10);

/// Fraction of the backoff that jitter may subtract.
const RETRY_JITTER: f64 = 0.2;

/// Pending tasks, by id.
#[derive(Default)]
pub(in crate::shard) struct Immediate {
    /// Boxed, because the map moves its entries on insertion and removal.
    outstanding: BTreeMap<i64, Box<Outstanding>>,
    retries: BTreeSet<(Timestamp, i64)>,
    /// The pending tasks that send messages.
    messages: BTreeSet<i64>,
    finished: usize,
    resumed: VecDeque<i64>,
    /// Finished tasks whose rows must stay, so that they are offered again if this node crashes.
    kept: BTreeSet<i64>,
    /// The ack level: rows below it are deleted, or are about to be.
    acked: i64,
}

struct Outstanding {
    task: records::ImmediateTask,
    failures: i32,
    /// True if a previous shard owner left the task. That owner may have finished it.
    resumed: bool,
    /// The start request id of a task that matching returned. No worker has such a task.
    start: String,
}

impl Immediate {
    /// Adds a task whose commit is not durable yet.
    pub(in crate::shard) fn stage(&mut self, task: records::ImmediateTask) {
        self.insert(task, false);
    }

    fn insert(&mut self, task: records::ImmediateTask, resumed: bool) {
        if matches!(&task.task, Some(Task::Effect(effect)) if effect.is_message) {
            self.messages.insert(task.id);
        }
        let entry = Outstanding { task, failures: 0, resumed, start: String::new() };
        self.outstanding.insert(entry.task.id, Box::new(entry));
    }

    /// Adds tasks that a previous shard owner left.
    pub(in crate::shard) fn resume(&mut self, tasks: Vec<records::ImmediateTask>) {
        for task in tasks {
            self.resumed.push_back(task.id);
            self.insert(task, true);
        }
    }

    /// Whether a run's task is certain to be with no worker: this shard owner offered it, and matching has not
    /// acknowledged it.
    pub(in crate::shard) fn is_on_offer(&self, run_id: &str, is_it: impl Fn(&Task) -> bool) -> bool {
        self.outstanding.values().filter(|outstanding| !outstanding.resumed).any(|outstanding| {
            let task = &outstanding.task;
            task.task.as_ref().is_some_and(&is_it)
                && task.execution.as_ref().is_some_and(|execution| execution.run_id == run_id)
        })
    }

    /// The lowest id of a pending task that sends a message.
    pub(in crate::shard) fn first_message(&self) -> Option<i64> {
        self.messages.first().copied()
    }

    /// The number of pending tasks.
    pub(in crate::shard) fn len(&self) -> usize {
        self.outstanding.len()
    }

    /// Whether any task from one execution to another is pending. Worker tasks and visibility tasks do not count.
    pub(in crate::shard) fn has_internal_tasks(&self) -> bool {
        self.outstanding.values().filter_map(|outstanding| outstanding.task.task.as_ref()).any(|task| match task {
            Task::StartChild(_)
            | Task::SignalExternal(_)
            | Task::CancelExternal(_)
            | Task::ReportClose(_)
            | Task::CloseChild(_)
            | Task::AskParent(_)
            | Task::Callback(_)
            | Task::Schedule(_)
            | Task::Effect(_)
            | Task::Batch(_) => true,
            Task::WorkflowTask(_) | Task::ActivityTask(_) | Task::Visibility(_) => false,
        })
    }

    /// Whether a run is starting a child.
    pub(in crate::shard) fn starts_child_of(&self, run_id: &str) -> bool {
        self.outstanding.values().map(|outstanding| &outstanding.task).any(|task| {
            matches!(task.task, Some(Task::StartChild(_)))
                && task.execution.as_ref().is_some_and(|execution| execution.run_id == run_id)
        })
    }

    /// Starts a task again once the current message is handled, like one that a previous owner left.
    pub(in crate::shard) fn run_again(&mut self, id: i64) {
        self.resumed.push_back(id);
    }

    /// Returns the next task that was resumed or is to run again.
    pub(in crate::shard) fn next_resumed(&mut self) -> Option<i64> {
        self.resumed.pop_front()
    }

    /// Returns a pending task.
    pub(in crate::shard) fn get(&self, id: i64) -> Option<&records::ImmediateTask> {
        self.outstanding.get(&id).map(|outstanding| &outstanding.task)
    }

    /// Returns a pending task for modification in memory. Its row does not change.
    pub(in crate::shard) fn get_mut(&mut self, id: i64) -> Option<&mut records::ImmediateTask> {
        self.outstanding.get_mut(&id).map(|outstanding| &mut outstanding.task)
    }

    /// Sets the start request id that a task returned by matching must reuse.
    pub(in crate::shard) fn reuse_start(&mut self, id: i64, start: String) {
        if let Some(outstanding) = self.outstanding.get_mut(&id) {
            outstanding.start = start;
        }
    }

    /// The start request id that a task must reuse; empty if it has none.
    pub(in crate::shard) fn start_of(&self, id: i64) -> &str {
        self.outstanding.get(&id).map_or("", |outstanding| &outstanding.start)
    }

    /// The time of the next retry.
    pub(in crate::shard) fn next_retry(&self) -> Option<Timestamp> {
        self.retries.first().map(|(at, _)| *at)
    }

    /// Pops a task whose retry is due.
    pub(in crate::shard) fn pop_retry(&mut self, now: Timestamp) -> Option<i64> {
        let due = self.next_retry().is_some_and(|at| at <= now);
        if due { self.retries.pop_first().map(|(_, id)| id) } else { None }
    }

    /// Schedules a retry at the given time.
    pub(in crate::shard) fn retry_at(&mut self, id: i64, at: Timestamp) {
        if self.outstanding.contains_key(&id) {
            self.retries.insert((at, id));
        }
    }

    /// Schedules a retry of a failed task, with exponential backoff.
    pub(in crate::shard) fn retry(&mut self, id: i64, now: Timestamp, random: &mut dyn Random) {
        let Some(outstanding) = self.outstanding.get_mut(&id) else { return };
        outstanding.failures = outstanding.failures.saturating_add(1);
        let wait = backoff::exponential(RETRY_INITIAL, 2.0, RETRY_MAX, outstanding.failures);
        self.retries.insert((now + backoff::jitter_down(wait, RETRY_JITTER, random), id));
    }

    /// Drops a pending task from memory. Its row is reloaded later.
    pub(in crate::shard) fn leave(&mut self, id: i64) {
        self.outstanding.remove(&id);
    }

    /// Whether rows could be deleted.
    pub(in crate::shard) fn has_finished(&self) -> bool {
        self.finished > 0
    }

    /// Returns the new ack level once `worth` tasks have finished. All tasks below it are finished. Rows from `left` on
    /// are not all in memory.
    pub(in crate::shard) fn take_ack(&mut self, worth: usize, left: Option<i64>, next_id: i64) -> Option<i64> {
        if self.finished < worth {
            return None;
        }
        self.finished = 0;
        let open = [self.outstanding.first_key_value().map(|(id, _)| *id), self.kept.first().copied(), left];
        self.acked = open.into_iter().flatten().min().unwrap_or(next_id);
        Some(self.acked)
    }

    /// Keeps a task's row in the store although matching has the task. Returns false if the row may already be deleted.
    pub(in crate::shard) fn keep(&mut self, id: i64) -> bool {
        let stored = id >= self.acked;
        if stored {
            self.kept.insert(id);
        }
        stored
    }

    /// Allows a kept row to be deleted.
    pub(in crate::shard) fn release(&mut self, id: i64) {
        self.kept.remove(&id);
    }

    /// Marks a task as finished.
    pub(in crate::shard) fn finish(&mut self, id: i64) {
        if self.outstanding.remove(&id).is_some() {
            self.finished += 1;
            self.messages.remove(&id);
        }
    }
}

/// Converts a task to its stored record.
pub(in crate::shard) fn stored_task(id: i64, key: &ExecutionKey, task: NewTask) -> records::ImmediateTask {
    let task = match task {
        NewTask::Workflow(task) => Task::WorkflowTask(task),
        NewTask::Activity(task) => Task::ActivityTask(task),
        NewTask::StartChild(task) => Task::StartChild(task),
        NewTask::SignalExternal(task) => Task::SignalExternal(task),
        NewTask::CancelExternal(task) => Task::CancelExternal(task),
        NewTask::ReportClose(task) => Task::ReportClose(*task),
        NewTask::CloseChild(task) => Task::CloseChild(*task),
        NewTask::AskParent => Task::AskParent(records::AskParent {}),
        NewTask::Callback(task) => Task::Callback(task),
        NewTask::Schedule(task) => Task::Schedule(task),
        NewTask::Batch(task) => Task::Batch(task),
        NewTask::Effect(task) => Task::Effect(*task),
    };
    records::ImmediateTask { id, execution: Some(execution_ref(key)), task: Some(task) }
}

/// Converts a run's key to the reference that tasks store.
pub(in crate::shard) fn execution_ref(key: &ExecutionKey) -> records::ExecutionRef {
    records::ExecutionRef {
        namespace_id: key.business.namespace_id.to_string(),
        archetype: u32::from(key.business.archetype.0),
        business_id: key.business.business_id.to_string(),
        run_id: key.run_id.to_string(),
    }
}

/// Converts a task's execution reference to the run's key.
pub(in crate::shard) fn execution_key(execution: &records::ExecutionRef) -> ExecutionKey {
    ExecutionKey {
        business: BusinessKey {
            namespace_id: NamespaceId::from(execution.namespace_id.as_str()),
            archetype: Archetype(u16::try_from(execution.archetype).unwrap_or_default()),
            business_id: Arc::from(execution.business_id.as_str()),
        },
        run_id: Arc::from(execution.run_id.as_str()),
    }
}
