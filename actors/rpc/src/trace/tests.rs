use std::sync::{Mutex, MutexGuard};

use perdure_runtime::{SystemClock, lock};

use super::*;

static ENDED: Mutex<Vec<Span>> = Mutex::new(Vec::new());

struct Ended;

impl SpanSink for Ended {
    fn take(&self, span: Box<Span>) {
        lock(&ENDED).push(*span);
    }
}

/// Enables tracing in this process and returns the finished spans.
fn recording() -> MutexGuard<'static, Vec<Span>> {
    record(Sampling::USUAL, Arc::new(SystemClock::new()), 1, Ended);
    lock(&ENDED)
}

#[test]
fn parses_traceparent() {
    let header = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let parent =
        Parent { trace_id: 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736, span_id: 0x00f0_67aa_0ba9_02b7, recorded: true };
    assert_eq!(Parent::read(header), Some(parent));
    assert_eq!(Parent::read(&header.replace("-01", "-00")), Some(Parent { recorded: false, ..parent }));
    assert_eq!(Parent::read(&format!("01{}-more", &header[2..])), Some(parent), "a later version");
    for strange in [
        "",
        "-",
        "00",
        "é0-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
        "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
        "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
        "00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01",
        "00-+bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
        "ff-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
        "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-more",
    ] {
        assert_eq!(Parent::read(strange), None, "{strange}");
    }
}

#[test]
fn sampling_follows_client_and_trace_id() {
    let half = Sampling { follows_clients: true, share: 0.5 };
    assert!(half.takes(u128::MAX, Some(true)) && !half.takes(1, Some(false)));
    assert!(half.takes(1, None) && !half.takes(u128::MAX, None));
    let alone = Sampling { follows_clients: false, share: 0.0 };
    assert!(!alone.takes(0, Some(true)) && !alone.takes(0, None));
    assert!(Sampling::USUAL.takes(u128::MAX, None));
}

#[test]
fn strings_are_truncated_at_char_boundaries() {
    assert_eq!(cut("short"), "short");
    let long = "é".repeat(TEXT_MAX);
    assert_eq!(cut(&format!("a{long}")).len(), TEXT_MAX - 1);
}

#[test]
fn a_call_is_recorded_with_its_parts_or_not_at_all() {
    drop(recording());
    let client = Parent { trace_id: 77, span_id: 5, recorded: true };
    let mut call = enter("call", || Some(client));
    call.note(NAMESPACE, "");
    let mut step = call.trace().step(Part::History, "step");
    step.note(WORKFLOW_ID, "order-7");
    step.fail_with("no");
    drop((step.trace().asks("peer"), step, call));
    let spans: Vec<Span> = recording().extract_if(.., |span| span.trace_id == 77).collect();
    let seen: Vec<_> = spans.iter().map(|span| (span.name, span.part, span.role, span.failure.as_deref())).collect();
    let expected = [
        ("peer", Part::History, Role::Asks, None),
        ("step", Part::History, Role::Works, Some("no")),
        ("call", Part::Frontend, Role::Answers, None),
    ];
    assert_eq!(seen, expected);
    assert_eq!(
        spans.iter().map(|span| span.parent).collect::<Vec<_>>(),
        [Some(spans[1].id), Some(spans[2].id), Some(5)]
    );
    assert_eq!((spans[1].notes.as_slice(), spans[2].notes.len()), (&[(WORKFLOW_ID, "order-7".to_owned())][..], 0));

    let quiet = enter("call", || Some(Parent { trace_id: 78, recorded: false, ..client }));
    assert!(!quiet.trace().is_on() && !quiet.trace().step(Part::History, "step").trace().is_on());
    drop(quiet);
    assert!(recording().iter().all(|span| span.trace_id != 78));
}

#[test]
fn trace_context_propagates() {
    drop(recording());
    let place = Trace(Some(Arc::new(Place { trace_id: 5 << 70 | 7, span_id: 9, part: Part::Frontend })));
    assert_eq!(Trace::from_wire(place.to_wire()), place);
    assert_eq!(Trace::from_wire(None), Trace::default());
    assert_eq!(Trace::from_wire(Some(peer::Trace::default())), Trace::default());
}
