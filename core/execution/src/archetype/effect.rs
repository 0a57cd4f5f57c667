//! Effects: calls that a run makes to other executions or to HTTP destinations.
//!
//! A transition stores a task that names the effect. When the task runs, the shard asks the run's machine for the call
//! ([`super::Machine::effect`]), makes it, and passes the outcome back ([`super::Machine::effect_ended`]). A task may
//! run again at any time, so each call carries an id by which its receiver deduplicates it.

use std::time::Duration;

use bytes::Bytes;
use perdure_kernel::{BusinessKey, ServiceResult};
use perdure_proto::api::workflowservice as ws;

use super::AnyValue;

/// A call in the run's namespace. Calls inside the cluster are retried until they succeed or are rejected.
#[derive(Debug)]
pub enum Effect {
    /// Sends an input to the current run of an execution that is not a workflow.
    Send {
        /// The execution.
        to: BusinessKey,
        /// An input of its machine.
        input: AnyValue,
    },
    /// Starts a standalone activity, which puts a task on its task queue.
    StartActivity(Box<ws::StartActivityExecutionRequest>),
    /// Starts a workflow.
    StartWorkflow(Box<ws::StartWorkflowExecutionRequest>),
    /// Signals a workflow's current run.
    SignalWorkflow(Box<ws::SignalWorkflowExecutionRequest>),
    /// Asks a workflow's current run to cancel.
    CancelWorkflow(Box<ws::RequestCancelWorkflowExecutionRequest>),
    /// Terminates a workflow's current run.
    TerminateWorkflow(Box<ws::TerminateWorkflowExecutionRequest>),
    /// Describes a workflow's current run.
    DescribeWorkflow(ws::DescribeWorkflowExecutionRequest),
    /// Makes one attempt at an HTTP request. An outage may be long, so the machine retries it, from a timer.
    Post(HttpPost),
    /// Makes no call, and has the outcome [`EffectResponse::Skipped`].
    Skip,
}

/// An HTTP POST of a JSON document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpPost {
    /// The URL, which the operator has allowed.
    pub url: String,
    /// The value of the `Idempotency-Key` header: the same in all attempts.
    pub idempotency_key: String,
    /// The document.
    pub body: Bytes,
    /// Timeout for the response.
    pub timeout: Duration,
}

/// The result of an [`Effect`].
pub type EffectOutcome = ServiceResult<EffectResponse>;

/// The response to an [`Effect`].
#[derive(Debug)]
pub enum EffectResponse {
    /// The call succeeded and returns nothing.
    Done,
    /// To [`Effect::Skip`].
    Skipped,
    /// To [`Effect::Send`]: a reply of the execution's machine.
    Reply(AnyValue),
    /// To [`Effect::StartWorkflow`]: the id of the workflow's first run.
    Started(String),
    /// To [`Effect::DescribeWorkflow`].
    Described(Box<ws::DescribeWorkflowExecutionResponse>),
    /// To [`Effect::Post`]: the status code and the body.
    Http(u16, Bytes),
}
