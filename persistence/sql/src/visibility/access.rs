//! Chooses the access path: the index that a query starts from.
//!
//! A *demand* is a predicate that the filter requires: one of its top-level conjuncts. No database keeps statistics
//! fresh enough, so each indexable predicate is probed by counting its index entries up to a bound. The most selective
//! one wins. If none is selective, an index in list order fills a page fastest.

use perdure_visibility::{Comparison, Field, Filter, Kind, Query, Scalar};

use super::{
    Dialect, DivisionScope,
    attributes::stored_field,
    condition::{bind, compared, condition, keyword_of},
    sql::Sql,
};

/// Maximum predicates probed.
const PROBES_MAX: usize = 4;

/// Maximum index entries counted per probe.
pub(crate) const PROBE_ENTRIES_MAX: i64 = 4_000;

/// Maximum `OR` alternatives of a predicate that get an index lookup each.
const ALTERNATIVES_MAX: usize = 64;

/// An access path to the rows that match one predicate.
#[derive(Clone, Debug)]
pub(crate) struct AccessPath<'q> {
    /// The predicate.
    pub(crate) assertion: &'q Filter,
    /// An index of `visibility`, and a condition on `v` that the index serves and the predicate implies. `None` if rows
    /// are looked up by run only.
    pub(crate) index: Option<(&'static str, Sql)>,
    /// ` FROM .. WHERE ..` of the matching index entries, one per alternative.
    pub(crate) entries: Vec<Sql>,
    /// True if the entries match the predicate exactly, so it needs no recheck.
    pub(crate) is_exact: bool,
    /// True if each row has exactly one entry. A keyword list may match several keywords.
    pub(crate) is_single: bool,
    /// True if the entries are in list order.
    pub(crate) is_sorted: bool,
    /// True if no other path is worth probing.
    pub(crate) is_best: bool,
}

impl AccessPath<'_> {
    /// Counts the entries, up to [`PROBE_ENTRIES_MAX`].
    pub(super) fn probe(&self, dialect: Dialect) -> Sql {
        let mut sql = Sql::default();
        // MySQL evaluates a whole union, regardless of the limit.
        if dialect == Dialect::Mysql {
            sql.joined(&self.entries, " + ", |sql, entries| {
                sql.push("(SELECT count(*) FROM (SELECT 1").append(entries.clone());
                sql.push(" LIMIT ").int(PROBE_ENTRIES_MAX).push(") AS entry)");
            });
            return sql;
        }
        sql.push("SELECT count(*) FROM (").append(union("1", &self.entries));
        sql.push(" LIMIT ").int(PROBE_ENTRIES_MAX).push(") AS entry");
        sql
    }

    /// The runs that the entries name.
    pub(crate) fn runs(&self) -> Sql {
        union("run", &self.entries)
    }
}

/// `SELECT what FROM .. UNION ALL SELECT what FROM ..`.
fn union(what: &str, entries: &[Sql]) -> Sql {
    let mut sql = Sql::default();
    sql.joined(entries, " UNION ALL ", |sql, entries| {
        sql.push("SELECT ").push(what).append(entries.clone());
    });
    sql
}

/// The access paths for a query's predicates within a scope.
pub(super) fn accesses<'q>(query: &'q Query, division: Option<&str>, scope: &DivisionScope) -> Vec<AccessPath<'q>> {
    let demands = demands(query, division);
    let mut accesses: Vec<AccessPath<'_>> = demands.into_iter().filter_map(|filter| access(filter, scope)).collect();
    if let Some(best) = accesses.iter().position(|access| access.is_best) {
        accesses.swap(0, best);
        accesses.truncate(1);
    }
    // Boolean predicates are not selective, so they come last.
    accesses.sort_by_key(|access| is_of_bools(access.assertion));
    accesses.truncate(PROBES_MAX);
    accesses
}

fn is_of_bools(filter: &Filter) -> bool {
    matches!(filter, Filter::Compare { field, .. } | Filter::OneOf { field, .. } if field.kind() == Kind::Bool)
}

/// The query's top-level conjuncts, without the one on its division.
pub(crate) fn demands<'q>(query: &'q Query, division: Option<&str>) -> Vec<&'q Filter> {
    let all = query.filter.as_ref().map_or(&[][..], Filter::demands);
    let for_division = match division {
        None => Filter::IsNull { field: Field::division(), negated: false },
        Some(division) => Filter::Compare {
            field: Field::division(),
            comparison: Comparison::Equal,
            value: Scalar::Keyword(division.to_owned()),
        },
    };
    all.iter().filter(|filter| **filter != for_division).collect()
}

/// The index that serves range predicates on a column.
pub(crate) fn index_of_spans(field: &Field) -> Option<&'static str> {
    match field {
        Field::StartTime => Some("visibility_by_start"),
        Field::ExecutionTime => Some("visibility_by_execution"),
        Field::ExecutionDuration => Some("visibility_by_duration"),
        Field::HistoryLength => Some("visibility_by_length"),
        Field::HistorySizeBytes => Some("visibility_by_size"),
        Field::StateTransitionCount => Some("visibility_by_transitions"),
        Field::WorkflowId
        | Field::RunId
        | Field::WorkflowType
        | Field::TaskQueue
        | Field::ParentWorkflowId
        | Field::ParentRunId
        | Field::RootWorkflowId
        | Field::RootRunId
        | Field::ExecutionStatus
        | Field::CloseTime
        | Field::Attribute(_) => None,
    }
}

/// Adds the bound on `list_time` that a time predicate implies, so that an index scan can start there. A run's list
/// time is its close time, which is no earlier than its start time.
pub(crate) fn imply_list_time(filter: &Filter, sql: &mut Sql) {
    let mut bound = |sign: &str, value: &Scalar| {
        sql.push(" AND v.list_time ").push(sign).push(" ").bind(bind(&Field::CloseTime, value));
    };
    match filter {
        Filter::Compare { field: Field::CloseTime, comparison, value } => match comparison {
            Comparison::NotEqual => {}
            Comparison::Equal
            | Comparison::Less
            | Comparison::LessOrEqual
            | Comparison::Greater
            | Comparison::GreaterOrEqual => bound(comparison.symbol(), value),
        },
        Filter::Between { field: Field::CloseTime, negated: false, low, high } => {
            bound(">=", low);
            bound("<=", high);
        }
        Filter::Compare { field: Field::StartTime, comparison, value } => match comparison {
            Comparison::Equal | Comparison::Greater | Comparison::GreaterOrEqual => bound(">=", value),
            Comparison::NotEqual | Comparison::Less | Comparison::LessOrEqual => {}
        },
        Filter::Between { field: Field::StartTime, negated: false, low, .. } => bound(">=", low),
        Filter::All(_)
        | Filter::Any(_)
        | Filter::Not(_)
        | Filter::Compare { .. }
        | Filter::OneOf { .. }
        | Filter::Between { .. }
        | Filter::StartsWith { .. }
        | Filter::Holds { .. }
        | Filter::Mentions { .. }
        | Filter::IsNull { .. } => imply_open(filter, sql),
    }
}

/// True if a predicate implies a bound on `list_time`.
pub(super) fn bounds_list_time(filter: &Filter) -> bool {
    let mut implied = Sql::default();
    imply_list_time(filter, &mut implied);
    !implied.text.is_empty()
}

/// Open runs sort first, and closed runs after them.
fn imply_open(filter: &Filter, sql: &mut Sql) {
    if !filter.admits_closed() {
        sql.push(" AND v.list_time = ").int(i64::MAX);
    } else if !filter.admits_open() {
        sql.push(" AND v.list_time < ").int(i64::MAX);
    }
}

/// The access path for a predicate, if any.
pub(crate) fn access<'q>(assertion: &'q Filter, scope: &DivisionScope) -> Option<AccessPath<'q>> {
    match assertion {
        Filter::Compare { field, comparison: Comparison::Equal, value } => {
            equal(assertion, field, std::slice::from_ref(value), scope)
        }
        Filter::OneOf { field, negated: false, values } => equal(assertion, field, values, scope),
        Filter::StartsWith { field: Field::WorkflowId, negated: false, prefix } if !prefix.is_empty() => {
            Some(by_column(assertion, "visibility_by_workflow", scope))
        }
        Filter::StartsWith { field: field @ Field::Attribute(_), negated: false, prefix } if !prefix.is_empty() => {
            by_value(assertion, field, scope)
        }
        Filter::Compare { field, comparison, value: _ } => match comparison {
            Comparison::Less | Comparison::LessOrEqual | Comparison::Greater | Comparison::GreaterOrEqual => {
                by_span(assertion, field, scope)
            }
            Comparison::Equal | Comparison::NotEqual => None,
        },
        Filter::Between { field, negated: false, .. } => by_span(assertion, field, scope),
        Filter::Holds { field, negated: false, keywords } => by_attribute(assertion, field, scope, |sql| {
            sql.push("value IN ").list(keywords.iter().map(|keyword| keyword_of(keyword)));
        }),
        Filter::Mentions { field, negated: false, phrases } => {
            let first: Vec<&String> = phrases.iter().filter_map(|phrase| phrase.first()).collect();
            let access = by_attribute(assertion, field, scope, |sql| match &first[..] {
                [] => {
                    sql.push("false");
                }
                words => {
                    sql.push("value IN ").list(words.iter().map(|word| keyword_of(word)));
                }
            })?;
            let is_exact = phrases.iter().all(|phrase| phrase.len() == 1);
            Some(AccessPath { is_exact, ..access })
        }
        Filter::IsNull { field, negated: true } => by_attribute(assertion, field, scope, |sql| {
            sql.push("true");
        }),
        Filter::Any(any) => alternatives(assertion, any, scope),
        Filter::All(_)
        | Filter::Not(_)
        | Filter::OneOf { .. }
        | Filter::Between { .. }
        | Filter::StartsWith { .. }
        | Filter::Holds { .. }
        | Filter::Mentions { .. }
        | Filter::IsNull { .. } => None,
    }
}

/// The union of the access paths of all alternatives, if each has one.
fn alternatives<'q>(assertion: &'q Filter, any: &'q [Filter], scope: &DivisionScope) -> Option<AccessPath<'q>> {
    if any.len() > ALTERNATIVES_MAX {
        return None;
    }
    let of_one = |filter: &'q Filter| match filter {
        Filter::All(all) => {
            let access = all.iter().find_map(|filter| access(filter, scope))?;
            Some(AccessPath { is_exact: false, ..access })
        }
        filter => access(filter, scope),
    };
    let paths: Vec<AccessPath<'_>> = any.iter().map(of_one).collect::<Option<_>>()?;
    let entries: Vec<Sql> = paths.iter().flat_map(|way| way.entries.clone()).collect();
    if entries.len() > ALTERNATIVES_MAX {
        return None;
    }
    let is_exact = paths.iter().all(|way| way.is_exact);
    let is_best = paths.iter().all(|way| way.is_best);
    Some(AccessPath { is_exact, is_best, ..by_entries(assertion, entries) })
}

/// The access path for `=` and `IN`.
fn equal<'q>(assertion: &'q Filter, field: &Field, values: &[Scalar], scope: &DivisionScope) -> Option<AccessPath<'q>> {
    match (field, values) {
        (Field::WorkflowId, _) => {
            Some(AccessPath { is_best: true, ..by_column(assertion, "visibility_by_workflow", scope) })
        }
        (Field::RunId, _) => Some(AccessPath { is_best: true, ..by_column(assertion, "visibility_by_run", scope) }),
        (Field::WorkflowType, [_]) => {
            Some(AccessPath { is_sorted: true, ..by_column(assertion, "visibility_by_type", scope) })
        }
        (Field::WorkflowType, _) => Some(by_column(assertion, "visibility_by_type", scope)),
        (Field::TaskQueue, _) => Some(by_column(assertion, "visibility_by_queue", scope)),
        (Field::ParentWorkflowId, _) => Some(by_column(assertion, "visibility_by_parent", scope)),
        (Field::RootWorkflowId, _) => {
            let below = scope.entries("visibility_by_root", |sql| {
                sql.push("v.root_workflow_id IN ").list(values.iter().map(|value| bind(field, value)));
            });
            // The root itself.
            let above = scope.entries("visibility_by_workflow", |sql| {
                sql.push("v.workflow_id IN ").list(values.iter().map(|value| bind(field, value)));
                sql.push(" AND v.root_workflow_id IS NULL");
            });
            Some(AccessPath { is_best: true, ..by_entries(assertion, vec![below, above]) })
        }
        (Field::ExecutionStatus, [Scalar::Int(status)]) if ![1, 2, 6].contains(status) => {
            // The redundant second condition lets the planner use the partial index.
            let access = by_condition(assertion, "visibility_by_outcome", scope, |sql| {
                sql.push("v.status = ").int(*status).push(" AND v.status NOT IN (1, 2, 6)");
            });
            Some(AccessPath { is_sorted: true, ..access })
        }
        (Field::Attribute(_), _) if *field != Field::division() => by_value(assertion, field, scope),
        (field, _) => Some(by_column(assertion, index_of_spans(field)?, scope)),
    }
}

/// The access path for a range predicate on a column or an attribute.
fn by_span<'q>(assertion: &'q Filter, field: &Field, scope: &DivisionScope) -> Option<AccessPath<'q>> {
    match index_of_spans(field) {
        Some(index) => Some(by_column(assertion, index, scope)),
        None => by_value(assertion, field, scope),
    }
}

/// The access path through an index of `visibility` that serves the predicate directly.
fn by_column<'q>(assertion: &'q Filter, index: &'static str, scope: &DivisionScope) -> AccessPath<'q> {
    by_condition(assertion, index, scope, |sql| condition(scope.dialect, assertion, sql))
}

fn by_condition<'q>(
    assertion: &'q Filter,
    index: &'static str,
    scope: &DivisionScope,
    condition: impl Fn(&mut Sql),
) -> AccessPath<'q> {
    let entries = vec![scope.entries(index, &condition)];
    let mut on_index = Sql::default();
    condition(&mut on_index);
    AccessPath { index: Some((index, on_index)), is_single: true, ..by_entries(assertion, entries) }
}

/// The access path through several indexes, or through the attribute index.
fn by_entries(assertion: &Filter, entries: Vec<Sql>) -> AccessPath<'_> {
    AccessPath { assertion, index: None, entries, is_exact: true, is_single: false, is_sorted: false, is_best: false }
}

/// The access path to the attribute values that match the predicate.
pub(crate) fn by_value<'q>(assertion: &'q Filter, field: &Field, scope: &DivisionScope) -> Option<AccessPath<'q>> {
    let value = |sql: &mut Sql| {
        sql.push("value");
    };
    by_attribute(assertion, field, scope, |sql| compared(scope.dialect, assertion, value, sql))
}

/// The access path through the attribute index. `None` if the field is not an attribute.
fn by_attribute<'q>(
    assertion: &'q Filter,
    field: &Field,
    scope: &DivisionScope,
    condition: impl Fn(&mut Sql),
) -> Option<AccessPath<'q>> {
    let Field::Attribute(attribute) = field else { return None };
    let is_single = !matches!(field.kind(), Kind::KeywordList | Kind::Text);
    Some(AccessPath { is_single, ..by_entries(assertion, vec![scope.values(&stored_field(attribute), condition)]) })
}
