//! Search attribute values as visibility records store them: JSON payloads with the type in their metadata.

use perdure_api::common::Payload;

use crate::Kind;

/// A value.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A keyword.
    Keyword(String),
    /// An integer, or a datetime in nanoseconds.
    Int(i64),
    /// A floating-point number.
    Double(f64),
    /// True or false.
    Bool(bool),
    /// A keyword list.
    Keywords(Vec<String>),
    /// Full-text content.
    Text(String),
}

/// Decodes a payload's type and value. Returns `None` if it has no searchable value. Values were validated against
/// their type on input; a list counts as a scalar only if it has exactly one element.
pub fn decode(payload: &Payload) -> Option<(Kind, Value)> {
    let kind = Kind::from_name(payload.metadata.get("type")?)?;
    let json: serde_json::Value = serde_json::from_slice(&payload.data).ok()?;
    let json = match (kind, json) {
        (Kind::KeywordList, json) => json,
        (_, serde_json::Value::Array(mut list)) if list.len() == 1 => list.pop()?,
        (_, json) => json,
    };
    let value = match kind {
        Kind::Bool => Value::Bool(json.as_bool()?),
        Kind::Datetime => Value::Int(crate::literal::instant(json.as_str()?)?),
        Kind::Double => Value::Double(json.as_f64()?),
        Kind::Int => Value::Int(json.as_i64()?),
        Kind::Keyword => Value::Keyword(json.as_str()?.to_owned()),
        Kind::KeywordList => Value::Keywords(match json {
            serde_json::Value::String(one) => vec![one],
            list => list.as_array()?.iter().filter_map(|keyword| keyword.as_str().map(str::to_owned)).collect(),
        }),
        Kind::Text => Value::Text(json.as_str()?.to_owned()),
    };
    (value != Value::Keywords(Vec::new())).then_some((kind, value))
}
