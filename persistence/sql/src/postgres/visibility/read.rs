//! Visibility queries on PostgreSQL.

use perdure_persistence::{Operation, StoreError, StoreResult};
use perdure_visibility::Scalar;
use sqlx::{AssertSqlSafe, Row, postgres::PgRow};

use super::super::{error::unreadable, pool::Pool};
use crate::visibility::{
    CloseSnapshot, Columns, Dialect, VisibilityDatabase,
    sql::{Bind, Sql},
    value,
};

impl VisibilityDatabase for Pool {
    type Row = PgRow;

    const DIALECT: Dialect = Dialect::Postgres;

    /// The statement's snapshot, as `first:next:running,running`: the oldest transaction that may still be running, the
    /// next to begin, and those in between that the statement does not see.
    const CLOSES: &'static str = "(SELECT convert_to(txid_current_snapshot()::text, 'UTF8'))";

    async fn read(&self, operation: Operation, sql: Sql) -> StoreResult<Vec<PgRow>> {
        // The text consists of constants and placeholders, and every value is bound. The best plan depends on the
        // values, so the statement is not cached.
        let query = sqlx::query(AssertSqlSafe(numbered(&sql.text))).persistent(false);
        let query = sql.values.into_iter().fold(query, |query, value| match value {
            Bind::Column(Scalar::Keyword(text)) => query.bind(value::text(text.as_bytes())),
            Bind::Column(Scalar::Int(int)) => query.bind(int),
            Bind::Column(Scalar::Double(double)) => query.bind(double),
            Bind::Column(Scalar::Bool(bool)) => query.bind(bool),
            Bind::Attribute(value) => query.bind(value::attribute(&value)),
            Bind::Blob(scope) => query.bind(value::name(&scope)),
        });
        self.list(operation, query).await
    }

    fn closes(row: &PgRow, column: usize) -> sqlx::Result<CloseSnapshot> {
        let snapshot = row.text(column)?.unwrap_or_default();
        parse_snapshot(&snapshot).ok_or_else(|| sqlx::Error::Decode(format!("{snapshot:?} is not a snapshot").into()))
    }

    fn unreadable(operation: Operation, error: sqlx::Error) -> StoreError {
        unreadable(operation)(error)
    }
}

fn parse_snapshot(snapshot: &str) -> Option<CloseSnapshot> {
    let mut parts = snapshot.splitn(3, ':').skip(1);
    let next: i64 = parts.next()?.parse().ok()?;
    let running = parts.next()?.split(',').filter(|number| !number.is_empty());
    Some(CloseSnapshot { last: next - 1, in_flight: running.map(|number| number.parse().ok()).collect::<Option<_>>()? })
}

/// Replaces the `?` placeholders with `$1`, `$2` and so on.
fn numbered(text: &str) -> String {
    let mut parts = text.split('?');
    let mut numbered = parts.next().unwrap_or_default().to_owned();
    for (index, part) in parts.enumerate() {
        numbered.push_str(&format!("${}", index + 1));
        numbered.push_str(part);
    }
    numbered
}

impl Columns for PgRow {
    fn int(&self, column: usize) -> sqlx::Result<Option<i64>> {
        self.try_get(column)
    }

    fn text(&self, column: usize) -> sqlx::Result<Option<String>> {
        let text = self.blob(column)?.map(String::from_utf8).transpose();
        text.map_err(|error| sqlx::Error::Decode(error.into()))
    }

    fn blob(&self, column: usize) -> sqlx::Result<Option<Vec<u8>>> {
        self.try_get(column)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_lists_transactions_in_flight() {
        assert_eq!(parse_snapshot("10:10:"), Some(CloseSnapshot { last: 9, in_flight: Vec::new() }));
        assert_eq!(parse_snapshot("10:20:10,14,15"), Some(CloseSnapshot { last: 19, in_flight: vec![10, 14, 15] }));
        for wrong in ["", "1", "1:x:", "1:2:3,x"] {
            assert_eq!(parse_snapshot(wrong), None, "{wrong:?}");
        }
    }

    #[test]
    fn placeholders_are_numbered() {
        assert_eq!(numbered("a = ? AND b IN (?, ?)"), "a = $1 AND b IN ($2, $3)");
        assert_eq!(numbered("?"), "$1");
    }
}
