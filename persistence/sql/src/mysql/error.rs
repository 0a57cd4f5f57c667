//! What MySQL's failures mean to a caller. MariaDB has the same numbers, and a few of its own.

use perdure_persistence::{Operation, StoreError, StoreErrorKind};
use sqlx::mysql::MySqlDatabaseError;

/// A check that does not hold: see [`super::pool`].
pub(super) const REFUSED: u16 = 1242;
/// Another transaction stood in the way, and this one was undone whole.
pub(super) const DEADLOCK: u16 = 1213;
/// A row is there that was to be new.
pub(super) const DUPLICATE: u16 = 1062;
/// An integer overflows. Only the check of a long value has that happen: see [`super::script`].
const VALUE_TOO_LONG: u16 = 1690;

/// The database does not exist.
pub(super) const NO_DATABASE: u16 = 1049;
/// Another has made it in the meantime.
pub(super) const DATABASE_EXISTS: u16 = 1007;
/// The user may not do that with this database (or, at a connection, it does not exist); with this table; or at all.
pub(super) const FORBIDDEN: [u16; 3] = [1044, 1142, 1227];
/// The server lets nobody else in, or none of this user.
pub(super) const TOO_MANY: [u16; 3] = [1040, 1203, 1226];
/// A user, password or host that is not let in. For a user that it does not know the server feigns some way to log in, and
/// 8.4 may draw one that it has not loaded (1524).
pub(super) const STRANGER: [u16; 7] = [1045, 1129, 1130, 1251, 1524, 1698, 1862];

/// No room: on the disk, for a file, for a table.
const DISK_FULL: [u16; 3] = [1021, 1026, 1114];
/// The server takes no writes, or not any more.
const READ_ONLY: [u16; 3] = [1290, 1792, 1836];

/// MySQL's number, if the failure is MySQL's.
pub(super) fn number(error: &sqlx::Error) -> Option<u16> {
    Some(error.as_database_error()?.try_downcast_ref::<MySqlDatabaseError>()?.number())
}

/// What MySQL's number says of a statement, or `None` if it may have been carried out nevertheless.
fn refusal(number: u16, state: &str) -> Option<StoreErrorKind> {
    match number {
        REFUSED => Some(StoreErrorKind::Conflict),
        DUPLICATE => Some(StoreErrorKind::AlreadyExists),
        // Locks; time limits of the server (MariaDB's: 1969); a node of a cluster that is not ready; a connection that
        // was ended while nobody used it.
        DEADLOCK | 1205 | 3024 | 1969 | 1047 | 4031 => Some(StoreErrorKind::Unavailable),
        _ if DISK_FULL.contains(&number) || READ_ONLY.contains(&number) => Some(StoreErrorKind::ReadOnly),
        _ if FORBIDDEN.contains(&number) => Some(StoreErrorKind::Unavailable),
        // Longer than max_allowed_packet.
        1153 | 1301 => Some(StoreErrorKind::Corrupt),
        _ => match state.get(..2) {
            // A value that cannot be stored, a schema that is not ours.
            Some("21" | "22" | "23" | "42") => Some(StoreErrorKind::Corrupt),
            // The server's end, a killed connection, failures of a commit.
            _ => None,
        },
    }
}

fn refusal_of(error: &sqlx::Error) -> Option<StoreErrorKind> {
    let state = error.as_database_error()?.code().unwrap_or_default();
    refusal(number(error)?, &state)
}

/// Kind of a failure after which the database is certainly as before: a read.
pub(super) fn kind_of_read(error: &sqlx::Error) -> StoreErrorKind {
    match refusal_of(error) {
        Some(kind) => kind,
        None if is_ours(error) => StoreErrorKind::Corrupt,
        None => StoreErrorKind::Unavailable,
    }
}

/// Kind of a failure of a write that may have reached the server.
pub(super) fn kind_of_write(error: &sqlx::Error) -> StoreErrorKind {
    refusal_of(error).unwrap_or(StoreErrorKind::OutcomeUnknown)
}

/// Whether the connection may be used again after this failure.
pub(super) fn spares_connection(error: &sqlx::Error) -> bool {
    match number(error) {
        // A session keeps the `max_allowed_packet` that it began with; the next one may get a larger one.
        Some(VALUE_TOO_LONG) => false,
        // A read-only server was the writable one before: the next connection may find the new one.
        Some(number) => refusal_of(error).is_some() && number != 4031 && !READ_ONLY.contains(&number),
        None => is_ours(error),
    }
}

/// Whether the failure is one of values on this side, not of the connection.
fn is_ours(error: &sqlx::Error) -> bool {
    matches!(error, sqlx::Error::ColumnDecode { .. } | sqlx::Error::ColumnIndexOutOfBounds { .. })
}

/// MySQL's own words, or the driver's; for clients too where it takes no writes.
pub(super) fn words(error: &sqlx::Error) -> String {
    match number(error) {
        Some(number) if DISK_FULL.contains(&number) => return "no room is left on its disk".to_owned(),
        Some(number) if READ_ONLY.contains(&number) => return "it was told to take none".to_owned(),
        Some(VALUE_TOO_LONG) => {
            return "a value is longer than the server's max_allowed_packet; raise that to 16M or more".to_owned();
        }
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
