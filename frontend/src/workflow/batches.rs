//! RPCs on batch operations.

use perdure_execution::batch::{DIVISION, Input, OperationKind, Reply, info};
use perdure_kernel::{BusinessKey, ErrorKind, ServiceError, ServiceResult, visibility::NAMESPACE_DIVISION};
use perdure_proto::{
    api::{
        common::WorkflowExecution,
        enums::{ResourceExhaustedCause, ResourceExhaustedScope},
        workflowservice as ws,
    },
    peer::StartBatch,
};
use perdure_rpc::Address;
use perdure_visibility::ArchetypeNames;

use crate::{
    call::{Call, Shared},
    validate::{batches as check, invalid},
    visibility::{count, page, query},
};

pub(super) async fn start_batch_operation(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::StartBatchOperationRequest,
) -> ServiceResult<ws::StartBatchOperationResponse> {
    if !call.limits().batches {
        let text = "Batch operation feature are disabled on this namespace.";
        return Err(ServiceError::new(ErrorKind::PermissionDenied, text));
    }
    let operation = check::start(&mut request, call.limits())?;
    let is_of_activities = OperationKind::of(operation).is_of_activities();
    if is_of_activities && !(call.limits().activity_batches && call.limits().standalone_activities) {
        let name = check::operation_name(operation);
        return Err(invalid(format!("The operation type {name} is not supported for this namespace")));
    }
    if !request.visibility_query.is_empty() {
        let archetype = is_of_activities.then_some(&ArchetypeNames::ACTIVITY);
        query(&call, archetype, &request.visibility_query)
            .map_err(|error| invalid(format!("invalid visibility query: {}", error.message)))?;
    }
    let running = query(&call, None, &format!("{NAMESPACE_DIVISION} = '{DIVISION}' AND ExecutionStatus = 'Running'"))?;
    let (running, _) = count(shared, &call, &running).await?;
    if usize::try_from(running).is_ok_and(|running| running >= call.limits().batches_max) {
        return Err(ServiceError::exhausted(
            ResourceExhaustedCause::ConcurrentLimit,
            ResourceExhaustedScope::Namespace,
            "Max concurrent batch operations is reached",
        ));
    }
    refuse_id_of_workflow(shared, &call, &request.job_id).await?;
    let id = request.job_id.clone();
    let start = StartBatch { request: Some(request), request_id: shared.ids.uuid() };
    ask(shared, call, &id, Input::Start(Box::new(start))).await?;
    Ok(ws::StartBatchOperationResponse {})
}

pub(super) async fn stop_batch_operation(
    shared: &Shared,
    call: Call<()>,
    request: ws::StopBatchOperationRequest,
) -> ServiceResult<ws::StopBatchOperationResponse> {
    require_id(&request.job_id)?;
    if request.reason.is_empty() {
        return Err(invalid("Reason is not set on request."));
    }
    let id = request.job_id.clone();
    ask(shared, call, &id, Input::Stop(request)).await?;
    Ok(ws::StopBatchOperationResponse {})
}

pub(super) async fn describe_batch_operation(
    shared: &Shared,
    call: Call<()>,
    request: ws::DescribeBatchOperationRequest,
) -> ServiceResult<ws::DescribeBatchOperationResponse> {
    require_id(&request.job_id)?;
    match ask(shared, call, &request.job_id, Input::Describe).await? {
        Reply::Described(answer) => Ok(*answer),
        Reply::Done => Err(ServiceError::internal("a batch operation returned an unexpected reply")),
    }
}

pub(super) async fn list_batch_operations(
    shared: &Shared,
    call: Call<()>,
    request: ws::ListBatchOperationsRequest,
) -> ServiceResult<ws::ListBatchOperationsResponse> {
    let query = query(&call, None, &format!("{NAMESPACE_DIVISION} = '{DIVISION}'"))?;
    let (records, next_page_token) = page(shared, &call, &query, request.page_size, &request.next_page_token).await?;
    Ok(ws::ListBatchOperationsResponse { operation_info: records.iter().map(info).collect(), next_page_token })
}

/// Sends a request to the batch operation and waits for the reply.
async fn ask(shared: &Shared, call: Call<()>, job_id: &str, input: Input) -> ServiceResult<Reply> {
    let to = Address::current(BusinessKey::batch(call.namespace_id(), job_id));
    shared.history.act(to, call.caller, input, call.permit).await
}

fn require_id(job_id: &str) -> ServiceResult<()> {
    if job_id.is_empty() { Err(invalid("JobId is not set on request.")) } else { Ok(()) }
}

/// Rejects a job id that a workflow already has, because clients see batch operations as workflows.
async fn refuse_id_of_workflow(shared: &Shared, call: &Call<()>, job_id: &str) -> ServiceResult<()> {
    let request = ws::DescribeWorkflowExecutionRequest {
        namespace: call.caller.namespace.name.clone(),
        execution: Some(WorkflowExecution { workflow_id: job_id.to_owned(), run_id: String::new() }),
    };
    let to = Address::workflow(call.namespace_id(), job_id, "");
    let found: ws::DescribeWorkflowExecutionResponse =
        match shared.history.ask(to, call.caller.clone(), request, None).await {
            Ok(found) => found,
            Err(error) if error.kind == ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        };
    let info = found.workflow_execution_info.unwrap_or_default();
    let run_id = info.execution.unwrap_or_default().run_id;
    let text = format!("Workflow execution already exists. WorkflowId: {job_id}, RunId: {run_id}.");
    let kind = ErrorKind::WorkflowExecutionAlreadyStarted {
        start_request_id: String::new(),
        run_id,
        first_execution_run_id: info.first_run_id,
    };
    Err(ServiceError::new(kind, text))
}
