//! How opening handles existing indexes and unusable servers.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use perdure_kernel::{
    ExecutionKey, NamespaceId, Timestamp, VisibilityRecord, clock::ManualClock, search_attributes::keyword,
};
use perdure_persistence::{
    MaintenanceStore, StoreErrorKind, VisibilityChange, VisibilityStore, VisibilityWriter, visibility::Ordered,
};
use perdure_persistence_elastic::{Address, ElasticOpenError, ElasticOptions, ElasticStore};
use perdure_proto::api::enums::{IndexedValueType, WorkflowExecutionStatus};
use perdure_visibility::{Names, Query};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket, TcpStream},
};

use crate::{clock, server::Server};

/// Sends a request that bypasses the store.
async fn ask(server: &Server, method: &str, path: &str, body: &Value) -> String {
    let mut connection = TcpStream::connect(&server.address).await.unwrap();
    let (host, body) = (&server.address, body.to_string());
    let head = "Content-Type: application/json\r\nConnection: close";
    let request =
        format!("{method} {path} HTTP/1.1\r\nHost: {host}\r\n{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    connection.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    connection.read_to_string(&mut answer).await.unwrap();
    answer
}

/// A server that answers every request with this, for as long as the test runs.
async fn answering(status: &'static str, body: Value) -> Address {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = Address::plain(listener.local_addr().unwrap().to_string());
    tokio::spawn(async move {
        while let Ok((mut connection, _)) = listener.accept().await {
            let body = body.to_string();
            let mut request = [0; 4096];
            let _ = connection.read(&mut request).await;
            let head = format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n", body.len());
            let _ = connection.write_all(format!("{head}{body}").as_bytes()).await;
        }
    });
    address
}

/// An address that refuses connections for as long as the socket is held.
fn deaf() -> (TcpSocket, Address) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = Address::plain(socket.local_addr().unwrap().to_string());
    (socket, address)
}

async fn refusal(options: ElasticOptions) -> ElasticOpenError {
    ElasticStore::open(options, clock()).await.unwrap_err()
}

#[tokio::test]
async fn an_index_is_made_once_and_opened_again() {
    let Some(server) = Server::find() else { return };
    let options = server.options();
    let nodes = (0..4).map(|_| tokio::spawn(ElasticStore::open(options.clone(), clock())));
    for node in nodes.collect::<Vec<_>>() {
        node.await.unwrap().unwrap();
    }
    let made = ask(server, "GET", &format!("/{}/_settings", options.index), &Value::Null).await;
    assert!(made.contains(r#""field":["CloseTime","StartTime","RunId"]"#), "{made}");
}

#[tokio::test]
async fn an_older_index_of_temporals_gets_what_it_lacks() {
    let Some(server) = Server::find() else { return };
    let options = server.options();
    let lacking = async || ElasticStore::lacking(options.clone(), clock()).await.unwrap();
    assert_eq!(lacking().await, None);
    let mappings = json!({"mappings": {"dynamic": "false", "properties": {"NamespaceId": {"type": "keyword"}}}});
    ask(server, "PUT", &format!("/{}", options.index), &mappings).await;
    let lacks = lacking().await.unwrap();
    assert!(["CloseTime", "index.gc_deletes"].iter().all(|name| lacks.iter().any(|lacks| lacks == name)), "{lacks:?}");
    ElasticStore::open(options.clone(), clock()).await.unwrap();
    assert_eq!(lacking().await, Some(Vec::new()));
    let now = ask(server, "GET", &format!("/{}", options.index), &Value::Null).await;
    assert!(
        now.contains(r#""TemporalPauseInfo":{"type":"keyword"}"#) && now.contains(r#""gc_deletes":"10m""#),
        "{now}"
    );
}

#[tokio::test]
async fn an_index_without_its_template_is_refused() {
    let Some(server) = Server::find() else { return };
    let options = server.options();
    let document = json!({"NamespaceId": "ns", "StartTime": "2024-01-02T03:04:05Z"});
    ask(server, "POST", &format!("/{}/_doc", options.index), &document).await;
    let error = refusal(options).await.to_string();
    assert!(
        error.contains("was created without Temporal's index template (its field ") && error.contains("delete"),
        "{error}"
    );
}

#[tokio::test]
async fn every_open_error_names_the_remedy() {
    let about = |number: &str| json!({"version": {"number": number}});
    for (status, body, expected) in [
        ("401 Unauthorized", json!({}), "correct username and password"),
        ("200 OK", json!({"hello": 1}), "is neither Elasticsearch nor OpenSearch; correct url"),
        ("200 OK", about("6.8.23"), "is Elasticsearch 6.8.23; Perdure needs 7.10 or OpenSearch"),
    ] {
        let error = refusal(ElasticOptions::new(vec![answering(status, body).await], "lists")).await;
        assert!(!error.may_pass() && error.to_string().contains(expected), "{error}");
    }
    let error =
        refusal(ElasticOptions::new(vec![answering("503 Service Unavailable", json!({})).await], "lists")).await;
    assert!(error.may_pass(), "{error}");
    let (_held, nobody) = deaf();
    let error = refusal(ElasticOptions::new(vec![nobody], "lists")).await;
    assert!(error.may_pass() && error.to_string().contains("start it, or correct url"), "{error}");
    let error = refusal(ElasticOptions::new(Vec::new(), "Lists/_all")).await;
    assert!(error.to_string().contains("is not a valid index name"), "{error}");
}

/// The visibility record of one run, shared by the tests below.
fn order() -> VisibilityRecord {
    VisibilityRecord {
        key: ExecutionKey::workflow(&NamespaceId::from("ns"), "order", "run"),
        type_name: "Order".to_owned(),
        status: WorkflowExecutionStatus::Running,
        start_time: Timestamp::from_nanos(1),
        execution_time: Timestamp::from_nanos(1),
        task_queue: "orders".to_owned(),
        closed: None,
        parent: None,
        root: None,
        memo: Arc::default(),
        search_attributes: Arc::default(),
    }
}

#[tokio::test]
async fn a_recreated_index_gets_its_attribute_fields_again() {
    let Some(server) = Server::find() else { return };
    let (options, time) = (server.options(), Arc::new(ManualClock::new(Timestamp::from_nanos(1))));
    let node = ElasticStore::open(options.clone(), Arc::clone(&time) as _).await.unwrap();
    let mut record = order();
    Arc::make_mut(&mut record.search_attributes).indexed_fields.insert("Colour".to_owned(), keyword("red"));
    let put = |version| vec![VisibilityChange::Put { record: Box::new(record.clone()), version }];
    node.write_visibility(put(7)).await.unwrap();
    assert_eq!(node.visibility_versions(&[record.key.clone()]).await.unwrap(), [Some(7)]);

    ask(server, "DELETE", &format!("/{}", options.index), &Value::Null).await;
    ElasticStore::open(options.clone(), clock()).await.unwrap();
    assert_eq!(node.visibility_versions(&[record.key.clone()]).await.unwrap(), [None]);
    time.advance(std::time::Duration::from_secs(1));
    node.write_visibility(put(1)).await.unwrap();
    assert!(ask(server, "GET", &format!("/{}/_mapping", options.index), &Value::Null).await.contains("Colour"));
}

/// An unreachable server is skipped, and a missing index is a transient error.
#[tokio::test]
async fn calls_go_to_servers_that_answer() {
    let Some(server) = Server::find() else { return };
    let mut options = server.options();
    let (_held, nobody) = deaf();
    options.addresses.insert(0, nobody);
    let store = ElasticStore::open(options.clone(), clock()).await.unwrap();
    let (namespace, query) = (NamespaceId::from("ns"), Query { filter: None, group_by: None });
    let record = order();
    let put = VisibilityChange::Put { record: Box::new(record.clone()), version: 1 };
    store.write_visibility(vec![put]).await.unwrap();
    let rows = [record];
    assert_eq!(store.list_visibility(&namespace, &query, None, 10).await.unwrap().records, rows);
    // Read the rows as consistency checks do.
    let other = ExecutionKey::workflow(&namespace, "order", "other");
    let loaded = store.load_visibility(&[other, rows[0].key.clone()]).await.unwrap();
    assert_eq!(loaded, [None, Some(rows[0].clone())]);
    assert_eq!(store.scan_visibility(None, 10).await.unwrap(), rows);
    assert_eq!(store.scan_visibility(Some(&rows[0].key), 10).await.unwrap(), []);
    ask(server, "DELETE", &format!("/{}", options.index), &Value::Null).await;
    let error = store.count_visibility(&namespace, &query).await.unwrap_err();
    assert_eq!(error.kind, StoreErrorKind::Unavailable, "{error}");
}

#[tokio::test]
async fn pages_follow_an_order_by_and_end_with_missing_values() {
    let Some(server) = Server::find() else { return };
    let store = ElasticStore::open(server.options(), clock()).await.unwrap();
    let namespace = NamespaceId::from("ns");
    let custom: BTreeMap<_, _> = [
        ("Colour", IndexedValueType::Keyword),
        ("Share", IndexedValueType::Double),
        ("Due", IndexedValueType::Datetime),
        ("Unused", IndexedValueType::Int),
    ]
    .map(|(name, kind)| (name.to_owned(), kind))
    .into();
    let rows = [("a", Some(2)), ("b", None), ("c", Some(1)), ("d", Some(2)), ("e", None), ("f", Some(3))];
    let puts = rows.map(|(run_id, value): (&str, Option<i32>)| {
        let mut record = VisibilityRecord { key: ExecutionKey::workflow(&namespace, "order", run_id), ..order() };
        let values = value.map(|n| {
            [
                ("Colour", "Keyword", format!("\"c{n}\"")),
                ("Share", "Double", format!("{n}.5")),
                ("Due", "Datetime", format!("\"202{n}-01-01T00:00:00.000000001Z\"")),
            ]
        });
        for (name, kind, json) in values.into_iter().flatten() {
            let mut payload = keyword("");
            payload.metadata.insert("type".to_owned(), kind.into());
            payload.data = json.into();
            Arc::make_mut(&mut record.search_attributes).indexed_fields.insert(name.to_owned(), payload);
        }
        VisibilityChange::Put { record: Box::new(record), version: 1 }
    });
    store.write_visibility(puts.into()).await.unwrap();
    let parse = |text: &str| Query::parse_ordered(text, &Names { custom: &custom, archetype: None }).unwrap();
    let listed = async |text: &str| {
        let ((query, order), mut token, mut runs) = (parse(text), Bytes::new(), String::new());
        loop {
            let page = store.list_visibility_ordered(&namespace, &query, &order, &token, 1).await.unwrap();
            let Ordered::Page(records, next) = page else { panic!("{text}: {page:?} after {token:?}") };
            runs.extend(records.iter().map(|record| &*record.key.run_id));
            token = next;
            if token.is_empty() {
                return runs;
            }
        }
    };
    for name in ["Colour", "Share", "Due"] {
        assert_eq!(listed(&format!("ORDER BY {name}")).await, "cdafeb", "{name}");
        assert_eq!(listed(&format!("ORDER BY {name} DESC, RunId")).await, "fadcbe", "{name}");
    }
    assert_eq!(listed("Share > 2 ORDER BY Unused, CloseTime DESC, ExecutionStatus").await, "fda");
    let (query, order) = parse("ORDER BY Share");
    for token in ["{", "[1]", "[{}, \"a\"]"] {
        let page = store.list_visibility_ordered(&namespace, &query, &order, token.as_bytes(), 1).await;
        assert_eq!(page.unwrap(), Ordered::InvalidToken);
    }
}

#[tokio::test]
async fn a_forgotten_document_takes_a_lower_version_after_the_time_that_the_store_names() {
    let Some(server) = Server::find() else { return };
    let options = server.options();
    let store = ElasticStore::open(options.clone(), clock()).await.unwrap();
    ask(server, "PUT", &format!("/{}/_settings", options.index), &json!({"index.gc_deletes": "10ms"})).await;
    let (put, runs) = (|version| vec![VisibilityChange::Put { record: Box::new(order()), version }], [order().key]);
    store.write_visibility(put(1000)).await.unwrap();
    let wait = store.forget_visibility(&runs).await.unwrap();
    assert_eq!(wait, std::time::Duration::from_millis(1010));
    // The test is that this wait is long enough.
    tokio::time::sleep(wait).await;
    store.rewrite_visibility(put(3)).await.unwrap();
    assert_eq!(store.visibility_versions(&runs).await.unwrap(), [Some(3)]);
}
