//! The completion of an execution, as delivered to callbacks outside the cluster.

use perdure_kernel::Timestamp;
use perdure_proto::api::{
    common::{Payload, Payloads, link},
    failure::{CanceledFailureInfo, Failure, TerminatedFailureInfo, TimeoutFailureInfo, failure::FailureInfo},
    history::history_event::Attributes,
};

/// The payload of a completion callback. The receiver can be anyone, so it includes the outcome but not an operator's
/// reason for ending the execution.
#[derive(Clone, Debug, PartialEq)]
pub struct Completion {
    /// When the execution started.
    pub start_time: Timestamp,
    /// When it closed.
    pub close_time: Timestamp,
    /// A link to the execution.
    pub link: Source,
    /// The execution's outcome.
    pub outcome: Outcome,
}

/// The execution that a completion is about.
#[derive(Clone, Debug, PartialEq)]
pub enum Source {
    /// A workflow, identified by the event that attached the callback.
    Workflow(link::WorkflowEvent),
    /// A standalone activity.
    Activity(link::Activity),
}

/// The outcome of an execution.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// It succeeded, with the first of its results.
    Succeeded(Option<Payload>),
    /// It failed, was terminated or timed out.
    Failed(Box<Failure>),
    /// It was cancelled.
    Canceled(Box<Failure>),
}

impl Outcome {
    /// A success with the first result payload. A completion can carry only one.
    pub fn success(result: Option<&Payloads>) -> Self {
        Self::Succeeded(result.and_then(|result| result.payloads.first().cloned()))
    }

    /// The outcome for a workflow's close event; `None` for events that do not end a chain of runs.
    pub fn of_close(attributes: &Attributes) -> Option<Self> {
        let failure = |message: &str, info| {
            Box::new(Failure { message: message.to_owned(), failure_info: Some(info), ..Default::default() })
        };
        match attributes {
            Attributes::WorkflowExecutionCompletedEventAttributes(close) => Some(Self::success(close.result.as_ref())),
            Attributes::WorkflowExecutionFailedEventAttributes(close) => {
                Some(Self::Failed(Box::new(close.failure.clone().unwrap_or_default())))
            }
            Attributes::WorkflowExecutionCanceledEventAttributes(close) => {
                let info = CanceledFailureInfo { details: close.details.clone(), ..Default::default() };
                Some(Self::Canceled(failure("operation canceled", FailureInfo::CanceledFailureInfo(info))))
            }
            Attributes::WorkflowExecutionTerminatedEventAttributes(_) => {
                let info = FailureInfo::TerminatedFailureInfo(TerminatedFailureInfo::default());
                Some(Self::Failed(failure("operation terminated", info)))
            }
            Attributes::WorkflowExecutionTimedOutEventAttributes(_) => {
                let info = FailureInfo::TimeoutFailureInfo(TimeoutFailureInfo::default());
                Some(Self::Failed(failure("operation exceeded internal timeout", info)))
            }
            _ => None,
        }
    }
}
