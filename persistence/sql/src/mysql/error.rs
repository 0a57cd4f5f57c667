//! Maps MySQL errors to store errors. MariaDB uses the same numbers and a few of its own.

use perdure_persistence::{Operation, StoreError, StoreErrorKind};
use sqlx::mysql::MySqlDatabaseError;

/// A script's assertion failed. See [`super::pool`].
pub(super) const REFUSED: u16 = 1242;
/// InnoDB detected a deadlock and rolled back this transaction.
pub(super) const DEADLOCK: u16 = 1213;
/// Duplicate key.
pub(super) const DUPLICATE: u16 = 1062;
/// Integer overflow. Only the length check of a long value causes it; see [`super::script`].
const VALUE_TOO_LONG: u16 = 1690;

/// The database does not exist.
pub(super) const NO_DATABASE: u16 = 1049;
/// Another client has created the database.
pub(super) const DATABASE_EXISTS: u16 = 1007;
/// Access denied: to the database (when connecting, it may also not exist), to the table, or in general.
pub(super) const FORBIDDEN: [u16; 3] = [1044, 1142, 1227];
/// Too many connections, in total or for this user.
pub(super) const TOO_MANY: [u16; 3] = [1040, 1203, 1226];
/// Login rejected for the user, password or host. For an unknown user the server fakes an authentication plugin, and
/// 8.4 may pick one that is not loaded (1524).
pub(super) const STRANGER: [u16; 7] = [1045, 1129, 1130, 1251, 1524, 1698, 1862];

/// Out of space on the disk, in a file or in a table.
const DISK_FULL: [u16; 3] = [1021, 1026, 1114];
/// The server is read-only.
const READ_ONLY: [u16; 3] = [1290, 1792, 1836];

/// The MySQL error number, if the server returned the error.
pub(super) fn number(error: &sqlx::Error) -> Option<u16> {
    Some(error.as_database_error()?.try_downcast_ref::<MySqlDatabaseError>()?.number())
}

/// The error kind for a MySQL error number, or `None` if the statement may have been executed anyway.
fn refusal(number: u16, state: &str) -> Option<StoreErrorKind> {
    match number {
        REFUSED => Some(StoreErrorKind::Conflict),
        DUPLICATE => Some(StoreErrorKind::AlreadyExists),
        // Lock conflicts, server timeouts (1969 on MariaDB), a cluster node that is not ready, or an idle connection
        // that the server closed.
        DEADLOCK | 1205 | 3024 | 1969 | 1047 | 4031 => Some(StoreErrorKind::Unavailable),
        _ if DISK_FULL.contains(&number) || READ_ONLY.contains(&number) => Some(StoreErrorKind::ReadOnly),
        _ if FORBIDDEN.contains(&number) => Some(StoreErrorKind::Unavailable),
        // Longer than max_allowed_packet.
        1153 | 1301 => Some(StoreErrorKind::Corrupt),
        _ => match state.get(..2) {
            // An unstorable value or a foreign schema.
            Some("21" | "22" | "23" | "42") => Some(StoreErrorKind::Corrupt),
            // Server shutdown, a killed connection or a failed commit.
            _ => None,
        },
    }
}

fn refusal_of(error: &sqlx::Error) -> Option<StoreErrorKind> {
    let state = error.as_database_error()?.code().unwrap_or_default();
    refusal(number(error)?, &state)
}

/// The error kind of a failed read, which cannot have changed the database.
pub(super) fn kind_of_read(error: &sqlx::Error) -> StoreErrorKind {
    match refusal_of(error) {
        Some(kind) => kind,
        None if is_ours(error) => StoreErrorKind::Corrupt,
        None => StoreErrorKind::Unavailable,
    }
}

/// The error kind of a failed write, which may have reached the server.
pub(super) fn kind_of_write(error: &sqlx::Error) -> StoreErrorKind {
    refusal_of(error).unwrap_or(StoreErrorKind::OutcomeUnknown)
}

/// True if the connection can be reused after this error.
pub(super) fn leaves_connection_usable(error: &sqlx::Error) -> bool {
    match number(error) {
        // A session keeps its initial `max_allowed_packet`. A new session may get a larger one.
        Some(VALUE_TOO_LONG) => false,
        // A read-only server may be a demoted primary. A new connection may reach the new primary.
        Some(number) => refusal_of(error).is_some() && number != 4031 && !READ_ONLY.contains(&number),
        None => is_ours(error),
    }
}

/// True for a client-side error about values, as opposed to a connection error.
fn is_ours(error: &sqlx::Error) -> bool {
    matches!(error, sqlx::Error::ColumnDecode { .. } | sqlx::Error::ColumnIndexOutOfBounds { .. })
}

/// The server's or driver's message. Errors that mean read-only get a text suitable for clients.
pub(super) fn words(error: &sqlx::Error) -> String {
    match number(error) {
        Some(number) if DISK_FULL.contains(&number) => return "its disk is full".to_owned(),
        Some(number) if READ_ONLY.contains(&number) => return "it is in read-only mode".to_owned(),
        Some(VALUE_TOO_LONG) => {
            return "a value is longer than the server's max_allowed_packet; raise that to 16M or more".to_owned();
        }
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
        for (number, state, kind) in [
            (1242, "21000", Some(StoreErrorKind::Conflict)),
            (1213, "40001", Some(StoreErrorKind::Unavailable)),
            (1205, "HY000", Some(StoreErrorKind::Unavailable)),
            (1290, "HY000", Some(StoreErrorKind::ReadOnly)),
            (1114, "HY000", Some(StoreErrorKind::ReadOnly)),
            (1146, "42S02", Some(StoreErrorKind::Corrupt)),
            (1406, "22001", Some(StoreErrorKind::Corrupt)),
            (1053, "08S01", None),
            (1180, "HY000", None),
            (1317, "70100", None),
        ] {
            assert_eq!(refusal(number, state), kind, "{number}");
        }
    }
}
