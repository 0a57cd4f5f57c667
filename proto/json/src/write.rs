//! Converts the protobuf wire format to JSON in one pass.
//!
//! The input must come from `prost`, which writes each field once and a repeated field's values consecutively.

use perdure_proto::api::common::{Payload, Payloads};
use prost::{
    DecodeError, Message,
    bytes::Buf,
    encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field},
};
use prost_types::{Any, Duration, FieldMask, Timestamp};

use crate::{
    payloads::shorten,
    scalars::base64,
    schema::{Cardinality, Field, FieldKind, JsonForm, MessageId, Schema},
};

/// Maximum message nesting depth: what the services accept, plus the messages that they wrap around it.
const NESTING_MAX: usize = 200;

/// The ranges, in seconds, of timestamps and durations in protobuf JSON: the years 1 to 9999, and 10,000 years. Values
/// that clients sent beyond them are clamped, because a reader would otherwise reject the whole history.
const TIMES: (i64, i64) = (-62_135_596_800, 253_402_300_799);
const SPAN_MAX: i64 = 315_576_000_000;

/// The bytes are not a valid encoding of the message type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unreadable;

impl From<DecodeError> for Unreadable {
    fn from(_: DecodeError) -> Self {
        Self
    }
}

/// Writes messages of a [`Schema`] as JSON.
struct Writer<'s> {
    schema: &'s Schema,
    /// Whether payloads become plain values.
    shorthand: bool,
    depth: usize,
    out: Vec<u8>,
}

/// Writes a message as JSON.
///
/// # Errors
///
/// The bytes are not a valid encoding of the message type.
pub fn write(schema: &Schema, message: MessageId, shorthand: bool, bytes: &[u8]) -> Result<Vec<u8>, Unreadable> {
    let mut writer = Writer { schema, shorthand, depth: 0, out: Vec::with_capacity(bytes.len() * 2) };
    writer.message(message, bytes)?;
    Ok(writer.out)
}

impl Writer<'_> {
    fn message(&mut self, message: MessageId, bytes: &[u8]) -> Result<(), Unreadable> {
        let described = self.schema.message(message);
        match described.form {
            JsonForm::Timestamp => {
                let time = Timestamp::decode(bytes)?.normalized();
                self.text(&Timestamp { seconds: time.seconds.clamp(TIMES.0, TIMES.1), ..time }.to_string());
            }
            JsonForm::Duration => {
                let span = Duration::decode(bytes)?.normalized();
                self.text(&Duration { seconds: span.seconds.clamp(-SPAN_MAX, SPAN_MAX), ..span }.to_string());
            }
            JsonForm::FieldMask => {
                let paths = FieldMask::decode(bytes)?.paths;
                self.text(&paths.iter().map(|path| camel_case(path)).collect::<Vec<_>>().join(","));
            }
            JsonForm::Wrapper => self.wrapped(message, bytes)?,
            JsonForm::Any => self.any(&Any::decode(bytes)?)?,
            JsonForm::Payload if self.shorthand && shorten(&Payload::decode(bytes)?, &mut self.out) => {}
            JsonForm::Payloads if self.shorthand && self.list(&Payloads::decode(bytes)?) => {}
            JsonForm::Fields | JsonForm::Payload | JsonForm::Payloads => {
                self.out.push(b'{');
                self.fields(message, bytes)?;
                self.out.push(b'}');
            }
        }
        Ok(())
    }

    /// The fields of an object, without its braces.
    fn fields(&mut self, message: MessageId, mut bytes: &[u8]) -> Result<(), Unreadable> {
        self.depth += 1;
        if self.depth > NESTING_MAX {
            return Err(Unreadable);
        }
        let described = self.schema.message(message);
        while bytes.has_remaining() {
            let (number, wire) = decode_key(&mut bytes)?;
            let Some(field) = described.numbered(number) else {
                skip_field(wire, number, &mut bytes, DecodeContext::default())?;
                continue;
            };
            self.name(&field.json_name);
            match field.repeats {
                Cardinality::Once => self.value(field, wire, &mut bytes)?,
                Cardinality::List | Cardinality::Map => bytes = self.values(field, wire, bytes)?,
            }
        }
        self.depth -= 1;
        Ok(())
    }

    /// Writes all values of a repeated field whose first key was already read. Returns the remaining bytes.
    fn values<'b>(&mut self, field: &Field, mut wire: WireType, mut bytes: &'b [u8]) -> Result<&'b [u8], Unreadable> {
        let map = field.repeats == Cardinality::Map;
        self.out.push(if map { b'{' } else { b'[' });
        loop {
            let packed = wire == WireType::LengthDelimited
                && !matches!(field.kind, FieldKind::Text | FieldKind::Bytes | FieldKind::Message(_));
            if map {
                self.entry(field, delimited(&mut bytes)?)?;
            } else if packed {
                let mut values = delimited(&mut bytes)?;
                while values.has_remaining() {
                    self.comma();
                    self.value(field, unpacked(field.kind), &mut values)?;
                }
            } else {
                self.comma();
                self.value(field, wire, &mut bytes)?;
            }
            let mut next = bytes;
            if !next.has_remaining() {
                break;
            }
            let (number, of_next) = decode_key(&mut next)?;
            if number != field.number {
                break;
            }
            (wire, bytes) = (of_next, next);
        }
        self.out.push(if map { b'}' } else { b']' });
        Ok(bytes)
    }

    /// Writes a map entry. A missing key or value has its default.
    fn entry(&mut self, field: &Field, mut bytes: &[u8]) -> Result<(), Unreadable> {
        let FieldKind::Message(entry) = field.kind else { return Err(Unreadable) };
        let [key, value] = self.schema.message(entry).fields.as_slice() else { return Err(Unreadable) };
        let (mut name, mut content) = (String::new(), None);
        while bytes.has_remaining() {
            let (number, wire) = decode_key(&mut bytes)?;
            let start = bytes;
            skip_field(wire, number, &mut bytes, DecodeContext::default())?;
            let mut part = &start[..start.len() - bytes.len()];
            if number == value.number {
                content = Some((wire, part));
            } else if number == key.number {
                name = match key.kind {
                    FieldKind::Text => utf8(delimited(&mut part)?)?.to_owned(),
                    _ => decode_varint(&mut part)?.to_string(),
                };
            }
        }
        self.name(&name);
        match (content, value.kind) {
            (Some((wire, mut part)), _) => self.value(value, wire, &mut part),
            (None, FieldKind::Message(message)) => self.message(message, &[]),
            (None, FieldKind::Text | FieldKind::Bytes) => {
                self.text("");
                Ok(())
            }
            (None, FieldKind::Bool) => {
                self.out.extend_from_slice(b"false");
                Ok(())
            }
            (None, kind) => self.value(value, unpacked(kind), &mut [0; 8].as_slice()),
        }
    }

    /// One value of a field.
    fn value(&mut self, field: &Field, wire: WireType, bytes: &mut &[u8]) -> Result<(), Unreadable> {
        match (field.kind, wire) {
            (FieldKind::Message(message), WireType::LengthDelimited) => self.message(message, delimited(bytes)?)?,
            (FieldKind::Text, WireType::LengthDelimited) => {
                let text = utf8(delimited(bytes)?)?;
                self.text(text);
            }
            (FieldKind::Bytes, WireType::LengthDelimited) => {
                let text = base64(delimited(bytes)?);
                self.text(&text);
            }
            (kind, WireType::Varint) => self.varint(kind, decode_varint(bytes)?)?,
            (kind, WireType::ThirtyTwoBit) => {
                let bits = bytes.try_get_u32_le().map_err(|_| Unreadable)?;
                match kind {
                    FieldKind::Fixed32 => self.plain(bits),
                    FieldKind::Sfixed32 => self.plain(bits.cast_signed()),
                    FieldKind::Float => self.float(f32::from_bits(bits).into(), f32::from_bits(bits)),
                    _ => return Err(Unreadable),
                }
            }
            (kind, WireType::SixtyFourBit) => {
                let bits = bytes.try_get_u64_le().map_err(|_| Unreadable)?;
                match kind {
                    FieldKind::Fixed64 => self.text(&bits.to_string()),
                    FieldKind::Sfixed64 => self.text(&bits.cast_signed().to_string()),
                    FieldKind::Double => self.float(f64::from_bits(bits), f64::from_bits(bits)),
                    _ => return Err(Unreadable),
                }
            }
            _ => return Err(Unreadable),
        }
        Ok(())
    }

    fn varint(&mut self, kind: FieldKind, value: u64) -> Result<(), Unreadable> {
        let signed = value.cast_signed();
        let unzigzagged = (value >> 1).cast_signed() ^ -(value & 1).cast_signed();
        match kind {
            FieldKind::Bool => self.plain(value != 0),
            FieldKind::Int32 => self.plain(signed as i32),
            FieldKind::Uint32 => self.plain(value as u32),
            FieldKind::Sint32 => self.plain(unzigzagged as i32),
            // JSON numbers cannot represent every 64-bit integer, so these are strings.
            FieldKind::Int64 => self.text(&signed.to_string()),
            FieldKind::Uint64 => self.text(&value.to_string()),
            FieldKind::Sint64 => self.text(&unzigzagged.to_string()),
            FieldKind::Enum(id) => {
                let values = &self.schema.enumeration(id).values;
                match values.iter().find(|(number, _)| i64::from(*number) == signed) {
                    Some((_, name)) => self.text(name),
                    None => self.plain(signed),
                }
            }
            _ => return Err(Unreadable),
        }
        Ok(())
    }

    /// Writes a wrapper type as the value of its only field, which is absent if it has the default.
    fn wrapped(&mut self, message: MessageId, mut bytes: &[u8]) -> Result<(), Unreadable> {
        let [field] = self.schema.message(message).fields.as_slice() else { return Err(Unreadable) };
        if bytes.has_remaining() {
            let (_, wire) = decode_key(&mut bytes)?;
            return self.value(field, wire, &mut bytes);
        }
        match field.kind {
            FieldKind::Text | FieldKind::Bytes => self.text(""),
            FieldKind::Int64 | FieldKind::Uint64 => self.text("0"),
            FieldKind::Bool => self.plain(false),
            _ => self.plain(0),
        }
        Ok(())
    }

    /// Writes a `google.protobuf.Any`. A value of an unknown type is written as base64.
    fn any(&mut self, any: &Any) -> Result<(), Unreadable> {
        self.out.push(b'{');
        self.name("@type");
        self.text(&any.type_url);
        let name = any.type_url.rsplit('/').next().unwrap_or_default();
        match self.schema.find(name).map(|message| (message, self.schema.message(message).form)) {
            Some((message, JsonForm::Fields)) => self.fields(message, &any.value)?,
            Some((message, _)) => {
                self.name("value");
                self.message(message, &any.value)?;
            }
            None => {
                self.name("value");
                self.text(&base64(&any.value));
            }
        }
        self.out.push(b'}');
        Ok(())
    }

    /// Writes payloads as a list of shorthand values. Returns false if any payload has no shorthand.
    fn list(&mut self, payloads: &Payloads) -> bool {
        let start = self.out.len();
        self.out.push(b'[');
        for payload in &payloads.payloads {
            self.comma();
            if !shorten(payload, &mut self.out) {
                self.out.truncate(start);
                return false;
            }
        }
        self.out.push(b']');
        true
    }

    fn name(&mut self, name: &str) {
        self.comma();
        self.text(name);
        self.out.push(b':');
    }

    /// Separates a value from the one before it, if there is one.
    fn comma(&mut self) {
        if !matches!(self.out.last(), Some(b'{' | b'[')) {
            self.out.push(b',');
        }
    }

    fn text(&mut self, text: &str) {
        // Writing text into memory cannot fail.
        let _ = serde_json::to_writer(&mut self.out, text);
    }

    fn plain(&mut self, value: impl std::fmt::Display) {
        self.out.extend_from_slice(value.to_string().as_bytes());
    }

    fn float(&mut self, value: f64, shown: impl std::fmt::Display) {
        match value {
            value if value.is_nan() => self.text("NaN"),
            f64::INFINITY => self.text("Infinity"),
            f64::NEG_INFINITY => self.text("-Infinity"),
            _ => self.plain(shown),
        }
    }
}

/// The wire type of one unpacked value of this kind.
fn unpacked(kind: FieldKind) -> WireType {
    match kind {
        FieldKind::Fixed32 | FieldKind::Sfixed32 | FieldKind::Float => WireType::ThirtyTwoBit,
        FieldKind::Fixed64 | FieldKind::Sfixed64 | FieldKind::Double => WireType::SixtyFourBit,
        FieldKind::Text | FieldKind::Bytes | FieldKind::Message(_) => WireType::LengthDelimited,
        FieldKind::Bool
        | FieldKind::Int32
        | FieldKind::Int64
        | FieldKind::Uint32
        | FieldKind::Uint64
        | FieldKind::Sint32
        | FieldKind::Sint64
        | FieldKind::Enum(_) => WireType::Varint,
    }
}

/// Reads a length-delimited value.
fn delimited<'b>(bytes: &mut &'b [u8]) -> Result<&'b [u8], Unreadable> {
    let length = usize::try_from(decode_varint(bytes)?).map_err(|_| Unreadable)?;
    let (part, rest) = bytes.split_at_checked(length).ok_or(Unreadable)?;
    *bytes = rest;
    Ok(part)
}

fn utf8(bytes: &[u8]) -> Result<&str, Unreadable> {
    std::str::from_utf8(bytes).map_err(|_| Unreadable)
}

/// Converts a protobuf field name to the JSON name: `search_attributes` to `searchAttributes`.
fn camel_case(name: &str) -> String {
    let mut upper = false;
    let letter = |letter: char| {
        let shown = if upper { letter.to_ascii_uppercase() } else { letter };
        upper = letter == '_';
        (!upper).then_some(shown)
    };
    name.chars().filter_map(letter).collect()
}
