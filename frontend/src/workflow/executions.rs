//! RPCs on existing workflow executions.

use perdure_kernel::{ErrorKind, ServiceError, ServiceResult};
use perdure_proto::api::{
    common::WorkflowExecution,
    enums::{FastForwardPollingResult, ResetReapplyType},
    workflow::post_reset_operation::Variant,
    workflowservice as ws,
};
use perdure_rpc::Address;

use crate::{
    call::{Call, Shared},
    validate::{blobs, ids, invalid, links, time_skipping, workflow_options},
};

/// The default termination reason.
const TERMINATE_REASON_DEFAULT: &str = "terminated by user via frontend";
const TERMINATE_IDENTITY_DEFAULT: &str = "frontend-service";

pub(super) async fn signal_workflow_execution(
    shared: &Shared,
    call: Call<()>,
    request: ws::SignalWorkflowExecutionRequest,
) -> ServiceResult<ws::SignalWorkflowExecutionResponse> {
    let to = address_of(&call, request.workflow_execution.as_ref())?;
    ids::signal_name(&request.signal_name, call.limits())?;
    ids::request_id(&request.request_id, call.limits())?;
    links::check(&request.links, call.limits())?;
    blobs::check(request.input.as_ref(), call.limits())?;
    shared.history.ask(to, call.caller, Box::new(request), call.permit).await
}

pub(super) async fn request_cancel_workflow_execution(
    shared: &Shared,
    call: Call<()>,
    request: ws::RequestCancelWorkflowExecutionRequest,
) -> ServiceResult<ws::RequestCancelWorkflowExecutionResponse> {
    let to = address_of(&call, request.workflow_execution.as_ref())?;
    links::check(&request.links, call.limits())?;
    shared.history.ask(to, call.caller, Box::new(request), call.permit).await
}

pub(super) async fn terminate_workflow_execution(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::TerminateWorkflowExecutionRequest,
) -> ServiceResult<ws::TerminateWorkflowExecutionResponse> {
    let to = address_of(&call, request.workflow_execution.as_ref())?;
    links::check(&request.links, call.limits())?;
    if request.reason.is_empty() {
        request.reason = TERMINATE_REASON_DEFAULT.to_owned();
    }
    if request.identity.is_empty() {
        request.identity = TERMINATE_IDENTITY_DEFAULT.to_owned();
    }
    shared.history.ask(to, call.caller, Box::new(request), call.permit).await
}

pub(super) async fn reset_workflow_execution(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::ResetWorkflowExecutionRequest,
) -> ServiceResult<ws::ResetWorkflowExecutionResponse> {
    if request.request_id.is_empty() {
        return Err(invalid("RequestId is not set on request."));
    }
    ids::request_id(&request.request_id, call.limits())?;
    let to = address_of(&call, request.workflow_execution.as_ref())?;
    #[expect(deprecated, reason = "clients may still send it")]
    let reapply_type = request.reset_reapply_type;
    if ResetReapplyType::try_from(reapply_type).is_err() {
        return Err(invalid(format!("unknown reset reapply type: {reapply_type}")));
    }
    for operation in &mut request.post_reset_operations {
        if let Some(Variant::UpdateWorkflowOptions(update)) = &mut operation.variant {
            let options = update.workflow_execution_options.as_mut();
            time_skipping::check(options.and_then(|options| options.time_skipping_config.as_mut()), call.limits())?;
        }
    }
    shared.history.ask(to, call.caller, Box::new(request), call.permit).await
}

pub(super) async fn delete_workflow_execution(
    shared: &Shared,
    call: Call<()>,
    request: ws::DeleteWorkflowExecutionRequest,
) -> ServiceResult<ws::DeleteWorkflowExecutionResponse> {
    let to = address_of(&call, request.workflow_execution.as_ref())?;
    shared.history.ask(to, call.caller, Box::new(request), call.permit).await
}

pub(super) async fn update_workflow_execution_options(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::UpdateWorkflowExecutionOptionsRequest,
) -> ServiceResult<ws::UpdateWorkflowExecutionOptionsResponse> {
    let execution = request.workflow_execution.clone().unwrap_or_default();
    if execution.workflow_id.is_empty() {
        return Err(invalid("WorkflowId is not set on request."));
    }
    let Some(mask) = &request.update_mask else { return Err(invalid("UpdateMask is required")) };
    let Some(options) = &mut request.workflow_execution_options else {
        return Err(invalid("WorkflowExecutionOptions is required"));
    };
    workflow_options::check(options, mask, call.limits())?;
    let to = ids::address_of_run(call.namespace_id(), &execution.workflow_id, &execution.run_id)?;
    shared.history.ask(to, call.caller, Box::new(request), call.permit).await
}

pub(super) async fn poll_workflow_execution_time_skipping(
    shared: &Shared,
    call: Call<()>,
    request: ws::PollWorkflowExecutionTimeSkippingRequest,
) -> ServiceResult<ws::PollWorkflowExecutionTimeSkippingResponse> {
    let to = address_of(&call, request.workflow_execution.as_ref())?;
    time_skipping::require_enabled(call.limits())?;
    time_skipping::fast_forward_id(&request.fast_forward_id)?;
    let answer = shared.history.ask(to, call.caller, request, call.permit);
    let ask_again = || ws::PollWorkflowExecutionTimeSkippingResponse {
        fast_forward_polling_result: FastForwardPollingResult::PollTimeout.into(),
        ..Default::default()
    };
    shared.or_leave(answer, ask_again).await
}

pub(super) async fn pause_workflow_execution(
    shared: &Shared,
    call: Call<()>,
    request: ws::PauseWorkflowExecutionRequest,
) -> ServiceResult<ws::PauseWorkflowExecutionResponse> {
    if !call.limits().workflow_pause {
        let namespace = &call.caller.namespace.name;
        let text = format!("workflow pause is not enabled for namespace: {namespace}");
        return Err(ServiceError::new(ErrorKind::Unimplemented, text));
    }
    ids::pause_texts(&request.reason, &request.request_id, &request.identity, call.limits())?;
    let to = ids::address_of_run(call.namespace_id(), &request.workflow_id, &request.run_id)?;
    shared.history.ask(to, call.caller, Box::new(request), call.permit).await
}

pub(super) async fn unpause_workflow_execution(
    shared: &Shared,
    call: Call<()>,
    request: ws::UnpauseWorkflowExecutionRequest,
) -> ServiceResult<ws::UnpauseWorkflowExecutionResponse> {
    ids::pause_texts(&request.reason, &request.request_id, &request.identity, call.limits())?;
    let to = ids::address_of_run(call.namespace_id(), &request.workflow_id, &request.run_id)?;
    shared.history.ask(to, call.caller, Box::new(request), call.permit).await
}

pub(super) async fn describe_workflow_execution(
    shared: &Shared,
    call: Call<()>,
    request: ws::DescribeWorkflowExecutionRequest,
) -> ServiceResult<ws::DescribeWorkflowExecutionResponse> {
    let to = address_of(&call, request.execution.as_ref())?;
    shared.history.ask(to, call.caller, request, call.permit).await
}

pub(super) async fn reset_sticky_task_queue(
    shared: &Shared,
    call: Call<()>,
    request: ws::ResetStickyTaskQueueRequest,
) -> ServiceResult<ws::ResetStickyTaskQueueResponse> {
    let to = address_of(&call, request.execution.as_ref())?;
    shared.history.ask(to, call.caller, request, call.permit).await
}

/// The execution that a request names.
pub(super) fn address_of(call: &Call<()>, execution: Option<&WorkflowExecution>) -> ServiceResult<Address> {
    let execution = ids::execution(execution)?;
    Ok(Address::workflow(call.namespace_id(), &execution.workflow_id, &execution.run_id))
}
