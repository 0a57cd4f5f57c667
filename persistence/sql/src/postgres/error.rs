//! Maps PostgreSQL errors to store errors.

use perdure_persistence::{Operation, StoreError, StoreErrorKind};

/// Codes (SQLSTATE) of the functions in `schema/postgresql`.
const LEASE_LOST: &str = "PD001";
const CONFLICT: &str = "PD002";

/// The server's disk is full.
const DISK_FULL: &str = "53100";
/// The server is read-only.
const READ_ONLY: &str = "25006";
/// Too many connections.
pub(super) const TOO_MANY: &str = "53300";

/// Duplicate key: another client has inserted the same row.
pub(super) const UNIQUE_VIOLATION: &str = "23505";
/// The database does not exist.
pub(super) const NO_DATABASE: &str = "3D000";
/// Insufficient privilege.
pub(super) const FORBIDDEN: &str = "42501";
/// Another client has created the database.
pub(super) const DATABASE_EXISTS: &str = "42P04";

/// The SQLSTATE, if the server returned the error.
pub(super) fn code(error: &sqlx::Error) -> Option<String> {
    Some(error.as_database_error()?.code()?.into_owned())
}

/// The error kind for a violation of this unique constraint.
fn taken(constraint: &str) -> StoreErrorKind {
    match constraint {
        "execution_pkey" | "current_run_pkey" => StoreErrorKind::Conflict,
        // The sequence is behind the rows. It is repaired when a node starts, or finds the database on another server.
        "execution_by_run" | "queue_by_number" => StoreErrorKind::Unavailable,
        "namespace_pkey" | "namespace_name_key" => StoreErrorKind::AlreadyExists,
        _ => StoreErrorKind::Corrupt,
    }
}

/// The error kind for a SQLSTATE, or `None` if the statement may have been executed anyway.
fn refusal(code: &str) -> Option<StoreErrorKind> {
    match code {
        LEASE_LOST => Some(StoreErrorKind::LeaseLost),
        CONFLICT => Some(StoreErrorKind::Conflict),
        // The server is still starting and has not run the statement.
        "57P03" | FORBIDDEN => Some(StoreErrorKind::Unavailable),
        DISK_FULL | READ_ONLY => Some(StoreErrorKind::ReadOnly),
        // The server shut down, perhaps while a commit waited for a standby, or reports an unknown outcome.
        "57P01" | "57P02" | "57P04" | "57P05" | "40003" => None,
        _ => match code.get(..2) {
            Some("08") => None,
            // Serialization failures and deadlocks, resources, locks, timeouts and system errors.
            Some("25" | "40" | "53" | "55" | "57" | "58") => Some(StoreErrorKind::Unavailable),
            // A foreign schema, corruption or an unstorable value.
            _ => Some(StoreErrorKind::Corrupt),
        },
    }
}

/// The error kind of a failed read, which cannot have changed the database.
pub(super) fn kind_of_read(error: &sqlx::Error) -> StoreErrorKind {
    match code(error) {
        Some(code) => refusal(&code).unwrap_or(StoreErrorKind::Unavailable),
        None if is_ours(error) => StoreErrorKind::Corrupt,
        None => StoreErrorKind::Unavailable,
    }
}

/// The error kind of a failed write statement, which may have reached the server.
pub(super) fn kind_of_write(error: &sqlx::Error) -> StoreErrorKind {
    if let Some(constraint) = error.as_database_error().and_then(|error| error.constraint()) {
        return taken(constraint);
    }
    match (code(error), error) {
        (Some(code), _) => refusal(&code).unwrap_or(StoreErrorKind::OutcomeUnknown),
        // Never sent.
        (None, sqlx::Error::Encode(_)) => StoreErrorKind::Corrupt,
        (None, _) => StoreErrorKind::OutcomeUnknown,
    }
}

/// True if the connection can be reused after this error.
pub(super) fn leaves_connection_usable(error: &sqlx::Error) -> bool {
    match code(error) {
        // A read-only server may be a demoted primary. A new connection may reach the new primary.
        Some(code) => refusal(&code).is_some() && !matches!(code.as_str(), "57P03" | READ_ONLY),
        None => is_ours(error),
    }
}

/// True for a client-side error about values, as opposed to a connection error.
fn is_ours(error: &sqlx::Error) -> bool {
    matches!(
        error,
        sqlx::Error::ColumnDecode { .. }
            | sqlx::Error::ColumnNotFound(_)
            | sqlx::Error::ColumnIndexOutOfBounds { .. }
            | sqlx::Error::Decode(_)
            | sqlx::Error::Encode(_)
            | sqlx::Error::RowNotFound
            | sqlx::Error::TypeNotFound { .. }
    )
}

/// The server's or driver's message. Errors that mean read-only get a text suitable for clients.
pub(super) fn words(error: &sqlx::Error) -> String {
    match code(error).as_deref() {
        Some(DISK_FULL) => return "its disk is full".to_owned(),
        Some(READ_ONLY) => return "it is in read-only mode".to_owned(),
        Some(_) | None => {}
    }
    error.as_database_error().map_or_else(|| error.to_string(), |error| error.message().to_owned())
}

/// The error for a stored value that cannot be decoded.
pub(super) fn unreadable(operation: Operation) -> impl Fn(sqlx::Error) -> StoreError {
    move |error| StoreError::new(StoreErrorKind::Corrupt, operation.name(), error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_connection_has_an_unknown_outcome_and_a_rejection_does_not() {
        let lost = sqlx::Error::Io(std::io::ErrorKind::ConnectionReset.into());
        assert_eq!(kind_of_write(&lost), StoreErrorKind::OutcomeUnknown);
        assert_eq!(kind_of_read(&lost), StoreErrorKind::Unavailable);
        assert!(!leaves_connection_usable(&lost));
        for (code, kind) in [
            ("PD001", Some(StoreErrorKind::LeaseLost)),
            ("PD002", Some(StoreErrorKind::Conflict)),
            ("57014", Some(StoreErrorKind::Unavailable)),
            ("25006", Some(StoreErrorKind::ReadOnly)),
            ("53100", Some(StoreErrorKind::ReadOnly)),
            ("53200", Some(StoreErrorKind::Unavailable)),
            ("40P01", Some(StoreErrorKind::Unavailable)),
            ("42P01", Some(StoreErrorKind::Corrupt)),
            ("57P01", None),
            ("08006", None),
        ] {
            assert_eq!(refusal(code), kind, "{code}");
        }
    }
}
