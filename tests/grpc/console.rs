//! Tests the console over HTTP, as a browser uses it. Temporal has no equivalent.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use perdure_persistence::memory::MemoryStore;
use perdure_proto::api::{
    common::WorkflowType,
    enums::EventType,
    schedule::{IntervalSpec, Schedule, ScheduleAction, ScheduleSpec, schedule_action::Action},
    workflow::NewWorkflowExecutionInfo,
    workflowservice as ws,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::kit::*;

/// An HTTP response.
struct Answer {
    status: u16,
    head: String,
    body: String,
}

/// A minimal browser that stores the CSRF cookie.
struct Browser {
    address: SocketAddr,
    token: String,
}

impl Browser {
    /// Loads a page to obtain a CSRF token.
    async fn new(server: &Server) -> Self {
        let mut browser = Self { address: server.console(), token: String::new() };
        let first = browser.get("/namespaces").await;
        let cookie = first.head.split("perdure-form-").nth(1).unwrap();
        browser.token = cookie.split(['=', ';']).nth(1).unwrap().to_owned();
        browser
    }

    async fn ask(&self, method: &str, path: &str, headers: &str, body: &str) -> Answer {
        let cookie = format!("perdure-form-{}={}", self.address.port(), self.token);
        // With HTTP/1.0 the response ends when the connection closes.
        let request = format!(
            "{method} {path} HTTP/1.0\r\ncookie: {cookie}\r\n{headers}content-length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut io = TcpStream::connect(self.address).await.unwrap();
        io.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        io.read_to_string(&mut answer).await.unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        Answer { status, head: head.to_owned(), body: body.to_owned() }
    }

    async fn get(&self, path: &str) -> Answer {
        self.ask("GET", path, &format!("host: {}\r\n", self.address), "").await
    }

    /// Loads a page, checks its status, headers and `expected` texts, and returns the body.
    async fn page(&self, path: &str, expected: &[&str]) -> String {
        let answer = self.get(path).await;
        assert_eq!(answer.status, 200, "{path}: {}", answer.body);
        for text in expected {
            assert!(answer.body.contains(text), "{path} does not say {text:?}:\n{}", answer.body);
        }
        for header in ["content-security-policy: default-src 'none'", "x-content-type-options: nosniff"] {
            assert!(answer.head.contains(header), "{path}: {}", answer.head);
        }
        assert!(!answer.body.contains("<script>") && !answer.body.contains(" style="), "{path}");
        answer.body
    }

    async fn post(&self, path: &str, fields: &str) -> Answer {
        let headers = format!(
            "host: {0}\r\norigin: http://{0}\r\ncontent-type: application/x-www-form-urlencoded\r\n",
            self.address
        );
        self.ask("POST", path, &headers, fields).await
    }
}

/// The URL of an execution's page.
fn address(flow: &Flow, run: &str) -> String {
    format!("/namespaces/{NAMESPACE}/workflows/{}/{run}", flow.id)
}

#[tokio::test]
async fn every_page_shows_the_current_state() {
    let server = Server::with(&[]).await;
    let browser = Browser::new(&server).await;
    browser.page("/namespaces/default/workflows", &["No workflows in this namespace", "temporal workflow start"]).await;

    let (busy, done) = (Flow::new(&server), Flow::new(&server));
    let run = busy
        .begin(vec![schedule(activity("<b>1</b>", "nobody-polls", 3)), timer("t", Duration::from_secs(3600))])
        .await;
    let ended = done.begin(vec![complete("fine")]).await;

    let first = browser.get("/").await;
    assert!(first.status == 303 && first.head.contains("location: /namespaces/default/workflows"), "{}", first.head);
    let list = "/namespaces/default/workflows";
    browser.page(list, &[&busy.id, &done.id, "Running <b>1</b>", "Completed <b>1</b>"]).await;
    let closed = browser.page(&format!("{list}?status=Completed"), &[&done.id]).await;
    assert!(!closed.contains(&format!(">{}</a>", busy.id)));
    browser.page(&format!("{list}?query=ExecutionStatus%3D"), &["class=\"mistake\""]).await;

    let said = ["no worker polls task queue nobody-polls for activities", "timer of 1 h", "&lt;b&gt;1&lt;/b&gt;"];
    let page = browser.page(&address(&busy, &run), &said).await;
    assert!(!page.contains("<b>1</b></dd>"));
    browser.page(&address(&done, &ended), &["Completed after", "fine"]).await;
    let events = format!("{}/events", address(&busy, &run));
    browser.page(&format!("{events}/1"), &["Workflow started", "Nothing else was pending", "ArrowRight"]).await;
    browser.page(&format!("{events}/6"), &["Timer started", "timer of 1 h", "Reset to here", "ArrowLeft"]).await;
    assert_eq!(browser.get(&format!("{events}/60")).await.status, 404);
    let reset = format!("{}/reset?event=6", address(&busy, &run));
    browser.page(&reset, &["<option value=\"4\" selected>"]).await;
    let latest = browser.get(&format!("{list}/{}", busy.id)).await;
    assert!(latest.head.contains(&format!("location: {}", address(&busy, &run))), "{}", latest.head);
    for action in ["signal", "query", "update", "cancel", "terminate", "reset"] {
        browser
            .page(&format!("{}/{action}", address(&busy, &run)), &["method=\"post\"", "class=\"consequence\""])
            .await;
    }
    let json = browser.get(&format!("{}/history.json", address(&busy, &run))).await.body;
    assert_eq!(json.matches("\"eventId\"").count(), busy.events().await.len());
    assert!(json.starts_with("{\"events\":[") && json.ends_with("]}\n"), "{json}");
    assert_eq!(browser.get(&format!("{list}/nobody/{run}/history.json")).await.status, 404);

    browser.page("/namespaces", &[">default</a>"]).await;
    browser.page("/namespaces/default", &["Amount", "Int"]).await;
    browser.page("/namespaces/default/task-queues", &[&busy.queue]).await;
    browser.page("/namespaces/default/task-queues/nobody-polls", &["1 task is waiting, and no worker polls it"]).await;
    browser.page("/namespaces/default/batch-operations", &["No batch operations"]).await;
    browser.page("/namespaces/default/failures", &["No failures."]).await;
    let batch = "/namespaces/default/start-batch?does=terminate&query=WorkflowType%3D%22Order%22";
    browser.page(batch, &["0 workflows", "this cannot be undone"]).await;
    browser.page("/cluster", &["No problems found.", "Shard 4"]).await;
    browser.page("/sign-in", &["Sign in"]).await;
    for nowhere in ["/nowhere", "/namespaces/nowhere/workflows", "/namespaces/default/workflows/nobody"] {
        let answer = browser.get(nowhere).await;
        assert_eq!(answer.status, 404, "{nowhere}: {}", answer.body);
    }
    server.stop().await;
}

#[tokio::test]
async fn changes_require_the_csrf_token_and_origin() {
    let server = Server::with(&[]).await;
    let (browser, flow) = (Browser::new(&server).await, Flow::new(&server));
    let run = flow.start().await;
    let (signal, terminate) =
        (format!("{}/signal", address(&flow, &run)), format!("{}/terminate", address(&flow, &run)));

    // Rejected: no token, a wrong token, another origin, another host.
    for fields in ["name=go", "name=go&token=", "name=go&token=00"] {
        assert_eq!(browser.post(&signal, fields).await.status, 403, "{fields}");
    }
    let fields = format!("name=go&token={}", browser.token);
    let host = format!("host: {}\r\n", browser.address);
    let strange = browser.ask("POST", &signal, &format!("{host}origin: http://evil.example\r\n"), &fields).await;
    assert_eq!(strange.status, 403);
    let strange = browser.ask("GET", "/namespaces", "host: evil.example\r\n", "").await;
    assert_eq!(strange.status, 421);
    assert_eq!(flow.kinds().await.len(), 2, "nothing was changed");

    let refused = browser.post(&signal, &format!("{fields}&input=hello")).await;
    assert!(refused.status == 200 && refused.body.contains("The input is not JSON"), "{}", refused.body);
    let sent = browser.post(&signal, &format!("{fields}&input=%7B%22a%22%3A+1%7D")).await;
    assert_eq!(sent.status, 303, "{}", sent.body);
    assert!(flow.kinds().await.contains(&EventType::WorkflowExecutionSignaled));
    let ended = browser.post(&terminate, &format!("reason=enough&token={}", browser.token)).await;
    assert_eq!(ended.status, 303, "{}", ended.body);
    browser.page(&address(&flow, &run), &["Terminated after", ": enough."]).await;
    server.stop().await;
}

#[tokio::test]
async fn a_history_file_is_shown_and_not_kept() {
    let server = Server::with(&[]).await;
    let (browser, flow) = (Browser::new(&server).await, Flow::new(&server));
    let run = flow.begin(vec![timer("t", Duration::from_secs(3600))]).await;
    let json = browser.get(&format!("{}/history.json", address(&flow, &run))).await.body;
    let headers = |token: &str| format!("host: {}\r\nperdure-form: {token}\r\n", browser.address);
    let shown = browser.ask("POST", "/open", &headers(&browser.token), &json).await;
    assert!(shown.status == 200 && shown.body.contains("timer of 1 h"), "{}", shown.body);
    let event = browser.ask("POST", "/open?event=5", &headers(&browser.token), &json).await;
    assert!(event.body.contains("State after this event") && !event.body.contains("Reset to here"), "{}", event.body);
    let beyond = browser.ask("POST", &format!("/open?from={}", usize::MAX), &headers(&browser.token), &json).await;
    assert!(beyond.body.contains("The file has no more than"), "{}", beyond.body);
    let none = browser.ask("POST", "/open", &headers(&browser.token), "hello").await;
    assert!(none.body.contains("Not an event history"), "{}", none.body);
    assert_eq!(browser.ask("POST", "/open", &headers("00"), &json).await.status, 403);

    // Rejected by `Content-Length`, before the body is sent.
    let mut io = TcpStream::connect(browser.address).await.unwrap();
    let cookie = format!("cookie: perdure-form-{}={}\r\n", browser.address.port(), browser.token);
    let head = format!("POST /open HTTP/1.0\r\n{}{cookie}content-length: 68000000\r\n\r\n", headers(&browser.token));
    io.write_all(head.as_bytes()).await.unwrap();
    let mut answer = String::new();
    io.read_to_string(&mut answer).await.unwrap();
    assert!(answer.contains("at most 64 MiB"), "{answer}");
    server.stop().await;
}

#[tokio::test]
async fn pages_may_call_the_codec_server_that_was_named() {
    let server = Server::with(&[]).await;
    let browser = Browser::new(&server).await;
    let fields = format!("endpoint=http%3A%2F%2Flocalhost%3A1%2Fv1%2F&token={}", browser.token);
    let kept = browser.post("/codec", &fields).await.head;
    let cookie = kept.lines().find(|line| line.starts_with("set-cookie: perdure-codec")).unwrap();
    assert!(cookie.contains("HttpOnly; SameSite=Strict"), "{cookie}");
    let cookie = cookie.trim_start_matches("set-cookie: ").split(';').next().unwrap();
    let host = format!("host: {}\r\ncookie: {cookie}\r\n", browser.address);
    let page = browser.ask("GET", "/namespaces", &host, "").await;
    assert!(page.head.contains("connect-src 'self' http://localhost:1\r\n"), "{}", page.head);
    assert!(page.body.contains("data-codec=\"http://localhost:1/v1\""), "{}", page.body);
    let refused = browser.post("/codec", &format!("endpoint=https%3A%2F%2Fa%3B+x&token={}", browser.token)).await;
    assert!(refused.body.contains("class=\"mistake\""), "{}", refused.body);
    server.stop().await;
}

#[tokio::test]
async fn a_schedule_is_paused_and_deleted() {
    let server = Server::with(&[]).await;
    let (browser, id) = (Browser::new(&server).await, unique("schedule"));
    let workflow = NewWorkflowExecutionInfo {
        workflow_id: unique("scheduled"),
        workflow_type: Some(WorkflowType { name: "report".to_owned() }),
        task_queue: normal("reports"),
        ..Default::default()
    };
    let interval = IntervalSpec { interval: seconds(3600), phase: None };
    let schedule = Schedule {
        spec: Some(ScheduleSpec { interval: vec![interval], ..Default::default() }),
        action: Some(ScheduleAction { action: Some(Action::StartWorkflow(workflow)) }),
        ..Default::default()
    };
    let request = ws::CreateScheduleRequest {
        namespace: NAMESPACE.to_owned(),
        schedule_id: id.clone(),
        schedule: Some(schedule),
        request_id: unique("request"),
        ..Default::default()
    };
    server.rpc().create_schedule(request).await.unwrap();
    let (list, own) = ("/namespaces/default/schedules", format!("/namespaces/default/schedules/{id}"));
    browser.page(list, &[&id, "report"]).await;
    browser.page(&own, &["every 1 h", "Starts report"]).await;
    let paused = browser.post(&own, &format!("action=pause&reason=holiday&token={}", browser.token)).await;
    assert_eq!(paused.status, 303, "{}", paused.body);
    browser.page(&own, &["while it is paused: holiday."]).await;
    let deleted = browser.post(&own, &format!("action=delete&token={}", browser.token)).await;
    assert_eq!(deleted.status, 303, "{}", deleted.body);
    browser.page(list, &["No schedules"]).await;
    server.stop().await;
}

#[tokio::test]
async fn actors_show_their_state_and_pending_effects_as_text() {
    let server = Server::with_puppets(Arc::new(MemoryStore::new())).await;
    let browser = Browser::new(&server).await;
    let list = "/namespaces/default/actors";
    browser.page(list, &["No actors here.", "perdure actor send puppet"]).await;
    let puppet = PuppetClient::new(&server, "<i>/1");
    puppet.send(Order::Note("<script>".to_owned())).await;
    puppet.send(Order::Send { to: "<b>".to_owned(), order: Box::new(Order::Read), millis: 3_600_000 }).await;
    let own = format!("{list}/puppet/%3Ci%3E%2F1");
    browser.page(list, &["&lt;i&gt;/1", &own]).await;
    browser.page(&own, &["&lt;script&gt;", "Next wake-up", "1 pending effect", "puppet/&lt;b&gt;", "delayed"]).await;
    assert_eq!(browser.get(&format!("{list}/puppet/none")).await.status, 404);
    server.stop().await;
}
