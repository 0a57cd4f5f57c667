//! Search attributes, whose values archives hold as text.

use perdure_proto::api::{common::Payload, enums::IndexedValueType};
use perdure_visibility::Kind;
use serde_json::Value;

/// Formats a value as text; a string is used as is. `None` if there is no value.
pub(super) fn text(payload: &Payload) -> Option<String> {
    match serde_json::from_slice(&payload.data).ok()? {
        Value::Null => None,
        Value::String(text) => Some(text),
        other => Some(other.to_string()),
    }
}

/// Parses a value from text. Without a known type, it takes the first type that fits, as Temporal does.
pub(super) fn payload(text: &str, value_type: Option<IndexedValueType>) -> Payload {
    let kind = value_type.and_then(Kind::of);
    let json = || serde_json::from_str::<Value>(text).ok();
    let value = match kind {
        Some(Kind::Bool | Kind::Int | Kind::Double) => json(),
        None => json().filter(|value| !matches!(value, Value::Null | Value::String(_) | Value::Object(_))),
        Some(Kind::Datetime | Kind::Keyword | Kind::KeywordList | Kind::Text) => json().filter(Value::is_array),
    };
    let data = value.unwrap_or_else(|| text.into()).to_string();
    let mut metadata = std::collections::BTreeMap::from([("encoding".to_owned(), "json/plain".into())]);
    if let Some(kind) = kind {
        metadata.insert("type".to_owned(), kind.name().into());
    }
    Payload { metadata, data: data.into(), ..Payload::default() }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn values_round_trip() {
        for (json, value_type, expected) in [
            ("\"a\"", IndexedValueType::Keyword, "a"),
            ("\"5\"", IndexedValueType::Keyword, "5"),
            ("5", IndexedValueType::Int, "5"),
            ("1.5", IndexedValueType::Double, "1.5"),
            ("true", IndexedValueType::Bool, "true"),
            ("[\"a\",\"b\"]", IndexedValueType::KeywordList, "[\"a\",\"b\"]"),
            ("\"2026-12-22T21:30:58Z\"", IndexedValueType::Datetime, "2026-12-22T21:30:58Z"),
        ] {
            let written = text(&Payload { data: json.into(), ..Payload::default() }).unwrap();
            assert_eq!(written, expected);
            let back = payload(&written, Some(value_type));
            assert_eq!(back.data, json);
            assert_eq!(back.metadata["type"], Kind::of(value_type).unwrap().name());
        }
        assert_eq!(text(&Payload { data: "null".into(), ..Payload::default() }), None);
        for (written, json) in [("5", "5"), ("a", "\"a\""), ("null", "\"null\""), ("[1]", "[1]")] {
            assert_eq!(payload(written, None).data, json);
        }
    }
}
