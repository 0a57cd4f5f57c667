//! The visibility queue: rows of lists go to a store beside the main database.
//!
//! A commit that changes what lists show of a run brings an immediate task. Once it is durable, the shard asks
//! the run what lists show of it, gathers such rows and writes them, one write at a time. The task's row stays
//! until that has succeeded, so nothing that was acknowledged is lost; commits never wait for it.

use std::time::Duration;

use perdure_execution::workflow::visibility_record;
use perdure_kernel::{Archetype, Timestamp};
use perdure_persistence::{StoreError, StoreErrorKind, VisibilityChange, shard::ImmediateBatch};
use perdure_proto::records::{self, immediate_task::Task};
use perdure_runtime::Ctx;
use prost::Message;

use super::{
    Shard,
    batcher::{immediate::execution_key, visibility::Due},
    immediate::TaskContext,
    listed::listed,
    memory::job::Job,
    message::ShardMsg,
};

/// The queue's tasks in metrics.
const OPERATION: &str = "VisibilityTask";

/// How long a write may take. After that its outcome is unknown.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a write under way may go on once the shard stops.
const STOP_PATIENCE: Duration = Duration::from_secs(1);

/// Rows of tasks that were left to the store, read at a time.
const PAGE: usize = 100;

/// Wait before they are read again after the store failed.
const READ_RETRY_DELAY: Duration = Duration::from_secs(1);

impl Shard {
    /// A task's turn will come.
    pub(super) fn visibility_due(&mut self, id: i64, now: Timestamp) {
        let execution = self.batcher.immediate.get(id).and_then(|task| task.execution.as_ref());
        let Some(key) = execution.map(execution_key) else { return self.batcher.immediate.finish(id) };
        match self.batcher.visibility.due(id, key, now) {
            Due::Held => {}
            Due::Needless => self.batcher.immediate.finish(id),
            Due::Left => self.batcher.immediate.leave(id),
        }
    }

    /// Asks the runs whose turn has come, and writes what is known by then.
    pub(super) fn deliver_visibility(&mut self, ctx: &mut Ctx<Self>) {
        if self.batcher.visibility.is_empty()
            || !self.batcher.is_open()
            || !self.batcher.visibility.can_go_on(ctx.now())
        {
            return;
        }
        while let Some((id, key)) = self.batcher.visibility.ask_next() {
            self.submit(key.clone().into(), Job::Task { key, id, task_result: None }, ctx);
        }
        self.read_left_tasks(ctx);
        let (Some(writer), Some(changes)) =
            (self.batcher.visibility.writer.clone(), self.batcher.visibility.take_ready())
        else {
            return;
        };
        metrics::histogram!("pending_tasks", "operation" => "VisibilityQueueProcessor", "task_category" => "visibility")
            .record(self.batcher.visibility.len() as f64);
        metrics::counter!("task_requests", "operation" => OPERATION).increment(changes.len() as u64);
        let (epoch, stopping) = (self.epoch, self.batcher.visibility.stopping.raised());
        let given_up = |why| StoreError::new(StoreErrorKind::OutcomeUnknown, "write_visibility", why);
        let work = async move {
            let stop = async {
                stopping.await;
                tokio::time::sleep(STOP_PATIENCE).await;
            };
            tokio::select! {
                biased;
                result = tokio::time::timeout(WRITE_TIMEOUT, writer.write_visibility(changes)) => {
                    result.unwrap_or_else(|_| Err(given_up("the store did not answer in time")))
                }
                () = stop => Err(given_up("the shard stops")),
            }
        };
        ctx.spawn_io(work, move |result| ShardMsg::VisibilityWritten { epoch, result });
    }

    /// Says what lists show of a task's run.
    pub(super) fn read_visibility(&mut self, at: &TaskContext<'_>, now: Timestamp) {
        let change = if at.key.archetype == Archetype::WORKFLOW {
            let run = &at.executions.runs[at.index];
            if run.unsaved.shown.is_some() {
                // What is not durable is not shown. It will be soon.
                self.batcher.visibility.no_answer(at.id);
                return self.batcher.immediate.retry_at(at.id, now + self.parts.settings.lazy_flush);
            }
            let record = listed(visibility_record(&run.state), &*self.parts.namespaces);
            Some(VisibilityChange::Put { record, version: run.version })
        } else {
            self.shown_of_archetype_run(at.key, at.executions, at.index)
        };
        match change {
            Some(change) => self.batcher.visibility.answer(at.id, change),
            None => {
                self.batcher.visibility.forget(at.id);
                self.batcher.immediate.finish(at.id);
            }
        }
    }

    /// A write ended.
    pub(super) fn visibility_written(&mut self, result: Result<(), StoreError>, ctx: &Ctx<Self>) {
        let now = ctx.now();
        let Err(error) = result else {
            for (id, since) in self.batcher.visibility.written() {
                metrics::histogram!("task_latency_queue", "operation" => OPERATION)
                    .record(now.since(since).as_secs_f64());
                self.batcher.immediate.finish(id);
            }
            return;
        };
        metrics::counter!("task_errors", "operation" => OPERATION).increment(1);
        let waiting = self.batcher.visibility.len();
        tracing::warn!(shard = %self.parts.id, %error, waiting, "rows of lists cannot be written; trying again");
        for id in self.batcher.visibility.failed(now, &mut self.random) {
            self.batcher.immediate.finish(id);
        }
    }

    fn read_left_tasks(&mut self, ctx: &mut Ctx<Self>) {
        let Some(from) = self.batcher.visibility.begin_reading() else { return };
        let (store, shard, epoch) = (self.parts.store.clone(), self.parts.id, self.epoch);
        let page = async move { store.read_immediate(shard, from, PAGE).await };
        ctx.spawn_io(page, move |rows| ShardMsg::VisibilityTasksRead { epoch, rows });
    }

    /// Tasks that were left to the store are here.
    pub(super) fn visibility_tasks_read(&mut self, rows: Result<Vec<ImmediateBatch>, StoreError>, ctx: &Ctx<Self>) {
        let (now, from, shard) = (ctx.now(), self.batcher.visibility.left(), self.parts.id);
        let rows = match rows {
            Ok(rows) => rows,
            Err(error) => {
                tracing::warn!(shard = %self.parts.id, %error, "visibility tasks cannot be read; trying again");
                self.batcher.visibility.pause_until(now + READ_RETRY_DELAY);
                return self.batcher.visibility.end_reading(from);
            }
        };
        let mut left = rows.last().filter(|_| rows.len() == PAGE).map(|row| row.last_id + 1);
        let tasks = rows.into_iter().flat_map(|row| match records::ImmediateTasks::decode(row.tasks) {
            Ok(row) => row.tasks,
            Err(error) => {
                tracing::error!(%shard, first_id = row.first_id, %error, "task row is damaged");
                Vec::new()
            }
        });
        for task in tasks {
            let wanted = matches!(task.task, Some(Task::Visibility(_))) && from.is_some_and(|from| task.id >= from);
            if !wanted || self.batcher.immediate.get(task.id).is_some() {
                continue;
            }
            if !self.batcher.visibility.has_capacity() {
                left = Some(task.id);
                break;
            }
            let id = task.id;
            self.batcher.immediate.stage(task);
            self.visibility_due(id, now);
        }
        self.batcher.visibility.end_reading(left);
    }
}
