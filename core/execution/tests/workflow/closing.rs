//! Closing a run, and the behaviour of a closed run.

use perdure_execution::workflow::{
    Durability, Signal, Transition,
    calls::{activity_outcome::AttemptOutcome, terminate},
};
use perdure_kernel::{ErrorKind, Namespace, NamespaceId};
use perdure_proto::api::{
    enums::{EventType as K, RetryState, WorkflowExecutionStatus as Status, WorkflowTaskFailedCause as Cause},
    history::WorkflowExecutionSignaledEventAttributes,
    workflowservice::TerminateWorkflowExecutionRequest,
};

use crate::{
    activities::completed,
    command_failures::modify,
    kit::{Kit, Worker, last, make::*},
};

#[test]
fn each_close_has_its_status() {
    let cases = [
        (complete("done"), Status::Completed, K::WorkflowExecutionCompleted),
        (fail(failure("kind")), Status::Failed, K::WorkflowExecutionFailed),
        (cancel_workflow(), Status::Canceled, K::WorkflowExecutionCanceled),
        (continue_with(|_| {}), Status::ContinuedAsNew, K::WorkflowExecutionContinuedAsNew),
    ];
    for (close, status, event) in cases {
        let mut kit = Kit::new();
        kit.start_task();
        kit.skip_news();
        kit.tick(SECOND);
        kit.complete_with(vec![marker("m"), close], |request| request.force_create_new_workflow_task = true).unwrap();
        assert_eq!(kit.news(), [K::WorkflowTaskCompleted, K::MarkerRecorded, event]);
        assert_eq!(kit.state.status(), status);
        assert_eq!(kit.state.record.close_time, kit.now.as_nanos());
    }
}

#[test]
fn a_failure_without_a_policy_is_final() {
    let mut kit = Kit::new();
    kit.turn(vec![fail(failure("kind"))]);
    let event = last!(kit, WorkflowExecutionFailedEventAttributes);
    assert_eq!((event.retry_state(), event.failure), (RetryState::RetryPolicyNotSet, Some(failure("kind"))));
    assert!(kit.successor.is_none());
}

#[test]
fn termination_ends_a_run_at_once() {
    let mut kit = Kit::new();
    kit.skip_news();
    kit.terminate().unwrap();
    assert_eq!(kit.news(), [K::WorkflowExecutionTerminated], "nobody had the workflow task");
    let event = last!(kit, WorkflowExecutionTerminatedEventAttributes);
    assert_eq!((event.reason.as_str(), event.identity.as_str()), ("enough", "operator"));
    assert_eq!(kit.terminate().unwrap_err().kind, ErrorKind::NotFound);
}

#[test]
fn termination_fails_the_task_that_a_worker_has() {
    let mut kit = Kit::new();
    let token = kit.start_task();
    kit.signal("waits").unwrap();
    kit.skip_news();
    kit.terminate().unwrap();
    assert_eq!(kit.news(), [K::WorkflowTaskFailed, K::WorkflowExecutionSignaled, K::WorkflowExecutionTerminated]);
    let failed = last!(kit, WorkflowTaskFailedEventAttributes);
    assert_eq!((failed.cause(), failed.identity.as_str()), (Cause::ForceCloseCommand, "history-service"));
    assert_eq!(kit.complete_as(&token, vec![], |_| {}).unwrap_err().kind, ErrorKind::NotFound);
    // A retried task has no events that a failure could refer to.
    let mut kit = Kit::new();
    kit.start_task();
    kit.fail_task(Cause::NonDeterministicError).unwrap();
    kit.start_task();
    kit.skip_news();
    kit.terminate().unwrap();
    assert_eq!(kit.news(), [K::WorkflowExecutionTerminated]);
}

#[test]
fn termination_may_name_the_chain() {
    let mut kit = Kit::new();
    let request =
        TerminateWorkflowExecutionRequest { first_execution_run_id: "another".to_owned(), ..Default::default() };
    let refused = kit.decide(|state, env| terminate::decide(state, request.clone(), env));
    assert_eq!(refused.unwrap_err().kind, ErrorKind::NotFound);
}

#[test]
fn a_run_times_out() {
    let mut kit = Kit::start(|request| request.workflow_run_timeout = secs(30));
    kit.start_task();
    kit.complete_with(vec![], |request| request.force_create_new_workflow_task = true).unwrap();
    kit.pass(25 * SECOND);
    kit.start_task();
    kit.signal("waits").unwrap();
    kit.skip_news();
    kit.pass(5 * SECOND);
    assert_eq!(kit.news(), [K::WorkflowTaskFailed, K::WorkflowExecutionSignaled, K::WorkflowExecutionTimedOut]);
    let event = last!(kit, WorkflowExecutionTimedOutEventAttributes);
    assert_eq!((event.retry_state(), event.new_execution_run_id.as_str()), (RetryState::RetryPolicyNotSet, ""));
}

#[test]
fn a_closed_run_rejects_everything() {
    let mut kit = Kit::new();
    kit.turn(vec![schedule("a"), schedule("b"), start_timer("t", 60)]);
    let activity = kit.start_activity("a");
    let queued = kit.dispatched(6).unwrap();
    kit.signal("go").unwrap();
    let task = kit.start_task();
    kit.terminate().unwrap();
    let before = kit.state.clone();
    assert_eq!(kit.signal("s").unwrap_err().kind, ErrorKind::NotFound);
    assert_eq!(kit.complete_as(&task, vec![], |_| {}).unwrap_err().kind, ErrorKind::NotFound);
    assert_eq!(kit.fail_task(Cause::NonDeterministicError).unwrap_err().kind, ErrorKind::NotFound);
    assert_eq!(kit.start_exactly(8, 1, Worker::default()).unwrap_err().kind, ErrorKind::StaleTask);
    assert_eq!(kit.start_queued(&queued, "poll-2").unwrap_err().kind, ErrorKind::StaleTask);
    assert_eq!(kit.finish(&activity, completed()).unwrap_err().kind, ErrorKind::NotFound);
    assert_eq!(
        kit.finish(&activity, AttemptOutcome::Canceled { details: None }).unwrap_err().kind,
        ErrorKind::NotFound
    );
    assert_eq!(kit.heartbeat(&activity, None).unwrap_err().kind, ErrorKind::NotFound);
    assert_eq!(kit.reset_sticky().unwrap_err().kind, ErrorKind::NotFound);
    kit.cancel().unwrap();
    assert_eq!(kit.state, before);
}

#[test]
fn a_closed_run_waits_for_its_deletion_only() {
    let mut namespace = Namespace::new(NamespaceId::from("namespace-id"), "namespace");
    namespace.retention = HOUR;
    let mut kit = Kit::start_in(namespace, |request| request.workflow_run_timeout = secs(1_000));
    kit.turn(vec![schedule("a"), start_timer("t", 60), complete("done")]);
    let wait = kit.due_in().unwrap();
    assert!((HOUR..HOUR + 30 * MINUTE).contains(&wait), "{wait:?}");
    kit.skip_news();
    kit.pass(HOUR - SECOND);
    assert!(!kit.deleted);
    kit.pass(31 * MINUTE);
    assert!(kit.deleted);
    assert_eq!(kit.news(), []);
}

/// The termination reason, if the run exceeds a size limit.
fn outgrown(kit: &Kit) -> Option<&'static str> {
    outgrown_since(&kit.state, kit)
}

fn outgrown_since(before: &perdure_execution::workflow::WorkflowState, kit: &Kit) -> Option<&'static str> {
    let unchanged = Transition {
        state: kit.state.clone(),
        changes: Vec::new(),
        tasks: Vec::new(),
        durability: Durability::BeforeReply,
        notices: Vec::new(),
        successor: None,
    };
    perdure_execution::workflow::limits::exceeded(before, &unchanged, &kit.namespace.limits)
}

#[test]
fn the_change_that_takes_a_history_over_its_count_still_stands() {
    let mut kit = Kit::new();
    let before = kit.state.clone();
    kit.namespace.limits.history_count_max = usize::try_from(before.next_event_id() - 1).unwrap();
    kit.start_task();
    assert!(outgrown(&kit).is_some());
    assert_eq!(outgrown_since(&before, &kit), None);
}

#[test]
fn limits_end_a_run_on_the_servers_behalf() {
    let mut kit = Kit::new();
    assert_eq!(outgrown(&kit), None);
    kit.namespace.limits.history_count_max = 1;
    let reason = outgrown(&kit).unwrap();
    assert_eq!(reason, "Workflow history count exceeds limit.");
    kit.start_task();
    kit.skip_news();
    kit.decide(|state, env| {
        let transition = terminate::by_server(state, reason, env);
        Ok(perdure_execution::workflow::Decision { transition: Some(transition), answer: () })
    })
    .unwrap();
    assert_eq!(kit.news(), [K::WorkflowTaskFailed, K::WorkflowExecutionTerminated]);
    assert_eq!(last!(kit, WorkflowExecutionTerminatedEventAttributes).identity, "history-service");
    assert_eq!(outgrown(&kit), None, "a closed run is over its limits in peace");
}

/// A way to grow a run's state.
type Way<'a> = &'a dyn Fn(&mut Kit);

#[test]
fn mutable_state_size_is_limited() {
    const BOUND: usize = 20_000;
    let long = |number: usize| format!("{}{number}", "x".repeat(900));
    let bulky = |kit: &mut Kit| {
        let input = WorkflowExecutionSignaledEventAttributes { input: bulk(BOUND), ..Default::default() };
        kit.signal_with(Signal { attributes: input, ..signal("s", "") }, false).unwrap();
    };
    let ways: [(&str, Way<'_>); 5] = [
        ("progress", &|kit| {
            kit.turn(vec![schedule("a")]);
            let token = kit.start_activity("a");
            kit.heartbeat(&token, bulk(BOUND)).unwrap();
        }),
        ("a memo", &|kit| {
            kit.turn(vec![modify(&[("key", payload(&"x".repeat(BOUND)))])]);
        }),
        ("timers", &|kit| drop(kit.turn((0..30).map(|number| start_timer(&long(number), 60)).collect()))),
        ("request ids", &|kit| {
            for number in 0..30 {
                let mut signal = signal("s", &long(number));
                signal.attributes.request_id.clone_from(&signal.request_id);
                kit.signal_with(signal, false).unwrap();
            }
        }),
        ("events that wait", &|kit| {
            kit.start_task();
            bulky(kit);
        }),
    ];
    for (name, grow) in ways {
        let mut kit = Kit::new();
        kit.namespace.limits.mutable_state_size_max = BOUND;
        assert_eq!(outgrown(&kit), None);
        grow(&mut kit);
        assert_eq!(outgrown(&kit), Some("Workflow mutable state size exceeds limit."), "{name}");
    }
    let mut kit = Kit::start(|request| request.input = bulk(BOUND));
    kit.namespace.limits.mutable_state_size_max = BOUND;
    bulky(&mut kit);
    kit.turn(vec![schedule_with("a", |activity| activity.input = bulk(BOUND))]);
    assert_eq!(outgrown(&kit), None, "inputs are part of the history");
}
