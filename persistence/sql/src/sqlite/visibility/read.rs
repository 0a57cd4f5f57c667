//! Visibility queries and counts on SQLite.

use perdure_kernel::NamespaceId;
use perdure_persistence::{Operation, StoreError, StoreResult};
use perdure_proto::api::enums::WorkflowExecutionStatus;
use perdure_visibility::{GroupBy, Query, Scalar, evaluate::status_name};
use sqlx::{
    AssertSqlSafe, Row, Sqlite,
    query::Query as Statement,
    sqlite::{SqliteArguments, SqliteRow},
};

use super::{
    super::{error::read_failed, scans::ScanPool},
    counted,
};
use crate::visibility::{
    CloseSnapshot, Columns, Dialect, VisibilityDatabase,
    direct::counting,
    groups,
    selection::{ReadRange, selection},
    sql::{Bind, Sql},
};

impl VisibilityDatabase for ScanPool {
    type Row = SqliteRow;

    const DIALECT: Dialect = Dialect::Sqlite;

    /// The number of the last close that was written; 0 before the first.
    const CLOSES: &'static str = "(SELECT last_close FROM run_sequence)";

    async fn read(&self, operation: Operation, sql: Sql) -> StoreResult<Vec<SqliteRow>> {
        // The text consists of constants and placeholders, and every value is bound.
        let query = sqlx::query(AssertSqlSafe(sql.text));
        let query = sql.values.iter().fold(query, |query, value| match value {
            Bind::Column(value) | Bind::Attribute(value) => bind(query, value),
            Bind::Blob(blob) => query.bind(blob.clone()),
        });
        Self::read(self, operation, query).await
    }

    fn closes(row: &SqliteRow, column: usize) -> sqlx::Result<CloseSnapshot> {
        Ok(CloseSnapshot { last: row.try_get(column)?, in_flight: Vec::new() })
    }

    fn unreadable(operation: Operation, error: sqlx::Error) -> StoreError {
        read_failed(operation)(error)
    }
}

/// Binds a value in SQLite's storage format.
pub(super) fn bind<'q>(
    query: Statement<'q, Sqlite, SqliteArguments>,
    value: &Scalar,
) -> Statement<'q, Sqlite, SqliteArguments> {
    match value {
        Scalar::Keyword(keyword) => query.bind(keyword.clone()),
        Scalar::Int(int) => query.bind(*int),
        Scalar::Double(double) => query.bind(*double),
        Scalar::Bool(bool) => query.bind(i64::from(*bool)),
    }
}

impl Columns for SqliteRow {
    fn int(&self, column: usize) -> sqlx::Result<Option<i64>> {
        self.try_get(column)
    }

    fn text(&self, column: usize) -> sqlx::Result<Option<String>> {
        self.try_get(column)
    }

    fn blob(&self, column: usize) -> sqlx::Result<Option<Vec<u8>>> {
        self.try_get(column)
    }
}

pub(in crate::sqlite) async fn count(scans: &ScanPool, namespace: &NamespaceId, query: &Query) -> StoreResult<u64> {
    let sql = match counted::rows(namespace, query) {
        Some(counted) => {
            let mut sql = Sql::default();
            sql.push("SELECT coalesce(sum(v.number), 0)").append(counted);
            sql
        }
        None => counting(scans, namespace, query).await?,
    };
    groups::only(scans, Operation::CountVisibility, sql).await
}

pub(in crate::sqlite) async fn groups(
    scans: &ScanPool,
    namespace: &NamespaceId,
    query: &Query,
    by: &GroupBy,
) -> StoreResult<Vec<(String, u64)>> {
    let operation = Operation::CountVisibilityGroups;
    if let (GroupBy::ExecutionStatus, Some(counted)) = (by, counted::rows(namespace, query)) {
        return by_counted_status(scans, counted).await;
    }
    let selection = selection(scans, operation, namespace, query, ReadRange::Counted).await?;
    groups::groups(scans, by, selection.unsorted()).await
}

/// Groups by status using the materialized counts.
async fn by_counted_status(scans: &ScanPool, counted: Sql) -> StoreResult<Vec<(String, u64)>> {
    let operation = Operation::CountVisibilityGroups;
    let mut sql = Sql::default();
    sql.push("SELECT v.status, sum(v.number) AS held").append(counted);
    sql.push(" GROUP BY v.status HAVING held > 0 ORDER BY v.status");
    let group = |row: &SqliteRow| {
        let status = WorkflowExecutionStatus::try_from(row.try_get::<i32, _>(0)?).unwrap_or_default();
        Ok((status_name(status).to_owned(), u64::try_from(row.try_get::<i64, _>(1)?).unwrap_or(0)))
    };
    let rows = VisibilityDatabase::read(scans, operation, sql).await?;
    rows.iter().map(group).collect::<sqlx::Result<_>>().map_err(read_failed(operation))
}
