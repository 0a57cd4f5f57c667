//! The workflow list of a namespace, which is the console's start page.

use std::{collections::BTreeMap, time::Duration};

use maud::{Markup, html};
use perdure_proto::api::{
    common::Payload,
    workflow::WorkflowExecutionInfo,
    workflowservice::{
        CountWorkflowExecutionsRequest, CountWorkflowExecutionsResponse, ListWorkflowExecutionsRequest,
        ListWorkflowExecutionsResponse,
    },
};

use super::{
    MenuSection, Page, PageError,
    filter::{self, FilterForm},
    namespaces,
    parts::{
        self,
        TableColumn::{Number, Text},
    },
};
use crate::{
    Console,
    address::{UrlBuilder, token_text},
    caller::ask,
    display,
    events::workflow,
    page_request::PageRequest,
    payload,
    reply::PageResponse,
};

/// Executions per page.
const PAGE_SIZE: i32 = 50;

/// Redirects `/` to the `default` namespace, or else to the first visible one.
pub(crate) async fn first(visit: &PageRequest) -> Result<PageResponse, PageError> {
    let names = namespaces::names(&visit.caller).await;
    let usual = names.iter().find(|name| *name == "default").or(names.first()).map_or("default", String::as_str);
    Ok(PageResponse::see(&UrlBuilder::of(usual, "workflows").to_string()))
}

/// Renders the list.
pub(crate) async fn page(console: &Console, visit: &PageRequest, namespace: &str) -> Result<Page, PageError> {
    let caller = &visit.caller;
    let filter = FilterForm { text: visit.parameter("query"), status: visit.parameter("status") };
    let page_token = visit.page_token()?;
    let is_first = page_token.is_empty();
    let request = ListWorkflowExecutionsRequest {
        namespace: namespace.to_owned(),
        page_size: PAGE_SIZE,
        next_page_token: page_token,
        query: filter.query(),
    };
    let counted = CountWorkflowExecutionsRequest { namespace: namespace.to_owned(), query: filter.counts() };
    let (listed, counts, attributes) = tokio::join!(
        async { ask!(caller, workflows, list_workflow_executions, request) },
        async { ask!(caller, workflows, count_workflow_executions, counted) },
        filter::attributes(caller, namespace),
    );
    // Show an invalid filter's error beside the form, so that the user can edit it.
    let (listed, mistake) = match listed {
        Ok(listed) => (listed, None),
        Err(problem) if !filter.text.is_empty() => {
            (ListWorkflowExecutionsResponse::default(), Some(problem.about_input()?))
        }
        Err(problem) => return Err(problem),
    };
    let ListWorkflowExecutionsResponse { executions, next_page_token } = listed;
    let next = (!next_page_token.is_empty())
        .then(|| filter.address(namespace, filter.status).with("page", &token_text(&next_page_token)));
    let beginning = (!is_first).then(|| filter.address(namespace, filter.status));
    let is_filtered = !filter.text.is_empty() || !filter.status.is_empty();
    let body = html! {
        h1 { "Workflows" }
        (filter::form(namespace, &filter, &attributes, &executions))
        @if let Some(mistake) = &mistake { p.mistake role="alert" { (mistake) } }
        div #list data-live {
            @if let Ok(counts) = &counts { (statuses(namespace, &filter, counts)) }
            @if !executions.is_empty() {
                (table(visit, namespace, &executions))
                nav.actions aria-label="Actions on these workflows" {
                    a.button href=(UrlBuilder::of(namespace, "failures").with("query", filter.text)) { "Failure summary" }
                    a.button href=(UrlBuilder::of(namespace, "start-batch").with("query", filter.text).with("status", filter.status)) {
                        "Batch operation"
                    }
                }
            } @else if mistake.is_none() {
                (nothing(console, namespace, is_filtered))
            }
        }
        (parts::pages(beginning.as_ref(), next.as_ref()))
    };
    let page = Page::new(MenuSection::Executions, namespace, format!("Workflows in {namespace}"), body);
    Ok(if is_first && mistake.is_none() { page.live() } else { page })
}

/// Counts by status, each linking to the filtered list.
fn statuses(namespace: &str, filter: &FilterForm<'_>, counted: &CountWorkflowExecutionsResponse) -> Markup {
    let name = |payloads: &[Payload]| {
        payloads.first().map(|payload| payload::text(payload).trim_matches('"').to_owned()).unwrap_or_default()
    };
    let counts: BTreeMap<String, i64> =
        counted.groups.iter().map(|group| (name(&group.group_values), group.count)).collect();
    let all: i64 = counts.values().sum();
    let chip = |status: &str, text: &str, count: i64| {
        html! {
            a href=(filter.address(namespace, status)) aria-current=[(filter.status == status).then_some("true")] {
                (text) " " b { (display::count(count)) }
            }
        }
    };
    html! {
        nav.chips aria-label="By status" {
            (chip("", "All", all))
            @for status in parts::status_names() {
                @let count = counts.get(status).copied().unwrap_or_default();
                @if count > 0 || status == filter.status {
                    (chip(status, parts::status_text(status).unwrap_or_default(), count))
                }
            }
        }
    }
}

/// A table of executions.
pub(crate) fn table(visit: &PageRequest, namespace: &str, executions: &[WorkflowExecutionInfo]) -> Markup {
    html! {
        table.list {
            (parts::head(&[
                Text("Status"), Text("Workflow ID"), Text("Type"), Text("Task queue"),
                Text("Started"), Number("Duration"),
            ]))
            tbody {
                @for info in executions {
                    @let execution = info.execution.clone().unwrap_or_default();
                    tr {
                        td { (parts::status(info.status())) }
                        td.main { (parts::execution(namespace, &execution.workflow_id, &execution.run_id)) }
                        td data-name="Type" { (workflow(info.r#type.as_ref())) }
                        td data-name="Task queue" { (info.task_queue) }
                        td data-name="Started" { (display::moment_of(info.start_time.as_ref(), visit.now)) }
                        td.number data-name="Duration" { (duration_or_age(info, visit)) }
                    }
                }
            }
        }
    }
}

/// The execution's duration, or its age if it is still open.
pub(crate) fn duration_or_age(info: &WorkflowExecutionInfo, visit: &PageRequest) -> String {
    let Some(start) = display::timestamp(info.start_time.as_ref()) else { return String::new() };
    match display::timestamp(info.close_time.as_ref()) {
        Some(close) => display::duration(close.since(start)),
        None => match visit.now.since(start).as_secs() {
            0 => "just started".to_owned(),
            seconds => format!("{} so far", display::duration(Duration::from_secs(seconds))),
        },
    }
}

/// The empty state of the list.
fn nothing(console: &Console, namespace: &str, is_filtered: bool) -> Markup {
    if is_filtered {
        let advice = html! { p { a href=(UrlBuilder::of(namespace, "workflows")) { "Show all" } } };
        return parts::nothing("No workflows match this filter.", &advice);
    }
    let server = &console.server;
    let advice = html! {
        p {
            "Connect a Temporal SDK to " code { (server) }
            " and start a workflow; it will appear here. To try it without code, use " code { "temporal" } ":"
        }
        pre {
            "temporal workflow start --type Hello --task-queue hello --workflow-id hello \\\n    --namespace " (namespace) " --address " (server)
        }
    };
    parts::nothing("No workflows in this namespace yet.", &advice)
}
