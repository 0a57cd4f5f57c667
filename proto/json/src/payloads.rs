//! The payload shorthand: in JSON, a payload may be written as its plain value.
//!
//! The user's JSON is preserved: numbers keep all their digits, and objects keep their field order.

use std::collections::BTreeMap;

use perdure_proto::api::common::Payload;
use prost::Message;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::{scalars, text::compact};

const ENCODING: &str = "encoding";
const NULL: &str = "binary/null";
const PLAIN: &str = "json/plain";
const PROTOBUF: &str = "json/protobuf";

/// The metadata key for a protobuf payload's type, and the field that carries it in the shorthand.
const MESSAGE_TYPE: &str = "messageType";
const MESSAGE_TYPE_FIELD: &str = "_protoMessageType";

/// A payload written in full.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FullPayload {
    metadata: BTreeMap<String, String>,
    data: Option<String>,
}

/// An object whose values are left unparsed.
type RawObject<'a> = BTreeMap<String, &'a RawValue>;

/// Encodes a payload from JSON that is either a shorthand value or a payload in full.
pub(crate) fn expand(json: &str, out: &mut Vec<u8>) -> Result<(), String> {
    let payload = if json == "null" {
        payload([(ENCODING, NULL)], Vec::new())
    } else if let Some(full) = json.starts_with('{').then(|| in_full(json)).flatten() {
        full
    } else if json.starts_with('{') && json.contains(MESSAGE_TYPE_FIELD) {
        of_message(json)?
    } else {
        payload([(ENCODING, PLAIN)], json.as_bytes().to_vec())
    };
    out.extend_from_slice(&payload.encode_to_vec());
    Ok(())
}

/// Writes a payload's shorthand. Returns false if it has none and must be written in full.
pub(crate) fn shorten(payload: &Payload, out: &mut Vec<u8>) -> bool {
    let metadata = |key: &str| payload.metadata.get(key).map(|value| &**value);
    if !payload.external_payloads.is_empty() {
        return false;
    }
    match metadata(ENCODING).and_then(|encoding| std::str::from_utf8(encoding).ok()) {
        Some(NULL) => {
            let encoding = scalars::base64(NULL.as_bytes());
            out.extend_from_slice(format!(r#"{{"metadata":{{"encoding":"{encoding}"}}}}"#).as_bytes());
            true
        }
        Some(PLAIN) if payload.metadata.len() == 1 => {
            let Ok(value) = serde_json::from_slice::<&RawValue>(&payload.data) else { return false };
            compact(value.get(), out);
            true
        }
        Some(PROTOBUF) if payload.metadata.len() == 2 => {
            let Some(name) = metadata(MESSAGE_TYPE).and_then(|name| std::str::from_utf8(name).ok()) else {
                return false;
            };
            let (Ok(name), Ok(mut fields)) =
                (serde_json::value::to_raw_value(name), serde_json::from_slice::<RawObject<'_>>(&payload.data))
            else {
                return false;
            };
            fields.insert(MESSAGE_TYPE_FIELD.to_owned(), &name);
            serde_json::to_string(&fields).map(|text| compact(&text, out)).is_ok()
        }
        _ => false,
    }
}

fn payload<const N: usize>(metadata: [(&str, &str); N], data: Vec<u8>) -> Payload {
    let metadata = metadata.map(|(key, value)| (key.to_owned(), value.as_bytes().to_vec().into()));
    Payload { metadata: metadata.into(), data: data.into(), ..Payload::default() }
}

/// Parses a payload written in full. Returns `None` for an object that only resembles one, which is a user value.
fn in_full(json: &str) -> Option<Payload> {
    let full: FullPayload = serde_json::from_str(json).ok()?;
    let bytes = |(key, value): (String, String)| Some((key, scalars::bytes(&value)?.into()));
    let metadata: BTreeMap<_, _> = full.metadata.into_iter().map(bytes).collect::<Option<_>>()?;
    let data = match &full.data {
        Some(data) => scalars::bytes(data)?,
        None if *metadata.get(ENCODING)? == NULL => Vec::new(),
        None => return None,
    };
    metadata.contains_key(ENCODING).then(|| Payload { metadata, data: data.into(), ..Payload::default() })
}

/// Converts the JSON of a protobuf message with its type field. Without that field it is a plain JSON object.
fn of_message(json: &str) -> Result<Payload, String> {
    let mut fields: RawObject<'_> = serde_json::from_str(json).map_err(|error| error.to_string())?;
    let Some(name) = fields.remove(MESSAGE_TYPE_FIELD) else {
        return Ok(payload([(ENCODING, PLAIN)], json.as_bytes().to_vec()));
    };
    let name: String =
        serde_json::from_str(name.get()).map_err(|_| format!("{MESSAGE_TYPE_FIELD:?} is the name of a type"))?;
    let data = serde_json::to_vec(&fields).map_err(|error| error.to_string())?;
    Ok(payload([(ENCODING, PROTOBUF), (MESSAGE_TYPE, &name)], data))
}
