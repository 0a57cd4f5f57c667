//! Namespaces and cluster records. They are few and rarely written, and each kind has one partition. Any node may base
//! a write on these reads, so they use serial consistency and see every transaction that may have been decided.

use bytes::Bytes;
use perdure_kernel::NamespaceId;
use perdure_persistence::{ClusterRecord, Operation, StoreError, StoreErrorKind, StoreResult, namespace::NamespaceRow};

use crate::{
    error::corrupt,
    place::{self, NAMESPACES, RECORDS},
    pool::Pool,
    rows::{Cells, PartitionWrite, ReadConsistency, Row, RowCondition},
};

/// Maximum attempts to delete a namespace that others are changing.
const TRIES: usize = 20;

fn refused<T>(operation: Operation, kind: StoreErrorKind, message: String) -> StoreResult<T> {
    Err(StoreError::new(kind, operation.name(), message))
}

// ---------------------------------------------------------------- namespaces

fn namespace_cells(row: &NamespaceRow, version: i64) -> Cells<'_> {
    Cells::version(version).note(row.name.as_bytes()).value(&*row.record)
}

/// The change that claims an unused name.
fn take_name(row: &NamespaceRow) -> PartitionWrite<'_> {
    let holder = Cells::version(1).value(row.id.as_str().as_bytes());
    PartitionWrite::PutIf(place::namespace_name(&row.name), RowCondition::Version(None), holder)
}

/// The change that releases a namespace's name.
fn free_name(row: &NamespaceRow) -> PartitionWrite<'_> {
    PartitionWrite::DeleteIf(
        place::namespace_name(&row.name),
        RowCondition::Value(Some(row.id.as_str().as_bytes().into())),
    )
}

fn namespace(operation: Operation, row: Row) -> StoreResult<NamespaceRow> {
    let (id, name) = (place::text(&row.key), String::from_utf8(row.note).ok());
    let (id, name) = id.zip(name).ok_or_else(|| corrupt(operation, "namespace"))?;
    Ok(NamespaceRow { id: id.as_str().into(), name, version: row.version, record: Bytes::from(row.value) })
}

pub(crate) async fn create_namespace(pool: &Pool, row: &NamespaceRow) -> StoreResult<()> {
    let operation = Operation::CreateNamespace;
    let id = PartitionWrite::PutIf(
        place::namespace_id(row.id.as_str()),
        RowCondition::Version(None),
        namespace_cells(row, row.version),
    );
    if pool.change(operation, NAMESPACES, vec![id, take_name(row)]).await? {
        return Ok(());
    }
    refused(operation, StoreErrorKind::AlreadyExists, format!("namespace {} ({}) exists", row.name, row.id))
}

pub(crate) async fn namespace_by_id(
    pool: &Pool,
    operation: Operation,
    id: &NamespaceId,
) -> StoreResult<Option<NamespaceRow>> {
    let row = pool.row(operation, NAMESPACES, &place::namespace_id(id.as_str()), ReadConsistency::Decided).await?;
    row.map(|row| namespace(operation, row)).transpose()
}

pub(crate) async fn namespace_by_name(pool: &Pool, name: &str) -> StoreResult<Option<NamespaceRow>> {
    let operation = Operation::NamespaceByName;
    let holder = pool.row(operation, NAMESPACES, &place::namespace_name(name), ReadConsistency::Decided).await?;
    let Some(holder) = holder else { return Ok(None) };
    let id = String::from_utf8(holder.value).map_err(|_| corrupt(operation, "namespace id"))?;
    // It may have been renamed since.
    Ok(namespace_by_id(pool, operation, &id.as_str().into()).await?.filter(|row| row.name == name))
}

pub(crate) async fn update_namespace(pool: &Pool, row: &NamespaceRow) -> StoreResult<i64> {
    let operation = Operation::UpdateNamespace;
    let conflict = |held: i64| {
        let message = format!("namespace {} has version {held}, not {}", row.id, row.version);
        refused(operation, StoreErrorKind::Conflict, message)
    };
    let Some(held) = namespace_by_id(pool, operation, &row.id).await? else {
        return refused(operation, StoreErrorKind::NotFound, format!("no namespace has id {}", row.id));
    };
    if held.version != row.version {
        return conflict(held.version);
    }
    let version = row.version + 1;
    let id = place::namespace_id(row.id.as_str());
    let mut changes =
        vec![PartitionWrite::PutIf(id, RowCondition::Version(Some(row.version)), namespace_cells(row, version))];
    if held.name != row.name {
        changes.extend([free_name(&held), take_name(row)]);
    }
    if pool.change(operation, NAMESPACES, changes).await? {
        return Ok(version);
    }
    match namespace_by_id(pool, operation, &row.id).await? {
        Some(now) if now.version == row.version => {
            refused(operation, StoreErrorKind::AlreadyExists, format!("the name {} is taken", row.name))
        }
        now => conflict(now.map_or(0, |now| now.version)),
    }
}

pub(crate) async fn list_namespaces(
    pool: &Pool,
    after: Option<&NamespaceId>,
    limit: usize,
) -> StoreResult<Vec<NamespaceRow>> {
    let operation = Operation::ListNamespaces;
    let from = after.map_or_else(|| place::namespace_id(""), |id| place::after(&place::namespace_id(id.as_str())));
    let range = (&*from, &*place::namespace_ids_end());
    let rows = pool.read(operation, NAMESPACES, range, limit, ReadConsistency::Decided).await?;
    rows.into_iter().map(|row| namespace(operation, row)).collect()
}

pub(crate) async fn delete_namespace(pool: &Pool, id: &NamespaceId) -> StoreResult<()> {
    let operation = Operation::DeleteNamespace;
    for _ in 0..TRIES {
        let Some(held) = namespace_by_id(pool, operation, id).await? else { return Ok(()) };
        let row = PartitionWrite::DeleteIf(place::namespace_id(id.as_str()), RowCondition::Version(Some(held.version)));
        if pool.change(operation, NAMESPACES, vec![row, free_name(&held)]).await? {
            return Ok(());
        }
    }
    refused(operation, StoreErrorKind::Unavailable, format!("namespace {id} keeps being changed concurrently"))
}

// ---------------------------------------------------------------- cluster records

pub(crate) async fn cluster_record(pool: &Pool, operation: Operation, name: &str) -> StoreResult<Option<(i64, Bytes)>> {
    let row = pool.row(operation, RECORDS, &place::record(name), ReadConsistency::Decided).await?;
    Ok(row.map(|row| (row.version, Bytes::from(row.value))))
}

pub(crate) async fn put_cluster_record(
    pool: &Pool,
    name: &str,
    expected: Option<i64>,
    record: &[u8],
) -> StoreResult<i64> {
    let operation = Operation::PutClusterRecord;
    let version = expected.unwrap_or(0) + 1;
    let cells = Cells::version(version).value(record);
    if pool
        .change(
            operation,
            RECORDS,
            vec![PartitionWrite::PutIf(place::record(name), RowCondition::Version(expected), cells)],
        )
        .await?
    {
        return Ok(version);
    }
    refused(operation, StoreErrorKind::Conflict, format!("record {name} does not have version {expected:?}"))
}

pub(crate) async fn cluster_records(pool: &Pool, prefix: &str) -> StoreResult<Vec<ClusterRecord>> {
    let operation = Operation::ClusterRecords;
    let range = (&*place::record(prefix), &*place::records_end(prefix));
    let rows = pool.read(operation, RECORDS, range, usize::MAX, ReadConsistency::Decided).await?;
    let decode = |row: Row| {
        let name = place::text(&row.key).ok_or_else(|| corrupt(operation, "record name"))?;
        Ok(ClusterRecord { name, version: row.version, record: Bytes::from(row.value) })
    };
    rows.into_iter().map(decode).collect()
}

pub(crate) async fn delete_cluster_record(pool: &Pool, name: &str, expected: i64) -> StoreResult<()> {
    let operation = Operation::DeleteClusterRecord;
    let change = PartitionWrite::DeleteIf(place::record(name), RowCondition::Version(Some(expected)));
    if pool.change(operation, RECORDS, vec![change]).await? {
        return Ok(());
    }
    match cluster_record(pool, operation, name).await? {
        None => Ok(()),
        Some((version, _)) => {
            refused(operation, StoreErrorKind::Conflict, format!("record {name} has version {version}, not {expected}"))
        }
    }
}
