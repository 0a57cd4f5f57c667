//! Checks other read APIs against the history: describe, reverse history and update outcomes.

use std::time::Duration;

use perdure_kernel::invariants::Invariant;
use perdure_proto::api::{
    enums::UpdateWorkflowExecutionLifecycleStage,
    history::HistoryEvent,
    update::{UpdateRef, WaitPolicy},
    workflowservice::{
        DescribeWorkflowExecutionRequest, GetWorkflowExecutionHistoryReverseRequest, PollWorkflowExecutionUpdateRequest,
    },
};

use super::{
    Workload,
    audit::{PAGE_SIZE, RETRY_LIMIT, RunHistory, Runs, closed_as, result_of},
    calls::{SHORT_CALL, rpc},
    journal::RunPart,
    messages::{execution, text},
    updates,
};

/// One in this many runs is checked, because these reads cost as much as the first.
const ONE_IN: usize = 6;

/// The first node, retry limit and deadline of the audit's calls.
const WITHIN: (usize, Duration, Duration) = (1, RETRY_LIMIT, SHORT_CALL);

pub(super) async fn verify(workload: &Workload, runs: &Runs) {
    for (run_id, run) in runs.iter().step_by(ONE_IN) {
        verify_description(workload, run_id, run).await;
        verify_backwards(workload, run_id, run).await;
        verify_updates(workload, run_id, run).await;
    }
}

async fn verify_description(workload: &Workload, run_id: &str, run: &RunHistory) {
    let request = DescribeWorkflowExecutionRequest {
        namespace: workload.0.namespace.clone(),
        execution: Some(execution(&run.workflow_id, run_id)),
    };
    let answer = workload.retry(WITHIN, &request, rpc!(describe_workflow_execution)).await;
    let Some(described) = workload.answered(&run.workflow_id, "describe", answer, &[]) else { return };
    let info = described.workflow_execution_info.unwrap_or_default();
    let is = run.events.last().map(HistoryEvent::event_type).and_then(closed_as);
    if Some(info.status()) != is || usize::try_from(info.history_length).ok() != Some(run.events.len()) {
        let found = format!(
            "run {run_id} has {} events and is {is:?}; it is described with {} and as {:?}",
            run.events.len(),
            info.history_length,
            info.status()
        );
        workload.broken(Invariant::StoredStateAgrees, &run.workflow_id, found);
    }
}

async fn verify_backwards(workload: &Workload, run_id: &str, run: &RunHistory) {
    let mut request = GetWorkflowExecutionHistoryReverseRequest {
        namespace: workload.0.namespace.clone(),
        execution: Some(execution(&run.workflow_id, run_id)),
        maximum_page_size: PAGE_SIZE,
        ..Default::default()
    };
    let mut events = Vec::new();
    loop {
        let answer = workload.retry(WITHIN, &request, rpc!(get_workflow_execution_history_reverse)).await;
        let Some(page) = workload.answered(&run.workflow_id, "read its reverse history", answer, &[]) else { return };
        events.extend(page.history.unwrap_or_default().events);
        if page.next_page_token.is_empty() {
            break;
        }
        request.next_page_token = page.next_page_token;
    }
    events.reverse();
    if events != run.events {
        let found = format!(
            "the forward and reverse histories of run {run_id} differ: {} and {} events",
            run.events.len(),
            events.len()
        );
        workload.broken(Invariant::StoredStateAgrees, &run.workflow_id, found);
    }
}

/// Checks that polling an update returns the outcome in the history.
async fn verify_updates(workload: &Workload, run_id: &str, run: &RunHistory) {
    for (part, result) in run.events.iter().filter_map(|event| result_of(&run.events, event)) {
        let RunPart::Update(update_id) = part else { continue };
        let request = PollWorkflowExecutionUpdateRequest {
            namespace: workload.0.namespace.clone(),
            update_ref: Some(UpdateRef {
                workflow_execution: Some(execution(&run.workflow_id, run_id)),
                update_id: update_id.clone(),
            }),
            wait_policy: Some(WaitPolicy { lifecycle_stage: UpdateWorkflowExecutionLifecycleStage::Completed.into() }),
            ..Default::default()
        };
        let answer = workload.retry(WITHIN, &request, rpc!(poll_workflow_execution_update)).await;
        let Some(response) = workload.answered(&run.workflow_id, "poll an update", answer, &[]) else { continue };
        let reported = updates::success(response.outcome.as_ref()).map(|reported| text(Some(reported)));
        if reported.as_ref() != Some(&result) {
            let found =
                format!("update {update_id} of run {run_id} has the result {result}, but a poll returns {reported:?}");
            workload.broken(Invariant::StoredStateAgrees, &run.workflow_id, found);
        }
    }
}
