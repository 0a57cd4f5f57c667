//! What can be done to an execution. Each has a page that says what will happen before it does.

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

use super::{Answer, Page, Problem, Section, execution, parts};
use crate::{
    address::Address,
    caller::{IDENTITY, ask},
    events,
    history::{self, EVENTS_MAX, Moment, Run},
    payload::{self, Extent},
    reply::Reply,
    state::reset_point,
    values,
    visit::Visit,
    words,
};

/// Something that can be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Signal,
    Query,
    Update,
    Cancel,
    Terminate,
    Reset,
}

/// All of them: the last part of the address, the name, what it does in a few words, whether the run must be open.
const ACTIONS: [(Action, &str, &str, &str, bool); 6] = [
    (Action::Signal, "signal", "Signal", "Send it a message", true),
    (Action::Update, "update", "Update", "Ask it to change something, and wait for the answer", true),
    (Action::Query, "query", "Query", "Ask how things stand; changes nothing", false),
    (Action::Reset, "reset", "Reset", "Begin a new run at an earlier point", false),
    (Action::Cancel, "cancel", "Cancel", "Ask it to end, and let it clean up", true),
    (Action::Terminate, "terminate", "Terminate", "End it at once", true),
];

/// What the execution's page says after a change.
pub(crate) const DONE: &[(&str, &str)] = &[
    ("signal", "The signal is in its history. A worker hands it to the code."),
    ("cancel", "It was asked to end. How soon it does is up to its code."),
    ("terminate", "It was terminated."),
    ("reset", "This is the new run. If the one before was open, it was terminated."),
];

/// The ways to all of them that make sense now.
pub(crate) fn links(address: &Address, is_open: bool) -> Markup {
    html! {
        nav.actions aria-label="What can be done" {
            @for (action, path, name, about, _) in ACTIONS.iter().filter(|(.., needs_open)| is_open || !needs_open) {
                a.button.danger[*action == Action::Terminate] href=(address.clone().to(path)) title=(about) { (name) }
            }
        }
    }
}

/// What an action has shown: a result, or why it was not done.
enum Outcome {
    Result(Markup),
    Mistake(String),
}

/// Says what will happen; then does it.
pub(crate) async fn page(
    visit: &Visit,
    (namespace, workflow, run_id): (&str, &str, &str),
    path: &str,
) -> Result<Answer, Problem> {
    let Some((action, _, name, about, needs_open)) = ACTIONS.into_iter().find(|(_, known, ..)| *known == path) else {
        return Err(Problem::NoPage);
    };
    let run = execution::run(namespace, workflow, run_id);
    let address = Address::execution(namespace, workflow, run_id);
    let outcome = if visit.is_post {
        match act(visit, action, &run).await {
            Ok(Done::Shown(result)) => Some(Outcome::Result(result)),
            Ok(Done::Changed(run)) => {
                let there = Address::execution(namespace, workflow, &run).with("done", path);
                return Ok(Reply::see(&there.to_string()).into());
            }
            Err(problem) => Some(Outcome::Mistake(problem.about_input()?)),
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
        @if let Some(Outcome::Mistake(mistake)) = &outcome { p.mistake role="alert" { (mistake) } }
        @if is_possible {
            form.stacked method="post" action=(address.clone().to(path)) {
                (parts::token(visit))
                (fields)
                div.consequence { @for text in consequence(action, workflow, pending) { p { (text) } } }
                div.buttons {
                    button.danger[action == Action::Terminate].primary[action != Action::Terminate] { (name) }
                    a.button href=(address) { "Back" }
                }
            }
        } @else {
            p.mistake { "It has ended, so this cannot be done any more." }
            p { a.button href=(address) { "Back" } }
        }
        @if let Some(Outcome::Result(result)) = &outcome { section role="status" { h2 { "Answer" } (result) } }
    };
    Ok(Page::new(Section::Executions, namespace, format!("{name} {workflow}"), body).into())
}

/// What will happen, before it does.
fn consequence(action: Action, workflow: &str, pending: usize) -> Vec<String> {
    match action {
        Action::Signal => vec![format!(
            "The signal becomes a part of the history of {workflow}, and its code reacts to it as it was written to. It \
             cannot be taken back."
        )],
        Action::Update => vec![format!(
            "A worker runs the code for this update in {workflow}. It may refuse the update; then nothing changes."
        )],
        Action::Query => {
            vec!["A worker is asked. Nothing is changed, and nothing is written into the history.".to_owned()]
        }
        Action::Cancel => vec![format!(
            "{workflow} is told that it should end. Its code may finish what it has begun, clean up, or take no notice."
        )],
        Action::Terminate => {
            let in_flight = words::many(
                i64::try_from(pending).unwrap_or(i64::MAX),
                "activity or child workflow is under way",
                "activities and child workflows are under way",
            );
            let pending = (pending > 0).then(|| {
                format!(
                    "{in_flight}. Results of activities will be dropped; children end or go on as they were started to."
                )
            });
            let first = format!("{workflow} ends at once. Its code cannot clean up, and this cannot be undone.");
            let last = "To let it clean up, cancel it instead.".to_owned();
            std::iter::once(first).chain(pending).chain([last]).collect()
        }
        Action::Reset => vec![
            format!(
                "A new run of {workflow} begins with the history up to the event that you pick, and its code goes on \
                 from there. The present run is terminated if it is open."
            ),
            "What activities have done since stays done, and may be done again.".to_owned(),
        ],
    }
}

async fn fields(visit: &Visit, action: Action, run: &Run) -> Result<Markup, Problem> {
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
        p.hint { "For those who read the history later." }
    };
    Ok(match action {
        Action::Signal => html! { (name("Name of the signal", "")) (input) },
        Action::Update => html! { (name("Name of the update", "")) (input) },
        Action::Query => html! {
            (name("Name of the query", "__stack_trace tells where its code stands, in every SDK."))
            (input)
        },
        Action::Cancel | Action::Terminate => reason,
        Action::Reset => {
            let ResetPoints { points, chosen } = reset_points(visit, run).await?;
            html! {
                label {
                    "Begin again after event"
                    select name="event" required {
                        @for (event, what) in &points {
                            option value=(event) selected[chosen == Some(*event)] { (event) ", " (what) }
                        }
                    }
                }
                @if points.is_empty() { p.mistake { "Its code has not run yet, so there is nothing to go back to." } }
                label.check {
                    input type="checkbox" name="reapply" value="yes" checked;
                    "Hand signals and updates that came since to the new run"
                }
                (reason)
            }
        }
    })
}

/// Where a new run can begin.
struct ResetPoints {
    /// Events with what came of them, newest first.
    points: Vec<(i64, String)>,
    /// The one that goes with the event that the address names.
    chosen: Option<i64>,
}

/// Where its code has run: around the event that the address names, else at the end of the history.
async fn reset_points(visit: &Visit, run: &Run) -> Result<ResetPoints, Problem> {
    let named = if visit.is_post { visit.field("event") } else { visit.parameter("event") };
    let named = match named.parse() {
        Ok(event) => history::at(&visit.caller, run, event).await?,
        Err(_) => None,
    };
    let (events, chosen) = match named {
        Some(Moment { event, state, around }) => {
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
        (event.event_id, words::beginning(next.as_deref().unwrap_or("the last"), 80))
    });
    let mut points: Vec<_> = points.collect();
    if let Some(chosen) = chosen.filter(|chosen| !points.iter().any(|(event, _)| event == chosen)) {
        points.insert(0, (chosen, "the last before the event that you were at".to_owned()));
    }
    points.reverse();
    Ok(ResetPoints { points, chosen })
}

/// What has happened.
enum Done {
    /// Something to read.
    Shown(Markup),
    /// A change; this run shows it.
    Changed(String),
}

async fn act(visit: &Visit, action: Action, run: &Run) -> Result<Done, Problem> {
    let Run { namespace, execution } = run.clone();
    let caller = &visit.caller;
    let input = || parts::input(visit);
    let (identity, request_id, reason) =
        (IDENTITY.to_owned(), visit.request_id.clone(), visit.field("reason").to_owned());
    let (run_id, name, execution) = (execution.run_id.clone(), visit.field("name").to_owned(), Some(execution));
    match action {
        Action::Signal => {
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
        Action::Query => {
            return query(
                visit,
                namespace,
                execution,
                WorkflowQuery { query_type: name, query_args: input()?, ..Default::default() },
            )
            .await;
        }
        Action::Update => {
            return change(visit, namespace, execution, update::Input { name, args: input()?, ..Default::default() })
                .await;
        }
        Action::Cancel => {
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
        Action::Terminate => {
            let request = ws::TerminateWorkflowExecutionRequest {
                namespace,
                workflow_execution: execution,
                reason,
                identity,
                ..Default::default()
            };
            ask!(caller, workflows, terminate_workflow_execution, request)?;
        }
        Action::Reset => {
            let event = visit.field("event").parse();
            let event = event.map_err(|_| Problem::Wrong("Pick the event that it should go back to.".to_owned()))?;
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
            return Ok(Done::Changed(ask!(caller, workflows, reset_workflow_execution, request)?.run_id));
        }
    }
    Ok(Done::Changed(run_id))
}

async fn query(
    visit: &Visit,
    namespace: String,
    execution: Option<WorkflowExecution>,
    query: WorkflowQuery,
) -> Result<Done, Problem> {
    let caller = &visit.caller;
    let request = ws::QueryWorkflowRequest {
        namespace,
        execution,
        query: Some(query),
        query_reject_condition: QueryRejectCondition::None.into(),
    };
    let answer = ask!(caller, workflows, query_workflow, request)?;
    Ok(Done::Shown(result(answer.query_result.as_ref())))
}

/// An update, up to its outcome if that comes soon.
async fn change(
    visit: &Visit,
    namespace: String,
    workflow_execution: Option<WorkflowExecution>,
    input: update::Input,
) -> Result<Done, Problem> {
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
    Ok(Done::Shown(match answer.outcome.and_then(|outcome| outcome.value) {
        Some(outcome::Value::Success(payloads)) => result(Some(&payloads)),
        Some(outcome::Value::Failure(failure)) => values::failure(&failure, Extent::Whole),
        None => html! { p { "It has taken the update and still works on it. Its page shows when that is done." } },
    }))
}

fn result(payloads: Option<&Payloads>) -> Markup {
    let is_empty = payloads.is_none_or(|payloads| payloads.payloads.is_empty());
    html! { @if is_empty { p { "Done, without a result." } } @else { (payload::all(payloads, Extent::Whole)) } }
}
