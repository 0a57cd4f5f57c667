//! The page of one execution: its diagnosis, history and actions.

use futures::{StreamExt, TryStreamExt, stream};
use maud::{Markup, html};
use perdure_kernel::Timestamp;
use perdure_proto::api::{
    common::WorkflowExecution,
    enums::{PendingActivityState, TaskQueueType, WorkflowExecutionStatus},
    history::HistoryEvent,
    taskqueue::TaskQueue,
    workflow::{PendingActivityInfo, WorkflowExecutionInfo},
    workflowservice::{DescribeTaskQueueRequest, DescribeWorkflowExecutionRequest, DescribeWorkflowExecutionResponse},
};

use super::{
    HandlerResult, MenuSection, Page, PageError, actions,
    history::{HistorySource, data, line, moment, row},
    parts::{self, TableColumn::Text},
};
use crate::{
    address::{UrlBuilder, token_text},
    caller::{ServiceCaller, ask},
    display, events,
    history::{self, EVENTS_MAX, EventPage, RunRef},
    page_request::PageRequest,
    payload::{self, Extent},
    reply::PageResponse,
    spans::spans,
    values,
    waits::{self, DiagnosisInput, QueueStatus, Wait},
};

/// Maximum pending activities listed. The timeline shows all those on the history page.
const ACTIVITIES_MAX: usize = 50;

/// A search attribute that is set automatically and hidden here.
const OF_BUILDS: &str = "BuildIds";

/// The order in which events are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    Oldest,
    Newest,
}

/// Identifies an execution in requests.
pub(crate) fn run(namespace: &str, workflow: &str, run: &str) -> RunRef {
    let execution = WorkflowExecution { workflow_id: workflow.to_owned(), run_id: run.to_owned() };
    RunRef { namespace: namespace.to_owned(), execution }
}

/// Calls `DescribeWorkflowExecution`.
pub(crate) async fn describe(
    caller: &ServiceCaller,
    run: &RunRef,
) -> Result<DescribeWorkflowExecutionResponse, PageError> {
    let request =
        DescribeWorkflowExecutionRequest { namespace: run.namespace.clone(), execution: Some(run.execution.clone()) };
    ask!(caller, workflows, describe_workflow_execution, request)
}

/// Redirects a workflow id to its open run, or else its latest run.
pub(crate) async fn latest(visit: &PageRequest, namespace: &str, workflow: &str) -> Result<HandlerResult, PageError> {
    let described = describe(&visit.caller, &run(namespace, workflow, "")).await?;
    let execution = described.workflow_execution_info.and_then(|info| info.execution).unwrap_or_default();
    if execution.run_id.is_empty() {
        return Err(PageError::Missing(format!("Workflow {workflow} has no runs.")));
    }
    Ok(PageResponse::see(&UrlBuilder::execution(namespace, workflow, &execution.run_id).to_string()).into())
}

/// Streams the history as a download. The first page is read before responding, so an error gets an error page.
pub(crate) async fn download(
    visit: &PageRequest,
    namespace: &str,
    workflow: &str,
    run_id: &str,
) -> Result<PageResponse, PageError> {
    let mut parts = Box::pin(history::json(visit.caller.clone(), run(namespace, workflow, run_id)));
    let first = parts.try_next().await?;
    Ok(PageResponse::download(&format!("{workflow}.json"), stream::iter(first.map(Ok)).chain(parts)))
}

/// The page of a run.
pub(crate) async fn page(
    visit: &PageRequest,
    namespace: &str,
    workflow: &str,
    run_id: &str,
) -> Result<Page, PageError> {
    let (caller, run) = (&visit.caller, run(namespace, workflow, run_id));
    let described = describe(caller, &run).await?;
    let info = described.workflow_execution_info.clone().unwrap_or_default();
    let is_long = info.history_length > i64::from(EVENTS_MAX);
    let order = match visit.parameter("order") {
        "oldest" => Order::Oldest,
        "newest" => Order::Newest,
        // The end of a long history is more useful than its beginning.
        _ if is_long => Order::Newest,
        _ => Order::Oldest,
    };
    let page_token = visit.page_token()?;
    let is_first = page_token.is_empty();
    let shown = match order {
        Order::Oldest => history::forward(caller, &run, page_token, EVENTS_MAX).await?,
        Order::Newest => history::backward(caller, &run, page_token, EVENTS_MAX).await?,
    };
    let has_end = if order == Order::Newest { is_first } else { shown.next.is_empty() };
    let last =
        if has_end { None } else { Some(history::backward(caller, &run, Default::default(), EVENTS_MAX).await?) };
    let last = last.as_ref().map_or(&shown.events, |last| &last.events);
    let first = match shown.events.first().filter(|event| event.event_id == 1) {
        Some(first) => Some(first.clone()),
        None => history::forward(caller, &run, Default::default(), 1).await?.events.into_iter().next(),
    };
    let wait = wait(visit, &run, &described, last).await;
    let address = UrlBuilder::execution(namespace, workflow, run_id);
    let source = HistorySource::Execution(address.clone());
    let is_open = info.status() == WorkflowExecutionStatus::Running || info.status() == WorkflowExecutionStatus::Paused;
    let body = html! {
        (parts::done(visit, actions::DONE))
        div #head data-live {
            div.title { h1 { (workflow) } (parts::status(info.status())) }
            p.wait.(severity(&wait)) { (wait.text) }
        }
        (actions::links(&address, is_open))
        div #facts data-live {
            (facts(visit, namespace, &info, &described))
            (activities(visit, &described.pending_activities))
        }
        div #line data-live { (line(&shown.events, has_end && is_open, visit.now)) }
        div #data data-live { (data(&source, first.as_ref(), last.last())) }
        (events_of(&address, &info, &shown, (order, is_first)))
    };
    let page = Page::new(MenuSection::Executions, namespace, workflow, body);
    Ok(if is_open && is_first && !(is_long && order == Order::Oldest) { page.live() } else { page })
}

fn severity(wait: &Wait) -> &'static str {
    match wait.severity {
        waits::DiagnosisLevel::Done => "done",
        waits::DiagnosisLevel::Healthy => "well",
        waits::DiagnosisLevel::Troubled => "troubled",
        waits::DiagnosisLevel::Stuck => "stuck",
    }
}

/// Builds the diagnosis. Task queues are described only if it may depend on their pollers.
async fn wait(
    visit: &PageRequest,
    run: &RunRef,
    described: &DescribeWorkflowExecutionResponse,
    events: &[HistoryEvent],
) -> Wait {
    let queue = |name: String, kind: TaskQueueType, is_needed: bool| async move {
        let request = DescribeTaskQueueRequest {
            namespace: run.namespace.clone(),
            task_queue: Some(TaskQueue { name: name.clone(), ..Default::default() }),
            task_queue_type: kind.into(),
            ..Default::default()
        };
        let caller = &visit.caller;
        let pollers = if is_needed { ask!(caller, workflows, describe_task_queue, request).ok() } else { None };
        QueueStatus { name, pollers: pollers.map(|answer| answer.pollers) }
    };
    let own = described.workflow_execution_info.as_ref().map(|info| info.task_queue.clone()).unwrap_or_default();
    let awaited = waits::awaited(described).filter(|activity| activity.state() == PendingActivityState::Scheduled);
    let options = awaited.and_then(|activity| activity.activity_options.as_ref());
    let theirs = options.and_then(|options| options.task_queue.as_ref()).map(|queue| queue.name.clone());
    let (workflows, activities) = tokio::join!(
        queue(own.clone(), TaskQueueType::Workflow, described.pending_workflow_task.is_some()),
        queue(theirs.unwrap_or(own), TaskQueueType::Activity, awaited.is_some()),
    );
    let spans = spans(events);
    waits::sentence(DiagnosisInput {
        described,
        events,
        spans: &spans,
        workflows: &workflows,
        activities: &activities,
        now: visit.now,
    })
}

fn facts(
    visit: &PageRequest,
    namespace: &str,
    info: &WorkflowExecutionInfo,
    described: &DescribeWorkflowExecutionResponse,
) -> Markup {
    let run_id = info.execution.as_ref().map(|execution| execution.run_id.clone()).unwrap_or_default();
    let queue = html! { a href=(UrlBuilder::of(namespace, "task-queues").to(&info.task_queue)) { (info.task_queue) } };
    let parent = info.parent_execution.as_ref().filter(|parent| !parent.workflow_id.is_empty());
    let parent =
        parent.map(|parent| parts::execution(namespace, &parent.workflow_id, &parent.run_id)).unwrap_or_default();
    let children = html! {
        @for (index, child) in described.pending_children.iter().take(ACTIVITIES_MAX).enumerate() {
            @if index > 0 { ", " }
            (parts::execution(namespace, &child.workflow_id, &child.run_id))
        }
    };
    let attributes = info.search_attributes.as_ref().map(|attributes| &attributes.indexed_fields);
    let memo = info.memo.as_ref().map(|memo| &memo.fields);
    let pairs = |pairs: Option<&std::collections::BTreeMap<String, _>>| {
        html! {
            @for (name, value) in pairs.into_iter().flatten().filter(|(name, _)| *name != OF_BUILDS) {
                span.pair {
                    span.quiet { (name) } " "
                    @if payload::is_readable(value) {
                        (display::beginning(payload::text(value).trim_matches('"'), 200))
                    } @else {
                        (payload::one(value, Extent::Cut))
                    }
                }
            }
        }
    };
    let length = display::many(info.history_length, "event", "events");
    parts::facts([
        ("Type", parts::text(events::workflow(info.r#type.as_ref()))),
        ("Task queue", queue),
        ("Started", display::time_of(info.start_time.as_ref())),
        ("Ended", display::time_of(info.close_time.as_ref())),
        ("Duration", parts::text(super::executions::duration_or_age(info, visit))),
        ("History", html! { (length) span.quiet { ", " (display::bytes(info.history_size_bytes.unsigned_abs())) } }),
        ("Run ID", html! { code { (run_id) } }),
        ("Parent", parent),
        ("Pending children", children),
        ("Search attributes", pairs(attributes)),
        ("Memo", pairs(memo)),
    ])
}

fn activities(visit: &PageRequest, pending: &[PendingActivityInfo]) -> Markup {
    html! {
        @if !pending.is_empty() {
            h2 { "Pending activities" }
            table.list {
                (parts::head(&[Text("State"), Text("Activity"), Text("Attempt"), Text("Next"), Text("Last failure")]))
                tbody {
                    @for info in pending.iter().take(ACTIVITIES_MAX) {
                        @let (state, class) = state(info, visit.now);
                        tr {
                            td { (parts::badge(state, class)) }
                            td.main {
                                (events::activity(info.activity_type.as_ref())) " " span.quiet { (info.activity_id) }
                            }
                            td data-name="Attempt" {
                                (info.attempt) @if info.maximum_attempts > 0 { " of " (info.maximum_attempts) }
                            }
                            td data-name="Next" { (next(info, visit.now)) }
                            td data-name="Last failure" {
                                @if let Some(failure) = &info.last_failure {
                                    (display::beginning(&values::failure_text(failure), 300))
                                }
                                @if info.heartbeat_details.is_some() {
                                    details id={ "h-" (info.activity_id) } {
                                        summary {
                                            "Heartbeat " (display::moment_of(info.last_heartbeat_time.as_ref(), visit.now))
                                        }
                                        (payload::all(info.heartbeat_details.as_ref(), Extent::Cut))
                                    }
                                }
                            }
                        }
                    }
                }
            }
            @if pending.len() > ACTIVITIES_MAX { p.quiet { "and " (pending.len() - ACTIVITIES_MAX) " more" } }
        }
    }
}

fn state(info: &PendingActivityInfo, now: Timestamp) -> (&'static str, &'static str) {
    let waits = display::timestamp(info.next_attempt_schedule_time.as_ref()).is_some_and(|next| next > now);
    match info.state() {
        _ if info.paused => ("Paused", "s-stuck"),
        PendingActivityState::Started => ("Running", "s-running"),
        PendingActivityState::CancelRequested => ("Cancel requested", "s-quiet"),
        _ if waits => ("Backing off", "s-bad"),
        _ => ("Waiting for a worker", "s-quiet"),
    }
}

fn next(info: &PendingActivityInfo, now: Timestamp) -> Markup {
    match display::timestamp(info.next_attempt_schedule_time.as_ref()).filter(|next| *next > now) {
        Some(next) => html! { "retry " (display::moment(next, now)) },
        None => {
            html! {
                @if info.last_started_time.is_some() {
                    "started " (display::moment_of(info.last_started_time.as_ref(), now))
                }
            }
        }
    }
}

fn events_of(
    address: &UrlBuilder,
    info: &WorkflowExecutionInfo,
    shown: &EventPage,
    (order, is_first): (Order, bool),
) -> Markup {
    let (own, other, other_text) = match order {
        Order::Oldest => ("oldest", "newest", "Newest first"),
        Order::Newest => ("newest", "oldest", "Oldest first"),
    };
    let next =
        (!shown.next.is_empty()).then(|| address.clone().with("order", own).with("page", &token_text(&shown.next)));
    let beginning = (!is_first).then(|| address.clone().with("order", own));
    let began = display::timestamp(info.start_time.as_ref()).unwrap_or_default();
    let in_order: Vec<&HistoryEvent> = match order {
        Order::Oldest => shown.events.iter().collect(),
        Order::Newest => shown.events.iter().rev().collect(),
    };
    let range = match (shown.events.first(), shown.events.last()) {
        (Some(first), Some(last)) if !shown.next.is_empty() || !is_first => {
            format!(
                "{} to {} of {}",
                display::count(first.event_id),
                display::count(last.event_id),
                display::count(info.history_length)
            )
        }
        _ => display::count(info.history_length),
    };
    let source = HistorySource::Execution(address.clone());
    html! {
        div.bar {
            h2 { "Events " span.quiet #range data-live { (range) } }
            label.switch { input type="checkbox" id="tasks"; "Workflow tasks" }
            a href=(address.clone().with("order", other)) { (other_text) }
            a href=(address.clone().to("history.json")) { "Download" }
        }
        ol.events #events data-live {
            @for event in in_order { (row(event, &source, began)) }
        }
        (parts::pages(beginning.as_ref(), next.as_ref()))
    }
}

/// The page of one event, with the state after it.
pub(crate) async fn event(
    visit: &PageRequest,
    (namespace, workflow, run_id): (&str, &str, &str),
    id: &str,
) -> Result<Page, PageError> {
    let number: i64 = id.parse().map_err(|_| PageError::Wrong(format!("{id:?} is not an event ID.")))?;
    let found = history::at(&visit.caller, &run(namespace, workflow, run_id), number).await?;
    let found = found.ok_or_else(|| PageError::Missing(format!("{workflow} has no event {number}.")))?;
    let address = UrlBuilder::execution(namespace, workflow, run_id);
    let body = html! {
        p { a href=(address) { (workflow) } }
        (moment(&found, &HistorySource::Execution(address)))
    };
    Ok(Page::new(MenuSection::Executions, namespace, format!("Event {number} of {workflow}"), body))
}
