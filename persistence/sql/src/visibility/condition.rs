//! Translates filters to SQL conditions on `visibility AS v`. Values are bound.

use perdure_visibility::{Attribute, Field, Filter, Scalar};

use super::{
    Dialect,
    attributes::stored_field,
    sql::{Bind, Sql},
};

/// The close time; null while the run is open.
const CLOSE_TIME: &str = "nullif(v.list_time, 9223372036854775807)";

/// Maximum conditions in a flat chain. Longer chains are grouped.
const SIDE_BY_SIDE_MAX: usize = 50;

/// Appends the filter as a condition with the same three-valued result.
pub(crate) fn condition(dialect: Dialect, filter: &Filter, sql: &mut Sql) {
    match filter {
        Filter::All(all) => joined(dialect, all, " AND ", sql),
        Filter::Any(any) => joined(dialect, any, " OR ", sql),
        Filter::Not(filter) => {
            sql.push("NOT (");
            condition(dialect, filter, sql);
            sql.push(")");
        }
        Filter::Compare { field, .. }
        | Filter::OneOf { field, .. }
        | Filter::Between { field, .. }
        | Filter::StartsWith { field, .. } => compared(dialect, filter, |sql| value_of(field, sql), sql),
        Filter::Holds { field, negated, keywords } => {
            sql.push(not(*negated))
                .push("EXISTS (SELECT 1 FROM visibility_attribute AS a WHERE a.run = v.run AND a.field = ");
            stored(field, sql);
            sql.push(" AND a.value IN ").list(keywords.iter().map(|keyword| keyword_of(keyword))).push(")");
        }
        Filter::Mentions { field, negated, phrases } => {
            sql.push(not(*negated)).push("(");
            sql.joined(phrases, " OR ", |sql, phrase| words(dialect, field, phrase, sql));
            sql.push(")");
        }
        Filter::IsNull { field, negated } => match field {
            Field::Attribute(_) => {
                // Test for a row, not a value: a text without words has a row without a value.
                sql.push(not(!*negated))
                    .push("EXISTS (SELECT 1 FROM visibility_attribute AS a WHERE a.run = v.run AND a.field = ");
                stored(field, sql);
                sql.push(")");
            }
            _ => {
                value_of(field, sql);
                sql.push(" IS ").push(not(*negated)).push("NULL");
            }
        },
    }
}

fn not(negated: bool) -> &'static str {
    if negated { "NOT " } else { "" }
}

/// Joins conditions with `between`. Long chains are grouped, because each term adds a level to SQLite's expression
/// depth.
fn joined(dialect: Dialect, filters: &[Filter], between: &str, sql: &mut Sql) {
    sql.push("(");
    if filters.len() > SIDE_BY_SIDE_MAX {
        let size = filters.len().div_ceil(SIDE_BY_SIDE_MAX);
        sql.joined(filters.chunks(size), between, |sql, group| joined(dialect, group, between, sql));
    } else {
        sql.joined(filters, between, |sql, filter| condition(dialect, filter, sql));
    }
    sql.push(")");
}

/// Appends a single-value comparison with `value` as its operand. Other filters are translated as usual.
pub(crate) fn compared(dialect: Dialect, filter: &Filter, value: impl Fn(&mut Sql), sql: &mut Sql) {
    match filter {
        Filter::Compare { field, comparison, value: other } => {
            value(sql);
            sql.push(" ").push(comparison.symbol()).push(" ").bind(bind(field, other));
        }
        Filter::OneOf { field, negated, values } => {
            value(sql);
            sql.push(" ").push(not(*negated)).push("IN ").list(values.iter().map(|value| bind(field, value)));
        }
        Filter::Between { field, negated, low, high } => {
            value(sql);
            sql.push(" ").push(not(*negated)).push("BETWEEN ").bind(bind(field, low));
            sql.push(" AND ").bind(bind(field, high));
        }
        Filter::StartsWith { field, negated, prefix } => {
            // A range, so that an index serves it.
            let of_prefix = |text: &str| bind(field, &Scalar::Keyword(text.to_owned()));
            sql.push(not(*negated)).push("(");
            value(sql);
            sql.push(" >= ").bind(of_prefix(prefix));
            if let Some(end) = after_texts_with(prefix) {
                sql.push(" AND ");
                value(sql);
                sql.push(" < ").bind(of_prefix(&end));
            }
            sql.push(")");
        }
        Filter::All(_)
        | Filter::Any(_)
        | Filter::Not(_)
        | Filter::Holds { .. }
        | Filter::Mentions { .. }
        | Filter::IsNull { .. } => condition(dialect, filter, sql),
    }
}

/// Appends a phrase match. It reads the text once, however long the phrase is.
fn words(dialect: Dialect, field: &Field, phrase: &[String], sql: &mut Sql) {
    let of_field = |sql: &mut Sql| {
        sql.push(" WHERE a.run = v.run AND a.field = ");
        stored(field, sql);
    };
    match phrase {
        [] => {
            sql.push("false");
        }
        [word] => {
            sql.push("EXISTS (SELECT 1 FROM visibility_attribute AS a");
            of_field(sql);
            sql.push(" AND a.value = ").bind(keyword_of(word)).push(")");
        }
        several => {
            // Each word implies a start position of the phrase. The phrase matches where all words agree.
            sql.push("EXISTS (SELECT 1 FROM visibility_attribute AS a JOIN (");
            dialect.table((0..).zip(several.iter().map(|word| keyword_of(word))), sql);
            sql.push(") AS w ON a.value = w.column2");
            of_field(sql);
            sql.push(" GROUP BY a.position - w.column1 HAVING count(*) = ");
            sql.int(i64::try_from(several.len()).unwrap_or(i64::MAX)).push(")");
        }
    }
}

/// The least text that comes after all that start with `prefix`, if any text does.
fn after_texts_with(prefix: &str) -> Option<String> {
    let mut end: Vec<char> = prefix.chars().collect();
    while let Some(last) = end.pop() {
        let next = match last {
            // Skip the surrogate range.
            '\u{d7ff}' => Some('\u{e000}'),
            last => char::from_u32(u32::from(last) + 1),
        };
        if let Some(next) = next {
            end.push(next);
            return Some(end.into_iter().collect());
        }
    }
    None
}

/// The field's value; null where there is none.
fn value_of(field: &Field, sql: &mut Sql) {
    match column(field) {
        Some(column) => sql.push(column),
        None => {
            sql.push(
                "(SELECT a.value FROM visibility_attribute AS a WHERE a.run = v.run AND a.position = 0 AND a.field = ",
            );
            stored(field, sql);
            sql.push(")")
        }
    };
}

/// The stored name of an attribute.
fn stored(field: &Field, sql: &mut Sql) {
    match field {
        Field::Attribute(attribute) => sql.text(&stored_field(attribute)),
        other => sql.text(&stored_field(&Attribute { name: other.name().to_owned(), kind: other.kind() })),
    };
}

/// The column of a field that has one.
fn column(field: &Field) -> Option<&'static str> {
    match field {
        Field::WorkflowId => Some("v.workflow_id"),
        Field::RunId => Some("v.run_id"),
        Field::WorkflowType => Some("v.type_name"),
        Field::TaskQueue => Some("v.task_queue"),
        Field::ParentWorkflowId => Some("v.parent_workflow_id"),
        Field::ParentRunId => Some("v.parent_run_id"),
        Field::RootWorkflowId => Some("coalesce(v.root_workflow_id, v.workflow_id)"),
        Field::RootRunId => Some("coalesce(v.root_run_id, v.run_id)"),
        Field::ExecutionStatus => Some("v.status"),
        Field::StartTime => Some("v.start_time"),
        Field::ExecutionTime => Some("v.execution_time"),
        Field::CloseTime => Some(CLOSE_TIME),
        Field::ExecutionDuration => Some("v.execution_duration"),
        Field::HistoryLength => Some("v.history_length"),
        Field::HistorySizeBytes => Some("v.history_size_bytes"),
        Field::StateTransitionCount => Some("v.state_transition_count"),
        Field::Attribute(_) => None,
    }
}

/// A value that a field is compared with.
pub(super) fn bind(field: &Field, value: &Scalar) -> Bind {
    match field {
        Field::Attribute(_) => Bind::Attribute(value.clone()),
        _ => Bind::Column(value.clone()),
    }
}

/// A keyword of a list, or a word of a text.
pub(super) fn keyword_of(keyword: &str) -> Bind {
    Bind::Attribute(Scalar::Keyword(keyword.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_prefix() {
        for (prefix, end) in [
            ("ab", Some("ac")),
            ("a\u{d7ff}", Some("a\u{e000}")),
            ("a\u{10ffff}", Some("b")),
            ("\u{10ffff}", None),
            ("", None),
        ] {
            assert_eq!(after_texts_with(prefix).as_deref(), end, "{prefix:?}");
        }
    }
}
