//! Wire format of errors. It is lossless, so a client gets the same error from a local or a remote owner.

use perdure_kernel::{ErrorKind, ServiceError};
use perdure_proto::{
    api::enums::{NamespaceState, ResourceExhaustedCause, ResourceExhaustedScope},
    peer::{
        Refusal,
        refusal::{Kind, Operation},
    },
};

/// Encodes an error.
pub(crate) fn to_wire(error: ServiceError) -> Refusal {
    let ServiceError { kind, message } = error;
    let mut encoded = Refusal { message: message.into_owned(), ..Refusal::default() };
    let kind = match kind {
        ErrorKind::InvalidArgument => Kind::InvalidArgument,
        ErrorKind::NotFound => Kind::NotFound,
        ErrorKind::NamespaceNotFound { namespace } => {
            encoded.namespace = namespace;
            Kind::NamespaceNotFound
        }
        ErrorKind::NamespaceAlreadyExists => Kind::NamespaceAlreadyExists,
        ErrorKind::NamespaceInvalidState { namespace, state, allowed } => {
            encoded.namespace = namespace;
            encoded.set_state(state);
            encoded.allowed_states = allowed.into_iter().map(i32::from).collect();
            Kind::NamespaceInvalidState
        }
        ErrorKind::WorkflowExecutionAlreadyStarted { start_request_id, run_id, first_execution_run_id } => {
            encoded.start_request_id = start_request_id;
            encoded.run_id = run_id;
            encoded.first_execution_run_id = first_execution_run_id;
            Kind::WorkflowExecutionAlreadyStarted
        }
        ErrorKind::ActivityExecutionAlreadyStarted { start_request_id, run_id } => {
            encoded.start_request_id = start_request_id;
            encoded.run_id = run_id;
            Kind::ActivityExecutionAlreadyStarted
        }
        ErrorKind::FailedPrecondition => Kind::FailedPrecondition,
        ErrorKind::WorkflowNotReady => Kind::WorkflowNotReady,
        ErrorKind::QueryFailed { failure } => {
            encoded.failure = failure.map(|failure| *failure);
            Kind::QueryFailed
        }
        ErrorKind::ResourceExhausted { cause, scope } => {
            encoded.set_cause(cause);
            encoded.set_scope(scope);
            Kind::ResourceExhausted
        }
        ErrorKind::Aborted => Kind::Aborted,
        ErrorKind::MultiOperation { operations } => {
            let operation = |error: Option<ServiceError>| Operation { refusal: error.map(to_wire) };
            encoded.operations = operations.into_iter().map(operation).collect();
            Kind::MultiOperation
        }
        ErrorKind::MultiOperationAborted => Kind::MultiOperationAborted,
        ErrorKind::PermissionDenied => Kind::PermissionDenied,
        ErrorKind::DeadlineExceeded => Kind::DeadlineExceeded,
        ErrorKind::Canceled => Kind::Canceled,
        ErrorKind::Unavailable => Kind::Unavailable,
        ErrorKind::Unimplemented => Kind::Unimplemented,
        ErrorKind::DataLoss => Kind::DataLoss,
        ErrorKind::Internal => Kind::Internal,
        ErrorKind::StaleTask => Kind::StaleTask,
        ErrorKind::StickyWorkerUnavailable => Kind::StickyWorkerUnavailable,
    };
    encoded.set_kind(kind);
    encoded
}

/// Decodes an error. A kind from a later release becomes an internal error.
pub(crate) fn from_wire(encoded: Refusal) -> ServiceError {
    let kind = match encoded.kind() {
        Kind::Unspecified | Kind::Internal => ErrorKind::Internal,
        Kind::InvalidArgument => ErrorKind::InvalidArgument,
        Kind::NotFound => ErrorKind::NotFound,
        Kind::NamespaceNotFound => ErrorKind::NamespaceNotFound { namespace: encoded.namespace },
        Kind::NamespaceAlreadyExists => ErrorKind::NamespaceAlreadyExists,
        Kind::NamespaceInvalidState => ErrorKind::NamespaceInvalidState {
            state: encoded.state(),
            allowed: encoded.allowed_states.iter().filter_map(|state| NamespaceState::try_from(*state).ok()).collect(),
            namespace: encoded.namespace,
        },
        Kind::WorkflowExecutionAlreadyStarted => ErrorKind::WorkflowExecutionAlreadyStarted {
            start_request_id: encoded.start_request_id,
            run_id: encoded.run_id,
            first_execution_run_id: encoded.first_execution_run_id,
        },
        Kind::ActivityExecutionAlreadyStarted => ErrorKind::ActivityExecutionAlreadyStarted {
            start_request_id: encoded.start_request_id,
            run_id: encoded.run_id,
        },
        Kind::FailedPrecondition => ErrorKind::FailedPrecondition,
        Kind::WorkflowNotReady => ErrorKind::WorkflowNotReady,
        Kind::QueryFailed => ErrorKind::QueryFailed { failure: encoded.failure.map(Box::new) },
        Kind::ResourceExhausted => ErrorKind::ResourceExhausted {
            cause: ResourceExhaustedCause::try_from(encoded.cause).unwrap_or_default(),
            scope: ResourceExhaustedScope::try_from(encoded.scope).unwrap_or_default(),
        },
        Kind::Aborted => ErrorKind::Aborted,
        Kind::MultiOperation => ErrorKind::MultiOperation {
            operations: encoded.operations.into_iter().map(|operation| operation.refusal.map(from_wire)).collect(),
        },
        Kind::MultiOperationAborted => ErrorKind::MultiOperationAborted,
        Kind::PermissionDenied => ErrorKind::PermissionDenied,
        Kind::DeadlineExceeded => ErrorKind::DeadlineExceeded,
        Kind::Canceled => ErrorKind::Canceled,
        Kind::Unavailable => ErrorKind::Unavailable,
        Kind::Unimplemented => ErrorKind::Unimplemented,
        Kind::DataLoss => ErrorKind::DataLoss,
        Kind::StaleTask => ErrorKind::StaleTask,
        Kind::StickyWorkerUnavailable => ErrorKind::StickyWorkerUnavailable,
    };
    ServiceError::new(kind, encoded.message)
}
