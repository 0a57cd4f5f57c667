//! Components shared by several pages.

use maud::{Markup, html};
use perdure_proto::api::{common::Payloads, enums::WorkflowExecutionStatus as Status};

use super::PageError;
use crate::{address::UrlBuilder, json, page_request::PageRequest, payload};

/// The hidden field with the CSRF token.
pub(crate) fn token(visit: &PageRequest) -> Markup {
    html! { input type="hidden" name="token" value=(visit.form_token); }
}

/// The field for an input, which [`input`] reads.
pub(crate) fn input_field(visit: &PageRequest) -> Markup {
    html! {
        label {
            "Input (JSON)" textarea name="input" rows="4" spellcheck="false" placeholder="{\"name\": \"value\"}" {
                (visit.field("input"))
            }
        }
        p.hint { "Leave empty for no input. A string needs quotes." }
    }
}

/// A form's input: the codec server's encoding if present, or else the typed JSON.
pub(crate) fn input(visit: &PageRequest) -> Result<Option<Payloads>, PageError> {
    match json::payloads_from_json(visit.field("encoded")) {
        Some(encoded) => Ok(Some(encoded)),
        None => payload::typed(visit.field("input")).map_err(PageError::Wrong),
    }
}

/// Each status with its name in filters, its label and its CSS class.
const STATUSES: [(Status, &str, &str, &str); 8] = [
    (Status::Running, "Running", "Running", "s-running"),
    (Status::Paused, "Paused", "Paused", "s-stuck"),
    (Status::Completed, "Completed", "Completed", "s-well"),
    (Status::Failed, "Failed", "Failed", "s-bad"),
    (Status::TimedOut, "TimedOut", "Timed out", "s-bad"),
    (Status::Terminated, "Terminated", "Terminated", "s-stuck"),
    (Status::Canceled, "Canceled", "Canceled", "s-quiet"),
    (Status::ContinuedAsNew, "ContinuedAsNew", "Continued as new", "s-quiet"),
];

/// The names of statuses in filters, in the order in which they are shown.
pub(crate) fn status_names() -> impl Iterator<Item = &'static str> {
    STATUSES.iter().map(|(_, name, ..)| *name)
}

/// The label of a status, given its name in filters.
pub(crate) fn status_text(name: &str) -> Option<&'static str> {
    STATUSES.iter().find(|(_, known, ..)| *known == name).map(|(_, _, text, _)| *text)
}

/// A status badge, with both a colour and a label.
pub(crate) fn status(status: Status) -> Markup {
    let known = STATUSES.iter().find(|(it, ..)| *it == status);
    let (text, class) = known.map_or(("Unknown", "s-quiet"), |(_, _, text, class)| (text, class));
    html! { span.status.(class) { (text) } }
}

/// A table column and its heading.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TableColumn {
    Text(&'static str),
    /// Right-aligned.
    Number(&'static str),
}

/// A table's header row.
pub(crate) fn head(columns: &[TableColumn]) -> Markup {
    html! {
        thead {
            tr {
                @for column in columns {
                    @match column {
                        TableColumn::Text(name) => th { (name) },
                        TableColumn::Number(name) => th.number { (name) },
                    }
                }
            }
        }
    }
}

/// A coloured badge.
pub(crate) fn badge(text: &str, class: &str) -> Markup {
    html! { span.status.(class) { (text) } }
}

/// A link to an execution, labelled with its workflow id.
pub(crate) fn execution(namespace: &str, workflow: &str, run: &str) -> Markup {
    html! { a href=(UrlBuilder::execution(namespace, workflow, run)) { (workflow) } }
}

/// The confirmation selected by the `done` parameter, which is set by the redirect after a change.
pub(crate) fn done(visit: &PageRequest, texts: &[(&str, &str)]) -> Markup {
    let done = visit.parameter("done");
    let text = texts.iter().find(|(name, _)| *name == done).map(|(_, text)| *text);
    html! { @if let Some(text) = text { p.done role="status" { (text) } } }
}

/// A list of labelled values. Empty values are omitted.
pub(crate) fn facts(facts: impl IntoIterator<Item = (&'static str, Markup)>) -> Markup {
    html! {
        dl.facts {
            @for (name, value) in facts {
                @if !value.0.is_empty() { div { dt { (name) } dd { (value) } } }
            }
        }
    }
}

/// Plain text as a value for [`facts`].
pub(crate) fn text(text: impl AsRef<str>) -> Markup {
    html! { (text.as_ref()) }
}

/// The empty state of a list.
pub(crate) fn nothing(what: &str, advice: &Markup) -> Markup {
    html! { div.nothing { p { strong { (what) } } (advice) } }
}

/// Links to a list's first and next page.
pub(crate) fn pages(first: Option<&UrlBuilder>, next: Option<&UrlBuilder>) -> Markup {
    html! {
        @if first.is_some() || next.is_some() {
            nav.pages aria-label="Pagination" {
                @if let Some(first) = first { a href=(first) { "First page" } }
                @if let Some(next) = next { a.next rel="next" href=(next) { "Next page" } }
            }
        }
    }
}
