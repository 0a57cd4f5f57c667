//! Maps SQLite errors to store errors.

use perdure_persistence::{Operation, StoreError, StoreErrorKind};

/// Primary result codes (<https://sqlite.org/rescode.html>).
pub(super) mod code {
    pub(crate) const BUSY: i32 = 5;
    pub(crate) const LOCKED: i32 = 6;
    pub(crate) const NOMEM: i32 = 7;
    pub(crate) const READONLY: i32 = 8;
    pub(crate) const INTERRUPT: i32 = 9;
    pub(crate) const IOERR: i32 = 10;
    pub(crate) const FULL: i32 = 13;
    pub(crate) const CANTOPEN: i32 = 14;
    pub(crate) const PROTOCOL: i32 = 15;
    pub(crate) const AUTH: i32 = 23;
    pub(crate) const NOTADB: i32 = 26;
    pub(crate) const PERM: i32 = 3;
}

/// The WAL index cannot grow. This is the first symptom of a full disk.
const IOERR_SHMSIZE: i32 = code::IOERR | (19 << 8);

/// SQLite's extended result code, if the failure is SQLite's.
fn extended_code(error: &sqlx::Error) -> Option<i32> {
    error.as_database_error()?.code()?.parse().ok()
}

/// SQLite's primary result code, if the failure is SQLite's.
pub(super) fn primary_code(error: &sqlx::Error) -> Option<i32> {
    Some(extended_code(error)? & 0xff)
}

/// The error kind of a call that cannot have changed the database: a read, or a statement in an uncommitted
/// transaction.
pub(super) fn kind_without_effect(error: &sqlx::Error) -> StoreErrorKind {
    match primary_code(error) {
        Some(
            code::BUSY
            | code::LOCKED
            | code::NOMEM
            | code::READONLY
            | code::INTERRUPT
            | code::IOERR
            | code::FULL
            | code::CANTOPEN
            | code::PROTOCOL
            | code::AUTH
            | code::PERM,
        ) => StoreErrorKind::Unavailable,
        // A foreign schema, a corrupt file or a value out of bounds.
        Some(_) => StoreErrorKind::Corrupt,
        None => match error {
            sqlx::Error::ColumnDecode { .. }
            | sqlx::Error::ColumnNotFound(_)
            | sqlx::Error::ColumnIndexOutOfBounds { .. }
            | sqlx::Error::Decode(_)
            | sqlx::Error::Encode(_)
            | sqlx::Error::RowNotFound
            | sqlx::Error::TypeNotFound { .. } => StoreErrorKind::Corrupt,
            // The pool is closed or exhausted, the connection's thread is gone.
            _ => StoreErrorKind::Unavailable,
        },
    }
}

/// The message for a full disk.
pub(super) const DISK_FULL: &str = "its disk is full";

/// Returns the reason if the error means that the database rejects all writes. Reads still work.
pub(super) fn takes_no_writes(error: &sqlx::Error) -> Option<&'static str> {
    match (primary_code(error)?, extended_code(error)?) {
        (code::FULL, _) | (_, IOERR_SHMSIZE) => Some(DISK_FULL),
        (code::READONLY, _) => Some("its file is read-only"),
        _ => None,
    }
}

/// Kind of a failed `COMMIT`, after a rollback that SQLite confirmed.
///
/// Only codes that SQLite returns before it writes the commit record to the WAL are definite. An IO error may come from
/// the fsync after that, and crash recovery could then restore the transaction.
pub(super) fn kind_at_commit(error: &sqlx::Error) -> StoreErrorKind {
    match primary_code(error) {
        Some(code::BUSY | code::LOCKED | code::READONLY | code::FULL) => StoreErrorKind::Unavailable,
        Some(_) | None => StoreErrorKind::OutcomeUnknown,
    }
}

/// Whether a `ROLLBACK` failed only because SQLite had rolled back on its own.
pub(super) fn was_rolled_back(error: &sqlx::Error) -> bool {
    error.as_database_error().is_some_and(|error| error.message().contains("no transaction is active"))
}

/// A failed read.
pub(super) fn read_failed(operation: Operation) -> impl Fn(sqlx::Error) -> StoreError {
    move |error| StoreError::new(kind_without_effect(&error), operation.name(), error.to_string())
}
