//! Workers' responses to workflow tasks.

use perdure_kernel::ServiceResult;
use perdure_proto::{
    api::{
        command::{Command, command::Attributes},
        enums::ParentClosePolicy,
        workflowservice as ws,
    },
    tokens,
};
use perdure_rpc::{Address, history::WithToken};

use crate::{
    call::{Call, Shared},
    validate::{blobs, ids, versioning},
};

pub(super) async fn respond_workflow_task_completed(
    shared: &Shared,
    call: Call<tokens::WorkflowTask>,
    mut request: ws::RespondWorkflowTaskCompletedRequest,
) -> ServiceResult<ws::RespondWorkflowTaskCompletedResponse> {
    ids::identity(&request.identity, call.limits())?;
    #[expect(deprecated, reason = "older workers still send it")]
    let stamp = request.worker_version_stamp.as_ref();
    versioning::check(
        stamp.map_or("", |stamp| &stamp.build_id),
        stamp.is_some_and(|stamp| stamp.use_versioning),
        request.deployment_options.as_ref(),
        request.sticky_attributes.as_ref().and_then(|sticky| sticky.worker_task_queue.as_ref()),
        call.limits(),
    )?;
    let to = address_of(&call)?;
    shared.access.of_commands(&call.pass, &call.caller.namespace.name, &request.commands).await?;
    find_namespaces(shared, &call, &request.commands).await;
    apply_settings(shared, &call, &mut request.commands);
    let request = Box::new(WithToken { token: call.token, request });
    shared.history.ask(to, call.caller, request, call.permit).await
}

/// Applies the namespace's settings to the commands.
fn apply_settings(shared: &Shared, call: &Call<tokens::WorkflowTask>, commands: &mut [Command]) {
    let own = shared.namespace_settings(call);
    for attributes in commands.iter_mut().filter_map(|command| command.attributes.as_mut()) {
        match attributes {
            Attributes::ScheduleActivityTaskCommandAttributes(activity) => {
                own.fill_activity_retries(&mut activity.retry_policy);
            }
            Attributes::StartChildWorkflowExecutionCommandAttributes(child) => {
                let other = (!child.namespace.is_empty()).then(|| shared.namespaces.settings(&child.namespace));
                other.as_ref().unwrap_or(&own).fill_workflow_retries(&mut child.retry_policy);
                if !own.parent_close_policy {
                    child.set_parent_close_policy(ParentClosePolicy::Abandon);
                }
            }
            Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(next) => {
                own.fill_workflow_retries(&mut next.retry_policy);
            }
            _ => {}
        }
    }
}

/// Loads the other namespaces that commands target into the cache that the shard reads. The shard rejects unknown ones.
async fn find_namespaces(shared: &Shared, call: &Call<tokens::WorkflowTask>, commands: &[Command]) {
    for name in commands.iter().filter_map(named_namespace) {
        if !name.is_empty() && name != call.caller.namespace.name {
            let _ = shared.namespaces.resolve(name).await;
        }
    }
}

/// The namespace that a command names.
fn named_namespace(command: &Command) -> Option<&str> {
    match command.attributes.as_ref()? {
        Attributes::StartChildWorkflowExecutionCommandAttributes(start) => Some(&start.namespace),
        Attributes::SignalExternalWorkflowExecutionCommandAttributes(signal) => Some(&signal.namespace),
        Attributes::RequestCancelExternalWorkflowExecutionCommandAttributes(cancel) => Some(&cancel.namespace),
        _ => None,
    }
}

pub(super) async fn respond_workflow_task_failed(
    shared: &Shared,
    call: Call<tokens::WorkflowTask>,
    mut request: ws::RespondWorkflowTaskFailedRequest,
) -> ServiceResult<ws::RespondWorkflowTaskFailedResponse> {
    ids::identity(&request.identity, call.limits())?;
    if let Some(replacement) = blobs::replacement(request.failure.as_ref(), call.limits()) {
        request.failure = Some(replacement);
    }
    let to = address_of(&call)?;
    let request = Box::new(WithToken { token: call.token, request });
    shared.history.ask(to, call.caller, request, call.permit).await
}

fn address_of(call: &Call<tokens::WorkflowTask>) -> ServiceResult<Address> {
    ids::workflow_and_run(&call.token.workflow_id, &call.token.run_id)?;
    Ok(Address::workflow(call.namespace_id(), &call.token.workflow_id, &call.token.run_id))
}
