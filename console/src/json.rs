//! API messages as JSON, for SDK replay, codec servers and history files.

use perdure_proto::api::{
    common::{Payload, Payloads},
    history::HistoryEvent,
};
use prost_reflect::{DeserializeOptions, DynamicMessage, Kind, MessageDescriptor};

use crate::values::{descriptor, dynamic, prefix};

const EVENT: &str = "temporal.api.history.v1.HistoryEvent";

/// Maximum number of JSON values in one event or payload list. A value can be three bytes of text and hundreds of bytes
/// once parsed.
pub(crate) const VALUES_MAX: usize = 50_000;

/// An upper bound on the number of values in `json`, computed without parsing it.
pub(crate) fn values(json: &str) -> usize {
    let (mut count, mut quoted, mut escaped) = (1, false, false);
    for byte in json.bytes() {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = quoted,
            b'"' => quoted = !quoted,
            b',' | b'[' | b'{' if !quoted => count += 1,
            _ => {}
        }
    }
    count
}

/// An event as JSON, in the form that SDKs replay.
pub(crate) fn event_json(event: &HistoryEvent) -> Option<Vec<u8>> {
    serde_json::to_vec(&dynamic(EVENT, event)?).ok()
}

/// A payload as JSON, in the form that codec servers take.
pub(crate) fn payload_json(payload: &Payload) -> Option<String> {
    serde_json::to_string(&dynamic("temporal.api.common.v1.Payload", payload)?).ok()
}

/// Parses payloads from a codec server's JSON; `None` if it is invalid.
pub(crate) fn payloads_from_json(json: &str) -> Option<Payloads> {
    if values(json) > VALUES_MAX {
        return None;
    }
    let descriptor = descriptor("temporal.api.common.v1.Payloads")?;
    let value = serde_json::from_str::<serde_json::Value>(json).ok()?;
    DynamicMessage::deserialize(descriptor, value).ok()?.transcode_to().ok()
}

/// Parses an event, ignoring unknown fields. Enum values may use their short names, such as `ActivityTaskFailed`.
///
/// # Errors
///
/// The JSON is not a valid event.
pub(crate) fn event_from_json(json: &str) -> Result<HistoryEvent, String> {
    if values(json) > VALUES_MAX {
        return Err(format!("it has more than {VALUES_MAX} values"));
    }
    let descriptor = descriptor(EVENT).ok_or("the HistoryEvent descriptor is missing")?;
    let mut value: serde_json::Value = serde_json::from_str(json).map_err(|error| error.to_string())?;
    with_whole_names(&mut value, &descriptor);
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    let event =
        DynamicMessage::deserialize_with_options(descriptor, value, &options).map_err(|error| error.to_string())?;
    event.transcode_to().map_err(|error| error.to_string())
}

/// Expands short enum names to their protobuf names. The JSON parser's depth limit bounds the recursion.
fn with_whole_names(value: &mut serde_json::Value, of: &MessageDescriptor) {
    let Some(object) = value.as_object_mut() else { return };
    for (name, value) in object {
        let Some(field) = of.get_field_by_json_name(name).or_else(|| of.get_field_by_name(name)) else { continue };
        let kind = match field.kind() {
            Kind::Message(message) if message.is_map_entry() => message.map_entry_value_field().kind(),
            kind => kind,
        };
        let values: Vec<&mut serde_json::Value> = match value {
            serde_json::Value::Array(values) => values.iter_mut().collect(),
            serde_json::Value::Object(entries) if field.is_map() => entries.values_mut().collect(),
            value => vec![value],
        };
        for value in values {
            match &kind {
                Kind::Message(message) => with_whole_names(value, message),
                Kind::Enum(of) => {
                    let short = value.as_str().filter(|name| of.get_value_by_name(name).is_none());
                    let whole = short.map(|name| prefix(of.name()) + prefix(name).trim_end_matches('_'));
                    if let Some(whole) = whole.filter(|name| of.get_value_by_name(name).is_some()) {
                        *value = whole.into();
                    }
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use perdure_proto::{
        Duration as ProtoDuration,
        api::{
            enums::EventType,
            history::{ActivityTaskScheduledEventAttributes, history_event::Attributes},
        },
    };

    use super::*;

    fn scheduled() -> HistoryEvent {
        let metadata = [("encoding".to_owned(), "json/plain".into())].into();
        let payload = Payload { metadata, data: "1".into(), ..Default::default() };
        let attributes = ActivityTaskScheduledEventAttributes {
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
    fn json_is_what_sdks_replay() {
        let json: serde_json::Value = serde_json::from_slice(&event_json(&scheduled()).unwrap()).unwrap();
        assert_eq!(json["eventId"], "5");
        assert_eq!(json["eventType"], "EVENT_TYPE_ACTIVITY_TASK_SCHEDULED");
        let attributes = &json["activityTaskScheduledEventAttributes"];
        assert_eq!(attributes["input"]["payloads"][0]["metadata"]["encoding"], "anNvbi9wbGFpbg==");
        assert_eq!(attributes["startToCloseTimeout"], "90s");
    }

    #[test]
    fn json_round_trips() {
        let event = scheduled();
        let json = String::from_utf8(event_json(&event).unwrap()).unwrap();
        assert_eq!(event_from_json(&json).unwrap(), event);
        let payload = Payload { data: vec![0, 255].into(), ..Default::default() };
        let json = format!("{{\"payloads\": [{}]}}", payload_json(&payload).unwrap());
        assert_eq!(payloads_from_json(&json).unwrap().payloads, [payload]);
        assert_eq!(payloads_from_json(""), None);
    }
}
