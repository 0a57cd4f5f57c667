//! Task queues: backlog, pollers, and the cause of a backlog.

use std::collections::BTreeMap;

use futures::future::join_all;
use maud::{Markup, html};
use perdure_kernel::{Timestamp, time::span};
use perdure_proto::api::{
    enums::TaskQueueType,
    taskqueue::{PollerInfo, TaskQueue, TaskQueueStats},
    workflowservice::{
        DescribeTaskQueueRequest, DescribeTaskQueueResponse, ListWorkersRequest, ListWorkflowExecutionsRequest,
    },
};

use super::{
    MenuSection, Page, PageError,
    parts::{
        self,
        TableColumn::{Number, Text},
    },
};
use crate::{
    address::UrlBuilder,
    caller::{ServiceCaller, ask},
    display,
    page_request::PageRequest,
    waits::POLL_TIME,
};

/// Maximum open executions and workers scanned for task queue names. No RPC lists task queues.
const SOURCES_MAX: i32 = 1000;

/// Maximum task queues listed.
const QUEUES_MAX: usize = 50;

/// Task queue types and their labels.
const TYPES: [(TaskQueueType, &str); 2] =
    [(TaskQueueType::Workflow, "workflows"), (TaskQueueType::Activity, "activities")];

/// A queue of one type.
type TypedQueue = (&'static str, DescribeTaskQueueResponse);

async fn describe(caller: &ServiceCaller, namespace: &str, name: &str) -> Result<Vec<TypedQueue>, PageError> {
    let sides = TYPES.map(|(kind, text)| {
        let request = DescribeTaskQueueRequest {
            namespace: namespace.to_owned(),
            task_queue: Some(TaskQueue { name: name.to_owned(), ..Default::default() }),
            task_queue_type: kind.into(),
            report_stats: true,
            ..Default::default()
        };
        async move { ask!(caller, workflows, describe_task_queue, request).map(|answer| (text, answer)) }
    });
    join_all(sides).await.into_iter().collect()
}

/// Names of the queues that open executions and workers use.
async fn names(caller: &ServiceCaller, namespace: &str) -> Result<Vec<String>, PageError> {
    let open = ListWorkflowExecutionsRequest {
        namespace: namespace.to_owned(),
        page_size: SOURCES_MAX,
        query: "ExecutionStatus = \"Running\"".to_owned(),
        ..Default::default()
    };
    let workers = ListWorkersRequest { namespace: namespace.to_owned(), page_size: SOURCES_MAX, ..Default::default() };
    let open = async { ask!(caller, workflows, list_workflow_executions, open) };
    let workers = async { ask!(caller, workflows, list_workers, workers) };
    let (open, workers) = tokio::join!(open, workers);
    let mut names: BTreeMap<String, usize> = BTreeMap::new();
    for info in open?.executions {
        *names.entry(info.task_queue).or_default() += 1;
    }
    for worker in workers.map(|answer| answer.workers).unwrap_or_default() {
        names.entry(worker.task_queue).or_default();
    }
    names.remove("");
    // Queues with the most open executions come first.
    let mut names: Vec<_> = names.into_iter().collect();
    names.sort_by(|a, b| b.1.cmp(&a.1).then_with(|| a.0.cmp(&b.0)));
    Ok(names.into_iter().take(QUEUES_MAX).map(|(name, _)| name).collect())
}

/// Lists the task queues in use.
pub(crate) async fn list(visit: &PageRequest, namespace: &str) -> Result<Page, PageError> {
    let caller = &visit.caller;
    let names = names(caller, namespace).await?;
    let described = join_all(names.iter().map(|name| describe(caller, namespace, name))).await;
    let queues: Vec<(&String, Vec<TypedQueue>)> =
        names.iter().zip(described).filter_map(|(name, sides)| Some((name, sides.ok()?))).collect();
    let body = html! {
        h1 { "Task queues" }
        div #list data-live {
            @if queues.is_empty() {
                (parts::nothing("No task queue is in use.", &html! {
                    p { "Task queues used by running workflows or by workers appear here." }
                }))
            } @else {
                table.list {
                    (parts::head(&[
                        Text("State"), Text("Task queue"), Number("Backlog"),
                        Number("Backlog age"), Text("Workers"),
                    ]))
                    tbody {
                        @for (name, sides) in &queues {
                            @let backlog = sides.iter().map(|(_, side)| stats(side).approximate_backlog_count).sum();
                            @let age = sides.iter().map(|(_, side)| span(stats(side).approximate_backlog_age.as_ref())).max();
                            @let backlog_cause = sides.iter().find_map(|(kind, side)| backlog_cause(kind, side, visit.now));
                            tr {
                                td { (state(backlog_cause.as_deref(), sides, visit.now)) }
                                td.main { a href=(UrlBuilder::of(namespace, "task-queues").to(name)) { (name) } }
                                td.number data-name="Backlog" { (display::count(backlog)) }
                                td.number data-name="Backlog age" {
                                    @if backlog > 0 { (display::duration(age.unwrap_or_default())) }
                                }
                                td data-name="Workers" { (pollers(sides, visit.now)) }
                            }
                        }
                    }
                }
            }
        }
    };
    Ok(Page::new(MenuSection::Queues, namespace, format!("Task queues in {namespace}"), body).live())
}

fn stats(side: &DescribeTaskQueueResponse) -> TaskQueueStats {
    side.stats.unwrap_or_default()
}

fn polls(poller: &PollerInfo, now: Timestamp) -> bool {
    display::timestamp(poller.last_access_time.as_ref()).is_some_and(|seen| now.since(seen) < POLL_TIME)
}

/// Explains a queue's backlog, if it has one with a known cause.
fn backlog_cause(kind: &str, side: &DescribeTaskQueueResponse, now: Timestamp) -> Option<String> {
    let stats = stats(side);
    if stats.approximate_backlog_count == 0 {
        return None;
    }
    let waiting = display::many(stats.approximate_backlog_count, "task is waiting", "tasks are waiting");
    if !side.pollers.iter().any(|poller| polls(poller, now)) {
        return Some(format!("{waiting}, and no worker polls it for {kind}."));
    }
    if stats.rate_limiting_active {
        let rate = side.effective_rate_limit.as_ref().map(|limit| limit.requests_per_second).unwrap_or_default();
        return Some(format!("{waiting}: {kind} are rate limited to {rate} per second."));
    }
    (stats.tasks_add_rate > stats.tasks_dispatch_rate).then(|| {
        format!(
            "{waiting}: {kind} are added faster ({:.1} per second) than they are dispatched ({:.1} per second).",
            stats.tasks_add_rate, stats.tasks_dispatch_rate
        )
    })
}

fn state(backlog_cause: Option<&str>, sides: &[TypedQueue], now: Timestamp) -> Markup {
    let is_polled = sides.iter().any(|(_, side)| side.pollers.iter().any(|poller| polls(poller, now)));
    match (backlog_cause, is_polled) {
        (Some(_), true) => parts::badge("Backlogged", "s-stuck"),
        (Some(_), false) => parts::badge("Stalled", "s-bad"),
        (None, true) => parts::badge("Healthy", "s-well"),
        (None, false) => parts::badge("No workers", "s-quiet"),
    }
}

fn pollers(sides: &[TypedQueue], now: Timestamp) -> String {
    let mut known: Vec<&str> = sides
        .iter()
        .flat_map(|(_, side)| &side.pollers)
        .filter(|poller| polls(poller, now))
        .map(|poller| poller.identity.as_str())
        .collect();
    known.sort_unstable();
    known.dedup();
    display::many(known.len() as i64, "worker", "workers")
}

/// The page of one task queue.
pub(crate) async fn page(visit: &PageRequest, namespace: &str, name: &str) -> Result<Page, PageError> {
    let sides = describe(&visit.caller, namespace, name).await?;
    let backlog_causes: Vec<String> =
        sides.iter().filter_map(|(kind, side)| backlog_cause(kind, side, visit.now)).collect();
    let query = format!("TaskQueue = \"{}\"", name.replace('\\', "\\\\").replace('"', "\\\""));
    let body = html! {
        div #queue data-live {
            div.title { h1 { (name) } (state(backlog_causes.first().map(String::as_str), &sides, visit.now)) }
            @for backlog_cause in &backlog_causes { p.wait.stuck { (backlog_cause) } }
            @if backlog_causes.is_empty() { p.wait.done { "Workers are keeping up with this task queue." } }
            @for (kind, side) in &sides {
                @let stats = stats(side);
                h2 { "For " (kind) }
                (parts::facts([
                    ("Backlog", parts::text(display::many(stats.approximate_backlog_count, "task", "tasks"))),
                    ("Backlog age", parts::text(display::proto_duration(stats.approximate_backlog_age.as_ref()).unwrap_or_default())),
                    ("Add rate", parts::text(format!("{:.1} per second", stats.tasks_add_rate))),
                    ("Dispatch rate", parts::text(format!("{:.1} per second", stats.tasks_dispatch_rate))),
                ]))
                @if side.pollers.is_empty() {
                    p.quiet { "No worker polls it for " (kind) "." }
                } @else {
                    table.list {
                        (parts::head(&[Text("State"), Text("Worker"), Text("Last poll")]))
                        tbody {
                            @for poller in &side.pollers {
                                tr {
                                    td {
                                        @if polls(poller, visit.now) { (parts::badge("Polling", "s-well")) } @else {
                                            (parts::badge("Inactive", "s-quiet"))
                                        }
                                    }
                                    td.main { (poller.identity) }
                                    td data-name="Last poll" {
                                        (display::moment_of(poller.last_access_time.as_ref(), visit.now))
                                    }
                                }
                            }
                        }
                    }
                }
            }
        }
        p { a.button href=(UrlBuilder::of(namespace, "workflows").with("query", &query)) { "View workflows" } }
    };
    Ok(Page::new(MenuSection::Queues, namespace, format!("Task queue {name}"), body).live())
}
