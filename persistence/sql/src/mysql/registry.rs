//! Namespaces and cluster records. Each change is one statement, conditional on the version. The cause is queried only
//! if no row matched.

use bytes::Bytes;
use perdure_kernel::NamespaceId;
use perdure_persistence::{ClusterRecord, Operation, StoreError, StoreErrorKind, StoreResult, namespace::NamespaceRow};
use sqlx::mysql::MySqlRow;

use super::{
    error::unreadable,
    pool::Pool,
    read::only,
    script::{SqlScript, SqlValue},
};
use crate::{
    rows::{bytes, int},
    visibility::Columns,
};

/// Returns the number of rows that the previous statement changed.
const CHANGED: &str = "SELECT row_count()";

fn refused<T>(operation: Operation, kind: StoreErrorKind, message: String) -> StoreResult<T> {
    Err(StoreError::new(kind, operation.name(), message))
}

/// Runs a statement and returns true if it changed a row.
async fn change(pool: &Pool, operation: Operation, text: &str, values: &[SqlValue<'_>]) -> StoreResult<bool> {
    let mut script = SqlScript::of(text, values);
    script.add(CHANGED, &[]);
    let row = only(pool.write(operation, script).await.map_err(|ended| ended.error)?, operation)?;
    Ok(int(&row, 0).map_err(unreadable(operation))? > 0)
}

pub(super) async fn create_namespace(pool: &Pool, row: &NamespaceRow) -> StoreResult<()> {
    const CREATE: &str = "INSERT INTO namespace (id, name, version, record) VALUES (?, ?, ?, ?)";
    // A unique index rejects duplicates.
    let values: [SqlValue<'_>; 4] =
        [row.id.as_str().into(), row.name.as_str().into(), row.version.into(), (&row.record).into()];
    change(pool, Operation::CreateNamespace, CREATE, &values).await.map(drop)
}

pub(super) async fn update_namespace(pool: &Pool, row: &NamespaceRow) -> StoreResult<i64> {
    // The unique index rejects a taken name.
    const UPDATE: &str =
        "UPDATE namespace SET name = ?, version = version + 1, record = ? WHERE id = ? AND version = ?";
    let operation = Operation::UpdateNamespace;
    let values: [SqlValue<'_>; 4] =
        [row.name.as_str().into(), (&row.record).into(), row.id.as_str().into(), row.version.into()];
    if change(pool, operation, UPDATE, &values).await? {
        return Ok(row.version + 1);
    }
    match namespace_by_id(pool, &row.id).await? {
        None => refused(operation, StoreErrorKind::NotFound, format!("no namespace has id {}", row.id)),
        Some(held) => {
            let message = format!("namespace {} has version {}, not {}", row.id, held.version, row.version);
            refused(operation, StoreErrorKind::Conflict, message)
        }
    }
}

pub(super) async fn delete_namespace(pool: &Pool, id: &NamespaceId) -> StoreResult<()> {
    const DELETE: &str = "DELETE FROM namespace WHERE id = ?";
    change(pool, Operation::DeleteNamespace, DELETE, &[id.as_str().into()]).await.map(drop)
}

async fn namespaces(
    pool: &Pool,
    operation: Operation,
    condition: &str,
    values: &[SqlValue<'_>],
) -> StoreResult<Vec<NamespaceRow>> {
    let text = format!("SELECT id, name, version, record FROM namespace WHERE {condition}");
    let rows = pool.read(operation, SqlScript::of(&text, values)).await?;
    let decode = |row: &MySqlRow| {
        let (id, name) = (row.text(0)?.unwrap_or_default(), row.text(1)?.unwrap_or_default());
        Ok(NamespaceRow { id: id.as_str().into(), name, version: int(row, 2)?, record: bytes(row, 3)? })
    };
    rows.iter().map(decode).collect::<sqlx::Result<_>>().map_err(unreadable(operation))
}

pub(super) async fn namespace_by_id(pool: &Pool, id: &NamespaceId) -> StoreResult<Option<NamespaceRow>> {
    Ok(namespaces(pool, Operation::NamespaceById, "id = ?", &[id.as_str().into()]).await?.pop())
}

pub(super) async fn namespace_by_name(pool: &Pool, name: &str) -> StoreResult<Option<NamespaceRow>> {
    Ok(namespaces(pool, Operation::NamespaceByName, "name = ?", &[name.into()]).await?.pop())
}

pub(super) async fn list_namespaces(
    pool: &Pool,
    after: Option<&NamespaceId>,
    limit: i64,
) -> StoreResult<Vec<NamespaceRow>> {
    let operation = Operation::ListNamespaces;
    match after {
        Some(after) => {
            namespaces(pool, operation, "id > ? ORDER BY id LIMIT ?", &[after.as_str().into(), limit.into()]).await
        }
        None => namespaces(pool, operation, "true ORDER BY id LIMIT ?", &[limit.into()]).await,
    }
}

/// The version of a record, or `None`.
async fn held(pool: &Pool, operation: Operation, name: &str) -> StoreResult<Option<i64>> {
    const HELD: &str = "SELECT version FROM cluster_record WHERE name = ?";
    let rows = pool.read(operation, SqlScript::of(HELD, &[name.into()])).await?;
    rows.first().map(|row| int(row, 0)).transpose().map_err(unreadable(operation))
}

pub(super) async fn put_cluster_record(
    pool: &Pool,
    name: &str,
    expected: Option<i64>,
    record: &Bytes,
) -> StoreResult<i64> {
    const CREATE: &str = "INSERT INTO cluster_record (name, version, record) VALUES (?, 1, ?)";
    const UPDATE: &str = "UPDATE cluster_record SET version = version + 1, record = ? WHERE name = ? AND version = ?";
    let operation = Operation::PutClusterRecord;
    let put = match expected {
        None => change(pool, operation, CREATE, &[name.into(), record.into()]).await,
        Some(version) => change(pool, operation, UPDATE, &[record.into(), name.into(), version.into()]).await,
    };
    match put {
        Ok(true) => return Ok(expected.unwrap_or(0) + 1),
        Ok(false) => {}
        Err(error) if error.kind == StoreErrorKind::AlreadyExists => {}
        Err(error) => return Err(error),
    }
    let held = held(pool, operation, name).await?;
    refused(operation, StoreErrorKind::Conflict, format!("record {name} has version {held:?}, not {expected:?}"))
}

pub(super) async fn delete_cluster_record(pool: &Pool, name: &str, expected: i64) -> StoreResult<()> {
    const DELETE: &str = "DELETE FROM cluster_record WHERE name = ? AND version = ?";
    let operation = Operation::DeleteClusterRecord;
    if !change(pool, operation, DELETE, &[name.into(), expected.into()]).await?
        && let Some(held) = held(pool, operation, name).await?
    {
        let message = format!("record {name} has version {held}, not {expected}");
        return refused(operation, StoreErrorKind::Conflict, message);
    }
    Ok(())
}

pub(super) async fn cluster_record(pool: &Pool, name: &str) -> StoreResult<Option<(i64, Bytes)>> {
    const RECORD: &str = "SELECT version, record FROM cluster_record WHERE name = ?";
    let operation = Operation::ClusterRecord;
    let rows = pool.read(operation, SqlScript::of(RECORD, &[name.into()])).await?;
    let decode = |row: &MySqlRow| Ok((int(row, 0)?, bytes(row, 1)?));
    rows.first().map(decode).transpose().map_err(unreadable(operation))
}

pub(super) async fn cluster_records(pool: &Pool, prefix: &str) -> StoreResult<Vec<ClusterRecord>> {
    const BY_PREFIX: &str =
        "SELECT name, version, record FROM cluster_record WHERE name >= ? AND name < ? ORDER BY name";
    let operation = Operation::ClusterRecords;
    // UTF-8 never contains this byte.
    let end = [prefix.as_bytes(), &[0xff]].concat();
    let rows = pool.read(operation, SqlScript::of(BY_PREFIX, &[prefix.into(), end.into()])).await?;
    let decode = |row: &MySqlRow| {
        Ok(ClusterRecord { name: row.text(0)?.unwrap_or_default(), version: int(row, 1)?, record: bytes(row, 2)? })
    };
    rows.iter().map(decode).collect::<sqlx::Result<_>>().map_err(unreadable(operation))
}
