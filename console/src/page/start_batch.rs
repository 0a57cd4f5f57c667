//! One thing done to every execution that a filter finds: says what will happen, then begins the batch.

use maud::{Markup, html};
use perdure_proto::api::{
    batch::{BatchOperationCancellation, BatchOperationReset, BatchOperationSignal, BatchOperationTermination},
    common::{ResetOptions, reset_options::Target},
    workflowservice::{
        CountWorkflowExecutionsRequest, StartBatchOperationRequest, start_batch_operation_request::Operation,
    },
};

use super::{Answer, Page, Problem, Section, filter::Filter, parts};
use crate::{
    address::Address,
    caller::{IDENTITY, ask},
    reply::Reply,
    visit::Visit,
    words,
};

/// What a batch can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BatchAction {
    Signal,
    Cancel,
    Terminate,
    Undo,
}

/// All of it: the name in addresses, the name, and what happens to each execution.
const ALL: [(BatchAction, &str, &str, &str); 4] = [
    (
        BatchAction::Undo,
        "undo",
        "Undo a deployment",
        "Each begins a new run at the point before this build first ran its code, and the present run is terminated if it \
         is open. Signals and updates that came since are handed to the new run. What activities have done since stays \
         done, and may be done again.",
    ),
    (BatchAction::Signal, "signal", "Signal", "Each is sent the signal. It cannot be taken back."),
    (BatchAction::Cancel, "cancel", "Cancel", "Each is told that it should end, and its code may clean up."),
    (
        BatchAction::Terminate,
        "terminate",
        "Terminate",
        "Each ends at once. Its code cannot clean up, and this cannot be undone.",
    ),
];

/// The page.
pub(crate) async fn page(visit: &Visit, namespace: &str) -> Result<Answer, Problem> {
    let given = |name| if visit.is_post { visit.field(name) } else { visit.parameter(name) };
    let filter = Filter { text: given("query"), status: given("status") };
    let (does, path, name, consequence) =
        ALL.into_iter().find(|(_, path, ..)| *path == given("does")).unwrap_or(ALL[0]);
    let mistake = if visit.is_post {
        match start(visit, namespace, does, &filter).await {
            Ok(id) => {
                return Ok(Reply::see(&Address::of(namespace, "batch-operations").to(&id).to_string()).into());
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
    let own = Address::of(namespace, "start-batch");
    let body = html! {
        h1 { "Do something to " (words::many(count, "execution", "executions")) }
        p.lead {
            @if query.is_empty() { "All of the namespace. " } @else { "Those that fit " code { (query) } ". " }
            a href=(filter.address(namespace, filter.status)) { "Look at them" }
        }
        nav.chips aria-label="What to do" {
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
                (text("Build", "build", ""))
                p.hint {
                    "The build id of the workers that should not have been deployed. " code { "BuildIds" }
                    " of an execution has those that ran its code."
                }
                button.primary { "Go on" }
            }
        } @else {
            form.stacked method="post" action=(own) {
                (parts::token(visit))
                (kept)
                input type="hidden" name="build" value=(build);
                @if does == BatchAction::Signal {
                    (text("Name of the signal", "name", visit.field("name")))
                    (parts::input_field(visit))
                }
                (text("Reason", "reason", visit.field("reason")))
                p.hint { "For those who read the histories later." }
                div.consequence {
                    p { (consequence) }
                    p {
                        "Executions that begin to fit before the batch gets to them are dealt with too. It can be \
                         stopped on its page."
                    }
                }
                div.buttons {
                    button.danger[does == BatchAction::Terminate].primary[does != BatchAction::Terminate] {
                        (name) ": " (words::many(count, "execution", "executions"))
                    }
                    a.button href=(filter.address(namespace, filter.status)) { "Back" }
                }
            }
        }
    };
    Ok(Page::new(Section::Batches, namespace, "Start a batch", body).into())
}

/// What has to hold of those that are dealt with: who has ended cannot be told anything.
fn condition(filter: &Filter<'_>, does: BatchAction, build: &str) -> String {
    match does {
        BatchAction::Undo if build.is_empty() => filter.condition(None),
        // As workers without a deployment are told apart; quoted like JSON.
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

async fn start(visit: &Visit, namespace: &str, does: BatchAction, filter: &Filter<'_>) -> Result<String, Problem> {
    let identity = IDENTITY.to_owned();
    let operation = match does {
        BatchAction::Undo if visit.field("build").is_empty() => {
            return Err(Problem::Wrong("Name the build that is to be undone.".to_owned()));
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
