//! Counts for databases that take index hints: index-only if possible, otherwise over rows.

use perdure_kernel::NamespaceId;
use perdure_persistence::{Operation, StoreResult};
use perdure_visibility::{Comparison, Field, Filter, Query};

use super::{
    Dialect, DivisionScope, VisibilityDatabase,
    access::{AccessPath, access, demands, imply_list_time, index_of_spans},
    condition::condition,
    selection::{ReadRange, RowSelection, choose},
    sql::Sql,
};

/// Builds the statement that counts the matching rows.
pub(crate) async fn counting<D: VisibilityDatabase>(
    database: &D,
    namespace: &NamespaceId,
    query: &Query,
) -> StoreResult<Sql> {
    let mut sql = Sql::default();
    sql.push("SELECT count(*)");
    let Some(division) = query.division() else {
        sql.append(RowSelection::anywhere(D::DIALECT, namespace, query, ReadRange::Counted).unsorted());
        return Ok(sql);
    };
    let scope = DivisionScope::new(D::DIALECT, namespace, division);
    if let Some(direct) = count(query, division, &scope) {
        return Ok(direct);
    }
    let access = choose(database, Operation::CountVisibility, query, division, &scope, ReadRange::Counted).await?;
    let by_attributes = |access| count_by_attributes(D::DIALECT, query, division, access);
    if let Some(direct) = access.as_ref().and_then(by_attributes) {
        return Ok(direct);
    }
    sql.append(RowSelection::within(query, division, &scope, ReadRange::Counted, access).unsorted());
    Ok(sql)
}

/// Builds an index-only count. `None` if the indexes do not cover the query.
fn count(query: &Query, division: Option<&str>, scope: &DivisionScope) -> Option<Sql> {
    let demands = demands(query, division);
    let mut sql = Sql::default();
    sql.push("SELECT count(*)");
    if let Some(Filter::Compare { field, .. } | Filter::Between { field, .. }) = demands.first()
        && let Some(index) = index_of_spans(field)
        && demands.iter().all(|filter| is_span(filter, field))
    {
        sql.append(scope.entries(index, |sql| {
            sql.joined(&demands, " AND ", |sql, filter| condition(scope.dialect, filter, sql));
        }));
        return Some(sql);
    }
    if !demands.is_empty() && demands.iter().all(|filter| is_span(filter, &Field::CloseTime)) {
        sql.append(scope.entries("visibility_by_time", |sql| {
            sql.push("1");
            // Open runs have no close time and have the greatest list time. Add an upper bound only if there is none:
            // SQLite seeks to one bound and checks the others on every entry.
            if !demands.iter().any(|filter| is_bounded_above(filter)) {
                sql.push(" AND v.list_time < ").int(i64::MAX);
            }
            demands.iter().for_each(|filter| imply_list_time(filter, sql));
        }));
        return Some(sql);
    }
    if let [only] = demands[..]
        && let Some(access) = access(only, scope).filter(|access| access.is_exact && access.is_single)
    {
        sql.append(access.entries.into_iter().next()?);
        return Some(sql);
    }
    None
}

/// Builds an index-only count for a query on search attributes alone. It starts from `first`, the access path of one of
/// the predicates.
fn count_by_attributes(dialect: Dialect, query: &Query, division: Option<&str>, first: &AccessPath<'_>) -> Option<Sql> {
    let demands = demands(query, division);
    if !first.is_exact || !demands.iter().all(|filter| is_of_attributes(filter)) {
        return None;
    }
    let mut sql = Sql::default();
    // Conditions refer to the rows as `v`.
    sql.push("SELECT count(*) FROM (SELECT DISTINCT run");
    sql.joined(&first.entries, " UNION SELECT run", |sql, entries| {
        sql.append(entries.clone());
    });
    sql.push(") AS v WHERE 1");
    for assertion in demands.iter().filter(|assertion| !std::ptr::eq(**assertion, first.assertion)) {
        sql.push(" AND ");
        condition(dialect, assertion, &mut sql);
    }
    Some(sql)
}

/// True if a filter uses only search attributes.
fn is_of_attributes(filter: &Filter) -> bool {
    match filter {
        Filter::All(filters) | Filter::Any(filters) => filters.iter().all(is_of_attributes),
        Filter::Not(filter) => is_of_attributes(filter),
        Filter::Compare { field, .. }
        | Filter::OneOf { field, .. }
        | Filter::Between { field, .. }
        | Filter::StartsWith { field, .. }
        | Filter::Holds { field, .. }
        | Filter::Mentions { field, .. }
        | Filter::IsNull { field, .. } => matches!(field, Field::Attribute(_)),
    }
}

/// True if a range predicate has an upper bound.
fn is_bounded_above(span: &Filter) -> bool {
    !matches!(span, Filter::Compare { comparison: Comparison::Greater | Comparison::GreaterOrEqual, .. })
}

/// True if a predicate selects one contiguous range of the field's values.
fn is_span(filter: &Filter, of: &Field) -> bool {
    matches!(filter, Filter::Compare { field, comparison, .. } if field == of && *comparison != Comparison::NotEqual)
        || matches!(filter, Filter::Between { field, negated: false, .. } if field == of)
}
