//! The request that a batch sends to each target.
//!
//! Every retry sends a target the same request with the same request id, so targets that deduplicate apply it once.

use perdure_proto::{
    api::{
        batch::{
            BatchOperationReset, batch_operation_reset_activities, batch_operation_unpause_activities,
            batch_operation_update_activity_options,
        },
        common::{WorkflowExecution, reset_options::Target},
        enums::ResetType,
        workflowservice::{
            self as ws, reset_activity_request, start_batch_operation_request::Operation, unpause_activity_request,
            update_activity_options_request,
        },
    },
    records::BatchTarget,
};

use super::state::BatchState;
use crate::activity;

/// The identity used when the batch request gives none.
const IDENTITY_DEFAULT: &str = "batch-operation";

/// A request to one target.
#[derive(Clone, Debug, PartialEq)]
pub enum TargetRequest {
    /// Terminate a workflow.
    Terminate(Box<ws::TerminateWorkflowExecutionRequest>),
    /// Ask a workflow to cancel.
    Cancel(Box<ws::RequestCancelWorkflowExecutionRequest>),
    /// Signal a workflow.
    Signal(Box<ws::SignalWorkflowExecutionRequest>),
    /// Delete a workflow.
    Delete(Box<ws::DeleteWorkflowExecutionRequest>),
    /// Reset a workflow.
    Reset(Box<UnresolvedReset>),
    /// Change a workflow's options.
    UpdateOptions(Box<ws::UpdateWorkflowExecutionOptionsRequest>),
    /// Unpause activities.
    UnpauseActivities(Box<ws::UnpauseActivityRequest>),
    /// Reset activities.
    ResetActivities(Box<ws::ResetActivityRequest>),
    /// Change options of activities.
    UpdateActivityOptions(Box<ws::UpdateActivityOptionsRequest>),
    /// A request to a standalone activity.
    Activity(Box<activity::Input>),
}

/// A reset whose event id must be resolved first.
#[derive(Clone, Debug, PartialEq)]
pub struct UnresolvedReset {
    /// The request, without the event id.
    pub request: ws::ResetWorkflowExecutionRequest,
    /// How to find the event.
    pub point: ResetPoint,
}

/// The point to reset to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResetPoint {
    /// The first workflow task.
    First,
    /// The last workflow task.
    Last,
    /// This event.
    Event(i64),
    /// The first workflow task that a build has completed.
    Build {
        /// The build.
        id: String,
        /// Whether to search only this run and not earlier ones.
        current_run_only: bool,
    },
}

impl ResetPoint {
    /// The reset point of an operation; `None` if it specifies none.
    pub fn of(operation: &BatchOperationReset) -> Option<Self> {
        if let Some(options) = &operation.options {
            return Some(match options.target.as_ref()? {
                Target::FirstWorkflowTask(()) => Self::First,
                Target::LastWorkflowTask(()) => Self::Last,
                Target::WorkflowTaskId(id) => Self::Event(*id),
                Target::BuildId(id) => Self::Build { id: id.clone(), current_run_only: options.current_run_only },
            });
        }
        match operation.reset_type() {
            ResetType::FirstWorkflowTask => Some(Self::First),
            ResetType::LastWorkflowTask => Some(Self::Last),
            ResetType::Unspecified => None,
        }
    }
}

impl BatchState {
    /// The request for a target; `None` only if the record is corrupt.
    pub fn call(&self, target: &BatchTarget, namespace: &str) -> Option<TargetRequest> {
        let asked = CommonFields {
            namespace: namespace.to_owned(),
            identity: match self.identity() {
                "" => IDENTITY_DEFAULT.to_owned(),
                given => given.to_owned(),
            },
            reason: self.request.reason.clone(),
            // Two runs of one id may be among the targets.
            request_id: format!("batch-{}-{}", self.key.run_id, target.run_id),
            target,
        };
        asked.call(self.request.operation.as_ref()?.clone())
    }
}

/// The fields shared by all requests to a target.
struct CommonFields<'a> {
    namespace: String,
    identity: String,
    reason: String,
    request_id: String,
    target: &'a BatchTarget,
}

impl CommonFields<'_> {
    fn call(self, operation: Operation) -> Option<TargetRequest> {
        let execution = Some(WorkflowExecution {
            workflow_id: self.target.business_id.clone(),
            run_id: self.target.run_id.clone(),
        });
        let Self { namespace, identity, reason, request_id, target } = self;
        Some(match operation {
            Operation::TerminationOperation(operation) => {
                TargetRequest::Terminate(Box::new(ws::TerminateWorkflowExecutionRequest {
                    namespace,
                    workflow_execution: execution,
                    reason,
                    details: operation.details,
                    identity,
                    ..Default::default()
                }))
            }
            Operation::CancellationOperation(_) => {
                TargetRequest::Cancel(Box::new(ws::RequestCancelWorkflowExecutionRequest {
                    namespace,
                    workflow_execution: execution,
                    identity,
                    request_id,
                    reason,
                    ..Default::default()
                }))
            }
            Operation::SignalOperation(operation) => {
                TargetRequest::Signal(Box::new(ws::SignalWorkflowExecutionRequest {
                    namespace,
                    workflow_execution: execution,
                    signal_name: operation.signal,
                    input: operation.input,
                    identity,
                    request_id,
                    header: operation.header,
                    ..Default::default()
                }))
            }
            Operation::DeletionOperation(_) => TargetRequest::Delete(Box::new(ws::DeleteWorkflowExecutionRequest {
                namespace,
                workflow_execution: execution,
            })),
            Operation::ResetOperation(operation) => {
                let request = ws::ResetWorkflowExecutionRequest {
                    namespace,
                    workflow_execution: execution,
                    reason,
                    request_id,
                    identity,
                    ..Default::default()
                };
                TargetRequest::Reset(Box::new(reset(operation, request)?))
            }
            Operation::UpdateWorkflowOptionsOperation(operation) => {
                TargetRequest::UpdateOptions(Box::new(ws::UpdateWorkflowExecutionOptionsRequest {
                    namespace,
                    workflow_execution: execution,
                    workflow_execution_options: operation.workflow_execution_options,
                    update_mask: operation.update_mask,
                    identity,
                }))
            }
            Operation::UnpauseActivitiesOperation(operation) => {
                use batch_operation_unpause_activities::Activity;
                TargetRequest::UnpauseActivities(Box::new(ws::UnpauseActivityRequest {
                    namespace,
                    execution,
                    identity,
                    activity: operation.activity.map(|activity| match activity {
                        Activity::Type(name) => unpause_activity_request::Activity::Type(name),
                        Activity::MatchAll(all) => unpause_activity_request::Activity::UnpauseAll(all),
                    }),
                    reset_attempts: operation.reset_attempts,
                    reset_heartbeat: operation.reset_heartbeat,
                    jitter: operation.jitter,
                }))
            }
            Operation::ResetActivitiesOperation(operation) => {
                use batch_operation_reset_activities::Activity;
                TargetRequest::ResetActivities(Box::new(ws::ResetActivityRequest {
                    namespace,
                    execution,
                    identity,
                    activity: operation.activity.map(|activity| match activity {
                        Activity::Type(name) => reset_activity_request::Activity::Type(name),
                        Activity::MatchAll(all) => reset_activity_request::Activity::MatchAll(all),
                    }),
                    reset_heartbeat: operation.reset_heartbeat,
                    keep_paused: operation.keep_paused,
                    jitter: operation.jitter,
                    restore_original_options: operation.restore_original_options,
                }))
            }
            Operation::UpdateActivityOptionsOperation(operation) => {
                use batch_operation_update_activity_options::Activity;
                TargetRequest::UpdateActivityOptions(Box::new(ws::UpdateActivityOptionsRequest {
                    namespace,
                    execution,
                    identity,
                    activity: operation.activity.map(|activity| match activity {
                        Activity::Type(name) => update_activity_options_request::Activity::Type(name),
                        Activity::MatchAll(all) => update_activity_options_request::Activity::MatchAll(all),
                    }),
                    activity_options: operation.activity_options,
                    update_mask: operation.update_mask,
                    restore_original: operation.restore_original,
                }))
            }
            Operation::TerminateActivitiesOperation(operation) => {
                TargetRequest::Activity(Box::new(activity::Input::Terminate(ws::TerminateActivityExecutionRequest {
                    namespace,
                    activity_id: target.business_id.clone(),
                    run_id: target.run_id.clone(),
                    identity,
                    request_id,
                    reason: either(operation.reason, reason),
                })))
            }
            Operation::CancelActivitiesOperation(operation) => TargetRequest::Activity(Box::new(
                activity::Input::RequestCancel(ws::RequestCancelActivityExecutionRequest {
                    namespace,
                    activity_id: target.business_id.clone(),
                    run_id: target.run_id.clone(),
                    identity,
                    request_id,
                    reason: either(operation.reason, reason),
                }),
            )),
            Operation::DeleteActivitiesOperation(_) => TargetRequest::Activity(Box::new(activity::Input::Delete)),
        })
    }
}

/// The operation's own reason takes precedence over the batch's.
fn either(own: String, reason: String) -> String {
    if own.is_empty() { reason } else { own }
}

fn reset(operation: BatchOperationReset, mut request: ws::ResetWorkflowExecutionRequest) -> Option<UnresolvedReset> {
    let point = ResetPoint::of(&operation)?;
    #[expect(deprecated, reason = "clients still send it")]
    match operation.options {
        Some(options) => {
            request.reset_reapply_type = options.reset_reapply_type;
            request.reset_reapply_exclude_types = options.reset_reapply_exclude_types;
        }
        None => request.reset_reapply_type = operation.reset_reapply_type,
    }
    request.post_reset_operations = operation.post_reset_operations;
    Some(UnresolvedReset { request, point })
}
