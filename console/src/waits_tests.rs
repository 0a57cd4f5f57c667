//! Tests the diagnosis for each thing that an execution can wait for.

use perdure_kernel::time::span_to_proto;
use perdure_proto::api::{
    activity::ActivityOptions,
    common::ActivityType,
    failure::Failure,
    history::{WorkflowExecutionFailedEventAttributes, WorkflowTaskFailedEventAttributes},
    workflow::{WorkflowExecutionInfo, WorkflowExecutionPauseInfo},
};

use super::*;
use crate::events::EventCategory;

const NOW: Timestamp = Timestamp::from_nanos(1_000_000_000_000);

fn running() -> DescribeWorkflowExecutionResponse {
    closed(WorkflowExecutionStatus::Running)
}

fn closed(status: WorkflowExecutionStatus) -> DescribeWorkflowExecutionResponse {
    let info = WorkflowExecutionInfo { status: status.into(), ..Default::default() };
    DescribeWorkflowExecutionResponse { workflow_execution_info: Some(info), ..Default::default() }
}

fn failure(message: &str) -> Option<Failure> {
    Some(Failure { message: message.to_owned(), ..Default::default() })
}

fn charge(attempt: i32, state: PendingActivityState) -> PendingActivityInfo {
    PendingActivityInfo {
        activity_type: Some(ActivityType { name: "Charge".to_owned() }),
        activity_options: Some(ActivityOptions::default()),
        state: state.into(),
        attempt,
        scheduled_time: Some(NOW.to_proto()),
        ..Default::default()
    }
}

/// A queue that a worker has polled so many seconds ago; `None`: no worker.
fn polled(name: &str, ago: Option<u64>) -> QueueStatus {
    let poller = |ago| PollerInfo {
        identity: "worker".to_owned(),
        last_access_time: Some((NOW - Duration::from_secs(ago)).to_proto()),
        ..Default::default()
    };
    QueueStatus { name: name.to_owned(), pollers: Some(ago.map(poller).into_iter().collect()) }
}

struct Case<'a> {
    described: DescribeWorkflowExecutionResponse,
    events: &'a [HistoryEvent],
    spans: &'a [TimelineSpan],
    queue: QueueStatus,
}

fn said(case: &Case<'_>) -> (String, DiagnosisLevel) {
    let situation = DiagnosisInput {
        described: &case.described,
        events: case.events,
        spans: case.spans,
        workflows: &case.queue,
        activities: &case.queue,
        now: NOW,
    };
    let Wait { text, severity } = sentence(situation);
    (text, severity)
}

fn of(described: DescribeWorkflowExecutionResponse, queue: QueueStatus) -> (String, DiagnosisLevel) {
    said(&Case { described, events: &[], spans: &[], queue })
}

#[test]
fn a_failing_activity_shows_its_next_retry() {
    let mut described = running();
    described.pending_activities = vec![
        charge(1, PendingActivityState::Started),
        PendingActivityInfo {
            last_failure: failure("card declined."),
            next_attempt_schedule_time: Some((NOW + Duration::from_secs(12)).to_proto()),
            ..charge(7, PendingActivityState::Scheduled)
        },
    ];
    let (text, severity) = of(described, polled("orders", Some(3)));
    let expected = "Waiting for activity Charge, attempt 7, last failure: card declined, next retry in 12 s; \
     and for 1 other activity.";
    assert_eq!((text.as_str(), severity), (expected, DiagnosisLevel::Troubled));
}

#[test]
fn a_queue_that_nobody_polls_is_named() {
    let mut described = running();
    described.pending_activities = vec![charge(1, PendingActivityState::Scheduled)];
    for ago in [None, Some(300)] {
        let (text, severity) = of(described.clone(), polled("orders", ago));
        assert_eq!(text, "Waiting for activity Charge, and no worker polls task queue orders for activities.");
        assert_eq!(severity, DiagnosisLevel::Stuck);
    }
    assert_eq!(
        of(described.clone(), polled("orders", Some(30))).0,
        "Waiting for activity Charge, which no worker has started yet."
    );
    let unknown = QueueStatus { name: "orders".to_owned(), pollers: None };
    assert_eq!(of(described, unknown).0, "Waiting for activity Charge, which no worker has started yet.");

    let mut described = running();
    let task = PendingWorkflowTaskInfo {
        state: PendingWorkflowTaskState::Scheduled.into(),
        scheduled_time: Some((NOW - Duration::from_secs(20)).to_proto()),
        attempt: 1,
        ..Default::default()
    };
    described.pending_workflow_task = Some(task);
    let (text, severity) = of(described.clone(), polled("orders", None));
    assert_eq!(text, "No worker polls task queue orders, so the workflow cannot make progress.");
    assert_eq!(severity, DiagnosisLevel::Stuck);
    assert_eq!(
        of(described, polled("orders", Some(1))).0,
        "A workflow task has waited 20 s for a worker on task queue orders."
    );
}

#[test]
fn a_failing_workflow_task_shows_its_failure() {
    let mut described = running();
    described.pending_workflow_task = Some(PendingWorkflowTaskInfo { attempt: 4, ..Default::default() });
    described.pending_activities = vec![charge(1, PendingActivityState::Started)];
    let attributes = WorkflowTaskFailedEventAttributes {
        failure: failure("Nondeterminism error\n  at line 3"),
        ..Default::default()
    };
    let attributes = Some(Attributes::WorkflowTaskFailedEventAttributes(attributes.into()));
    let events = [HistoryEvent { attributes, ..Default::default() }];
    let case = Case { described, events: &events, spans: &[], queue: QueueStatus::default() };
    assert_eq!(
        said(&case),
        ("Workflow task failing, attempt 4: Nondeterminism error.".to_owned(), DiagnosisLevel::Stuck)
    );
}

#[test]
fn children_timers_and_messages_are_waited_for() {
    let mut described = running();
    assert_eq!(
        of(described.clone(), QueueStatus::default()).0,
        "Waiting for a signal or an update: nothing else is pending."
    );

    let mut timer = TimelineSpan {
        kind: EventCategory::Timer,
        label: String::new(),
        event: 5,
        from: NOW,
        until: None,
        end: OperationOutcome::Open,
        due: Some(NOW + Duration::from_secs(3 * 3600)),
        attempt: 1,
    };
    let case = |spans: &[TimelineSpan]| {
        said(&Case { described: running(), events: &[], spans, queue: QueueStatus::default() }).0
    };
    assert_eq!(case(std::slice::from_ref(&timer)), "Sleeping: the next timer fires in 3 h.");
    timer.end = OperationOutcome::GivenUp;
    assert!(case(&[timer]).starts_with("Waiting for a signal"));

    let child = PendingChildExecutionInfo {
        workflow_id: "ship-7".to_owned(),
        workflow_type_name: "Ship".to_owned(),
        ..Default::default()
    };
    described.pending_children = vec![child.clone(), child];
    assert_eq!(of(described, QueueStatus::default()).0, "Waiting for child workflow ship-7 (Ship), and 1 more.");
}

#[test]
fn closed_and_paused_workflows_show_the_reason() {
    let attributes = WorkflowExecutionFailedEventAttributes { failure: failure("no stock"), ..Default::default() };
    let attributes = Some(Attributes::WorkflowExecutionFailedEventAttributes(attributes));
    let events = [HistoryEvent { attributes, ..Default::default() }];
    let described = closed(WorkflowExecutionStatus::Failed);
    let case = Case { described, events: &events, spans: &[], queue: QueueStatus::default() };
    assert_eq!(said(&case), ("Failed: no stock.".to_owned(), DiagnosisLevel::Stuck));
    assert_eq!(of(closed(WorkflowExecutionStatus::Completed), QueueStatus::default()).0, "Completed.");

    let mut described = running();
    let pause_info = WorkflowExecutionPauseInfo {
        identity: "ann".to_owned(),
        reason: "the bank is down".to_owned(),
        ..Default::default()
    };
    described.workflow_extended_info =
        Some(WorkflowExecutionExtendedInfo { pause_info: Some(pause_info), ..Default::default() });
    assert_eq!(of(described, QueueStatus::default()).0, "Paused by ann: the bank is down.");
}

#[test]
fn a_started_activity_shows_its_worker() {
    let mut described = running();
    described.pending_activities = vec![PendingActivityInfo {
        last_started_time: Some((NOW - Duration::from_secs(180)).to_proto()),
        last_worker_identity: "7@host".to_owned(),
        maximum_attempts: 3,
        current_retry_interval: Some(span_to_proto(Duration::from_secs(1))),
        ..charge(2, PendingActivityState::Started)
    }];
    let (text, severity) = of(described, QueueStatus::default());
    assert_eq!(text, "Waiting for activity Charge, attempt 2 of 3, started 3 min ago by 7@host.");
    assert_eq!(severity, DiagnosisLevel::Healthy);
}
