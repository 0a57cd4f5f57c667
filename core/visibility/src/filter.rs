//! The typed query tree.

use crate::{Field, Kind, Names, QueryError, convert};

/// A parsed query.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    /// The condition that records must match; `None` matches all. It includes the default namespace division.
    pub filter: Option<Filter>,
    /// The grouping of a count. List queries ignore it.
    pub group_by: Option<GroupBy>,
}

/// One field of an `ORDER BY`. Records without a value come last in both directions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderBy {
    /// The field, of any type except `Text`.
    pub field: Field,
    /// Whether the greatest value comes first.
    pub descending: bool,
}

impl OrderBy {
    /// The error where `ORDER BY` is turned off, or the store cannot serve it.
    pub fn unsupported() -> QueryError {
        QueryError::unsupported("'ORDER BY' clause")
    }
}

/// A condition. As in SQL, a comparison with an absent value is unknown, and a record matches only if the filter is
/// true.
#[derive(Clone, Debug, PartialEq)]
pub enum Filter {
    /// A conjunction. Never empty.
    All(Vec<Self>),
    /// A disjunction. Never empty.
    Any(Vec<Self>),
    /// A negation.
    Not(Box<Self>),
    /// A comparison with a value of the field's type.
    Compare {
        /// The field, of any type except `KeywordList` and `Text`.
        field: Field,
        /// The operator.
        comparison: Comparison,
        /// The value to compare with.
        value: Scalar,
    },
    /// Whether the value is one of several.
    OneOf {
        /// The field, of any type except `KeywordList` and `Text`.
        field: Field,
        /// True for `NOT IN`.
        negated: bool,
        /// Values of the field's type. Never empty.
        values: Vec<Scalar>,
    },
    /// Whether the value lies in an inclusive range.
    Between {
        /// The field: a keyword, number or datetime.
        field: Field,
        /// True for `NOT BETWEEN`.
        negated: bool,
        /// The lower bound.
        low: Scalar,
        /// The upper bound.
        high: Scalar,
    },
    /// Whether a keyword starts with a prefix.
    StartsWith {
        /// The field: a keyword.
        field: Field,
        /// True for `NOT STARTS_WITH`.
        negated: bool,
        /// The prefix.
        prefix: String,
    },
    /// Whether a keyword list contains any of several keywords. An absent list counts as empty, so the result is never
    /// unknown.
    Holds {
        /// The field: a keyword list.
        field: Field,
        /// True if it must contain none of them.
        negated: bool,
        /// The keywords. Never empty.
        keywords: Vec<String>,
    },
    /// Whether a text contains any of several phrases (consecutive words). An absent text counts as empty, so the
    /// result is never unknown.
    Mentions {
        /// The field: a text.
        field: Field,
        /// True if it must contain none of them.
        negated: bool,
        /// The phrases, tokenized by [`crate::text::words`]. Never empty. An empty phrase matches nothing.
        phrases: Vec<Vec<String>>,
    },
    /// Whether there is no value.
    IsNull {
        /// Any field.
        field: Field,
        /// True for `IS NOT NULL`.
        negated: bool,
    },
}

impl Filter {
    /// The top-level conjuncts: the parts of an `AND`, or else the filter itself.
    pub fn demands(&self) -> &[Self] {
        if let Self::All(all) = self { all } else { std::slice::from_ref(self) }
    }

    /// The fields that the filter refers to, once per occurrence.
    pub fn fields(&self) -> Vec<&Field> {
        match self {
            Self::All(filters) | Self::Any(filters) => filters.iter().flat_map(Self::fields).collect(),
            Self::Not(filter) => filter.fields(),
            Self::Compare { field, .. }
            | Self::OneOf { field, .. }
            | Self::Between { field, .. }
            | Self::StartsWith { field, .. }
            | Self::Holds { field, .. }
            | Self::Mentions { field, .. }
            | Self::IsNull { field, .. } => vec![field],
        }
    }
}

/// A comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Comparison {
    /// `=`
    Equal,
    /// `!=`, `<>`
    NotEqual,
    /// `<`
    Less,
    /// `<=`
    LessOrEqual,
    /// `>`
    Greater,
    /// `>=`
    GreaterOrEqual,
}

impl Comparison {
    /// The SQL operator.
    pub const fn symbol(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::NotEqual => "!=",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
        }
    }
}

/// A value to compare with. Datetimes and durations are in nanoseconds; a status is its number in the API.
#[derive(Clone, Debug, PartialEq)]
pub enum Scalar {
    /// A keyword.
    Keyword(String),
    /// A whole number, for fields of any numeric type.
    Int(i64),
    /// A finite floating-point number, for fields of any numeric type.
    Double(f64),
    /// True or false.
    Bool(bool),
}

/// A field that a count can be grouped by.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupBy {
    /// The status.
    ExecutionStatus,
    /// A low-cardinality keyword: the namespace division, or an attribute reserved for this purpose.
    Keyword(String),
}

impl Query {
    /// Parses a query. Leading and trailing whitespace is ignored.
    pub fn parse(text: &str, names: &Names<'_>) -> Result<Self, QueryError> {
        let (query, order_by) = convert::query(text, names)?;
        if order_by.is_empty() { Ok(query) } else { Err(OrderBy::unsupported()) }
    }

    /// Like [`Self::parse`], for a query that may have an `ORDER BY`.
    ///
    /// # Errors
    ///
    /// The errors of [`Self::parse`], or an `ORDER BY` on a `Text` attribute.
    pub fn parse_ordered(text: &str, names: &Names<'_>) -> Result<(Self, Vec<OrderBy>), QueryError> {
        let (query, order_by) = convert::query(text, names)?;
        if order_by.iter().any(|by| by.field.kind() == Kind::Text) {
            return Err(QueryError::unsupported("unable to sort by search attribute type Text"));
        }
        Ok((query, order_by))
    }

    /// The namespace division that a top-level conjunct requires, if any. `Some(None)` means records without a
    /// division.
    pub fn division(&self) -> Option<Option<&str>> {
        let division = Field::division();
        let demand =
            |filter: &'_ Filter| matches!(filter, Filter::IsNull { field, negated: false } if *field == division);
        let conjuncts = self.filter.as_ref()?.demands();
        if conjuncts.iter().any(demand) {
            return Some(None);
        }
        conjuncts.iter().find_map(|filter| match filter {
            Filter::Compare { field, comparison: Comparison::Equal, value: Scalar::Keyword(value) }
                if *field == division =>
            {
                Some(Some(value.as_str()))
            }
            _ => None,
        })
    }
}
