//! Tables of the API's types, which drive JSON reading and writing.

use std::collections::{HashMap, HashSet};

use perdure_proto::FILE_DESCRIPTOR_SET;
use prost::{DecodeError, Message as _, encoding::decode_key};
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto, field_descriptor_proto as described};

/// Packages whose types occur in requests, responses, error details and archives.
const PACKAGES: [&str; 3] = ["temporal.api.", "google.", "perdure.archive."];

/// The index of a message type in [`Schema`].
pub type MessageId = usize;

/// All message types and enums.
#[derive(Debug, Default)]
pub struct Schema {
    messages: Vec<MessageType>,
    enums: Vec<EnumType>,
    by_name: HashMap<String, MessageId>,
}

/// A message type.
#[derive(Debug)]
pub struct MessageType {
    /// Its full name.
    pub name: Box<str>,
    /// Its JSON representation.
    pub form: Form,
    /// Its fields.
    pub fields: Vec<Field>,
}

/// The JSON representation of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// An object of its fields.
    Fields,
    /// `"2026-12-22T21:30:58.188Z"`
    Timestamp,
    /// `"1.5s"`
    Duration,
    /// `"memo,searchAttributes"`
    FieldMask,
    /// The value of its one field.
    Wrapper,
    /// An object of its fields and `@type`.
    Any,
    /// A plain user value, if the shorthand is enabled.
    Payload,
    /// A list of plain user values, if the shorthand is enabled.
    Payloads,
}

/// A field of a message.
#[derive(Debug)]
pub struct Field {
    /// Its number.
    pub number: u32,
    /// Its name in the .proto file.
    pub name: Box<str>,
    /// Its name in JSON.
    pub json_name: Box<str>,
    /// Its type.
    pub kind: Kind,
    /// Its cardinality.
    pub repeats: Repeats,
    /// The index of its `oneof`, if any.
    pub choice: Option<i32>,
}

/// How many values a field has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repeats {
    /// One at most.
    Once,
    /// Any number.
    List,
    /// The field's type is a message of key and value.
    Map,
}

/// A field's type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `bool`
    Bool,
    /// `int32`
    Int32,
    /// `int64`
    Int64,
    /// `uint32`
    Uint32,
    /// `uint64`
    Uint64,
    /// `sint32`
    Sint32,
    /// `sint64`
    Sint64,
    /// `fixed32`
    Fixed32,
    /// `fixed64`
    Fixed64,
    /// `sfixed32`
    Sfixed32,
    /// `sfixed64`
    Sfixed64,
    /// `float`
    Float,
    /// `double`
    Double,
    /// `string`
    Text,
    /// `bytes`
    Bytes,
    /// An enum.
    Enum(usize),
    /// A message.
    Message(MessageId),
}

/// An enum: its name and its values.
#[derive(Debug)]
pub struct EnumType {
    /// Its unqualified name.
    pub name: Box<str>,
    /// Numbers and names.
    pub values: Vec<(i32, Box<str>)>,
}

impl Schema {
    /// Reads the built-in descriptors in two passes: first the names of all types, since types refer to each other,
    /// then their contents.
    ///
    /// # Errors
    ///
    /// The descriptors cannot be decoded.
    pub fn new() -> Result<Self, DecodeError> {
        let mut names = Names::default();
        each_type(|name, described| match described {
            Described::Message(message) => {
                if message.options.as_ref().is_some_and(|options| options.map_entry()) {
                    names.entries.insert(names.messages.len());
                }
                names.messages.insert(name, names.messages.len());
            }
            Described::Enum(_) => drop(names.enums.insert(name, names.enums.len())),
        })?;
        let mut schema = Self::default();
        each_type(|name, described| match described {
            Described::Message(described) => schema.messages.push(message(&name, described, &names)),
            Described::Enum(described) => schema.enums.push(enumeration(described)),
        })?;
        Ok(Self { by_name: names.messages, ..schema })
    }

    /// The message type of this full name.
    pub fn find(&self, name: &str) -> Option<MessageId> {
        self.by_name.get(name).copied()
    }

    /// The message type at this index.
    pub fn message(&self, id: MessageId) -> &MessageType {
        &self.messages[id]
    }

    /// Resolves a path of field names to field numbers. Stops at the first name that does not resolve.
    pub fn numbers(&self, mut message: MessageId, names: &[&str]) -> Vec<u32> {
        let mut numbers = Vec::with_capacity(names.len());
        for name in names {
            let Some(field) = self.message(message).field(name) else { break };
            numbers.push(field.number);
            let Kind::Message(inner) = field.kind else { break };
            message = inner;
        }
        numbers
    }

    /// The enum at this index.
    pub fn enumeration(&self, id: usize) -> &EnumType {
        &self.enums[id]
    }
}

impl MessageType {
    /// Finds a field by its JSON or protobuf name.
    pub fn field(&self, name: &str) -> Option<&Field> {
        self.fields.iter().find(|field| *field.json_name == *name || *field.name == *name)
    }

    /// The field of this number.
    pub fn numbered(&self, number: u32) -> Option<&Field> {
        self.fields.iter().find(|field| field.number == number)
    }
}

/// Type indices by full name.
#[derive(Default)]
struct Names {
    messages: HashMap<String, MessageId>,
    enums: HashMap<String, usize>,
    /// Messages that are the entries of maps.
    entries: HashSet<MessageId>,
}

enum Described<'a> {
    Message(&'a DescriptorProto),
    Enum(&'a EnumDescriptorProto),
}

/// Visits the types of [`PACKAGES`] with their full names, in a fixed order. Files are decoded one at a time, because
/// together they take megabytes.
fn each_type(mut each: impl FnMut(String, Described<'_>)) -> Result<(), DecodeError> {
    let mut rest = FILE_DESCRIPTOR_SET;
    while !rest.is_empty() {
        decode_key(&mut rest)?;
        let file = FileDescriptorProto::decode_length_delimited(&mut rest)?;
        let package = format!("{}.", file.package());
        if PACKAGES.iter().any(|wanted| package.starts_with(wanted)) {
            within(&package, &file.message_type, &file.enum_type, &mut each);
        }
    }
    Ok(())
}

/// Visits these types and their nested types.
fn within(
    prefix: &str,
    messages: &[DescriptorProto],
    enums: &[EnumDescriptorProto],
    each: &mut impl FnMut(String, Described<'_>),
) {
    for described in enums {
        each(format!("{prefix}{}", described.name()), Described::Enum(described));
    }
    for described in messages {
        let name = format!("{prefix}{}", described.name());
        let inner = format!("{name}.");
        each(name, Described::Message(described));
        within(&inner, &described.nested_type, &described.enum_type, each);
    }
}

fn message(name: &str, described: &DescriptorProto, names: &Names) -> MessageType {
    let fields = described.field.iter().filter_map(|field| {
        let kind = kind(field.r#type(), field.type_name().trim_start_matches('.'), names)?;
        let repeats = match (field.label(), kind) {
            (described::Label::Repeated, Kind::Message(id)) if names.entries.contains(&id) => Repeats::Map,
            (described::Label::Repeated, _) => Repeats::List,
            _ => Repeats::Once,
        };
        Some(Field {
            number: u32::try_from(field.number()).ok()?,
            name: field.name().into(),
            json_name: field.json_name().into(),
            kind,
            repeats,
            choice: field.oneof_index,
        })
    });
    MessageType { name: name.into(), form: form(name), fields: fields.collect() }
}

fn form(name: &str) -> Form {
    match name {
        "google.protobuf.Timestamp" => Form::Timestamp,
        "google.protobuf.Duration" => Form::Duration,
        "google.protobuf.FieldMask" => Form::FieldMask,
        "google.protobuf.Any" => Form::Any,
        "temporal.api.common.v1.Payload" => Form::Payload,
        "temporal.api.common.v1.Payloads" => Form::Payloads,
        "google.protobuf.BoolValue"
        | "google.protobuf.BytesValue"
        | "google.protobuf.DoubleValue"
        | "google.protobuf.FloatValue"
        | "google.protobuf.Int32Value"
        | "google.protobuf.Int64Value"
        | "google.protobuf.StringValue"
        | "google.protobuf.UInt32Value"
        | "google.protobuf.UInt64Value" => Form::Wrapper,
        _ => Form::Fields,
    }
}

/// Returns `None` for types outside [`PACKAGES`], which the API never refers to.
fn kind(kind: described::Type, type_name: &str, names: &Names) -> Option<Kind> {
    Some(match kind {
        described::Type::Bool => Kind::Bool,
        described::Type::Int32 => Kind::Int32,
        described::Type::Int64 => Kind::Int64,
        described::Type::Uint32 => Kind::Uint32,
        described::Type::Uint64 => Kind::Uint64,
        described::Type::Sint32 => Kind::Sint32,
        described::Type::Sint64 => Kind::Sint64,
        described::Type::Fixed32 => Kind::Fixed32,
        described::Type::Fixed64 => Kind::Fixed64,
        described::Type::Sfixed32 => Kind::Sfixed32,
        described::Type::Sfixed64 => Kind::Sfixed64,
        described::Type::Float => Kind::Float,
        described::Type::Double => Kind::Double,
        described::Type::String => Kind::Text,
        described::Type::Bytes => Kind::Bytes,
        described::Type::Enum => Kind::Enum(*names.enums.get(type_name)?),
        described::Type::Message | described::Type::Group => Kind::Message(*names.messages.get(type_name)?),
    })
}

fn enumeration(described: &EnumDescriptorProto) -> EnumType {
    let values = described.value.iter().map(|value| (value.number(), value.name().into()));
    EnumType { name: described.name().into(), values: values.collect() }
}
