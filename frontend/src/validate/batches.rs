//! Validates batch operations. A request that every target would reject is rejected at the start.

use perdure_execution::batch::{OperationKind, ResetPoint};
use perdure_kernel::{Limits, ServiceError, ServiceResult};
use perdure_proto::api::{
    batch::{
        BatchOperationReset, BatchOperationUpdateActivityOptions, batch_operation_reset_activities,
        batch_operation_unpause_activities, batch_operation_update_activity_options,
    },
    enums::ExecutionType,
    workflow::post_reset_operation::Variant,
    workflowservice::{StartBatchOperationRequest, start_batch_operation_request::Operation},
};

use super::{blobs, ids, invalid, priorities, workflow_options};

/// Validates everything except the query, fills in defaults, and returns the operation.
pub(crate) fn start<'a>(request: &'a mut StartBatchOperationRequest, limits: &Limits) -> ServiceResult<&'a Operation> {
    #[expect(deprecated, reason = "clients still send it")]
    let executions = &request.executions;
    let selectors =
        [!request.visibility_query.is_empty(), !executions.is_empty(), !request.target_executions.is_empty()];
    let selectors = selectors.into_iter().filter(|is_given| *is_given).count();
    let operation = request.operation.as_ref().filter(|_| selectors > 0 && !request.reason.is_empty());
    let operation = operation.ok_or_else(incomplete)?;
    if request.job_id.is_empty() {
        return Err(invalid("JobId is not set on request."));
    }
    ids::new_workflow_id(&request.job_id, limits)?;
    if selectors > 1 {
        return Err(invalid("visibility query, executions, and target executions are mutually exclusive"));
    }
    targets(request, operation)?;
    let operation = request.operation.as_mut().ok_or_else(incomplete)?;
    check(operation, limits)?;
    Ok(operation)
}

fn incomplete() -> ServiceError {
    invalid(
        "must provide required parameters: BatchType,Reason,Namespace, AND one of (Query OR Executions OR TargetExecutions)",
    )
}

fn targets(request: &StartBatchOperationRequest, operation: &Operation) -> ServiceResult<()> {
    #[expect(deprecated, reason = "clients still send it")]
    for execution in &request.executions {
        ids::workflow_and_run(&execution.workflow_id, &execution.run_id)?;
    }
    let wanted =
        if OperationKind::of(operation).is_of_activities() { ExecutionType::Activity } else { ExecutionType::Workflow };
    for (index, execution) in request.target_executions.iter().enumerate() {
        let given = execution.r#type();
        // An unspecified type defaults to the one that the operation requires.
        if given != wanted && given != ExecutionType::Unspecified {
            return Err(invalid(format!(
                "target_executions[{index}] has type {}, but operation {} requires {}",
                type_name(given),
                operation_name(operation),
                type_name(wanted)
            )));
        }
        ids::workflow_and_run(&execution.business_id, &execution.run_id)?;
    }
    Ok(())
}

fn type_name(kind: ExecutionType) -> &'static str {
    match kind {
        ExecutionType::Unspecified => "Unspecified",
        ExecutionType::Workflow => "Workflow",
        ExecutionType::Activity => "Activity",
        ExecutionType::NexusOperation => "NexusOperation",
    }
}

/// The operation's name in Temporal's error texts.
pub(crate) fn operation_name(operation: &Operation) -> String {
    let name = match operation {
        Operation::TerminationOperation(_) => "TerminationOperation",
        Operation::SignalOperation(_) => "SignalOperation",
        Operation::CancellationOperation(_) => "CancellationOperation",
        Operation::DeletionOperation(_) => "DeletionOperation",
        Operation::ResetOperation(_) => "ResetOperation",
        Operation::UpdateWorkflowOptionsOperation(_) => "UpdateWorkflowOptionsOperation",
        Operation::UnpauseActivitiesOperation(_) => "UnpauseActivitiesOperation",
        Operation::ResetActivitiesOperation(_) => "ResetActivitiesOperation",
        Operation::UpdateActivityOptionsOperation(_) => "UpdateActivityOptionsOperation",
        Operation::CancelActivitiesOperation(_) => "CancelActivitiesOperation",
        Operation::TerminateActivitiesOperation(_) => "TerminateActivitiesOperation",
        Operation::DeleteActivitiesOperation(_) => "DeleteActivitiesOperation",
    };
    format!("*workflowservice.StartBatchOperationRequest_{name}")
}

fn check(operation: &mut Operation, limits: &Limits) -> ServiceResult<()> {
    match operation {
        Operation::TerminationOperation(operation) => blobs::check(operation.details.as_ref(), limits),
        Operation::SignalOperation(operation) => {
            if operation.signal.is_empty() {
                return Err(invalid("must provide signal name"));
            }
            ids::signal_name(&operation.signal, limits)?;
            blobs::check(operation.input.as_ref(), limits)
        }
        Operation::ResetOperation(operation) => reset(operation, limits),
        Operation::UpdateWorkflowOptionsOperation(operation) => {
            let Some(options) = &mut operation.workflow_execution_options else {
                return Err(invalid("must provide UpdateOptions"));
            };
            let Some(mask) = &operation.update_mask else { return Err(invalid("must provide UpdateMask")) };
            workflow_options::check(options, mask, limits)
        }
        Operation::UnpauseActivitiesOperation(operation) => {
            use batch_operation_unpause_activities::Activity;
            match &operation.activity {
                None => Err(invalid("activity filter must be set")),
                Some(Activity::Type(name)) if name.is_empty() => Err(invalid("must provide ActivityType or MatchAll")),
                Some(Activity::MatchAll(false)) => Err(invalid("must provide ActivityType or MatchAll")),
                Some(Activity::Type(_) | Activity::MatchAll(true)) => Ok(()),
            }
        }
        Operation::ResetActivitiesOperation(operation) => {
            use batch_operation_reset_activities::Activity;
            match &operation.activity {
                None => Err(invalid("activity filter must be set")),
                Some(Activity::Type(name)) if name.is_empty() => Err(no_activity()),
                Some(Activity::MatchAll(false)) => Err(no_activity()),
                Some(Activity::Type(_) | Activity::MatchAll(true)) => Ok(()),
            }
        }
        Operation::UpdateActivityOptionsOperation(operation) => activity_options(operation),
        Operation::CancellationOperation(_)
        | Operation::DeletionOperation(_)
        | Operation::CancelActivitiesOperation(_)
        | Operation::TerminateActivitiesOperation(_)
        | Operation::DeleteActivitiesOperation(_) => Ok(()),
    }
}

fn reset(operation: &mut BatchOperationReset, limits: &Limits) -> ServiceResult<()> {
    if ResetPoint::of(operation).is_none() {
        let has_options = operation.options.is_some();
        let text = if has_options { "batch reset missing target" } else { "unknown batch reset type Unspecified" };
        return Err(invalid(text));
    }
    for operation in &mut operation.post_reset_operations {
        match &mut operation.variant {
            Some(Variant::UpdateWorkflowOptions(update)) => {
                let mask = update.update_mask.as_ref().ok_or_else(|| invalid("must provide UpdateMask"))?;
                workflow_options::check(update.workflow_execution_options.get_or_insert_default(), mask, limits)?;
            }
            Some(Variant::SignalWorkflow(_)) => {
                return Err(invalid("unsupported post reset operation: *workflow.PostResetOperation_SignalWorkflow_"));
            }
            None => return Err(invalid("unsupported post reset operation: <nil>")),
        }
    }
    Ok(())
}

fn activity_options(operation: &BatchOperationUpdateActivityOptions) -> ServiceResult<()> {
    use batch_operation_update_activity_options::Activity;
    match &operation.activity {
        None => return Err(invalid("activity filter must be set")),
        Some(Activity::Type(name)) if name.is_empty() => return Err(no_activity()),
        Some(Activity::MatchAll(false)) => return Err(no_activity()),
        Some(Activity::Type(_) | Activity::MatchAll(true)) => {}
    }
    if operation.restore_original && operation.activity_options.is_some() {
        return Err(invalid("cannot set both activity options and restore original"));
    }
    priorities::check(operation.activity_options.as_ref().and_then(|options| options.priority.as_ref()))
}

fn no_activity() -> ServiceError {
    invalid("Either activity type must be set, or match all should be set to true")
}
