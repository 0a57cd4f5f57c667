//! Visibility in PostgreSQL. The commit function writes the rows, so a query on any node sees every acknowledged
//! commit.
//!
//! [`crate::visibility`] builds the queries. Commits of different shards share no rows: counts are computed at query
//! time, and a close is numbered by its transaction (see `schema/postgresql/lists_v1.sql`).

mod count;
mod read;
mod write;

use perdure_kernel::{ExecutionKey, NamespaceId, VisibilityRecord};
use perdure_persistence::{
    Operation, StoreResult,
    visibility::{Page, Position},
};
use perdure_visibility::{GroupBy, Query};

pub(super) use write::changes;

use super::{
    maintain::{OrphanKind, Repair},
    pool::Pool,
};
use crate::visibility as scans;

/// Runs at node startup, without a timeout. See the function's comment in the schema.
pub(super) const AT_START: &str = "SELECT perdure_lists_restored()";

/// The checks that [`super::maintain`] runs on the visibility tables.
pub(super) static KINDS: &[OrphanKind] = &[OrphanKind {
    problem: "attribute_without_row",
    what: "search attributes of runs that have no visibility record",
    rows: " FROM visibility_attribute AS a WHERE NOT EXISTS (SELECT FROM visibility AS v WHERE v.run = a.run)",
    repair: Repair::Delete,
}];

pub(super) async fn list(
    pool: &Pool,
    namespace: &NamespaceId,
    query: &Query,
    after: Option<&Position>,
    limit: usize,
) -> StoreResult<Page> {
    scans::list(pool, namespace, &scans::typed::typed(query), after, limit).await
}

pub(super) async fn count(pool: &Pool, namespace: &NamespaceId, query: &Query) -> StoreResult<u64> {
    let sql = count::all(namespace, &scans::typed::typed(query));
    scans::groups::only(pool, Operation::CountVisibility, sql).await
}

pub(super) async fn groups(
    pool: &Pool,
    namespace: &NamespaceId,
    query: &Query,
    by: &GroupBy,
) -> StoreResult<Vec<(String, u64)>> {
    scans::groups::groups(pool, by, count::rows(namespace, &scans::typed::typed(query))).await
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
    let Some(removal) = write::removal(runs) else { return Ok(()) };
    let query = sqlx::query("SELECT perdure_write_lists($1::text::jsonb)").bind(removal);
    pool.write(Operation::RemoveVisibility, query).await.map(drop)
}
