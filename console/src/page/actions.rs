//! Actions on an execution. Each has a confirmation page that describes its effect.

use maud::{Markup, html};
use perdure_proto::api::{
    common::{Payloads, WorkflowExecution},
    enums::{
        QueryRejectCondition, ResetReapplyType, UpdateWorkflowExecutionLifecycleStage as Stage, WorkflowExecutionStatus,
    },
    history::{HistoryEvent, history_event::Attributes},
    query::WorkflowQuery,
    update::{self, WaitPolicy, outcome},
    workflowservice as ws,
};

use super::{HandlerResult, MenuSection, Page, PageError, execution, parts};
use crate::{
    address::UrlBuilder,
    caller::{IDENTITY, ask},
    display, events,
    history::{self, EVENTS_MAX, EventView, RunRef},
    page_request::PageRequest,
    payload::{self, Extent},
    reply::PageResponse,
    state::reset_point,
    values,
};

/// An action on an execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExecutionAction {
    Signal,
    Query,
    Update,
    Cancel,
    Terminate,
    Reset,
}

/// Each action with its last URL segment, name, description, and whether the run must be open.
const ACTIONS: [(ExecutionAction, &str, &str, &str, bool); 6] = [
    (ExecutionAction::Signal, "signal", "Signal", "Send a signal to the workflow", true),
    (ExecutionAction::Update, "update", "Update", "Send an update and wait for its result", true),
    (ExecutionAction::Query, "query", "Query", "Read the workflow's state without changing it", false),
    (ExecutionAction::Reset, "reset", "Reset", "Start a new run from an earlier event", false),
    (ExecutionAction::Cancel, "cancel", "Cancel", "Request cancellation; the workflow can clean up", true),
    (ExecutionAction::Terminate, "terminate", "Terminate", "Terminate the workflow immediately", true),
];

/// The confirmation that the execution's page shows after each action.
pub(crate) const DONE: &[(&str, &str)] = &[
    ("signal", "Signal sent. A worker will deliver it to the workflow code."),
    ("cancel", "Cancellation requested. The workflow code decides when to stop."),
    ("terminate", "Workflow terminated."),
    ("reset", "This is the new run. If the previous run was open, it was terminated."),
];

/// Links to the actions that are currently available.
pub(crate) fn links(address: &UrlBuilder, is_open: bool) -> Markup {
    html! {
        nav.actions aria-label="Workflow actions" {
            @for (action, path, name, about, _) in ACTIONS.iter().filter(|(.., needs_open)| is_open || !needs_open) {
                a.button.danger[*action == ExecutionAction::Terminate] href=(address.clone().to(path)) title=(about) { (name) }
            }
        }
    }
}

/// The result of an action, or why it was rejected.
enum ActionResult {
    Result(Markup),
    Mistake(String),
}

/// Shows the confirmation page on GET, and performs the action on POST.
pub(crate) async fn page(
    visit: &PageRequest,
    (namespace, workflow, run_id): (&str, &str, &str),
    path: &str,
) -> Result<HandlerResult, PageError> {
    let Some((action, _, name, about, needs_open)) = ACTIONS.into_iter().find(|(_, known, ..)| *known == path) else {
        return Err(PageError::NoPage);
    };
    let run = execution::run(namespace, workflow, run_id);
    let address = UrlBuilder::execution(namespace, workflow, run_id);
    let outcome = if visit.is_post {
        match act(visit, action, &run).await {
            Ok(ActionSuccess::Shown(result)) => Some(ActionResult::Result(result)),
            Ok(ActionSuccess::Changed(run)) => {
                let there = UrlBuilder::execution(namespace, workflow, &run).with("done", path);
                return Ok(PageResponse::see(&there.to_string()).into());
            }
            Err(problem) => Some(ActionResult::Mistake(problem.about_input()?)),
        }
    } else {
        None
    };
    let described = execution::describe(&visit.caller, &run).await?;
    let info = described.workflow_execution_info.clone().unwrap_or_default();
    let is_open = matches!(info.status(), WorkflowExecutionStatus::Running | WorkflowExecutionStatus::Paused);
    let is_possible = is_open || !needs_open;
    let fields = if is_possible {
        fields(visit, action, &run).await?
    } else {
        html! {}
    };
    let pending = described.pending_activities.len() + described.pending_children.len();
    let body = html! {
        p { a href=(address) { (workflow) } }
        div.title { h1 { (name) " " (workflow) } (parts::status(info.status())) }
        p.lead { (about) "." }
        @if let Some(ActionResult::Mistake(mistake)) = &outcome { p.mistake role="alert" { (mistake) } }
        @if is_possible {
            form.stacked method="post" action=(address.clone().to(path)) {
                (parts::token(visit))
                (fields)
                div.consequence { @for text in consequence(action, workflow, pending) { p { (text) } } }
                div.buttons {
                    button.danger[action == ExecutionAction::Terminate].primary[action != ExecutionAction::Terminate] { (name) }
                    a.button href=(address) { "Back" }
                }
            }
        } @else {
            p.mistake { "The workflow is closed, so this action is no longer available." }
            p { a.button href=(address) { "Back" } }
        }
        @if let Some(ActionResult::Result(result)) = &outcome { section role="status" { h2 { "Result" } (result) } }
    };
    Ok(Page::new(MenuSection::Executions, namespace, format!("{name} {workflow}"), body).into())
}

/// Describes the effect of an action.
fn consequence(action: ExecutionAction, workflow: &str, pending: usize) -> Vec<String> {
    match action {
        ExecutionAction::Signal => vec![format!(
            "The signal is recorded in the history of {workflow} and delivered to its code. This cannot be undone."
        )],
        ExecutionAction::Update => {
            vec![format!("A worker runs the update handler of {workflow}. If it rejects the update, nothing changes.")]
        }
        ExecutionAction::Query => {
            vec!["A worker answers the query. The workflow and its history do not change.".to_owned()]
        }
        ExecutionAction::Cancel => vec![format!(
            "{workflow} receives a cancellation request. Its code may finish its work, clean up, or ignore it."
        )],
        ExecutionAction::Terminate => {
            let in_flight = display::many(
                i64::try_from(pending).unwrap_or(i64::MAX),
                "activity or child workflow is pending",
                "activities and child workflows are pending",
            );
            let pending = (pending > 0).then(|| {
                format!("{in_flight}. Activity results will be discarded; children follow their parent close policy.")
            });
            let first = format!("{workflow} is terminated at once, without cleanup. This cannot be undone.");
            let last = "To let it clean up, cancel it instead.".to_owned();
            std::iter::once(first).chain(pending).chain([last]).collect()
        }
        ExecutionAction::Reset => vec![
            format!(
                "A new run of {workflow} starts with the history up to the event you choose and continues from \
                 there. The current run is terminated if it is open."
            ),
            "Later activities are not rolled back and may run again.".to_owned(),
        ],
    }
}

async fn fields(visit: &PageRequest, action: ExecutionAction, run: &RunRef) -> Result<Markup, PageError> {
    let name = |label: &str, hint: &str| {
        html! {
            label {
                (label)
                input type="text" name="name" value=(visit.field("name")) required autocomplete="off"
                    autocapitalize="off" spellcheck="false";
            }
            @if !hint.is_empty() { p.hint { (hint) } }
        }
    };
    let input = parts::input_field(visit);
    let reason = html! {
        label { "Reason" input type="text" name="reason" value=(visit.field("reason")) autocomplete="off"; }
        p.hint { "Recorded in the event history." }
    };
    Ok(match action {
        ExecutionAction::Signal => html! { (name("Signal name", "")) (input) },
        ExecutionAction::Update => html! { (name("Update name", "")) (input) },
        ExecutionAction::Query => html! {
            (name("Query type", "__stack_trace returns the call stack in every SDK."))
            (input)
        },
        ExecutionAction::Cancel | ExecutionAction::Terminate => reason,
        ExecutionAction::Reset => {
            let ResetPoints { points, chosen } = reset_points(visit, run).await?;
            html! {
                label {
                    "Reset to event"
                    select name="event" required {
                        @for (event, what) in &points {
                            option value=(event) selected[chosen == Some(*event)] { (event) ", " (what) }
                        }
                    }
                }
                @if points.is_empty() { p.mistake { "No workflow task has completed, so there is no reset point." } }
                label.check {
                    input type="checkbox" name="reapply" value="yes" checked;
                    "Reapply signals and updates received after the reset point"
                }
                (reason)
            }
        }
    })
}

/// The events that an execution can be reset to.
struct ResetPoints {
    /// Event ids with a description of the following event, newest first.
    points: Vec<(i64, String)>,
    /// The reset point for the event in the URL.
    chosen: Option<i64>,
}

/// Finds completed workflow tasks around the event in the URL, or else at the end of the history.
async fn reset_points(visit: &PageRequest, run: &RunRef) -> Result<ResetPoints, PageError> {
    let named = if visit.is_post { visit.field("event") } else { visit.parameter("event") };
    let named = match named.parse() {
        Ok(event) => history::at(&visit.caller, run, event).await?,
        Err(_) => None,
    };
    let (events, chosen) = match named {
        Some(EventView { event, state, around }) => {
            let chosen = reset_point(&event, &around, state.decided);
            (around, chosen)
        }
        None => (history::backward(&visit.caller, run, Default::default(), EVENTS_MAX).await?.events, None),
    };
    let is_point =
        |event: &HistoryEvent| matches!(event.attributes, Some(Attributes::WorkflowTaskCompletedEventAttributes(_)));
    let points = events.iter().enumerate().filter(|(_, event)| is_point(event)).map(|(index, event)| {
        let next = events.get(index + 1);
        let next = next.map(|next| format!("before: {} {}", events::name(next), events::about(next)));
        (event.event_id, display::beginning(next.as_deref().unwrap_or("last event"), 80))
    });
    let mut points: Vec<_> = points.collect();
    if let Some(chosen) = chosen.filter(|chosen| !points.iter().any(|(event, _)| event == chosen)) {
        points.insert(0, (chosen, "last workflow task before the selected event".to_owned()));
    }
    points.reverse();
    Ok(ResetPoints { points, chosen })
}

/// The result of a successful action.
enum ActionSuccess {
    /// A result to display.
    Shown(Markup),
    /// The execution changed: redirect to this run.
    Changed(String),
}

async fn act(visit: &PageRequest, action: ExecutionAction, run: &RunRef) -> Result<ActionSuccess, PageError> {
    let RunRef { namespace, execution } = run.clone();
    let caller = &visit.caller;
    let input = || parts::input(visit);
    let (identity, request_id, reason) =
        (IDENTITY.to_owned(), visit.request_id.clone(), visit.field("reason").to_owned());
    let (run_id, name, execution) = (execution.run_id.clone(), visit.field("name").to_owned(), Some(execution));
    match action {
        ExecutionAction::Signal => {
            let request = ws::SignalWorkflowExecutionRequest {
                namespace,
                workflow_execution: execution,
                signal_name: name,
                input: input()?,
                identity,
                request_id,
                ..Default::default()
            };
            ask!(caller, workflows, signal_workflow_execution, request)?;
        }
        ExecutionAction::Query => {
            return query(
                visit,
                namespace,
                execution,
                WorkflowQuery { query_type: name, query_args: input()?, ..Default::default() },
            )
            .await;
        }
        ExecutionAction::Update => {
            return change(visit, namespace, execution, update::Input { name, args: input()?, ..Default::default() })
                .await;
        }
        ExecutionAction::Cancel => {
            let request = ws::RequestCancelWorkflowExecutionRequest {
                namespace,
                workflow_execution: execution,
                identity,
                request_id,
                reason,
                ..Default::default()
            };
            ask!(caller, workflows, request_cancel_workflow_execution, request)?;
        }
        ExecutionAction::Terminate => {
            let request = ws::TerminateWorkflowExecutionRequest {
                namespace,
                workflow_execution: execution,
                reason,
                identity,
                ..Default::default()
            };
            ask!(caller, workflows, terminate_workflow_execution, request)?;
        }
        ExecutionAction::Reset => {
            let event = visit.field("event").parse();
            let event = event.map_err(|_| PageError::Wrong("Choose the event to reset to.".to_owned()))?;
            let reapply =
                if visit.field("reapply").is_empty() { ResetReapplyType::None } else { ResetReapplyType::AllEligible };
            let request = ws::ResetWorkflowExecutionRequest {
                namespace,
                workflow_execution: execution,
                reason,
                workflow_task_finish_event_id: event,
                request_id,
                reset_reapply_type: reapply.into(),
                identity,
                ..Default::default()
            };
            return Ok(ActionSuccess::Changed(ask!(caller, workflows, reset_workflow_execution, request)?.run_id));
        }
    }
    Ok(ActionSuccess::Changed(run_id))
}

async fn query(
    visit: &PageRequest,
    namespace: String,
    execution: Option<WorkflowExecution>,
    query: WorkflowQuery,
) -> Result<ActionSuccess, PageError> {
    let caller = &visit.caller;
    let request = ws::QueryWorkflowRequest {
        namespace,
        execution,
        query: Some(query),
        query_reject_condition: QueryRejectCondition::None.into(),
    };
    let answer = ask!(caller, workflows, query_workflow, request)?;
    Ok(ActionSuccess::Shown(result(answer.query_result.as_ref())))
}

/// Sends an update and waits for its outcome, up to the call's timeout.
async fn change(
    visit: &PageRequest,
    namespace: String,
    workflow_execution: Option<WorkflowExecution>,
    input: update::Input,
) -> Result<ActionSuccess, PageError> {
    let caller = &visit.caller;
    let meta = update::Meta { update_id: visit.request_id.clone(), identity: IDENTITY.to_owned() };
    let request = ws::UpdateWorkflowExecutionRequest {
        namespace,
        workflow_execution,
        wait_policy: Some(WaitPolicy { lifecycle_stage: Stage::Completed.into() }),
        request: Some(update::Request { meta: Some(meta), input: Some(input), ..Default::default() }),
        ..Default::default()
    };
    let answer = ask!(caller, workflows, update_workflow_execution, request)?;
    Ok(ActionSuccess::Shown(match answer.outcome.and_then(|outcome| outcome.value) {
        Some(outcome::Value::Success(payloads)) => result(Some(&payloads)),
        Some(outcome::Value::Failure(failure)) => values::failure(&failure, Extent::Whole),
        None => html! { p { "The update was accepted and is still running. See the workflow's page." } },
    }))
}

fn result(payloads: Option<&Payloads>) -> Markup {
    let is_empty = payloads.is_none_or(|payloads| payloads.payloads.is_empty());
    html! { @if is_empty { p { "Completed with no result." } } @else { (payload::all(payloads, Extent::Whole)) } }
}
