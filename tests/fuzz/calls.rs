//! Fuzzes calls between nodes (to shards, task queues, workers and namespaces) and their responses.

use std::sync::Arc;

use bytes::Bytes;
use perdure_kernel::{Archetype, Namespace, NamespaceId, Timestamp};
use perdure_rpc::{
    Caller, HistoryCall, MatchingCall, NamespaceCall, WorkersCall,
    wire::{Calls, Codec},
};
use perdure_runtime::Delivery;
use perdure_tests::fuzz::Fuzz;

/// An input is one character for the call set, one for the call number (from `0`), then the request.
const CALLS: Fuzz<'_> = Fuzz {
    name: "calls",
    corpus: include_str!("corpus/calls.txt"),
    words: &["default", "workflow", "json/plain"],
    message_at: Some(2),
    steps: 20_000,
};

fn codec() -> Codec {
    let now = Timestamp::from_nanos(1_700_000_000_000_000_000);
    Codec { archetypes: Arc::default(), archetype: Archetype::WORKFLOW, now }
}

/// A call that decodes must survive a round trip, as when forwarded.
fn tried<S: Calls>(number: u32, request: &[u8]) -> String {
    let read = |request: Bytes| {
        let caller = Caller::server(Arc::new(Namespace::new(NamespaceId::from("n"), "n")));
        S::unpack(number, request, caller, None, codec()).map(|(call, _answer)| call)
    };
    let call = match read(Bytes::copy_from_slice(request)) {
        Ok(call) => call,
        Err(error) => return error.to_string(),
    };
    let name = call.operation();
    let Some(packed) = call.pack(&codec()) else { return format!("{name} has no form") };
    let again = read(packed.request.clone()).ok().and_then(|call| call.pack(&codec()));
    assert_eq!(again.map(|again| again.request).as_ref(), Some(&packed.request), "{name}");
    // Also use the input as a response, however malformed.
    packed.remote_caller.answer(Ok(Bytes::copy_from_slice(request)), Delivery::untracked(), &codec());
    format!("{name} {}", "x".repeat((packed.request.len() + 1).ilog2() as usize))
}

#[test]
fn calls() {
    CALLS.run(|input| {
        let [set, number, request @ ..] = input else { return String::new() };
        let number = u32::from(number.saturating_sub(b'0'));
        match set {
            b'h' => tried::<HistoryCall>(number, request),
            b'm' => tried::<MatchingCall>(number, request),
            b'w' => tried::<WorkersCall>(number, request),
            _ => tried::<NamespaceCall>(number, request),
        }
    });
}
