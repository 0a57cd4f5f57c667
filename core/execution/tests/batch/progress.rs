//! A batch's progress from start to close.

use std::time::Duration;

use perdure_execution::{
    archetype::Machine,
    batch::{BatchStep, Batches, Input, LIST_TRIES_MAX, info},
};
use perdure_kernel::ErrorKind;
use perdure_proto::{
    api::{
        enums::{BatchOperationState as State, BatchOperationType, WorkflowExecutionStatus},
        workflowservice::{StartBatchOperationRequest, StopBatchOperationRequest},
    },
    peer::{BatchReport, BatchWorked, batch_report::Outcome},
};

use crate::kit::{Kit, by_name, by_query};

#[test]
fn pages_are_listed_and_processed_until_none_is_left() {
    let mut kit = Kit::with(by_query());
    assert_eq!(kit.next_step(), Some(BatchStep::List { after: "".into() }));
    kit.list(3, "on");
    assert_eq!(kit.next_step(), Some(BatchStep::Work));
    kit.work(1, 1);
    assert_eq!(kit.batch().remaining_in_page().len(), 1);
    let described = kit.describe();
    assert_eq!((described.complete_operation_count, described.failure_operation_count), (1, 1));
    assert_eq!(described.state(), State::Running);
    kit.work(1, 0);
    assert_eq!(kit.next_step(), Some(BatchStep::List { after: "on".into() }));
    kit.list(1, "");
    kit.work(1, 0);
    let described = kit.describe();
    assert_eq!(described.state(), State::Completed);
    assert_eq!(described.operation_type(), BatchOperationType::TerminateWorkflow);
    let counts =
        (described.total_operation_count, described.complete_operation_count, described.failure_operation_count);
    assert_eq!(counts, (4, 3, 1));
    assert_eq!((&*described.identity, &*described.reason), ("me", "why"));
    let row = Batches.visibility(kit.batch()).unwrap();
    assert_eq!(row.status, WorkflowExecutionStatus::Completed);
    assert_eq!(info(&row).operation_type(), BatchOperationType::TerminateWorkflow);
    assert_eq!(info(&row).state(), State::Completed);
    // Retention removes it.
    assert!(kit.wake() > Duration::from_secs(3600));
    assert_eq!(kit.state, None);
    assert_eq!(kit.ask(Input::Describe).unwrap_err().message, "workflow not found for ID: job");
}

#[test]
fn named_executions_need_no_list() {
    let mut kit = Kit::with(by_name(&["a", "b"]));
    assert_eq!(kit.describe().total_operation_count, 2);
    assert_eq!(kit.next_step(), Some(BatchStep::Work));
    kit.work(2, 0);
    let described = kit.describe();
    assert_eq!((described.state(), described.executions.len()), (State::Completed, 2));
}

#[test]
fn a_query_that_finds_nothing_is_soon_done() {
    let mut kit = Kit::with(by_query());
    kit.list(0, "");
    assert_eq!(kit.describe().state(), State::Completed);
}

#[test]
fn stale_reports_are_ignored() {
    let mut kit = Kit::with(by_query());
    kit.list(3, "");
    let late = BatchReport {
        errand: kit.task.unwrap().errand,
        outcome: Some(Outcome::Worked(BatchWorked { succeeded: 2, ..Default::default() })),
    };
    kit.work(2, 0);
    kit.ask(Input::Report(late)).unwrap();
    assert_eq!(kit.describe().complete_operation_count, 2);
}

#[test]
fn a_failed_listing_is_retried_and_then_fails_the_batch() {
    let mut kit = Kit::with(by_query());
    let mut waited = Duration::ZERO;
    for _ in 1..LIST_TRIES_MAX {
        kit.trouble(false);
        assert_eq!(kit.describe().reason, "why (trying again: no lists)");
        if kit.task.is_none() {
            waited += kit.wake();
        }
    }
    assert!(waited > Duration::from_secs(180) && waited < Duration::from_secs(300), "{waited:?}");
    kit.trouble(false);
    let described = kit.describe();
    assert_eq!((described.state(), &*described.reason), (State::Failed, "why (failed: no lists)"));

    let mut kit = Kit::with(by_query());
    kit.trouble(false);
    kit.list(1, "");
    assert_eq!(kit.describe().reason, "why", "what is over is not told");

    let mut kit = Kit::with(by_query());
    kit.trouble(true);
    assert_eq!(kit.describe().state(), State::Failed, "another try would end no better");
}

#[test]
fn a_slow_batch_sleeps_between_its_targets() {
    let mut kit = Kit::with(by_name(&["a", "b"]));
    let minute = Duration::from_secs(60);
    let next_turn = (kit.now + minute).as_nanos();
    kit.report(Outcome::Worked(BatchWorked { succeeded: 1, failed: 0, next_turn }));
    assert_eq!(kit.task, None);
    assert_eq!(kit.wake(), minute);
    assert_eq!(kit.next_step(), Some(BatchStep::Work));
}

#[test]
fn a_stopped_batch_keeps_what_it_has_done() {
    let mut kit = Kit::with(by_query());
    kit.list(3, "");
    kit.work(1, 0);
    let in_flight = kit.task.unwrap();
    kit.ask(Input::Stop(StopBatchOperationRequest::default())).unwrap();
    assert_eq!(kit.batch().next_step(&in_flight), None);
    let described = kit.describe();
    assert_eq!((described.state(), described.complete_operation_count), (State::Failed, 1));
    assert_eq!(Batches.visibility(kit.batch()).unwrap().status, WorkflowExecutionStatus::Terminated);
    let refusal = kit.ask(Input::Stop(StopBatchOperationRequest::default())).unwrap_err();
    assert_eq!((refusal.kind, &*refusal.message), (ErrorKind::NotFound, "workflow execution already completed"));
}

#[test]
fn an_id_is_taken_for_as_long_as_its_batch_is_kept() {
    let mut kit = Kit::with(by_query());
    kit.start(by_query(), "first").unwrap();
    let refusal = kit.start(by_query(), "second").unwrap_err();
    assert!(matches!(refusal.kind, ErrorKind::WorkflowExecutionAlreadyStarted { .. }), "{refusal:?}");
    kit.list(0, "");
    assert!(kit.start(by_query(), "second").unwrap_err().message.contains("reject duplicate"));
}

/// Clients read the memo as JSON.
#[test]
fn a_reason_of_several_lines_is_listed_as_it_was_given() {
    let reason = "first \"line\"\n\tsecond \\ line";
    let kit = Kit::with(StartBatchOperationRequest { reason: reason.to_owned(), ..by_query() });
    let row = Batches.visibility(kit.batch()).unwrap();
    let listed: String = serde_json::from_slice(&row.memo.fields["batch_operation_reason"].data).unwrap();
    assert_eq!(listed, reason);
}
