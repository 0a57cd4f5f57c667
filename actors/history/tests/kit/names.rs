//! Extracts a request's target run, as the frontend and the task queues do.

use perdure_proto::{api::common::WorkflowExecution, api::workflowservice as ws, records::QueuedTask, tokens};
use perdure_rpc::history::{ActivityTaskStart, UpdateWithStart, UpdateWorkflow, WithToken, WorkflowTaskStart};

/// A request that specifies its target run.
pub(crate) trait Names {
    /// The run's id; empty for the current one.
    fn run_id(&self) -> &str;
}

impl<Q: Names> Names for Box<Q> {
    fn run_id(&self) -> &str {
        (**self).run_id()
    }
}

impl Names for Option<WorkflowExecution> {
    fn run_id(&self) -> &str {
        self.as_ref().map_or("", |execution| &execution.run_id)
    }
}

impl Names for QueuedTask {
    fn run_id(&self) -> &str {
        self.execution.as_ref().map_or("", |execution| &execution.run_id)
    }
}

impl Names for ws::PollWorkflowExecutionUpdateRequest {
    fn run_id(&self) -> &str {
        self.update_ref.as_ref().map_or("", |update| update.workflow_execution.run_id())
    }
}

impl<Q> Names for WithToken<tokens::WorkflowTask, Q> {
    fn run_id(&self) -> &str {
        &self.token.run_id
    }
}

impl<Q> Names for WithToken<tokens::ActivityTask, Q> {
    fn run_id(&self) -> &str {
        &self.token.run_id
    }
}

impl<Q: Names> Names for WithToken<Option<tokens::HistoryPage>, Q> {
    fn run_id(&self) -> &str {
        self.token.as_ref().map_or(self.request.run_id(), |token| &token.run_id)
    }
}

macro_rules! names {
    ($($request:ty: $($field:ident).+;)*) => {
        $(impl Names for $request {
            fn run_id(&self) -> &str {
                self.$($field).+.run_id()
            }
        })*
    };
}

names! {
    ws::SignalWorkflowExecutionRequest: workflow_execution;
    ws::TerminateWorkflowExecutionRequest: workflow_execution;
    ws::DeleteWorkflowExecutionRequest: workflow_execution;
    ws::ResetWorkflowExecutionRequest: workflow_execution;
    ws::UpdateWorkflowExecutionRequest: workflow_execution;
    ws::DescribeWorkflowExecutionRequest: execution;
    ws::QueryWorkflowRequest: execution;
    ws::GetWorkflowExecutionHistoryRequest: execution;
    ws::GetWorkflowExecutionHistoryReverseRequest: execution;
    UpdateWorkflow: request;
    WorkflowTaskStart: task;
    ActivityTaskStart: task;
}

macro_rules! names_current {
    ($($request:ty),* $(,)?) => {
        $(impl Names for $request {
            fn run_id(&self) -> &str {
                ""
            }
        })*
    };
}

names_current!(
    ws::StartWorkflowExecutionRequest,
    ws::SignalWithStartWorkflowExecutionRequest,
    ws::PauseWorkflowExecutionRequest,
    ws::UnpauseWorkflowExecutionRequest,
    UpdateWithStart,
    perdure_rpc::other_workflows::ChildStart,
);
