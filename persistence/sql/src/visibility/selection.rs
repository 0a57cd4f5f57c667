//! Builds the SQL for the rows that match a query.

use perdure_kernel::NamespaceId;
use perdure_persistence::{Operation, StoreResult};
use perdure_visibility::{Field, Filter, Query};

use super::{
    CloseSnapshot, Columns, Dialect, DivisionScope, VisibilityDatabase,
    access::{self, AccessPath, PROBE_ENTRIES_MAX},
    sql::Sql,
};
use crate::key;

/// Which rows a read covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadRange<'a> {
    /// All rows, in list order.
    All,
    /// All rows, in any order.
    Counted,
    /// Open runs.
    Open,
    /// Runs that closed after the listing began.
    ClosedSince(&'a CloseSnapshot),
    /// Runs that closed before the listing began, at this time or earlier.
    ClosedBefore(&'a CloseSnapshot, i64),
}

impl ReadRange<'_> {
    fn condition(self, selection: &mut RowSelection) {
        match self {
            Self::All | Self::Counted => {}
            Self::Open => {
                selection.served.push(" AND v.list_time = ").int(i64::MAX);
            }
            Self::ClosedSince(closes) => closes.since(&mut selection.served),
            Self::ClosedBefore(closes, newest) => {
                selection.served.push(" AND v.list_time <= ").int(newest);
                closes.before(&mut selection.others);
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

/// A covering index for these predicates, so that a count needs no row lookups.
fn covering_index(demands: &[&Filter]) -> Option<&'static str> {
    let fields: Vec<&Field> = demands.iter().flat_map(|assertion| assertion.fields()).collect();
    let known = fields.iter().all(|field| matches!(field, Field::WorkflowType | Field::ExecutionStatus));
    let of_type = fields.contains(&&Field::WorkflowType);
    (known && !fields.is_empty()).then_some(if of_type { "visibility_by_type" } else { "visibility_by_outcome" })
}

/// The clauses that select a query's matching rows.
#[derive(Clone, Debug)]
pub(crate) struct RowSelection {
    dialect: Dialect,
    /// The `FROM` clause. It includes `visibility AS v`, with an index hint if the database takes one.
    from: Sql,
    /// Conditions on `v` that an index serves.
    pub(super) served: Sql,
    /// The remaining conditions, each preceded by `AND`.
    others: Sql,
    /// True if the index is in list order.
    is_in_order: bool,
}

impl RowSelection {
    /// Selects the rows of one division through the chosen access path. `None` scans in list order.
    pub(crate) fn within(
        query: &Query,
        division: Option<&str>,
        scope: &DivisionScope,
        part: ReadRange<'_>,
        access: Option<AccessPath<'_>>,
    ) -> Self {
        let dialect = scope.dialect;
        let mut from = Sql::default();
        let mut served = Sql::default();
        served.push("v.scope = ").blob(&scope.key);
        let is_in_order = match &access {
            Some(access) => access.is_sorted,
            None => !matches!(part, ReadRange::ClosedSince(_)),
        };
        let settled = access.as_ref().filter(|access| access.is_exact).map(|access| access.assertion);
        match access {
            None => {
                let counted = dialect == Dialect::Mysql && part == ReadRange::Counted;
                let covering_index = if counted { covering_index(&access::demands(query, division)) } else { None };
                dialect.indexed_by(covering_index.unwrap_or(part.index()), from.push("visibility AS v"));
            }
            // PostgreSQL takes no index hints. It picks the index in list order itself, and reaches the others through
            // their entries.
            Some(AccessPath { index: Some((index, condition)), .. }) if dialect != Dialect::Postgres || is_in_order => {
                dialect.indexed_by(index, from.push("visibility AS v"));
                served.push(" AND ").append(condition);
            }
            Some(access) => dialect.found(access.runs(), &mut from, &mut served),
        }
        let mut selection = Self { dialect, from, served, others: Sql::default(), is_in_order };
        for filter in access::demands(query, division) {
            // With any other index, the list time would only be one more column to fetch.
            if is_in_order {
                access::imply_list_time(filter, &mut selection.served);
            }
            if settled.is_none_or(|settled| !std::ptr::eq(settled, filter)) {
                dialect.also(filter, &mut selection.others);
            }
        }
        part.condition(&mut selection);
        selection
    }

    /// Selects the rows of all divisions of a namespace.
    pub(crate) fn anywhere(dialect: Dialect, namespace: &NamespaceId, query: &Query, part: ReadRange<'_>) -> Self {
        let first = key::queue_prefix(namespace);
        let (mut from, mut served, mut others) = (Sql::default(), Sql::default(), Sql::default());
        dialect.indexed_by(part.index(), from.push("visibility AS v"));
        served.push("v.scope >= ").blob(&first);
        served.push(" AND v.scope < ").blob(&key::after_prefix(first));
        if let Some(filter) = &query.filter {
            dialect.also(filter, &mut others);
        }
        let mut selection = Self { dialect, from, served, others, is_in_order: false };
        part.condition(&mut selection);
        selection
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
            // A deferred join. Otherwise MySQL reads each entry's whole row before it applies the filter.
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

/// Selects the matching rows of a part through the best access path.
pub(crate) async fn selection<D: VisibilityDatabase>(
    database: &D,
    operation: Operation,
    namespace: &NamespaceId,
    query: &Query,
    part: ReadRange<'_>,
) -> StoreResult<RowSelection> {
    let Some(division) = query.division() else {
        return Ok(RowSelection::anywhere(D::DIALECT, namespace, query, part));
    };
    let scope = DivisionScope::new(D::DIALECT, namespace, division);
    // Few runs close while a client pages, so they are scanned.
    let access = match part {
        ReadRange::ClosedSince(_) => None,
        ReadRange::All | ReadRange::Counted | ReadRange::Open | ReadRange::ClosedBefore(..) => {
            choose(database, operation, query, division, &scope, part).await?
        }
    };
    Ok(RowSelection::within(query, division, &scope, part, access))
}

/// Chooses the access path. `None` means a scan in list order.
pub(crate) async fn choose<'q, D: VisibilityDatabase>(
    database: &D,
    operation: Operation,
    query: &'q Query,
    division: Option<&str>,
    scope: &DivisionScope,
    part: ReadRange<'_>,
) -> StoreResult<Option<AccessPath<'q>>> {
    let accesses = access::accesses(query, division, scope);
    if accesses.is_empty() || accesses[0].is_best {
        return Ok(accesses.into_iter().next());
    }
    let mut probes = Sql::default();
    probes.push("SELECT ").joined(&accesses, ", ", |sql, access| {
        sql.push("(").append(access.probe(scope.dialect)).push(")");
    });
    let rows = database.read(operation, probes).await?;
    // A count reads every match, so even an unselective index beats a full scan, unless times bound the scan.
    let bounded = || access::demands(query, division).into_iter().any(access::bounds_list_time);
    let any_will_do = part == ReadRange::Counted && !bounded();
    let mut least: Option<(i64, AccessPath<'_>)> = None;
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
