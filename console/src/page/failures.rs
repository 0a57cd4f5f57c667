//! The failure summary: the activity and workflow types that fail most in the newest executions matching a filter.

use futures::{StreamExt, stream};
use maud::html;
use perdure_proto::api::{
    enums::WorkflowExecutionStatus, workflow::WorkflowExecutionInfo, workflowservice::ListWorkflowExecutionsRequest,
};

use super::{
    MenuSection, Page, PageError, execution,
    filter::FilterForm,
    parts::{
        self,
        TableColumn::{Number, Text},
    },
};
use crate::{
    caller::{ServiceCaller, ask},
    display,
    failures::{FailureCounts, FailureSource},
    history,
    page_request::PageRequest,
};

/// Maximum executions examined. Each costs a call.
const EXECUTIONS_MAX: i32 = 200;

/// Maximum concurrent calls.
const CALLS_AT_ONCE: usize = 8;

/// Renders the summary.
pub(crate) async fn page(visit: &PageRequest, namespace: &str) -> Result<Page, PageError> {
    let caller = &visit.caller;
    let filter = FilterForm { text: visit.parameter("query"), status: "" };
    let request = ListWorkflowExecutionsRequest {
        namespace: namespace.to_owned(),
        page_size: EXECUTIONS_MAX,
        query: filter.condition(Some("ExecutionStatus IN (\"Running\", \"Failed\")")),
        ..Default::default()
    };
    let executions = ask!(caller, workflows, list_workflow_executions, request)?.executions;
    let looked_at = executions.len();
    let reads = executions.into_iter().map(|info| read_failure(caller, namespace, info));
    let tally = stream::iter(reads).buffer_unordered(CALLS_AT_ONCE);
    let tally = tally.fold(FailureCounts::default(), async |mut tally, found| {
        match found {
            Some(FailureData::Open(described)) => tally.open(&described),
            Some(FailureData::Failed(info, last)) => tally.failed(&info, &last),
            None => {}
        }
        tally
    });
    let failures = tally.await.sorted();
    let body = html! {
        h1 { "Failure summary" }
        p.lead {
            "In the " (looked_at) " newest running or failed workflows"
            @if !filter.text.is_empty() { " that match " code { (filter.text) } }
            ". " a href=(filter.address(namespace, "")) { "Back to the list" }
        }
        @if failures.is_empty() {
            (parts::nothing("No failures.", &html! {}))
        } @else {
            table.list {
                (parts::head(&[
                    Text("Source"), Text("Sample failure"), Text("Workflow"), Number("Retrying"), Number("Failed"),
                    Number("Failed attempts"),
                ]))
                tbody {
                    @for (failure_source, failures) in &failures {
                        tr {
                            td.main {
                                @match failure_source {
                                    FailureSource::Activity(name) => { (name) " " span.quiet { "activity" } }
                                    FailureSource::Code(name) => { (name) " " span.quiet { "workflow code" } }
                                }
                            }
                            td data-name="Sample failure" { (display::beginning(&failures.text, 200)) }
                            td data-name="Workflow" {
                                (parts::execution(namespace, &failures.example.workflow_id, &failures.example.run_id))
                            }
                            td.number data-name="Retrying" { (failures.trying) }
                            td.number data-name="Failed" { (failures.failed) }
                            td.number data-name="Failed attempts" { (display::count(failures.attempts)) }
                        }
                    }
                }
            }
        }
    };
    Ok(Page::new(MenuSection::Executions, namespace, format!("Failures in {namespace}"), body))
}

/// The failure data of one execution.
enum FailureData {
    Open(Box<perdure_proto::api::workflowservice::DescribeWorkflowExecutionResponse>),
    Failed(Box<WorkflowExecutionInfo>, Box<perdure_proto::api::history::HistoryEvent>),
}

/// Reads an execution's failure data; `None` if that fails, for example because it was deleted.
async fn read_failure(caller: &ServiceCaller, namespace: &str, info: WorkflowExecutionInfo) -> Option<FailureData> {
    let id = info.execution.clone().unwrap_or_default();
    let run = execution::run(namespace, &id.workflow_id, &id.run_id);
    if info.status() == WorkflowExecutionStatus::Failed {
        let last = history::backward(caller, &run, Default::default(), 1).await.ok()?.events.pop()?;
        return Some(FailureData::Failed(Box::new(info), Box::new(last)));
    }
    execution::describe(caller, &run).await.ok().map(Box::new).map(FailureData::Open)
}
