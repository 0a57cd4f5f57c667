//! Materialized row counts by type, task queue and status. They are updated in the transaction that writes the rows.

use std::collections::BTreeMap;

use perdure_kernel::{NamespaceId, VisibilityRecord};
use perdure_visibility::{Field, Filter, Query, Scalar, status::OPEN};
use sqlx::SqliteConnection;

use super::super::statement::{BoundQuery, MultiRowStatement};
use crate::visibility::{Dialect, access, condition::condition, record::scope, sql::Sql};

static ADD: MultiRowStatement = MultiRowStatement::new(
    "INSERT OR FAIL INTO visibility_count(scope, type_name, task_queue, status, number) VALUES ",
    "(?,?,?,?,?)",
    " ON CONFLICT DO UPDATE SET number = number + excluded.number",
);
// Deletes counters that reached zero.
static FORGET: MultiRowStatement = MultiRowStatement::new(
    "DELETE FROM visibility_count WHERE number = 0 AND (scope, type_name, task_queue, status) IN (VALUES ",
    "(?,?,?,?)",
    ")",
);

/// The key of the counter that a row belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Counted {
    pub(super) scope: Vec<u8>,
    pub(super) type_name: String,
    pub(super) task_queue: String,
    pub(super) status: i32,
}

impl Counted {
    pub(super) fn of(scope: Vec<u8>, record: &VisibilityRecord) -> Self {
        Self {
            scope,
            type_name: record.type_name.clone(),
            task_queue: record.task_queue.clone(),
            status: i32::from(record.status),
        }
    }

    /// The parts of the key that do not change with the run's status.
    pub(super) fn status_aside(&self) -> (&[u8], &str, &str) {
        (&self.scope, &self.type_name, &self.task_queue)
    }
}

/// A transaction's counter deltas.
#[derive(Debug, Default)]
pub(super) struct CountChanges(BTreeMap<Counted, i64>);

impl CountChanges {
    pub(super) fn add(&mut self, counted: Counted, number: i64) {
        *self.0.entry(counted).or_default() += number;
    }

    pub(super) async fn write(&self, conn: &mut SqliteConnection) -> sqlx::Result<()> {
        let key = |query: BoundQuery, counted: &Counted| {
            let query = query.bind(counted.scope.clone()).bind(counted.type_name.clone());
            query.bind(counted.task_queue.clone()).bind(counted.status)
        };
        let changed: Vec<(&Counted, i64)> =
            self.0.iter().filter(|(_, number)| **number != 0).map(|(counted, number)| (counted, *number)).collect();
        ADD.write(conn, &changed, |query, (counted, number)| key(query, counted).bind(*number)).await?;
        let fewer: Vec<&Counted> =
            changed.iter().filter(|(_, number)| *number < 0).map(|(counted, _)| *counted).collect();
        FORGET.delete(conn, &fewer, |query, counted| key(query, counted)).await
    }
}

/// ` FROM .. WHERE ..` over the counters, if they can answer the query. Their columns are named like those of
/// `visibility`.
pub(super) fn rows(namespace: &NamespaceId, query: &Query) -> Option<Sql> {
    let division = query.division()?;
    let demands = access::demands(query, division);
    let for_counters: Vec<Filter> = demands.into_iter().map(for_counters).collect::<Option<_>>()?;
    let mut sql = Sql::default();
    sql.push(" FROM visibility_count AS v WHERE v.scope = ").blob(&scope(namespace, division));
    for filter in &for_counters {
        sql.push(" AND (");
        condition(Dialect::Sqlite, filter, &mut sql);
        sql.push(")");
    }
    Some(sql)
}

/// Rewrites the filter for the counters. `None` if it uses a field that they lack.
fn for_counters(filter: &Filter) -> Option<Filter> {
    let all = |filters: &[Filter]| filters.iter().map(for_counters).collect::<Option<Vec<_>>>();
    match filter {
        Filter::All(filters) => Some(Filter::All(all(filters)?)),
        Filter::Any(filters) => Some(Filter::Any(all(filters)?)),
        Filter::Not(filter) => Some(Filter::Not(Box::new(for_counters(filter)?))),
        Filter::IsNull { field: Field::CloseTime, negated } => {
            let values = OPEN.map(|status| Scalar::Int(i32::from(status).into())).to_vec();
            Some(Filter::OneOf { field: Field::ExecutionStatus, negated: *negated, values })
        }
        Filter::Compare { field, .. }
        | Filter::OneOf { field, .. }
        | Filter::Between { field, .. }
        | Filter::StartsWith { field, .. }
        | Filter::Holds { field, .. }
        | Filter::Mentions { field, .. }
        | Filter::IsNull { field, .. } => {
            matches!(field, Field::WorkflowType | Field::TaskQueue | Field::ExecutionStatus).then(|| filter.clone())
        }
    }
}
