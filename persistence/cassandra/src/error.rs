//! Maps driver errors to store errors.

use std::error::Error;

use perdure_persistence::{Operation, StoreError, StoreErrorKind};
use scylla::errors::{DbError, ExecutionError, RequestAttemptError};

/// The error for a failed transaction. It is definite only if the transaction certainly was not applied. After a
/// timeout the outcome is unknown.
pub(crate) fn of_write(operation: Operation, error: &ExecutionError) -> StoreError {
    let kind = match error {
        ExecutionError::BadQuery(_) => StoreErrorKind::Corrupt,
        // Nothing was sent.
        ExecutionError::EmptyPlan | ExecutionError::ConnectionPoolError(_) | ExecutionError::PrepareError(_) => {
            StoreErrorKind::Unavailable
        }
        ExecutionError::LastAttemptError(attempt) => of_attempt(attempt),
        // The driver may add variants.
        _ => StoreErrorKind::OutcomeUnknown,
    };
    StoreError::new(kind, operation.name(), error.to_string())
}

fn of_attempt(error: &RequestAttemptError) -> StoreErrorKind {
    match error {
        RequestAttemptError::UnableToAllocStreamId => StoreErrorKind::Unavailable,
        RequestAttemptError::SerializationError(_) | RequestAttemptError::CqlRequestSerialization(_) => {
            StoreErrorKind::Corrupt
        }
        RequestAttemptError::DbError(error, _) => match error {
            // Raised before the Paxos proposal. At other consistency levels it may be raised after the replicas have
            // agreed.
            DbError::Unavailable { consistency, .. } if consistency.is_serial() => StoreErrorKind::Unavailable,
            DbError::IsBootstrapping => StoreErrorKind::Unavailable,
            DbError::SyntaxError | DbError::Invalid | DbError::Unauthorized | DbError::ConfigError => {
                StoreErrorKind::Corrupt
            }
            _ => StoreErrorKind::OutcomeUnknown,
        },
        _ => StoreErrorKind::OutcomeUnknown,
    }
}

/// The error for a failed read, or for a write that nothing references yet. Both can be retried.
pub(crate) fn of_read(operation: Operation, error: &ExecutionError) -> StoreError {
    let kind = match of_write(operation, error).kind {
        StoreErrorKind::OutcomeUnknown => StoreErrorKind::Unavailable,
        kind => kind,
    };
    StoreError::new(kind, operation.name(), error.to_string())
}

/// Why a read failed.
#[derive(Debug)]
pub(crate) enum ReadError {
    /// A host aborted the read, as it does after scanning too many tombstones.
    GaveUp(StoreError),
    Failed(StoreError),
}

impl ReadError {
    pub(crate) fn new(operation: Operation, error: &ExecutionError) -> Self {
        let kind = match error {
            ExecutionError::LastAttemptError(RequestAttemptError::DbError(DbError::ReadFailure { .. }, _)) => {
                Self::GaveUp
            }
            _ => Self::Failed,
        };
        kind(of_read(operation, error))
    }
}

impl From<StoreError> for ReadError {
    fn from(error: StoreError) -> Self {
        Self::Failed(error)
    }
}

impl From<ReadError> for StoreError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::GaveUp(error) | ReadError::Failed(error) => error,
        }
    }
}

/// The error for a response that cannot be decoded.
pub(crate) fn unreadable(operation: Operation, error: &dyn Error) -> StoreError {
    StoreError::new(StoreErrorKind::Corrupt, operation.name(), format!("a response cannot be decoded: {error}"))
}

/// The error for a corrupt stored value.
pub(crate) fn corrupt(operation: Operation, what: &str) -> StoreError {
    StoreError::new(StoreErrorKind::Corrupt, operation.name(), format!("stored {what} cannot be read"))
}

#[cfg(test)]
mod tests {
    use scylla::{errors::WriteType, statement::Consistency};

    use super::*;

    #[test]
    fn an_error_is_definite_only_if_nothing_was_applied() {
        let answer = |error| ExecutionError::LastAttemptError(RequestAttemptError::DbError(error, String::new()));
        let timeout = |write_type| DbError::WriteTimeout {
            consistency: Consistency::Serial,
            received: 1,
            required: 2,
            write_type,
        };
        let away = |consistency| DbError::Unavailable { consistency, required: 2, alive: 1 };
        for (error, of_write_, of_read_) in [
            (answer(timeout(WriteType::Cas)), StoreErrorKind::OutcomeUnknown, StoreErrorKind::Unavailable),
            (answer(timeout(WriteType::Simple)), StoreErrorKind::OutcomeUnknown, StoreErrorKind::Unavailable),
            (answer(DbError::ServerError), StoreErrorKind::OutcomeUnknown, StoreErrorKind::Unavailable),
            (answer(away(Consistency::LocalQuorum)), StoreErrorKind::OutcomeUnknown, StoreErrorKind::Unavailable),
            (answer(away(Consistency::Serial)), StoreErrorKind::Unavailable, StoreErrorKind::Unavailable),
            (answer(DbError::Invalid), StoreErrorKind::Corrupt, StoreErrorKind::Corrupt),
            (
                ExecutionError::RequestTimeout(std::time::Duration::ZERO),
                StoreErrorKind::OutcomeUnknown,
                StoreErrorKind::Unavailable,
            ),
            (ExecutionError::EmptyPlan, StoreErrorKind::Unavailable, StoreErrorKind::Unavailable),
        ] {
            assert_eq!(of_write(Operation::Commit, &error).kind, of_write_, "{error}");
            assert_eq!(of_read(Operation::Commit, &error).kind, of_read_, "{error}");
        }
    }
}
