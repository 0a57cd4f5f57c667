//! API messages as JSON, for SDK replay, codec servers and history files.

use perdure_json::{Leniency, Schema, schema::MessageId};
use perdure_proto::api::{
    common::{Payload, Payloads},
    history::HistoryEvent,
};
use prost::Message;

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
    write(EVENT, event)
}

/// A payload as JSON, in the form that codec servers take.
pub(crate) fn payload_json(payload: &Payload) -> Option<String> {
    String::from_utf8(write("temporal.api.common.v1.Payload", payload)?).ok()
}

/// Parses payloads from a codec server's JSON; `None` if it is invalid.
pub(crate) fn payloads_from_json(json: &str) -> Option<Payloads> {
    read("temporal.api.common.v1.Payloads", Leniency::default(), json).ok()
}

/// Parses an event, ignoring unknown fields. Enum values may use their short names, such as `ActivityTaskFailed`.
///
/// # Errors
///
/// The JSON is not a valid event.
pub(crate) fn event_from_json(json: &str) -> Result<HistoryEvent, String> {
    read(EVENT, Leniency { unknown_fields: true, ..Leniency::default() }, json)
}

fn message_type(name: &str) -> Option<(&'static Schema, MessageId)> {
    let schema = Schema::shared()?;
    Some((schema, schema.find(name)?))
}

fn write(name: &str, message: &impl Message) -> Option<Vec<u8>> {
    let (schema, id) = message_type(name)?;
    perdure_json::write(schema, id, false, &message.encode_to_vec()).ok()
}

fn read<M: Message + Default>(name: &str, takes: Leniency, json: &str) -> Result<M, String> {
    if values(json) > VALUES_MAX {
        return Err(format!("it has more than {VALUES_MAX} values"));
    }
    // The reader alone would accept empty input, and ignore text after the value.
    serde_json::from_str::<serde::de::IgnoredAny>(json).map_err(|error| error.to_string())?;
    let (schema, id) = message_type(name).ok_or_else(|| format!("the descriptor of {name} is missing"))?;
    let bytes = perdure_json::read(schema, id, takes, json.as_bytes()).map_err(|error| error.to_string())?;
    M::decode(bytes.as_slice()).map_err(|error| error.to_string())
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
