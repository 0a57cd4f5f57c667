//! Query errors, with Temporal's messages.

use std::fmt;

/// How the error for an unknown search attribute begins.
const UNKNOWN_ATTRIBUTE: &str = "invalid search attribute: ";

/// An invalid query. Displays as clients see it: `invalid query: ...`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryError(String);

impl QueryError {
    /// A syntax error. As in Temporal, positions refer to the SQL statement built around the query.
    pub(crate) fn malformed(detail: impl fmt::Display) -> Self {
        Self(format!("malformed SQL query: {detail}"))
    }

    /// Valid SQL that filters do not support.
    pub(crate) fn unsupported(detail: impl fmt::Display) -> Self {
        Self(format!("operation is not supported: {detail}"))
    }

    /// An expression that is invalid in its context.
    pub(crate) fn invalid(detail: impl fmt::Display) -> Self {
        Self(format!("invalid expression: {detail}"))
    }

    /// An unknown search attribute.
    pub(crate) fn unknown(name: &str) -> Self {
        Self(format!("{UNKNOWN_ATTRIBUTE}{name}"))
    }

    /// Whether the query names a search attribute that is not registered.
    pub fn is_unknown_attribute(&self) -> bool {
        self.0.starts_with(UNKNOWN_ATTRIBUTE)
    }
}

impl fmt::Display for QueryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "invalid query: {}", self.0)
    }
}

impl std::error::Error for QueryError {}
