//! Starting a batch.

use std::sync::Arc;

use perdure_kernel::{BusinessKey, ErrorKind, ExecutionKey, ServiceError, ServiceResult};
use perdure_proto::{
    api::{enums::WorkflowExecutionStatus, workflowservice::StartBatchOperationRequest},
    peer::StartBatch,
    records::{self, BatchTarget},
};

use super::{BatchVerdict, Reply, state::BatchState, step::BatchDraft};
use crate::{
    Env,
    archetype::{NewRun, Verdict},
};

/// Creates a batch. A job id can be reused only after retention has deleted the previous batch.
pub(super) fn start(
    key: &BusinessKey,
    run: Option<&BatchState>,
    start: &StartBatch,
    env: &mut Env<'_>,
) -> ServiceResult<BatchVerdict> {
    if let Some(run) = run {
        if run.record.start_request_id == start.request_id {
            return Ok(Verdict::Reply(Reply::Done));
        }
        return Err(already_started(run));
    }
    let request = start.request.clone().unwrap_or_default();
    let targets = named_targets(&request);
    let run_id = env.run_id();
    let mut record = records::Batch {
        started_at: env.now.as_nanos(),
        start_request_id: start.request_id.clone(),
        expected: i64::try_from(targets.len()).unwrap_or(i64::MAX),
        is_last_page: !targets.is_empty(),
        ..Default::default()
    };
    record.set_status(WorkflowExecutionStatus::Running);
    let mut step = BatchDraft::first(BatchState {
        key: ExecutionKey { business: key.clone(), run_id: run_id.as_str().into() },
        record,
        request: Arc::new(request),
        page: Arc::new(records::BatchPage { targets }),
    });
    step.schedule_next_step(env.now, env.now);
    Ok(Verdict::Begin(NewRun { run_id, transition: step.transition() }, Reply::Done))
}

/// The executions that a request lists explicitly; empty if it has a query.
fn named_targets(request: &StartBatchOperationRequest) -> Vec<BatchTarget> {
    #[expect(deprecated, reason = "clients still send it")]
    let workflows = request.executions.iter().map(|execution| (&execution.workflow_id, &execution.run_id));
    let others = request.target_executions.iter().map(|execution| (&execution.business_id, &execution.run_id));
    let target = |(id, run_id): (&String, &String)| BatchTarget { business_id: id.clone(), run_id: run_id.clone() };
    workflows.chain(others).map(target).collect()
}

fn already_started(run: &BatchState) -> ServiceError {
    let run_id = run.key.run_id.to_string();
    let (what, rule) = if run.is_open() {
        ("is already running", "")
    } else {
        ("already finished", " Workflow Id reuse policy: reject duplicate workflow Id.")
    };
    let text = format!("Workflow execution {what}. WorkflowId: {}, RunId: {run_id}.{rule}", run.job_id());
    let kind = ErrorKind::WorkflowExecutionAlreadyStarted {
        start_request_id: run.record.start_request_id.clone(),
        first_execution_run_id: run_id.clone(),
        run_id,
    };
    ServiceError::new(kind, text)
}
