//! Batch operations: their progress, and stopping one.

use maud::{Markup, html};
use perdure_proto::api::{
    enums::{BatchOperationState as State, BatchOperationType},
    workflowservice::{DescribeBatchOperationRequest, ListBatchOperationsRequest, StopBatchOperationRequest},
};

use super::{
    HandlerResult, MenuSection, Page, PageError,
    parts::{self, TableColumn::Text},
};
use crate::{
    address::{UrlBuilder, token_text},
    caller::{IDENTITY, ask},
    display,
    page_request::PageRequest,
    reply::PageResponse,
};

/// Batch operations per page.
const PAGE_SIZE: i32 = 50;

const DONE: &[(&str, &str)] = &[("stop", "Batch operation stopped. Its changes are not rolled back.")];

/// Lists the batch operations of a namespace.
pub(crate) async fn list(visit: &PageRequest, namespace: &str) -> Result<Page, PageError> {
    let request = ListBatchOperationsRequest {
        namespace: namespace.to_owned(),
        page_size: PAGE_SIZE,
        next_page_token: visit.page_token()?,
    };
    let is_first = request.next_page_token.is_empty();
    let caller = &visit.caller;
    let answer = ask!(caller, workflows, list_batch_operations, request)?;
    let own = UrlBuilder::of(namespace, "batch-operations");
    let next =
        (!answer.next_page_token.is_empty()).then(|| own.clone().with("page", &token_text(&answer.next_page_token)));
    let body = html! {
        h1 { "Batch operations" }
        div #list data-live {
            @if answer.operation_info.is_empty() {
                (parts::nothing("No batch operations in this namespace.", &html! {
                    p {
                        "A batch operation acts on every workflow that matches a filter. Start one from the "
                        a href=(UrlBuilder::of(namespace, "workflows")) { "workflow list" } ", or with " code { "temporal" } ":"
                    }
                    pre {
                        "temporal workflow cancel --query 'WorkflowType = \"Order\"' --reason 'sold out' \\\n    \
                            --namespace " (namespace)
                    }
                }))
            } @else {
                table.list {
                    (parts::head(&[Text("Status"), Text("Job ID"), Text("Type"), Text("Started"), Text("Ended")]))
                    tbody {
                        @for info in &answer.operation_info {
                            tr {
                                td { (state(info.state())) }
                                td.main { a href=(own.clone().to(&info.job_id)) { (info.job_id) } }
                                td data-name="Type" { (does(info.operation_type())) }
                                td data-name="Started" { (display::moment_of(info.start_time.as_ref(), visit.now)) }
                                td data-name="Ended" { (display::moment_of(info.close_time.as_ref(), visit.now)) }
                            }
                        }
                    }
                }
            }
        }
        (parts::pages((!is_first).then_some(&own), next.as_ref()))
    };
    let page = Page::new(MenuSection::Batches, namespace, format!("Batch operations in {namespace}"), body);
    Ok(if is_first { page.live() } else { page })
}

fn state(state: State) -> Markup {
    match state {
        State::Running => parts::badge("Running", "s-running"),
        State::Completed => parts::badge("Completed", "s-well"),
        State::Failed => parts::badge("Failed", "s-bad"),
        State::Unspecified => parts::badge("Unknown", "s-quiet"),
    }
}

fn does(kind: BatchOperationType) -> String {
    display::plain(kind.as_str_name(), "BATCH_OPERATION_TYPE_")
}

/// Shows one batch operation, or stops it on POST.
pub(crate) async fn page(visit: &PageRequest, namespace: &str, id: &str) -> Result<HandlerResult, PageError> {
    let address = UrlBuilder::of(namespace, "batch-operations").to(id);
    let caller = &visit.caller;
    if visit.is_post {
        let reason =
            Some(visit.field("reason")).filter(|reason| !reason.is_empty()).unwrap_or("stopped in the console");
        let request = StopBatchOperationRequest {
            namespace: namespace.to_owned(),
            job_id: id.to_owned(),
            reason: reason.to_owned(),
            identity: IDENTITY.to_owned(),
        };
        ask!(caller, workflows, stop_batch_operation, request)?;
        return Ok(PageResponse::see(&address.with("done", "stop").to_string()).into());
    }
    let request = DescribeBatchOperationRequest { namespace: namespace.to_owned(), job_id: id.to_owned() };
    let batch = ask!(caller, workflows, describe_batch_operation, request)?;
    let (all, done, failed) =
        (batch.total_operation_count, batch.complete_operation_count, batch.failure_operation_count);
    let executions = UrlBuilder::of(namespace, "workflows").with("query", &batch.query);
    let severity = match batch.state() {
        _ if failed > 0 => "troubled",
        State::Completed => "done",
        State::Failed => "stuck",
        State::Running | State::Unspecified => "well",
    };
    let body = html! {
        (parts::done(visit, DONE))
        div #batch data-live {
            div.title { h1 { (does(batch.operation_type())) } (state(batch.state())) }
            p.wait.(severity) {
                "Processed " (display::count(done + failed)) " of " (display::many(all, "workflow", "workflows"))
                @if failed > 0 { "; " (display::count(failed)) " failed" } "."
            }
            progress.progress max=(all.max(1)) value=(done + failed) { (done + failed) }
            (parts::facts([
                ("Filter", html! { @if !batch.query.is_empty() { a href=(executions) { code { (batch.query) } } } }),
                ("Reason", parts::text(&batch.reason)),
                ("Identity", parts::text(&batch.identity)),
                ("Started", display::time_of(batch.start_time.as_ref())),
                ("Ended", display::time_of(batch.close_time.as_ref())),
                ("Job ID", html! { code { (id) } }),
            ]))
        }
        @if batch.state() == State::Running {
            div.acts {
                details.act {
                    summary { "Stop" }
                    form.stacked method="post" action=(address) {
                        (parts::token(visit))
                        p { "No more workflows are processed. Changes already made are not rolled back." }
                        label { "Reason" input type="text" name="reason" autocomplete="off"; }
                        button.danger { "Stop" }
                    }
                }
            }
        }
    };
    let page = Page::new(MenuSection::Batches, namespace, format!("Batch operation {id}"), body);
    Ok(if batch.state() == State::Running { page.live() } else { page }.into())
}
