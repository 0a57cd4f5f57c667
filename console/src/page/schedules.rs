//! Schedules: upcoming and recent runs, and actions.

use maud::{Markup, html};
use perdure_proto::api::{
    enums::ScheduleOverlapPolicy,
    schedule::{
        Range, ScheduleActionResult, SchedulePatch, ScheduleSpec, StructuredCalendarSpec, TriggerImmediatelyRequest,
        schedule_action::Action as Starts,
    },
    workflowservice::{DeleteScheduleRequest, DescribeScheduleRequest, ListSchedulesRequest, PatchScheduleRequest},
};

use super::{
    HandlerResult, MenuSection, Page, PageError,
    parts::{self, TableColumn::Text},
};
use crate::{
    address::{UrlBuilder, token_text},
    caller::{IDENTITY, ask},
    display,
    events::workflow,
    page_request::PageRequest,
    payload::Extent,
    reply::PageResponse,
    values,
};

/// Schedules per page.
const PAGE_SIZE: i32 = 50;

/// Maximum upcoming and recent runs shown.
const TIMES_MAX: usize = 10;

const DONE: &[(&str, &str)] = &[
    ("pause", "Schedule paused. It starts no workflows until it is unpaused."),
    ("unpause", "Schedule unpaused."),
    ("trigger", "Schedule triggered."),
];

/// Lists the schedules of a namespace.
pub(crate) async fn list(visit: &PageRequest, namespace: &str) -> Result<Page, PageError> {
    let request = ListSchedulesRequest {
        namespace: namespace.to_owned(),
        maximum_page_size: PAGE_SIZE,
        next_page_token: visit.page_token()?,
        ..Default::default()
    };
    let is_first = request.next_page_token.is_empty();
    let caller = &visit.caller;
    let answer = ask!(caller, workflows, list_schedules, request)?;
    let own = UrlBuilder::of(namespace, "schedules");
    let next =
        (!answer.next_page_token.is_empty()).then(|| own.clone().with("page", &token_text(&answer.next_page_token)));
    let body = html! {
        h1 { "Schedules" }
        @if visit.parameter("done") == "delete" { p.done role="status" { "The schedule was deleted." } }
        div #list data-live {
            @if answer.schedules.is_empty() {
                (parts::nothing("No schedules in this namespace.", &html! {
                    p { "A schedule starts workflows at times of your choice:" }
                    pre {
                        "temporal schedule create --schedule-id nightly --cron '0 3 * * *' \\\n    --type Report \
                            --task-queue reports --workflow-id report --namespace " (namespace)
                    }
                }))
            } @else {
                table.list {
                    (parts::head(&[Text("State"), Text("Schedule"), Text("Workflow type"), Text("Next run"), Text("Last run")]))
                    tbody {
                        @for entry in &answer.schedules {
                            @let info = entry.info.clone().unwrap_or_default();
                            tr {
                                td { (state(info.paused)) }
                                td.main { a href=(own.clone().to(&entry.schedule_id)) { (entry.schedule_id) } }
                                td data-name="Workflow type" { (workflow(info.workflow_type.as_ref())) }
                                td data-name="Next run" { (display::moment_of(info.future_action_times.first(), visit.now)) }
                                td data-name="Last run" {
                                    (display::moment_of(info.recent_actions.last().and_then(|last| last.actual_time.as_ref()), visit.now))
                                }
                            }
                        }
                    }
                }
            }
        }
        (parts::pages((!is_first).then_some(&own), next.as_ref()))
    };
    let page = Page::new(MenuSection::Schedules, namespace, format!("Schedules in {namespace}"), body);
    Ok(if is_first { page.live() } else { page })
}

fn state(paused: bool) -> Markup {
    if paused { parts::badge("Paused", "s-stuck") } else { parts::badge("Active", "s-running") }
}

/// Shows one schedule, or applies an action on POST.
pub(crate) async fn page(visit: &PageRequest, namespace: &str, id: &str) -> Result<HandlerResult, PageError> {
    let address = UrlBuilder::of(namespace, "schedules").to(id);
    if visit.is_post {
        let done = act(visit, namespace, id).await?;
        let there = if done == "delete" { UrlBuilder::of(namespace, "schedules") } else { address };
        return Ok(PageResponse::see(&there.with("done", done).to_string()).into());
    }
    let caller = &visit.caller;
    let request = DescribeScheduleRequest { namespace: namespace.to_owned(), schedule_id: id.to_owned() };
    let answer = ask!(caller, workflows, describe_schedule, request)?;
    let (schedule, info) = (answer.schedule.unwrap_or_default(), answer.info.unwrap_or_default());
    let schedule_state = schedule.state.clone().unwrap_or_default();
    let action = schedule.action.as_ref().and_then(|action| action.action.as_ref());
    let starts = action.map(|Starts::StartWorkflow(start)| start);
    let next = info.future_action_times.first();
    let body = html! {
        (parts::done(visit, DONE))
        div #head data-live {
            div.title { h1 { (id) } (state(schedule_state.paused)) }
            @if !info.invalid_schedule_error.is_empty() {
                p.wait.stuck { "Invalid schedule: " (info.invalid_schedule_error) }
            } @else if schedule_state.paused {
                p.wait.stuck {
                    "Starts nothing while it is paused" @if !schedule_state.notes.is_empty() { ": " (schedule_state.notes) } "."
                }
            } @else if next.is_some() {
                p.wait.well {
                    "Starts " (workflow(starts.and_then(|start| start.workflow_type.as_ref()))) " " (display::moment_of(next, visit.now)) "."
                }
            } @else {
                p.wait.well { "No upcoming runs." }
            }
            (parts::facts([
                ("Spec", spec(&schedule.spec.clone().unwrap_or_default())),
                ("Workflow ID", parts::text(starts.map(|start| start.workflow_id.as_str()).unwrap_or_default())),
                ("Task queue", parts::text(starts.and_then(|start| start.task_queue.as_ref()).map(|queue| queue.name.as_str()).unwrap_or_default())),
                ("Started", parts::text(display::many(info.action_count, "workflow", "workflows"))),
                ("Skipped (overlap)", parts::text(some(info.overlap_skipped))),
                ("Missed (catch-up window)", parts::text(some(info.missed_catchup_window))),
                ("Created", display::time_of(info.create_time.as_ref())),
            ]))
            div.data {
                @if !info.future_action_times.is_empty() {
                    section {
                        h2 { "Upcoming runs" }
                        ul.plain {
                            @for at in info.future_action_times.iter().take(TIMES_MAX) {
                                li {
                                    (display::time_of(Some(at))) " " span.quiet {
                                        (display::moment_of(Some(at), visit.now))
                                    }
                                }
                            }
                        }
                    }
                }
                @if !info.recent_actions.is_empty() {
                    section {
                        h2 { "Recent runs" }
                        ul.plain {
                            @for action in info.recent_actions.iter().rev().take(TIMES_MAX) {
                                li { (past(namespace, action)) }
                            }
                        }
                    }
                }
            }
        }
        h2 { "Actions" }
        (action_forms(visit, &address, schedule_state.paused))
        details.whole {
            summary { "Full definition" } (values::message("temporal.api.schedule.v1.Schedule", &schedule, Extent::Whole))
        }
    };
    Ok(Page::new(MenuSection::Schedules, namespace, format!("Schedule {id}"), body).live().into())
}

fn some(count: i64) -> String {
    if count == 0 { String::new() } else { display::count(count) }
}

fn past(namespace: &str, action: &ScheduleActionResult) -> Markup {
    html! {
        (display::time_of(action.actual_time.as_ref())) " "
        @if let Some(run) = &action.start_workflow_result {
            (parts::execution(namespace, &run.workflow_id, &run.run_id))
        }
    }
}

/// Renders a spec: intervals in words, calendars in cron syntax.
fn spec(spec: &ScheduleSpec) -> Markup {
    let zone = if spec.timezone_name.is_empty() { "UTC" } else { &spec.timezone_name };
    html! {
        @for interval in &spec.interval {
            div { "every " (display::proto_duration(interval.interval.as_ref()).unwrap_or_default())
                @if let Some(phase) = display::proto_duration(interval.phase.as_ref()) { ", offset " (phase) } }
        }
        @for cron in &spec.cron_string { div { code { (cron) } " " (zone) } }
        @for calendar in &spec.structured_calendar {
            div { code { (calendar_text(calendar)) } " " (zone) }
        }
    }
}

/// A calendar in cron syntax, with seconds first and years last if they are set.
fn calendar_text(calendar: &StructuredCalendarSpec) -> String {
    let part = |ranges: &[Range], (first, last): (i32, i32)| {
        let ranges = ranges.iter().map(|range| {
            let (start, end, step) = (range.start, range.end.max(range.start), range.step.max(1));
            match ((start, end) == (first, last), start == end, step) {
                (true, _, 1) => "*".to_owned(),
                (true, ..) => format!("*/{step}"),
                (_, true, _) => start.to_string(),
                (.., 1) => format!("{start}-{end}"),
                _ => format!("{start}-{end}/{step}"),
            }
        });
        ranges.collect::<Vec<_>>().join(",")
    };
    let second = part(&calendar.second, (0, 59));
    let parts = [
        Some(second).filter(|second| !["", "0"].contains(&second.as_str())),
        Some(part(&calendar.minute, (0, 59))),
        Some(part(&calendar.hour, (0, 23))),
        Some(part(&calendar.day_of_month, (1, 31))),
        Some(part(&calendar.month, (1, 12))),
        Some(part(&calendar.day_of_week, (0, 6))),
        Some(part(&calendar.year, (0, 0))).filter(|year| !year.is_empty()),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// The action forms, each with a description of its effect.
fn action_forms(visit: &PageRequest, address: &UrlBuilder, paused: bool) -> Markup {
    let form = |action: &str, name: &str, what: &str, asks: Option<&str>, danger: bool| {
        html! {
            details.act {
                summary { (name) }
                form.stacked method="post" action=(address) {
                    (parts::token(visit))
                    input type="hidden" name="action" value=(action);
                    p { (what) }
                    @if let Some(asks) = asks { label { (asks) input type="text" name="reason" autocomplete="off"; } }
                    button.danger[danger].primary[!danger] { (name) }
                }
            }
        }
    };
    let continues = "The schedule starts workflows again. Runs missed outside its catch-up window are skipped.";
    let pauses = "No workflows start until the schedule is unpaused. Running workflows are not affected.";
    let starts = "Starts the workflow now, even if another is running. Upcoming runs do not change.";
    let deletes = "The schedule is deleted permanently. Running workflows are not affected.";
    html! {
        div.acts {
            @if paused {
                (form("unpause", "Unpause", continues, Some("Note"), false))
            } @else {
                (form("pause", "Pause", pauses, Some("Note"), false))
            }
            (form("trigger", "Trigger", starts, None, false))
            (form("delete", "Delete", deletes, None, true))
        }
    }
}

async fn act(visit: &PageRequest, namespace: &str, id: &str) -> Result<&'static str, PageError> {
    let caller = &visit.caller;
    let (namespace, schedule_id, identity) = (namespace.to_owned(), id.to_owned(), IDENTITY.to_owned());
    let note = |usual: &str| Some(visit.field("reason")).filter(|text| !text.is_empty()).unwrap_or(usual).to_owned();
    let (done, patch) = match visit.field("action") {
        "pause" => ("pause", SchedulePatch { pause: note("paused in the console"), ..Default::default() }),
        "unpause" => ("unpause", SchedulePatch { unpause: note("unpaused in the console"), ..Default::default() }),
        "trigger" => {
            let overlap_policy = ScheduleOverlapPolicy::AllowAll.into();
            let now = TriggerImmediatelyRequest { overlap_policy, ..Default::default() };
            ("trigger", SchedulePatch { trigger_immediately: Some(now), ..Default::default() })
        }
        "delete" => {
            let request = DeleteScheduleRequest { namespace, schedule_id, identity };
            ask!(caller, workflows, delete_schedule, request)?;
            return Ok("delete");
        }
        _ => return Err(PageError::Wrong("A schedule can be paused, unpaused, triggered or deleted.".to_owned())),
    };
    let request = PatchScheduleRequest {
        namespace,
        schedule_id,
        patch: Some(patch),
        identity,
        request_id: visit.request_id.clone(),
    };
    ask!(caller, workflows, patch_schedule, request)?;
    Ok(done)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calendars_look_like_cron() {
        let range = |start, end, step| vec![Range { start, end, step }];
        let every_day = StructuredCalendarSpec {
            second: range(0, 0, 1),
            minute: vec![Range { start: 0, end: 0, step: 1 }, Range { start: 30, end: 30, step: 1 }],
            hour: range(3, 0, 0),
            day_of_month: range(1, 31, 1),
            month: range(1, 12, 3),
            day_of_week: range(1, 5, 1),
            ..Default::default()
        };
        assert_eq!(calendar_text(&every_day), "0,30 3 * */3 1-5");
    }
}
