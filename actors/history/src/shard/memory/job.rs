//! Jobs for the executions of a business id.

use std::sync::Arc;

use perdure_execution::{
    archetype::EffectOutcome,
    workflow::{callbacks::CallbackResult, calls::reset::Fork},
};
use perdure_kernel::{ExecutionKey, ServiceError, ServiceResult, Timestamp};
use perdure_proto::api::workflowservice as ws;
use perdure_rpc::{
    Ask, HistoryCall,
    history::{Act, Acted},
};

/// A request to a non-workflow execution.
pub(in crate::shard) type ActAsk = Ask<Box<Act>, Acted>;

/// A request for a reset.
pub(in crate::shard) type ResetAsk = Ask<Box<ws::ResetWorkflowExecutionRequest>, ws::ResetWorkflowExecutionResponse>;

/// A unit of work for one business id.
pub(in crate::shard) enum Job {
    /// A request.
    Call(HistoryCall),
    /// A request that waited for a change and is now retried.
    Again {
        /// The request.
        ask: ActAsk,
        /// The wait deadline.
        until: Timestamp,
    },
    /// A reset in progress.
    Reset {
        /// The request.
        ask: ResetAsk,
        /// The reset's progress.
        stage: ResetStage,
    },
    /// A run's timer fired.
    Wake {
        /// The run.
        key: ExecutionKey,
        /// The entry in the timer queue.
        entry: (Timestamp, i64),
        /// Whether archival succeeded, if the timer fired for archival and an attempt has ended.
        archived: Option<bool>,
    },
    /// An immediate task that belongs to a run.
    Task {
        /// The run.
        key: ExecutionKey,
        /// The task.
        id: i64,
        /// The result of the task's call; `None` when the task starts.
        task_result: Option<TaskResult>,
    },
}

/// A reset's progress.
pub(in crate::shard) enum ResetStage {
    /// The current run was looked up.
    CurrentLoaded,
    /// The histories were read.
    Read(Box<Fork>),
}

/// The result of an immediate task's call.
#[derive(Debug)]
pub(crate) enum TaskResult {
    /// The result of a call that returns no value.
    Notified(ServiceResult<()>),
    /// The result of a child's start, with its run id.
    Started(ServiceResult<String>),
    /// The outcome of an attempt to deliver a completion callback.
    Delivered(CallbackResult),
    /// The outcome of an effect.
    Effect(EffectOutcome),
}

/// A job's target run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::shard) enum Selector {
    /// The id's current run.
    Current,
    /// A specific run.
    Run(Arc<str>),
}

impl Selector {
    /// The run's id as the request gave it; empty for the current one.
    pub(in crate::shard) fn run_id(&self) -> &str {
        match self {
            Self::Current => "",
            Self::Run(run_id) => run_id,
        }
    }

    /// Converts an address's run id to a selector.
    pub(in crate::shard) fn of(run_id: Arc<str>) -> Self {
        if run_id.is_empty() { Self::Current } else { Self::Run(run_id) }
    }

    /// Converts the selector to an address's run id.
    pub(in crate::shard) fn into_run_id(self) -> Arc<str> {
        match self {
            Self::Current => Arc::default(),
            Self::Run(run_id) => run_id,
        }
    }
}

impl Job {
    /// Whether the job may need no write.
    pub(in crate::shard) fn only_reads(&self) -> bool {
        match self {
            Self::Call(call) => !call.needs_write(),
            Self::Again { .. } => true,
            Self::Reset { .. } | Self::Wake { .. } | Self::Task { .. } => false,
        }
    }

    /// The caller's deadline, if known.
    pub(in crate::shard) fn deadline(&self) -> Option<Timestamp> {
        match self {
            Self::Call(call) => call.caller().deadline,
            Self::Again { ask, .. } => ask.caller.deadline,
            Self::Reset { ask, .. } => ask.caller.deadline,
            Self::Wake { .. } | Self::Task { .. } => None,
        }
    }

    /// Returns the original request. Internal jobs return `None`: their rows are stored and are reloaded with the next
    /// lease.
    pub(in crate::shard) fn into_call(self) -> Option<HistoryCall> {
        match self {
            Self::Call(call) => Some(call),
            Self::Again { ask, .. } => Some(HistoryCall::Act(ask)),
            Self::Reset { ask, .. } => Some(HistoryCall::Reset(ask)),
            Self::Wake { .. } | Self::Task { .. } => None,
        }
    }

    /// Rejects a request that was not processed and had no effect.
    pub(in crate::shard) fn refuse(self, error: ServiceError) {
        if let Some(call) = self.into_call() {
            call.refuse(error);
        }
    }
}
