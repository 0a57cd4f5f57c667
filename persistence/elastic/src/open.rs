//! Errors from opening an index.

/// An error from opening an index. The message is one line and gives the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ElasticOpenError {
    /// No server is reachable, possibly temporarily.
    #[error("{server} is not responding ({reason}); start it, or correct url")]
    Away {
        /// The addresses.
        server: String,
        /// The cause.
        reason: String,
    },
    /// The server rejected the login, or the user lacks a privilege.
    #[error(
        "{server} denied access ({reason}); correct username and password, or let the user read, write and \
         manage index {index}"
    )]
    Refused {
        /// The addresses.
        server: String,
        /// The index.
        index: String,
        /// The server's message.
        reason: String,
    },
    /// An option is invalid.
    #[error("{reason}")]
    Options {
        /// The problem.
        reason: String,
    },
    /// The server is neither Elasticsearch nor OpenSearch.
    #[error("{server} is neither Elasticsearch nor OpenSearch; correct url")]
    Foreign {
        /// The addresses.
        server: String,
    },
    /// The server version is too old.
    #[error("{server} is Elasticsearch {found}; Perdure needs 7.10 or OpenSearch, so upgrade it or name another")]
    TooOld {
        /// The addresses.
        server: String,
        /// Its version.
        found: String,
    },
    /// The index was created without Temporal's template, or for another purpose.
    #[error(
        "index {index} was created without Temporal's index template (its field {field} is {found}, not {expected}); \
         name another index, or delete this one so that it is recreated"
    )]
    OtherFields {
        /// The index.
        index: String,
        /// The first field with the wrong type.
        field: String,
        /// Its type.
        found: String,
        /// The type that it should have.
        expected: String,
    },
    /// Any other failure.
    #[error("{server} cannot be used: {reason}")]
    Failed {
        /// The addresses.
        server: String,
        /// The server's message.
        reason: String,
    },
}

impl ElasticOpenError {
    /// True if the error is transient, so a retry may succeed without operator action. Startup retries such errors.
    pub fn may_pass(&self) -> bool {
        matches!(self, Self::Away { .. })
    }
}
