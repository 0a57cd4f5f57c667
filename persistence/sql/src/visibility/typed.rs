//! Rewrites the numbers in a filter to the stored type.
//!
//! The query language compares integers with floating-point numbers exactly. Databases would round one operand, and
//! encoded bytes compare only within one type. Each comparison is therefore rewritten to an equivalent one with a
//! number of the field's type.

use std::cmp::Ordering;

use perdure_visibility::{Comparison, Field, Filter, Kind, Query, Scalar};

/// Returns the query with its filter rewritten.
pub(crate) fn typed(query: &Query) -> Query {
    Query { filter: query.filter.as_ref().map(of_filter), group_by: query.group_by.clone() }
}

fn of_filter(filter: &Filter) -> Filter {
    let all = |filters: &[Filter]| filters.iter().map(of_filter).collect();
    match filter {
        Filter::All(filters) => Filter::All(all(filters)),
        Filter::Any(filters) => Filter::Any(all(filters)),
        Filter::Not(filter) => Filter::Not(Box::new(of_filter(filter))),
        Filter::Compare { field, comparison, value } => compare(field, *comparison, value),
        Filter::OneOf { field, negated, values } => {
            let values: Vec<Scalar> = values.iter().filter_map(|value| own(field, value).exact()).collect();
            match values.is_empty() {
                true => nothing(field, *negated),
                false => Filter::OneOf { field: field.clone(), negated: *negated, values },
            }
        }
        Filter::Between { field, negated, low, high } => match own(field, low).least().zip(own(field, high).greatest())
        {
            Some((low, high)) => Filter::Between { field: field.clone(), negated: *negated, low, high },
            None => nothing(field, *negated),
        },
        Filter::StartsWith { .. } | Filter::Holds { .. } | Filter::Mentions { .. } | Filter::IsNull { .. } => {
            filter.clone()
        }
    }
}

fn compare(field: &Field, comparison: Comparison, value: &Scalar) -> Filter {
    use Comparison::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
    let own = own(field, value);
    let (comparison, value) = match (comparison, &own) {
        (_, NumberPosition::As(value)) => (comparison, Some(value.clone())),
        (Less | LessOrEqual, NumberPosition::Between { .. }) => (LessOrEqual, own.greatest()),
        (Greater | GreaterOrEqual, NumberPosition::Between { .. }) => (GreaterOrEqual, own.least()),
        (Equal, NumberPosition::Between { .. }) => return nothing(field, false),
        (NotEqual, NumberPosition::Between { .. }) => return nothing(field, true),
    };
    match value {
        Some(value) => Filter::Compare { field: field.clone(), comparison, value },
        None => nothing(field, false),
    }
}

/// A filter that no value matches, or every value if `negated`. A missing value gives unknown, as in every comparison.
fn nothing(field: &Field, negated: bool) -> Filter {
    let (low, high) = match is_double(field) {
        true => (Scalar::Double(f64::MAX), Scalar::Double(f64::MIN)),
        false => (Scalar::Int(i64::MAX), Scalar::Int(i64::MIN)),
    };
    Filter::Between { field: field.clone(), negated, low, high }
}

/// A number's position among the values of a field's type.
enum NumberPosition {
    /// The number is exactly representable.
    As(Scalar),
    /// The number is not representable. These are its neighbours, if any.
    Between { below: Option<Scalar>, above: Option<Scalar> },
}

impl NumberPosition {
    fn exact(self) -> Option<Scalar> {
        match self {
            Self::As(value) => Some(value),
            Self::Between { .. } => None,
        }
    }

    /// The greatest representable value that is not above the number.
    fn greatest(&self) -> Option<Scalar> {
        match self {
            Self::As(value) => Some(value.clone()),
            Self::Between { below, above: _ } => below.clone(),
        }
    }

    /// The least representable value that is not below the number.
    fn least(&self) -> Option<Scalar> {
        match self {
            Self::As(value) => Some(value.clone()),
            Self::Between { below: _, above } => above.clone(),
        }
    }
}

fn is_double(field: &Field) -> bool {
    field.kind() == Kind::Double
}

fn own(field: &Field, value: &Scalar) -> NumberPosition {
    match value {
        Scalar::Int(int) if is_double(field) => {
            let near = *int as f64;
            match (near as i128).cmp(&i128::from(*int)) {
                Ordering::Equal => NumberPosition::As(Scalar::Double(near)),
                Ordering::Less => between_values(Some(near), Some(near.next_up()), Scalar::Double),
                Ordering::Greater => between_values(Some(near.next_down()), Some(near), Scalar::Double),
            }
        }
        Scalar::Double(double) if !is_double(field) => {
            let (below, above) = (double.floor() as i128, double.ceil() as i128);
            match i64::try_from(below) {
                Ok(int) if below == above => NumberPosition::As(Scalar::Int(int)),
                Ok(below) => between_values(Some(below), i64::try_from(above).ok(), Scalar::Int),
                // The number is out of range, so all values are below it or all are above it.
                Err(_) if below > 0 => between_values(Some(i64::MAX), None, Scalar::Int),
                Err(_) => between_values(None, Some(i64::MIN), Scalar::Int),
            }
        }
        Scalar::Keyword(_) | Scalar::Int(_) | Scalar::Double(_) | Scalar::Bool(_) => NumberPosition::As(value.clone()),
    }
}

fn between_values<T>(below: Option<T>, above: Option<T>, scalar: fn(T) -> Scalar) -> NumberPosition {
    NumberPosition::Between { below: below.map(scalar), above: above.map(scalar) }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use perdure_kernel::{ExecutionKey, Timestamp, VisibilityRecord};
    use perdure_proto::api::{
        common::{Payload, SearchAttributes},
        enums::WorkflowExecutionStatus,
    };
    use perdure_visibility::{Attribute, evaluate::matches};

    use super::*;

    fn record(kind: Kind, json: &str) -> VisibilityRecord {
        let metadata = [("type".to_owned(), kind.name().into())].into();
        let payload = Payload { metadata, data: json.to_owned().into(), ..Payload::default() };
        VisibilityRecord {
            key: ExecutionKey::workflow(&"namespace".into(), "id", "run"),
            type_name: String::new(),
            status: WorkflowExecutionStatus::Running,
            start_time: Timestamp::from_nanos(1),
            execution_time: Timestamp::from_nanos(1),
            task_queue: String::new(),
            closed: None,
            parent: None,
            root: None,
            memo: Arc::default(),
            search_attributes: Arc::new(SearchAttributes { indexed_fields: [("Held".to_owned(), payload)].into() }),
        }
    }

    /// Filters of every form over two values.
    fn filters(field: &Field, a: &Scalar, b: &Scalar) -> Vec<Filter> {
        use Comparison::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
        let compare = |comparison| Filter::Compare { field: field.clone(), comparison, value: a.clone() };
        let mut filters = [Equal, NotEqual, Less, LessOrEqual, Greater, GreaterOrEqual].map(compare).to_vec();
        for negated in [false, true] {
            let (low, high) = (a.clone(), b.clone());
            filters.push(Filter::Between { field: field.clone(), negated, low, high });
            filters.push(Filter::OneOf { field: field.clone(), negated, values: vec![a.clone(), b.clone()] });
        }
        let not = filters.iter().map(|filter| Filter::Not(Box::new(filter.clone()))).collect::<Vec<_>>();
        filters.into_iter().chain(not).collect()
    }

    fn is_typed(filter: &Filter) -> bool {
        let fits = |field: &Field, value: &Scalar| matches!(value, Scalar::Double(_)) == is_double(field);
        match filter {
            Filter::Not(filter) => is_typed(filter),
            Filter::Compare { field, value, .. } => fits(field, value),
            Filter::OneOf { field, values, .. } => values.iter().all(|value| fits(field, value)),
            Filter::Between { field, low, high, .. } => fits(field, low) && fits(field, high),
            _ => false,
        }
    }

    #[test]
    fn typed_filters_mean_the_same() {
        let ints = [i64::MIN, i64::MIN + 1, -(1 << 53) - 1, -2, -1, 0, 1, 2, (1 << 53) + 1, i64::MAX - 1, i64::MAX];
        let doubles = [-1e30, i64::MIN as f64, -1.5, -0.0, 0.0, 0.5, 1.0, 2.0, 9_007_199_254_740_994.0, 9.3e18, 1e30];
        let values: Vec<Scalar> = ints.map(Scalar::Int).into_iter().chain(doubles.map(Scalar::Double)).collect();
        let held = ints.map(|int| (Kind::Int, int.to_string())).into_iter();
        let held = held.chain(doubles.map(|double| (Kind::Double, format!("{double:?}"))));
        for (kind, json) in held {
            let field = Field::Attribute(Attribute { name: "Held".to_owned(), kind });
            let (record, none) = (record(kind, &json), record(Kind::Keyword, "\"none\""));
            for filter in values.iter().flat_map(|a| values.iter().flat_map(|b| filters(&field, a, b))) {
                let typed = of_filter(&filter);
                assert!(is_typed(&typed), "{typed:?}");
                assert_eq!(matches(&typed, &record), matches(&filter, &record), "{json}: {filter:?} as {typed:?}");
                assert_eq!(matches(&typed, &none), matches(&filter, &none), "absent: {filter:?} as {typed:?}");
            }
        }
    }
}
