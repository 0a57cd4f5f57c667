//! Converts scalar values from JSON or text to the protobuf wire format.

use base64::{Engine, alphabet, engine};
use prost::{
    Message,
    encoding::{WireType, encode_key, encode_varint},
};
use prost_types::{Duration, FieldMask, Timestamp};

use crate::schema::{EnumType, Form, Kind, Schema};

/// Decodes either base64 alphabet, with or without padding.
const LENIENT: engine::GeneralPurposeConfig =
    engine::GeneralPurposeConfig::new().with_decode_padding_mode(engine::DecodePaddingMode::Indifferent);
const STANDARD: engine::GeneralPurpose = engine::GeneralPurpose::new(&alphabet::STANDARD, LENIENT);
const URL_SAFE: engine::GeneralPurpose = engine::GeneralPurpose::new(&alphabet::URL_SAFE, LENIENT);

/// An input value, before conversion to the field's type.
#[derive(Clone, Copy, Debug)]
pub enum Given<'a> {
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
pub fn put(schema: &Schema, kind: Kind, number: u32, given: Given<'_>, out: &mut Vec<u8>) -> Option<()> {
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
        Kind::Bool => {
            let Given::Bool(value) = given else { return None };
            varint(value.into(), out);
        }
        Kind::Int32 => varint(i64::from(i32::try_from(integer(given)?).ok()?).cast_unsigned(), out),
        Kind::Int64 => varint(i64::try_from(integer(given)?).ok()?.cast_unsigned(), out),
        Kind::Uint32 => varint(u32::try_from(integer(given)?).ok()?.into(), out),
        Kind::Uint64 => varint(u64::try_from(integer(given)?).ok()?, out),
        Kind::Sint32 => varint(zigzag(i32::try_from(integer(given)?).ok()?.into()), out),
        Kind::Sint64 => varint(zigzag(i64::try_from(integer(given)?).ok()?), out),
        Kind::Fixed32 => fixed32(u32::try_from(integer(given)?).ok()?.to_le_bytes(), out),
        Kind::Fixed64 => fixed64(u64::try_from(integer(given)?).ok()?.to_le_bytes(), out),
        Kind::Sfixed32 => fixed32(i32::try_from(integer(given)?).ok()?.to_le_bytes(), out),
        Kind::Sfixed64 => fixed64(i64::try_from(integer(given)?).ok()?.to_le_bytes(), out),
        Kind::Float => fixed32((float(given)? as f32).to_le_bytes(), out),
        Kind::Double => fixed64(float(given)?.to_le_bytes(), out),
        Kind::Enum(id) => varint(i64::from(enumeration(schema.enumeration(id), given)?).cast_unsigned(), out),
        Kind::Text => {
            let Given::Text(text) = given else { return None };
            put_bytes(number, text.as_bytes(), out);
        }
        Kind::Bytes => {
            let Given::Text(text) = given else { return None };
            put_bytes(number, &bytes(text)?, out);
        }
        Kind::Message(_) => return None,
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
pub fn put_special(form: Form, text: &str, out: &mut Vec<u8>) -> Option<()> {
    let bytes = match form {
        Form::Timestamp => text.parse::<Timestamp>().ok()?.encode_to_vec(),
        Form::Duration => text.parse::<Duration>().ok()?.encode_to_vec(),
        Form::FieldMask => {
            let paths = text.split(',').filter(|path| !path.is_empty()).map(snake_case).collect();
            FieldMask { paths }.encode_to_vec()
        }
        Form::Fields | Form::Wrapper | Form::Any | Form::Payload | Form::Payloads => return None,
    };
    out.extend_from_slice(&bytes);
    Some(())
}

fn integer(given: Given<'_>) -> Option<i128> {
    match given {
        Given::Integer(value) => Some(value),
        // `1e3` is an integer too. Larger values than this are out of range.
        Given::Number(value) if value.fract() == 0.0 && value.abs() <= 1e19 => Some(value as i128),
        Given::Text(text) => text.parse().ok(),
        Given::Number(_) | Given::Bool(_) => None,
    }
}

fn float(given: Given<'_>) -> Option<f64> {
    match given {
        Given::Integer(value) => Some(value as f64),
        Given::Number(value) => Some(value),
        Given::Text("NaN") => Some(f64::NAN),
        Given::Text("Infinity") => Some(f64::INFINITY),
        Given::Text("-Infinity") => Some(f64::NEG_INFINITY),
        Given::Text(text) => text.parse().ok().filter(|value: &f64| value.is_finite()),
        Given::Bool(_) => None,
    }
}

fn enumeration(described: &EnumType, given: Given<'_>) -> Option<i32> {
    let Given::Text(text) = given else { return i32::try_from(integer(given)?).ok() };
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
