//! Workflow id reuse and conflict policies.

use perdure_kernel::{ErrorKind, ServiceError, ServiceResult, Timestamp};
use perdure_proto::api::enums::{
    ResourceExhaustedCause, ResourceExhaustedScope, WorkflowExecutionStatus, WorkflowIdConflictPolicy,
    WorkflowIdReusePolicy,
};

use super::state::WorkflowState;
use crate::{Env, request_id::is_repeated};

/// What a start does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// Start a run.
    Start,
    /// Terminate the open run and start a new one, in one commit.
    TerminateAndStart,
    /// Return the open run and start nothing.
    UseExisting,
    /// The same request started this run before.
    Repeat,
    /// The same request was attached to this run before.
    RepeatAttached,
}

/// The two policies of a start, as the request gives them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdPolicies {
    /// Applies if the current run is closed.
    pub reuse: WorkflowIdReusePolicy,
    /// Applies if the current run is open.
    pub conflict: WorkflowIdConflictPolicy,
}

impl IdPolicies {
    /// Fills in unset policies and maps the deprecated terminate-if-running to its replacement.
    pub fn normalised(reuse: i32, conflict: i32, default_conflict: WorkflowIdConflictPolicy) -> Self {
        let reuse = WorkflowIdReusePolicy::try_from(reuse).unwrap_or_default();
        let conflict = WorkflowIdConflictPolicy::try_from(conflict).unwrap_or_default();
        match (reuse, conflict) {
            (WorkflowIdReusePolicy::TerminateIfRunning, _) => Self {
                reuse: WorkflowIdReusePolicy::AllowDuplicate,
                conflict: WorkflowIdConflictPolicy::TerminateExisting,
            },
            (WorkflowIdReusePolicy::Unspecified, WorkflowIdConflictPolicy::Unspecified) => {
                Self { reuse: WorkflowIdReusePolicy::AllowDuplicate, conflict: default_conflict }
            }
            (WorkflowIdReusePolicy::Unspecified, conflict) => {
                Self { reuse: WorkflowIdReusePolicy::AllowDuplicate, conflict }
            }
            (reuse, WorkflowIdConflictPolicy::Unspecified) => Self { reuse, conflict: default_conflict },
            (reuse, conflict) => Self { reuse, conflict },
        }
    }
}

/// Whether the same request started an earlier run, which this one continues.
pub fn continues_start(current: &WorkflowState, request_id: &str) -> bool {
    is_repeated(request_id, &current.volatile.run.chain_request_id)
}

/// Applies the policies to the id's current run.
pub fn resolve(
    current: &WorkflowState,
    policies: IdPolicies,
    request_id: &str,
    env: &Env<'_>,
) -> ServiceResult<Resolution> {
    if is_repeated(request_id, &current.volatile.run.create_request_id) {
        return Ok(Resolution::Repeat);
    }
    if current.attached_requests.contains_key(request_id) {
        return Ok(Resolution::RepeatAttached);
    }
    if current.is_open() {
        return match policies.conflict {
            WorkflowIdConflictPolicy::UseExisting => Ok(Resolution::UseExisting),
            WorkflowIdConflictPolicy::TerminateExisting => {
                spaced(current, env, "restarts")?;
                Ok(Resolution::TerminateAndStart)
            }
            WorkflowIdConflictPolicy::Fail | WorkflowIdConflictPolicy::Unspecified => {
                Err(already_started(current, "is already running", ""))
            }
        };
    }
    match policies.reuse {
        WorkflowIdReusePolicy::RejectDuplicate => Err(already_started(
            current,
            "already finished",
            " Workflow Id reuse policy: reject duplicate workflow Id.",
        )),
        WorkflowIdReusePolicy::AllowDuplicateFailedOnly if !ended_unsuccessfully(current.status()) => {
            Err(already_started(
                current,
                "already finished successfully",
                " Workflow Id reuse policy: allow duplicate workflow Id if last run failed.",
            ))
        }
        WorkflowIdReusePolicy::AllowDuplicateFailedOnly
        | WorkflowIdReusePolicy::AllowDuplicate
        | WorkflowIdReusePolicy::TerminateIfRunning
        | WorkflowIdReusePolicy::Unspecified => {
            spaced(current, env, "starts")?;
            Ok(Resolution::Start)
        }
    }
}

fn ended_unsuccessfully(status: WorkflowExecutionStatus) -> bool {
    use WorkflowExecutionStatus::{Canceled, Failed, Terminated, TimedOut};
    matches!(status, Failed | Canceled | Terminated | TimedOut)
}

fn already_started(current: &WorkflowState, what: &str, rule: &str) -> ServiceError {
    let kind = ErrorKind::WorkflowExecutionAlreadyStarted {
        start_request_id: current.volatile.run.create_request_id.clone(),
        run_id: current.run_id().to_owned(),
        first_execution_run_id: current.first_run_id().to_owned(),
    };
    let (workflow_id, run_id) = (current.workflow_id(), current.run_id());
    ServiceError::new(kind, format!("Workflow execution {what}. WorkflowId: {workflow_id}, RunId: {run_id}.{rule}"))
}

/// Enforces the minimum interval between starts of one id, if enabled.
fn spaced(current: &WorkflowState, env: &Env<'_>, what: &str) -> ServiceResult<()> {
    let since_start = env.now.since(Timestamp::from_nanos(current.record.start_time));
    let spacing = env.limits().id_reuse_interval_min;
    if !env.limits().id_reuse_interval_enforced || spacing.is_zero() || since_start > spacing {
        return Ok(());
    }
    let message = format!(
        "Too many {what} for workflow {}. Time since last start: {} ms",
        current.workflow_id(),
        since_start.as_millis()
    );
    Err(ServiceError::exhausted(ResourceExhaustedCause::BusyWorkflow, ResourceExhaustedScope::Namespace, message))
}
