//! Renders any API message from its descriptor, so new fields appear without code changes.

use std::sync::LazyLock;

use maud::{Markup, html};
use perdure_kernel::Timestamp;
use perdure_proto::{
    Duration as ProtoDuration, Timestamp as ProtoTimestamp,
    api::{
        common::{Payload, Payloads},
        failure::Failure,
        history::HistoryEvent,
        taskqueue::TaskQueue,
    },
};
use prost::Message;
use prost_reflect::{
    DescriptorPool, DynamicMessage, EnumDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage, Value,
};
use prost_types::FileDescriptorSet;

use crate::{display, payload, payload::Extent};

/// Maximum nesting depth shown.
const DEPTH_MAX: usize = 12;

/// Maximum entries shown of a list or map.
const ENTRIES_MAX: usize = 100;

/// Built on first use, because the tables take several megabytes.
static DESCRIPTORS: LazyLock<Option<DescriptorPool>> = LazyLock::new(|| {
    let mut api = FileDescriptorSet::decode(perdure_proto::FILE_DESCRIPTOR_SET).ok()?;
    for file in &mut api.file {
        // Comments are most of the size.
        file.source_code_info = None;
    }
    DescriptorPool::from_file_descriptor_set(api).ok()
});

/// The descriptor of a message type.
fn descriptor(name: &str) -> Option<MessageDescriptor> {
    DESCRIPTORS.as_ref()?.get_message_by_name(name)
}

/// Converts a message for reflection.
pub(crate) fn dynamic(name: &str, message: &impl Message) -> Option<DynamicMessage> {
    DynamicMessage::decode(descriptor(name)?, message.encode_to_vec().as_slice()).ok()
}

/// An integer field of an event's attributes; `None` if the event type has no such field.
pub(crate) fn number(event: &HistoryEvent, name: &str) -> Option<i64> {
    let event = dynamic("temporal.api.history.v1.HistoryEvent", event)?;
    let (_, attributes) = event.fields().find(|(field, _)| field.containing_oneof().is_some())?;
    attributes.as_message()?.get_field_by_name(name)?.as_i64()
}

/// Renders an event's fields. Truncated payloads link to their full text.
pub(crate) fn event(event: &HistoryEvent, extent: Extent<'_>) -> Markup {
    let Some(event) = dynamic("temporal.api.history.v1.HistoryEvent", event) else { return html! {} };
    let attributes = event.fields().find(|(field, _)| field.containing_oneof().is_some());
    html! {
        @if let Some((_, Value::Message(attributes))) = attributes { (fields(attributes, extent, 0)) }
        @for name in ["user_metadata", "links"] {
            @if let Some(value) = event.get_field_by_name(name) {
                @if event.has_field_by_name(name) {
                    dl.fields { dt { (display::plain(name, "")) } dd { (rendered(&value, None, extent, 1)) } }
                }
            }
        }
    }
}

/// Any message, field by field.
pub(crate) fn message(name: &str, message: &impl Message, extent: Extent<'_>) -> Markup {
    dynamic(name, message).map(|message| fields(&message, extent, 0)).unwrap_or_default()
}

fn fields(message: &DynamicMessage, extent: Extent<'_>, depth: usize) -> Markup {
    if message.fields().next().is_none() {
        return html! {};
    }
    html! {
        dl.fields {
            @for (field, value) in message.fields() {
                @let value = rendered(value, field.kind().as_enum(), extent, depth + 1);
                @if !value.0.is_empty() {
                    dt { (display::plain(field.name(), "")) }
                    dd { (value) }
                }
            }
        }
    }
}

fn rendered(value: &Value, of: Option<&EnumDescriptor>, extent: Extent<'_>, depth: usize) -> Markup {
    if depth > DEPTH_MAX {
        return html! { "…" };
    }
    match value {
        Value::Bool(value) => html! { (if *value { "yes" } else { "no" }) },
        Value::I32(value) => html! { (value) },
        Value::I64(value) => html! { (value) },
        Value::U32(value) => html! { (value) },
        Value::U64(value) => html! { (value) },
        Value::F32(value) => html! { (value) },
        Value::F64(value) => html! { (value) },
        Value::String(value) => html! { (value) },
        Value::Bytes(value) => html! { (display::bytes(value.len() as u64)) },
        Value::EnumNumber(number) => match of.and_then(|of| of.get_value(*number)) {
            Some(value) => html! { (display::plain(value.name(), &prefix(value.parent_enum().name()))) },
            None => html! { (number) },
        },
        Value::Message(message) => special(message, extent).unwrap_or_else(|| fields(message, extent, depth)),
        Value::List(values) => html! {
            @for value in values.iter().take(ENTRIES_MAX) { div { (rendered(value, of, extent, depth + 1)) } }
            @if values.len() > ENTRIES_MAX { div { "and " (values.len() - ENTRIES_MAX) " more" } }
        },
        Value::Map(entries) => {
            // Protobuf maps are unordered.
            let mut entries: Vec<_> = entries.iter().map(|(key, value)| (key_text(key), value)).collect();
            entries.sort_by(|a, b| a.0.cmp(&b.0));
            html! {
                dl.fields {
                    @for (key, value) in entries.into_iter().take(ENTRIES_MAX) {
                        dt { (key) }
                        dd { (rendered(value, None, extent, depth + 1)) }
                    }
                }
            }
        }
    }
}

fn key_text(key: &MapKey) -> String {
    match key {
        MapKey::Bool(key) => key.to_string(),
        MapKey::I32(key) => key.to_string(),
        MapKey::I64(key) => key.to_string(),
        MapKey::U32(key) => key.to_string(),
        MapKey::U64(key) => key.to_string(),
        MapKey::String(key) => key.clone(),
    }
}

/// `RetryState` prefixes its values with `RETRY_STATE_`.
fn prefix(name: &str) -> String {
    let mut prefix = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !prefix.is_empty() {
            prefix.push('_');
        }
        prefix.push(letter.to_ascii_uppercase());
    }
    prefix.push('_');
    prefix
}

/// Custom rendering for well-known messages.
fn special(message: &DynamicMessage, extent: Extent<'_>) -> Option<Markup> {
    Some(match message.descriptor().full_name() {
        "temporal.api.common.v1.Payload" => payload::one(&message.transcode_to::<Payload>().ok()?, extent),
        "temporal.api.common.v1.Payloads" => payload::all(Some(&message.transcode_to().ok()?), extent),
        "temporal.api.failure.v1.Failure" => failure(&message.transcode_to().ok()?, extent),
        "google.protobuf.Timestamp" => {
            display::time(Timestamp::from_proto(&message.transcode_to::<ProtoTimestamp>().ok()?))
        }
        "temporal.api.taskqueue.v1.TaskQueue" => html! { (message.transcode_to::<TaskQueue>().ok()?.name) },
        "google.protobuf.Duration" => {
            let span = message.transcode_to::<ProtoDuration>().ok()?;
            // A zero duration means no limit, and is omitted.
            html! { (display::proto_duration(Some(&span)).unwrap_or_default()) }
        }
        _ => {
            // Render single-field wrappers, such as ActivityType, as their value.
            let mut fields = message.fields();
            let only = fields.next().filter(|_| fields.next().is_none())?;
            match only {
                (field, Value::String(value)) if field.name() == "name" => html! { (value) },
                (field, value @ Value::Map(_)) if matches!(field.kind(), Kind::Message(_)) => {
                    rendered(value, None, extent, 1)
                }
                _ => return None,
            }
        }
    })
}

/// Renders a failure and its causes, with collapsed stack traces.
pub(crate) fn failure(failure: &Failure, extent: Extent<'_>) -> Markup {
    let causes = std::iter::successors(Some(failure), |failure| failure.cause.as_deref()).take(DEPTH_MAX);
    html! {
        @for (index, failure) in causes.enumerate() {
            div.failure {
                p { @if index > 0 { "caused by: " } strong { (failure_text(failure)) } }
                @if !failure.stack_trace.trim().is_empty() {
                    details { summary { "Stack trace" } pre.payload tabindex="0" { (failure.stack_trace.trim()) } }
                }
                @if let Some(details) = details(failure) { (payload::all(Some(details), extent)) }
            }
        }
    }
}

fn details(failure: &Failure) -> Option<&Payloads> {
    use perdure_proto::api::failure::failure::FailureInfo;
    match failure.failure_info.as_ref()? {
        FailureInfo::ApplicationFailureInfo(info) => info.details.as_ref(),
        FailureInfo::CanceledFailureInfo(info) => info.details.as_ref(),
        FailureInfo::TimeoutFailureInfo(info) => info.last_heartbeat_details.as_ref(),
        _ => None,
    }
}

/// A one-line failure: the message, prefixed with the type if that adds information.
pub(crate) fn failure_text(failure: &Failure) -> String {
    use perdure_proto::api::failure::failure::FailureInfo;
    let kind = match failure.failure_info.as_ref() {
        Some(FailureInfo::ApplicationFailureInfo(info)) => info.r#type.as_str(),
        Some(FailureInfo::TimeoutFailureInfo(_)) => "timeout",
        _ => "",
    };
    match (kind, failure.message.trim()) {
        ("", "") => "a failure without a message".to_owned(),
        ("", message) => message.to_owned(),
        (kind, "") => kind.to_owned(),
        (kind, message) if message.starts_with(kind) || kind == "timeout" => message.to_owned(),
        (kind, message) => format!("{kind}: {message}"),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use perdure_proto::api::{
        common::ActivityType,
        enums::EventType,
        history::{ActivityTaskScheduledEventAttributes, history_event::Attributes},
    };

    use super::*;

    fn scheduled() -> HistoryEvent {
        let metadata = [("encoding".to_owned(), "json/plain".into())].into();
        let payload = Payload { metadata, data: "\"<b>\"".into(), ..Default::default() };
        let attributes = ActivityTaskScheduledEventAttributes {
            activity_id: "<i>".to_owned(),
            activity_type: Some(ActivityType { name: "charge".to_owned() }),
            input: Some(Payloads { payloads: vec![payload] }),
            start_to_close_timeout: Some(ProtoDuration { seconds: 90, nanos: 0 }),
            ..Default::default()
        };
        HistoryEvent {
            event_id: 5,
            event_type: EventType::ActivityTaskScheduled.into(),
            attributes: Some(Attributes::ActivityTaskScheduledEventAttributes(attributes)),
            ..Default::default()
        }
    }

    #[test]
    fn an_event_is_shown_as_it_is_and_nothing_in_it_is_markup() {
        let rendered = event(&scheduled(), Extent::Whole).into_string();
        for expected in ["<dt>Activity id</dt><dd>&lt;i&gt;</dd>", "<dd>charge</dd>", "&lt;b&gt;", "1 min 30 s"] {
            assert!(rendered.contains(expected), "{expected} is not in {rendered}");
        }
        assert!(!rendered.contains("<b>") && !rendered.contains("<i>"), "{rendered}");
    }
}
