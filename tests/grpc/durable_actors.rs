//! Durable actors: their API, their effects and their subscriptions. Temporal has no equivalent.

use std::{sync::Arc, time::Duration};

use perdure_persistence::memory::MemoryStore;
use perdure_persistence_sql::{SqliteOptions, SqliteStore};
use perdure_proto::{
    actor::{ListActorsRequest, SendActorMessageRequest},
    api::{
        common::{Payload, WorkflowType},
        enums::EventType,
        workflowservice as ws,
    },
};
use serde_json::{Value, json};
use tonic::Code;

use crate::{http::client::ask, kit::*};

async fn server() -> Server {
    Server::with_puppets(Arc::new(MemoryStore::new())).await
}

fn note(text: &str) -> Order {
    Order::Note(text.to_owned())
}

fn send(to: &str, order: Order, millis: u64) -> Order {
    Order::Send { to: to.to_owned(), order: Box::new(order), millis }
}

#[tokio::test]
async fn the_http_api_takes_and_returns_json() {
    let server = server().await;
    let address = server.http();
    let call = async |method: &str, path: &str, body: &str| {
        let answer = ask(&address, &format!("{method} /api/v1/namespaces/default/actors{path}"), "", body).await;
        (answer.status, serde_json::from_str::<Value>(&answer.body).unwrap())
    };
    for _ in 0..2 {
        let sent = call("POST", "/puppet/a%2Fb", r#"{"message": {"note": "x"}, "idempotencyKey": "k"}"#).await;
        assert_eq!(sent, (200, json!({ "reply": ["x"] })));
    }
    assert_eq!(call("GET", "/puppet/a%2Fb", "").await.1["state"], json!({ "notes": ["x"], "spins": 0 }));
    for path in ["", "/puppet"] {
        assert_eq!(call("GET", path, "").await.1["actors"][0]["actorId"], "a/b");
    }
    assert_eq!(call("DELETE", "/puppet/a%2Fb", "").await, (200, json!({})));
    assert_eq!(call("GET", "/puppet/a%2Fb", "").await.0, 404);
    assert_eq!(call("GET", "", "").await.1, json!({ "actorTypes": ["puppet"] }));
    server.stop().await;
}

#[tokio::test]
async fn bad_requests_and_panics_fail_one_call() {
    let server = server().await;
    let puppet = PuppetClient::new(&server, "a");
    puppet.send(note("kept")).await;
    let valid = puppet.request(&Order::Read);
    let with = |data: Vec<u8>| SendActorMessageRequest {
        message: Some(Payload { data: data.into(), ..Default::default() }),
        ..valid.clone()
    };
    for (request, code, expected) in [
        (SendActorMessageRequest { actor_type: "x".to_owned(), ..valid.clone() }, Code::NotFound, "has: puppet"),
        (SendActorMessageRequest { actor_id: String::new(), ..valid.clone() }, Code::InvalidArgument, "id is empty"),
        (SendActorMessageRequest { namespace: "x".to_owned(), ..valid.clone() }, Code::NotFound, "Namespace x"),
        (with(b"\"dance\"".to_vec()), Code::InvalidArgument, "unknown variant `dance`"),
        (with(vec![0xff]), Code::InvalidArgument, "invalid message for puppet"),
        (with(vec![b' '; 256 * 1024 + 1]), Code::InvalidArgument, "the limit is 262144"),
        (puppet.request(&Order::Post("http://localhost/".to_owned())), Code::FailedPrecondition, "url"),
        (puppet.request(&Order::Panic), Code::Internal, "the handler of puppet panicked: told to"),
    ] {
        let status = puppet.call(request).await.unwrap_err();
        assert!(status.code() == code && status.message().contains(expected), "{status:?}");
    }
    assert_eq!(puppet.send(Order::Read).await, ["kept"]);
    server.stop().await;
}

#[tokio::test]
async fn actors_are_listed_in_pages_and_apart_from_workflows() {
    let server = server().await;
    for id in ["a", "b", "c"] {
        PuppetClient::new(&server, id).send(note("x")).await;
    }
    let reader = PuppetClient::new(&server, "only-read");
    reader.send(Order::Read).await;
    assert_eq!(reader.describe().await.unwrap_err().code(), Code::NotFound);
    let mut request = ListActorsRequest { namespace: NAMESPACE.to_owned(), page_size: 2, ..Default::default() };
    let first = reader.rpc.clone().list_actors(request.clone()).await.unwrap().into_inner();
    request.next_page_token = first.next_page_token;
    let second = reader.rpc.clone().list_actors(request).await.unwrap().into_inner();
    let ids: Vec<String> = first.actors.into_iter().chain(second.actors).map(|actor| actor.actor_id).collect();
    assert_eq!(ids, ["c", "b", "a"]);
    let request = ws::ListWorkflowExecutionsRequest { namespace: NAMESPACE.to_owned(), ..Default::default() };
    assert_eq!(server.rpc().list_workflow_executions(request).await.unwrap().into_inner().executions, []);
    server.stop().await;
}

#[tokio::test]
async fn an_actor_gets_the_reply_or_the_error_of_another() {
    let server = server().await;
    let puppet = PuppetClient::new(&server, "a");
    puppet.send(send("b", note("x"), 0)).await;
    puppet.send(send("b", Order::Panic, 0)).await;
    assert_eq!(puppet.notes(2).await, [r#"send ["x"]"#, "send error: the handler of puppet panicked: told to"]);
    server.stop().await;
}

#[tokio::test]
async fn an_actor_starts_signals_and_cancels_a_workflow_and_gets_its_result() {
    let server = server().await;
    let (puppet, flow) = (PuppetClient::new(&server, "a"), Flow::new(&server));
    let start = || Order::Start { id: flow.id.clone(), queue: flow.queue.clone() };
    for order in [start(), Order::Signal(flow.id.clone()), Order::Cancel(flow.id.clone()), start()] {
        puppet.send(order).await;
    }
    let notes = puppet.notes(3).await;
    assert_eq!(notes[..2], ["signal null", "cancel null"]);
    assert!(notes[2].starts_with("start error: Workflow execution is already running"), "{notes:?}");
    assert_eq!(puppet.describe().await.unwrap().pending_effects[0].state, "awaiting_result");
    let kinds = flow.kinds().await;
    assert_eq!(kinds[2..], [EventType::WorkflowExecutionSignaled, EventType::WorkflowExecutionCancelRequested]);
    flow.complete(&flow.task().await, vec![complete("42")]).await.unwrap();
    assert_eq!(puppet.notes(4).await[3], "start 42");
    server.stop().await;
}

#[tokio::test]
async fn an_actor_runs_activities() {
    let server = server().await;
    let (puppet, worker) = (PuppetClient::new(&server, "a"), Solo::new(&server));
    puppet.send(Order::Activity(worker.queue.clone())).await;
    let task = worker.task().await;
    assert_eq!(task.input.unwrap().payloads[0].data, "3");
    let request = ws::RespondActivityTaskCompletedRequest {
        namespace: NAMESPACE.to_owned(),
        task_token: task.task_token,
        result: payloads("true"),
        ..Default::default()
    };
    server.rpc().respond_activity_task_completed(request).await.unwrap();
    assert_eq!(puppet.notes(1).await, ["activity true"]);
    puppet.send(Order::Activity(worker.queue.clone())).await;
    worker.fail(&worker.task().await, false).await;
    let notes = puppet.notes(2).await;
    assert!(notes[1].starts_with("activity error: ") && notes[1].ends_with("broken"), "{notes:?}");
    server.stop().await;
}

#[tokio::test]
async fn an_actor_posts_until_the_destination_accepts() {
    let server = server().await;
    let mut sink = Sink::new(&[
        "503 Busy\r\ncontent-length: 0\r\nconnection: close",
        "200 OK\r\ncontent-length: 0\r\nconnection: close",
    ])
    .await;
    let puppet = PuppetClient::new(&server, "a");
    puppet.send(Order::Post(format!("{}/hook", sink.address))).await;
    let (first, second) = (sink.next().await, sink.next().await);
    assert_eq!((second.path.as_str(), second.body.as_str()), ("/hook", "4"));
    assert_eq!(second.headers["content-type"], "application/json");
    assert_eq!(first.headers["idempotency-key"], second.headers["idempotency-key"]);
    assert_eq!(puppet.notes(1).await, ["post null"]);
    server.stop().await;
}

#[tokio::test]
async fn a_subscriber_gets_the_start_and_the_close_of_matching_workflows() {
    let server = server().await;
    let watched = Flow::new(&server);
    let other = Flow { queue: watched.queue.clone(), ..Flow::new(&server) };
    other.start().await;
    other.terminate().await;
    let workflow_type = Some(WorkflowType { name: "watched".to_owned() });
    let request = ws::StartWorkflowExecutionRequest { workflow_type, ..watched.start_request() };
    server.rpc().start_workflow_execution(request).await.unwrap();
    let puppet = PuppetClient::new(&server, &watched.queue);
    puppet.notes(1).await;
    watched.signal("ignored").await.unwrap();
    watched.terminate().await;
    assert_eq!(puppet.notes(2).await, ["Running", "Terminated"].map(|status| format!("{} {status}", watched.id)));
    server.stop().await;
}

#[tokio::test]
async fn actors_in_a_loop_do_not_starve_their_shards() {
    let server = server().await;
    let spinners: Vec<_> = (0..16).map(|number| PuppetClient::new(&server, &format!("spinner-{number}"))).collect();
    for spinner in &spinners {
        spinner.send(Order::Spin).await;
    }
    let flow = Flow::new(&server);
    flow.begin(vec![complete("done")]).await;
    assert_eq!(spinners[0].send(note("heard")).await, ["heard"]);
    assert!(spinners[0].describe().await.unwrap().pending_effect_count > 0, "it has stopped");
    server.stop().await;
}

#[tokio::test]
async fn a_program_without_the_type_leaves_its_timers_for_the_next() {
    let directory = tempfile::tempdir().unwrap();
    let options = || SqliteOptions::file(directory.path().join("perdure.db"));
    let store = async || Arc::new(SqliteStore::open(options()).await.unwrap());
    let server = Server::with_puppets(store().await).await;
    PuppetClient::new(&server, "a").send(send("b", note("late"), 500)).await;
    server.stop().await;

    let server = Server::over(store().await, &[]).await;
    assert_eq!(PuppetClient::new(&server, "a").describe().await.unwrap_err().code(), Code::NotFound);
    // A workflow's timer shows that the actor's has become due.
    let flow = Flow::new(&server);
    flow.begin(vec![timer("later", Duration::from_secs(1))]).await;
    flow.task().await;
    server.stop().await;

    let server = Server::with_puppets(store().await).await;
    assert_eq!(PuppetClient::new(&server, "a").notes(1).await, [r#"send ["late"]"#]);
    server.stop().await;
}
