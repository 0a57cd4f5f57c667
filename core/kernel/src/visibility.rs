//! The visibility record of an execution.

use std::sync::Arc;

use perdure_api::{
    common::{Memo, SearchAttributes},
    enums::WorkflowExecutionStatus,
};

use crate::{ExecutionKey, Timestamp};

/// The search attribute that separates system executions from user workflows.
pub const NAMESPACE_DIVISION: &str = "TemporalNamespaceDivision";

/// The visibility record of one run: what list queries return and filter on. It is written in the same commit as the
/// change that it reflects.
#[derive(Clone, Debug, PartialEq)]
pub struct VisibilityRecord {
    /// Which run.
    pub key: ExecutionKey,
    /// Name of its type; empty for a standalone activity, whose type is a search attribute.
    pub type_name: String,
    /// Its status.
    pub status: WorkflowExecutionStatus,
    /// When it was started.
    pub start_time: Timestamp,
    /// Start time plus the backoff of the first task.
    pub execution_time: Timestamp,
    /// Its task queue.
    pub task_queue: String,
    /// The fields that are set once the run has closed.
    pub closed: Option<ClosedRecord>,
    /// Workflow and run id of its parent.
    pub parent: Option<(String, String)>,
    /// Workflow id and run id of the root workflow; `None` if this run is the root. Both are empty for executions
    /// without a hierarchy, such as standalone activities.
    pub root: Option<(String, String)>,
    /// Its memo, which is returned but not searchable.
    pub memo: Arc<Memo>,
    /// Its search attributes by name. Each payload has its type in its metadata.
    pub search_attributes: Arc<SearchAttributes>,
}

/// The part of a [`VisibilityRecord`] that only closed executions have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClosedRecord {
    /// The close time. It is never before the start time, even with clock skew, and never [`Timestamp::MAX`]. Queries
    /// by start time rely on this.
    pub close_time: Timestamp,
    /// Events in its history.
    pub history_length: i64,
    /// Bytes of its history.
    pub history_size_bytes: i64,
    /// Nanoseconds from execution time to close time. Negative if the run closed before its execution time.
    pub execution_duration: i64,
    /// The number of state transitions.
    pub state_transition_count: i64,
}

impl VisibilityRecord {
    /// Workflow id of the root of its tree.
    pub fn root_workflow_id(&self) -> &str {
        self.root.as_ref().map_or(&*self.key.business.business_id, |(workflow_id, _)| workflow_id)
    }

    /// Run id of the root of its tree.
    pub fn root_run_id(&self) -> &str {
        self.root.as_ref().map_or(&*self.key.run_id, |(_, run_id)| run_id)
    }

    /// When it closed.
    pub fn close_time(&self) -> Option<Timestamp> {
        self.closed.map(|closed| closed.close_time)
    }
}
