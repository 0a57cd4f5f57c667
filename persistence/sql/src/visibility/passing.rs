//! The rows that pass a query.

use perdure_kernel::NamespaceId;
use perdure_persistence::{Operation, StoreResult};
use perdure_visibility::{Field, Filter, Query};

use super::{
    Closes, Columns, Database, Dialect, Scope,
    access::{self, Access, PROBE_ENTRIES_MAX},
    sql::Sql,
};
use crate::key;

/// What part of the rows is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part<'a> {
    /// All, in the order of lists.
    All,
    /// All, in any order.
    Counted,
    /// What is open.
    Open,
    /// What has closed since a listing began.
    ClosedSince(&'a Closes),
    /// What had closed before, at this time or earlier.
    ClosedBefore(&'a Closes, i64),
}

impl Part<'_> {
    fn condition(self, passing: &mut Passing) {
        match self {
            Self::All | Self::Counted => {}
            Self::Open => {
                passing.served.push(" AND v.list_time = ").int(i64::MAX);
            }
            Self::ClosedSince(closes) => closes.since(&mut passing.served),
            Self::ClosedBefore(closes, newest) => {
                passing.served.push(" AND v.list_time <= ").int(newest);
                closes.before(&mut passing.others);
            }
        }
    }

    /// The index to read in order, where no better one is known.
    fn index(self) -> &'static str {
        match self {
            Self::All | Self::Counted | Self::Open | Self::ClosedBefore(..) => "visibility_by_time",
            Self::ClosedSince(_) => "visibility_by_close",
        }
    }
}

/// The index that knows whatever these demands ask of rows, so that none need be looked up to be counted.
fn telling(demands: &[&Filter]) -> Option<&'static str> {
    let fields: Vec<&Field> = demands.iter().flat_map(|demand| demand.fields()).collect();
    let known = fields.iter().all(|field| matches!(field, Field::WorkflowType | Field::ExecutionStatus));
    let of_type = fields.contains(&&Field::WorkflowType);
    (known && !fields.is_empty()).then_some(if of_type { "visibility_by_type" } else { "visibility_by_outcome" })
}

/// Rows that pass a query, as parts of a statement.
#[derive(Clone, Debug)]
pub(crate) struct Passing {
    dialect: Dialect,
    /// What is selected from, `visibility AS v` among it, with the index where the database is told of one.
    from: Sql,
    /// Conditions on `v` that an index serves.
    pub(super) served: Sql,
    /// The others, each with `AND` before it.
    others: Sql,
    /// Whether that index has the rows in the order of lists.
    is_in_order: bool,
}

impl Passing {
    /// Those of one division, by the way that was chosen; `None` is the order of lists itself.
    pub(crate) fn within(
        query: &Query,
        division: Option<&str>,
        scope: &Scope,
        part: Part<'_>,
        access: Option<Access<'_>>,
    ) -> Self {
        let dialect = scope.dialect;
        let mut from = Sql::default();
        let mut served = Sql::default();
        served.push("v.scope = ").blob(&scope.key);
        let is_in_order = match &access {
            Some(access) => access.is_sorted,
            None => !matches!(part, Part::ClosedSince(_)),
        };
        let settled = access.as_ref().filter(|access| access.is_exact).map(|access| access.demand);
        match access {
            None => {
                let counted = dialect == Dialect::Mysql && part == Part::Counted;
                let telling = if counted { telling(&access::demands(query, division)) } else { None };
                dialect.indexed_by(telling.unwrap_or(part.index()), from.push("visibility AS v"));
            }
            // PostgreSQL is not told of indexes: it finds that which has the order, and any by its entries.
            Some(Access { index: Some((index, condition)), .. }) if dialect != Dialect::Postgres || is_in_order => {
                dialect.indexed_by(index, from.push("visibility AS v"));
                served.push(" AND ").append(condition);
            }
            Some(access) => dialect.found(access.runs(), &mut from, &mut served),
        }
        let mut passing = Self { dialect, from, served, others: Sql::default(), is_in_order };
        for filter in access::demands(query, division) {
            // Elsewhere the list time would only be one more column to look up.
            if is_in_order {
                access::imply_list_time(filter, &mut passing.served);
            }
            if settled.is_none_or(|settled| !std::ptr::eq(settled, filter)) {
                dialect.also(filter, &mut passing.others);
            }
        }
        part.condition(&mut passing);
        passing
    }

    /// Those of all divisions of a namespace.
    pub(crate) fn anywhere(dialect: Dialect, namespace: &NamespaceId, query: &Query, part: Part<'_>) -> Self {
        let first = key::queue_prefix(namespace);
        let (mut from, mut served, mut others) = (Sql::default(), Sql::default(), Sql::default());
        dialect.indexed_by(part.index(), from.push("visibility AS v"));
        served.push("v.scope >= ").blob(&first);
        served.push(" AND v.scope < ").blob(&key::after_prefix(first));
        if let Some(filter) = &query.filter {
            dialect.also(filter, &mut others);
        }
        let mut passing = Self { dialect, from, served, others, is_in_order: false };
        part.condition(&mut passing);
        passing
    }

    /// ` FROM .. WHERE ..`, in any order.
    pub(crate) fn unsorted(self) -> Sql {
        let mut sql = Sql::default();
        sql.push(" FROM ").append(self.from).push(" WHERE ").append(self.served).append(self.others);
        sql
    }

    /// ` FROM .. WHERE .. ORDER BY .. LIMIT ..`.
    pub(super) fn sorted(self, order: &str, limit: usize) -> Sql {
        let mut sql = Sql::default();
        let limit = i64::try_from(limit).unwrap_or(i64::MAX);
        match self.dialect {
            Dialect::Sqlite => {
                sql.append(self.unsorted());
            }
            // A deferred join: it would read the whole row of each entry before it asks whether that passes.
            Dialect::Mysql => {
                sql.push(" FROM (SELECT v.run").append(self.unsorted());
                sql.push(" ORDER BY ").push(order).push(" LIMIT ").int(limit);
                sql.push(") AS page STRAIGHT_JOIN visibility AS v FORCE INDEX (PRIMARY) ON v.run = page.run");
            }
            Dialect::Postgres => {
                sql.push(" FROM (SELECT v.* FROM ").append(self.from).push(" WHERE ").append(self.served);
                if self.is_in_order {
                    sql.push(" ORDER BY ").push(order);
                }
                sql.push(" OFFSET 0) AS v WHERE true").append(self.others);
            }
        }
        sql.push(" ORDER BY ").push(order).push(" LIMIT ").int(limit);
        sql
    }
}

/// The rows of a part that pass, by the best way to them.
pub(crate) async fn passing<D: Database>(
    database: &D,
    operation: Operation,
    namespace: &NamespaceId,
    query: &Query,
    part: Part<'_>,
) -> StoreResult<Passing> {
    let Some(division) = query.division() else {
        return Ok(Passing::anywhere(D::DIALECT, namespace, query, part));
    };
    let scope = Scope::new(D::DIALECT, namespace, division);
    // What closes while a client turns pages is little: it is looked through.
    let access = match part {
        Part::ClosedSince(_) => None,
        Part::All | Part::Counted | Part::Open | Part::ClosedBefore(..) => {
            choose(database, operation, query, division, &scope, part).await?
        }
    };
    Ok(Passing::within(query, division, &scope, part, access))
}

/// Chooses the way to the rows: `None` is the order of lists itself.
pub(crate) async fn choose<'q, D: Database>(
    database: &D,
    operation: Operation,
    query: &'q Query,
    division: Option<&str>,
    scope: &Scope,
    part: Part<'_>,
) -> StoreResult<Option<Access<'q>>> {
    let accesses = access::accesses(query, division, scope);
    if accesses.is_empty() || accesses[0].is_best {
        return Ok(accesses.into_iter().next());
    }
    let mut probes = Sql::default();
    probes.push("SELECT ").joined(&accesses, ", ", |sql, access| {
        sql.push("(").append(access.probe(scope.dialect)).push(")");
    });
    let rows = database.read(operation, probes).await?;
    // To count is to look at all of them: many entries of an index are fewer than all rows, unless times bound those.
    let bounded = || access::demands(query, division).into_iter().any(access::bounds_list_time);
    let any_will_do = part == Part::Counted && !bounded();
    let mut least: Option<(i64, Access<'_>)> = None;
    for (column, access) in accesses.into_iter().enumerate() {
        let entries = rows.first().map_or(Ok(None), |row| row.int(column));
        let entries = entries.map_err(|error| D::unreadable(operation, error))?.unwrap_or(i64::MAX);
        if least.as_ref().is_none_or(|(fewer, _)| entries < *fewer || (entries == *fewer && access.is_sorted)) {
            least = Some((entries, access));
        }
    }
    Ok(least.and_then(|(entries, access)| {
        (entries < PROBE_ENTRIES_MAX || access.is_sorted || any_will_do).then_some(access)
    }))
}
