//! Visibility in SQL: what the databases have in common.
//!
//! Rows stand in `visibility`, the values of their search attributes in `visibility_attribute`; both are written in the
//! transactions of commits. A filter becomes SQL with every value bound. What comes first is one index, chosen by
//! looking how much of it the filter leaves: see [`access`]. Each database writes rows and counts them in its own
//! way; where they differ in how they are asked, [`Dialect`] says how.

pub(crate) mod access;
pub(crate) mod attributes;
pub(crate) mod condition;
pub(crate) mod direct;
pub(crate) mod groups;
mod list;
pub(crate) mod passing;
pub(crate) mod record;
mod rows;
pub(crate) mod sql;
pub(crate) mod typed;
pub(crate) mod value;

use std::future::Future;

use perdure_kernel::NamespaceId;
use perdure_persistence::{Operation, StoreError, StoreResult};
use perdure_visibility::Filter;

use condition::condition;
pub(crate) use list::{Closes, list};
pub(crate) use record::Columns;
pub(crate) use rows::{load, scan};
use sql::{Bind, Sql};

/// A database that can be asked.
pub(crate) trait Database: Sync {
    type Row: Columns;

    const DIALECT: Dialect;

    /// What a statement selects to learn which closes its rows show.
    const CLOSES: &'static str;

    /// Rows that a statement finds.
    fn read(&self, operation: Operation, sql: Sql) -> impl Future<Output = StoreResult<Vec<Self::Row>>> + Send;

    /// What [`Database::CLOSES`] has told.
    fn closes(row: &Self::Row, column: usize) -> sqlx::Result<Closes>;

    /// A column that cannot be read.
    fn unreadable(operation: Operation, error: sqlx::Error) -> StoreError;
}

/// What differs from database to database in how they are asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// Is told which index to use, in the statement. Numbers closes one by one.
    Sqlite,
    /// Chooses indexes by itself, by statistics that may be old or absent. So a statement has a part that only the right
    /// index can serve, behind an `OFFSET 0`, which no condition and no sorting passes. Closes have the numbers of
    /// their transactions.
    Postgres,
    /// Is told which index to use, as SQLite is. Reads indexes backward, so that run ids need an order of their own. Closes
    /// have the numbers of their transactions.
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

    /// ` AND ..` a demand that is looked at row by row.
    pub(crate) fn also(self, demand: &Filter, sql: &mut Sql) {
        match self {
            Self::Sqlite | Self::Mysql => {
                sql.push(" AND ");
                condition(self, demand, sql);
            }
            // Else it may become a join, and a page wait for all of that.
            Self::Postgres => {
                sql.push(" AND (");
                condition(self, demand, sql);
                sql.push(") IS TRUE");
            }
        }
    }

    /// Rows of `visibility AS v` by the runs that a query finds: what is selected from, and what it takes beside.
    fn found(self, runs: Sql, from: &mut Sql, served: &mut Sql) {
        match self {
            Self::Sqlite => {
                from.push("visibility AS v NOT INDEXED");
                served.push(" AND v.run IN (").append(runs).push(")");
            }
            // An array is looked up by its elements, however many they are thought to be.
            Self::Postgres => {
                from.push("visibility AS v");
                served.push(" AND v.run = ANY (ARRAY(").append(runs).push("))");
            }
            // Older versions would look for each row of the table in the query.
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

    /// ` AND ..` what stands at a place of lists or behind it.
    fn at_or_behind(self, list_time: i64, start_time: i64, sql: &mut Sql) {
        match self {
            Self::Sqlite | Self::Postgres => {
                sql.push(" AND (v.list_time, v.start_time) <= (").int(list_time).push(", ").int(start_time).push(")");
            }
            // It finds no range in the above.
            Self::Mysql => {
                sql.push(" AND (v.list_time < ").int(list_time).push(" OR (v.list_time = ").int(list_time);
                sql.push(" AND v.start_time <= ").int(start_time).push("))");
            }
        }
    }

    /// What sorts as run ids do.
    fn by_run_id(self) -> &'static str {
        match self {
            Self::Sqlite | Self::Postgres => "v.run_id",
            Self::Mysql => "v.run_order DESC",
        }
    }

    /// ` AND ..` a run whose id is no greater, by what the indexes of lists hold.
    fn up_to_run(self, run_id: &str, sql: &mut Sql) {
        match self {
            Self::Sqlite | Self::Postgres => sql.push(" AND v.run_id <= ").text(run_id),
            Self::Mysql => sql.push(" AND v.run_order >= ").blob(&value::run_order(run_id)),
        };
    }

    /// Whether closes are numbered in the order in which they are seen.
    fn numbers_in_order(self) -> bool {
        match self {
            Self::Sqlite => true,
            Self::Postgres | Self::Mysql => false,
        }
    }
}

/// A division of a namespace in a database.
#[derive(Clone, Debug)]
pub(crate) struct Scope {
    dialect: Dialect,
    key: Vec<u8>,
}

impl Scope {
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
