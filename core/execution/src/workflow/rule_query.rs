//! The query language of workflow rule predicates: field comparisons joined by `AND` and `OR`.

pub(super) use perdure_kernel::where_clause::Comparison as Operator;
use perdure_kernel::where_clause::{self, Expr, Operand};

/// Maximum query length in bytes. Longer queries match nothing.
const QUERY_SIZE_MAX: usize = 64 * 1024;

/// The part of [`Expr`] that rules support.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum RuleQuery {
    All(Vec<RuleQuery>),
    Any(Vec<RuleQuery>),
    Compare { field: String, operator: Operator, value: RuleValue },
    Between { field: String, from: RuleValue, to: RuleValue, not: bool },
}

/// What a field is compared with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RuleValue {
    Text(String),
    Number(i64),
}

/// The query is invalid, or uses something that rules do not support.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InvalidQuery;

impl RuleQuery {
    /// Parses a query.
    pub(super) fn parse(text: &str) -> Result<Self, InvalidQuery> {
        if text.len() > QUERY_SIZE_MAX {
            return Err(InvalidQuery);
        }
        Self::from_expr(where_clause::parse(text).map_err(|_| InvalidQuery)?)
    }

    fn from_expr(expr: Expr) -> Result<Self, InvalidQuery> {
        let each = |parts: Vec<Expr>| parts.into_iter().map(Self::from_expr).collect::<Result<Vec<_>, _>>();
        match expr {
            Expr::All(parts) => each(parts).map(Self::All),
            Expr::Any(parts) => each(parts).map(Self::Any),
            Expr::Compare { left: Operand::Column(field), comparison, right } => {
                Ok(Self::Compare { field, operator: comparison, value: value(right)? })
            }
            Expr::Between { left: Operand::Column(field), negated, from, to } => {
                Ok(Self::Between { field, from: value(from)?, to: value(to)?, not: negated })
            }
            Expr::Compare { .. } | Expr::Between { .. } | Expr::IsNull { .. } | Expr::Unsupported => Err(InvalidQuery),
        }
    }
}

fn value(operand: Operand) -> Result<RuleValue, InvalidQuery> {
    match operand {
        Operand::Text(text) => Ok(RuleValue::Text(text)),
        Operand::Number(digits) if !digits.starts_with('-') => {
            digits.parse().map(RuleValue::Number).map_err(|_| InvalidQuery)
        }
        Operand::Number(_) | Operand::Column(_) | Operand::Other => Err(InvalidQuery),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_valid_queries() {
        let compare = |field: &str, operator, value| RuleQuery::Compare { field: field.to_owned(), operator, value };
        let text = |text: &str| RuleValue::Text(text.to_owned());
        let a = compare("A", Operator::Equal, text("it's"));
        let b = compare("B", Operator::GreaterOrEqual, RuleValue::Number(10));
        let c = compare("C", Operator::NotStartsWith, text("x"));
        let both = |left: &RuleQuery, right: &RuleQuery| RuleQuery::All(vec![left.clone(), right.clone()]);
        let either = |left: &RuleQuery, right: &RuleQuery| RuleQuery::Any(vec![left.clone(), right.clone()]);
        for (query, expected) in [
            ("A = 'it''s'", a.clone()),
            (r#" (`A`="it\'s") "#, a.clone()),
            ("A = 'it''s' and B>=10", both(&a, &b)),
            ("A = 'it''s' OR B >= 10 AND C NOT starts_with 'x'", either(&a, &both(&b, &c))),
            ("(A = 'it''s' OR B >= 10) AND C not STARTS_WITH 'x'", both(&either(&a, &b), &c)),
            (
                "T NOT BETWEEN 1 AND 'b'",
                RuleQuery::Between { field: "T".to_owned(), from: RuleValue::Number(1), to: text("b"), not: true },
            ),
        ] {
            assert_eq!(RuleQuery::parse(query), Ok(expected), "{query}");
        }
    }

    #[test]
    fn a_long_chain_is_not_deep() {
        for word in [" and ", " or "] {
            let parts = QUERY_SIZE_MAX / (word.len() + "A=1".len());
            let query = RuleQuery::parse(&vec!["A=1"; parts].join(word));
            assert!(matches!(query, Ok(RuleQuery::All(all) | RuleQuery::Any(all)) if all.len() == parts));
        }
    }

    #[test]
    fn rejects_invalid_queries() {
        let deep = format!("{}A=1{}", "(".repeat(101), ")".repeat(101));
        for query in [
            "",
            "A",
            "A =",
            "= 1",
            "1 = 1",
            "A = B",
            "A = 1 B = 2",
            "A = 'x",
            "(A = 1",
            "A = 1)",
            "not A = 1",
            "A not = 1",
            "A is null",
            "A in (1)",
            "A = -1",
            "A = 1.5",
            "A = 99999999999999999999",
            "where A = 1",
            "select * from A",
            "A contains 'x'",
            "A between 1",
            "A = 1 and",
            "A % 2",
            "f(A) = 1",
            &deep,
            &"A".repeat(QUERY_SIZE_MAX + 1),
        ] {
            assert_eq!(RuleQuery::parse(query), Err(InvalidQuery), "{query}");
        }
    }
}
