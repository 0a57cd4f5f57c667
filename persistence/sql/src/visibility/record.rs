//! Converts between `visibility` rows and records.

use std::sync::Arc;

use perdure_kernel::{
    Archetype, BusinessKey, ClosedRecord, ExecutionKey, NamespaceId, Timestamp, VisibilityRecord,
    visibility::NAMESPACE_DIVISION,
};
use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult};
use perdure_proto::api::enums::WorkflowExecutionStatus;
use perdure_visibility::attributes::{self, Value};
use prost::Message;

use super::{VisibilityDatabase, value};
use crate::key;

/// The columns that [`decode`] reads.
pub(crate) const COLUMNS: &str = "v.archetype, v.workflow_id, v.run_id, v.type_name, v.task_queue, \
     v.parent_workflow_id, v.parent_run_id, v.root_workflow_id, v.root_run_id, v.start_time, v.execution_time, v.memo, \
     v.attributes, v.status, v.list_time, v.history_length, v.history_size_bytes, v.execution_duration, \
     v.state_transition_count";

/// The number of [`COLUMNS`]. Extra selected columns follow them.
pub(crate) const COLUMN_COUNT: usize = 19;

/// The tag that follows the namespace's key in a scope.
const NO_DIVISION: u8 = 0;
const DIVISION: u8 = 1;

/// A row's columns, by number; `None` where a column is null.
pub(crate) trait Columns: Send + Sync {
    fn int(&self, column: usize) -> sqlx::Result<Option<i64>>;
    fn text(&self, column: usize) -> sqlx::Result<Option<String>>;
    fn blob(&self, column: usize) -> sqlx::Result<Option<Vec<u8>>>;
}

/// The key of a namespace and division.
pub(crate) fn scope(namespace: &NamespaceId, division: Option<&str>) -> Vec<u8> {
    let mut bytes = key::queue_prefix(namespace);
    match division {
        None => bytes.push(NO_DIVISION),
        Some(division) => {
            bytes.push(DIVISION);
            bytes.extend(division.as_bytes());
        }
    }
    bytes
}

/// The scope of a record's row.
pub(crate) fn scope_of(record: &VisibilityRecord) -> Vec<u8> {
    let division = record.search_attributes.indexed_fields.get(NAMESPACE_DIVISION).and_then(attributes::decode);
    let division = match &division {
        Some((_, Value::Keyword(division))) => Some(division.as_str()),
        Some(_) | None => None,
    };
    scope(&record.key.business.namespace_id, division)
}

/// The message's bytes; none for an empty one.
pub(crate) fn encoded(message: &impl Message) -> Option<Vec<u8>> {
    let bytes = message.encode_to_vec();
    (!bytes.is_empty()).then_some(bytes)
}

/// The binary columns of a record's row, encoded for the indexes of PostgreSQL and MySQL.
pub(crate) fn texts(record: &VisibilityRecord) -> [(&'static str, Option<Vec<u8>>); 11] {
    let text = |text: &str| Some(value::text(text.as_bytes()));
    let of_pair = |pair: &Option<(String, String)>| match pair {
        Some((workflow_id, run_id)) => (text(workflow_id), text(run_id)),
        None => (None, None),
    };
    let ((parent_workflow_id, parent_run_id), (root_workflow_id, root_run_id)) =
        (of_pair(&record.parent), of_pair(&record.root));
    [
        ("scope", Some(value::name(&scope_of(record)))),
        ("workflow_id", text(&record.key.business.business_id)),
        ("run_id", text(&record.key.run_id)),
        ("type_name", text(&record.type_name)),
        ("task_queue", text(&record.task_queue)),
        ("parent_workflow_id", parent_workflow_id),
        ("parent_run_id", parent_run_id),
        ("root_workflow_id", root_workflow_id),
        ("root_run_id", root_run_id),
        ("memo", encoded(&*record.memo)),
        ("attributes", encoded(&*record.search_attributes)),
    ]
}

/// The numeric columns, except the close number.
pub(crate) fn numbers(record: &VisibilityRecord) -> [(&'static str, Option<i64>); 9] {
    let closed = record.closed.as_ref();
    [
        ("archetype", Some(record.key.business.archetype.0.into())),
        ("start_time", Some(record.start_time.as_nanos())),
        ("execution_time", Some(record.execution_time.as_nanos())),
        ("status", Some(i32::from(record.status).into())),
        ("list_time", Some(closed.map_or(i64::MAX, |closed| closed.close_time.as_nanos()))),
        ("history_length", closed.map(|closed| closed.history_length)),
        ("history_size_bytes", closed.map(|closed| closed.history_size_bytes)),
        ("execution_duration", closed.map(|closed| closed.execution_duration)),
        ("state_transition_count", closed.map(|closed| closed.state_transition_count)),
    ]
}

/// Decodes a record of a known namespace.
pub(super) fn decode<D: VisibilityDatabase>(
    operation: Operation,
    namespace: &NamespaceId,
    row: &D::Row,
) -> StoreResult<VisibilityRecord> {
    read(namespace, row).map_err(|error| D::unreadable(operation, error))?.ok_or_else(|| corrupt(operation))
}

/// Decodes a record of any namespace. The scope column follows [`COLUMNS`].
pub(super) fn decode_any<D: VisibilityDatabase>(operation: Operation, row: &D::Row) -> StoreResult<VisibilityRecord> {
    let scope = row.blob(COLUMN_COUNT).map_err(|error| D::unreadable(operation, error))?;
    let namespace = scope.as_deref().and_then(key::namespace_of).ok_or_else(|| corrupt(operation))?;
    decode::<D>(operation, &namespace, row)
}

fn corrupt(operation: Operation) -> StoreError {
    StoreError::new(StoreErrorKind::Corrupt, operation.name(), "stored visibility row cannot be read")
}

/// Returns `None` if the row is corrupt.
fn read(namespace: &NamespaceId, row: &impl Columns) -> sqlx::Result<Option<VisibilityRecord>> {
    let text = |column| Ok::<_, sqlx::Error>(row.text(column)?.unwrap_or_default());
    let int = |column| Ok::<_, sqlx::Error>(row.int(column)?.unwrap_or_default());
    let blob = |column| Ok::<_, sqlx::Error>(row.blob(column)?.unwrap_or_default());
    let pair = |column| Ok::<_, sqlx::Error>(row.text(column)?.zip(row.text(column + 1)?));
    let Ok(archetype) = u16::try_from(int(0)?) else { return Ok(None) };
    let status = i32::try_from(int(13)?).ok().and_then(|status| WorkflowExecutionStatus::try_from(status).ok());
    let Some(status) = status else { return Ok(None) };
    let (Ok(memo), Ok(search_attributes)) = (Message::decode(&blob(11)?[..]), Message::decode(&blob(12)?[..])) else {
        return Ok(None);
    };
    let closed = match int(14)? {
        i64::MAX => None,
        close_time => Some(ClosedRecord {
            close_time: Timestamp::from_nanos(close_time),
            history_length: int(15)?,
            history_size_bytes: int(16)?,
            execution_duration: int(17)?,
            state_transition_count: int(18)?,
        }),
    };
    let business =
        BusinessKey { namespace_id: namespace.clone(), archetype: Archetype(archetype), business_id: text(1)?.into() };
    Ok(Some(VisibilityRecord {
        key: ExecutionKey { business, run_id: text(2)?.into() },
        type_name: text(3)?,
        task_queue: text(4)?,
        parent: pair(5)?,
        root: pair(7)?,
        start_time: Timestamp::from_nanos(int(9)?),
        execution_time: Timestamp::from_nanos(int(10)?),
        memo: Arc::new(memo),
        search_attributes: Arc::new(search_attributes),
        status,
        closed,
    }))
}
