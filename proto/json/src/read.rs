//! Converts JSON to the protobuf wire format in one pass.

use std::fmt;

use prost::encoding::{WireType, encode_key, encode_varint};
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Unexpected, Visitor,
    value::StrDeserializer,
};
use serde_json::value::RawValue;

use crate::{
    payloads,
    scalars::{self, InputValue},
    schema::{Cardinality, Field, FieldKind, JsonForm, MessageId, MessageType, Schema},
};

/// Maximum message nesting depth. The services reject depths over 100, but with the wrong status.
const NESTING_MAX: usize = 90;

/// Extensions that the reader accepts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leniency {
    /// Payloads as plain values.
    pub shorthand: bool,
    /// Ignore unknown fields, which a newer writer may have added.
    pub unknown_fields: bool,
}

/// Reads a message. Empty input is an empty message. Text after the JSON value is ignored.
///
/// # Errors
///
/// The input is not valid JSON, or does not match the message type.
pub fn read(schema: &Schema, message: MessageId, takes: Leniency, json: &[u8]) -> Result<Vec<u8>, serde_json::Error> {
    let mut out = Vec::with_capacity(json.len());
    if !json.trim_ascii().is_empty() {
        let mut json = serde_json::Deserializer::from_slice(json);
        let place = JsonLocation { schema, takes, depth: 0 };
        MessageContent { place, message: schema.message(message), out: &mut out }.deserialize(&mut json)?;
    }
    Ok(out)
}

#[derive(Clone, Copy)]
struct JsonLocation<'s> {
    schema: &'s Schema,
    takes: Leniency,
    depth: usize,
}

impl JsonLocation<'_> {
    fn deeper<E: serde::de::Error>(self, levels: usize) -> Result<Self, E> {
        let depth = self.depth + levels;
        if depth > NESTING_MAX {
            return Err(E::custom(format_args!("messages are nested more than {NESTING_MAX} deep")));
        }
        Ok(Self { depth, ..self })
    }
}

/// The content of a message, without its length.
struct MessageContent<'s, 'o> {
    place: JsonLocation<'s>,
    message: &'s MessageType,
    out: &'o mut Vec<u8>,
}

impl<'de> DeserializeSeed<'de> for MessageContent<'_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        match self.message.form {
            JsonForm::Payload if self.place.takes.shorthand => {
                let value = <&RawValue>::deserialize(json)?;
                payloads::expand(value.get(), self.out).map_err(D::Error::custom)
            }
            JsonForm::Wrapper => {
                let Some(field) = self.message.fields.first() else { return Ok(()) };
                FieldValue { place: self.place, field, out: self.out }.deserialize(json)
            }
            JsonForm::Any => Err(D::Error::custom("google.protobuf.Any is not supported here")),
            _ => json.deserialize_any(self),
        }
    }
}

impl<'de> Visitor<'de> for MessageContent<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.message.form {
            JsonForm::Timestamp => f.write_str("a time such as \"2026-12-22T21:30:58Z\""),
            JsonForm::Duration => f.write_str("a duration such as \"90s\""),
            JsonForm::FieldMask => f.write_str("a string of comma-separated field names"),
            JsonForm::Payloads if self.place.takes.shorthand => f.write_str("a list of values"),
            _ => write!(f, "an object ({})", self.message.name),
        }
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<(), E> {
        let written = scalars::put_special(self.message.form, text, self.out);
        written.ok_or_else(|| E::invalid_value(Unexpected::Str(text), &self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        let (JsonForm::Payloads, true, Some(field)) =
            (self.message.form, self.place.takes.shorthand, self.message.fields.first())
        else {
            return Err(A::Error::invalid_type(Unexpected::Seq, &self));
        };
        while list.next_element_seed(FieldValue { place: self.place, field, out: self.out })?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<(), A::Error> {
        if matches!(self.message.form, JsonForm::Timestamp | JsonForm::Duration | JsonForm::FieldMask) {
            return Err(A::Error::invalid_type(Unexpected::Map, &self));
        }
        let mut seen: Vec<&Field> = Vec::new();
        while let Some(field) = object.next_key_seed(FieldResolver(self.message, self.place.takes))? {
            let Some(field) = field else {
                object.next_value::<IgnoredAny>()?;
                continue;
            };
            if seen.iter().any(|other| other.number == field.number) {
                return Err(A::Error::custom(format_args!("duplicate field {:?}", field.json_name)));
            }
            let before = self.out.len();
            object.next_value_seed(Values { place: self.place, field, out: self.out })?;
            // A null value counts as unset.
            if self.out.len() == before && field.repeats == Cardinality::Once {
                continue;
            }
            if let Some(other) = seen.iter().find(|other| field.choice.is_some() && other.choice == field.choice) {
                let (field, other) = (&field.json_name, &other.json_name);
                return Err(A::Error::custom(format_args!("{field:?} and {other:?} exclude each other")));
            }
            seen.push(field);
        }
        Ok(())
    }
}

/// Resolves a field name; `None` for an ignored field.
struct FieldResolver<'s>(&'s MessageType, Leniency);

impl<'de, 's> DeserializeSeed<'de> for FieldResolver<'s> {
    type Value = Option<&'s Field>;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Self::Value, D::Error> {
        json.deserialize_str(self)
    }
}

impl<'s> Visitor<'_> for FieldResolver<'s> {
    type Value = Option<&'s Field>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a field of {}", self.0.name)
    }

    fn visit_str<E: serde::de::Error>(self, name: &str) -> Result<Self::Value, E> {
        let Self(message, takes) = self;
        match message.field(name) {
            None if !takes.unknown_fields => Err(E::custom(format_args!("unknown field {name:?} of {}", message.name))),
            field => Ok(field),
        }
    }
}

/// A field's whole JSON value: a single value, a list or a map.
struct Values<'s, 'o> {
    place: JsonLocation<'s>,
    field: &'s Field,
    out: &'o mut Vec<u8>,
}

impl<'de> DeserializeSeed<'de> for Values<'_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        json.deserialize_option(self)
    }
}

impl<'de> Visitor<'de> for Values<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.field.repeats {
            Cardinality::List => write!(f, "a list for {:?}", self.field.json_name),
            Cardinality::Map => write!(f, "an object for {:?}", self.field.json_name),
            Cardinality::Once => write!(f, "a value for {:?}", self.field.json_name),
        }
    }

    fn visit_none<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_some<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        match self.field.repeats {
            Cardinality::Once => FieldValue { place: self.place, field: self.field, out: self.out }.deserialize(json),
            Cardinality::List => json.deserialize_seq(self),
            Cardinality::Map => json.deserialize_map(self),
        }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while list.next_element_seed(FieldValue { place: self.place, field: self.field, out: self.out })?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<(), A::Error> {
        let FieldKind::Message(entry) = self.field.kind else { return Ok(()) };
        let [key, value] = self.place.schema.message(entry).fields.as_slice() else { return Ok(()) };
        let place = self.place.deeper(1)?;
        while let Some(name) = object.next_key::<String>()? {
            let start = open(self.field.number, self.out);
            FieldValue { place, field: key, out: self.out }.deserialize(StrDeserializer::new(&name))?;
            object.next_value_seed(FieldValue { place, field: value, out: self.out })?;
            close(start, self.out);
        }
        Ok(())
    }
}

/// One value of a field.
struct FieldValue<'s, 'o> {
    place: JsonLocation<'s>,
    field: &'s Field,
    out: &'o mut Vec<u8>,
}

impl<'de> DeserializeSeed<'de> for FieldValue<'_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        let FieldKind::Message(message) = self.field.kind else { return json.deserialize_any(self) };
        let place = self.place.deeper(1)?;
        let start = open(self.field.number, self.out);
        MessageContent { place, message: place.schema.message(message), out: self.out }.deserialize(json)?;
        close(start, self.out);
        Ok(())
    }
}

impl FieldValue<'_, '_> {
    fn put<E: serde::de::Error>(self, given: InputValue<'_>, shown: Unexpected<'_>) -> Result<(), E> {
        let written = scalars::put(self.place.schema, self.field.kind, self.field.number, given, self.out);
        written.ok_or_else(|| E::invalid_value(shown, &self))
    }
}

impl Visitor<'_> for FieldValue<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.field.kind {
            FieldKind::Bool => "true or false",
            FieldKind::Text => "a string",
            FieldKind::Bytes => "bytes in base64",
            FieldKind::Float | FieldKind::Double => "a number",
            FieldKind::Enum(id) => return write!(f, "a value of {}", self.place.schema.enumeration(id).name),
            _ => "an integer in range",
        };
        write!(f, "{kind} for {:?}", self.field.json_name)
    }

    fn visit_bool<E: serde::de::Error>(self, value: bool) -> Result<(), E> {
        self.put(InputValue::Bool(value), Unexpected::Bool(value))
    }

    fn visit_i64<E: serde::de::Error>(self, value: i64) -> Result<(), E> {
        self.put(InputValue::Integer(value.into()), Unexpected::Signed(value))
    }

    fn visit_u64<E: serde::de::Error>(self, value: u64) -> Result<(), E> {
        self.put(InputValue::Integer(value.into()), Unexpected::Unsigned(value))
    }

    fn visit_f64<E: serde::de::Error>(self, value: f64) -> Result<(), E> {
        self.put(InputValue::Number(value), Unexpected::Float(value))
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<(), E> {
        self.put(InputValue::Text(text), Unexpected::Str(text))
    }
}

/// Begins a nested message. [`close`] inserts its length prefix.
fn open(number: u32, out: &mut Vec<u8>) -> usize {
    encode_key(number, WireType::LengthDelimited, out);
    out.len()
}

fn close(start: usize, out: &mut Vec<u8>) {
    let mut length = Vec::with_capacity(5);
    encode_varint((out.len() - start) as u64, &mut length);
    out.splice(start..start, length);
}
