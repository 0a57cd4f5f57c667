//! `DescribeBatchOperation`.

use perdure_kernel::Timestamp;
use perdure_proto::api::{
    common::Execution,
    enums::{BatchOperationState, ExecutionType, WorkflowExecutionStatus},
    workflowservice::DescribeBatchOperationResponse,
};

use super::{BatchVerdict, OperationKind, Reply, state::BatchState};
use crate::archetype::Verdict;

/// Describes the batch. Unlike Temporal, this also reports the counts of a stopped or failed batch.
pub(super) fn describe(run: &BatchState) -> BatchVerdict {
    let record = &run.record;
    let done = record.succeeded + record.failed;
    let kind = run.kind();
    let mut described = DescribeBatchOperationResponse {
        operation_type: kind.map(OperationKind::shown).unwrap_or_default().into(),
        job_id: run.job_id().to_owned(),
        start_time: Timestamp::from_nanos(record.started_at).to_proto_opt(),
        close_time: Timestamp::from_nanos(record.closed_at).to_proto_opt(),
        total_operation_count: match record.status() {
            WorkflowExecutionStatus::Completed => done,
            // The estimate does not include targets that appeared after it was made.
            _running_or_failed => record.expected.max(done),
        },
        complete_operation_count: record.succeeded,
        failure_operation_count: record.failed,
        identity: run.identity().to_owned(),
        reason: reason(run),
        query: run.request.visibility_query.clone(),
        executions: executions(run),
        ..Default::default()
    };
    described.set_state(state_of(record.status()));
    Verdict::Reply(Reply::Described(Box::new(described)))
}

/// Maps a status to the public batch state.
pub(super) fn state_of(status: WorkflowExecutionStatus) -> BatchOperationState {
    match status {
        WorkflowExecutionStatus::Running | WorkflowExecutionStatus::Paused => BatchOperationState::Running,
        WorkflowExecutionStatus::Completed => BatchOperationState::Completed,
        WorkflowExecutionStatus::Unspecified
        | WorkflowExecutionStatus::Failed
        | WorkflowExecutionStatus::Canceled
        | WorkflowExecutionStatus::Terminated
        | WorkflowExecutionStatus::ContinuedAsNew
        | WorkflowExecutionStatus::TimedOut => BatchOperationState::Failed,
    }
}

/// The reason given at the start, with the last error appended. The response has no field for the error.
fn reason(run: &BatchState) -> String {
    let given = &run.request.reason;
    match &*run.record.trouble {
        "" => given.clone(),
        trouble if run.record.status() == WorkflowExecutionStatus::Failed => format!("{given} (failed: {trouble})"),
        trouble => format!("{given} (trying again: {trouble})"),
    }
}

fn executions(run: &BatchState) -> Vec<Execution> {
    let of_activities = run.kind().is_some_and(OperationKind::is_of_activities);
    let of = if of_activities { ExecutionType::Activity } else { ExecutionType::Workflow };
    #[expect(deprecated, reason = "clients still send it")]
    let workflows = run.request.executions.iter().map(|execution| Execution {
        r#type: of.into(),
        business_id: execution.workflow_id.clone(),
        run_id: execution.run_id.clone(),
    });
    workflows.chain(run.request.target_executions.iter().cloned()).collect()
}
