//! Reads of the `state` table, and atomic changes to the rows of one partition.

use std::{borrow::Cow, sync::Arc};

use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult};
use scylla::{
    client::session::Session,
    errors::PrepareError,
    policies::retry::FallthroughRetryPolicy,
    response::{PagingState, PagingStateResponse, query_result::QueryResult},
    serialize::{
        SerializationError,
        value::SerializeValue,
        writers::{CellWriter, WrittenCellProof},
    },
    statement::{
        Consistency,
        batch::{Batch, BatchType},
        prepared::PreparedStatement,
    },
    value::{CqlValue, Row as CqlRow},
};

use crate::{
    error::{self, ReadError},
    pool::Pool,
};

/// Bytes that a change holds or borrows.
pub(crate) type Blob<'a> = Cow<'a, [u8]>;

/// Rows per result page of a paged read.
pub(crate) const PAGE_ROWS: i32 = 1000;

/// A row as it is read.
#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) key: Vec<u8>,
    pub(crate) version: i64,
    pub(crate) note: Vec<u8>,
    /// Empty if it was not selected.
    pub(crate) value: Vec<u8>,
}

/// The new cells of a row. `None` leaves a cell unchanged.
#[derive(Debug, Default)]
pub(crate) struct Cells<'a> {
    pub(crate) version: i64,
    pub(crate) note: Option<Blob<'a>>,
    pub(crate) value: Option<Blob<'a>>,
}

impl<'a> Cells<'a> {
    pub(crate) fn version(version: i64) -> Self {
        Self { version, ..Self::default() }
    }

    pub(crate) fn value(self, value: impl Into<Blob<'a>>) -> Self {
        Self { value: Some(value.into()), ..self }
    }

    pub(crate) fn note(self, note: impl Into<Blob<'a>>) -> Self {
        Self { note: Some(note.into()), ..self }
    }
}

/// A condition on a row. The transaction applies only if all its conditions hold.
#[derive(Debug)]
pub(crate) enum RowCondition<'a> {
    /// It has this version; `None`: there is no such row.
    Version(Option<i64>),
    /// It has this value; `None`: there is no such row.
    Value(Option<Blob<'a>>),
}

/// A change of a partition.
///
/// Databases differ on whether a delete or a write of the same row wins within a transaction, so no transaction deletes
/// a row that it writes.
#[derive(Debug)]
pub(crate) enum PartitionWrite<'a> {
    Put(Vec<u8>, Cells<'a>),
    PutIf(Vec<u8>, RowCondition<'a>, Cells<'a>),
    Delete(Vec<u8>),
    DeleteIf(Vec<u8>, RowCondition<'a>),
    /// Deletes a half-open key range. It costs as much as deleting one row.
    DeleteRange(Vec<u8>, Vec<u8>),
}

/// The statements of this table, prepared once.
#[derive(Debug)]
pub(crate) struct Statements {
    put: PreparedStatement,
    put_if_version: PreparedStatement,
    put_if_value: PreparedStatement,
    delete: PreparedStatement,
    delete_if_version: PreparedStatement,
    delete_if_value: PreparedStatement,
    delete_range: PreparedStatement,
    read: PreparedStatement,
    read_notes: PreparedStatement,
    decide: PreparedStatement,
}

impl Statements {
    /// `serial` is the consistency level of reads that must see every transaction that may have been decided.
    pub(crate) async fn prepare(session: &Session, keyspace: &str, serial: Consistency) -> Result<Self, PrepareError> {
        let put = format!("UPDATE {keyspace}.state SET version = ?, note = ?, value = ? WHERE place = ? AND key = ?");
        let delete = format!("DELETE FROM {keyspace}.state WHERE place = ? AND key");
        let read = format!("FROM {keyspace}.state WHERE place = ? AND key >= ? AND key < ? LIMIT ?");
        let write = async |text: String| session.prepare(text).await;
        let read = async |columns: &str| {
            let mut statement = session.prepare(format!("SELECT {columns} {read}")).await?;
            statement.set_is_idempotent(true);
            statement.set_page_size(PAGE_ROWS);
            Ok::<_, PrepareError>(statement)
        };
        let mut decide = read("key, version, note, value").await?;
        decide.set_consistency(serial);
        Ok(Self {
            put_if_version: write(format!("{put} IF version = ?")).await?,
            put_if_value: write(format!("{put} IF value = ?")).await?,
            put: write(put).await?,
            delete_if_version: write(format!("{delete} = ? IF version = ?")).await?,
            delete_if_value: write(format!("{delete} = ? IF value = ?")).await?,
            delete_range: write(format!("{delete} >= ? AND key < ?")).await?,
            delete: write(format!("{delete} = ?")).await?,
            read: read("key, version, note, value").await?,
            read_notes: read("key, version, note").await?,
            decide,
        })
    }
}

/// A value that is bound to a statement.
#[derive(Debug)]
enum BoundValue<'a> {
    Int(i64),
    Limit(i32),
    Blob(Blob<'a>),
    Null,
    /// Leaves a column as it is.
    Unset,
}

impl<'a> BoundValue<'a> {
    fn or(blob: Option<Blob<'a>>, absent: Self) -> Self {
        blob.map_or(absent, Self::Blob)
    }
}

impl SerializeValue for BoundValue<'_> {
    fn serialize<'b>(
        &self,
        kind: &scylla::frame::response::result::ColumnType<'_>,
        writer: CellWriter<'b>,
    ) -> Result<WrittenCellProof<'b>, SerializationError> {
        match self {
            Self::Int(number) => number.serialize(kind, writer),
            Self::Limit(number) => number.serialize(kind, writer),
            Self::Blob(bytes) => (&**bytes).serialize(kind, writer),
            Self::Null => Ok(writer.set_null()),
            Self::Unset => Ok(writer.set_unset()),
        }
    }
}

impl<'a> RowCondition<'a> {
    fn bound(self) -> BoundValue<'a> {
        match self {
            Self::Version(version) => version.map_or(BoundValue::Null, BoundValue::Int),
            Self::Value(value) => BoundValue::or(value, BoundValue::Null),
        }
    }
}

impl<'a> PartitionWrite<'a> {
    fn statement(self, place: &'a [u8], statements: &Statements) -> (PreparedStatement, Vec<BoundValue<'a>>) {
        let place = BoundValue::Blob(place.into());
        let key = |key: Vec<u8>| BoundValue::Blob(key.into());
        let cells = |Cells { version, note, value }| {
            [
                BoundValue::Int(version),
                BoundValue::or(note, BoundValue::Unset),
                BoundValue::or(value, BoundValue::Unset),
            ]
        };
        match self {
            Self::Put(row, now) => (statements.put.clone(), cells(now).into_iter().chain([place, key(row)]).collect()),
            Self::PutIf(row, condition, now) => {
                let statement = match condition {
                    RowCondition::Version(_) => &statements.put_if_version,
                    RowCondition::Value(_) => &statements.put_if_value,
                };
                (statement.clone(), cells(now).into_iter().chain([place, key(row), condition.bound()]).collect())
            }
            Self::Delete(row) => (statements.delete.clone(), vec![place, key(row)]),
            Self::DeleteIf(row, condition) => {
                let statement = match condition {
                    RowCondition::Version(_) => &statements.delete_if_version,
                    RowCondition::Value(_) => &statements.delete_if_value,
                };
                (statement.clone(), vec![place, key(row), condition.bound()])
            }
            Self::DeleteRange(from, until) => (statements.delete_range.clone(), vec![place, key(from), key(until)]),
        }
    }
}

/// The consistency that a read needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadConsistency {
    /// Sees every acknowledged transaction.
    Answered,
    /// The same, without the rows' values.
    Notes,
    /// Also resolves transactions with an unknown outcome: each is either visible or will never be applied.
    Decided,
}

impl Pool {
    /// Applies all changes if all their conditions hold, and none otherwise. Returns true if they were applied. At
    /// least one change must have a condition.
    pub(crate) async fn change(
        &self,
        operation: Operation,
        place: &[u8],
        changes: Vec<PartitionWrite<'_>>,
    ) -> StoreResult<bool> {
        let call = self.begin(operation)?;
        let mut batch = Batch::new(BatchType::Unlogged);
        batch.set_request_timeout(Some(self.write_timeout()));
        // A retry would see the first attempt's changes and report that nothing was applied.
        batch.set_retry_policy(Some(Arc::new(FallthroughRetryPolicy)));
        let mut values = Vec::with_capacity(changes.len());
        for change in changes {
            let (statement, bound) = change.statement(place, &call.statements.state);
            batch.append_statement(statement);
            values.push(bound);
        }
        let answer = call.session.batch(&batch, values).await.map_err(|error| error::of_write(operation, &error))?;
        applied(operation, answer)
    }

    /// Rows of a partition from one key up to another, ascending, at most `limit`.
    pub(crate) async fn read(
        &self,
        operation: Operation,
        place: &[u8],
        (from, until): (&[u8], &[u8]),
        limit: usize,
        sees: ReadConsistency,
    ) -> Result<Vec<Row>, ReadError> {
        let call = self.begin(operation)?;
        let statement = match sees {
            ReadConsistency::Answered => &call.statements.state.read,
            ReadConsistency::Notes => &call.statements.state.read_notes,
            ReadConsistency::Decided => &call.statements.state.decide,
        };
        let limit = i32::try_from(limit).unwrap_or(i32::MAX);
        if limit == 0 || from >= until {
            return Ok(Vec::new());
        }
        let (mut rows, mut page) = (Vec::new(), PagingState::start());
        loop {
            let values = vec![
                BoundValue::Blob(place.into()),
                BoundValue::Blob(from.into()),
                BoundValue::Blob(until.into()),
                BoundValue::Limit(limit),
            ];
            let answer = call.session.execute_single_page(statement, values, page).await;
            let (answer, more) = answer.map_err(|error| ReadError::new(operation, &error))?;
            decode(operation, answer, sees, &mut rows)?;
            match more {
                PagingStateResponse::HasMorePages { state } => page = state,
                PagingStateResponse::NoMorePages => return Ok(rows),
            }
        }
    }

    /// Reads a key range as a consistent snapshot, in a single unpaged response.
    pub(crate) async fn read_at_once(
        &self,
        operation: Operation,
        place: &[u8],
        (from, until): (&[u8], &[u8]),
    ) -> StoreResult<Vec<Row>> {
        let call = self.begin(operation)?;
        let values = vec![
            BoundValue::Blob(place.into()),
            BoundValue::Blob(from.into()),
            BoundValue::Blob(until.into()),
            BoundValue::Limit(i32::MAX),
        ];
        let answer = call.session.execute_unpaged(&call.statements.state.read, values).await;
        let answer = answer.map_err(|error| error::of_read(operation, &error))?;
        let mut rows = Vec::new();
        decode(operation, answer, ReadConsistency::Answered, &mut rows)?;
        Ok(rows)
    }

    /// One row.
    pub(crate) async fn row(
        &self,
        operation: Operation,
        place: &[u8],
        key: &[u8],
        sees: ReadConsistency,
    ) -> StoreResult<Option<Row>> {
        let rows = self.read(operation, place, (key, &crate::place::after(key)), 1, sees).await?;
        Ok(rows.into_iter().next())
    }
}

/// Reads a transaction's `[applied]` flag, which is always the first column.
fn applied(operation: Operation, answer: QueryResult) -> StoreResult<bool> {
    let unknown_outcome =
        |reason_text: String| StoreError::new(StoreErrorKind::OutcomeUnknown, operation.name(), reason_text);
    let rows = answer.into_rows_result().map_err(|error| unknown_outcome(error.to_string()))?;
    let first = rows.first_row::<CqlRow>().map_err(|error| unknown_outcome(error.to_string()))?;
    match first.columns.first() {
        Some(Some(CqlValue::Boolean(applied))) => Ok(*applied),
        _ => Err(unknown_outcome("the response does not show whether the transaction was applied".to_owned())),
    }
}

fn decode(operation: Operation, answer: QueryResult, sees: ReadConsistency, rows: &mut Vec<Row>) -> StoreResult<()> {
    type Optional = Option<Vec<u8>>;
    let answer = answer.into_rows_result().map_err(|error| error::unreadable(operation, &error))?;
    let row = |(key, version, note, value): (Vec<u8>, Option<i64>, Optional, Optional)| Row {
        key,
        version: version.unwrap_or_default(),
        note: note.unwrap_or_default(),
        value: value.unwrap_or_default(),
    };
    if sees == ReadConsistency::Notes {
        let found = answer.rows::<(Vec<u8>, Option<i64>, Optional)>();
        for found in found.map_err(|error| error::unreadable(operation, &error))? {
            let (key, version, note) = found.map_err(|error| error::unreadable(operation, &error))?;
            rows.push(row((key, version, note, None)));
        }
    } else {
        for found in answer.rows().map_err(|error| error::unreadable(operation, &error))? {
            rows.push(row(found.map_err(|error| error::unreadable(operation, &error))?));
        }
    }
    Ok(())
}
