//! Mutated requests and tokens that no SDK would send: the caller gets a client error, and the server keeps running.
//!
//! A panic in a shard, or an arithmetic overflow, would show up as a server error.

use std::{cell::RefCell, time::Duration};

use perdure_proto::api::{
    command::command::Attributes,
    common::{RetryPolicy, WorkflowType},
    enums::{CommandType, UpdateWorkflowExecutionLifecycleStage as Stage},
    filter::StartTimeFilter,
    query::WorkflowQueryResult,
    workflowservice as ws,
};
use perdure_tests::fuzz::Mutator;
use prost::Message;
use tonic::{Code, Request, Response, Status};

use crate::kit::*;

/// Mutated requests per sample.
const CHANGED: usize = 100;

/// Deadline for calls that block.
const WAIT: Duration = Duration::from_millis(100);

const WORDS: &[&str] =
    &["default", "*", "@every 1s", "0 0 30 2 *", "json/plain", "'", "1h", "00000000-0000-0000-0000-000000000000"];

/// Whether an error code is anything but a server fault.
fn is_fair(code: Code) -> bool {
    match code {
        Code::Ok
        | Code::Cancelled
        | Code::InvalidArgument
        | Code::DeadlineExceeded
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::ResourceExhausted
        | Code::FailedPrecondition
        | Code::Aborted
        | Code::OutOfRange
        | Code::Unimplemented => true,
        Code::Unknown | Code::Internal | Code::Unavailable | Code::DataLoss | Code::Unauthenticated => false,
    }
}

/// Sends mutated requests.
struct Stranger(RefCell<Mutator<'static>>);

impl Stranger {
    fn new() -> Self {
        Self(RefCell::new(Mutator::new(WORDS, 1)))
    }

    /// A slightly mutated copy of the sample.
    fn like<Q: Message + Default>(&self, sample: &Q) -> Q {
        let sample = sample.encode_to_vec();
        loop {
            let changed = self.0.borrow_mut().changed_message(&sample, &sample, 0);
            if let Ok(request) = Q::decode(&changed[..]) {
                return request;
            }
        }
    }

    async fn asks<Q, R, F>(&self, sample: Q, call: impl Fn(Rpc, Request<Q>) -> F, rpc: &Rpc)
    where
        Q: Message + Default + Clone + std::fmt::Debug,
        F: Future<Output = Result<Response<R>, Status>>,
    {
        for _ in 0..CHANGED {
            let request = self.like(&sample);
            let answer = call(rpc.clone(), within(WAIT, request.clone())).await;
            if let Err(status) = answer {
                assert!(is_fair(status.code()), "{status:?} to {request:?}");
            }
        }
    }
}

/// Calls each RPC in turn with its sample.
macro_rules! asks {
    ($stranger:ident, $rpc:expr; $($call:ident($sample:expr);)*) => {
        $($stranger.asks($sample, |mut rpc, request| async move { rpc.$call(request).await }, $rpc).await;)*
    };
}

#[tokio::test]
async fn requests_about_workflows() {
    let server = Server::with(&[]).await;
    let (stranger, flow) = (Stranger::new(), Flow::new(&server));
    flow.begin(vec![timer("timer", Duration::from_secs(3600))]).await;
    let start = ws::StartWorkflowExecutionRequest {
        workflow_run_timeout: seconds(60),
        workflow_start_delay: seconds(1),
        cron_schedule: "@every 1h".to_owned(),
        retry_policy: Some(RetryPolicy {
            initial_interval: seconds(1),
            backoff_coefficient: 2.0,
            ..Default::default()
        }),
        ..flow.start_request()
    };
    let signalled = ws::SignalWithStartWorkflowExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_id: unique("signalled"),
        workflow_type: Some(WorkflowType { name: "order".to_owned() }),
        task_queue: normal(&flow.queue),
        signal_name: "news".to_owned(),
        signal_input: payloads("news"),
        ..Default::default()
    };
    let reset = ws::ResetWorkflowExecutionRequest {
        namespace: NAMESPACE.to_owned(),
        workflow_execution: flow.execution(),
        workflow_task_finish_event_id: 4,
        request_id: unique("reset"),
        ..Default::default()
    };
    asks! { stranger, &flow.rpc;
        start_workflow_execution(start);
        signal_with_start_workflow_execution(signalled);
        signal_workflow_execution(flow.signal_request("news"));
        update_workflow_execution(update_request(&flow.id, "update", Stage::Accepted));
        reset_workflow_execution(reset);
        describe_workflow_execution(ws::DescribeWorkflowExecutionRequest {
            namespace: NAMESPACE.to_owned(),
            execution: flow.execution(),
        });
        terminate_workflow_execution(flow.terminate_request());
    }
    Flow::new(&server).begin(vec![complete("done")]).await;
    server.stop().await;
}

#[tokio::test]
async fn page_tokens() {
    let server = Server::with(&[]).await;
    let (stranger, flow) = (Stranger::new(), Flow::new(&server));
    flow.begin(vec![timer("timer", Duration::from_secs(3600))]).await;
    for _ in 0..3 {
        Flow::new(&server).begin(vec![complete("done")]).await;
    }
    let rpc = &flow.rpc;
    let mut history = ws::GetWorkflowExecutionHistoryRequest { maximum_page_size: 2, ..flow.history_request() };
    history.next_page_token = flow.page(history.clone()).await.unwrap().1;
    let mut backwards = ws::GetWorkflowExecutionHistoryReverseRequest {
        namespace: NAMESPACE.to_owned(),
        execution: flow.execution(),
        maximum_page_size: 2,
        ..Default::default()
    };
    let page = rpc.clone().get_workflow_execution_history_reverse(backwards.clone()).await.unwrap().into_inner();
    backwards.next_page_token = page.next_page_token;
    let mut list =
        ws::ListWorkflowExecutionsRequest { namespace: NAMESPACE.to_owned(), page_size: 1, ..Default::default() };
    list.next_page_token =
        rpc.clone().list_workflow_executions(list.clone()).await.unwrap().into_inner().next_page_token;
    let closed = ws::ListClosedWorkflowExecutionsRequest {
        namespace: NAMESPACE.to_owned(),
        maximum_page_size: 1,
        next_page_token: list.next_page_token.clone(),
        start_time_filter: Some(StartTimeFilter::default()),
        ..Default::default()
    };
    let mut namespaces = ws::ListNamespacesRequest { page_size: 1, ..Default::default() };
    let page = rpc.clone().list_namespaces(namespaces.clone()).await.unwrap().into_inner();
    namespaces.next_page_token = page.next_page_token;
    assert!(
        [&history.next_page_token, &backwards.next_page_token, &list.next_page_token].iter().all(|t| !t.is_empty())
    );
    asks! { stranger, rpc;
        get_workflow_execution_history(history);
        get_workflow_execution_history_reverse(backwards);
        list_workflow_executions(list);
        list_closed_workflow_executions(closed);
        list_namespaces(namespaces);
    }
    Flow::new(&server).begin(vec![complete("done")]).await;
    server.stop().await;
}

#[tokio::test]
async fn task_tokens() {
    let server = Server::with(&[]).await;
    let (stranger, flow, solo) = (Stranger::new(), Flow::new(&server), Solo::new(&server));
    let mut scheduled = activity("activity", &flow.queue, 1);
    scheduled.heartbeat_timeout = seconds(60);
    flow.begin(vec![schedule(scheduled)]).await;
    let task = flow.activity().await;
    solo.begin().await;
    let alone = solo.task().await;
    let other = Flow::new(&server);
    other.start().await;
    let decided = other.task().await;
    let beat = |task_token: &prost::bytes::Bytes| ws::RecordActivityTaskHeartbeatRequest {
        namespace: NAMESPACE.to_owned(),
        task_token: task_token.clone(),
        details: payloads("progress"),
        ..Default::default()
    };
    let done = ws::RespondActivityTaskCompletedRequest {
        namespace: NAMESPACE.to_owned(),
        task_token: task.task_token.clone(),
        result: payloads("result"),
        ..Default::default()
    };
    let failed = ws::RespondActivityTaskFailedRequest {
        namespace: NAMESPACE.to_owned(),
        task_token: alone.task_token.clone(),
        failure: failure("broken", false),
        ..Default::default()
    };
    let undecided = ws::RespondWorkflowTaskFailedRequest {
        namespace: NAMESPACE.to_owned(),
        task_token: decided.task_token.clone(),
        failure: failure("broken", false),
        ..Default::default()
    };
    let answer = ws::RespondQueryTaskCompletedRequest {
        namespace: NAMESPACE.to_owned(),
        task_token: decided.task_token.clone(),
        query_result: payloads("state"),
        ..Default::default()
    };
    let described = solo.describe(solo.describe_request()).await.unwrap();
    let watch =
        ws::DescribeActivityExecutionRequest { long_poll_token: described.long_poll_token, ..solo.describe_request() };
    asks! { stranger, &flow.rpc;
        record_activity_task_heartbeat(beat(&task.task_token));
        record_activity_task_heartbeat(beat(&alone.task_token));
        describe_activity_execution(watch);
        respond_query_task_completed(answer);
        respond_workflow_task_failed(undecided);
        respond_workflow_task_completed(other.completion(&decided, vec![timer("timer", Duration::from_secs(9))]));
        respond_activity_task_completed(done);
        respond_activity_task_failed(failed);
    }
    Flow::new(&server).begin(vec![complete("done")]).await;
    server.stop().await;
}

#[tokio::test]
async fn decisions() {
    let server = Server::with(&[]).await;
    let stranger = Stranger::new();
    let marker = perdure_proto::api::command::RecordMarkerCommandAttributes {
        marker_name: "marker".to_owned(),
        details: [("details".to_owned(), payloads("details").unwrap())].into(),
        ..Default::default()
    };
    for _ in 0..CHANGED {
        let flow = Flow::new(&server);
        let commands = vec![
            timer("timer", Duration::from_secs(3600)),
            schedule(activity("activity", &flow.queue, 3)),
            command(CommandType::RecordMarker, Attributes::RecordMarkerCommandAttributes(marker.clone())),
            child(&unique("child"), &flow.queue),
            cancel_activity(6),
        ];
        flow.start().await;
        let task = flow.task().await;
        let sample = ws::RespondWorkflowTaskCompletedRequest {
            query_results: [("query".to_owned(), WorkflowQueryResult::default())].into(),
            messages: vec![accept("update")],
            ..flow.completion(&task, commands)
        };
        let mut request = stranger.like(&sample);
        request.task_token = task.task_token.clone();
        if let Err(status) = flow.respond(request.clone()).await {
            assert!(is_fair(status.code()), "{status:?} to {request:?}");
        }
    }
    server.stop().await;
}
