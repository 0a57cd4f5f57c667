//! Builds the bars of an execution's timeline from a page of its history.

use std::{collections::HashMap, time::Duration};

use perdure_kernel::Timestamp;
use perdure_proto::api::history::HistoryEvent;

use crate::{
    display,
    effects::{Effect, OperationOutcome, effect},
    events::EventCategory,
};

/// An operation with its start and end time.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TimelineSpan {
    pub(crate) kind: EventCategory,
    pub(crate) label: String,
    /// The id of the event that began it.
    pub(crate) event: i64,
    pub(crate) from: Timestamp,
    /// When it ended; equal to `from` for an instantaneous event.
    pub(crate) until: Option<Timestamp>,
    pub(crate) end: OperationOutcome,
    /// When a timer fires.
    pub(crate) due: Option<Timestamp>,
    /// The attempt number of its last start.
    pub(crate) attempt: i32,
}

impl TimelineSpan {
    /// A pending span.
    pub(crate) fn new(event: i64, from: Timestamp, kind: EventCategory, label: String) -> Self {
        Self { kind, label, event, from, until: None, end: OperationOutcome::Open, due: None, attempt: 1 }
    }
}

/// The spans of these events, in the order in which they began. `events` are in the order of their ids.
pub(crate) fn spans(events: &[HistoryEvent]) -> Vec<TimelineSpan> {
    let mut spans = TimelineSpans { all: Vec::new(), by_event: HashMap::new(), first: Timestamp::default() };
    spans.first = events.first().map(at).unwrap_or_default();
    for event in events {
        spans.take(event);
    }
    spans.all
}

struct TimelineSpans {
    all: Vec<TimelineSpan>,
    /// Indexes into `all`, by the id of the event that began the span.
    by_event: HashMap<i64, usize>,
    first: Timestamp,
}

/// When an event was written.
pub(crate) fn at(event: &HistoryEvent) -> Timestamp {
    event.event_time.as_ref().map(Timestamp::from_proto).unwrap_or_default()
}

impl TimelineSpans {
    fn begin(&mut self, event: &HistoryEvent, kind: EventCategory, label: String) -> &mut TimelineSpan {
        let place = self.all.len();
        self.by_event.insert(event.event_id, place);
        self.all.push(TimelineSpan::new(event.event_id, at(event), kind, label));
        &mut self.all[place]
    }

    /// The span that event `began` opened. A span from an earlier page starts at this page's first event.
    fn of(&mut self, began: i64, kind: EventCategory) -> &mut TimelineSpan {
        let place = *self.by_event.entry(began).or_insert_with(|| {
            let label = format!("started by event {}", display::count(began));
            self.all.push(TimelineSpan::new(began, self.first, kind, label));
            self.all.len() - 1
        });
        &mut self.all[place]
    }

    /// Adds an instantaneous span.
    fn mark(&mut self, event: &HistoryEvent, label: String, end: OperationOutcome) {
        let span = self.begin(event, EventCategory::Message, label);
        (span.until, span.end) = (Some(span.from), end);
    }

    fn take(&mut self, event: &HistoryEvent) {
        match effect(event) {
            Effect::Begins { kind, label, takes } => {
                self.begin(event, kind, label).due = takes.map(|time| at(event) + time);
            }
            Effect::Taken { began, kind, attempt } => self.of(began, kind).attempt = attempt,
            Effect::Ends { began, kind, end } => {
                let span = self.of(began, kind);
                (span.until, span.end) = (Some(at(event)), end);
            }
            Effect::Comes { label, end } => self.mark(event, label, end),
            Effect::Trouble { label } => self.mark(event, label.to_owned(), OperationOutcome::Badly),
            Effect::Nothing => {}
        }
    }
}

/// Maps times to percentages of the timeline's width.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scale {
    from: Timestamp,
    whole: Duration,
}

impl Scale {
    /// A scale that covers `first`, `last` and all `spans`.
    pub(crate) fn of(spans: &[TimelineSpan], first: Timestamp, last: Timestamp) -> Self {
        let from = spans.iter().map(|span| span.from).min().unwrap_or(first).min(first);
        let until = spans.iter().filter_map(|span| span.until).max().unwrap_or(last).max(last);
        Self { from, whole: until.since(from).max(Duration::from_millis(1)) }
    }

    /// The position of an instant, in percent.
    pub(crate) fn place(&self, at: Timestamp) -> f64 {
        (at.since(self.from).as_secs_f64() / self.whole.as_secs_f64() * 100.0).clamp(0.0, 100.0)
    }

    /// The duration that the scale covers.
    pub(crate) fn whole(&self) -> Duration {
        self.whole
    }
}

#[cfg(test)]
mod tests {
    use perdure_proto::api::{
        common::ActivityType,
        history::{
            ActivityTaskCompletedEventAttributes, ActivityTaskScheduledEventAttributes, TimerStartedEventAttributes,
            history_event::Attributes,
        },
    };

    use super::*;

    fn event(event_id: i64, second: i64, attributes: Attributes) -> HistoryEvent {
        let event_time = Some(Timestamp::from_nanos(second * 1_000_000_000).to_proto());
        HistoryEvent { event_id, event_time, attributes: Some(attributes), ..Default::default() }
    }

    fn scheduled(id: i64, second: i64) -> HistoryEvent {
        let activity_type = Some(ActivityType { name: "charge".to_owned() });
        let attributes = ActivityTaskScheduledEventAttributes { activity_type, ..Default::default() };
        event(id, second, Attributes::ActivityTaskScheduledEventAttributes(attributes))
    }

    fn completed(id: i64, second: i64, scheduled_event_id: i64) -> HistoryEvent {
        let attributes = ActivityTaskCompletedEventAttributes { scheduled_event_id, ..Default::default() };
        event(id, second, Attributes::ActivityTaskCompletedEventAttributes(attributes))
    }

    #[test]
    fn related_events_form_one_span() {
        let timer = TimerStartedEventAttributes {
            start_to_fire_timeout: Some(perdure_kernel::time::span_to_proto(Duration::from_secs(60))),
            ..Default::default()
        };
        let spans = spans(&[
            scheduled(5, 10),
            event(6, 11, Attributes::TimerStartedEventAttributes(timer)),
            completed(9, 15, 5),
        ]);
        let told: Vec<_> = spans.iter().map(|span| (span.label.as_str(), span.end, span.event)).collect();
        assert_eq!(told, [("charge", OperationOutcome::Completed, 5), ("timer of 1 min", OperationOutcome::Open, 6)]);
        assert_eq!(spans[0].until, Some(Timestamp::from_nanos(15_000_000_000)));
        assert_eq!(spans[1].due, Some(Timestamp::from_nanos(71_000_000_000)));
        let scale = Scale::of(&spans, spans[0].from, Timestamp::from_nanos(20_000_000_000));
        assert_eq!((scale.place(spans[0].from), scale.place(Timestamp::from_nanos(15_000_000_000))), (0.0, 50.0));
    }

    #[test]
    fn what_began_on_an_earlier_page_begins_with_this_one() {
        let spans = spans(&[scheduled(900, 10), completed(901, 12, 17)]);
        assert_eq!((spans[1].label.as_str(), spans[1].from), ("started by event 17", spans[0].from));
    }
}
