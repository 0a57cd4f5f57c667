//! Workflows that skip time, and PollWorkflowExecutionTimeSkipping.

use std::time::Duration;

use perdure_proto::{
    FieldMask,
    api::{
        common::{FastForwardConfig, TimeSkippingConfig, TimeSkippingInfo},
        enums::{EventType as E, FastForwardPollingResult as Polled},
        history::{HistoryEvent, history_event::Attributes},
        workflow::{PostResetOperation, WorkflowExecutionOptions, post_reset_operation},
        workflowservice as ws,
    },
};
use tonic::{Code, Status};

use crate::kit::*;

const HOUR: Duration = Duration::from_secs(3600);

/// Tolerance when comparing times: Temporal's timers have one-second resolution.
const ABOUT: Duration = Duration::from_secs(60);

fn skipping() -> TimeSkippingConfig {
    TimeSkippingConfig { enabled: true, ..Default::default() }
}

fn forward(id: &str, duration: Duration) -> TimeSkippingConfig {
    let fast_forward = FastForwardConfig { id: id.to_owned(), duration: span(duration) };
    TimeSkippingConfig { fast_forward_config: Some(fast_forward), ..skipping() }
}

async fn start(flow: &Flow, config: TimeSkippingConfig) -> Result<String, Status> {
    let request = ws::StartWorkflowExecutionRequest { time_skipping_config: Some(config), ..flow.start_request() };
    Ok(flow.rpc.clone().start_workflow_execution(request).await?.into_inner().run_id)
}

async fn configure(flow: &Flow, config: TimeSkippingConfig) -> Result<TimeSkippingConfig, Status> {
    let request = ws::UpdateWorkflowExecutionOptionsRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_execution: flow.execution(),
        workflow_execution_options: Some(WorkflowExecutionOptions {
            time_skipping_config: Some(config),
            ..Default::default()
        }),
        update_mask: Some(FieldMask { paths: vec!["time_skipping_config".to_owned()] }),
        ..Default::default()
    };
    let answer = flow.rpc.clone().update_workflow_execution_options(request).await?.into_inner();
    Ok(answer.workflow_execution_options.unwrap().time_skipping_config.unwrap())
}

async fn poll(flow: &Flow, id: &str, time: Duration) -> Result<ws::PollWorkflowExecutionTimeSkippingResponse, Status> {
    let request = ws::PollWorkflowExecutionTimeSkippingRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_execution: flow.execution(),
        fast_forward_id: id.to_owned(),
    };
    Ok(flow.rpc.clone().poll_workflow_execution_time_skipping(within(time, request)).await?.into_inner())
}

async fn info(flow: &Flow) -> TimeSkippingInfo {
    flow.describe().await.workflow_extended_info.unwrap().time_skipping_info.unwrap()
}

fn at(event: &HistoryEvent) -> Duration {
    since_1970(event.event_time.as_ref())
}

fn since_1970(time: Option<&perdure_proto::Timestamp>) -> Duration {
    let time = time.unwrap();
    Duration::new(time.seconds.unsigned_abs(), time.nanos.unsigned_abs())
}

/// Asserts that a time is later by this much, or slightly more.
#[track_caller]
fn later(from: Duration, by: Duration, to: Duration) {
    assert!(to >= from + by && to < from + by + ABOUT, "{by:?} after {from:?} is not {to:?}");
}

#[tokio::test]
pub(crate) async fn a_workflow_skips_what_it_waits_for() {
    let server = Server::start().await;
    let flow = Flow::new(&server);
    start(&flow, forward("f", 3 * HOUR)).await.unwrap();
    let task = flow.task().await;
    flow.complete(&task, vec![timer("t", 2 * HOUR)]).await.unwrap();
    let task = flow.task().await;
    let events = flow.events().await;
    assert_eq!(
        kinds(&events)[4..],
        [
            E::TimerStarted,
            E::WorkflowExecutionTimeSkippingTransitioned,
            E::TimerFired,
            E::WorkflowTaskScheduled,
            E::WorkflowTaskStarted
        ]
    );
    let Some(Attributes::WorkflowExecutionTimeSkippingTransitionedEventAttributes(skip)) = &events[5].attributes else {
        panic!()
    };
    assert!(events[5].worker_may_ignore && !skip.disabled_after_fast_forward);
    assert_eq!(since_1970(skip.target_time.as_ref()), at(&events[4]) + 2 * HOUR);
    later(at(&events[4]), Duration::ZERO, since_1970(skip.wall_clock_time.as_ref()));
    later(at(&events[4]), 2 * HOUR, at(&events[6]));
    let told = info(&flow).await;
    later(at(&events[0]), 2 * HOUR, since_1970(told.current_time.as_ref()));
    let config = told.effective_config.unwrap();
    assert_eq!((config.enabled, config.max_session_skip_count), (true, 200));
    // Temporal 1.32.0 leaves it out of descriptions.
    assert!(server.is_elsewhere() || !told.fast_forward_info.unwrap().has_completed);

    // A client waits for the fast-forward to complete.
    let (waited, ()) = tokio::join!(poll(&flow, "f", PATIENCE), async {
        flow.complete(&task, vec![timer("t", 2 * HOUR)]).await.unwrap();
    });
    let waited = waited.unwrap();
    assert_eq!(waited.fast_forward_polling_result(), Polled::FastForwardCompleted);
    let forward = waited.fast_forward_info.unwrap();
    assert_eq!((forward.fast_forward_id.as_str(), forward.has_completed), ("f", true));
    later(at(&events[0]), 3 * HOUR, since_1970(forward.target_time.as_ref()));
    assert!(!info(&flow).await.effective_config.unwrap().enabled);
    // The workflow resumes skipping when configured to.
    assert!(configure(&flow, skipping()).await.unwrap().enabled);
    let task = flow.task().await;
    flow.complete(&task, vec![complete("done")]).await.unwrap();
    later(at(&events[0]), 4 * HOUR, at(&flow.closed().await));
    server.stop().await;
}

/// The result of a failed poll.
fn failure_of(answer: Result<ws::PollWorkflowExecutionTimeSkippingResponse, Status>) -> String {
    let answer = answer.unwrap();
    assert_eq!(answer.fast_forward_polling_result(), Polled::FastForwardFailed);
    answer.failed_reason
}

#[tokio::test]
async fn polls_end_when_a_fast_forward_cannot() {
    let server = Server::start().await;
    let flow = Flow::new(&server);
    start(&flow, forward("f", HOUR)).await.unwrap();
    // Its first workflow task is pending, so time passes normally.
    if !server.is_elsewhere() {
        let answer = poll(&flow, "f", BRIEF).await.unwrap();
        assert_eq!(answer.fast_forward_polling_result(), Polled::PollTimeout);
        assert!(!answer.fast_forward_info.unwrap().has_completed);
    }
    // The responses are the same in either order.
    let (answer, changed) = tokio::join!(poll(&flow, "f", PATIENCE), configure(&flow, forward("g", HOUR)));
    changed.unwrap();
    let other = "the requested fast_forward_id does not match the execution's current fast-forward";
    assert_eq!(failure_of(answer), other);
    let (answer, ()) = tokio::join!(poll(&flow, "g", PATIENCE), flow.terminate());
    assert_eq!(failure_of(answer), "the execution ended before the fast-forward completed");
    server.stop().await;
}

#[tokio::test]
async fn a_poll_follows_a_workflow_to_its_next_run() {
    let server = Server::start().await;
    let flow = Flow::new(&server);
    let first = start(&flow, forward("f", 3 * HOUR)).await.unwrap();
    let task = flow.task().await;
    let (answer, ()) = tokio::join!(poll(&flow, "f", PATIENCE), async {
        flow.complete(&task, vec![continue_as_new()]).await.unwrap();
        let task = flow.task().await;
        assert_ne!(task.workflow_execution.as_ref().unwrap().run_id, first);
        flow.complete(&task, Vec::new()).await.unwrap();
    });
    assert_eq!(answer.unwrap().fast_forward_polling_result(), Polled::FastForwardCompleted);
    // A poll of the first run reports on the last.
    let request = ws::PollWorkflowExecutionTimeSkippingRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_execution: execution(&flow.id, &first),
        fast_forward_id: "f".to_owned(),
    };
    if !server.is_elsewhere() {
        let answer = flow.rpc.clone().poll_workflow_execution_time_skipping(request).await.unwrap().into_inner();
        assert_eq!(answer.fast_forward_polling_result(), Polled::FastForwardCompleted);
    }
    server.stop().await;
}

#[tokio::test]
async fn a_child_begins_in_its_parents_time() {
    let server = Server::start().await;
    let flow = Flow::new(&server);
    start(&flow, skipping()).await.unwrap();
    let task = flow.task().await;
    flow.complete(&task, vec![timer("t", HOUR)]).await.unwrap();
    let task = flow.task().await;
    let part = Flow::new(&server);
    flow.complete(&task, vec![child(&part.id, &part.queue)]).await.unwrap();
    let task = part.task().await;
    part.complete(&task, vec![timer("t", HOUR)]).await.unwrap();
    let task = part.task().await;
    part.complete(&task, vec![complete("done")]).await.unwrap();
    let (parent, child) = (flow.events().await, part.events().await);
    let initiated = parent.iter().find(|event| event.event_type() == E::StartChildWorkflowExecutionInitiated).unwrap();
    later(at(&parent[0]), Duration::ZERO, at(&child[0]));
    later(at(initiated), Duration::ZERO, at(&child[1]));
    later(at(initiated), HOUR, at(child.last().unwrap()));
    let begun = part.describe().await.workflow_execution_info.unwrap().start_time;
    later(at(initiated), Duration::ZERO, since_1970(begun.as_ref()));
    flow.terminate().await;
    server.stop().await;
}

#[tokio::test]
async fn a_signal_and_a_reset_can_bring_a_configuration() {
    let server = Server::start().await;
    let flow = Flow::new(&server);
    let start = flow.start_request();
    let request = ws::SignalWithStartWorkflowExecutionRequest {
        namespace: start.namespace,
        workflow_id: start.workflow_id,
        workflow_type: start.workflow_type,
        task_queue: start.task_queue,
        signal_name: "s".to_owned(),
        time_skipping_config: Some(TimeSkippingConfig { max_session_skip_count: 7, ..skipping() }),
        ..Default::default()
    };
    flow.rpc.clone().signal_with_start_workflow_execution(request).await.unwrap();
    assert_eq!(info(&flow).await.effective_config.unwrap().max_session_skip_count, 7);
    let task = flow.task().await;
    flow.complete(&task, Vec::new()).await.unwrap();
    let update = post_reset_operation::UpdateWorkflowOptions {
        workflow_execution_options: Some(WorkflowExecutionOptions {
            time_skipping_config: Some(forward("after", HOUR)),
            ..Default::default()
        }),
        update_mask: Some(FieldMask { paths: vec!["time_skipping_config".to_owned()] }),
    };
    let variant = Some(post_reset_operation::Variant::UpdateWorkflowOptions(update));
    let request = ws::ResetWorkflowExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_execution: flow.execution(),
        workflow_task_finish_event_id: 5,
        request_id: unique("reset"),
        post_reset_operations: vec![PostResetOperation { variant }],
        ..Default::default()
    };
    flow.rpc.clone().reset_workflow_execution(request).await.unwrap();
    let config = info(&flow).await.effective_config.unwrap();
    assert_eq!(config.fast_forward_config.unwrap().id, "after");
    flow.terminate().await;
    server.stop().await;
}

#[tokio::test]
async fn bad_configurations_are_refused() {
    let server = Server::start().await;
    let flow = Flow::new(&server);
    let invalid = |text: &str| format!("Time skipping config invalid: {text}");
    let (not_positive, without_id) =
        (invalid("fast_forward duration must be positive"), invalid("fast_forward_id must be set"));
    let disabled = "time_skipping_config: cannot set fast_forward when enabled is false".to_owned();
    for (config, text) in [
        (forward("", HOUR), &without_id),
        (forward(" ", HOUR), &without_id),
        (forward("", Duration::ZERO), &not_positive),
        (TimeSkippingConfig { enabled: false, ..forward("f", HOUR) }, &disabled),
    ] {
        refused(start(&flow, config).await, Code::InvalidArgument, "", text);
    }
    start(&flow, skipping()).await.unwrap();
    refused(configure(&flow, forward("", HOUR)).await, Code::InvalidArgument, "", &without_id);
    refused(poll(&flow, " ", PATIENCE).await, Code::InvalidArgument, "", &without_id);
    flow.terminate().await;
    let nobody = Flow::new(&server);
    let text = format!("workflow not found for ID: {}", nobody.id);
    refused(poll(&nobody, "f", PATIENCE).await, Code::NotFound, "NotFoundFailure", &text);
    server.stop().await;
}

#[tokio::test]
async fn it_is_off_unless_an_operator_allows_it() {
    let server = Server::with(&[("frontend.WorkflowTimeSkippingEnabled", "false")]).await;
    let flow = Flow::new(&server);
    let text = "The Time-Skipping feature is not enabled for namespace.";
    refused(start(&flow, Default::default()).await, Code::Unimplemented, "", text);
    flow.start().await;
    refused(configure(&flow, Default::default()).await, Code::Unimplemented, "", text);
    refused(poll(&flow, "", PATIENCE).await, Code::Unimplemented, "", text);
    assert_eq!(flow.describe().await.workflow_extended_info.unwrap().time_skipping_info, None);
    server.stop().await;
}
