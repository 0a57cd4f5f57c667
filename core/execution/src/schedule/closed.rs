//! Handling of the final close of a workflow that a schedule started.

use perdure_kernel::ServiceResult;
use perdure_proto::{
    api::{
        common::Payloads,
        enums::WorkflowExecutionStatus,
        history::{HistoryEvent, history_event::Attributes},
    },
    records::{self, ScheduledActionPhase, ScheduledRunClosed},
};
use prost::Message;

use super::{
    Reply, ScheduleVerdict,
    state::{Item, ScheduleState},
    step::ScheduleDraft,
};
use crate::{Env, archetype::Verdict};

/// Largest result or failure that is passed to the next run, in bytes.
const OUTCOME_MAX: usize = 2 * 1024 * 1024 - 1024;

/// Builds the schedule's notification from a workflow's `close` event; `None` for events that do not end a workflow.
pub fn closing(watch: &records::ScheduleWatch, first_run_id: &str, close: &HistoryEvent) -> Option<ScheduledRunClosed> {
    use WorkflowExecutionStatus::{Canceled, Completed, Failed, Terminated, TimedOut};
    let (status, result, failure) = match close.attributes.as_ref()? {
        Attributes::WorkflowExecutionCompletedEventAttributes(close) => (Completed, close.result.clone(), None),
        Attributes::WorkflowExecutionFailedEventAttributes(close) => (Failed, None, close.failure.clone()),
        Attributes::WorkflowExecutionTimedOutEventAttributes(_) => (TimedOut, None, None),
        Attributes::WorkflowExecutionCanceledEventAttributes(_) => (Canceled, None, None),
        Attributes::WorkflowExecutionTerminatedEventAttributes(_) => (Terminated, None, None),
        _ => return None,
    };
    let run_id = first_run_id.to_owned();
    Some(ScheduledRunClosed { action_id: watch.action_id, run_id, status: status.into(), result, failure })
}

/// Records the close. A duplicate notification is ignored.
pub(super) fn closed(
    run: &ScheduleState,
    close: &ScheduledRunClosed,
    env: &mut Env<'_>,
) -> ServiceResult<ScheduleVerdict> {
    let Some(action) = run.actions.get(&close.action_id).cloned() else { return Ok(Verdict::Reply(Reply::Done)) };
    let mut step = ScheduleDraft::new(run, env);
    if action.phase() == ScheduledActionPhase::Starting {
        // The workflow closed before the response to its start arrived.
        step.started(&action, &close.run_id);
    }
    step.forget(close.action_id);
    step.store_last_outcome(close);
    let is_it = |execution: &perdure_proto::api::common::WorkflowExecution| execution.run_id == close.run_id;
    let recent = step.recent().actions.iter_mut();
    for result in recent.filter(|result| result.start_workflow_result.as_ref().is_some_and(is_it)) {
        result.start_workflow_status = close.status;
    }
    if step.state.pauses_on_failure() && !step.state.switches().paused {
        step.pause_after(&action.workflow_id, close);
    }
    Ok(step.finish(Reply::Done))
}

impl ScheduleDraft<'_, '_> {
    /// Stores what is passed to the next run: the latest result, and the latest failure until a result follows it.
    fn store_last_outcome(&mut self, close: &ScheduledRunClosed) {
        let has_values = |result: &&Payloads| !result.payloads.is_empty();
        let result = close.result.as_ref().filter(has_values).filter(|result| result.encoded_len() <= OUTCOME_MAX);
        let failure = close.failure.as_ref().filter(|failure| failure.encoded_len() <= OUTCOME_MAX);
        if result.is_none() && failure.is_none() {
            return;
        }
        let outcome = std::sync::Arc::make_mut(&mut self.state.outcome);
        if let Some(result) = result {
            outcome.last_result = Some(result.clone());
        }
        outcome.last_failure = failure.cloned();
        self.touch(Item::Outcome);
    }

    fn pause_after(&mut self, workflow_id: &str, close: &ScheduledRunClosed) {
        let notes = match close.status() {
            WorkflowExecutionStatus::Failed => {
                let message = close.failure.as_ref().map_or("", |failure| &failure.message);
                format!("paused due to workflow failure: {workflow_id}: {message}")
            }
            WorkflowExecutionStatus::TimedOut => format!("paused due to workflow timeout: {workflow_id}"),
            WorkflowExecutionStatus::Unspecified
            | WorkflowExecutionStatus::Running
            | WorkflowExecutionStatus::Completed
            | WorkflowExecutionStatus::Canceled
            | WorkflowExecutionStatus::Terminated
            | WorkflowExecutionStatus::ContinuedAsNew
            | WorkflowExecutionStatus::Paused => return,
        };
        self.pause(notes);
        self.state.record.changes += 1;
    }
}
