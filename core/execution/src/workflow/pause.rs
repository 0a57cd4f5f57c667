//! A paused run records incoming events but dispatches no tasks on its own. There are two exceptions. Activities that
//! were running when the pause began are retried, and an activity is dispatched if an operator unpauses it, resets it
//! or updates its options.

use perdure_kernel::Timestamp;
use perdure_proto::api::{
    enums::{WorkflowExecutionStatus, WorkflowTaskFailedCause},
    history::{
        WorkflowExecutionPausedEventAttributes, WorkflowExecutionUnpausedEventAttributes, history_event::Attributes,
    },
    workflow::WorkflowExecutionPauseInfo,
};
use perdure_proto::records;

use super::{
    activity_control::with_matching,
    draft::{Draft, EventExtras},
    state::WorkflowState,
    task::{TaskFailure, TaskScheduling},
};

/// The search attribute that lists a run's paused parts.
pub const PAUSE_ATTRIBUTE: &str = "TemporalPauseInfo";

impl WorkflowState {
    /// Whether the run is paused.
    pub fn is_paused(&self) -> bool {
        self.status() == WorkflowExecutionStatus::Paused
    }

    /// The pause as clients see it. A run that was closed while it was paused keeps it.
    pub(super) fn pause_info(&self) -> Option<WorkflowExecutionPauseInfo> {
        self.record.pause.as_ref().map(|pause| WorkflowExecutionPauseInfo {
            identity: pause.identity.clone(),
            paused_time: Timestamp::from_nanos(pause.paused_time).to_proto_opt(),
            reason: pause.reason.clone(),
        })
    }

    /// The values of [`PAUSE_ATTRIBUTE`]; empty if nothing is paused. The run's own pause is recorded in events, but
    /// activity pauses are not.
    pub fn pause_entries(&self) -> Vec<String> {
        let mut entries = Vec::new();
        if let Some(pause) = &self.record.pause {
            entries.push(format!("Workflow:{}", self.workflow_id()));
            if !pause.reason.is_empty() {
                entries.push(format!("Reason:{}", pause.reason));
            }
        }
        entries.extend(self.volatile.run.pause_info.iter().cloned());
        entries
    }

    /// Applies a paused event. Idempotent.
    pub(super) fn paused(&mut self, paused: &WorkflowExecutionPausedEventAttributes, at: Timestamp) {
        self.record.set_status(WorkflowExecutionStatus::Paused);
        self.record.pause = Some(records::WorkflowPause {
            paused_time: at.as_nanos(),
            identity: paused.identity.clone(),
            reason: paused.reason.clone(),
            request_id: paused.request_id.clone(),
        });
    }

    /// Applies an unpaused event.
    pub(super) fn unpaused(&mut self, unpaused: &WorkflowExecutionUnpausedEventAttributes) {
        self.record.set_status(WorkflowExecutionStatus::Running);
        if let Some(pause) = self.record.pause.take() {
            self.record.ended_pause_request_id = pause.request_id;
        }
        self.record.unpause_request_id.clone_from(&unpaused.request_id);
    }
}

impl Draft<'_, '_> {
    /// Pauses the run. An unstarted workflow task fails, because it may no longer be dispatched; a running one
    /// continues. Unstarted activities are held.
    pub(crate) fn pause(&mut self, event: WorkflowExecutionPausedEventAttributes) {
        if self.state.task().is_some_and(|task| task.started_time == 0) {
            let cause = WorkflowTaskFailedCause::WorkflowPauseRequestedBeforeTaskStarted;
            self.fail_task(TaskFailure::by_server(cause));
            // This is not a real failure, so the task after the pause is attempt 1.
            self.state.volatile.run.next_task_attempt = 1;
        }
        self.emit_or_buffer(Attributes::WorkflowExecutionPausedEventAttributes(event), EventExtras::default());
        for (id, mut attempt) in self.without_worker() {
            attempt.held = attempt.pause.is_none();
            attempt.stamp += 1;
            self.set_attempt(id, attempt);
        }
    }

    /// Unpauses the run, schedules a workflow task and dispatches the held activities. Attempts that were dispatched
    /// during the pause are dispatched again.
    pub(crate) fn unpause(&mut self, event: Attributes) {
        self.emit_or_buffer(event, EventExtras::default());
        for (id, mut attempt) in self.without_worker() {
            attempt.held = false;
            attempt.stamp += 1;
            let ready = with_matching(&attempt);
            self.set_attempt(id, attempt);
            if ready {
                self.dispatch_activity(id);
            }
        }
        self.schedule_task(TaskScheduling::Dispatch);
    }

    /// The attempts that have not started.
    fn without_worker(&self) -> Vec<(i64, records::ActivityAttempt)> {
        let waiting = self.state.volatile.attempts.iter().filter(|(_, attempt)| attempt.started_time == 0);
        waiting.map(|(id, attempt)| (*id, (**attempt).clone())).collect()
    }
}
