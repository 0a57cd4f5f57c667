//! Routes the shard's own work, which has no caller: immediate tasks, timers and visibility records.

use perdure_kernel::Timestamp;
use perdure_persistence::{StoreError, shard::TimerRow};
use perdure_proto::records::immediate_task::Task;
use perdure_runtime::Ctx;

use super::{
    Shard,
    batcher::{immediate::execution_key, timers::PAGE},
    memory::job::{Job, TaskResult},
    message::ShardMsg,
};

/// Maximum timers fired before other messages are handled.
const FIRES_PER_TICK_MAX: usize = 1_000;

impl Shard {
    /// Starts the tasks that a previous owner left, and those that are to run again.
    pub(super) fn begin_resumed(&mut self, ctx: &mut Ctx<Self>) {
        while let Some(id) = self.batcher.immediate.next_resumed() {
            match self.batcher.immediate.get(id).and_then(|task| task.task.as_ref()) {
                // A worker task may be stale, so check it against the run.
                Some(Task::WorkflowTask(_) | Task::ActivityTask(_)) => self.submit_task(id, None, ctx),
                Some(_) | None => self.begin_task(id, ctx),
            }
        }
    }

    /// Starts the retries that are due.
    pub(super) fn retry_tasks(&mut self, now: Timestamp, ctx: &mut Ctx<Self>) {
        while let Some(id) = self.batcher.immediate.pop_retry(now) {
            self.begin_task(id, ctx);
        }
    }

    /// Starts a task whose commit is durable.
    pub(super) fn begin_task(&mut self, id: i64, ctx: &mut Ctx<Self>) {
        if self.lifecycle.exit().is_some() {
            // The next owner finds it in the store. Tasks can create tasks without end, and the shard would never stop.
            return;
        }
        match self.batcher.immediate.get(id).map(|task| task.task.as_ref()) {
            None => {}
            // A newer version wrote this unknown kind of task. Keep its row for that version.
            Some(None) => tracing::error!(shard = %self.parts.id, id, "immediate task of an unknown kind"),
            Some(Some(Task::WorkflowTask(_) | Task::ActivityTask(_))) => self.offer(id, ctx),
            Some(Some(Task::Effect(task))) if task.notice.is_some() => self.send_notice(id, ctx),
            Some(Some(
                Task::StartChild(_)
                | Task::SignalExternal(_)
                | Task::CancelExternal(_)
                | Task::Callback(_)
                | Task::Schedule(_)
                | Task::Effect(_)
                | Task::Batch(_)
                | Task::AskParent(_),
            )) => self.submit_task(id, None, ctx),
            Some(Some(Task::ReportClose(_))) => self.report_close(id, ctx),
            Some(Some(Task::CloseChild(_))) => self.close_child(id, ctx),
            Some(Some(Task::Visibility(_))) => self.visibility().enqueue(id, ctx.now()),
        }
    }

    /// Handles the response to a task's call.
    pub(super) fn on_task_result(&mut self, id: i64, task_result: TaskResult, ctx: &mut Ctx<Self>) {
        // A task without an entry belongs to an earlier lease, or another response has finished it.
        let Some(Some(task)) = self.batcher.immediate.get(id).map(|task| task.task.as_ref()) else { return };
        match (task, task_result) {
            (Task::WorkflowTask(_) | Task::ActivityTask(_), TaskResult::Notified(result)) => {
                self.offered(id, result, ctx)
            }
            (Task::Effect(task), task_result) if task.notice.is_some() => self.notice_ended(id, task_result, ctx),
            (Task::ReportClose(_) | Task::CloseChild(_) | Task::Batch(_), TaskResult::Notified(result)) => {
                self.on_response(id, result, ctx);
            }
            (
                Task::StartChild(_)
                | Task::SignalExternal(_)
                | Task::CancelExternal(_)
                | Task::Schedule(_)
                | Task::Effect(_)
                | Task::AskParent(_),
                task_result,
            )
            | (Task::Callback(_), task_result @ TaskResult::Delivered(_)) => {
                self.submit_task(id, Some(task_result), ctx)
            }
            (_, TaskResult::Started(_) | TaskResult::Delivered(_) | TaskResult::Effect(_))
            | (Task::Callback(_) | Task::Visibility(_), TaskResult::Notified(_)) => {}
        }
    }

    fn submit_task(&mut self, id: i64, task_result: Option<TaskResult>, ctx: &mut Ctx<Self>) {
        let Some(execution) = self.batcher.immediate.get(id).and_then(|task| task.execution.as_ref()) else { return };
        let key = execution_key(execution);
        self.submit(key.clone().into(), Job::Task { key, id, task_result }, ctx);
    }

    /// Wakes the runs whose timers are due.
    pub(super) fn fire_timers(&mut self, now: Timestamp, ctx: &mut Ctx<Self>) {
        let time_of_day = ctx.to_time_of_day(now);
        for _ in 0..FIRES_PER_TICK_MAX {
            let Some((entry, key)) = self.batcher.timers.pop_due(time_of_day) else { break };
            self.submit(key.clone().into(), Job::Wake { key, entry, archived: None }, ctx);
        }
        if let Some(after) = self.batcher.timers.begin_page(now) {
            let (store, shard, epoch) = (self.parts.store.clone(), self.parts.id, self.lifecycle.epoch());
            let page = async move { store.read_timers(shard, after, Timestamp::MAX, PAGE).await };
            ctx.spawn_io(page, move |rows| ShardMsg::TimersRead { epoch, rows });
        }
    }

    /// Handles the result of a page read.
    pub(super) fn timers_read(&mut self, rows: Result<Vec<TimerRow>, StoreError>, now: Timestamp) {
        match rows {
            Ok(rows) => self.batcher.timers.end_page(rows),
            Err(error) => {
                tracing::warn!(shard = %self.parts.id, %error, "timers cannot be read; retrying");
                self.batcher.timers.page_failed(now);
            }
        }
    }

    /// Requests the records of the next visibility tasks, and writes those that are ready.
    pub(super) fn deliver_visibility(&mut self, ctx: &mut Ctx<Self>) {
        let queue = &mut self.batcher.visibility;
        if queue.is_empty() || !self.lifecycle.holds_lease() || !queue.can_progress(ctx.now()) {
            return;
        }
        while let Some((id, key)) = self.batcher.visibility.ask_next() {
            self.submit(key.clone().into(), Job::Task { key, id, task_result: None }, ctx);
        }
        self.visibility().start_io(ctx);
    }
}
