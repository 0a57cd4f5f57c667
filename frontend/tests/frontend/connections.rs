//! Tests connection lifetimes, and that closing a connection loses no response.

use std::{net::TcpListener, sync::Arc, time::Duration};

use crate::support::{Log, Parts, TestServer, answer_history, answer_matching};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use perdure_frontend::{ConnectionSettings, FrontendSettings, ListenerOptions};
use perdure_proto::{
    api::{common::WorkflowExecution, taskqueue::TaskQueue, workflowservice as ws},
    temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use perdure_rpc::{Ask, MatchingCall, matching::Poll};
use perdure_runtime::{ActorSystem, Delivery, SystemClock};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream},
    sync::mpsc::{self, UnboundedReceiver},
    task::JoinHandle,
    time::{Instant, sleep},
};
use tonic::{Code, Request, body::Body};

type HeldPoll = Ask<Poll<ws::PollWorkflowTaskQueueRequest>, Box<ws::PollWorkflowTaskQueueResponse>>;
type Client = WorkflowServiceClient<Wire>;

/// A transport over one connection, without reconnects or retries.
#[derive(Clone)]
struct Wire(SendRequest<Body>);

impl tower::Service<http::Request<Body>> for Wire {
    type Response = http::Response<hyper::body::Incoming>;
    type Error = hyper::Error;
    type Future = std::pin::Pin<Box<dyn Future<Output = Result<Self::Response, hyper::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut std::task::Context<'_>) -> std::task::Poll<Result<(), hyper::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}

/// A client and a server with nothing but this connection between them.
struct Line {
    client: Client,
    wire: Wire,
    /// The client's end: how the connection ended.
    ended: JoinHandle<hyper::Result<()>>,
    /// The server's end.
    served: JoinHandle<()>,
    /// The task that copies bytes between the two ends.
    cable: JoinHandle<()>,
}

impl Line {
    async fn connect(parts: &Parts) -> Self {
        Self::with_window(parts, 1024 * 1024).await
    }

    /// `window` is the client's HTTP/2 flow control window, in bytes.
    async fn with_window(parts: &Parts, window: u32) -> Self {
        let ((here, mut left), (mut right, there)) = (tokio::io::duplex(64 * 1024), tokio::io::duplex(64 * 1024));
        let cable = tokio::spawn(async move {
            // Either end may go first.
            let _ = tokio::io::copy_bidirectional(&mut left, &mut right).await;
        });
        let frontend = parts.frontend.clone();
        let served = tokio::spawn(async move { frontend.connection(there).await });
        let (send, connection) = Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .initial_stream_window_size(window)
            .handshake(TokioIo::new(here))
            .await
            .unwrap();
        let ended = tokio::spawn(connection);
        let wire = Wire(send);
        let client = WorkflowServiceClient::with_origin(wire.clone(), "http://server".parse().unwrap());
        Self { client, wire, ended, served, cable }
    }
}

/// A frontend whose workflow task polls are answered by the test.
async fn with_polls(settings: FrontendSettings) -> (Parts, UnboundedReceiver<HeldPoll>) {
    let (tell, polls) = mpsc::unbounded_channel();
    let matching = move |call: MatchingCall, log: &Log| match call {
        MatchingCall::PollWorkflowTask(ask) => tell.send(ask).unwrap(),
        other => answer_matching(other, log),
    };
    (Parts::new(settings, answer_history, matching).await, polls)
}

fn poll() -> Request<ws::PollWorkflowTaskQueueRequest> {
    let mut request = Request::new(ws::PollWorkflowTaskQueueRequest {
        namespace: "default".into(),
        task_queue: Some(TaskQueue { name: "q".into(), ..TaskQueue::default() }),
        ..Default::default()
    });
    request.set_timeout(Duration::from_secs(600));
    request
}

fn describe() -> ws::DescribeWorkflowExecutionRequest {
    ws::DescribeWorkflowExecutionRequest {
        namespace: "default".into(),
        execution: Some(WorkflowExecution { workflow_id: "w".into(), run_id: String::new() }),
    }
}

fn a_task() -> Box<ws::PollWorkflowTaskQueueResponse> {
    Box::new(ws::PollWorkflowTaskQueueResponse { task_token: b"task"[..].into(), ..Default::default() })
}

/// Waits until the connection has ended.
async fn closed(wire: &Wire) -> Duration {
    let begun = Instant::now();
    while !wire.0.is_closed() {
        sleep(Duration::from_millis(10)).await;
    }
    begun.elapsed()
}

#[tokio::test(start_paused = true)]
async fn a_connection_at_max_age_closes_with_its_polls_answered() {
    let (parts, mut polls) = with_polls(FrontendSettings::default()).await;
    let Line { mut client, wire, ended, served, .. } = Line::connect(&parts).await;
    let (mut others, begun) = (client.clone(), Instant::now());
    let polling = tokio::spawn(async move { client.poll_workflow_task_queue(poll()).await });
    let held = polls.recv().await.unwrap();
    // This client does not reconnect after GOAWAY, so its next call fails.
    while others.describe_workflow_execution(describe()).await.is_ok() {
        sleep(Duration::from_secs(1)).await;
    }
    let age = begun.elapsed().as_secs();
    assert!((270..=331).contains(&age), "sent away after {age} s");
    sleep(Duration::from_secs(30)).await;
    held.reply.send(Ok(a_task()));
    assert_eq!(&*polling.await.unwrap().unwrap().into_inner().task_token, b"task");
    drop((others, wire));
    ended.await.unwrap().unwrap();
    served.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_settings_of_connections_act() {
    let short = |connections: ConnectionSettings| FrontendSettings { connections, ..Default::default() };
    let (age, grace, idle) = (Duration::from_secs(10), Duration::from_secs(5), Duration::from_secs(3));

    let settings = ConnectionSettings { age_max: age, age_grace: grace, ..Default::default() };
    let (parts, mut polls) = with_polls(short(settings)).await;
    let mut line = Line::connect(&parts).await;
    let begun = Instant::now();
    let status = line.client.poll_workflow_task_queue(poll()).await.unwrap_err();
    assert_ne!(status.code(), Code::Ok);
    let took = begun.elapsed();
    assert!((age + grace).abs_diff(took) <= Duration::from_secs(1), "a poll was cut off after {took:?}");
    assert!(polls.recv().await.unwrap().reply.is_closed());

    let (parts, _polls) = with_polls(short(ConnectionSettings { idle_max: idle, ..Default::default() })).await;
    let mut line = Line::connect(&parts).await;
    sleep(Duration::from_secs(2)).await;
    line.client.describe_workflow_execution(describe()).await.unwrap();
    let took = closed(&line.wire).await;
    assert!(took.abs_diff(idle) <= Duration::from_millis(50), "idle for {took:?}");

    // A client that stops responding, even to pings.
    let settings = ConnectionSettings { ping_interval: age, ping_timeout: grace, ..Default::default() };
    let (parts, _polls) = with_polls(short(settings)).await;
    let (mut here, there) = tokio::io::duplex(1024);
    let begun = Instant::now();
    here.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.unwrap();
    parts.frontend.connection(there).await;
    assert!(begun.elapsed().abs_diff(age + grace) <= Duration::from_secs(1), "{:?}", begun.elapsed());
    read_all(here).await;
}

async fn read_all(mut stream: DuplexStream) {
    let mut rest = Vec::new();
    stream.read_to_end(&mut rest).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn cancelled_calls_do_not_end_the_connection_for_others() {
    let (parts, mut polls) = with_polls(FrontendSettings::default()).await;
    let Line { mut client, wire, .. } = Line::connect(&parts).await;
    let mut others = client.clone();
    let polling = tokio::spawn(async move { client.poll_workflow_task_queue(poll()).await });
    let held = polls.recv().await.unwrap();
    for _ in 0..20 {
        let mut calls: Vec<_> = (0..300)
            .map(|_| {
                let mut client = others.clone();
                Box::pin(async move { client.poll_workflow_task_queue(poll()).await })
            })
            .collect();
        // Every call is sent before the first is cancelled.
        std::future::poll_fn(|cx| {
            for call in &mut calls {
                assert!(call.as_mut().poll(cx).is_pending());
            }
            std::task::Poll::Ready(())
        })
        .await;
        tokio::task::yield_now().await;
        drop(calls);
        others.describe_workflow_execution(describe()).await.unwrap();
    }
    assert!(!wire.0.is_closed());
    held.reply.send(Ok(a_task()));
    assert_eq!(&*polling.await.unwrap().unwrap().into_inner().task_token, b"task");
}

#[tokio::test]
async fn headers_may_be_as_large_as_tokens_are() {
    let server = TestServer::start().await;
    let mut request = Request::new(describe());
    request.metadata_mut().insert("authorization", "x".repeat(100 * 1024).parse().unwrap());
    server.workflows().describe_workflow_execution(request).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_server_that_leaves_answers_everybody() {
    let (parts, mut polls) = with_polls(FrontendSettings::default()).await;
    let Line { mut client, wire, ended, served, .. } = Line::connect(&parts).await;
    let mut waiting = client.clone();
    let polling = tokio::spawn(async move { waiting.poll_workflow_task_queue(poll()).await });
    let served_meanwhile = tokio::spawn(async move { client.poll_workflow_task_queue(poll()).await });
    let (first, second) = (polls.recv().await.unwrap(), polls.recv().await.unwrap());
    // The queue has nothing for the first and is just giving a task to the second.
    let (called_off, mut calls_off) = mpsc::unbounded_channel();
    first.reply.on_closed(move || called_off.send(()).unwrap());
    sleep(Duration::from_secs(1)).await;

    let frontend = parts.frontend.clone();
    let begun = Instant::now();
    let leaving = tokio::spawn(async move { frontend.leave(Duration::from_secs(10)).await });
    calls_off.recv().await.unwrap();
    first.reply.send(Ok(Box::default()));
    second.reply.send(Ok(a_task()));
    assert!(polling.await.unwrap().unwrap().into_inner().task_token.is_empty());
    assert_eq!(&*served_meanwhile.await.unwrap().unwrap().into_inner().task_token, b"task");
    closed(&wire).await;
    drop(wire);
    ended.await.unwrap().unwrap();
    served.await.unwrap();
    assert_eq!(leaving.await.unwrap(), 0);
    assert!(begun.elapsed() < Duration::from_secs(1), "{:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn an_undeliverable_task_is_reported() {
    let (parts, mut polls) = with_polls(FrontendSettings::default()).await;
    // The client reads part of the response and disconnects.
    let Line { mut client, served, cable, .. } = Line::with_window(&parts, 16 * 1024).await;
    let polling = tokio::spawn(async move { client.poll_workflow_task_queue(poll()).await });
    let held = polls.recv().await.unwrap();
    let (lost, mut losses) = mpsc::unbounded_channel();
    let task = ws::PollWorkflowTaskQueueResponse { task_token: vec![7; 500 * 1024].into(), ..Default::default() };
    cable.abort();
    held.reply.deliver(Ok(Box::new(task)), Delivery::new(move || lost.send(()).unwrap()));
    losses.recv().await.unwrap();
    assert!(polling.await.unwrap().is_err());
    served.await.unwrap();
}

#[tokio::test]
async fn draining_serves_connected_clients_and_refuses_new_ones() {
    let parts = Parts::new(FrontendSettings::default(), answer_history, answer_matching).await;
    let system = ActorSystem::threads(2, Arc::new(SystemClock::new())).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    parts.frontend.listen(&system, listener, ListenerOptions::default()).unwrap();
    let stream = tokio::net::TcpStream::connect(address).await.unwrap();
    let frontend = parts.frontend.clone();
    let leaving = tokio::spawn(async move { frontend.leave(Duration::from_secs(10)).await });
    let (send, connection) = Builder::new(TokioExecutor::new()).handshake(TokioIo::new(stream)).await.unwrap();
    let ended = tokio::spawn(connection);
    let mut client = WorkflowServiceClient::with_origin(Wire(send), "http://server".parse().unwrap());
    client.describe_workflow_execution(describe()).await.unwrap();
    drop(client);
    ended.await.unwrap().unwrap();
    assert_eq!(leaving.await.unwrap(), 0);
    tokio::net::TcpStream::connect(address).await.unwrap_err();
    assert!(system.shutdown(Duration::from_secs(10)).await.complete);
}
