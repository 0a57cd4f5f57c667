//! What PostgreSQL's failures mean to a caller.

use perdure_persistence::{Operation, StoreError, StoreErrorKind};

/// Codes (SQLSTATE) of the functions in `schema/postgresql`.
const LEASE_LOST: &str = "PD001";
const CONFLICT: &str = "PD002";

/// The server's disk is full.
const DISK_FULL: &str = "53100";
/// The server takes no writes, or not any more.
const READ_ONLY: &str = "25006";
/// The server lets nobody else in.
pub(super) const TOO_MANY: &str = "53300";

/// Another has made the same row in the meantime.
pub(super) const UNIQUE_VIOLATION: &str = "23505";
/// The database does not exist.
pub(super) const NO_DATABASE: &str = "3D000";
/// The role may not do that.
pub(super) const FORBIDDEN: &str = "42501";
/// Another has made it in the meantime.
pub(super) const DATABASE_EXISTS: &str = "42P04";

/// PostgreSQL's code, if the failure is PostgreSQL's.
pub(super) fn code(error: &sqlx::Error) -> Option<String> {
    Some(error.as_database_error()?.code()?.into_owned())
}

/// What it means that a row is there which was to be new, by the constraint that says so.
fn taken(constraint: &str) -> StoreErrorKind {
    match constraint {
        "execution_pkey" | "current_run_pkey" => StoreErrorKind::Conflict,
        // The sequence is behind the rows. It is repaired when a node starts, or finds the database on another server.
        "execution_by_run" | "queue_by_number" => StoreErrorKind::Unavailable,
        "namespace_pkey" | "namespace_name_key" => StoreErrorKind::AlreadyExists,
        _ => StoreErrorKind::Corrupt,
    }
}

/// What PostgreSQL's code says of a statement, or `None` if it may have been carried out nevertheless.
fn refusal(code: &str) -> Option<StoreErrorKind> {
    match code {
        LEASE_LOST => Some(StoreErrorKind::LeaseLost),
        CONFLICT => Some(StoreErrorKind::Conflict),
        // The server is still starting: it has not looked at the statement.
        "57P03" | FORBIDDEN => Some(StoreErrorKind::Unavailable),
        DISK_FULL | READ_ONLY => Some(StoreErrorKind::ReadOnly),
        // Ended by the server's end, perhaps while a commit waited for a standby; or the server does not know.
        "57P01" | "57P02" | "57P04" | "57P05" | "40003" => None,
        _ => match code.get(..2) {
            Some("08") => None,
            // Serialisation and deadlocks, resources, locks, time limits, the machine.
            Some("25" | "40" | "53" | "55" | "57" | "58") => Some(StoreErrorKind::Unavailable),
            // A schema that is not ours, damage, a value that cannot be stored.
            _ => Some(StoreErrorKind::Corrupt),
        },
    }
}

/// Kind of a failure after which the database is certainly as before: a read.
pub(super) fn kind_of_read(error: &sqlx::Error) -> StoreErrorKind {
    match code(error) {
        Some(code) => refusal(&code).unwrap_or(StoreErrorKind::Unavailable),
        None if is_ours(error) => StoreErrorKind::Corrupt,
        None => StoreErrorKind::Unavailable,
    }
}

/// Kind of a failure of one writing statement that may have reached the server.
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

/// Whether the connection may be used again after this failure.
pub(super) fn spares_connection(error: &sqlx::Error) -> bool {
    match code(error) {
        // A read-only server was the writable one before: the next connection may find the new one.
        Some(code) => refusal(&code).is_some() && !matches!(code.as_str(), "57P03" | READ_ONLY),
        None => is_ours(error),
    }
}

/// Whether the failure is one of values on this side, not of the connection.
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

/// PostgreSQL's own words, or the driver's; for clients too where it takes no writes.
pub(super) fn words(error: &sqlx::Error) -> String {
    match code(error).as_deref() {
        Some(DISK_FULL) => return "no room is left on its disk".to_owned(),
        Some(READ_ONLY) => return "it was told to take none".to_owned(),
        Some(_) | None => {}
    }
    error.as_database_error().map_or_else(|| error.to_string(), |error| error.message().to_owned())
}

/// A stored value that cannot be read as what it should be.
pub(super) fn unreadable(operation: Operation) -> impl Fn(sqlx::Error) -> StoreError {
    move |error| StoreError::new(StoreErrorKind::Corrupt, operation.name(), error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_connection_leaves_writes_in_doubt_and_a_refusal_does_not() {
        let lost = sqlx::Error::Io(std::io::ErrorKind::ConnectionReset.into());
        assert_eq!(kind_of_write(&lost), StoreErrorKind::OutcomeUnknown);
        assert_eq!(kind_of_read(&lost), StoreErrorKind::Unavailable);
        assert!(!spares_connection(&lost));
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
