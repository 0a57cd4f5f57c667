//! Time skipping in idle runs.

use std::time::Duration;

use perdure_execution::workflow::calls::{
    activity_outcome::AttemptOutcome,
    poll_time_skipping::{self, PollResult},
};
use perdure_kernel::{ServiceResult, Timestamp, time::span};
use perdure_proto::{
    FieldMask,
    api::{
        common::{FastForwardConfig, TimeSkippingConfig, TimeSkippingStatePropagation},
        enums::{EventType as K, FastForwardPollingResult as Polled},
        history::WorkflowExecutionTimeSkippingTransitionedEventAttributes as Skip,
        workflow::WorkflowExecutionOptions,
        workflowservice::UpdateWorkflowExecutionOptionsRequest,
    },
};
use proptest::prelude::*;

use crate::kit::{BEGIN, Kit, family::*, last, make::*};

const DAY: Duration = Duration::from_secs(24 * 3600);

fn skipping() -> TimeSkippingConfig {
    TimeSkippingConfig { enabled: true, max_session_skip_count: 200, ..Default::default() }
}

fn forward(id: &str, seconds: i64) -> TimeSkippingConfig {
    let fast_forward = FastForwardConfig { id: id.to_owned(), duration: secs(seconds) };
    TimeSkippingConfig { fast_forward_config: Some(fast_forward), ..skipping() }
}

/// A time-skipping run after its first workflow task.
fn after(config: TimeSkippingConfig, commands: Vec<perdure_proto::api::command::Command>) -> Kit {
    let mut kit = Kit::start(|request| request.time_skipping_config = Some(config.clone()));
    kit.turn(commands);
    kit
}

/// Any configuration that the frontend accepts.
pub(crate) fn any_skipping() -> impl Strategy<Value = Option<TimeSkippingConfig>> {
    let forward = prop::option::of((0..3u8, prop::sample::select(vec![1, 10, 100, i64::MAX])));
    let config = (any::<bool>(), forward, any::<bool>(), prop::sample::select(vec![1, 3, 200]));
    let config = config.prop_map(|(enabled, forward, disable_propagation, max_session_skip_count)| {
        let fast_forward_config =
            forward.map(|(id, seconds)| FastForwardConfig { id: id.to_string(), duration: secs(seconds) });
        let enabled = enabled || fast_forward_config.is_some();
        TimeSkippingConfig { enabled, fast_forward_config, disable_propagation, max_session_skip_count }
    });
    prop_oneof![2 => Just(None), 1 => config.prop_map(Some)]
}

/// Sets or clears the configuration. Returns the effective one.
pub(crate) fn configure(
    kit: &mut Kit,
    config: Option<TimeSkippingConfig>,
) -> ServiceResult<Option<TimeSkippingConfig>> {
    let options = WorkflowExecutionOptions { time_skipping_config: config, ..Default::default() };
    let request = UpdateWorkflowExecutionOptionsRequest {
        workflow_execution_options: Some(options),
        update_mask: Some(FieldMask { paths: vec!["time_skipping_config".to_owned()] }),
        ..Default::default()
    };
    let answer = kit.update_options(&request)?;
    Ok(answer.workflow_execution_options.and_then(|options| options.time_skipping_config))
}

/// How far the run's clock is ahead of wall-clock time.
fn ahead(kit: &Kit) -> Duration {
    let info = kit.state.time_skipping_info(kit.now).unwrap();
    Timestamp::from_proto(&info.current_time.unwrap()).since(kit.now)
}

fn is_enabled(kit: &Kit) -> bool {
    let info = kit.state.time_skipping_info(kit.now).unwrap();
    info.effective_config.is_some_and(|config| config.enabled)
}

fn last_skip(kit: &Kit) -> (Option<Duration>, bool) {
    let Skip { target_time, disabled_after_fast_forward, .. } =
        last!(kit, WorkflowExecutionTimeSkippingTransitionedEventAttributes);
    (target_time.map(|target| Timestamp::from_proto(&target).since(BEGIN)), disabled_after_fast_forward)
}

fn polled(kit: &Kit, id: &str) -> (Polled, String) {
    match poll_time_skipping::decide(&kit.state, id, None) {
        PollResult::Over(answer) => (answer.fast_forward_polling_result(), answer.failed_reason),
        PollResult::Pending(awaited) => {
            (poll_time_skipping::not_yet(awaited).fast_forward_polling_result(), String::new())
        }
    }
}

#[test]
fn an_idle_run_goes_to_its_next_timer_at_once() {
    let mut kit = Kit::start(|request| request.time_skipping_config = Some(skipping()));
    kit.start_task();
    assert_eq!(ahead(&kit), Duration::ZERO, "a worker has a task");
    kit.skip_news();
    kit.complete(vec![start_timer("late", 7200), start_timer("early", 3600)]).unwrap();
    assert_eq!(
        kit.news(),
        [K::WorkflowTaskCompleted, K::TimerStarted, K::TimerStarted, K::WorkflowExecutionTimeSkippingTransitioned]
    );
    assert!(kit.events.last().unwrap().worker_may_ignore);
    assert_eq!((last_skip(&kit), ahead(&kit)), ((Some(HOUR), false), HOUR));
    assert_eq!(kit.due_in(), Some(Duration::ZERO));
    kit.pass(Duration::ZERO);
    assert_eq!(kit.news(), [K::TimerFired, K::WorkflowTaskScheduled]);
    let fired = Timestamp::from_proto(kit.events.last().unwrap().event_time.as_ref().unwrap());
    assert_eq!(fired, BEGIN + HOUR, "what comes later has the run's time");
    kit.turn(Vec::new());
    kit.pass(Duration::ZERO);
    kit.turn(vec![complete("done")]);
    assert_eq!((kit.now, ahead(&kit)), (BEGIN, 2 * HOUR));
    // Retention is not skipped, because clients may still read the run.
    kit.pass(DAY);
    assert!(kit.deleted || kit.due_in().unwrap() <= 30 * MINUTE);
}

#[test]
fn nothing_is_skipped_while_work_is_in_flight() {
    let busy = [schedule("a"), child("other"), signal_other("other"), cancel_other("other")];
    for command in busy {
        let kit = after(skipping(), vec![start_timer("t", 60), command]);
        assert_eq!(ahead(&kit), Duration::ZERO);
    }
    let mut kit = after(skipping(), vec![start_timer("t", 60), schedule("a")]);
    kit.pass(MINUTE);
    assert_eq!(last!(kit, TimerFiredEventAttributes).timer_id, "t", "time goes by as ever");
    let mut kit = Kit::start(|request| request.time_skipping_config = Some(skipping()));
    kit.start_task();
    kit.pause("pause").unwrap();
    kit.complete(vec![start_timer("t", 60)]).unwrap();
    assert_eq!(ahead(&kit), Duration::ZERO, "a paused run stands still");
    let kit = after(TimeSkippingConfig { enabled: false, ..skipping() }, vec![start_timer("t", 60)]);
    assert_eq!(ahead(&kit), Duration::ZERO);
}

#[test]
fn waits_of_all_kinds_are_skipped() {
    // Before the first workflow task.
    let mut kit = Kit::start(|request| {
        request.time_skipping_config = Some(skipping());
        request.workflow_start_delay = secs(600);
        request.workflow_run_timeout = secs(60);
    });
    assert_eq!(ahead(&kit), 10 * MINUTE);
    kit.pass(Duration::ZERO);
    // Until the run times out, when it waits for nothing else.
    kit.turn(Vec::new());
    assert_eq!(ahead(&kit), 11 * MINUTE);
    kit.pass(Duration::ZERO);
    assert_eq!(kit.events.last().unwrap().event_type(), K::WorkflowExecutionTimedOut);
    // Between the attempts of an activity.
    let mut kit = after(skipping(), vec![schedule("a")]);
    let token = kit.start_activity("a");
    kit.finish(
        &token,
        AttemptOutcome::Failed { failure: Some(Box::new(failure("kind"))), last_heartbeat_details: None },
    )
    .unwrap();
    assert_eq!(ahead(&kit), SECOND);
    kit.pass(Duration::ZERO);
    kit.start_activity("a");
    // Not while it is paused.
    assert_eq!(kit.state.attempt(5).unwrap().attempt, 2);
}

#[test]
fn a_run_stops_skipping_after_as_many_skips_as_its_client_allows() {
    let config = TimeSkippingConfig { max_session_skip_count: 2, ..skipping() };
    let mut kit = after(config.clone(), vec![start_timer("1", 60), start_timer("2", 120), start_timer("3", 180)]);
    kit.pass(Duration::ZERO);
    kit.turn(Vec::new());
    kit.pass(Duration::ZERO);
    assert!(!is_enabled(&kit));
    kit.turn(Vec::new());
    assert_eq!((ahead(&kit), kit.due_in()), (2 * MINUTE, Some(MINUTE)));
    assert_eq!(configure(&mut kit, Some(config)).unwrap().map(|config| config.enabled), Some(true));
    assert_eq!((ahead(&kit), is_enabled(&kit)), (3 * MINUTE, true), "the count begins anew");
}

#[test]
fn a_fast_forward_ends_at_its_target() {
    let mut kit = after(forward("f", 90), vec![start_timer("1", 60), start_timer("2", 120)]);
    assert_eq!((ahead(&kit), polled(&kit, "f").0), (MINUTE, Polled::PollTimeout));
    kit.pass(Duration::ZERO);
    kit.turn(Vec::new());
    assert_eq!((last_skip(&kit), is_enabled(&kit)), ((Some(90 * SECOND), true), false));
    assert_eq!((polled(&kit, "f").0, kit.due_in()), (Polled::FastForwardCompleted, Some(30 * SECOND)));
    // Repeating the request starts a new fast-forward.
    let answer = configure(&mut kit, Some(forward("f", 30))).unwrap();
    assert_eq!(answer.map(|config| config.enabled), Some(false), "it has ended by now");
    assert_eq!((last_skip(&kit), kit.due_in()), ((Some(2 * MINUTE), true), Some(Duration::ZERO)));
    configure(&mut kit, Some(forward("f", 30))).unwrap();
    assert_eq!(ahead(&kit), 2 * MINUTE, "what is due comes first");
    let text = "the requested fast_forward_id does not match the execution's current fast-forward";
    assert_eq!(polled(&kit, "g"), (Polled::FastForwardFailed, text.to_owned()));
}

#[test]
fn a_busy_run_reaches_the_end_of_its_fast_forward_in_its_own_time() {
    let mut kit = after(forward("f", 90), vec![schedule("a")]);
    let PollResult::Pending(awaited) = poll_time_skipping::decide(&kit.state, "f", None) else { panic!("it is over") };
    kit.skip_news();
    kit.pass(90 * SECOND);
    assert_eq!(kit.news(), [K::WorkflowExecutionTimeSkippingTransitioned]);
    assert_eq!((last_skip(&kit), is_enabled(&kit), ahead(&kit)), ((None, true), false, Duration::ZERO));
    assert_eq!(polled(&kit, "f").0, Polled::FastForwardCompleted);
    configure(&mut kit, Some(forward("f", 90))).unwrap();
    let PollResult::Over(answer) = poll_time_skipping::decide(&kit.state, "f", Some(&awaited)) else {
        panic!("it waits")
    };
    assert_eq!(answer.failed_reason, "the fast-forward was reset");
    configure(&mut kit, Some(TimeSkippingConfig { enabled: false, ..forward("f", 90) })).unwrap();
    assert_eq!(polled(&kit, "f").1, "time skipping was disabled before the fast-forward completed");
    configure(&mut kit, Some(forward("f", 90))).unwrap();
    kit.terminate().unwrap();
    assert_eq!(polled(&kit, "f").1, "the execution ended before the fast-forward completed");
}

#[test]
fn a_fast_forward_may_end_while_a_worker_decides() {
    let mut kit = Kit::start(|request| request.time_skipping_config = Some(forward("f", 5)));
    kit.start_task();
    kit.pass(5 * SECOND);
    assert_eq!((polled(&kit, "f").0, kit.state.volatile.buffered.len()), (Polled::FastForwardCompleted, 1));
    // The buffered event does not end a newer fast-forward.
    configure(&mut kit, Some(forward("g", 60))).unwrap();
    assert_eq!(polled(&kit, "g").0, Polled::PollTimeout);
    kit.complete(vec![start_timer("t", 600)]).unwrap();
    assert_eq!(polled(&kit, "g").0, Polled::PollTimeout);
    kit.turn(Vec::new());
    assert_eq!((polled(&kit, "g").0, ahead(&kit)), (Polled::FastForwardCompleted, MINUTE));
}

#[test]
fn time_skipping_can_be_enabled_and_disabled() {
    let mut kit = Kit::new();
    kit.turn(vec![start_timer("1", 60), start_timer("2", 120)]);
    assert_eq!(kit.state.time_skipping_info(kit.now), None);
    kit.skip_news();
    configure(&mut kit, None).unwrap();
    assert_eq!(kit.news(), [], "it did not before either");
    configure(&mut kit, Some(skipping())).unwrap();
    assert_eq!(kit.news(), [K::WorkflowExecutionOptionsUpdated, K::WorkflowExecutionTimeSkippingTransitioned]);
    configure(&mut kit, None).unwrap();
    assert_eq!(ahead(&kit), MINUTE, "time does not go back");
    kit.pass(Duration::ZERO);
    kit.turn(Vec::new());
    assert_eq!(kit.due_in(), Some(MINUTE));
    // Other options leave it alone.
    configure(&mut kit, Some(TimeSkippingConfig { enabled: false, ..skipping() })).unwrap();
    kit.update_options(&options(Some(3), None)).unwrap();
    let updated = last!(kit, WorkflowExecutionOptionsUpdatedEventAttributes);
    assert_eq!((updated.time_skipping_config.is_some(), updated.time_skipping_config_updated), (true, false));
}

#[test]
fn the_next_run_goes_on_in_the_same_time() {
    let mut kit = Kit::start(|request| {
        request.time_skipping_config = Some(forward("f", 7200));
        request.workflow_execution_timeout = secs(10_000);
    });
    kit.turn(vec![start_timer("t", 3600)]);
    kit.pass(Duration::ZERO);
    kit.turn(vec![continue_with(|_| {})]);
    let mut next = kit.next().clone();
    let start = last!(next, WorkflowExecutionStartedEventAttributes);
    let state = start.time_skipping_state_propagation.unwrap();
    assert_eq!((span(state.initial_skipped_duration.as_ref()), state.initial_skip_count), (HOUR, 1));
    assert_eq!(next.state.record.start_time, (BEGIN + HOUR).as_nanos());
    assert_eq!(next.state.record.execution_expires_at, (BEGIN + 10_000 * SECOND).as_nanos());
    // It began with a backoff, since the chain would spin without one.
    next.pass(Duration::ZERO);
    next.turn(Vec::new());
    assert_eq!((last_skip(&next), polled(&next, "f").0), ((Some(2 * HOUR), true), Polled::FastForwardCompleted));
}

#[test]
fn a_cron_schedule_follows_the_time_of_its_runs() {
    let mut kit = Kit::start(|request| {
        request.time_skipping_config = Some(skipping());
        request.cron_schedule = "@hourly".to_owned();
    });
    let first = ahead(&kit);
    for run in 1..4 {
        kit.pass(Duration::ZERO);
        kit.turn(vec![complete("done")]);
        kit = kit.next().clone();
        assert_eq!((kit.now, ahead(&kit)), (BEGIN, first + run * HOUR));
    }
}

#[test]
fn children_begin_in_the_time_of_their_parent() {
    let mut kit = after(forward("f", 7200), vec![start_timer("t", 3600)]);
    kit.pass(Duration::ZERO);
    kit.turn(vec![child("part")]);
    let initiated = last!(kit, StartChildWorkflowExecutionInitiatedEventAttributes);
    assert_eq!(initiated.time_skipping_config, Some(skipping()), "the fast-forward is the parent's own");
    let state = initiated.time_skipping_state_propagation.unwrap();
    assert_eq!(span(state.initial_skipped_duration.as_ref()), HOUR);
    let begin = |config: Option<TimeSkippingConfig>, state: TimeSkippingStatePropagation| {
        let namespace = kit.namespace.clone();
        Kit::start_run(
            namespace,
            BEGIN,
            None,
            |request| request.time_skipping_config.clone_from(&config),
            |new| {
                new.held = true;
                new.start.time_skipping_state_propagation = Some(state);
            },
        )
    };
    let mut part = begin(initiated.time_skipping_config.clone(), state);
    let first = Timestamp::from_proto(part.events[0].event_time.as_ref().unwrap());
    assert_eq!((first, part.state.record.start_time), (BEGIN, (BEGIN + HOUR).as_nanos()));
    part.first_task().unwrap();
    part.turn(vec![start_timer("t", 3600)]);
    assert_eq!(ahead(&part), 2 * HOUR);
    // A child inherits the parent's clock even without its configuration.
    let mut part = begin(None, state);
    part.first_task().unwrap();
    part.turn(vec![start_timer("t", 3600)]);
    assert_eq!((ahead(&part), part.due_in()), (HOUR, Some(HOUR)));
    let kit = after(TimeSkippingConfig { disable_propagation: true, ..skipping() }, vec![child("part")]);
    let initiated = last!(kit, StartChildWorkflowExecutionInitiatedEventAttributes);
    assert_eq!((initiated.time_skipping_config, initiated.time_skipping_state_propagation), (None, None));
}

#[test]
fn a_reset_keeps_the_time_that_was_skipped_before_its_point() {
    let mut kit = after(skipping(), vec![start_timer("t", 3600)]);
    kit.pass(Duration::ZERO);
    kit.start_task();
    let point = kit.state.next_event_id();
    kit.complete(vec![start_timer("u", 3600)]).unwrap();
    kit.tick(MINUTE);
    kit.reset(point, |_| {}).unwrap();
    assert_eq!(ahead(kit.next()), HOUR);
}
