//! Visibility code shared by the SQL databases.
//!
//! Records are in `visibility`, and their search attribute values in `visibility_attribute`. Commit transactions write
//! both. A filter becomes SQL with every value bound. A query starts from one index, chosen by probing the filter's
//! selectivity; see [`access`]. Each database writes and counts rows in its own way, and [`Dialect`] covers the
//! differences in queries.

pub(crate) mod access;
pub(crate) mod attributes;
pub(crate) mod condition;
pub(crate) mod direct;
pub(crate) mod groups;
mod list;
pub(crate) mod record;
mod rows;
pub(crate) mod selection;
pub(crate) mod sql;
pub(crate) mod typed;
pub(crate) mod value;

use std::future::Future;

use perdure_kernel::NamespaceId;
use perdure_persistence::{Operation, StoreError, StoreResult};
use perdure_visibility::Filter;

use condition::condition;
pub(crate) use list::{CloseSnapshot, list};
pub(crate) use record::Columns;
pub(crate) use rows::{load, scan};
use sql::{Bind, Sql};

/// A database that serves visibility queries.
pub(crate) trait VisibilityDatabase: Sync {
    type Row: Columns;

    const DIALECT: Dialect;

    /// The expression that returns which closes are visible to a statement.
    const CLOSES: &'static str;

    /// Runs a statement and returns its rows.
    fn read(&self, operation: Operation, sql: Sql) -> impl Future<Output = StoreResult<Vec<Self::Row>>> + Send;

    /// Decodes the value of [`VisibilityDatabase::CLOSES`].
    fn closes(row: &Self::Row, column: usize) -> sqlx::Result<CloseSnapshot>;

    /// The error for a column that cannot be decoded.
    fn unreadable(operation: Operation, error: sqlx::Error) -> StoreError;
}

/// The differences in query syntax and planning between databases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// Takes index hints. Numbers closes consecutively.
    Sqlite,
    /// Chooses indexes itself, from statistics that may be stale or missing. A statement therefore has a subquery that
    /// only the right index can serve, behind `OFFSET 0` as an optimization fence for conditions and sorting. A close
    /// is numbered by its transaction.
    Postgres,
    /// Takes index hints, like SQLite. Reads indexes backward, so run ids need a separate sort column. A close is
    /// numbered by its transaction.
    Mysql,
}

impl Dialect {
    fn indexed_by(self, index: &str, sql: &mut Sql) {
        match self {
            Self::Sqlite => sql.push(" INDEXED BY ").push(index),
            Self::Mysql => sql.push(" FORCE INDEX (").push(index).push(")"),
            Self::Postgres => sql,
        };
    }

    /// Appends ` AND ..` for a predicate that is evaluated row by row.
    pub(crate) fn also(self, assertion: &Filter, sql: &mut Sql) {
        match self {
            Self::Sqlite | Self::Mysql => {
                sql.push(" AND ");
                condition(self, assertion, sql);
            }
            // Otherwise the planner may turn it into a join, and a page would wait for the whole join.
            Self::Postgres => {
                sql.push(" AND (");
                condition(self, assertion, sql);
                sql.push(") IS TRUE");
            }
        }
    }

    /// Selects the rows of `visibility AS v` for the runs that `runs` returns. Appends to the `FROM` clause and to the
    /// index conditions.
    fn found(self, runs: Sql, from: &mut Sql, served: &mut Sql) {
        match self {
            Self::Sqlite => {
                from.push("visibility AS v NOT INDEXED");
                served.push(" AND v.run IN (").append(runs).push(")");
            }
            // An array forces a lookup per element, whatever the row estimate is.
            Self::Postgres => {
                from.push("visibility AS v");
                served.push(" AND v.run = ANY (ARRAY(").append(runs).push("))");
            }
            // Older versions would run the subquery for each row of the table.
            Self::Mysql => {
                from.push("(SELECT DISTINCT run FROM (").append(runs);
                from.push(
                    ") AS entry) AS found STRAIGHT_JOIN visibility AS v FORCE INDEX (PRIMARY) ON v.run = found.run",
                );
            }
        }
    }

    /// A table of pairs: `column1` and `column2`.
    fn table(self, rows: impl Iterator<Item = (i64, Bind)>, sql: &mut Sql) {
        match self {
            Self::Sqlite | Self::Postgres => sql.push("VALUES ").joined(rows, ", ", |sql, (number, value)| {
                sql.push("(").int(number).push(", ").bind(value).push(")");
            }),
            Self::Mysql => sql.joined(rows, " UNION ALL ", |sql, (number, value)| {
                sql.push("SELECT ").int(number).push(" AS column1, ").bind(value).push(" AS column2");
            }),
        };
    }

    /// Appends ` AND ..` for rows at or after a position in list order.
    fn at_or_behind(self, list_time: i64, start_time: i64, sql: &mut Sql) {
        match self {
            Self::Sqlite | Self::Postgres => {
                sql.push(" AND (v.list_time, v.start_time) <= (").int(list_time).push(", ").int(start_time).push(")");
            }
            // MySQL derives no index range from the row comparison above.
            Self::Mysql => {
                sql.push(" AND (v.list_time < ").int(list_time).push(" OR (v.list_time = ").int(list_time);
                sql.push(" AND v.start_time <= ").int(start_time).push("))");
            }
        }
    }

    /// The sort expression for run ids.
    fn by_run_id(self) -> &'static str {
        match self {
            Self::Sqlite | Self::Postgres => "v.run_id",
            Self::Mysql => "v.run_order DESC",
        }
    }

    /// Appends ` AND ..` for run ids up to `run_id`, using the column that the list indexes hold.
    fn up_to_run(self, run_id: &str, sql: &mut Sql) {
        match self {
            Self::Sqlite | Self::Postgres => sql.push(" AND v.run_id <= ").text(run_id),
            Self::Mysql => sql.push(" AND v.run_order >= ").blob(&value::run_order(run_id)),
        };
    }

    /// True if closes become visible in the order of their numbers.
    fn numbers_in_order(self) -> bool {
        match self {
            Self::Sqlite => true,
            Self::Postgres | Self::Mysql => false,
        }
    }
}

/// A division of a namespace in a database.
#[derive(Clone, Debug)]
pub(crate) struct DivisionScope {
    dialect: Dialect,
    key: Vec<u8>,
}

impl DivisionScope {
    pub(crate) fn new(dialect: Dialect, namespace: &NamespaceId, division: Option<&str>) -> Self {
        Self { dialect, key: record::scope(namespace, division) }
    }

    /// ` FROM .. WHERE ..` of the entries of an index of `visibility`.
    pub(crate) fn entries(&self, index: &str, condition: impl Fn(&mut Sql)) -> Sql {
        let mut entries = Sql::default();
        entries.push(" FROM visibility AS v");
        self.dialect.indexed_by(index, &mut entries);
        entries.push(" WHERE v.scope = ").blob(&self.key).push(" AND ");
        condition(&mut entries);
        entries
    }

    /// ` FROM .. WHERE ..` of the values of a search attribute.
    pub(crate) fn values(&self, field: &str, condition: impl Fn(&mut Sql)) -> Sql {
        let mut entries = Sql::default();
        entries.push(" FROM visibility_attribute");
        self.dialect.indexed_by("visibility_attribute_by_value", &mut entries);
        entries.push(" WHERE scope = ").blob(&self.key).push(" AND field = ").text(field).push(" AND ");
        condition(&mut entries);
        entries
    }
}
