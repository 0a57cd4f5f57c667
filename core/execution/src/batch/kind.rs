//! The kinds of batch operation.

use perdure_proto::api::{enums::BatchOperationType, workflowservice::start_batch_operation_request::Operation};

/// What a batch does with each target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationKind {
    /// Terminates a workflow.
    Terminate,
    /// Asks a workflow to cancel.
    Cancel,
    /// Signals a workflow.
    Signal,
    /// Deletes a workflow.
    Delete,
    /// Resets a workflow.
    Reset,
    /// Changes options of a workflow.
    UpdateOptions,
    /// Unpauses activities of a workflow.
    UnpauseActivities,
    /// Resets activities of a workflow.
    ResetActivities,
    /// Changes options of activities of a workflow.
    UpdateActivityOptions,
    /// Terminates a standalone activity.
    TerminateActivities,
    /// Asks a standalone activity to cancel.
    CancelActivities,
    /// Deletes a standalone activity.
    DeleteActivities,
}

impl OperationKind {
    const ALL: [Self; 12] = [
        Self::Terminate,
        Self::Cancel,
        Self::Signal,
        Self::Delete,
        Self::Reset,
        Self::UpdateOptions,
        Self::UnpauseActivities,
        Self::ResetActivities,
        Self::UpdateActivityOptions,
        Self::TerminateActivities,
        Self::CancelActivities,
        Self::DeleteActivities,
    ];

    /// The kind of an operation.
    pub fn of(operation: &Operation) -> Self {
        match operation {
            Operation::TerminationOperation(_) => Self::Terminate,
            Operation::CancellationOperation(_) => Self::Cancel,
            Operation::SignalOperation(_) => Self::Signal,
            Operation::DeletionOperation(_) => Self::Delete,
            Operation::ResetOperation(_) => Self::Reset,
            Operation::UpdateWorkflowOptionsOperation(_) => Self::UpdateOptions,
            Operation::UnpauseActivitiesOperation(_) => Self::UnpauseActivities,
            Operation::ResetActivitiesOperation(_) => Self::ResetActivities,
            Operation::UpdateActivityOptionsOperation(_) => Self::UpdateActivityOptions,
            Operation::TerminateActivitiesOperation(_) => Self::TerminateActivities,
            Operation::CancelActivitiesOperation(_) => Self::CancelActivities,
            Operation::DeleteActivitiesOperation(_) => Self::DeleteActivities,
        }
    }

    /// The name stored in the batch's memo.
    pub fn name(self) -> &'static str {
        match self {
            Self::Terminate => "terminate",
            Self::Cancel => "cancel",
            Self::Signal => "signal",
            Self::Delete => "delete",
            Self::Reset => "reset",
            Self::UpdateOptions => "update_options",
            Self::UnpauseActivities => "unpause_activities",
            Self::ResetActivities => "reset_activities",
            Self::UpdateActivityOptions => "update_activity_options",
            Self::TerminateActivities => "terminate_activities",
            Self::CancelActivities => "cancel_activities",
            Self::DeleteActivities => "delete_activities",
        }
    }

    /// Parses a name from the memo.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// The public operation type.
    pub fn shown(self) -> BatchOperationType {
        match self {
            Self::Terminate => BatchOperationType::TerminateWorkflow,
            Self::Cancel => BatchOperationType::CancelWorkflow,
            Self::Signal => BatchOperationType::SignalWorkflow,
            Self::Delete => BatchOperationType::DeleteWorkflow,
            Self::Reset => BatchOperationType::ResetWorkflow,
            Self::UpdateOptions => BatchOperationType::UpdateWorkflowExecutionOptions,
            Self::UnpauseActivities => BatchOperationType::UnpauseActivity,
            Self::ResetActivities => BatchOperationType::ResetActivity,
            Self::UpdateActivityOptions => BatchOperationType::UpdateActivityOptions,
            Self::TerminateActivities => BatchOperationType::TerminateActivity,
            Self::CancelActivities => BatchOperationType::CancelActivity,
            Self::DeleteActivities => BatchOperationType::DeleteActivity,
        }
    }

    /// Whether its targets are standalone activities, not workflows.
    pub fn is_of_activities(self) -> bool {
        match self {
            Self::TerminateActivities | Self::CancelActivities | Self::DeleteActivities => true,
            Self::Terminate
            | Self::Cancel
            | Self::Signal
            | Self::Delete
            | Self::Reset
            | Self::UpdateOptions
            | Self::UnpauseActivities
            | Self::ResetActivities
            | Self::UpdateActivityOptions => false,
        }
    }

    /// Whether the query is restricted to open executions.
    pub fn is_for_open(self) -> bool {
        match self {
            Self::Delete | Self::Reset | Self::DeleteActivities => false,
            Self::Terminate
            | Self::Cancel
            | Self::Signal
            | Self::UpdateOptions
            | Self::UnpauseActivities
            | Self::ResetActivities
            | Self::UpdateActivityOptions
            | Self::TerminateActivities
            | Self::CancelActivities => true,
        }
    }
}
