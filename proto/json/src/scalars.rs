//! Converts scalar values from JSON or text to the protobuf wire format.

use base64::{Engine, alphabet, engine};
use prost::{
    Message,
    encoding::{WireType, encode_key, encode_varint},
};
use prost_types::{Duration, FieldMask, Timestamp};

use crate::schema::{EnumType, FieldKind, JsonForm, Schema};

/// Decodes either base64 alphabet, with or without padding.
const LENIENT: engine::GeneralPurposeConfig =
    engine::GeneralPurposeConfig::new().with_decode_padding_mode(engine::DecodePaddingMode::Indifferent);
const STANDARD: engine::GeneralPurpose = engine::GeneralPurpose::new(&alphabet::STANDARD, LENIENT);
const URL_SAFE: engine::GeneralPurpose = engine::GeneralPurpose::new(&alphabet::URL_SAFE, LENIENT);

/// An input value, before conversion to the field's type.
#[derive(Clone, Copy, Debug)]
pub enum InputValue<'a> {
    /// True or false.
    Bool(bool),
    /// A whole number.
    Integer(i128),
    /// Any number.
    Number(f64),
    /// A string.
    Text(&'a str),
}

/// Decodes base64.
pub(crate) fn bytes(text: &str) -> Option<Vec<u8>> {
    let alphabet = if text.contains(['-', '_']) { &URL_SAFE } else { &STANDARD };
    alphabet.decode(text).ok()
}

/// Encodes base64.
pub(crate) fn base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Writes a field. Returns `None` if the value does not fit the field's type.
pub fn put(schema: &Schema, kind: FieldKind, number: u32, given: InputValue<'_>, out: &mut Vec<u8>) -> Option<()> {
    let varint = |value: u64, out: &mut Vec<u8>| {
        encode_key(number, WireType::Varint, out);
        encode_varint(value, out);
    };
    let fixed32 = |value: [u8; 4], out: &mut Vec<u8>| {
        encode_key(number, WireType::ThirtyTwoBit, out);
        out.extend_from_slice(&value);
    };
    let fixed64 = |value: [u8; 8], out: &mut Vec<u8>| {
        encode_key(number, WireType::SixtyFourBit, out);
        out.extend_from_slice(&value);
    };
    match kind {
        FieldKind::Bool => {
            let InputValue::Bool(value) = given else { return None };
            varint(value.into(), out);
        }
        FieldKind::Int32 => varint(i64::from(i32::try_from(integer(given)?).ok()?).cast_unsigned(), out),
        FieldKind::Int64 => varint(i64::try_from(integer(given)?).ok()?.cast_unsigned(), out),
        FieldKind::Uint32 => varint(u32::try_from(integer(given)?).ok()?.into(), out),
        FieldKind::Uint64 => varint(u64::try_from(integer(given)?).ok()?, out),
        FieldKind::Sint32 => varint(zigzag(i32::try_from(integer(given)?).ok()?.into()), out),
        FieldKind::Sint64 => varint(zigzag(i64::try_from(integer(given)?).ok()?), out),
        FieldKind::Fixed32 => fixed32(u32::try_from(integer(given)?).ok()?.to_le_bytes(), out),
        FieldKind::Fixed64 => fixed64(u64::try_from(integer(given)?).ok()?.to_le_bytes(), out),
        FieldKind::Sfixed32 => fixed32(i32::try_from(integer(given)?).ok()?.to_le_bytes(), out),
        FieldKind::Sfixed64 => fixed64(i64::try_from(integer(given)?).ok()?.to_le_bytes(), out),
        FieldKind::Float => fixed32((float(given)? as f32).to_le_bytes(), out),
        FieldKind::Double => fixed64(float(given)?.to_le_bytes(), out),
        FieldKind::Enum(id) => varint(i64::from(enumeration(schema.enumeration(id), given)?).cast_unsigned(), out),
        FieldKind::Text => {
            let InputValue::Text(text) = given else { return None };
            put_bytes(number, text.as_bytes(), out);
        }
        FieldKind::Bytes => {
            let InputValue::Text(text) = given else { return None };
            put_bytes(number, &bytes(text)?, out);
        }
        FieldKind::Message(_) => return None,
    }
    Some(())
}

/// Writes a length-delimited field: a string, bytes or an encoded message.
pub fn put_bytes(number: u32, bytes: &[u8], out: &mut Vec<u8>) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

/// Encodes a well-known type that JSON represents as a string. Returns `None` for invalid text or any other type.
pub fn put_special(form: JsonForm, text: &str, out: &mut Vec<u8>) -> Option<()> {
    let bytes = match form {
        JsonForm::Timestamp => text.parse::<Timestamp>().ok()?.encode_to_vec(),
        JsonForm::Duration => text.parse::<Duration>().ok()?.encode_to_vec(),
        JsonForm::FieldMask => {
            let paths = text.split(',').filter(|path| !path.is_empty()).map(snake_case).collect();
            FieldMask { paths }.encode_to_vec()
        }
        JsonForm::Fields | JsonForm::Wrapper | JsonForm::Any | JsonForm::Payload | JsonForm::Payloads => return None,
    };
    out.extend_from_slice(&bytes);
    Some(())
}

fn integer(given: InputValue<'_>) -> Option<i128> {
    match given {
        InputValue::Integer(value) => Some(value),
        // `1e3` is an integer too. Larger values than this are out of range.
        InputValue::Number(value) if value.fract() == 0.0 && value.abs() <= 1e19 => Some(value as i128),
        InputValue::Text(text) => text.parse().ok(),
        InputValue::Number(_) | InputValue::Bool(_) => None,
    }
}

fn float(given: InputValue<'_>) -> Option<f64> {
    match given {
        InputValue::Integer(value) => Some(value as f64),
        InputValue::Number(value) => Some(value),
        InputValue::Text("NaN") => Some(f64::NAN),
        InputValue::Text("Infinity") => Some(f64::INFINITY),
        InputValue::Text("-Infinity") => Some(f64::NEG_INFINITY),
        InputValue::Text(text) => text.parse().ok().filter(|value: &f64| value.is_finite()),
        InputValue::Bool(_) => None,
    }
}

fn enumeration(described: &EnumType, given: InputValue<'_>) -> Option<i32> {
    let InputValue::Text(text) = given else { return i32::try_from(integer(given)?).ok() };
    let named = |(number, name): &(i32, Box<str>)| is_called(&described.name, name, text).then_some(*number);
    described.values.iter().find_map(named)
}

/// True if `text` names the enum value, either in full or without the enum's name, as in Temporal's older JSON:
/// `AllowDuplicate` for `WORKFLOW_ID_REUSE_POLICY_ALLOW_DUPLICATE`.
fn is_called(enumeration: &str, value: &str, text: &str) -> bool {
    let letters = |text: &str| -> Vec<u8> {
        text.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase()).collect()
    };
    value == text || letters(value) == [letters(enumeration), letters(text)].concat()
}

fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

/// Converts a JSON field name to the protobuf name: `searchAttributes` to `search_attributes`.
fn snake_case(name: &str) -> String {
    let mut snake = String::with_capacity(name.len() + 4);
    for letter in name.chars() {
        if letter.is_ascii_uppercase() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}
