//! Work for the executions of a business id.

use std::sync::Arc;

use perdure_execution::workflow::{callbacks::Delivery, calls::reset::Fork};
use perdure_kernel::{ExecutionKey, ServiceError, ServiceResult, Timestamp};
use perdure_proto::api::workflowservice as ws;
use perdure_rpc::{
    Ask, HistoryCall,
    history::{Act, Acted},
};

/// Something asked of an execution of another archetype than workflow.
pub(in crate::shard) type ActAsk = Ask<Box<Act>, Acted>;

/// A request for a reset.
pub(in crate::shard) type ResetAsk = Ask<Box<ws::ResetWorkflowExecutionRequest>, ws::ResetWorkflowExecutionResponse>;

/// A piece of work for one business id.
pub(in crate::shard) enum Job {
    /// A request.
    Call(HistoryCall),
    /// What was asked before and had no answer then.
    Again {
        /// The ask.
        ask: ActAsk,
        /// When it stops waiting.
        until: Timestamp,
    },
    /// A reset under way.
    Reset {
        /// The ask.
        ask: ResetAsk,
        /// How far it has come.
        stage: ResetStage,
    },
    /// A run's time has come.
    Wake {
        /// Which run.
        key: ExecutionKey,
        /// The entry in the timer queue.
        entry: (Timestamp, i64),
        /// Whether the run is archived, if that is why it fired and has been tried.
        archived: Option<bool>,
    },
    /// An immediate task is about a run.
    Task {
        /// Which run.
        key: ExecutionKey,
        /// The task.
        id: i64,
        /// What it heard; `None` when it begins.
        task_result: Option<TaskResult>,
    },
}

/// How far a reset has come.
pub(in crate::shard) enum ResetStage {
    /// The current run was looked for.
    CurrentLookedFor,
    /// The histories were read.
    Read(Box<Fork>),
}

/// What an immediate task heard from whom it called.
#[derive(Debug)]
pub(crate) enum TaskResult {
    /// Somebody was told something.
    Told(ServiceResult<()>),
    /// A child was started, under this run id.
    Started(ServiceResult<String>),
    /// A try to deliver a completion callback ended so.
    Delivered(Delivery),
}

/// Which run a piece of work is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::shard) enum Selector {
    /// The one the id points to now.
    Current,
    /// This one.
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

    /// The run of an address.
    pub(in crate::shard) fn of(run_id: Arc<str>) -> Self {
        if run_id.is_empty() { Self::Current } else { Self::Run(run_id) }
    }

    /// The run as addresses name it.
    pub(in crate::shard) fn into_run_id(self) -> Arc<str> {
        match self {
            Self::Current => Arc::default(),
            Self::Run(run_id) => run_id,
        }
    }
}

impl Job {
    /// When whoever asked stops waiting, if that is known.
    pub(in crate::shard) fn deadline(&self) -> Option<Timestamp> {
        match self {
            Self::Call(call) => call.caller().deadline,
            Self::Again { ask, .. } => ask.caller.deadline,
            Self::Reset { ask, .. } => ask.caller.deadline,
            Self::Wake { .. } | Self::Task { .. } => None,
        }
    }

    /// The request as it came. `None` for what the shard does by itself: its row is in the store, and comes again with the
    /// next lease.
    pub(in crate::shard) fn into_call(self) -> Option<HistoryCall> {
        match self {
            Self::Call(call) => Some(call),
            Self::Again { ask, .. } => Some(HistoryCall::Act(ask)),
            Self::Reset { ask, .. } => Some(HistoryCall::Reset(ask)),
            Self::Wake { .. } | Self::Task { .. } => None,
        }
    }

    /// Answers a request that will not be worked on. Nothing happened.
    pub(in crate::shard) fn refuse(self, error: ServiceError) {
        if let Some(call) = self.into_call() {
            call.refuse(error);
        }
    }
}
