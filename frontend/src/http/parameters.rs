//! Fields of a request that are given in its path or as query parameters.

use std::collections::BTreeMap;

use perdure_json::{
    scalars::{self, InputValue},
    schema::{Cardinality, Field, FieldKind, JsonForm, MessageId, Schema},
};

use super::routes::HttpRoute;

/// A field path and its values.
pub(super) struct Parameter<'a> {
    pub(super) path: &'a [&'a str],
    pub(super) values: &'a [&'a str],
}

/// Parses a query string, keeping its order; `None` if an escape is invalid.
fn parse(query: &str) -> Option<Vec<(String, String)>> {
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    let pair = |pair: &str| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        Some((unescape(name, true)?, unescape(value, true)?))
    };
    pairs.map(pair).collect()
}

/// Adds query parameters to a request. Fields from the path take precedence.
pub(super) fn put_query(schema: &Schema, route: &HttpRoute, query: &str, out: &mut Vec<u8>) -> Result<(), String> {
    let given = parse(query).ok_or_else(|| format!("invalid escape in {query:?}"))?;
    let mut together: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    given.iter().for_each(|(name, value)| together.entry(name).or_default().push(value));
    for (name, values) in &together {
        let path: Vec<&str> = name.split('.').collect();
        if !route.gives(schema, &path) {
            put(schema, route.input, &Parameter { path: &path, values }, out)?;
        }
    }
    Ok(())
}

/// Percent-decodes a text; `None` for an invalid escape or invalid UTF-8. In a query, `+` is a space.
pub(super) fn unescape(text: &str, query: bool) -> Option<String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b'%' => {
                let digit = |byte: Option<u8>| char::from(byte?).to_digit(16);
                let value = digit(rest.next())? * 16 + digit(rest.next())?;
                u8::try_from(value).ok()?
            }
            b'+' if query => b' ',
            byte => byte,
        });
    }
    String::from_utf8(bytes).ok()
}

/// Adds a field to an encoded request. Unknown fields are ignored.
///
/// `prost` merges repeated occurrences of a message, so a nested field is written as a message with only that field.
pub(super) fn put(
    schema: &Schema,
    message: MessageId,
    parameter: &Parameter<'_>,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let Some((name, rest)) = parameter.path.split_first() else { return Ok(()) };
    let Some(field) = schema.message(message).field(name) else { return Ok(()) };
    if rest.is_empty() {
        return values(schema, field, parameter.values, out);
    }
    let (FieldKind::Message(inner), Cardinality::Once) = (field.kind, field.repeats) else {
        return Err(format!("invalid path: {:?} is not a message", field.name));
    };
    let mut content = Vec::new();
    put(schema, inner, &Parameter { path: rest, values: parameter.values }, &mut content)?;
    if !content.is_empty() {
        scalars::put_bytes(field.number, &content, out);
    }
    Ok(())
}

fn values(schema: &Schema, field: &Field, values: &[&str], out: &mut Vec<u8>) -> Result<(), String> {
    if field.repeats == Cardinality::Map {
        return Err(format!("field {:?} is not taken as a parameter", field.name));
    }
    if field.repeats == Cardinality::Once && values.len() > 1 {
        return Err(format!("too many values for field {:?}: {}", field.name, values.join(", ")));
    }
    values.iter().try_for_each(|text| {
        let why = match value(schema, field, text, out) {
            Ok(()) => return Ok(()),
            Err(why) => why,
        };
        Err(format!("parsing field {:?}: {why}", field.name))
    })
}

fn value(schema: &Schema, field: &Field, text: &str, out: &mut Vec<u8>) -> Result<(), String> {
    let given = match field.kind {
        FieldKind::Message(message) => {
            let described = schema.message(message);
            if !matches!(described.form, JsonForm::Timestamp | JsonForm::Duration | JsonForm::FieldMask) {
                return Err(format!("unsupported message type: {:?}", described.name));
            }
            let mut content = Vec::new();
            scalars::put_special(described.form, text, &mut content).ok_or_else(|| invalid(text))?;
            scalars::put_bytes(field.number, &content, out);
            return Ok(());
        }
        // By full name or number, as in Temporal.
        FieldKind::Enum(id) => {
            let values = &schema.enumeration(id).values;
            let found = values.iter().find(|(number, name)| **name == *text || text.parse() == Ok(*number));
            InputValue::Integer(found.ok_or_else(|| invalid(text))?.0.into())
        }
        FieldKind::Bool => InputValue::Bool(match text {
            "1" | "t" | "T" | "true" | "TRUE" | "True" => true,
            "0" | "f" | "F" | "false" | "FALSE" | "False" => false,
            _ => return Err(invalid(text)),
        }),
        _ => InputValue::Text(text),
    };
    scalars::put(schema, field.kind, field.number, given, out).ok_or_else(|| invalid(text))
}

fn invalid(text: &str) -> String {
    format!("{text:?} is not a valid value")
}
