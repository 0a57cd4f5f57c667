//! Starts a batch operation on the executions that match a filter, after a confirmation page.

use maud::{Markup, html};
use perdure_proto::api::{
    batch::{BatchOperationCancellation, BatchOperationReset, BatchOperationSignal, BatchOperationTermination},
    common::{ResetOptions, reset_options::Target},
    workflowservice::{
        CountWorkflowExecutionsRequest, StartBatchOperationRequest, start_batch_operation_request::Operation,
    },
};

use super::{HandlerResult, MenuSection, Page, PageError, filter::FilterForm, parts};
use crate::{
    address::UrlBuilder,
    caller::{IDENTITY, ask},
    display,
    page_request::PageRequest,
    reply::PageResponse,
};

/// What a batch can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BatchAction {
    Signal,
    Cancel,
    Terminate,
    Undo,
}

/// Each operation with its name in URLs, its label and its effect on an execution.
const ALL: [(BatchAction, &str, &str, &str); 4] = [
    (
        BatchAction::Undo,
        "undo",
        "Reset by build ID",
        "Each workflow is reset to the point before this build first processed it, and its current run is terminated \
         if it is open. Later signals and updates are reapplied to the new run. Later activities are not rolled back \
         and may run again.",
    ),
    (BatchAction::Signal, "signal", "Signal", "Each workflow receives the signal. This cannot be undone."),
    (BatchAction::Cancel, "cancel", "Cancel", "Each workflow receives a cancellation request and can clean up."),
    (
        BatchAction::Terminate,
        "terminate",
        "Terminate",
        "Each workflow is terminated immediately. Its code cannot clean up, and this cannot be undone.",
    ),
];

/// Shows the confirmation page on GET, and starts the batch on POST.
pub(crate) async fn page(visit: &PageRequest, namespace: &str) -> Result<HandlerResult, PageError> {
    let given = |name| if visit.is_post { visit.field(name) } else { visit.parameter(name) };
    let filter = FilterForm { text: given("query"), status: given("status") };
    let (does, path, name, consequence) =
        ALL.into_iter().find(|(_, path, ..)| *path == given("does")).unwrap_or(ALL[0]);
    let mistake = if visit.is_post {
        match start(visit, namespace, does, &filter).await {
            Ok(id) => {
                return Ok(PageResponse::see(&UrlBuilder::of(namespace, "batch-operations").to(&id).to_string()).into());
            }
            Err(problem) => Some(problem.about_input()?),
        }
    } else {
        None
    };
    let build = given("build");
    let (caller, query) = (&visit.caller, condition(&filter, does, build));
    let request = CountWorkflowExecutionsRequest { namespace: namespace.to_owned(), query: query.clone() };
    let count = ask!(caller, workflows, count_workflow_executions, request)?.count;
    let own = UrlBuilder::of(namespace, "start-batch");
    let body = html! {
        h1 { "Batch operation on " (display::many(count, "workflow", "workflows")) }
        p.lead {
            @if query.is_empty() { "All workflows in the namespace. " } @else { "Workflows that match " code { (query) } ". " }
            a href=(filter.address(namespace, filter.status)) { "View them" }
        }
        nav.chips aria-label="Operation" {
            @for (other, path, name, _) in ALL {
                a href=(own.clone().with("does", path).with("query", filter.text).with("status", filter.status))
                    aria-current=[(other == does).then_some("true")] { (name) }
            }
        }
        @if let Some(mistake) = &mistake { p.mistake role="alert" { (mistake) } }
        @let kept = html! {
            @for (name, value) in [("does", path), ("query", filter.text), ("status", filter.status)] {
                input type="hidden" name=(name) value=(value);
            }
        };
        @if does == BatchAction::Undo && build.is_empty() {
            form.stacked action=(own) {
                (kept)
                (text("Build ID", "build", ""))
                p.hint {
                    "The build ID of the bad deployment. A workflow's " code { "BuildIds" }
                    " search attribute lists the builds that processed it."
                }
                button.primary { "Continue" }
            }
        } @else {
            form.stacked method="post" action=(own) {
                (parts::token(visit))
                (kept)
                input type="hidden" name="build" value=(build);
                @if does == BatchAction::Signal {
                    (text("Signal name", "name", visit.field("name")))
                    (parts::input_field(visit))
                }
                (text("Reason", "reason", visit.field("reason")))
                p.hint { "Recorded in the event histories." }
                div.consequence {
                    p { (consequence) }
                    p {
                        "Workflows that start to match before the batch reaches them are included. You can stop the \
                         batch from its page."
                    }
                }
                div.buttons {
                    button.danger[does == BatchAction::Terminate].primary[does != BatchAction::Terminate] {
                        (name) ": " (display::many(count, "workflow", "workflows"))
                    }
                    a.button href=(filter.address(namespace, filter.status)) { "Back" }
                }
            }
        }
    };
    Ok(Page::new(MenuSection::Batches, namespace, "Start a batch operation", body).into())
}

/// The batch's visibility query. Only running executions can be signalled, cancelled or terminated.
fn condition(filter: &FilterForm<'_>, does: BatchAction, build: &str) -> String {
    match does {
        BatchAction::Undo if build.is_empty() => filter.condition(None),
        // `BuildIds` records workers without a deployment as `unversioned:ID`. The value is quoted as JSON.
        BatchAction::Undo => {
            let build = serde_json::Value::from(format!("unversioned:{build}"));
            filter.condition(Some(&format!("BuildIds = {build}")))
        }
        BatchAction::Signal | BatchAction::Cancel | BatchAction::Terminate => {
            filter.condition(Some("ExecutionStatus = \"Running\""))
        }
    }
}

fn text(label: &str, name: &str, value: &str) -> Markup {
    html! {
        label {
            (label)
            input type="text" name=(name) value=(value) required autocomplete="off" autocapitalize="off" spellcheck="false";
        }
    }
}

async fn start(
    visit: &PageRequest,
    namespace: &str,
    does: BatchAction,
    filter: &FilterForm<'_>,
) -> Result<String, PageError> {
    let identity = IDENTITY.to_owned();
    let operation = match does {
        BatchAction::Undo if visit.field("build").is_empty() => {
            return Err(PageError::Wrong("Enter the build ID to reset by.".to_owned()));
        }
        BatchAction::Undo => {
            let target = Some(Target::BuildId(visit.field("build").to_owned()));
            let options = Some(ResetOptions { target, ..Default::default() });
            Operation::ResetOperation(BatchOperationReset { identity, options, ..Default::default() })
        }
        BatchAction::Signal => Operation::SignalOperation(BatchOperationSignal {
            signal: visit.field("name").to_owned(),
            input: parts::input(visit)?,
            identity,
            ..Default::default()
        }),
        BatchAction::Cancel => Operation::CancellationOperation(BatchOperationCancellation { identity }),
        BatchAction::Terminate => {
            Operation::TerminationOperation(BatchOperationTermination { identity, ..Default::default() })
        }
    };
    let request = StartBatchOperationRequest {
        namespace: namespace.to_owned(),
        visibility_query: condition(filter, does, visit.field("build")),
        job_id: visit.request_id.clone(),
        reason: visit.field("reason").to_owned(),
        operation: Some(operation),
        ..Default::default()
    };
    let caller = &visit.caller;
    ask!(caller, workflows, start_batch_operation, request)?;
    Ok(visit.request_id.clone())
}
