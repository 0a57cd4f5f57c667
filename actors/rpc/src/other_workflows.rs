//! Calls between runs: between parents and children, and to signal or cancel an external workflow.
//!
//! A shard makes these calls on behalf of a run. They have no deadline and may be retried after a crash, so each
//! carries an identity by which the receiver deduplicates it.

use perdure_proto::api::{
    common::{TimeSkippingStatePropagation, WorkflowExecution},
    enums::ParentClosePolicy,
    history::HistoryEvent,
    workflowservice::{
        RequestCancelWorkflowExecutionRequest, SignalWorkflowExecutionRequest, StartWorkflowExecutionRequest,
    },
};

/// Start a child. Its first workflow task waits for [`FirstTask`].
#[derive(Clone, Debug, PartialEq)]
pub struct ChildStart {
    /// The start request. Its request id is the same on every retry.
    pub request: StartWorkflowExecutionRequest,
    /// Id of the parent's namespace.
    pub parent_namespace_id: String,
    /// Name of the parent's namespace.
    pub parent_namespace: String,
    /// The parent.
    pub parent: WorkflowExecution,
    /// The parent's event that initiated the child.
    pub initiated_event_id: i64,
    /// The workflow at the top of the tree.
    pub root: WorkflowExecution,
    /// How far the parent has skipped ahead, if it has: the child begins at the parent's time.
    pub time_skipping: Option<TimeSkippingStatePropagation>,
}

/// The parent has recorded its child's start: the child may begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FirstTask;

/// A workflow signals another.
#[derive(Clone, Debug, PartialEq)]
pub struct ExternalSignal {
    /// The signal. Its request id is the same on every retry.
    pub request: SignalWorkflowExecutionRequest,
    /// The workflow that signals.
    pub from: WorkflowExecution,
    /// Only a child of that workflow may be signalled.
    pub child_only: bool,
}

/// A workflow asks another to cancel.
#[derive(Clone, Debug, PartialEq)]
pub struct ExternalCancel {
    /// The request.
    pub request: RequestCancelWorkflowExecutionRequest,
    /// The requesting workflow.
    pub from: WorkflowExecution,
    /// Its event that initiated the request.
    pub initiated_event_id: i64,
    /// Only a child of that workflow may be cancelled.
    pub child_only: bool,
}

/// A chain of child runs has ended.
#[derive(Clone, Debug, PartialEq)]
pub struct ChildClosed {
    /// The parent's event that initiated the child.
    pub initiated_event_id: i64,
    /// The child's last run.
    pub child: WorkflowExecution,
    /// The child's first run.
    pub first_run_id: String,
    /// How the last run ended.
    pub close_event: HistoryEvent,
}

/// A parent has closed: apply its parent close policy to a child.
#[derive(Clone, Debug, PartialEq)]
pub struct ParentClosed {
    /// The child's first run; empty when the parent never knew it.
    pub first_run_id: String,
    /// The parent.
    pub parent: WorkflowExecution,
    /// The parent's event that initiated the child.
    pub initiated_event_id: i64,
    /// The parent close policy.
    pub policy: ParentClosePolicy,
    /// The identity to record in the child's history.
    pub identity: String,
}
