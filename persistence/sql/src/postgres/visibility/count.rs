//! Builds count statements.
//!
//! A count reads every matching row, so the planner chooses from its statistics. A predicate on a search attribute is
//! expressed as the set of runs with such a value, which the planner can either probe, or collect and join.

use perdure_kernel::NamespaceId;
use perdure_visibility::{Field, Filter, Query};

use crate::visibility::{
    Dialect, DivisionScope,
    access::{AccessPath, access, by_value, demands, imply_list_time},
    condition::condition,
    selection::{ReadRange, RowSelection},
    sql::Sql,
};

/// Maximum predicates that may become joins. Planning time grows with their number.
const JOINED_MAX: usize = 6;

/// Builds the statement that counts all matching rows.
pub(super) fn all(namespace: &NamespaceId, query: &Query) -> Sql {
    let mut sql = Sql::default();
    sql.push("SELECT count(*)");
    if let Some(division) = query.division() {
        let scope = DivisionScope::new(Dialect::Postgres, namespace, division);
        let demands = demands(query, division);
        let valued = if demands.len() > JOINED_MAX {
            None
        } else {
            demands.into_iter().map(|filter| of_value(filter, &scope)).collect::<Option<Vec<_>>>()
        };
        // The attribute index alone answers the query.
        if let Some([first, others @ ..]) = valued.as_deref() {
            // A keyword list may match several of the keywords.
            let distinct = if first.is_single { "" } else { "DISTINCT " };
            sql.push(" FROM (SELECT ").push(distinct).push("run FROM (").append(first.runs());
            sql.push(") AS entry) AS v WHERE true");
            for other in others {
                sql.push(" AND v.run IN (").append(other.runs()).push(")");
            }
            return sql;
        }
    }
    sql.append(rows(namespace, query));
    sql
}

/// ` FROM .. WHERE ..` of all matching rows.
pub(super) fn rows(namespace: &NamespaceId, query: &Query) -> Sql {
    let Some(division) = query.division() else {
        return RowSelection::anywhere(Dialect::Postgres, namespace, query, ReadRange::Counted).unsorted();
    };
    let scope = DivisionScope::new(Dialect::Postgres, namespace, division);
    let mut sql = scope.entries("visibility_by_time", |sql| {
        sql.push("true");
    });
    for (index, filter) in demands(query, division).into_iter().enumerate() {
        imply_list_time(filter, &mut sql);
        if index >= JOINED_MAX {
            Dialect::Postgres.also(filter, &mut sql);
        } else if let Some(access) = of_value(filter, &scope) {
            sql.push(" AND v.run IN (").append(access.runs()).push(")");
        } else {
            sql.push(" AND ");
            condition(Dialect::Postgres, filter, &mut sql);
        }
    }
    sql
}

/// The access path to the runs with a matching value, if that fully answers the predicate.
fn of_value<'q>(assertion: &'q Filter, scope: &DivisionScope) -> Option<AccessPath<'q>> {
    match assertion {
        // A negated comparison also requires a value.
        Filter::Compare { field: field @ Field::Attribute(_), .. }
        | Filter::OneOf { field: field @ Field::Attribute(_), .. }
        | Filter::Between { field: field @ Field::Attribute(_), .. }
        | Filter::StartsWith { field: field @ Field::Attribute(_), .. } => by_value(assertion, field, scope),
        _ => access(assertion, scope).filter(|access| access.is_exact && access.index.is_none()),
    }
}
