//! Deletes closed workflows and checks that nothing is left of them.

use std::time::Duration;

use perdure_kernel::invariants::Invariant;
use perdure_proto::api::workflowservice::{
    CountWorkflowExecutionsRequest, DeleteWorkflowExecutionRequest, DescribeWorkflowExecutionRequest,
};
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::{
    RETRY_LIMIT, Workload,
    calls::{SHORT_CALL, rpc},
    journal::ChainEnd,
    messages::execution,
};

/// Deletion is asynchronous and may take this long after it is acknowledged.
const GONE_WITHIN: Duration = Duration::from_secs(60);

/// Deletes the last run of a workflow. Returns true if that was acknowledged.
pub(super) async fn delete(workload: &Workload, first: usize, workflow_id: &str, end: &ChainEnd) -> bool {
    let request = DeleteWorkflowExecutionRequest {
        namespace: workload.0.namespace.clone(),
        workflow_execution: Some(execution(workflow_id, &end.run_id)),
    };
    let answer = workload.retry((first, RETRY_LIMIT, SHORT_CALL), &request, rpc!(delete_workflow_execution)).await;
    match answer.result {
        Ok(_) => true,
        // An earlier attempt with an unknown outcome took effect.
        Err(status) if status.code() == Code::NotFound && answer.ambiguous => true,
        Err(status) => {
            workload.refused(workflow_id, "delete", &status);
            false
        }
    }
}

/// Checks that a deleted run is neither described nor counted.
pub(super) async fn verify(workload: &Workload, workflow_id: &str, run_id: &str) {
    let within = (0, GONE_WITHIN, SHORT_CALL);
    let describe = DescribeWorkflowExecutionRequest {
        namespace: workload.0.namespace.clone(),
        execution: Some(execution(workflow_id, run_id)),
    };
    let count = CountWorkflowExecutionsRequest {
        namespace: workload.0.namespace.clone(),
        query: format!("WorkflowId = '{workflow_id}' AND RunId = '{run_id}'"),
    };
    let give_up = Instant::now() + GONE_WITHIN;
    loop {
        let described = workload.retry(within, &describe, rpc!(describe_workflow_execution)).await;
        let described = workload.answered(workflow_id, "describe", described, &[Code::NotFound]).is_some();
        let counted = workload.retry(within, &count, rpc!(count_workflow_executions)).await;
        let counted = workload.answered(workflow_id, "count", counted, &[]).map_or(0, |answer| answer.count);
        if !described && counted == 0 {
            return;
        }
        if Instant::now() > give_up {
            let found = format!("run {run_id} was deleted; described: {described}, counted: {counted}");
            return workload.broken(Invariant::DeletedIsGone, workflow_id, found);
        }
        sleep(Duration::from_millis(500)).await;
    }
}
