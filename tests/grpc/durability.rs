//! Durability across restarts, and deletion after retention.

use std::{path::Path, sync::Arc, time::Duration};

use perdure_persistence::memory::MemoryStore;
use perdure_persistence_sql::{SqliteOptions, SqliteStore};
use perdure_proto::api::{
    enums::{EventType, WorkflowExecutionStatus},
    history::history_event::Attributes,
    workflowservice as ws,
};
use tonic::Code;

use crate::kit::*;

async fn over_file(path: &Path) -> Server {
    let store = SqliteStore::open(SqliteOptions::file(path)).await.unwrap();
    Server::over(Arc::new(store), &[]).await
}

/// The same workflow, seen through another server.
fn through(server: &Server, flow: &Flow) -> Flow {
    Flow { rpc: server.rpc(), ..flow.clone() }
}

#[tokio::test]
async fn a_server_that_has_stopped_lets_go_of_its_store() {
    let store = Arc::new(MemoryStore::new());
    let server = Server::over(Arc::clone(&store) as _, &[]).await;
    Flow::new(&server).begin(vec![timer("nap", Duration::from_secs(3600))]).await;
    server.stop().await;
    assert_eq!(Arc::strong_count(&store), 1);
}

#[tokio::test]
async fn an_open_workflow_goes_on_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("perdure.db");
    let server = over_file(&file).await;
    let namespace = unique("namespace");
    crate::namespaces::register(&server, &namespace).await;
    let (flow, waiting) = (Flow::new(&server), Flow::new(&server));
    let nap = Duration::from_secs(1);
    flow.begin(vec![schedule(activity("a", &flow.queue, 1)), timer("nap", nap)]).await;
    let taken = flow.activity().await;
    waiting.start().await;
    let before = flow.events().await;
    server.stop().await;

    let server = over_file(&file).await;
    let flow = through(&server, &flow);
    let describe = ws::DescribeNamespaceRequest { namespace, ..Default::default() };
    server.rpc().describe_namespace(describe).await.unwrap();
    let events = flow.events().await;
    assert_eq!(events[..before.len()], before);
    // An unstarted workflow task goes to the next worker, and tokens stay valid.
    assert_eq!(through(&server, &waiting).task().await.attempt, 1);
    let outcome = ws::RespondActivityTaskCompletedRequest {
        namespace: NAMESPACE.to_owned(),
        task_token: taken.task_token,
        ..Default::default()
    };
    server.rpc().respond_activity_task_completed(outcome).await.unwrap();
    let mut seen = Vec::new();
    while !seen.contains(&EventType::TimerFired) || !seen.contains(&EventType::ActivityTaskCompleted) {
        let task = flow.task().await;
        seen = kinds(&task.history.as_ref().unwrap().events);
        flow.complete(&task, Vec::new()).await.unwrap();
    }
    let events = flow.events().await;
    assert_eq!(ids(&events), (1..=events.len() as i64).collect::<Vec<_>>());
    server.stop().await;
}

/// The first release's database has the workflows `plain` and `retried` (with a retry policy), each with its first
/// workflow task in the backlog of `orders`. Both must load and continue.
#[tokio::test]
async fn a_database_of_the_first_release_opens_whole() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("perdure.db");
    std::fs::write(&file, include_bytes!("stored/schema5.sqlite")).unwrap();
    let store = Arc::new(SqliteStore::open(SqliteOptions::file(&file)).await.unwrap());
    // As in the development server that wrote the file.
    let partitions = ["matching.numTaskqueueReadPartitions", "matching.numTaskqueueWritePartitions"];
    let server = Server::over(store, &partitions.map(|key| (key, "1"))).await;
    // Their shards resend the tasks, and the queue deduplicates them.
    let counted = async {
        let request = ws::DescribeTaskQueueRequest {
            namespace: NAMESPACE.to_owned(),
            task_queue: normal("orders"),
            report_stats: true,
            ..Default::default()
        };
        while server
            .rpc()
            .describe_task_queue(request.clone())
            .await
            .unwrap()
            .into_inner()
            .stats
            .unwrap()
            .approximate_backlog_count
            != 2
        {}
    };
    tokio::time::timeout(PATIENCE, counted).await.expect("two tasks wait");
    let flow = |id: &str| Flow { rpc: server.rpc(), id: id.to_owned(), queue: "orders".to_owned() };
    let input = async |flow: &Flow| {
        let events = flow.events().await;
        let Some(Attributes::WorkflowExecutionStartedEventAttributes(start)) = &events[0].attributes else {
            panic!("{events:?}")
        };
        String::from_utf8(start.input.as_ref().unwrap().payloads[0].data.to_vec()).unwrap()
    };
    let (plain, retried) = (flow("plain"), flow("retried"));
    assert_eq!(input(&plain).await, "\"what the order is about\"");
    assert!(plain.describe().await.workflow_execution_info.unwrap().memo.unwrap().fields.contains_key("note"));
    for _ in 0..2 {
        let task = plain.task().await;
        let command = if task.workflow_execution.as_ref().unwrap().workflow_id == plain.id {
            complete("done")
        } else {
            fail("once more")
        };
        plain.complete(&task, vec![command]).await.unwrap();
    }
    assert_eq!(plain.status("").await, WorkflowExecutionStatus::Completed);
    // The next run starts with the input that the first one stored.
    assert_eq!(input(&retried).await, "\"what is tried again\"");
    assert_eq!(retried.task().await.attempt, 1);
    assert_eq!(retried.status("").await, WorkflowExecutionStatus::Running);
    server.stop().await;
}

#[tokio::test]
async fn a_stopping_server_lets_its_polls_go() {
    let server = Server::with(&[]).await;
    let flow = Flow::new(&server);
    flow.begin(Vec::new()).await;
    let (mut rpc, poll) = (server.rpc(), within(PATIENCE, flow.poll_request()));
    let task = tokio::spawn(async move { rpc.poll_workflow_task_queue(poll).await });
    let request = ws::GetWorkflowExecutionHistoryRequest { wait_new_event: true, ..flow.history_request() };
    let (_, next_page_token) = flow.page(request.clone()).await.unwrap();
    let watch = ws::GetWorkflowExecutionHistoryRequest { next_page_token, ..request };
    let mut rpc = server.rpc();
    let news = tokio::spawn(async move { rpc.get_workflow_execution_history(watch).await });
    // The response arrives after both requests have been received.
    flow.describe().await;
    server.stop().await;
    assert!(task.await.unwrap().unwrap().into_inner().task_token.is_empty());
    let news = news.await.unwrap().unwrap().into_inner();
    assert!(news.history.unwrap().events.is_empty() && !news.next_page_token.is_empty());
}

#[tokio::test]
async fn a_closed_workflow_is_deleted_after_its_retention() {
    let config = [("system.namespaceMinRetentionLocal", "\"0s\""), ("history.retentionTimerJitterDuration", "\"0s\"")];
    let server = Server::with(&config).await;
    let request = ws::RegisterNamespaceRequest {
        namespace: "brief".to_owned(),
        workflow_execution_retention_period: span(Duration::from_millis(100)),
        ..Default::default()
    };
    server.rpc().register_namespace(request).await.unwrap();
    let flow = Flow::new(&server);
    let start = ws::StartWorkflowExecutionRequest { namespace: "brief".to_owned(), ..flow.start_request() };
    let run_id = server.rpc().start_workflow_execution(start).await.unwrap().into_inner().run_id;
    let terminate = ws::TerminateWorkflowExecutionRequest { namespace: "brief".to_owned(), ..flow.terminate_request() };
    server.rpc().terminate_workflow_execution(terminate).await.unwrap();

    for run_id in ["", &run_id] {
        let describe = ws::DescribeWorkflowExecutionRequest {
            namespace: "brief".to_owned(),
            execution: execution(&flow.id, run_id),
        };
        let status = loop {
            if let Err(status) = server.rpc().describe_workflow_execution(describe.clone()).await {
                break status;
            }
        };
        assert_eq!(status.code(), Code::NotFound);
    }
    let history = ws::GetWorkflowExecutionHistoryRequest { namespace: "brief".to_owned(), ..flow.history_request() };
    let text = format!("workflow not found for ID: {}", flow.id);
    refused(flow.page(history).await, Code::NotFound, "NotFoundFailure", &text);
    server.stop().await;
}
