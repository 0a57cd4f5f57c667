//! Visibility queries on MySQL.

use perdure_persistence::{Operation, StoreError, StoreResult};
use perdure_visibility::Scalar;
use sqlx::{Row, mysql::MySqlRow};

use super::{
    super::{
        error::unreadable,
        pool::Pool,
        script::{SqlScript, SqlValue},
    },
    write::CLOSINGS_KEPT,
};
use crate::visibility::{
    CloseSnapshot, Columns, Dialect, VisibilityDatabase,
    sql::{Bind, Sql},
    value,
};

/// An upper bound on closes in flight, since each takes a connection.
const IN_FLIGHT_MAX: usize = 10_000;

impl VisibilityDatabase for Pool {
    type Row = MySqlRow;

    const DIALECT: Dialect = Dialect::Mysql;

    /// The transaction numbers visible to the statement, as `last:step:before-after,before-after`: the last number, the
    /// increment, and the numbers on both sides of each gap. The first gap has no `before`.
    ///
    /// A derived table is evaluated once. A subquery that uses a variable would be evaluated for each row of a page.
    const CLOSES: &'static str = "(SELECT seen.closes FROM \
         (SELECT concat(coalesce(max(c.number), 0), ':', @@auto_increment_increment, ':', \
         coalesce(IF(count(*) * CAST(@@auto_increment_increment AS SIGNED) >= least(max(c.number), 5040), '', \
         (SELECT group_concat(coalesce((SELECT max(b.number) FROM closing AS b WHERE b.number < a.number), ''), '-', \
         a.number) FROM closing AS a \
         LEFT JOIN closing AS n ON n.number = a.number - CAST(@@auto_increment_increment AS SIGNED) \
         WHERE n.number IS NULL)), '')) AS closes FROM closing AS c) AS seen)";

    async fn read(&self, operation: Operation, sql: Sql) -> StoreResult<Vec<MySqlRow>> {
        let values: Vec<SqlValue<'_>> = sql.values.into_iter().map(bound).collect();
        self.list(operation, SqlScript::of(&sql.text, &values)).await
    }

    fn closes(row: &MySqlRow, column: usize) -> sqlx::Result<CloseSnapshot> {
        let closes = row.text(column)?.unwrap_or_default();
        parse_closes(&closes).ok_or_else(|| sqlx::Error::Decode(format!("{closes:?} is not a close list").into()))
    }

    fn unreadable(operation: Operation, error: sqlx::Error) -> StoreError {
        unreadable(operation)(error)
    }
}

fn bound(bind: Bind) -> SqlValue<'static> {
    match bind {
        Bind::Column(Scalar::Keyword(text)) => value::text(text.as_bytes()).into(),
        Bind::Column(Scalar::Int(int)) => int.into(),
        // No column has this type; see `typed`.
        Bind::Column(Scalar::Double(double)) => (double as i64).into(),
        Bind::Column(Scalar::Bool(bool)) => i64::from(bool).into(),
        Bind::Attribute(value) => value::attribute(&value).into(),
        Bind::Blob(scope) => value::name(&scope).into(),
    }
}

fn parse_closes(closes: &str) -> Option<CloseSnapshot> {
    let mut parts = closes.splitn(3, ':');
    let last: i64 = parts.next()?.parse().ok()?;
    let step = parts.next()?.parse::<usize>().ok().filter(|step| *step > 0)?;
    let mut in_flight = Vec::new();
    for gap in parts.next()?.split(',').filter(|gap| !gap.is_empty()) {
        let (before, after) = gap.split_once('-')?;
        let before = if before.is_empty() { (last - CLOSINGS_KEPT).max(0) } else { before.parse().ok()? };
        let missing = (before + 1..=after.parse().ok()?).rev().step_by(step).skip(1);
        in_flight.extend(missing.take(IN_FLIGHT_MAX - in_flight.len()));
    }
    in_flight.sort_unstable();
    Some(CloseSnapshot { last, in_flight })
}

impl Columns for MySqlRow {
    fn int(&self, column: usize) -> sqlx::Result<Option<i64>> {
        self.try_get_unchecked(column)
    }

    fn text(&self, column: usize) -> sqlx::Result<Option<String>> {
        let text = self.blob(column)?.map(String::from_utf8).transpose();
        text.map_err(|error| sqlx::Error::Decode(error.into()))
    }

    fn blob(&self, column: usize) -> sqlx::Result<Option<Vec<u8>>> {
        self.try_get_unchecked(column)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_are_closes_in_flight() {
        assert_eq!(parse_closes("0:1:"), Some(CloseSnapshot { last: 0, in_flight: Vec::new() }));
        assert_eq!(parse_closes("9:1:3-5,6-9"), Some(CloseSnapshot { last: 9, in_flight: vec![4, 7, 8] }));
        assert_eq!(parse_closes("36:7:8-29"), Some(CloseSnapshot { last: 36, in_flight: vec![15, 22] }));
        // Numbers before the first one were pruned or never existed.
        assert_eq!(parse_closes("4:1:-3"), Some(CloseSnapshot { last: 4, in_flight: vec![1, 2] }));
        assert_eq!(parse_closes("6000:1:-962"), Some(CloseSnapshot { last: 6000, in_flight: vec![961] }));
        assert!(Pool::CLOSES.contains(&format!(", {CLOSINGS_KEPT})")));
        for wrong in ["", "1", "1:1", "1:0:", "1:x:", "5:1:3", "5:1:3-x"] {
            assert_eq!(parse_closes(wrong), None, "{wrong:?}");
        }
    }
}
