//! What pages show of a history, wherever it comes from: an execution or a file.

use maud::{Markup, html};
use perdure_kernel::Timestamp;
use perdure_proto::api::{
    common::Payloads,
    history::{HistoryEvent, history_event::Attributes},
};

use super::time_line;
use crate::{
    address::Address,
    events,
    history::Moment,
    payload::{self, Extent},
    spans::{Span, spans},
    state::{Code, State, reset_point},
    values, words,
};

/// What is listed of what was under way.
const IN_FLIGHT_MAX: usize = 100;

/// Where a history comes from, and so where the pages of its events are.
#[derive(Clone, Debug)]
pub(crate) enum Source {
    /// The page of an execution.
    Execution(Address),
    /// A file that a person has opened.
    File,
}

impl Source {
    /// The page of an event.
    pub(crate) fn event(&self, id: i64) -> Address {
        match self {
            Self::Execution(address) => address.clone().to("events").to(&id.to_string()),
            Self::File => Address::file().with("event", &id.to_string()),
        }
    }
}

/// What it was given, and what came of it.
pub(crate) fn data(source: &Source, first: Option<&HistoryEvent>, last: Option<&HistoryEvent>) -> Markup {
    let started = first.and_then(|event| match &event.attributes {
        Some(Attributes::WorkflowExecutionStartedEventAttributes(it)) => it.input.as_ref(),
        _ => None,
    });
    let event = |event: Option<&HistoryEvent>| source.event(event.map_or(1, |event| event.event_id)).to_string();
    let has = |payloads: Option<&Payloads>| payloads.is_some_and(|payloads| !payloads.payloads.is_empty());
    let end = match last.and_then(|event| event.attributes.as_ref()) {
        Some(Attributes::WorkflowExecutionCompletedEventAttributes(it)) if has(it.result.as_ref()) => {
            Some(("Result", payload::all(it.result.as_ref(), Extent::Beginning(&event(last)))))
        }
        Some(Attributes::WorkflowExecutionFailedEventAttributes(it)) => {
            it.failure.as_ref().map(|failure| ("Failure", values::failure(failure, Extent::Beginning(&event(last)))))
        }
        _ => None,
    };
    html! {
        @if has(started) || end.is_some() {
            div.data {
                @if has(started) {
                    section { h2 { "Input" } (payload::all(started, Extent::Beginning(&event(first)))) }
                }
                @if let Some((name, end)) = end { section { h2 { (name) } (end) } }
            }
        }
    }
}

/// The time line of some events. It goes on to `now` if the last of them is not the end.
pub(crate) fn line(events: &[HistoryEvent], goes_on: bool, now: Timestamp) -> Markup {
    let spans = spans(events);
    let at = |event: Option<&HistoryEvent>| {
        event.and_then(|event| words::timestamp(event.event_time.as_ref())).unwrap_or(now)
    };
    let last = if goes_on { now } else { at(events.last()) };
    html! {
        @if !spans.is_empty() {
            h2 { "Time line" }
            (time_line::bars(&spans, (at(events.first()), last), now))
        }
    }
}

/// An event in a line, with all that it tells behind that.
pub(crate) fn row(event: &HistoryEvent, source: &Source, began: Timestamp) -> Markup {
    let at = words::timestamp(event.event_time.as_ref()).unwrap_or(began);
    let whole = source.event(event.event_id);
    let noise = matches!(
        event.attributes,
        Some(
            Attributes::WorkflowTaskScheduledEventAttributes(_)
                | Attributes::WorkflowTaskStartedEventAttributes(_)
                | Attributes::WorkflowTaskCompletedEventAttributes(_)
        )
    );
    html! {
        li.(events::kind(event).class()).noise[noise] {
            details id={ "e" (event.event_id) } {
                summary {
                    span.id { (event.event_id) }
                    span.name { (events::name(event)) }
                    span.about { (events::about(event)) }
                    span.at title=(at.to_proto().to_string()) { "+" (words::duration(at.since(began))) }
                }
                div.told {
                    p { (words::time(at)) " " a href=(whole) { "How things stood then" } }
                    (values::event(event, Extent::Beginning(&whole.to_string())))
                }
            }
        }
    }
}

/// One event with all of its payloads, and how things stood after it.
pub(crate) fn moment(moment: &Moment, source: &Source) -> Markup {
    let Moment { event, state, around } = moment;
    let (id, at) = (event.event_id, words::timestamp(event.event_time.as_ref()).unwrap_or_default());
    let has = |id: i64| around.iter().any(|event| event.event_id == id);
    let step = |id: i64, name: &str, rel: &str, key: &str| {
        html! {
            @if has(id) {
                a.button rel=(rel) aria-keyshortcuts=(key) title={ "Key: " (key) } href=(source.event(id)) { (name) }
            } @else {
                span.button.off { (name) }
            }
        }
    };
    let reset = match source {
        Source::Execution(address) => reset_point(event, around, state.decided)
            .map(|_| address.clone().to("reset").with("event", &id.to_string())),
        Source::File => None,
    };
    html! {
        div.title { h1 { (events::name(event)) } span.quiet { "event " (id) ", " (words::time(at)) } }
        nav.actions aria-label="Events" {
            (step(id.saturating_sub(1), "← Earlier", "prev", "ArrowLeft"))
            (step(id.saturating_add(1), "Later →", "next", "ArrowRight"))
            @if let Some(reset) = reset { a.button href=(reset) { "Reset to here" } }
        }
        div.data {
            section { h2 { "What happened" } (values::event(event, Extent::Whole)) }
            section { h2 { "How things stood then" } (stood(state, source, at)) }
        }
    }
}

fn stood(state: &State, source: &Source, now: Timestamp) -> Markup {
    let (mood, code) = match &state.code {
        Code::Idle => ("well", "Its code had nothing to do but wait.".to_owned()),
        Code::Due(since) if *since == now => ("well", "Its code was to go on, as soon as a worker took it.".to_owned()),
        Code::Due(since) => {
            ("troubled", format!("Its code had waited for a worker for {}.", words::duration(now.since(*since))))
        }
        Code::Runs(worker) if worker.is_empty() => ("well", "A worker was running its code.".to_owned()),
        Code::Runs(worker) => ("well", format!("Worker {worker} was running its code.")),
        Code::Ended => ("done", "It had ended.".to_owned()),
    };
    html! {
        p.wait.(mood) { (code) }
        (things("Under way", state.in_flight(), source, now))
        (things("Not seen by its code yet", state.unseen(), source, now))
        @if state.in_flight().len() + state.unseen().len() == 0 { p.quiet { "Nothing else was under way." } }
    }
}

fn things<'a>(name: &str, spans: impl ExactSizeIterator<Item = &'a Span>, source: &Source, now: Timestamp) -> Markup {
    let more = spans.len().saturating_sub(IN_FLIGHT_MAX);
    html! {
        @if spans.len() > 0 {
            h3 { (name) }
            ol.things {
                @for span in spans.take(IN_FLIGHT_MAX) {
                    li.(span.kind.class()) {
                        a href=(source.event(span.event)) { (span.label) }
                        span.quiet { (since(span, now)) }
                    }
                }
            }
            @if more > 0 { p.quiet { "and " (more) " more" } }
        }
    }
}

/// How far something was.
fn since(span: &Span, now: Timestamp) -> String {
    let so_far = words::duration(now.since(span.from));
    match span.due {
        Some(due) if due > now => format!("{} left", words::duration(due.since(now))),
        Some(_) => "due".to_owned(),
        None if span.attempt > 1 => format!("{so_far} so far, attempt {}", span.attempt),
        None => format!("{so_far} so far"),
    }
}
