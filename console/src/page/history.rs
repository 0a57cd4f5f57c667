//! Renders histories, from an execution or an imported file.

use maud::{Markup, html};
use perdure_kernel::Timestamp;
use perdure_proto::api::{
    common::Payloads,
    history::{HistoryEvent, history_event::Attributes},
};

use super::time_line;
use crate::{
    address::UrlBuilder,
    display, events,
    history::EventView,
    payload::{self, Extent},
    spans::{TimelineSpan, spans},
    state::{ReplayedState, WorkflowTaskState, reset_point},
    values,
};

/// Maximum pending operations listed.
const IN_FLIGHT_MAX: usize = 100;

/// The source of a history, which determines the URLs of its events.
#[derive(Clone, Debug)]
pub(crate) enum HistorySource {
    /// The page of an execution.
    Execution(UrlBuilder),
    /// An imported file.
    File,
}

impl HistorySource {
    /// The URL of an event's page.
    pub(crate) fn event(&self, id: i64) -> UrlBuilder {
        match self {
            Self::Execution(address) => address.clone().to("events").to(&id.to_string()),
            Self::File => UrlBuilder::file().with("event", &id.to_string()),
        }
    }
}

/// The workflow's input, and its result or failure.
pub(crate) fn data(source: &HistorySource, first: Option<&HistoryEvent>, last: Option<&HistoryEvent>) -> Markup {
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

/// The timeline of `events`. With `continues` it extends to `now`.
pub(crate) fn line(events: &[HistoryEvent], continues: bool, now: Timestamp) -> Markup {
    let spans = spans(events);
    let at = |event: Option<&HistoryEvent>| {
        event.and_then(|event| display::timestamp(event.event_time.as_ref())).unwrap_or(now)
    };
    let last = if continues { now } else { at(events.last()) };
    html! {
        @if !spans.is_empty() {
            h2 { "Timeline" }
            (time_line::bars(&spans, (at(events.first()), last), now))
        }
    }
}

/// An event as a one-line summary that expands to its details.
pub(crate) fn row(event: &HistoryEvent, source: &HistorySource, began: Timestamp) -> Markup {
    let at = display::timestamp(event.event_time.as_ref()).unwrap_or(began);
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
                    span.at title=(at.to_proto().to_string()) { "+" (display::duration(at.since(began))) }
                }
                div.told {
                    p { (display::time(at)) " " a href=(whole) { "State after this event" } }
                    (values::event(event, Extent::Beginning(&whole.to_string())))
                }
            }
        }
    }
}

/// One event with its full payloads, and the state after it.
pub(crate) fn moment(moment: &EventView, source: &HistorySource) -> Markup {
    let EventView { event, state, around } = moment;
    let (id, at) = (event.event_id, display::timestamp(event.event_time.as_ref()).unwrap_or_default());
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
        HistorySource::Execution(address) => reset_point(event, around, state.decided)
            .map(|_| address.clone().to("reset").with("event", &id.to_string())),
        HistorySource::File => None,
    };
    html! {
        div.title { h1 { (events::name(event)) } span.quiet { "event " (id) ", " (display::time(at)) } }
        nav.actions aria-label="Events" {
            (step(id.saturating_sub(1), "← Earlier", "prev", "ArrowLeft"))
            (step(id.saturating_add(1), "Later →", "next", "ArrowRight"))
            @if let Some(reset) = reset { a.button href=(reset) { "Reset to here" } }
        }
        div.data {
            section { h2 { "Event details" } (values::event(event, Extent::Whole)) }
            section { h2 { "State after this event" } (state_summary(state, source, at)) }
        }
    }
}

fn state_summary(state: &ReplayedState, source: &HistorySource, now: Timestamp) -> Markup {
    let (severity, code) = match &state.code {
        WorkflowTaskState::Idle => ("well", "No workflow task was pending.".to_owned()),
        WorkflowTaskState::Due(since) if *since == now => {
            ("well", "A workflow task had just been scheduled.".to_owned())
        }
        WorkflowTaskState::Due(since) => {
            ("troubled", format!("A workflow task had waited {} for a worker.", display::duration(now.since(*since))))
        }
        WorkflowTaskState::Runs(worker) if worker.is_empty() => {
            ("well", "A worker was running a workflow task.".to_owned())
        }
        WorkflowTaskState::Runs(worker) => ("well", format!("Worker {worker} was running a workflow task.")),
        WorkflowTaskState::Ended => ("done", "The workflow was closed.".to_owned()),
    };
    html! {
        p.wait.(severity) { (code) }
        (span_list("Pending", state.in_flight(), source, now))
        (span_list("Not yet delivered to the workflow", state.unseen(), source, now))
        @if state.in_flight().len() + state.unseen().len() == 0 { p.quiet { "Nothing else was pending." } }
    }
}

fn span_list<'a>(
    name: &str,
    spans: impl ExactSizeIterator<Item = &'a TimelineSpan>,
    source: &HistorySource,
    now: Timestamp,
) -> Markup {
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

/// The elapsed or remaining time of a pending operation.
fn since(span: &TimelineSpan, now: Timestamp) -> String {
    let so_far = display::duration(now.since(span.from));
    match span.due {
        Some(due) if due > now => format!("{} left", display::duration(due.since(now))),
        Some(_) => "due".to_owned(),
        None if span.attempt > 1 => format!("{so_far} so far, attempt {}", span.attempt),
        None => format!("{so_far} so far"),
    }
}
