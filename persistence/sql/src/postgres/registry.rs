//! Namespaces and cluster records. Each change is one statement, conditional on the version. The cause is queried only
//! if no row matched.

use bytes::Bytes;
use perdure_kernel::NamespaceId;
use perdure_persistence::{ClusterRecord, Operation, StoreError, StoreErrorKind, StoreResult, namespace::NamespaceRow};
use sqlx::{Row, postgres::PgRow};

use super::{
    error::unreadable,
    pool::{Pool, Statement},
    read::bytes,
};

fn refused<T>(operation: Operation, kind: StoreErrorKind, message: String) -> StoreResult<T> {
    Err(StoreError::new(kind, operation.name(), message))
}

pub(super) async fn create_namespace(pool: &Pool, row: &NamespaceRow) -> StoreResult<()> {
    const CREATE: &str = "INSERT INTO namespace(id, name, version, record) VALUES ($1, $2, $3, $4) \
         ON CONFLICT DO NOTHING RETURNING true";
    let operation = Operation::CreateNamespace;
    let statement = sqlx::query(CREATE).bind(row.id.as_str()).bind(&row.name).bind(row.version);
    if pool.write(operation, statement.bind(row.record.as_ref())).await?.is_empty() {
        let message = format!("namespace {} ({}) exists", row.name, row.id);
        return refused(operation, StoreErrorKind::AlreadyExists, message);
    }
    Ok(())
}

pub(super) async fn update_namespace(pool: &Pool, row: &NamespaceRow) -> StoreResult<i64> {
    // The unique constraint rejects a taken name.
    const UPDATE: &str = "UPDATE namespace SET name = $3, version = version + 1, record = $4 \
         WHERE id = $1 AND version = $2 RETURNING true";
    let operation = Operation::UpdateNamespace;
    let statement = sqlx::query(UPDATE).bind(row.id.as_str()).bind(row.version).bind(&row.name);
    if !pool.write(operation, statement.bind(row.record.as_ref())).await?.is_empty() {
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
    let statement = sqlx::query("DELETE FROM namespace WHERE id = $1").bind(id.as_str());
    pool.write(Operation::DeleteNamespace, statement).await.map(drop)
}

async fn namespaces(pool: &Pool, operation: Operation, statement: Statement) -> StoreResult<Vec<NamespaceRow>> {
    let rows = pool.read(operation, statement).await?;
    let decode = |row: &PgRow| {
        let id: &str = row.try_get(0)?;
        Ok(NamespaceRow { id: id.into(), name: row.try_get(1)?, version: row.try_get(2)?, record: bytes(row, 3)? })
    };
    rows.iter().map(decode).collect::<sqlx::Result<_>>().map_err(unreadable(operation))
}

pub(super) async fn namespace_by_id(pool: &Pool, id: &NamespaceId) -> StoreResult<Option<NamespaceRow>> {
    let statement = sqlx::query("SELECT id, name, version, record FROM namespace WHERE id = $1").bind(id.as_str());
    Ok(namespaces(pool, Operation::NamespaceById, statement).await?.pop())
}

pub(super) async fn namespace_by_name(pool: &Pool, name: &str) -> StoreResult<Option<NamespaceRow>> {
    let statement = sqlx::query("SELECT id, name, version, record FROM namespace WHERE name = $1").bind(name);
    Ok(namespaces(pool, Operation::NamespaceByName, statement).await?.pop())
}

pub(super) async fn list_namespaces(
    pool: &Pool,
    after: Option<&NamespaceId>,
    limit: i64,
) -> StoreResult<Vec<NamespaceRow>> {
    const LIST: &str =
        "SELECT id, name, version, record FROM namespace WHERE $1 IS NULL OR id > $1 ORDER BY id LIMIT $2";
    let statement = sqlx::query(LIST).bind(after.map(NamespaceId::as_str)).bind(limit);
    namespaces(pool, Operation::ListNamespaces, statement).await
}

/// The version of a record, or `None`.
async fn held(pool: &Pool, operation: Operation, name: &str) -> StoreResult<Option<i64>> {
    let statement = sqlx::query("SELECT version FROM cluster_record WHERE name = $1").bind(name);
    let rows = pool.read(operation, statement).await?;
    rows.first().map(|row| row.try_get(0)).transpose().map_err(unreadable(operation))
}

pub(super) async fn put_cluster_record(
    pool: &Pool,
    name: &str,
    expected: Option<i64>,
    record: &Bytes,
) -> StoreResult<i64> {
    const CREATE: &str = "INSERT INTO cluster_record(name, version, record) VALUES ($1, 1, $2) \
         ON CONFLICT DO NOTHING RETURNING true";
    const UPDATE: &str = "UPDATE cluster_record SET version = version + 1, record = $2 \
         WHERE name = $1 AND version = $3 RETURNING true";
    let operation = Operation::PutClusterRecord;
    let statement = match expected {
        None => sqlx::query(CREATE).bind(name).bind(record.as_ref()),
        Some(version) => sqlx::query(UPDATE).bind(name).bind(record.as_ref()).bind(version),
    };
    if pool.write(operation, statement).await?.is_empty() {
        let held = held(pool, operation, name).await?;
        let message = format!("record {name} has version {held:?}, not {expected:?}");
        return refused(operation, StoreErrorKind::Conflict, message);
    }
    Ok(expected.unwrap_or(0) + 1)
}

pub(super) async fn delete_cluster_record(pool: &Pool, name: &str, expected: i64) -> StoreResult<()> {
    const DELETE: &str = "DELETE FROM cluster_record WHERE name = $1 AND version = $2 RETURNING true";
    let operation = Operation::DeleteClusterRecord;
    if pool.write(operation, sqlx::query(DELETE).bind(name).bind(expected)).await?.is_empty()
        && let Some(held) = held(pool, operation, name).await?
    {
        let message = format!("record {name} has version {held}, not {expected}");
        return refused(operation, StoreErrorKind::Conflict, message);
    }
    Ok(())
}

pub(super) async fn cluster_record(pool: &Pool, name: &str) -> StoreResult<Option<(i64, Bytes)>> {
    let operation = Operation::ClusterRecord;
    let statement = sqlx::query("SELECT version, record FROM cluster_record WHERE name = $1").bind(name);
    let rows = pool.read(operation, statement).await?;
    let decode = |row: &PgRow| Ok((row.try_get(0)?, bytes(row, 1)?));
    rows.first().map(decode).transpose().map_err(unreadable(operation))
}

pub(super) async fn cluster_records(pool: &Pool, prefix: &str) -> StoreResult<Vec<ClusterRecord>> {
    const BY_PREFIX: &str = "SELECT name, version, record FROM cluster_record \
         WHERE name >= $1 AND left(name, length($1)) = $1 ORDER BY name";
    let operation = Operation::ClusterRecords;
    let rows = pool.read(operation, sqlx::query(BY_PREFIX).bind(prefix)).await?;
    let decode =
        |row: &PgRow| Ok(ClusterRecord { name: row.try_get(0)?, version: row.try_get(1)?, record: bytes(row, 2)? });
    rows.iter().map(decode).collect::<sqlx::Result<_>>().map_err(unreadable(operation))
}
