//! A schedule's requests as effects.

use std::time::Duration;

use perdure_kernel::Timestamp;
use perdure_proto::{
    api::{common::WorkflowExecution, enums::WorkflowExecutionStatus, workflowservice as ws},
    records::{ScheduleTask, ScheduleTaskKind},
};

use super::{RequestOutcome, ScheduleRequest, ScheduleState};
use crate::{
    Env,
    archetype::{Effect, EffectOutcome, EffectResponse, Transition},
};

/// How long after a run closes its notification may still be in flight to the schedule.
const REPORT_TIMEOUT: Duration = Duration::from_secs(60);

/// The call for a task; `None` if the task is stale.
pub(super) fn effect(run: &ScheduleState, task: &ScheduleTask, env: &Env<'_>) -> Option<Effect> {
    Some(match run.next_request(task, env.namespace, env.now)? {
        ScheduleRequest::Start(request) => Effect::StartWorkflow(request),
        ScheduleRequest::Cancel(request) => Effect::CancelWorkflow(request),
        ScheduleRequest::Terminate(request) => Effect::TerminateWorkflow(request),
        ScheduleRequest::Check(first) => Effect::DescribeWorkflow(ws::DescribeWorkflowExecutionRequest {
            namespace: env.namespace.name.clone(),
            execution: Some(WorkflowExecution { run_id: String::new(), ..first }),
        }),
        ScheduleRequest::Late => Effect::Skip,
    })
}

/// Applies a call's outcome; `None` if it changes nothing.
pub(super) fn ended(
    run: &ScheduleState,
    task: &ScheduleTask,
    outcome: EffectOutcome,
    env: &mut Env<'_>,
) -> Option<Transition<ScheduleState>> {
    let first_run_id = &run.actions.get(&task.action_id)?.run_id;
    let outcome = match (task.kind(), outcome) {
        (ScheduleTaskKind::Start, Ok(EffectResponse::Started(run_id))) => RequestOutcome::Started(run_id),
        (ScheduleTaskKind::Start, Ok(EffectResponse::Skipped)) => RequestOutcome::Late,
        (ScheduleTaskKind::Start, Err(error)) => RequestOutcome::Refused(error.message.into_owned()),
        (ScheduleTaskKind::Check, Ok(EffectResponse::Described(found)))
            if is_running(&found, first_run_id, env.now) =>
        {
            return None;
        }
        (ScheduleTaskKind::Check, _) => RequestOutcome::Gone,
        // A workflow that has already closed sends its own notification.
        (
            ScheduleTaskKind::Unspecified
            | ScheduleTaskKind::Start
            | ScheduleTaskKind::Cancel
            | ScheduleTaskKind::Terminate,
            _,
        ) => return None,
    };
    run.on_outcome(task.action_id, outcome, env)
}

/// Whether the chain of runs that began with `first_run_id` is still running. A chain that has just closed counts,
/// because its close notification may still be in flight.
fn is_running(found: &ws::DescribeWorkflowExecutionResponse, first_run_id: &str, now: Timestamp) -> bool {
    found.workflow_execution_info.as_ref().is_some_and(|info| {
        let is_open = matches!(info.status(), WorkflowExecutionStatus::Running | WorkflowExecutionStatus::Paused);
        let closed = info.close_time.as_ref().map(Timestamp::from_proto).unwrap_or_default();
        info.first_run_id == first_run_id && (is_open || closed + REPORT_TIMEOUT > now)
    })
}
