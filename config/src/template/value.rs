//! Template values and functions.

use std::fmt;

use super::Environment;
use crate::keys::nearest;

/// A value.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum TemplateValue {
    Nil,
    Bool(bool),
    Int(i64),
    Text(String),
    List(Vec<TemplateValue>),
}

/// The supported functions. `and` and `or` are evaluated elsewhere, because they short-circuit.
pub(super) const FUNCTIONS: &[&str] = &[
    "and",
    "coalesce",
    "default",
    "empty",
    "env",
    "eq",
    "fail",
    "join",
    "lower",
    "ne",
    "not",
    "or",
    "print",
    "quote",
    "replace",
    "split",
    "splitList",
    "squote",
    "ternary",
    "trim",
    "upper",
];

impl TemplateValue {
    /// Whether it counts as true.
    pub(super) fn holds(&self) -> bool {
        match self {
            Self::Nil => false,
            Self::Bool(value) => *value,
            Self::Int(value) => *value != 0,
            Self::Text(text) => !text.is_empty(),
            Self::List(items) => !items.is_empty(),
        }
    }

    fn text(&self, function: &str) -> Result<&str, String> {
        match self {
            Self::Text(text) => Ok(text),
            Self::Nil | Self::Bool(_) | Self::Int(_) | Self::List(_) => {
                Err(format!("{function} takes text, not {self}"))
            }
        }
    }
}

impl fmt::Display for TemplateValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nil => f.write_str("<no value>"),
            Self::Bool(value) => value.fmt(f),
            Self::Int(value) => value.fmt(f),
            Self::Text(text) => f.write_str(text),
            Self::List(items) => {
                let items: Vec<String> = items.iter().map(Self::to_string).collect();
                write!(f, "[{}]", items.join(" "))
            }
        }
    }
}

/// Calls a function; the error says what is wrong with the call.
pub(super) fn call(
    function: &str,
    arguments: &[TemplateValue],
    environment: Environment<'_>,
) -> Result<TemplateValue, String> {
    let text = |value: &TemplateValue| value.text(function).map(str::to_owned);
    let map =
        |value: &TemplateValue, change: fn(&str) -> String| text(value).map(|text| TemplateValue::Text(change(&text)));
    Ok(match (function, arguments) {
        ("env", [name]) => TemplateValue::Text(environment(name.text(function)?).unwrap_or_default()),
        ("default", [default, value]) if !value.holds() => default.clone(),
        ("default", [_, value]) => value.clone(),
        ("default", [default]) => default.clone(),
        ("coalesce", values) => values.iter().find(|value| value.holds()).cloned().unwrap_or(TemplateValue::Nil),
        ("empty" | "not", [value]) => TemplateValue::Bool(!value.holds()),
        ("eq", [first, others @ ..]) if !others.is_empty() => TemplateValue::Bool(others.contains(first)),
        ("ne", [one, other]) => TemplateValue::Bool(one != other),
        ("ternary", [yes, no, condition]) => if condition.holds() { yes } else { no }.clone(),
        ("lower", [value]) => map(value, str::to_lowercase)?,
        ("upper", [value]) => map(value, str::to_uppercase)?,
        ("trim", [value]) => map(value, |text| text.trim().to_owned())?,
        ("quote", values) => joined(values, |value| serde_json::Value::from(value.to_string()).to_string()),
        ("squote", values) => joined(values, |value| format!("'{value}'")),
        ("replace", [from, to, value]) => {
            TemplateValue::Text(text(value)?.replace(from.text(function)?, to.text(function)?))
        }
        ("split" | "splitList", [separator, value]) => {
            let parts = value.text(function)?.split(separator.text(function)?);
            TemplateValue::List(parts.map(|part| TemplateValue::Text(part.to_owned())).collect())
        }
        ("join", [separator, TemplateValue::List(items)]) => {
            let items: Vec<String> = items.iter().map(TemplateValue::to_string).collect();
            TemplateValue::Text(items.join(separator.text(function)?))
        }
        ("join", [_, value]) => value.clone(),
        ("print", values) => TemplateValue::Text(printed(values)),
        ("fail", [reason]) => return Err(reason.to_string()),
        (known, given) if FUNCTIONS.contains(&known) => {
            return Err(format!("{known} does not take {} values", given.len()));
        }
        (unknown, _) => {
            let instead = match nearest(unknown, FUNCTIONS) {
                Some(name) => format!("did you mean {name}?"),
                None => format!("the functions here are {}", FUNCTIONS.join(", ")),
            };
            return Err(format!("there is no function {unknown}; {instead}"));
        }
    })
}

fn joined(values: &[TemplateValue], shown: fn(&TemplateValue) -> String) -> TemplateValue {
    let shown: Vec<String> = values.iter().filter(|value| **value != TemplateValue::Nil).map(shown).collect();
    TemplateValue::Text(shown.join(" "))
}

/// Concatenates values, with a space between two neighbours if neither is a string.
fn printed(values: &[TemplateValue]) -> String {
    let mut text = String::new();
    for (index, value) in values.iter().enumerate() {
        let is_text = |value: &TemplateValue| matches!(value, TemplateValue::Text(_));
        if index > 0 && !is_text(value) && !is_text(&values[index - 1]) {
            text.push(' ');
        }
        text.push_str(&value.to_string());
    }
    text
}
