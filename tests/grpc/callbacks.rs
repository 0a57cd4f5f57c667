//! Completion callbacks over real HTTP, and links in responses.

use perdure_proto::api::{
    common::{
        self, Callback, callback,
        link::{self, workflow_event::Reference},
    },
    enums::{ActivityIdConflictPolicy, CallbackState, EventType, WorkflowIdConflictPolicy},
    history::history_event::Attributes,
    workflow::{CallbackInfo, OnConflictOptions},
    workflowservice::{ResetWorkflowExecutionRequest, SignalWorkflowExecutionRequest, StartActivityExecutionRequest},
};
use tonic::Code;

use crate::kit::*;

const OK: &str = "200 OK\r\ncontent-length: 0\r\nconnection: close";

/// A workflow's callbacks, once all have been attempted.
async fn tried(flow: &Flow, times: i32) -> Vec<CallbackInfo> {
    loop {
        let callbacks = flow.describe().await.callbacks;
        if !callbacks.is_empty() && callbacks.iter().all(|callback| callback.attempt >= times) {
            return callbacks;
        }
        tokio::task::yield_now().await;
    }
}

fn attach() -> Option<OnConflictOptions> {
    Some(OnConflictOptions { attach_request_id: true, attach_completion_callbacks: true, attach_links: true })
}

#[tokio::test]
async fn a_callback_tells_of_the_result() {
    let server = Server::start().await;
    let mut sink = Sink::new(&[OK]).await;
    let flow = Flow::new(&server);
    let mut request = flow.start_request();
    request.completion_callbacks = vec![sink.callback("/done?x=1")];
    let run_id = server.rpc().start_workflow_execution(request).await.unwrap().into_inner().run_id;
    assert_eq!(flow.describe().await.callbacks[0].state(), CallbackState::Standby);
    let task = flow.task().await;
    flow.complete(&task, vec![complete("done")]).await.unwrap();
    let seen = sink.next().await;
    assert_eq!(seen.path, "/done?x=1");
    let header = |name: &str| seen.headers.get(name).map(String::as_str);
    assert_eq!(header("user-agent"), Some("temporalio/server"));
    assert_eq!(header("nexus-operation-state"), Some("succeeded"));
    assert_eq!(header("x-my"), Some("mine"));
    let link = format!(
        "<temporal:///namespaces/default/workflows/{}/{run_id}/history?eventID=1&eventType=WorkflowExecutionStarted\
         &referenceType=EventReference>; type=\"temporal.api.common.v1.Link.WorkflowEvent\"",
        flow.id
    );
    assert_eq!(header("nexus-link"), Some(&*link));
    assert!(header("nexus-operation-start-time").unwrap().ends_with(" GMT"));
    assert!(header("nexus-operation-close-time").unwrap().ends_with('Z'));
    let told = tried(&flow, 1).await;
    assert_eq!((told[0].state(), told[0].attempt), (CallbackState::Succeeded, 1));
    server.stop().await;
}

#[tokio::test]
async fn a_callback_tells_of_a_termination_until_it_is_heard() {
    let server = Server::start().await;
    let down = "500 Down\r\ncontent-length: 0\r\nconnection: close";
    let mut sink = Sink::new(Box::leak(Box::new([down, OK]))).await;
    let flow = Flow::new(&server);
    let mut request = flow.start_request();
    request.completion_callbacks = vec![sink.callback("/")];
    server.rpc().start_workflow_execution(request).await.unwrap();
    flow.terminate().await;
    let seen = sink.next().await;
    assert_eq!(seen.headers["content-type"], "application/json");
    assert_eq!(seen.headers["nexus-operation-state"], "failed");
    for part in
        ["\"message\":\"operation terminated\"", "\"terminatedFailureInfo\":{}", "temporal.api.failure.v1.Failure"]
    {
        assert!(seen.body.contains(part), "{}", seen.body);
    }
    let waiting = tried(&flow, 1).await.remove(0);
    assert_eq!(waiting.last_attempt_failure.unwrap().message, "handler error (INTERNAL)");
    assert_eq!(sink.next().await.body, seen.body);
    assert_eq!(tried(&flow, 2).await[0].state(), CallbackState::Succeeded);
    server.stop().await;
}

#[tokio::test]
async fn a_refusal_for_good_ends_it() {
    let server = Server::start().await;
    let gone = "404 Not Found\r\ncontent-length: 0\r\nconnection: close";
    let sink = Sink::new(Box::leak(Box::new([gone]))).await;
    let flow = Flow::new(&server);
    let mut request = flow.start_request();
    request.completion_callbacks = vec![sink.callback("/")];
    server.rpc().start_workflow_execution(request).await.unwrap();
    flow.terminate().await;
    let failed = tried(&flow, 1).await.remove(0);
    assert_eq!((failed.state(), failed.attempt), (CallbackState::Failed, 1));
    assert_eq!(failed.last_attempt_failure.unwrap().message, "handler error (NOT_FOUND)");
    assert_eq!(failed.next_attempt_schedule_time, None);
    server.stop().await;
}

#[tokio::test]
async fn a_start_that_finds_the_workflow_running_attaches_to_it() {
    let server = Server::start().await;
    let mut sink = Sink::new(&[OK]).await;
    let flow = Flow::new(&server);
    let run_id = flow.start().await;
    let mut request = flow.start_request();
    request.request_id = unique("second");
    request.workflow_id_conflict_policy = WorkflowIdConflictPolicy::UseExisting.into();
    request.on_conflict_options = attach();
    request.completion_callbacks = vec![sink.callback("/")];
    for _ in 0..2 {
        let found = server.rpc().start_workflow_execution(request.clone()).await.unwrap().into_inner();
        assert_eq!((found.run_id.as_str(), found.started), (run_id.as_str(), false));
        let Some(link::Variant::WorkflowEvent(event)) = found.link.unwrap().variant else { panic!() };
        let Some(Reference::RequestIdRef(reference)) = event.reference else { panic!() };
        assert_eq!(reference.request_id, request.request_id);
        assert_eq!(reference.event_type(), EventType::WorkflowExecutionOptionsUpdated);
    }
    let events = flow.events().await;
    let Some(Attributes::WorkflowExecutionOptionsUpdatedEventAttributes(updated)) = &events[2].attributes else {
        panic!("{events:?}")
    };
    assert_eq!(events.len(), 3, "once");
    assert!(events[2].worker_may_ignore);
    assert_eq!((updated.attached_request_id.as_str(), updated.identity.as_str()), (&*request.request_id, ""));
    let described = flow.describe().await;
    let info = &described.workflow_extended_info.unwrap().request_id_infos[&request.request_id];
    assert_eq!((info.event_id, info.buffered), (3, false));
    flow.terminate().await;
    let seen = sink.next().await;
    let part = format!(
        "eventType=WorkflowExecutionOptionsUpdated&referenceType=RequestIdReference&requestID={}",
        request.request_id
    );
    assert!(seen.headers["nexus-link"].contains(&part), "{}", seen.headers["nexus-link"]);
    server.stop().await;
}

#[tokio::test]
async fn signals_answer_with_a_link_to_what_they_led_to() {
    let server = Server::start().await;
    let flow = Flow::new(&server);
    let run_id = flow.start().await;
    let request = SignalWorkflowExecutionRequest { request_id: unique("request"), ..flow.signal_request("s") };
    let answer = server.rpc().signal_workflow_execution(request.clone()).await.unwrap().into_inner();
    let Some(link::Variant::WorkflowEvent(event)) = answer.link.unwrap().variant else { panic!() };
    assert_eq!((event.workflow_id, event.run_id), (flow.id.clone(), run_id));
    let Some(Reference::RequestIdRef(reference)) = event.reference else { panic!() };
    assert_eq!(reference.request_id, request.request_id);
    assert_eq!(reference.event_type(), EventType::WorkflowExecutionSignaled);
    // A duplicate succeeds even after the workflow has closed.
    flow.terminate().await;
    server.rpc().signal_workflow_execution(request).await.unwrap();
    server.stop().await;
}

#[tokio::test]
async fn callbacks_go_only_where_they_may() {
    let server = Server::start().await;
    let flow = Flow::new(&server);
    let mut request = flow.start_request();
    let nexus = callback::Nexus { url: "https://elsewhere/".to_owned(), ..Default::default() };
    request.completion_callbacks =
        vec![Callback { variant: Some(callback::Variant::Nexus(nexus)), ..Default::default() }];
    let text = "invalid url: url does not match any configured callback address: https://elsewhere/";
    refused(server.rpc().start_workflow_execution(request).await, Code::InvalidArgument, "", text);
    server.stop().await;
}

#[tokio::test]
async fn a_standalone_activity_calls_back_until_it_is_heard() {
    let server =
        Server::with(&[("activity.enableCallbacks", "true"), ("callback.retryPolicy.initialInterval", r#""10ms""#)])
            .await;
    let mut sink = Sink::new(&["503 Service Unavailable\r\ncontent-length: 0\r\nconnection: close", OK]).await;
    let solo = Solo::new(&server);
    let start = |request_id: &str| StartActivityExecutionRequest {
        request_id: request_id.to_owned(),
        completion_callbacks: vec![sink.callback(&format!("/{request_id}"))],
        id_conflict_policy: ActivityIdConflictPolicy::UseExisting.into(),
        on_conflict_options: Some(common::OnConflictOptions {
            attach_request_id: true,
            attach_completion_callbacks: true,
            attach_links: false,
        }),
        ..solo.request()
    };
    let run_id = solo.start(start("first")).await.unwrap().run_id;
    for repeated in ["first", "second", "second"] {
        solo.start(start(repeated)).await.unwrap();
    }
    let states = async || -> Vec<_> {
        let callbacks = solo.describe(solo.describe_request()).await.unwrap().callbacks;
        callbacks.into_iter().map(|callback| callback.info.unwrap().state()).collect()
    };
    assert_eq!(states().await, [CallbackState::Standby; 2]);
    solo.complete(&solo.task().await).await.unwrap();
    let seen = [sink.next().await, sink.next().await, sink.next().await];
    let mut delivered = [&seen[1].path, &seen[2].path];
    delivered.sort();
    assert_eq!(delivered, ["/first", "/second"]);
    assert_eq!(seen[0].headers["nexus-operation-state"], "succeeded");
    let link = format!(
        "<temporal:///namespaces/default/activities/{}/{run_id}/details>; type=\"temporal.api.common.v1.Link.Activity\"",
        solo.id
    );
    assert_eq!(seen[0].headers["nexus-link"], link);
    while states().await != [CallbackState::Succeeded; 2] {}
    server.stop().await;
}

#[tokio::test]
async fn a_reset_to_an_earlier_workflow_reports_the_end_of_the_current_one() {
    let server = Server::start().await;
    let mut sink = Sink::new(&[OK]).await;
    let flow = Flow::new(&server);
    let earlier = flow.begin(vec![complete("done")]).await;
    let mut request = flow.start_request();
    request.request_id = unique("again");
    request.completion_callbacks = vec![sink.callback("/current")];
    server.rpc().start_workflow_execution(request).await.unwrap();
    let reset = ResetWorkflowExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_execution: Some(common::WorkflowExecution { workflow_id: flow.id.clone(), run_id: earlier }),
        workflow_task_finish_event_id: 4,
        request_id: unique("reset"),
        ..Default::default()
    };
    server.rpc().reset_workflow_execution(reset).await.unwrap();
    let seen = sink.next().await;
    assert_eq!((&*seen.path, &*seen.headers["nexus-operation-state"]), ("/current", "failed"));
    assert!(seen.body.contains("operation terminated"), "{}", seen.body);
    assert_eq!(flow.describe().await.callbacks, []);
    server.stop().await;
}
