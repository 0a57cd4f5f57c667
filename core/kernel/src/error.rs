//! The errors that requests fail with.
//!
//! The frontend maps this small closed set to gRPC statuses and details in one place. Every kind defines whether the
//! request is retryable and whether it may have changed state.

use std::{borrow::Cow, fmt};

use perdure_api::enums::{NamespaceState, ResourceExhaustedCause, ResourceExhaustedScope};
use perdure_api::failure::Failure;

/// A result whose failure can be shown to a client.
pub type ServiceResult<T> = Result<T, ServiceError>;

/// A request's error. The kind determines the gRPC status and details; the message is for humans.
#[derive(Clone, Debug, PartialEq)]
pub struct ServiceError {
    /// The category of the error.
    pub kind: ErrorKind,
    /// A description of the error and its remedy.
    pub message: Cow<'static, str>,
}

/// The kinds of error. Each maps to exactly one status and detail of Temporal's API (temporalio/api `errordetails/v1`).
#[derive(Clone, Debug, PartialEq)]
pub enum ErrorKind {
    /// The request is malformed or exceeds a limit. Nothing changed, and a retry will not help.
    InvalidArgument,
    /// The object does not exist, or no longer does. Nothing changed.
    NotFound,
    /// The namespace does not exist.
    NamespaceNotFound {
        /// The name in the request.
        namespace: String,
    },
    /// The namespace name is taken.
    NamespaceAlreadyExists,
    /// The namespace is in a state that does not allow the call.
    NamespaceInvalidState {
        /// The namespace's name.
        namespace: String,
        /// Its state.
        state: NamespaceState,
        /// States in which the call is allowed.
        allowed: Vec<NamespaceState>,
    },
    /// The id is in use, or was used and its policy forbids reuse.
    WorkflowExecutionAlreadyStarted {
        /// The request id that started the conflicting run.
        start_request_id: String,
        /// The conflicting run.
        run_id: String,
        /// First run of its chain.
        first_execution_run_id: String,
    },
    /// A standalone activity's id is in use, or was used and its policy forbids reuse.
    ActivityExecutionAlreadyStarted {
        /// The request id that started the conflicting run.
        start_request_id: String,
        /// The conflicting run.
        run_id: String,
    },
    /// The current state does not allow the call.
    FailedPrecondition,
    /// The workflow cannot answer a query or accept an update in its current state.
    WorkflowNotReady,
    /// The worker answered the query with a failure.
    QueryFailed {
        /// The failure that the worker reported.
        failure: Option<Box<Failure>>,
    },
    /// A limit was reached. Retry later.
    ResourceExhausted {
        /// Which limit.
        cause: ResourceExhaustedCause,
        /// Whether the limit is the namespace's or the system's.
        scope: ResourceExhaustedScope,
    },
    /// A concurrent change conflicted with the request. Retry the whole request.
    Aborted,
    /// At least one operation of a multi-operation request failed.
    MultiOperation {
        /// The error of each operation, in request order; `None` for one that succeeded.
        operations: Vec<Option<ServiceError>>,
    },
    /// An operation of a multi-operation request was aborted because another failed.
    MultiOperationAborted,
    /// The caller is not authorized.
    PermissionDenied,
    /// The deadline passed. The request may or may not have taken effect.
    DeadlineExceeded,
    /// The caller canceled the request or disconnected.
    Canceled,
    /// The server is temporarily unavailable, for example while a shard moves or the database is down. Retry.
    Unavailable,
    /// This server does not implement the call.
    Unimplemented,
    /// Stored data is corrupt.
    DataLoss,
    /// A bug in the server.
    Internal,
    /// Internal to the cluster: another poller started the task, or it is obsolete. The task queue drops it.
    StaleTask,
    /// Internal to the cluster: no worker polls the sticky queue. Use the normal queue.
    StickyWorkerUnavailable,
}

/// Whether an error is retryable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// The same request will fail again.
    No,
    /// The same request may succeed later.
    Yes,
}

/// Whether a failed request may have changed state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateChange {
    /// Nothing changed.
    None,
    /// The outcome is not known: make the retry idempotent (request ids).
    Unknown,
}

impl ErrorKind {
    /// Whether the caller may retry.
    pub fn retry(&self) -> Retry {
        match self {
            Self::ResourceExhausted { .. } | Self::DeadlineExceeded | Self::Unavailable | Self::Aborted => Retry::Yes,
            Self::StickyWorkerUnavailable => Retry::Yes,
            Self::InvalidArgument
            | Self::NotFound
            | Self::NamespaceNotFound { .. }
            | Self::NamespaceAlreadyExists
            | Self::NamespaceInvalidState { .. }
            | Self::WorkflowExecutionAlreadyStarted { .. }
            | Self::ActivityExecutionAlreadyStarted { .. }
            | Self::FailedPrecondition
            | Self::WorkflowNotReady
            | Self::QueryFailed { .. }
            | Self::MultiOperation { .. }
            | Self::MultiOperationAborted
            | Self::PermissionDenied
            | Self::Canceled
            | Self::Unimplemented
            | Self::DataLoss
            | Self::Internal
            | Self::StaleTask => Retry::No,
        }
    }

    /// Whether the request may have changed state.
    pub fn state_change(&self) -> StateChange {
        match self {
            Self::DeadlineExceeded
            | Self::Unavailable
            | Self::Internal
            | Self::Canceled
            | Self::MultiOperation { .. } => StateChange::Unknown,
            Self::InvalidArgument
            | Self::NotFound
            | Self::NamespaceNotFound { .. }
            | Self::NamespaceAlreadyExists
            | Self::NamespaceInvalidState { .. }
            | Self::WorkflowExecutionAlreadyStarted { .. }
            | Self::ActivityExecutionAlreadyStarted { .. }
            | Self::FailedPrecondition
            | Self::WorkflowNotReady
            | Self::QueryFailed { .. }
            | Self::ResourceExhausted { .. }
            | Self::Aborted
            | Self::MultiOperationAborted
            | Self::PermissionDenied
            | Self::Unimplemented
            | Self::DataLoss
            | Self::StaleTask
            | Self::StickyWorkerUnavailable => StateChange::None,
        }
    }
}

impl ServiceError {
    /// Creates an error of `kind` with `message`.
    pub fn new(kind: ErrorKind, message: impl Into<Cow<'static, str>>) -> Self {
        Self { kind, message: message.into() }
    }

    /// [`ErrorKind::InvalidArgument`].
    pub fn invalid_argument(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(ErrorKind::InvalidArgument, message)
    }

    /// [`ErrorKind::NotFound`].
    pub fn not_found(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(ErrorKind::NotFound, message)
    }

    /// [`ErrorKind::FailedPrecondition`].
    pub fn failed_precondition(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(ErrorKind::FailedPrecondition, message)
    }

    /// [`ErrorKind::Unavailable`].
    pub fn unavailable(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(ErrorKind::Unavailable, message)
    }

    /// [`ErrorKind::Internal`].
    pub fn internal(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(ErrorKind::Internal, message)
    }

    /// [`ErrorKind::Unimplemented`], naming the RPC.
    pub fn unimplemented(rpc: &str) -> Self {
        Self::new(
            ErrorKind::Unimplemented,
            format!("{rpc} is not served by this server yet; see docs/compatibility.md"),
        )
    }

    /// [`ErrorKind::ResourceExhausted`].
    pub fn exhausted(
        cause: ResourceExhaustedCause,
        scope: ResourceExhaustedScope,
        message: impl Into<Cow<'static, str>>,
    ) -> Self {
        Self::new(ErrorKind::ResourceExhausted { cause, scope }, message)
    }

    /// The database rejects writes for `reason`, and nothing changed. The kind is [`ErrorKind::ResourceExhausted`] so
    /// that internal callers retry. The frontend converts it to an error that clients do not retry.
    pub fn not_stored(reason: &str) -> Self {
        Self::exhausted(
            ResourceExhaustedCause::PersistenceStorageLimit,
            ResourceExhaustedScope::System,
            format!("the database takes no writes now, nothing changed: {reason}"),
        )
    }

    /// [`ErrorKind::MultiOperation`].
    pub fn multi_operation(operations: Vec<Option<Self>>) -> Self {
        Self::new(ErrorKind::MultiOperation { operations }, "Update-with-Start could not be executed.")
    }

    /// [`ErrorKind::MultiOperationAborted`].
    pub fn operation_aborted() -> Self {
        Self::new(ErrorKind::MultiOperationAborted, "Operation was aborted.")
    }

    /// A workflow that is not ready: [`ErrorKind::WorkflowNotReady`].
    pub fn not_ready(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(ErrorKind::WorkflowNotReady, message)
    }
}

impl fmt::Display for ServiceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for ServiceError {}
