//! Archive queries: a conjunction of comparisons. Each archive provider defines its own field names.

use sqlparser::ast::{BinaryOperator, Expr, Value};

use crate::{Comparison, dialect, syntax};

/// A comparison as it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The field name.
    pub name: String,
    /// The operator.
    pub comparison: Comparison,
    /// The value to compare with.
    pub value: RawValue,
}

/// A value as it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RawValue {
    /// A quoted string.
    Text(String),
    /// A number.
    Number(String),
}

/// Parses a query into its comparisons, in order.
///
/// # Errors
///
/// The query is malformed, or contains anything other than comparisons joined by `AND`.
pub fn conditions(query: &str) -> Result<Vec<Condition>, String> {
    let parsed = syntax::parse(query.trim()).map_err(|error| error.to_string())?;
    let has_more = !parsed.group_by.is_empty() || !parsed.order_by.is_empty() || parsed.has_limit;
    let Some(mut rest) = parsed.condition.as_ref().filter(|_| !has_more) else { return Err(only_comparisons()) };
    // The parser nests chains to the left. They can be long, so walk them without recursion.
    let mut waiting = Vec::new();
    let mut found = Vec::new();
    loop {
        match rest {
            Expr::Nested(inner) => rest = inner,
            Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
                waiting.push(&**right);
                rest = left;
            }
            Expr::BinaryOp { left, op, right } => {
                found.push(condition(left, op, right)?);
                match waiting.pop() {
                    Some(next) => rest = next,
                    None => return Ok(found),
                }
            }
            _ => return Err(only_comparisons()),
        }
    }
}

fn only_comparisons() -> String {
    "only comparison and \"and\" expression is supported".to_owned()
}

fn condition(left: &Expr, op: &BinaryOperator, right: &Expr) -> Result<Condition, String> {
    let comparison = dialect::comparison(op).ok_or_else(only_comparisons)?;
    let Expr::Identifier(name) = left else { return Err(format!("invalid filter name: {left}")) };
    let value = match right {
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(text) | Value::DoubleQuotedString(text) => RawValue::Text(text.clone()),
            Value::Number(number, _) => RawValue::Number(number.clone()),
            other => return Err(format!("invalid value: {other}")),
        },
        other => return Err(format!("invalid value: {other}")),
    };
    Ok(Condition { name: name.value.clone(), comparison, value })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn comparisons_are_parsed() {
        let found = conditions("WorkflowId = 'a b' and (CloseTime >= 5 AND (RunId != \"r\"))").unwrap();
        let shown: Vec<_> = found.iter().map(|one| (one.name.as_str(), one.comparison.symbol(), &one.value)).collect();
        let text = |text: &str| RawValue::Text(text.to_owned());
        assert_eq!(
            shown,
            [
                ("WorkflowId", "=", &text("a b")),
                ("CloseTime", ">=", &RawValue::Number("5".to_owned())),
                ("RunId", "!=", &text("r"))
            ]
        );
    }

    #[test]
    fn other_syntax_is_rejected() {
        for (query, expected) in [
            ("a = 'b' or c = 'd'", "only comparison"),
            ("a is null", "only comparison"),
            ("a = 'b' order by a", "only comparison"),
            ("order by a", "only comparison"),
            ("a = b", "invalid value: b"),
            ("'a' = 'b'", "invalid filter name: 'a'"),
            ("a = ", "syntax error"),
        ] {
            let error = conditions(query).unwrap_err();
            assert!(error.contains(expected), "{query}: {error}");
        }
    }
}
