//! Client requests to a schedule, its responses, and the data that it passes to its runs.

use std::time::Duration;

use perdure_execution::schedule::{Input, Reply, RequestOutcome};
use perdure_kernel::ErrorKind;
use perdure_proto::{
    api::{
        enums::{ScheduleOverlapPolicy as Policy, WorkflowExecutionStatus as Status},
        schedule::SchedulePatch,
        workflowservice as ws,
    },
    records::ScheduleTaskKind,
};

use crate::kit::*;

fn update(kit: &Kit, token: &[u8]) -> Input {
    let mut changed = schedule(every(600), Policy::Skip);
    changed.state = kit.record().state.clone();
    Input::Update(Box::new(ws::UpdateScheduleRequest {
        schedule: Some(changed),
        conflict_token: token.to_vec().into(),
        ..Default::default()
    }))
}

#[test]
fn create_is_idempotent() {
    let mut kit = Kit::with(Policy::Skip);
    let again = kit.create(schedule(every(60), Policy::Skip)).unwrap();
    assert!(matches!(again, Reply::Created(answer) if answer.conflict_token == kit.describe().conflict_token));
    let other = ws::CreateScheduleRequest { request_id: "other".into(), ..Default::default() };
    let refused = kit.ask(Input::Create(Box::new(other))).unwrap_err();
    assert!(matches!(refused.kind, ErrorKind::WorkflowExecutionAlreadyStarted { .. }));
    assert_eq!(refused.message, "schedule \"s\" is already registered");
    kit.ask(Input::Delete).unwrap();
    assert_eq!(kit.ask(Input::Describe).unwrap_err().message, "workflow not found for ID: temporal-sys-scheduler:s");
}

#[test]
fn a_stale_update_is_rejected_and_loses_nothing() {
    let mut kit = Kit::with(Policy::Skip);
    let token = kit.describe().conflict_token;
    kit.patch(SchedulePatch { pause: "wait".into(), ..Default::default() });
    let refused = kit.ask(update(&kit, &token)).unwrap_err();
    assert_eq!((refused.kind, &*refused.message), (ErrorKind::FailedPrecondition, "mismatched conflict token"));
    let token = kit.describe().conflict_token;
    kit.ask(update(&kit, &token)).unwrap();
    let described = kit.describe().schedule.unwrap();
    assert!(described.state.unwrap().paused);
    kit.ask(update(&kit, b"")).unwrap();
}

#[test]
fn what_was_due_before_a_change_is_still_done() {
    let mut kit = Kit::with(Policy::Skip);
    kit.now = kit.now + MINUTE + Duration::from_secs(1);
    kit.ask(update(&kit, b"")).unwrap();
    kit.run_requests();
    assert_eq!(kit.started(), ["00:01:00Z"]);
    kit.complete(0);
    kit.pass(10 * MINUTE);
    assert_eq!(kit.started(), ["00:01:00Z", "00:10:00Z"]);
}

#[test]
fn paused_times_are_not_caught_up() {
    let mut kit = Kit::with(Policy::AllowAll);
    kit.patch(SchedulePatch { pause: "wait".into(), ..Default::default() });
    kit.pass(5 * MINUTE);
    assert!(kit.runs.is_empty());
    let next = kit.describe().info.unwrap().future_action_times;
    assert_eq!((next.len(), next[0]), (10, (kit.now + MINUTE).to_proto()), "next times are shown all the same");
    kit.patch(trigger(Policy::Unspecified));
    assert_eq!(kit.runs.len(), 1, "clients may start it");
    kit.patch(SchedulePatch { unpause: "go on".into(), ..Default::default() });
    kit.pass(MINUTE);
    assert_eq!(kit.started()[1..], ["00:06:00Z"]);
    assert_eq!(kit.record().state.as_ref().unwrap().notes, "go on");
}

#[test]
fn actions_are_counted_down_when_they_begin() {
    let mut kit = Kit::new();
    let mut limited = schedule(every(60), Policy::AllowAll);
    let switches = limited.state.as_mut().unwrap();
    (switches.limited_actions, switches.remaining_actions) = (true, 2);
    kit.create(limited).unwrap();
    assert_eq!(kit.describe().info.unwrap().future_action_times.len(), 2);
    // A rejected start does not use up a remaining action.
    kit.taken.insert("w-2026-01-01T00:01:00Z".into());
    kit.pass(5 * MINUTE);
    assert_eq!(kit.started(), ["00:02:00Z", "00:03:00Z"]);
    kit.patch(trigger(Policy::Unspecified));
    assert_eq!(kit.runs.len(), 3, "what clients start does not count");
    let described = kit.describe();
    assert_eq!(described.schedule.unwrap().state.unwrap().remaining_actions, 0);
    kit.pass(Duration::from_secs(8 * 24 * 3600));
    assert!(kit.state.is_none(), "what has nothing to do any more goes after a week");
}

#[test]
#[expect(deprecated, reason = "the one field for what is wrong")]
fn a_refused_start_is_counted_and_shown() {
    let mut kit = Kit::with(Policy::Skip);
    kit.taken.insert("w-2026-01-01T00:01:00Z".into());
    kit.pass(MINUTE);
    let info = kit.describe().info.unwrap();
    let text = "the start of w-2026-01-01T00:01:00Z was rejected: Workflow execution is already running.";
    assert_eq!((info.action_count, info.invalid_schedule_error.as_str()), (0, text));
    kit.pass(MINUTE);
    assert_eq!(kit.started(), ["00:02:00Z"], "the next one is not held up");
}

#[test]
fn outcomes_are_passed_to_the_next_run() {
    let mut kit = Kit::with(Policy::BufferAll);
    kit.pass(5 * MINUTE);
    let told = |kit: &Kit| {
        let request = &kit.runs.last().unwrap().request;
        let failure = request.continued_failure.as_ref().map(|failure| failure.message.clone());
        (request.last_completion_result.clone(), failure)
    };
    assert_eq!(told(&kit), (None, None));
    kit.end(0, Status::Completed, Some("one"));
    kit.run_requests();
    assert_eq!(told(&kit), (Some(payloads("one")), None));
    kit.end(1, Status::Failed, None);
    kit.run_requests();
    assert_eq!(told(&kit), (Some(payloads("one")), Some("broken".to_owned())));
    kit.complete(2);
    assert_eq!(told(&kit), (Some(payloads("one")), Some("broken".to_owned())), "a run without a result says nothing");
    kit.end(3, Status::Completed, Some("two"));
    kit.run_requests();
    assert_eq!(told(&kit), (Some(payloads("two")), None));
    let recent = kit.describe().info.unwrap().recent_actions;
    let statuses: Vec<Status> = recent.iter().map(|action| action.start_workflow_status()).collect();
    assert_eq!(statuses, [Status::Completed, Status::Failed, Status::Completed, Status::Completed, Status::Running]);
}

#[test]
fn pause_on_failure() {
    for (status, notes) in [
        (Status::Failed, "paused due to workflow failure: w-2026-01-01T00:01:00Z: broken"),
        (Status::TimedOut, "paused due to workflow timeout: w-2026-01-01T00:01:00Z"),
        (Status::Canceled, ""),
    ] {
        let mut kit = Kit::new();
        let mut careful = schedule(every(60), Policy::Skip);
        careful.policies.as_mut().unwrap().pause_on_failure = true;
        kit.create(careful).unwrap();
        kit.pass(MINUTE);
        kit.end(0, status, None);
        let state = kit.describe().schedule.unwrap().state.unwrap();
        assert_eq!((state.paused, state.notes.as_str()), (!notes.is_empty(), notes));
    }
}

#[test]
fn a_close_may_arrive_before_the_start_response() {
    let mut kit = Kit::with(Policy::Skip);
    kit.now = kit.now + MINUTE;
    kit.wake();
    let task = kit.tasks.pop().unwrap();
    assert_eq!(task.kind(), ScheduleTaskKind::Start);
    // The workflow closes before the start's response arrives, and then the task is retried.
    let lost = kit.state.clone();
    kit.run_request(&task);
    kit.state = lost;
    kit.end(0, Status::Completed, None);
    assert_eq!(kit.record().actions, 1);
    kit.run_request(&task);
    kit.hear(task.action_id, RequestOutcome::Started("run-1".into()));
    assert_eq!((kit.runs.len(), kit.record().actions), (1, 1));
}

#[test]
fn backfills_start_past_times() {
    let mut kit = Kit::new();
    let mut paused = schedule(every(60), Policy::Skip);
    paused.state.as_mut().unwrap().paused = true;
    kit.create(paused).unwrap();
    kit.patch(backfill(NEW_YEAR - 3 * MINUTE, NEW_YEAR, Policy::AllowAll));
    let ids = ["w-2025-12-31T23:57:00Z", "w-2025-12-31T23:58:00Z", "w-2025-12-31T23:59:00Z", "00:00:00Z"];
    assert_eq!(kit.started(), ids, "both ends count, also in a pause");
    // Backfill again, sequentially, after a start whose id is taken.
    for run in &mut kit.runs {
        run.open = false;
    }
    kit.patch(backfill(NEW_YEAR - 3 * MINUTE, NEW_YEAR, Policy::BufferAll));
    for index in 4..8 {
        kit.complete(index);
    }
    assert_eq!(kit.started()[4..], ids);
    // A large backfill.
    kit.patch(backfill(NEW_YEAR - 700 * MINUTE, NEW_YEAR - 5 * MINUTE, Policy::BufferAll));
    kit.pass(MINUTE);
    assert!(kit.describe().info.unwrap().buffer_size <= 501);
    for index in 8..8 + 696 {
        kit.complete(index);
        kit.pass(Duration::ZERO);
    }
    assert_eq!((kit.runs.len(), kit.record().dropped), (8 + 696, 0));
    assert!(kit.state().backfills.is_empty());
}

#[test]
fn a_start_identifies_its_schedule() {
    let mut kit = Kit::with(Policy::Skip);
    kit.pass(MINUTE);
    let request = &kit.runs[0].request;
    assert_eq!(request.identity, "temporal-scheduler-tests-s");
    let fields = &request.search_attributes.as_ref().unwrap().indexed_fields;
    assert_eq!(fields["TemporalScheduledById"].data, "\"s\"");
    assert_eq!(fields["TemporalScheduledStartTime"].data, "\"2026-01-01T00:01:00Z\"");
    assert_eq!(fields["TemporalScheduledStartTime"].metadata["type"], "Datetime");
}
