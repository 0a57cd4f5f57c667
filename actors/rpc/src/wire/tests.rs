//! Every call and response round-trips through its wire format, and the format stays compatible.

#![allow(clippy::unwrap_used)]

use std::{
    any::type_name,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use perdure_execution::archetype::Registry;
use perdure_kernel::{Archetype, ErrorKind, Random, ServiceError, Timestamp, random::SplitMix};
use perdure_proto::{
    FILE_DESCRIPTOR_SET,
    api::{
        enums::{NamespaceState, ResourceExhaustedCause, ResourceExhaustedScope},
        failure::Failure,
    },
    peer::{ActivityInput, ActivityReply},
};
use prost::{Message, encode_length_delimiter};
use prost_types::{
    DescriptorProto, FieldDescriptorProto, FileDescriptorSet,
    field_descriptor_proto::{Label, Type},
};

use super::{Calls, Codec, Wire, refusal};
use crate::{Ask, HistoryCall, MatchingCall, NamespaceCall, WorkersCall};

/// Visits every call of a set.
pub trait WireVisitor {
    fn visit<S: From<Ask<Q, R>>, Q: Wire, R: Wire>(&mut self, number: u32, name: &'static str);
}

/// Samples of each message.
const SAMPLES: u64 = 60;

/// Maximum nesting depth of sample messages.
const DEPTH_MAX: u32 = 5;

/// The message types used for archetype values in the samples.
const INPUT: &str = ".perdure.peer.v1.ActivityInput";
const REPLY: &str = ".perdure.peer.v1.ActivityReply";

/// Generates sample messages from their descriptors.
struct Sampler {
    messages: BTreeMap<String, DescriptorProto>,
    enums: BTreeMap<String, Vec<i32>>,
    random: SplitMix,
}

impl Sampler {
    fn new() -> Self {
        let mut sampler = Self { messages: BTreeMap::new(), enums: BTreeMap::new(), random: SplitMix::new(1) };
        for file in FileDescriptorSet::decode(FILE_DESCRIPTOR_SET).unwrap().file {
            let package = format!(".{}", file.package());
            file.message_type.iter().for_each(|message| sampler.learn(&package, message));
            for kind in &file.enum_type {
                let values = kind.value.iter().map(|value| value.number()).collect();
                sampler.enums.insert(format!("{package}.{}", kind.name()), values);
            }
        }
        sampler
    }

    fn learn(&mut self, scope: &str, message: &DescriptorProto) {
        let name = format!("{scope}.{}", message.name());
        message.nested_type.iter().for_each(|nested| self.learn(&name, nested));
        for kind in &message.enum_type {
            let values = kind.value.iter().map(|value| value.number()).collect();
            self.enums.insert(format!("{name}.{}", kind.name()), values);
        }
        self.messages.insert(name, message.clone());
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.random.below(bound)
    }

    /// Encodes a sample of the named message. Perdure's messages have all fields set, API messages only some.
    fn message(&mut self, name: &str, depth: u32) -> Vec<u8> {
        if name == ".google.protobuf.Timestamp" || name == ".google.protobuf.Duration" {
            return prost_types::Timestamp {
                seconds: self.below(1 << 32) as i64,
                nanos: self.below(1_000_000_000) as i32,
            }
            .encode_to_vec();
        }
        let message = self.messages.get(name).unwrap_or_else(|| panic!("no message {name}")).clone();
        let whole = name.starts_with(".perdure.peer.") || message.options.as_ref().is_some_and(|o| o.map_entry());
        // Choose one field of each oneof.
        let chosen: BTreeMap<i32, i32> = (0..message.oneof_decl.len() as i32)
            .map(|group| {
                let fields: Vec<i32> = (message.field.iter())
                    .filter(|field| field.oneof_index == Some(group))
                    .map(|field| field.number())
                    .collect();
                (group, fields[self.below(fields.len() as u64) as usize])
            })
            .collect();
        let mut bytes = Vec::new();
        for field in &message.field {
            let alternative = field.oneof_index.is_some_and(|group| chosen[&group] != field.number());
            if alternative || !(whole || self.below(3) == 0) {
                continue;
            }
            let times = if field.label() == Label::Repeated { self.below(3) } else { 1 };
            for _ in 0..times {
                self.field(field, depth, &mut bytes);
            }
        }
        bytes
    }

    fn field(&mut self, field: &FieldDescriptorProto, depth: u32, bytes: &mut Vec<u8>) {
        let mut put = |wire_type: usize, value: &[u8]| {
            encode_length_delimiter(field.number() as usize * 8 + wire_type, bytes).unwrap();
            if wire_type == 2 {
                encode_length_delimiter(value.len(), bytes).unwrap();
            }
            bytes.extend_from_slice(value);
        };
        let varint = |value: u64| {
            let mut bytes = Vec::new();
            encode_length_delimiter(value as usize, &mut bytes).unwrap();
            bytes
        };
        match field.r#type() {
            Type::Message if depth == 0 => put(2, &[]),
            Type::Message => put(2, &self.message(field.type_name(), depth - 1)),
            Type::String => {
                let texts = ["", "order-7", "temporal-sys-ünïcode", "3c0ffee0-0000-4000-8000-000000000001"];
                put(2, texts[self.below(4) as usize].as_bytes());
            }
            Type::Bytes => {
                let length = self.below(40);
                let value: Vec<u8> = (0..length).map(|_| self.below(256) as u8).collect();
                put(2, &value);
            }
            Type::Enum => {
                let values = &self.enums[field.type_name()];
                let value = values[self.random.below(values.len() as u64) as usize];
                put(0, &varint(value as u64));
            }
            // A marker field in a oneof is always true.
            Type::Bool if field.oneof_index.is_some() => put(0, &varint(1)),
            Type::Bool => put(0, &varint(self.below(2))),
            // The only integer field of ours with a restricted range.
            Type::Uint32 if field.name() == "task_type" => put(0, &varint(1 + self.below(2))),
            Type::Double | Type::Fixed64 | Type::Sfixed64 => put(1, &(self.below(1000) as f64).to_le_bytes()),
            Type::Float | Type::Fixed32 | Type::Sfixed32 => put(5, &(self.below(1000) as f32).to_le_bytes()),
            Type::Int32 | Type::Uint32 | Type::Sint32 | Type::Int64 | Type::Uint64 | Type::Sint64 => {
                let bound = if self.below(2) == 0 { 3 } else { 60_000 };
                put(0, &varint(self.below(bound)));
            }
            Type::Group => unreachable!("proto3 has none"),
        }
    }
}

/// The name in .proto files of a generated type.
fn proto_name<M>() -> String {
    let path = type_name::<M>().trim_start_matches("alloc::boxed::Box<").trim_end_matches('>');
    path.rsplit_once("generated::").map(|(_, path)| format!(".{}", path.replace("::", "."))).unwrap_or_default()
}

fn codec() -> Codec {
    let now = Timestamp::from_nanos(1_700_000_000_123_456_789);
    Codec { archetypes: Arc::new(Registry::default()), archetype: Archetype::ACTIVITY, now }
}

struct RoundTrips {
    sampler: Sampler,
    codec: Codec,
    calls: u32,
}

impl RoundTrips {
    fn sample<T: Wire>(&mut self, call: &str, inner: &str) -> T::Encoded {
        let bytes = match type_name::<T::Encoded>() {
            "()" => Vec::new(),
            "bool" | "u32" => vec![8, 1],
            "alloc::string::String" => b"\x0a\x05run-1".to_vec(),
            // Its value is an input or a reply of an activity.
            name if name.ends_with("::ArchetypeValue") => {
                let value = self.sampler.message(inner, DEPTH_MAX);
                let value = match inner {
                    INPUT => ActivityInput::decode(value.as_slice()).unwrap().encode_to_vec(),
                    _reply => ActivityReply::decode(value.as_slice()).unwrap().encode_to_vec(),
                };
                perdure_proto::peer::ArchetypeValue { value: value.into() }.encode_to_vec()
            }
            _ => self.sampler.message(&proto_name::<T::Encoded>(), DEPTH_MAX),
        };
        T::Encoded::decode(bytes.as_slice()).unwrap_or_else(|error| panic!("{call}: {error}"))
    }

    fn there_and_back<T: Wire>(&mut self, call: &str, inner: &str) {
        for _ in 0..SAMPLES {
            let sent = self.sample::<T>(call, inner);
            let (bytes, text) = (sent.encode_to_vec(), format!("{sent:?}"));
            let value = T::from_wire(sent, &self.codec).unwrap_or_else(|error| panic!("{call}: {error}: {text}"));
            let again = value.into_wire(&self.codec).unwrap();
            assert!(again.encode_to_vec() == bytes, "{call}\nsent    {text}\narrived {again:?}");
        }
    }
}

impl WireVisitor for RoundTrips {
    fn visit<S: From<Ask<Q, R>>, Q: Wire, R: Wire>(&mut self, _number: u32, name: &'static str) {
        self.calls += 1;
        self.there_and_back::<Q>(name, INPUT);
        self.there_and_back::<R>(name, REPLY);
    }
}

#[test]
fn calls_round_trip() {
    let mut sent_calls = RoundTrips { sampler: Sampler::new(), codec: codec(), calls: 0 };
    HistoryCall::visit_calls(&mut sent_calls);
    MatchingCall::visit_calls(&mut sent_calls);
    WorkersCall::visit_calls(&mut sent_calls);
    NamespaceCall::visit_calls(&mut sent_calls);
    assert!(sent_calls.calls > 50, "{}", sent_calls.calls);
}

/// The numbers of a set, as they are listed in `wire.txt`.
struct Numbers(&'static str, Vec<String>, BTreeSet<u32>);

impl WireVisitor for Numbers {
    fn visit<S: From<Ask<Q, R>>, Q: Wire, R: Wire>(&mut self, number: u32, name: &'static str) {
        assert!(self.2.insert(number), "{} {number} is there twice", self.0);
        self.1.push(format!("{} {number} {name}", self.0));
    }
}

/// Nodes of adjacent releases run side by side and must understand each other. Lines may be added to `wire.txt`, but
/// existing lines must never change.
#[test]
fn numbers_stay_what_they_are() {
    let mut lines = Vec::new();
    let mut list = |set, visit: fn(&mut Numbers)| {
        let mut numbers = Numbers(set, Vec::new(), BTreeSet::new());
        visit(&mut numbers);
        lines.append(&mut numbers.1);
    };
    list("HistoryCall", HistoryCall::visit_calls);
    list("MatchingCall", MatchingCall::visit_calls);
    list("WorkersCall", WorkersCall::visit_calls);
    list("NamespaceCall", NamespaceCall::visit_calls);
    for (name, message) in Sampler::new().messages {
        let Some(name) = name.strip_prefix(".perdure.peer.v1.") else { continue };
        for field in &message.field {
            let kind = field.type_name.clone().unwrap_or_else(|| format!("{:?}", field.r#type()).to_lowercase());
            let repeated = if field.label() == Label::Repeated { " repeated" } else { "" };
            lines.push(format!("{name} {} {}{repeated} {kind}", field.number(), field.name()));
        }
    }
    let known: BTreeSet<&str> = include_str!("wire.txt").lines().collect();
    let now: BTreeSet<&str> = lines.iter().map(String::as_str).collect();
    let gone: Vec<_> = known.difference(&now).collect();
    assert!(gone.is_empty(), "other releases still say these:\n{gone:#?}");
    let new: Vec<_> = now.difference(&known).copied().collect();
    assert!(new.is_empty(), "add to wire.txt:\n{}", new.join("\n"));
}

#[test]
fn errors_round_trip() {
    let failure = || Some(Box::new(Failure { message: "no".to_owned(), ..Failure::default() }));
    let text = |text: &str| text.to_owned();
    let kinds = [
        ErrorKind::InvalidArgument,
        ErrorKind::NotFound,
        ErrorKind::NamespaceNotFound { namespace: text("n") },
        ErrorKind::NamespaceAlreadyExists,
        ErrorKind::NamespaceInvalidState {
            namespace: text("n"),
            state: NamespaceState::Deleted,
            allowed: vec![NamespaceState::Registered, NamespaceState::Deprecated],
        },
        ErrorKind::WorkflowExecutionAlreadyStarted {
            start_request_id: text("s"),
            run_id: text("r"),
            first_execution_run_id: text("f"),
        },
        ErrorKind::ActivityExecutionAlreadyStarted { start_request_id: text("s"), run_id: text("r") },
        ErrorKind::FailedPrecondition,
        ErrorKind::WorkflowNotReady,
        ErrorKind::QueryFailed { failure: None },
        ErrorKind::QueryFailed { failure: failure() },
        ErrorKind::ResourceExhausted {
            cause: ResourceExhaustedCause::BusyWorkflow,
            scope: ResourceExhaustedScope::Namespace,
        },
        ErrorKind::Aborted,
        ErrorKind::MultiOperation {
            operations: vec![None, Some(ServiceError::operation_aborted()), Some(ServiceError::not_found("gone"))],
        },
        ErrorKind::MultiOperationAborted,
        ErrorKind::PermissionDenied,
        ErrorKind::DeadlineExceeded,
        ErrorKind::Canceled,
        ErrorKind::Unavailable,
        ErrorKind::Unimplemented,
        ErrorKind::DataLoss,
        ErrorKind::Internal,
        ErrorKind::StaleTask,
        ErrorKind::StickyWorkerUnavailable,
    ];
    for kind in kinds {
        let error = ServiceError::new(kind, "what happened");
        assert_eq!(refusal::from_wire(refusal::to_wire(error.clone())), error);
    }
}
