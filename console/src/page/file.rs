//! History import. The browser keeps the file and uploads it for each page; the server stores nothing.

use maud::{Markup, html};
use perdure_kernel::Timestamp;
use perdure_proto::api::history::{HistoryEvent, history_event::Attributes};

use super::{
    MenuSection, Page, PageError,
    history::{HistorySource, data, line, moment, row},
    parts,
};
use crate::{
    address::UrlBuilder,
    display, events,
    file::{self, EVENTS_MAX, FilePage, SIZE_MAX},
    page_request::PageRequest,
};

/// Renders the file picker, and the history if a file was uploaded.
pub(crate) async fn page(visit: &PageRequest) -> Result<Page, PageError> {
    let rendered = match &visit.file {
        Some(file) => match rendered(visit, &file.bytes).await {
            Ok(rendered) => rendered,
            Err(why) => html! { p.mistake role="alert" { (why) } },
        },
        None => html! {},
    };
    let body = html! {
        h1 { "Import history" }
        p.lead {
            "A file from " code { "temporal workflow show --output json" } " or from " em { "Download" }
            " on a workflow's page, up to " (display::bytes(SIZE_MAX as u64)) ". It is not stored."
        }
        input type="file" id="history" aria-label="History file" accept=".json,application/json,text/plain"
            data-token=(visit.form_token) data-max=(SIZE_MAX);
        noscript { p.mistake { "This page needs JavaScript." } }
        div #file aria-live="polite" { (rendered) }
    };
    Ok(Page::new(MenuSection::Elsewhere, "", "Import history", body))
}

async fn rendered(visit: &PageRequest, bytes: &[u8]) -> Result<Markup, String> {
    let text = file::text(bytes).await?;
    if let Ok(id) = visit.parameter("event").parse() {
        let found = file::moment(&text, id).await?.ok_or_else(|| format!("The file has no event {id}."))?;
        return Ok(
            html! { p { a href=(UrlBuilder::file()) { "Full history" } } (moment(&found, &HistorySource::File)) },
        );
    }
    let from = visit.parameter("from").parse().unwrap_or_default();
    let part = file::part(&text, from).await?;
    if from > 0 && from >= part.length {
        return Err(format!("The file has no more than {from} events."));
    }
    Ok(history(&part, from))
}

fn history(part: &FilePage, from: usize) -> Markup {
    let FilePage { length, first, last, events } = part;
    let at = |event: Option<&HistoryEvent>| event.and_then(|event| display::timestamp(event.event_time.as_ref()));
    let began = at(first.as_ref()).unwrap_or_default();
    let end = at(last.as_ref()).unwrap_or_default();
    let has_ended =
        last.as_ref().is_some_and(|last| events::kind(last) == events::EventCategory::Execution && *length > 1);
    let started = first.as_ref().and_then(|first| match &first.attributes {
        Some(Attributes::WorkflowExecutionStartedEventAttributes(started)) => Some(started),
        _ => None,
    });
    let queue = started.and_then(|started| started.task_queue.as_ref()).map(|queue| queue.name.as_str());
    let count = |number: usize| display::count(i64::try_from(number).unwrap_or(i64::MAX));
    let there = |from: usize| UrlBuilder::file().with("from", &from.to_string());
    let next = from + EVENTS_MAX;
    html! {
        h2 { (started.map(|started| events::workflow(started.workflow_type.as_ref())).unwrap_or("Event history")) }
        (parts::facts([
            ("Workflow ID", parts::text(started.map(|started| started.workflow_id.as_str()).unwrap_or_default())),
            ("Task queue", parts::text(queue.unwrap_or_default())),
            ("Started", if began == Timestamp::default() { html! {} } else { display::time(began) }),
            (if has_ended { "Ended" } else { "Last event" }, display::time(end)),
            ("Duration", parts::text(display::duration(end.since(began)))),
        ]))
        (line(events, false, end))
        (data(&HistorySource::File, first.as_ref(), last.as_ref()))
        div.bar {
            h2 {
                "Events "
                span.quiet {
                    @if events.len() < *length { (count(from + 1)) " to " (count(from + events.len())) " of " }
                    (count(*length))
                }
            }
            label.switch { input type="checkbox" id="tasks"; "Workflow tasks" }
        }
        ol.events { @for event in events { (row(event, &HistorySource::File, began)) } }
        (parts::pages((from > 0).then(UrlBuilder::file).as_ref(), (next < *length).then(|| there(next)).as_ref()))
    }
}
