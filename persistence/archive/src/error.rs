//! Archive errors.

use std::fmt;

use perdure_kernel::{ErrorKind, ServiceError};

/// A failed archive call. A failed write may still have been applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveError {
    /// The kind of failure.
    pub kind: ArchiveErrorKind,
    /// A human-readable message.
    pub text: String,
}

/// The kinds of archive failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArchiveErrorKind {
    /// The URI is invalid, or no provider is configured for its scheme.
    Address,
    /// The request is invalid.
    Request,
    /// The provider rejected the call: the archive does not exist or access is denied. An operator must fix that.
    Refused,
    /// The provider is unreachable or timed out. A retry may succeed.
    Away,
    /// The requested object does not exist.
    Absent,
    /// The stored object cannot be decoded.
    Damaged,
}

impl ArchiveError {
    pub(crate) fn new(kind: ArchiveErrorKind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into() }
    }

    pub(crate) fn request(text: impl Into<String>) -> Self {
        Self::new(ArchiveErrorKind::Request, text)
    }

    pub(crate) fn damaged(name: &str, why: impl fmt::Display) -> Self {
        Self::new(ArchiveErrorKind::Damaged, format!("{name} in the archive cannot be read: {why}"))
    }
}

impl fmt::Display for ArchiveError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl std::error::Error for ArchiveError {}

impl From<ArchiveError> for ServiceError {
    fn from(error: ArchiveError) -> Self {
        let kind = match error.kind {
            ArchiveErrorKind::Address | ArchiveErrorKind::Request => ErrorKind::InvalidArgument,
            ArchiveErrorKind::Refused | ArchiveErrorKind::Away => ErrorKind::Unavailable,
            ArchiveErrorKind::Absent => ErrorKind::NotFound,
            ArchiveErrorKind::Damaged => ErrorKind::DataLoss,
        };
        Self::new(kind, error.text)
    }
}
