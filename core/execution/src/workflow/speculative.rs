//! The speculative workflow task, which is scheduled only to deliver updates.
//!
//! It exists only in memory. Its events have ids but are not in the history, so nothing is written if all its updates
//! are rejected. Any other change to the run first converts it to a normal task and writes its events. If it is lost,
//! the client's retry of the update or the schedule-to-start timeout recovers it.

use std::time::Duration;

use perdure_kernel::{Limits, backoff, time::span};
use perdure_proto::{
    api::{enums::TaskQueueKind, workflowservice::RespondWorkflowTaskCompletedRequest},
    records,
};

use super::{
    change::NewTask,
    draft::Draft,
    state::WorkflowState,
    task::{TaskScheduling, as_nanos, dispatch, nanos},
};

/// The schedule-to-start timeout on the normal queue. Nothing else recovers a task that did not reach matching.
const SCHEDULE_TO_START: Duration = Duration::from_secs(5);

/// The type name of the only message that writes no event.
const REJECTION: &str = "temporal.api.update.v1.Rejection";

impl WorkflowState {
    /// Whether the pending workflow task is in memory only.
    pub fn task_is_speculative(&self) -> bool {
        self.task().is_some_and(|task| task.speculative)
    }

    /// Whether this completion discards a speculative task: it has no commands, accepts no update, and the worker can
    /// handle receiving the same events again.
    pub(crate) fn drops_task(
        &self,
        task: &records::WorkflowTask,
        request: &RespondWorkflowTaskCompletedRequest,
        limits: &Limits,
    ) -> bool {
        if !task.speculative || !request.commands.is_empty() || request.force_create_new_workflow_task {
            return false;
        }
        let takes_events_again = request
            .capabilities
            .as_ref()
            .is_some_and(|capabilities| capabilities.discard_speculative_workflow_task_with_events);
        let events_max = if takes_events_again { limits.speculative_task_events_max } else { 0 };
        // The completed event follows the last started one.
        let events = self.next_event_id() - self.record.last_completed_started_event_id - 2;
        if usize::try_from(events).unwrap_or(0) > events_max {
            return false;
        }
        let rejects = |name: &str| name.rsplit('/').next() == Some(REJECTION);
        request.messages.iter().all(|message| message.body.as_ref().is_some_and(|body| rejects(&body.type_url)))
    }
}

impl Draft<'_, '_> {
    /// Schedules a speculative workflow task. The caller must check that no task is pending.
    pub(crate) fn schedule_speculative_task(&mut self, delivery: TaskScheduling) {
        let default = span(self.state.start.workflow_task_timeout.as_ref());
        let cap = self.env.limits().workflow_task_retry_interval_max;
        let timeout = backoff::workflow_task_timeout(default, 1, cap, self.env.random);
        let queue = self.state.current_queue();
        let sticky = queue.kind() == TaskQueueKind::Sticky;
        let to_start = if sticky { nanos(self.state.volatile.run.sticky_schedule_to_start) } else { SCHEDULE_TO_START };
        let now = self.now();
        let task = records::WorkflowTask {
            scheduled_event_id: self.state.next_event_id(),
            attempt: 1,
            scheduled_time: now.as_nanos(),
            original_scheduled_time: now.as_nanos(),
            timeout: as_nanos(timeout),
            schedule_to_start_at: (now + to_start).as_nanos(),
            task_queue: queue.name,
            sticky,
            speculative: true,
            ..Default::default()
        };
        if delivery == TaskScheduling::Dispatch {
            self.tasks.push(NewTask::Workflow(dispatch(&self.state, &task)));
        }
        // The first task's backoff stays in place, so that the run still starts on time if this task is discarded.
        self.state.volatile.run.task = Some(task);
        self.keeps_speculative = true;
    }

    /// Converts a speculative task to a normal one and writes its events. Called before any other change to the run.
    pub(crate) fn write_speculative_task(&mut self) {
        let Some(task) = self.state.volatile.run.task.as_mut().filter(|task| task.speculative) else { return };
        task.speculative = false;
        let mut task = task.clone();
        self.state.volatile.run.first_task_at = 0;
        // The worker's identity is omitted, because Temporal no longer has it at this point.
        self.write_task_events(&mut task, "", None);
        self.state.volatile.run.task = Some(task);
    }

    /// Replaces a speculative task whose completion was malformed. The new task carries the same updates and goes to
    /// the normal queue.
    pub(crate) fn renew_speculative_task(&mut self) {
        self.state.volatile.run.task = None;
        self.clear_sticky();
        self.schedule_speculative_task(TaskScheduling::Dispatch);
    }
}
