//! Requests about schedules.

use perdure_execution::schedule::spec::canonical;
use perdure_kernel::{Limits, ServiceError, ServiceResult};
use perdure_proto::api::{
    common::{Memo, SearchAttributes},
    enums::WorkflowIdReusePolicy,
    schedule::{Schedule, SchedulePatch, schedule_action::Action},
    workflow::NewWorkflowExecutionInfo,
    workflowservice as ws,
};
use prost::Message;

use super::{
    ids, invalid,
    start::{self, StartContext},
};

/// Length of Temporal's schedule id prefix, which counts against the id limit.
const ID_OVERHEAD: usize = "temporal-sys-scheduler:".len();

/// The timestamp suffix added to the workflow id of a scheduled run.
const SUFFIX: &str = "-2006-01-02T15:04:05Z";

/// Maximum length of a pause or unpause note in bytes.
const NOTES_MAX: usize = 1000;

/// Validates a create request, and converts its spec to the canonical form.
pub(crate) fn create(request: &mut ws::CreateScheduleRequest, rules: &StartContext<'_>) -> ServiceResult<()> {
    let limits = &rules.namespace.limits;
    let (length, max) = (request.schedule_id.len() + ID_OVERHEAD, limits.id_length_max);
    if length > max {
        return Err(invalid(format!("WorkflowId exceeds maximum allowed length ({length}/{max})")));
    }
    if request.schedule_id.is_empty() {
        return Err(invalid("Can't load workflow execution.  WorkflowId not set."));
    }
    if request.request_id.is_empty() {
        return Err(invalid("RequestId is not set on request."));
    }
    ids::request_id(&request.request_id, limits)?;
    schedule(request.schedule.get_or_insert_default(), rules)?;
    attributes(request.search_attributes.as_ref(), rules)?;
    size(request.schedule.as_ref(), request.memo.as_ref(), limits)
}

/// Checks a change.
pub(crate) fn update(request: &mut ws::UpdateScheduleRequest, rules: &StartContext<'_>) -> ServiceResult<()> {
    let limits = &rules.namespace.limits;
    ids::request_id(&request.request_id, limits)?;
    schedule(request.schedule.get_or_insert_default(), rules)?;
    attributes(request.search_attributes.as_ref(), rules)?;
    size(request.schedule.as_ref(), request.memo.as_ref(), limits)
}

/// Checks a patch.
pub(crate) fn patch(request: &mut ws::PatchScheduleRequest, rules: &StartContext<'_>) -> ServiceResult<()> {
    let Some(patch) = &mut request.patch else { return Err(invalid("Patch is not set on request.")) };
    let limits = &rules.namespace.limits;
    ids::request_id(&request.request_id, limits)?;
    notes(patch)?;
    if patch.encoded_len() > limits.blob_size_max {
        return Err(too_large());
    }
    Ok(())
}

fn notes(patch: &SchedulePatch) -> ServiceResult<()> {
    if patch.pause.len() > NOTES_MAX || patch.unpause.len() > NOTES_MAX {
        return Err(invalid("Schedule notes exceeds limit."));
    }
    Ok(())
}

fn schedule(schedule: &mut Schedule, rules: &StartContext<'_>) -> ServiceResult<()> {
    let spec = canonical(schedule.spec.take().unwrap_or_default());
    schedule.spec = Some(spec.map_err(|problem| invalid(format!("Invalid schedule spec: {problem}")))?);
    let action = schedule.action.as_mut().and_then(|action| action.action.as_mut());
    let Some(Action::StartWorkflow(workflow)) = action else {
        return Err(invalid("Only StartWorkflow action is supported for schedules"));
    };
    start_workflow(workflow, rules)
}

/// Checks the workflow that a schedule is to start as if it were started now.
fn start_workflow(workflow: &mut NewWorkflowExecutionInfo, rules: &StartContext<'_>) -> ServiceResult<()> {
    if !workflow.cron_schedule.is_empty() {
        return Err(invalid("Scheduled workflow must not contain CronSchedule"));
    }
    let usual = [WorkflowIdReusePolicy::Unspecified, WorkflowIdReusePolicy::AllowDuplicate];
    if !usual.map(i32::from).contains(&workflow.workflow_id_reuse_policy) {
        return Err(invalid("Scheduled workflow must not contain WorkflowIDReusePolicy"));
    }
    let given = workflow.clone();
    let mut request = ws::StartWorkflowExecutionRequest {
        workflow_id: format!("{}{SUFFIX}", given.workflow_id),
        workflow_type: given.workflow_type,
        task_queue: given.task_queue,
        input: given.input,
        workflow_execution_timeout: given.workflow_execution_timeout,
        workflow_run_timeout: given.workflow_run_timeout,
        workflow_task_timeout: given.workflow_task_timeout,
        retry_policy: given.retry_policy,
        memo: given.memo,
        search_attributes: given.search_attributes,
        user_metadata: given.user_metadata,
        versioning_override: given.versioning_override,
        priority: given.priority,
        ..Default::default()
    };
    start::start(&mut request, rules)?;
    // Its kind may have been left out.
    workflow.task_queue = request.task_queue;
    Ok(())
}

fn attributes(attributes: Option<&SearchAttributes>, rules: &StartContext<'_>) -> ServiceResult<()> {
    perdure_kernel::search_attributes::check(attributes, rules.namespace)
}

fn size(schedule: Option<&Schedule>, memo: Option<&Memo>, limits: &Limits) -> ServiceResult<()> {
    let size = schedule.map_or(0, Message::encoded_len) + memo.map_or(0, Message::encoded_len);
    if size > limits.blob_size_max { Err(too_large()) } else { Ok(()) }
}

fn too_large() -> ServiceError {
    invalid("Blob data size exceeds limit.")
}
