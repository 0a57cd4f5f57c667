//! Visibility in MySQL. Commit transactions write the rows, so a query on any node sees every acknowledged commit.
//!
//! [`crate::visibility`] builds the queries. Commits of different shards share no rows: counts are computed at query
//! time, and a close is numbered by its transaction (see `schema/mysql`).

mod read;
mod write;

use perdure_kernel::{ExecutionKey, NamespaceId, VisibilityRecord};
use perdure_persistence::{
    Operation, StoreResult,
    visibility::{Page, Position},
};
use perdure_visibility::{GroupBy, Query};

pub(super) use write::write;

use super::{
    maintain::{OrphanKind, Repair},
    pool::Pool,
};
use crate::visibility::{
    self as scans,
    selection::{ReadRange, selection},
    typed::typed,
};

/// The checks that [`super::maintain`] runs on the visibility tables.
pub(super) static KINDS: &[OrphanKind] = &[OrphanKind {
    problem: "attribute_without_row",
    what: "search attributes of runs that have no visibility record",
    table: "visibility_attribute",
    condition: "NOT EXISTS (SELECT 1 FROM visibility AS v WHERE v.run = t.run)",
    repair: Repair::Delete,
}];

pub(super) async fn list(
    pool: &Pool,
    namespace: &NamespaceId,
    query: &Query,
    after: Option<&Position>,
    limit: usize,
) -> StoreResult<Page> {
    scans::list(pool, namespace, &typed(query), after, limit).await
}

pub(super) async fn count(pool: &Pool, namespace: &NamespaceId, query: &Query) -> StoreResult<u64> {
    let sql = scans::direct::counting(pool, namespace, &typed(query)).await?;
    scans::groups::only(pool, Operation::CountVisibility, sql).await
}

pub(super) async fn groups(
    pool: &Pool,
    namespace: &NamespaceId,
    query: &Query,
    by: &GroupBy,
) -> StoreResult<Vec<(String, u64)>> {
    let selection =
        selection(pool, Operation::CountVisibilityGroups, namespace, &typed(query), ReadRange::Counted).await?;
    scans::groups::groups(pool, by, selection.unsorted()).await
}

pub(super) async fn scan(
    pool: &Pool,
    after: Option<&ExecutionKey>,
    limit: usize,
) -> StoreResult<Vec<VisibilityRecord>> {
    scans::scan(pool, after, i64::try_from(limit).unwrap_or(i64::MAX)).await
}

pub(super) async fn load(pool: &Pool, runs: &[ExecutionKey]) -> StoreResult<Vec<Option<VisibilityRecord>>> {
    scans::load(pool, runs).await
}

pub(super) async fn remove(pool: &Pool, runs: &[ExecutionKey]) -> StoreResult<()> {
    let removed = pool.write(Operation::RemoveVisibility, write::removal(runs)).await;
    removed.map(drop).map_err(|ended| ended.error)
}
