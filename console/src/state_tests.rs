#![allow(clippy::unwrap_used)]

use std::time::Duration;

use perdure_kernel::time::span_to_proto;
use perdure_proto::api::{common::ActivityType, history as it};

use super::*;

fn event(event_id: i64, attributes: Attributes) -> HistoryEvent {
    let event_time = Some(Timestamp::from_nanos(event_id * 1_000_000_000).to_proto());
    HistoryEvent { event_id, event_time, attributes: Some(attributes), ..Default::default() }
}

fn signal(name: &str) -> Attributes {
    let signal_name = name.to_owned();
    Attributes::WorkflowExecutionSignaledEventAttributes(it::WorkflowExecutionSignaledEventAttributes {
        signal_name,
        ..Default::default()
    })
}

/// An order that charges a card and sleeps, and is signalled twice.
fn order() -> Vec<HistoryEvent> {
    let charge = Some(ActivityType { name: "charge".to_owned() });
    let minute = Some(span_to_proto(Duration::from_secs(60)));
    let events = [
        Attributes::WorkflowExecutionStartedEventAttributes(Default::default()),
        Attributes::WorkflowTaskScheduledEventAttributes(Default::default()),
        signal("early"),
        Attributes::WorkflowTaskStartedEventAttributes(it::WorkflowTaskStartedEventAttributes {
            identity: "worker-1".to_owned(),
            ..Default::default()
        }),
        Attributes::WorkflowTaskCompletedEventAttributes(it::WorkflowTaskCompletedEventAttributes {
            started_event_id: 4,
            ..Default::default()
        }),
        Attributes::ActivityTaskScheduledEventAttributes(it::ActivityTaskScheduledEventAttributes {
            activity_type: charge,
            workflow_task_completed_event_id: 5,
            ..Default::default()
        }),
        Attributes::TimerStartedEventAttributes(it::TimerStartedEventAttributes {
            start_to_fire_timeout: minute,
            workflow_task_completed_event_id: 5,
            ..Default::default()
        }),
        signal("late"),
        Attributes::ActivityTaskStartedEventAttributes(it::ActivityTaskStartedEventAttributes {
            scheduled_event_id: 6,
            attempt: 3,
            ..Default::default()
        }),
        Attributes::ActivityTaskCompletedEventAttributes(it::ActivityTaskCompletedEventAttributes {
            scheduled_event_id: 6,
            ..Default::default()
        }),
        Attributes::WorkflowTaskScheduledEventAttributes(Default::default()),
        Attributes::WorkflowTaskStartedEventAttributes(Default::default()),
        Attributes::WorkflowTaskCompletedEventAttributes(it::WorkflowTaskCompletedEventAttributes {
            started_event_id: 12,
            ..Default::default()
        }),
        Attributes::WorkflowExecutionCompletedEventAttributes(it::WorkflowExecutionCompletedEventAttributes {
            workflow_task_completed_event_id: 13,
            ..Default::default()
        }),
    ];
    (1..).zip(events).map(|(id, attributes)| event(id, attributes)).collect()
}

#[test]
fn each_event_has_its_state() {
    let mut state = ReplayedState::default();
    let told: Vec<String> = order()
        .iter()
        .map(|event| {
            state.take(event);
            let names = |spans: Vec<&TimelineSpan>| {
                spans.iter().map(|span| format!("{}×{}", span.label, span.attempt)).collect::<Vec<_>>().join(", ")
            };
            let code = match &state.code {
                WorkflowTaskState::Idle => "idle".to_owned(),
                WorkflowTaskState::Due(since) => format!("due since {}", since.as_nanos() / 1_000_000_000),
                WorkflowTaskState::Runs(worker) => format!("with {worker}"),
                WorkflowTaskState::Ended => "ended".to_owned(),
            };
            format!("{code} | {} | {}", names(state.in_flight().collect()), names(state.unseen().collect()))
        })
        .collect();
    let expected = [
        "idle |  | ",
        "due since 2 |  | ",
        "due since 2 |  | signal early×1",
        "with worker-1 |  | signal early×1",
        "idle |  | ",
        "idle | charge×0 | ",
        "idle | charge×0, timer of 1 min×0 | ",
        "idle | charge×0, timer of 1 min×0 | signal late×1",
        "idle | charge×3, timer of 1 min×0 | signal late×1",
        "idle | timer of 1 min×0 | signal late×1",
        "due since 11 | timer of 1 min×0 | signal late×1",
        "with  | timer of 1 min×0 | signal late×1",
        "idle | timer of 1 min×0 | ",
        "ended | timer of 1 min×0 | ",
    ];
    assert_eq!(told, expected);
}

#[test]
fn a_new_run_begins_where_the_event_was_decided_or_first_known() {
    let events = order();
    for (shown, decided, expected) in
        [(1, 0, Some(5)), (5, 5, Some(5)), (6, 5, Some(5)), (8, 5, Some(13)), (10, 5, Some(13)), (14, 13, Some(13))]
    {
        let event = &events[shown - 1];
        assert_eq!(reset_point(event, &events, decided), expected, "event {shown}");
    }
    assert_eq!(reset_point(&events[9], &events[..10], 5), Some(5), "nobody has reacted to it yet");
    assert_eq!(reset_point(&events[1], &events[..2], 0), None);
}
