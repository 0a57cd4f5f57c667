//! Fuzzes API messages as JSON, as in HTTP request bodies.

use std::{marker::PhantomData, sync::LazyLock};

use perdure_json::{Leniency, Schema, indent, schema::MessageId};
use perdure_proto::api::workflowservice::StartWorkflowExecutionRequest;
use perdure_tests::fuzz::Fuzz;
use prost::Message;

pub(crate) const WORDS: &[&str] = &[
    "{",
    "}",
    "[",
    "]",
    "null",
    "true",
    "\"\"",
    "\\u0000",
    "\\ud800",
    "\"cause\":{",
    "\"_protoMessageType\":",
    "\"metadata\":{}",
    "\"9999-12-31T23:59:60Z\"",
    "\"-0.5s\"",
];

static SCHEMA: LazyLock<Schema> = LazyLock::new(|| Schema::new().unwrap());

/// The JSON codec of one message type.
pub(crate) struct Json<M> {
    message: MessageId,
    takes: Leniency,
    of: PhantomData<M>,
}

impl<M: Message + Default> Json<M> {
    pub(crate) fn of(name: &str, takes: Leniency) -> Self {
        Self { message: SCHEMA.find(name).unwrap(), takes, of: PhantomData }
    }

    /// Any accepted JSON must be a valid message.
    pub(crate) fn read(&self, json: &[u8]) -> Result<M, serde_json::Error> {
        let bytes = perdure_json::read(&SCHEMA, self.message, self.takes, json)?;
        Ok(M::decode(bytes.as_slice()).unwrap())
    }

    pub(crate) fn write(&self, message: &M) -> Vec<u8> {
        perdure_json::write(&SCHEMA, self.message, self.takes.shorthand, &message.encode_to_vec()).unwrap()
    }
}

#[test]
fn requests() {
    let name = "temporal.api.workflowservice.v1.StartWorkflowExecutionRequest";
    let json = Json::<StartWorkflowExecutionRequest>::of(name, Leniency { shorthand: true, unknown_fields: false });
    let corpus = include_str!("corpus/requests.txt");
    Fuzz { name: "requests", corpus, words: WORDS, message_at: None, steps: 20_000 }.run(|input| {
        let written = match json.read(input) {
            Ok(request) => json.write(&request),
            Err(error) => return error.to_string(),
        };
        let again = json.write(&json.read(&indent(&written)).unwrap());
        assert_eq!(String::from_utf8(again).unwrap(), String::from_utf8_lossy(&written));
        "x".repeat(written.len().ilog2() as usize)
    });
}
