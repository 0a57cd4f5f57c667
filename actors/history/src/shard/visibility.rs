//! The visibility queue, which writes visibility records to a store that is separate from the main database.
//!
//! A commit that changes a run's visibility record includes an immediate task. Once that is durable, the shard builds
//! the record from the run and writes such records in batches, one batch at a time. The task's row stays until the
//! write succeeds, so no acknowledged change is lost. Commits never wait for these writes.

use std::time::Duration;

use perdure_execution::workflow::visibility_record;
use perdure_kernel::{Archetype, Timestamp};
use perdure_persistence::{StoreError, StoreErrorKind, VisibilityChange, shard::ImmediateBatch};
use perdure_proto::records::{self, immediate_task::Task};
use perdure_runtime::Ctx;
use prost::Message;

use super::{
    Shard,
    batcher::{immediate::execution_key, visibility::Enqueued},
    immediate::TaskContext,
    listed::listed,
    memory::job::Job,
    message::ShardMsg,
};

/// The `operation` label of the queue's metrics.
const OPERATION: &str = "VisibilityTask";

/// Timeout of a write. After it, the write's outcome is unknown.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// Grace period for a write in flight when the shard stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// Rows of spilled tasks per read.
const PAGE: usize = 100;

/// Delay before a failed read of spilled tasks is retried.
const READ_RETRY_DELAY: Duration = Duration::from_secs(1);

impl Shard {
    /// Enqueues a visibility task.
    pub(super) fn visibility_due(&mut self, id: i64, now: Timestamp) {
        let execution = self.batcher.immediate.get(id).and_then(|task| task.execution.as_ref());
        let Some(key) = execution.map(execution_key) else { return self.batcher.immediate.finish(id) };
        match self.batcher.visibility.due(id, key, now) {
            Enqueued::Held => {}
            Enqueued::Needless => self.batcher.immediate.finish(id),
            Enqueued::Left => self.batcher.immediate.leave(id),
        }
    }

    /// Requests the records of the next tasks, and writes those that are ready.
    pub(super) fn deliver_visibility(&mut self, ctx: &mut Ctx<Self>) {
        if self.batcher.visibility.is_empty()
            || !self.batcher.is_open()
            || !self.batcher.visibility.can_progress(ctx.now())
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
                tokio::time::sleep(STOP_TIMEOUT).await;
            };
            tokio::select! {
                biased;
                result = tokio::time::timeout(WRITE_TIMEOUT, writer.write_visibility(changes)) => {
                    result.unwrap_or_else(|_| Err(given_up("the store timed out")))
                }
                () = stop => Err(given_up("the shard is stopping")),
            }
        };
        ctx.spawn_io(work, move |result| ShardMsg::VisibilityWritten { epoch, result });
    }

    /// Builds the visibility record of a task's run.
    pub(super) fn read_visibility(&mut self, at: &TaskContext<'_>, now: Timestamp) {
        let change = if at.key.archetype == Archetype::WORKFLOW {
            let run = &at.executions.runs[at.index];
            if run.unsaved.shown.is_some() {
                // Only durable state may become visible. Retry after the lazy flush.
                self.batcher.visibility.no_answer(at.id);
                return self.batcher.immediate.retry_at(at.id, now + self.parts.settings.lazy_flush);
            }
            let record = listed(visibility_record(&run.state), &*self.parts.namespaces);
            Some(VisibilityChange::Put { record, version: run.version })
        } else {
            self.archetype_visibility_change(at.key, at.executions, at.index)
        };
        match change {
            Some(change) => self.batcher.visibility.answer(at.id, change),
            None => {
                self.batcher.visibility.forget(at.id);
                self.batcher.immediate.finish(at.id);
            }
        }
    }

    /// Handles the result of a write.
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
        tracing::warn!(shard = %self.parts.id, %error, waiting, "visibility records cannot be written; retrying");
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

    /// Handles the result of reloading spilled tasks.
    pub(super) fn visibility_tasks_read(&mut self, rows: Result<Vec<ImmediateBatch>, StoreError>, ctx: &Ctx<Self>) {
        let (now, from, shard) = (ctx.now(), self.batcher.visibility.left(), self.parts.id);
        let rows = match rows {
            Ok(rows) => rows,
            Err(error) => {
                tracing::warn!(shard = %self.parts.id, %error, "visibility tasks cannot be read; retrying");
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
