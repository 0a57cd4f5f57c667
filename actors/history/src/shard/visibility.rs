//! The visibility queue, which writes visibility records to a store that is separate from the main database.
//!
//! A commit that changes a run's visibility record includes an immediate task. Once that is durable, the shard builds
//! the record from the run and writes such records in batches, one batch at a time. The task's row stays until the
//! write succeeds, so no acknowledged change is lost. Commits never wait for these writes.

use std::time::Duration;

use perdure_execution::workflow::visibility_record;
use perdure_kernel::{Timestamp, random::SplitMix};
use perdure_persistence::{StoreError, StoreErrorKind, VisibilityChange, shard::ImmediateBatch};
use perdure_proto::records::{self, immediate_task::Task};
use perdure_runtime::Ctx;
use prost::Message;

use super::{
    Shard, ShardParts,
    batcher::{
        immediate::{Immediate, execution_key},
        visibility::{Enqueued, VisibilityQueue},
    },
    listed::listed,
    memory::executions::Executions,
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

/// Processes the queue, with only the parts of the shard that this takes.
pub(super) struct VisibilityProcessor<'s> {
    parts: &'s ShardParts,
    queue: &'s mut VisibilityQueue,
    tasks: &'s mut Immediate,
    random: &'s mut SplitMix,
    epoch: u64,
}

impl Shard {
    pub(super) fn visibility(&mut self) -> VisibilityProcessor<'_> {
        VisibilityProcessor {
            parts: &self.parts,
            queue: &mut self.batcher.visibility,
            tasks: &mut self.batcher.immediate,
            random: &mut self.random,
            epoch: self.lifecycle.epoch(),
        }
    }
}

impl VisibilityProcessor<'_> {
    /// Enqueues a visibility task.
    pub(super) fn enqueue(&mut self, id: i64, now: Timestamp) {
        let execution = self.tasks.get(id).and_then(|task| task.execution.as_ref());
        let Some(key) = execution.map(execution_key) else { return self.tasks.finish(id) };
        match self.queue.due(id, key, now) {
            Enqueued::Held => {}
            Enqueued::Needless => self.tasks.finish(id),
            Enqueued::Left => self.tasks.leave(id),
        }
    }

    /// Reloads spilled tasks if there is room, and writes the records that are ready.
    pub(super) fn start_io(&mut self, ctx: &mut Ctx<Shard>) {
        self.read_left_tasks(ctx);
        let (Some(writer), Some(changes)) = (self.queue.writer.clone(), self.queue.take_ready()) else {
            return;
        };
        metrics::histogram!("pending_tasks", "operation" => "VisibilityQueueProcessor", "task_category" => "visibility")
            .record(self.queue.len() as f64);
        metrics::counter!("task_requests", "operation" => OPERATION).increment(changes.len() as u64);
        let (epoch, stopping) = (self.epoch, self.queue.stopping.raised());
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
    pub(super) fn read_record(&mut self, id: i64, executions: &Executions, index: usize, now: Timestamp) {
        let record = if let Some(run) = executions.runs.get(index) {
            if run.unsaved.shown.is_some() {
                // Only durable state may become visible. Retry after the lazy flush.
                self.queue.no_answer(id);
                return self.tasks.retry_at(id, now + self.parts.settings.lazy_flush);
            }
            Some((visibility_record(&run.state), run.version))
        } else {
            executions.archetype_runs.get(index).and_then(|run| {
                Some((self.parts.archetypes.machine(run.key.business.archetype)?.visibility(&run.state)?, run.version))
            })
        };
        match record {
            Some((record, version)) => {
                let record = listed(record, &*self.parts.namespaces);
                self.queue.answer(id, VisibilityChange::Put { record, version });
            }
            None => {
                self.queue.forget(id);
                self.tasks.finish(id);
            }
        }
    }

    /// Handles the result of a write.
    pub(super) fn written(&mut self, result: Result<(), StoreError>, ctx: &Ctx<Shard>) {
        let now = ctx.now();
        let Err(error) = result else {
            for (id, since) in self.queue.written() {
                metrics::histogram!("task_latency_queue", "operation" => OPERATION)
                    .record(now.since(since).as_secs_f64());
                self.tasks.finish(id);
            }
            return;
        };
        metrics::counter!("task_errors", "operation" => OPERATION).increment(1);
        let waiting = self.queue.len();
        tracing::warn!(shard = %self.parts.id, %error, waiting, "visibility records cannot be written; retrying");
        for id in self.queue.failed(now, self.random) {
            self.tasks.finish(id);
        }
    }

    fn read_left_tasks(&mut self, ctx: &mut Ctx<Shard>) {
        let Some(from) = self.queue.begin_reading() else { return };
        let (store, shard, epoch) = (self.parts.store.clone(), self.parts.id, self.epoch);
        let page = async move { store.read_immediate(shard, from, PAGE).await };
        ctx.spawn_io(page, move |rows| ShardMsg::VisibilityTasksRead { epoch, rows });
    }

    /// Handles the result of reloading spilled tasks.
    pub(super) fn tasks_read(&mut self, rows: Result<Vec<ImmediateBatch>, StoreError>, ctx: &Ctx<Shard>) {
        let (now, from, shard) = (ctx.now(), self.queue.left(), self.parts.id);
        let rows = match rows {
            Ok(rows) => rows,
            Err(error) => {
                tracing::warn!(shard = %self.parts.id, %error, "visibility tasks cannot be read; retrying");
                self.queue.pause_until(now + READ_RETRY_DELAY);
                return self.queue.end_reading(from);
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
            if !wanted || self.tasks.get(task.id).is_some() {
                continue;
            }
            if !self.queue.has_capacity() {
                left = Some(task.id);
                break;
            }
            let id = task.id;
            self.tasks.stage(task);
            self.enqueue(id, now);
        }
        self.queue.end_reading(left);
    }
}
