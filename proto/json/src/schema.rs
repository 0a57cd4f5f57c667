//! Tables of the API's types, which drive JSON reading and writing.

use std::collections::{HashMap, HashSet};

use perdure_proto::FILE_DESCRIPTOR_SET;
use prost::{DecodeError, Message as _, encoding::decode_key};
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto, field_descriptor_proto as described};

/// Packages whose types occur in requests, responses, error details and archives.
const PACKAGES: [&str; 4] = ["temporal.api.", "google.", "perdure.actor.", "perdure.archive."];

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
    pub form: JsonForm,
    /// Its fields.
    pub fields: Vec<Field>,
}

/// The JSON representation of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonForm {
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
    pub kind: FieldKind,
    /// Its cardinality.
    pub repeats: Cardinality,
    /// The index of its `oneof`, if any.
    pub choice: Option<i32>,
}

/// How many values a field has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cardinality {
    /// One at most.
    Once,
    /// Any number.
    List,
    /// The field's type is a message of key and value.
    Map,
}

/// A field's type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldKind {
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
    /// The process's schema, built on first use. `None` if the descriptors cannot be decoded.
    pub fn shared() -> Option<&'static Self> {
        static SHARED: std::sync::LazyLock<Option<Schema>> = std::sync::LazyLock::new(|| Schema::new().ok());
        SHARED.as_ref()
    }

    /// Reads the built-in descriptors in two passes: first the names of all types, since types refer to each other,
    /// then their contents.
    ///
    /// # Errors
    ///
    /// The descriptors cannot be decoded.
    pub fn new() -> Result<Self, DecodeError> {
        let mut names = TypeIndex::default();
        each_type(|name, described| match described {
            Descriptor::Message(message) => {
                if message.options.as_ref().is_some_and(|options| options.map_entry()) {
                    names.entries.insert(names.messages.len());
                }
                names.messages.insert(name, names.messages.len());
            }
            Descriptor::Enum(_) => drop(names.enums.insert(name, names.enums.len())),
        })?;
        let mut schema = Self::default();
        each_type(|name, described| match described {
            Descriptor::Message(described) => schema.messages.push(message(&name, described, &names)),
            Descriptor::Enum(described) => schema.enums.push(enumeration(described)),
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
            let FieldKind::Message(inner) = field.kind else { break };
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
struct TypeIndex {
    messages: HashMap<String, MessageId>,
    enums: HashMap<String, usize>,
    /// Messages that are the entries of maps.
    entries: HashSet<MessageId>,
}

enum Descriptor<'a> {
    Message(&'a DescriptorProto),
    Enum(&'a EnumDescriptorProto),
}

/// Visits the types of [`PACKAGES`] with their full names, in a fixed order. Files are decoded one at a time, because
/// together they take megabytes.
fn each_type(mut each: impl FnMut(String, Descriptor<'_>)) -> Result<(), DecodeError> {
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
    each: &mut impl FnMut(String, Descriptor<'_>),
) {
    for described in enums {
        each(format!("{prefix}{}", described.name()), Descriptor::Enum(described));
    }
    for described in messages {
        let name = format!("{prefix}{}", described.name());
        let inner = format!("{name}.");
        each(name, Descriptor::Message(described));
        within(&inner, &described.nested_type, &described.enum_type, each);
    }
}

fn message(name: &str, described: &DescriptorProto, names: &TypeIndex) -> MessageType {
    let fields = described.field.iter().filter_map(|field| {
        let kind = kind(field.r#type(), field.type_name().trim_start_matches('.'), names)?;
        let repeats = match (field.label(), kind) {
            (described::Label::Repeated, FieldKind::Message(id)) if names.entries.contains(&id) => Cardinality::Map,
            (described::Label::Repeated, _) => Cardinality::List,
            _ => Cardinality::Once,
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

fn form(name: &str) -> JsonForm {
    match name {
        "google.protobuf.Timestamp" => JsonForm::Timestamp,
        "google.protobuf.Duration" => JsonForm::Duration,
        "google.protobuf.FieldMask" => JsonForm::FieldMask,
        "google.protobuf.Any" => JsonForm::Any,
        "temporal.api.common.v1.Payload" => JsonForm::Payload,
        "temporal.api.common.v1.Payloads" => JsonForm::Payloads,
        "google.protobuf.BoolValue"
        | "google.protobuf.BytesValue"
        | "google.protobuf.DoubleValue"
        | "google.protobuf.FloatValue"
        | "google.protobuf.Int32Value"
        | "google.protobuf.Int64Value"
        | "google.protobuf.StringValue"
        | "google.protobuf.UInt32Value"
        | "google.protobuf.UInt64Value" => JsonForm::Wrapper,
        _ => JsonForm::Fields,
    }
}

/// Returns `None` for types outside [`PACKAGES`], which the API never refers to.
fn kind(kind: described::Type, type_name: &str, names: &TypeIndex) -> Option<FieldKind> {
    Some(match kind {
        described::Type::Bool => FieldKind::Bool,
        described::Type::Int32 => FieldKind::Int32,
        described::Type::Int64 => FieldKind::Int64,
        described::Type::Uint32 => FieldKind::Uint32,
        described::Type::Uint64 => FieldKind::Uint64,
        described::Type::Sint32 => FieldKind::Sint32,
        described::Type::Sint64 => FieldKind::Sint64,
        described::Type::Fixed32 => FieldKind::Fixed32,
        described::Type::Fixed64 => FieldKind::Fixed64,
        described::Type::Sfixed32 => FieldKind::Sfixed32,
        described::Type::Sfixed64 => FieldKind::Sfixed64,
        described::Type::Float => FieldKind::Float,
        described::Type::Double => FieldKind::Double,
        described::Type::String => FieldKind::Text,
        described::Type::Bytes => FieldKind::Bytes,
        described::Type::Enum => FieldKind::Enum(*names.enums.get(type_name)?),
        described::Type::Message | described::Type::Group => FieldKind::Message(*names.messages.get(type_name)?),
    })
}

fn enumeration(described: &EnumDescriptorProto) -> EnumType {
    let values = described.value.iter().map(|value| (value.number(), value.name().into()));
    EnumType { name: described.name().into(), values: values.collect() }
}
