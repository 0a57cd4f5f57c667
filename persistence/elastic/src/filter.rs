//! Translates filters to search queries.
//!
//! A filter is three-valued (true, false or unknown), but a query either matches a document or does not. Each condition
//! therefore has two translations, one for true and one for false, and `NOT` swaps them. Both exclude documents without
//! a value.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound::{Excluded, Included, Unbounded},
};

use perdure_kernel::Timestamp;
use perdure_proto::api::enums::WorkflowExecutionStatus::{
    self, Canceled, Completed, ContinuedAsNew, Failed, Paused, Running, Terminated, TimedOut,
};
use perdure_visibility::{Field, Filter, Kind, Scalar, evaluate::status_name};
use serde_json::{Value, json};

use crate::{
    fields::{self, IndexFields},
    range::{DoubleRange, ValueRange},
};

/// Every status, in the order of their numbers.
pub(crate) const STATUSES: [WorkflowExecutionStatus; 8] =
    [Running, Completed, Failed, Canceled, Terminated, ContinuedAsNew, TimedOut, Paused];

/// A condition on documents.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Clause {
    /// Matches every document.
    All,
    /// Matches no document.
    None,
    /// A value of the field is one of these.
    Terms { field: String, values: Vec<Value> },
    /// An arbitrary query.
    Query(Value),
}

impl Clause {
    fn term(field: &str, value: impl Into<Value>) -> Self {
        Self::Terms { field: field.to_owned(), values: vec![value.into()] }
    }

    fn exists(field: &str) -> Self {
        Self::Query(json!({"exists": {"field": field}}))
    }

    fn not(self) -> Self {
        match self {
            Self::All => Self::None,
            Self::None => Self::All,
            other => Self::Query(json!({"bool": {"must_not": [other.query()]}})),
        }
    }

    /// The conjunction of the clauses.
    pub(crate) fn all(clauses: impl IntoIterator<Item = Self>) -> Self {
        let mut queries = Distinct::default();
        for clause in clauses {
            match clause {
                Self::All => {}
                Self::None => return Self::None,
                other => queries.add(other.query()),
            }
        }
        match queries.found.len() {
            0 => Self::All,
            1 => Self::Query(queries.found.remove(0)),
            _ => Self::Query(json!({"bool": {"filter": queries.found}})),
        }
    }

    /// The disjunction of the clauses. Values of one field are merged into one clause, because servers limit the clause
    /// count.
    fn any(clauses: impl IntoIterator<Item = Self>) -> Self {
        let mut terms: BTreeMap<String, Vec<Value>> = BTreeMap::new();
        let mut queries = Distinct::default();
        for clause in clauses {
            match clause {
                Self::All => return Self::All,
                Self::None => {}
                Self::Terms { field, values } => terms.entry(field).or_default().extend(values),
                Self::Query(query) => queries.add(query),
            }
        }
        for (field, values) in terms {
            queries.add(Self::Terms { field, values }.query());
        }
        match queries.found.len() {
            0 => Self::None,
            1 => Self::Query(queries.found.remove(0)),
            _ => Self::Query(json!({"bool": {"should": queries.found, "minimum_should_match": 1}})),
        }
    }

    /// The clause in the query DSL.
    pub(crate) fn query(self) -> Value {
        match self {
            Self::All => json!({"match_all": {}}),
            Self::None => json!({"match_none": {}}),
            Self::Terms { field, values } => json!({"terms": {field: values}}),
            Self::Query(query) => query,
        }
    }
}

/// A deduplicated list of queries.
#[derive(Default)]
struct Distinct {
    found: Vec<Value>,
    known: BTreeSet<String>,
}

impl Distinct {
    fn add(&mut self, query: Value) {
        if self.known.insert(query.to_string()) {
            self.found.push(query);
        }
    }
}

/// Matches the documents for which the filter evaluates to `wanted`.
pub(crate) fn clause(filter: &Filter, wanted: bool, fields: &IndexFields) -> Clause {
    match filter {
        Filter::All(filters) | Filter::Any(filters) => {
            let clauses = filters.iter().map(|filter| clause(filter, wanted, fields));
            // By De Morgan's laws, negation swaps conjunction and disjunction.
            if matches!(filter, Filter::All(_)) == wanted { Clause::all(clauses) } else { Clause::any(clauses) }
        }
        Filter::Not(filter) => clause(filter, !wanted, fields),
        Filter::Compare { field, comparison, value } => {
            let (range, outside) = ValueRange::of(*comparison, value);
            let target = FilterField::of(field, fields);
            target.decided(target.within(range), wanted != outside)
        }
        Filter::OneOf { field, negated, values } => {
            let target = FilterField::of(field, fields);
            let any = values.iter().filter_map(|value| target.within(ValueRange::at(value)));
            target.decided(Some(Clause::any(any)), wanted != *negated)
        }
        Filter::Between { field, negated, low, high } => {
            let target = FilterField::of(field, fields);
            target.decided(target.within(ValueRange { low: Included(low), high: Included(high) }), wanted != *negated)
        }
        Filter::StartsWith { field, negated, prefix } => {
            let target = FilterField::of(field, fields);
            let starts = (target.form == ValueEncoding::Keyword)
                .then(|| Clause::Query(json!({"prefix": {&*target.field: {"value": prefix}}})));
            target.decided(starts, wanted != *negated)
        }
        Filter::Holds { field, negated, keywords } => {
            let values = keywords.iter().map(|keyword| keyword.as_str().into()).collect();
            let found = Clause::Terms { field: FilterField::of(field, fields).field, values };
            if wanted == *negated { found.not() } else { found }
        }
        Filter::Mentions { field, negated, phrases } => {
            let field = FilterField::of(field, fields).field;
            let phrases = phrases.iter().filter(|phrase| !phrase.is_empty());
            let found = Clause::any(
                phrases.map(|phrase| Clause::Query(json!({"match_phrase": {&*field: {"query": phrase.join(" ")}}}))),
            );
            if wanted == *negated { found.not() } else { found }
        }
        Filter::IsNull { field, negated } => {
            let there = FilterField::of(field, fields).exists();
            if wanted == *negated { there } else { there.not() }
        }
    }
}

/// A field, and how it holds its values.
struct FilterField {
    field: String,
    /// The field for times before 1970.
    early: Option<String>,
    form: ValueEncoding,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ValueEncoding {
    /// A status, stored by name. Filters use its number.
    Status,
    Keyword,
    Bool,
    Int,
    Double,
    /// A time from 1970 on.
    Instant,
    /// A multi-valued field, which has its own conditions.
    Several,
}

impl FilterField {
    fn of(field: &Field, fields: &IndexFields) -> Self {
        let form = match (field, field.kind()) {
            (Field::ExecutionStatus, _) => ValueEncoding::Status,
            (_, Kind::Keyword) => ValueEncoding::Keyword,
            (_, Kind::Bool) => ValueEncoding::Bool,
            (_, Kind::Int) => ValueEncoding::Int,
            (_, Kind::Double) => ValueEncoding::Double,
            (_, Kind::Datetime) => ValueEncoding::Instant,
            (_, Kind::KeywordList | Kind::Text) => ValueEncoding::Several,
        };
        let (field, early) = match field {
            Field::Attribute(attribute) => {
                let early = (form == ValueEncoding::Instant).then(|| fields::early(&attribute.name));
                (fields.searched(&attribute.name, attribute.kind).field, early)
            }
            field => (field.name().to_owned(), None),
        };
        Self { field, early, form }
    }

    /// Matches documents that have a value.
    fn exists(&self) -> Clause {
        Clause::any([&self.field].into_iter().chain(&self.early).map(|field| Clause::exists(field)))
    }

    /// Matches documents that have a value for which the condition evaluates to `wanted`. Matches nothing if the
    /// condition is unknown for every value.
    fn decided(&self, holds: Option<Clause>, wanted: bool) -> Clause {
        match holds {
            None => Clause::None,
            Some(holds) if wanted => holds,
            Some(holds) => Clause::all([self.exists(), holds.not()]),
        }
    }

    /// Matches values in the range. `None` if its bounds have another type.
    fn within(&self, range: ValueRange<'_>) -> Option<Clause> {
        let field = &*self.field;
        match self.form {
            ValueEncoding::Int => integers(field, range, i64::MIN, Value::from),
            ValueEncoding::Instant => {
                let instants = integers(field, range, 0, |nanos| instant(Timestamp::from_nanos(nanos)).into())?;
                let early = self.early.as_deref().and_then(|early| integers(early, range, i64::MIN, Value::from));
                Some(Clause::any([instants].into_iter().chain(early)))
            }
            ValueEncoding::Bool => {
                let (first, last) = range.integers()?;
                let values = [false, true].into_iter().filter(|value| (first..=last).contains(&i128::from(*value)));
                Some(Clause::any(values.map(|value| Clause::term(field, value))))
            }
            ValueEncoding::Status => {
                let (first, last) = range.integers()?;
                let within =
                    |status: &WorkflowExecutionStatus| (first..=last).contains(&i128::from(i32::from(*status)));
                let statuses = STATUSES.into_iter().filter(within);
                Some(Clause::any(statuses.map(|status| Clause::term(field, status_name(status)))))
            }
            ValueEncoding::Double => range.doubles().map(|DoubleRange { low, high }| {
                let mut ends = serde_json::Map::new();
                for (end, included, excluded) in [(low, "gte", "gt"), (high, "lte", "lt")] {
                    match end {
                        Unbounded => {}
                        Included(end) => drop(ends.insert(included.to_owned(), end.into())),
                        Excluded(end) => drop(ends.insert(excluded.to_owned(), end.into())),
                    }
                }
                Clause::Query(json!({"range": {field: ends}}))
            }),
            ValueEncoding::Keyword => self.keywords(range),
            ValueEncoding::Several => None,
        }
    }

    fn keywords(&self, range: ValueRange<'_>) -> Option<Clause> {
        let mut ends = serde_json::Map::new();
        for (end, included, excluded) in [(range.low, "gte", "gt"), (range.high, "lte", "lt")] {
            let (name, end) = match end {
                Unbounded => continue,
                Included(end) => (included, end),
                Excluded(end) => (excluded, end),
            };
            let Scalar::Keyword(keyword) = end else { return None };
            ends.insert(name.to_owned(), keyword.as_str().into());
        }
        Some(match (ends.get("gte"), ends.get("lte")) {
            (Some(first), Some(last)) if first == last => Clause::term(&self.field, first.clone()),
            _ => Clause::Query(json!({"range": {&*self.field: ends}})),
        })
    }
}

/// Matches integers in the range, where the field's minimum is `least`. `value` encodes a bound.
fn integers(field: &str, range: ValueRange<'_>, least: i64, value: fn(i64) -> Value) -> Option<Clause> {
    let (first, last) = range.integers()?;
    if first > last || first > i128::from(i64::MAX) || last < i128::from(least) {
        return Some(Clause::None);
    }
    // A bound outside the integer range is dropped.
    let low = i64::try_from(first).ok().filter(|first| *first > least);
    let high = i64::try_from(last).ok();
    if low == high && low.is_some() {
        return Some(Clause::Terms { field: field.to_owned(), values: low.map(value).into_iter().collect() });
    }
    let ends = [("gte", low), ("lte", high)].into_iter().filter_map(|(end, at)| Some((end.to_owned(), value(at?))));
    let ends: serde_json::Map<String, Value> = ends.collect();
    Some(if ends.is_empty() { Clause::exists(field) } else { Clause::Query(json!({"range": {field: ends}})) })
}

/// Formats a time as a range bound. Servers pad missing digits in the direction that widens the range.
pub(crate) fn instant(at: Timestamp) -> String {
    let text = at.to_proto().to_string();
    let (second, fraction) = text.trim_end_matches('Z').split_once('.').unwrap_or((text.trim_end_matches('Z'), ""));
    format!("{second}.{fraction:0<9}Z")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use perdure_proto::api::enums::IndexedValueType;
    use perdure_visibility::{Names, Query};

    use super::*;

    fn asked(text: &str) -> Value {
        let custom =
            [("Size", IndexedValueType::Int), ("Due", IndexedValueType::Datetime), ("Note", IndexedValueType::Text)];
        let custom: BTreeMap<_, _> = custom.map(|(name, of)| (name.to_owned(), of)).into();
        let query =
            Query::parse(text, &Names { custom: &custom, archetype: None }).unwrap_or_else(|error| panic!("{error}"));
        // The first condition is the implicit one on the division.
        let Some(Filter::All(filters)) = query.filter else { panic!("{text}") };
        clause(&filters[1], true, &IndexFields::default()).query()
    }

    #[test]
    fn conditions_as_queries() {
        let exists = |field: &str| json!({"exists": {"field": field}});
        let without = |query: Value| json!({"bool": {"must_not": [query]}});
        let until = |field: &str, end: Value| json!({"range": {field: {"lte": end}}});
        for (text, expected) in [
            ("WorkflowId = 'a'", json!({"terms": {"WorkflowId": ["a"]}})),
            ("WorkflowId = 'a' OR WorkflowId = 'b'", json!({"terms": {"WorkflowId": ["a", "b"]}})),
            ("WorkflowId > 'a'", json!({"range": {"WorkflowId": {"gt": "a"}}})),
            ("ExecutionStatus > 6", json!({"terms": {"ExecutionStatus": ["TimedOut", "Paused"]}})),
            ("Size = 2.5", json!({"match_none": {}})),
            ("Size > 2.5", json!({"range": {"Size": {"gte": 3}}})),
            ("StartTime <= '2024-01-02T03:04:05.5Z'", until("StartTime", "2024-01-02T03:04:05.500000000Z".into())),
            ("StartTime > '1960-01-02T03:04:05Z'", exists("StartTime")),
            ("StartTime < '1960-01-02T03:04:05Z'", json!({"match_none": {}})),
            ("Due < '1969-12-31T23:59:59Z'", until("Due~Before1970", (-1_000_000_001_i64).into())),
            ("CloseTime IS NULL", without(exists("CloseTime"))),
            ("Note = 'Big-Red'", json!({"match_phrase": {"Note~Words": {"query": "big red"}}})),
            (
                "NOT ParentWorkflowId = 'a'",
                json!({"bool": {"filter": [
                    exists("ParentWorkflowId"), without(json!({"terms": {"ParentWorkflowId": ["a"]}})),
                ]}}),
            ),
        ] {
            assert_eq!(asked(text), expected, "{text}");
        }
    }
}
