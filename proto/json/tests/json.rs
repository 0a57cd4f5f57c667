//! Round trips of all API types, and the JSON representations of values.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;

use perdure_json::{
    Leniency, indent, read,
    scalars::{self, InputValue},
    schema::{Cardinality, Field, FieldKind, JsonForm, MessageId, Schema},
    write,
};
use perdure_proto::{HTTP_RULES, api::common::Payloads};
use prost::Message;

/// The options of the HTTP API.
const SHORT: Leniency = Leniency { shorthand: true, unknown_fields: false };

/// How deep messages are filled.
const DEPTH: usize = 5;

/// A message with every field set. `turn` selects the field of each `oneof`.
fn sample(schema: &Schema, message: MessageId, turn: usize, depth: usize) -> Vec<u8> {
    let described = schema.message(message);
    match described.form {
        JsonForm::Timestamp => return prost_types::Timestamp { seconds: 1, nanos: 5000 }.encode_to_vec(),
        JsonForm::Duration => return prost_types::Duration { seconds: 90, nanos: 0 }.encode_to_vec(),
        JsonForm::FieldMask => return prost_types::FieldMask { paths: vec!["a_b".into(), "c".into()] }.encode_to_vec(),
        _ => {}
    }
    let mut out = Vec::new();
    for field in &described.fields {
        let choices = described.fields.iter().filter(|other| field.choice.is_some() && other.choice == field.choice);
        let choices: Vec<_> = choices.map(|other| other.number).collect();
        let set = choices.is_empty() || choices[turn % choices.len()] == field.number;
        if set && (depth > 0 || !matches!(field.kind, FieldKind::Message(_))) {
            let times = if field.repeats == Cardinality::List { 2 } else { 1 };
            (0..times).for_each(|_| fill(schema, field, turn, depth, &mut out));
        }
    }
    out
}

fn fill(schema: &Schema, field: &Field, turn: usize, depth: usize, out: &mut Vec<u8>) {
    let given = match field.kind {
        FieldKind::Message(inner) => {
            // Map entries get values at any depth.
            let depth = if field.repeats == Cardinality::Map { depth } else { depth - 1 };
            return scalars::put_bytes(field.number, &sample(schema, inner, turn, depth), out);
        }
        FieldKind::Bool => InputValue::Bool(true),
        FieldKind::Text => InputValue::Text("<a \"text\"\n> é"),
        FieldKind::Bytes => InputValue::Text("_-8="),
        FieldKind::Enum(id) => InputValue::Integer(schema.enumeration(id).values.last().unwrap().0.into()),
        FieldKind::Float | FieldKind::Double => InputValue::Number(1.5),
        _ => InputValue::Integer(7),
    };
    scalars::put(schema, field.kind, field.number, given, out).unwrap();
}

#[test]
fn every_message_round_trips() {
    let schema = Schema::new().unwrap();
    let types: BTreeSet<_> = HTTP_RULES.iter().flat_map(|rule| [rule.input, rule.output]).collect();
    for name in types {
        let message = schema.find(name).unwrap();
        for turn in 0..12 {
            let bytes = sample(&schema, message, turn, DEPTH);
            let json = write(&schema, message, false, &bytes).unwrap();
            let text = String::from_utf8(json.clone()).unwrap();
            serde_json::from_str::<serde::de::IgnoredAny>(&text)
                .unwrap_or_else(|error| panic!("{name}: {error}: {text}"));
            // `Any` only occurs in responses.
            if text.contains("\"@type\"") {
                continue;
            }
            for json in [indent(&json), json] {
                let back = read(&schema, message, Leniency::default(), &json)
                    .unwrap_or_else(|error| panic!("{name}: {error}: {text}"));
                assert!(back == bytes, "{name}: {text}");
            }
        }
    }
}

/// Parses a JSON list of payloads, and returns the payloads and their re-encoded JSON.
fn through(json: &str) -> Result<(Payloads, String), String> {
    let schema = Schema::new().unwrap();
    let message = schema.find("temporal.api.common.v1.Payloads").unwrap();
    let bytes = read(&schema, message, SHORT, json.as_bytes()).map_err(|error| error.to_string())?;
    let json = write(&schema, message, true, &bytes).unwrap();
    Ok((Payloads::decode(bytes.as_slice()).unwrap(), String::from_utf8(json).unwrap()))
}

#[test]
fn payloads_are_the_users_own_text() {
    let (payloads, again) = through(r#"[ {"b" : 1.50, "a":"<x>"}, 12345678901234567890, "text", null, [ ] ]"#).unwrap();
    let data: Vec<_> = payloads.payloads.iter().map(|payload| String::from_utf8_lossy(&payload.data)).collect();
    assert_eq!(data, [r#"{"b" : 1.50, "a":"<x>"}"#, "12345678901234567890", "\"text\"", "", "[ ]"]);
    assert_eq!(payloads.payloads[3].metadata["encoding"], "binary/null");
    let null = r#"{"metadata":{"encoding":"YmluYXJ5L251bGw="}}"#;
    assert_eq!(again, format!(r#"[{{"b":1.50,"a":"<x>"}},12345678901234567890,"text",{null},[]]"#));
    assert_eq!(through(&again).unwrap().1, again);
}

#[test]
fn payloads_may_be_written_in_full() {
    for (json, encoding, data) in [
        (r#"{"metadata":{"encoding":"anNvbi9wbGFpbg=="},"data":"MQ=="}"#, "json/plain", "1"),
        (r#"{"metadata":{"encoding":"YmluYXJ5L3BsYWlu"},"data":"_w"}"#, "binary/plain", "\u{fffd}"),
        (
            r#"{"metadata":{"encoding":"?"},"data":"MQ=="}"#,
            "json/plain",
            r#"{"metadata":{"encoding":"?"},"data":"MQ=="}"#,
        ),
        (
            r#"{"metadata":{"encoding":"anNvbi9wbGFpbg=="}}"#,
            "json/plain",
            r#"{"metadata":{"encoding":"anNvbi9wbGFpbg=="}}"#,
        ),
        (r#"{"_protoMessageType":"a.B","x":1}"#, "json/protobuf", r#"{"x":1}"#),
        (r#"{"x":"_protoMessageType"}"#, "json/plain", r#"{"x":"_protoMessageType"}"#),
    ] {
        let (payloads, again) = through(&format!("[{json}]")).unwrap();
        let [payload] = payloads.payloads.as_slice() else { panic!("{payloads:?}") };
        assert_eq!(payload.metadata["encoding"], encoding, "{json}");
        assert_eq!(String::from_utf8_lossy(&payload.data), data, "{json}");
        // A payload without a shorthand is written in full, inside an object.
        assert_eq!(again.starts_with('['), encoding != "binary/plain", "{again}");
        assert_eq!(through(&again).unwrap().0, payloads, "{again}");
    }
    assert!(through(r#"[{"_protoMessageType":1}]"#).unwrap_err().contains("name of a type"));
}

#[test]
fn errors_describe_the_invalid_input() {
    let schema = Schema::new().unwrap();
    let message = schema.find("temporal.api.workflowservice.v1.StartWorkflowExecutionRequest").unwrap();
    let deep = format!("{}{}", r#"{"lastCompletionResult":{},"continuedFailure":"#, r#"{"cause":"#.repeat(100));
    for (json, expected) in [
        ("[]", "sequence, expected an object (temporal.api.workflowservice.v1.StartWorkflow"),
        ("{", "EOF while parsing an object"),
        ("{\"nope\":1}", "unknown field \"nope\""),
        ("{\"workflowType\":\"T\"}", "expected an object (temporal.api.common.v1.WorkflowType)"),
        ("{\"workflowType\":{\"name\":5}}", "integer `5`, expected a string for \"name\""),
        ("{\"identity\":\"a\",\"identity\":\"b\"}", "duplicate field \"identity\""),
        ("{\"workflowRunTimeout\":\"soon\"}", "expected a duration such as \"90s\""),
        ("{\"workflowRunTimeout\":{}}", "expected a duration such as \"90s\""),
        ("{\"workflowIdReusePolicy\":\"Bad\"}", "expected a value of WorkflowIdReusePolicy"),
        ("{\"workflowIdReusePolicy\":3000000000}", "expected a value of WorkflowIdReusePolicy"),
        ("{\"input\":\"a\"}", "expected a list of values"),
        ("{\"identity\":\"\\ud800\"}", "hex escape"),
        (&deep, "messages are nested more than"),
    ] {
        let error = read(&schema, message, SHORT, json.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(expected), "{json}: {error}");
    }
    for json in ["", " \n", "{}", "{\"identity\":null,\"input\":null,\"memo\":null}"] {
        assert!(read(&schema, message, SHORT, json.as_bytes()).unwrap().is_empty(), "{json}");
    }
    let newer = Leniency { unknown_fields: true, ..SHORT };
    assert!(read(&schema, message, newer, br#"{"nope":{"a":[1]}}"#).unwrap().is_empty());
    let brief = read(
        &schema,
        message,
        SHORT,
        br#"{"workflow_id_reuse_policy":"AllowDuplicate","priority":{"priorityKey":"3"}}"#,
    );
    let json = write(&schema, message, true, &brief.unwrap()).unwrap();
    let expected =
        r#"{"workflowIdReusePolicy":"WORKFLOW_ID_REUSE_POLICY_ALLOW_DUPLICATE","priority":{"priorityKey":3}}"#;
    assert_eq!(String::from_utf8(json).unwrap(), expected);
}

#[test]
fn out_of_range_times_are_clamped() {
    let schema = Schema::new().unwrap();
    for (name, seconds, expected) in [
        ("Duration", i64::MIN, "-315576000000s"),
        ("Duration", i64::MAX, "315576000000s"),
        ("Timestamp", i64::MIN, "0001-01-01T00:00:00Z"),
        ("Timestamp", i64::MAX, "9999-12-31T23:59:59Z"),
    ] {
        // Both have the same fields.
        let bytes = prost_types::Duration { seconds, nanos: 0 }.encode_to_vec();
        let message = schema.find(&format!("google.protobuf.{name}")).unwrap();
        let json = write(&schema, message, false, &bytes).unwrap();
        assert_eq!(String::from_utf8_lossy(&json), format!("{expected:?}"));
        read(&schema, message, SHORT, &json).unwrap();
    }
}

#[test]
fn indented_as_people_read_it() {
    let json = br#"{"a":[],"b":{},"c":[1,{"d":"{,:\" "}]}"#;
    let expected = "{\n  \"a\": [],\n  \"b\": {},\n  \"c\": [\n    1,\n    {\n      \"d\": \"{,:\\\" \"\n    }\n  ]\n}";
    assert_eq!(String::from_utf8(indent(json)).unwrap(), expected);
    assert_eq!(indent(b"{}"), b"{}");
}

#[test]
fn deeply_nested_json_is_not_indented() {
    let deep = ["[".repeat(50_000), "]".repeat(50_000)].concat().into_bytes();
    assert!(indent(&deep) == deep);
}
