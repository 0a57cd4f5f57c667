//! Tests the HTTP API over real HTTP, against Temporal's recorded responses and with malformed requests.
//!
//! With `TEMPORAL_ADDRESS` set, `TEMPORAL_HTTP_ADDRESS` names that server's HTTP port. The server must be fresh.

pub(crate) mod client;

use std::fmt::Write;

use serde_json::Value;

use crate::kit::*;
use client::{Answer, ask, read, send};

/// Requests, each with Temporal's response.
const ANSWERS: &str = include_str!("answers.txt");

/// Matches any text.
const ANY: &str = "*";

/// Sends a request in the format of [`ANSWERS`]: method, path, headers in brackets, body.
async fn asked(address: &str, request: &str) -> Answer {
    let mut parts = request.splitn(3, ' ');
    let (method, path) = (parts.next().unwrap(), parts.next().unwrap());
    let (mut rest, mut headers) = (parts.next().unwrap_or_default(), String::new());
    while let Some((header, after)) = rest.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        if !header.contains(": ") {
            break;
        }
        write!(headers, "{header}\r\n").unwrap();
        rest = after.trim_start();
    }
    ask(address, &format!("{method} {path}"), &headers, rest).await
}

fn is_like(expected: &Value, got: &Value) -> bool {
    match (expected, got) {
        (Value::String(any), Value::String(_)) if any == ANY => true,
        (Value::Array(expected), Value::Array(got)) => {
            expected.len() == got.len() && expected.iter().zip(got).all(|(expected, got)| is_like(expected, got))
        }
        (Value::Object(expected), Value::Object(got)) => {
            let like = |(name, value)| got.get(name).is_some_and(|got| is_like(value, got));
            expected.len() == got.len() && expected.iter().all(like)
        }
        _ => expected == got,
    }
}

#[tokio::test]
async fn answers_as_temporal_does() {
    let server = Server::start().await;
    let address = server.http();
    let lines: Vec<&str> = ANSWERS.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    let mut others = String::new();
    for pair in lines.chunks(2) {
        let [request, expected] = pair else { panic!("{pair:?}") };
        let (status, body) = expected.split_once(' ').unwrap();
        let got = asked(&address, request).await;
        let json = serde_json::from_str(&got.body).unwrap_or(Value::Null);
        if got.status.to_string() != status || !is_like(&serde_json::from_str(body).unwrap(), &json) {
            writeln!(others, "{request}\n{expected}\n{} {}\n", got.status, got.body).unwrap();
        }
    }
    assert!(others.is_empty(), "request, Temporal's answer, this one:\n{others}");
    server.stop().await;
}

#[tokio::test]
async fn forms_of_json_are_asked_for() {
    let server = Server::start().await;
    let address = server.http();
    for (request, content_type, lines) in [
        ("GET /system-info", "application/json", 1),
        ("GET /system-info [Accept: text/html]", "application/json", 1),
        ("GET /system-info?pretty", "application/json+pretty", 16),
        ("GET /system-info [Accept: application/json+pretty]", "application/json+pretty", 16),
        ("GET /none [Content-Type: application/json+pretty]", "application/json+pretty", 4),
        ("GET /none?pretty&noPayloadShorthand", "application/json+pretty+no-payload-shorthand", 4),
        ("GET /none?noPayloadShorthand", "application/json+no-payload-shorthand", 1),
    ] {
        let answer = asked(&address, request).await;
        // Temporal reports the content type of plain JSON as "*".
        if !server.is_elsewhere() || content_type != "application/json" {
            assert!(answer.head.contains(&format!("content-type: {content_type}\r\n")), "{request}: {}", answer.head);
        }
        assert_eq!(answer.body.lines().count() > 1, lines > 1, "{request}: {}", answer.body);
    }
    server.stop().await;
}

#[tokio::test]
async fn strange_requests_are_refused_in_words() {
    let server = Server::with(&[]).await;
    let address = server.http();
    let start = "POST /namespaces/default/workflows/w";
    let large = format!("{{\"identity\":\"{}\"}}", "x".repeat(5 << 20));
    let deep = format!("{{\"memo\":{}", "{\"fields\":".repeat(10_000));
    for (line, headers, body, status, words) in [
        ("GET /namespaces/%zz/workflows", "", "", 404, "Not Found"),
        ("GET /namespaces/%ff/workflows", "", "", 404, "Not Found"),
        ("GET /namespaces/default/workflows?query=%zz", "", "", 400, "invalid escape"),
        ("GET /namespaces/default/workflows?pageSize=99999999999999999999", "", "", 400, "page_size"),
        (start, "", &large, 400, "request body too large"),
        (start, "", &deep, 400, "line 1 column"),
        (start, "", "{\"identity\":\"\\ud800\"}", 400, "hex escape"),
        (start, "grpc-timeout: 99999999999999999999H\r\n", "", 400, "invalid grpc-timeout"),
        (start, "content-type: application/x-www-form-urlencoded\r\n", "a=b", 400, "expected"),
        (start, "sec-fetch-site: cross-site\r\n", "{}", 403, "cross-site browser requests"),
    ] {
        let answer = ask(&address, line, headers, body).await;
        let body = &body[..body.len().min(80)];
        assert_eq!(answer.status, status, "{line} {headers} {body}: {answer:?}");
        assert!(answer.body.contains(words), "{line} {headers} {body}: {answer:?}");
    }
    for (bytes, status) in [
        ("nonsense\r\n\r\n", 400),
        ("GET  HTTP/1.1\r\n\r\n", 400),
        ("GET / HTTP/1.1\r\nbad header\r\n\r\n", 400),
        (&format!("GET / HTTP/1.1\r\n{}\r\n", "a: b\r\n".repeat(1000)), 431),
        (&format!("GET /{} HTTP/1.1\r\n\r\n", "a".repeat(100_000)), 414),
        ("POST /namespaces/default/workflows/w HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\nzz\r\n", 400),
    ] {
        let answer = read(send(&address, bytes.as_bytes()).await).await;
        assert_eq!(answer.status, status, "{}: {answer:?}", &bytes[..bytes.len().min(80)]);
    }
    server.stop().await;
}

#[tokio::test]
async fn is_called_by_the_names_that_are_allowed() {
    let server = Server::with(&[]).await;
    let address = server.http();
    let status = async |host: &str| {
        let request = format!("GET /system-info HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n");
        read(send(&address, request.as_bytes()).await).await.status
    };
    assert_eq!(status("any.example").await, 200);
    server.configure(&[("frontend.httpAllowedHosts", r#"["api.example", "*.internal:7243"]"#)]);
    for (host, expected) in
        [("api.example", 200), ("a.internal:7243", 200), ("api.example.org", 403), ("internal:7243", 403), ("", 403)]
    {
        assert_eq!(status(host).await, expected, "{host}");
    }
    server.configure(&[("frontend.httpAllowedHosts", "[]")]);
    assert_eq!(status("api.example").await, 403);
    server.stop().await;
}

#[tokio::test]
async fn leaves_with_its_node() {
    let server = Server::with(&[]).await;
    let address = server.http();
    let started = "{\"workflowType\":{\"name\":\"T\"},\"taskQueue\":{\"name\":\"q\"}}";
    assert_eq!(ask(&address, "POST /namespaces/default/workflows/w", "", started).await.status, 200);
    // Three clients: a silent one, an idle keep-alive one, and one long-polling for the next event.
    let silent = send(&address, b"").await;
    let kept = send(&address, b"GET /system-info HTTP/1.1\r\nhost: a\r\n\r\n").await;
    let waits = "/namespaces/default/workflows/w/history?waitNewEvent=true&historyEventFilterType=2";
    let waiting = send(&address, format!("GET {waits} HTTP/1.1\r\nhost: a\r\n\r\n").as_bytes()).await;
    kept.readable().await.unwrap();
    let stopping = tokio::spawn(server.stop());
    assert_eq!(read(waiting).await.status, 200);
    assert_eq!(read(kept).await.status, 200);
    assert_eq!(read(silent).await.status, 0);
    stopping.await.unwrap();
    assert!(tokio::net::TcpStream::connect(&address).await.is_err());
}

#[tokio::test]
async fn the_api_describes_itself() {
    let server = Server::start().await;
    for (path, schemas) in [("/swagger.json", "/definitions"), ("/openapi.yaml", "/components/schemas")] {
        let answer = ask(&server.http(), &format!("GET {path}"), "", "").await;
        assert!(answer.status == 200 && answer.head.contains("application/vnd.oai.openapi"), "{}", answer.head);
        let document: Value = serde_json::from_str(&answer.body).unwrap();
        for reference in answer.body.split("\"$ref\": \"#").skip(1) {
            assert!(document.pointer(reference.split('"').next().unwrap()).is_some());
        }
        let describe = &document["paths"]["/api/v1/namespaces/{namespace}/workflows/{execution.workflow_id}"]["get"];
        let names: Vec<_> =
            describe["parameters"].as_array().unwrap().iter().map(|parameter| &parameter["name"]).collect();
        assert_eq!(names, ["namespace", "execution.workflow_id", "execution.runId"]);
        let start =
            &document.pointer(schemas).unwrap()["temporal.api.workflowservice.v1.StartWorkflowExecutionRequest"];
        assert_eq!(start["properties"]["workflowRunTimeout"]["type"], "string");
    }
    server.stop().await;
}
