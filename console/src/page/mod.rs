//! The pages, one per file, and their shared layout.

pub(crate) mod actions;
pub(crate) mod actors;
pub(crate) mod batches;
pub(crate) mod cluster;
pub(crate) mod codec;
pub(crate) mod execution;
pub(crate) mod executions;
pub(crate) mod failures;
pub(crate) mod file;
mod filter;
mod history;
pub(crate) mod namespaces;
mod parts;
pub(crate) mod problem;
pub(crate) mod queues;
pub(crate) mod schedules;
pub(crate) mod sign_in;
pub(crate) mod start_batch;
mod time_line;

use http::StatusCode;
use maud::{DOCTYPE, Markup, html};

use crate::{Console, address::UrlBuilder, assets, page_request::PageRequest, reply::PageResponse};
pub(crate) use problem::PageError;

/// Parts of the console, in the order of the menu.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MenuSection {
    Executions,
    Schedules,
    Queues,
    Batches,
    Actors,
    Namespaces,
    Cluster,
    /// Not in the menu.
    Elsewhere,
}

/// Menu entries of a namespace, with their last URL segment.
const OF_NAMESPACE: [(MenuSection, &str, &str); 5] = [
    (MenuSection::Executions, "workflows", "Workflows"),
    (MenuSection::Schedules, "schedules", "Schedules"),
    (MenuSection::Queues, "task-queues", "Task queues"),
    (MenuSection::Batches, "batch-operations", "Batch operations"),
    (MenuSection::Actors, "actors", "Actors"),
];

/// Menu entries of the cluster.
const OF_SERVER: [(MenuSection, &str, &str); 2] =
    [(MenuSection::Namespaces, "/namespaces", "Namespaces"), (MenuSection::Cluster, "/cluster", "Cluster")];

/// A page without the shared layout.
#[derive(Clone, Debug)]
pub(crate) struct Page {
    pub(crate) status: StatusCode,
    pub(crate) title: String,
    pub(crate) section: MenuSection,
    /// The page's namespace; empty for none.
    pub(crate) namespace: String,
    /// Whether the page refreshes itself while it is visible.
    pub(crate) is_live: bool,
    pub(crate) body: Markup,
}

impl Page {
    /// A page that does not refresh.
    pub(crate) fn new(section: MenuSection, namespace: &str, title: impl Into<String>, body: Markup) -> Self {
        let (title, namespace) = (title.into(), namespace.to_owned());
        Self { status: StatusCode::OK, title, section, namespace, is_live: false, body }
    }

    /// Makes the page refresh itself. Only elements with `data-live` and an id are replaced.
    pub(crate) fn live(self) -> Self {
        Self { is_live: true, ..self }
    }
}

/// The result of a handler.
#[derive(Debug)]
pub(crate) enum HandlerResult {
    Page(Page),
    /// A download or a redirect.
    Other(PageResponse),
}

/// A page with the menu.
pub(crate) fn framed(console: &Console, visit: &PageRequest, page: &Page, namespaces: &[String]) -> PageResponse {
    let namespace = if page.namespace.is_empty() { "default" } else { &page.namespace };
    let current = |section| (section == page.section).then_some("page");
    let menu = html! {
        nav aria-label="Pages" {
            @for (section, path, name) in OF_NAMESPACE {
                a href=(UrlBuilder::of(namespace, path)) aria-current=[current(section)] { (name) }
            }
            span.apart {}
            @for (section, path, name) in OF_SERVER {
                a href=(path) aria-current=[current(section)] { (name) }
            }
        }
    };
    // Switching namespaces stays in the same section, if it is a per-namespace one.
    let (_, same, _) = OF_NAMESPACE.into_iter().find(|(it, ..)| *it == page.section).unwrap_or(OF_NAMESPACE[0]);
    let chooser = html! {
        details.chooser {
            summary { span.quiet { "Namespace" } " " strong { (namespace) } }
            ul {
                @for name in namespaces {
                    li {
                        a href=(UrlBuilder::of(name, same)) aria-current=[(name == namespace).then_some("true")] { (name) }
                    }
                }
                li.last { a href="/namespaces" { "All namespaces" } }
            }
        }
    };
    let foot = html! {
        a href="/codec" { "Codec server" }
        a href=(UrlBuilder::file()) { "Import history" }
        a href="/sign-in" { (if visit.credential.is_some() { "Sign out" } else { "Sign in" }) }
    };
    PageResponse::page(page.status, document(console, page, Some(visit), &html! { (chooser) (menu) }, &foot))
}

/// A page without the menu, for requests that were rejected before routing.
pub(crate) fn bare(console: &Console, page: &Page) -> PageResponse {
    PageResponse::page(page.status, document(console, page, None, &html! {}, &html! {}))
}

fn document(console: &Console, page: &Page, visit: Option<&PageRequest>, menu: &Markup, foot: &Markup) -> Markup {
    let codec = visit.and_then(|visit| visit.codec.as_ref());
    // The script needs the token but cannot read the HttpOnly cookie.
    let token = codec.filter(|codec| codec.takes_token).and_then(|_| visit?.credential.as_deref());
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (page.title) " · Perdure" }
                link rel="icon" type="image/svg+xml" href=(assets::address("icon.svg"));
                link rel="stylesheet" href=(assets::address("console.css"));
                script src=(assets::address("console.js")) defer {}
            }
            body data-live[page.is_live] data-namespace=(page.namespace) data-codec=[codec.map(|codec| &codec.endpoint)]
                data-codec-token=[token] data-codec-credentials[codec.is_some_and(|codec| codec.takes_credentials)] {
                a.skip href="#main" { "Skip to content" }
                header.top {
                    a.brand href="/" { img src=(assets::address("icon.svg")) alt="" width="24" height="24"; "Perdure" }
                    (menu)
                }
                main #main tabindex="-1" { (page.body) }
                footer { span { "Perdure " (console.version) } (foot) span #state role="status" {} }
            }
        }
    }
}
