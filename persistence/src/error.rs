//! Store errors.

use std::fmt;

/// A result of a store call.
pub type StoreResult<T> = Result<T, StoreError>;

/// A failed store call. Its kind says whether the call can be retried and whether it may have been applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreError {
    /// What the caller can conclude.
    pub kind: StoreErrorKind,
    /// The operation that failed, as in metrics: `commit`, `read_history`.
    pub operation: &'static str,
    /// The driver's error message.
    pub message: String,
}

/// What the caller of a failed store call can conclude.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreErrorKind {
    /// Another owner holds the shard or queue: the range id did not match. Not applied; stop.
    LeaseLost,
    /// A precondition on a record did not hold. Not applied; drop the cached record and reload it.
    Conflict,
    /// The entity to create already exists. Not applied.
    AlreadyExists,
    /// The entity to change does not exist. Not applied.
    NotFound,
    /// Not applied; the same call may succeed later (busy, not connected).
    Unavailable,
    /// Not applied. The database serves reads but rejects writes until an operator intervenes: its disk is full, or it
    /// is set to read-only. The message gives the reason and is shown to clients.
    ReadOnly,
    /// The connection broke or timed out after the call was sent. It may or may not have been applied.
    OutcomeUnknown,
    /// Stored bytes cannot be decoded, or the schema is not Perdure's. Not retryable.
    Corrupt,
}

impl StoreErrorKind {
    /// True if the error is transient: nothing was applied, and a retry may succeed.
    pub const fn may_pass(self) -> bool {
        match self {
            Self::Unavailable | Self::ReadOnly => true,
            Self::LeaseLost
            | Self::Conflict
            | Self::AlreadyExists
            | Self::NotFound
            | Self::OutcomeUnknown
            | Self::Corrupt => false,
        }
    }
}

impl StoreError {
    /// An error of `kind` in `operation`.
    pub fn new(kind: StoreErrorKind, operation: &'static str, message: impl Into<String>) -> Self {
        Self { kind, operation, message: message.into() }
    }
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "store operation {} failed ({:?}): {}", self.operation, self.kind, self.message)
    }
}

impl std::error::Error for StoreError {}
