//! Archived workflows stay readable after their retention.

use std::{fs, time::Duration};

use perdure_proto::{
    Duration as Span,
    api::{common::WorkflowExecution, namespace::NamespaceConfig, workflowservice as ws},
};

use super::{Server, configuration, free_port, run_workflow};

#[tokio::test(flavor = "multi_thread")]
async fn a_workflow_is_read_after_its_retention() {
    let folder = tempfile::tempdir().unwrap();
    let provider = "enableRead: true, provider: {filestore: {fileMode: \"0640\", dirMode: \"0750\"}}";
    let archive = format!("URI: \"file://{}/archive\"", folder.path().display());
    let text = format!(
        "{}archival:\n  history: {{state: enabled, {provider}}}\n  visibility: {{state: enabled, {provider}}}\n\
         namespaceDefaults:\n  archival: {{history: {{state: enabled, {archive}}}, visibility: {{state: enabled, {archive}}}}}\n",
        configuration(folder.path(), free_port())
    );
    fs::write(folder.path().join("cluster.yaml"), text).unwrap();
    let at_once = "system.namespaceMinRetentionLocal: [{value: 1s}]\nhistory.retentionTimerJitterDuration: [{value: 0s}]\n\
                   history.archivalProcessorArchiveDelay: [{value: 0s}]\n";
    fs::write(folder.path().join("dynamic.yaml"), at_once).unwrap();
    let server = Server::start(folder.path());
    let mut client = server.client().await;
    let config = NamespaceConfig {
        workflow_execution_retention_ttl: Some(Span { seconds: 1, nanos: 0 }),
        ..NamespaceConfig::default()
    };
    let update = ws::UpdateNamespaceRequest { namespace: "default".into(), config: Some(config), ..Default::default() };
    client.update_namespace(update).await.unwrap();

    run_workflow(&mut client).await;
    let list = ws::ListArchivedWorkflowExecutionsRequest {
        namespace: "default".into(),
        query: "WorkflowId = 'order-1'".into(),
        ..Default::default()
    };
    let shown = loop {
        let mut page = client.list_archived_workflow_executions(list.clone()).await.unwrap().into_inner();
        match page.executions.pop() {
            Some(shown) => break shown,
            None => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    };
    let run_id = shown.execution.unwrap().run_id;
    let (mut events, mut next) = (Vec::new(), Default::default());
    loop {
        let request = ws::GetWorkflowExecutionHistoryRequest {
            namespace: "default".into(),
            execution: Some(WorkflowExecution { workflow_id: "order-1".into(), run_id: run_id.clone() }),
            maximum_page_size: 2,
            next_page_token: next,
            ..Default::default()
        };
        let page = client.get_workflow_execution_history(request).await.unwrap().into_inner();
        next = page.next_page_token;
        if page.archived {
            events.extend(page.history.unwrap().events);
            if next.is_empty() {
                break;
            }
        } else {
            // Its retention is not over yet.
            next.clear();
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
    assert_eq!(
        events.iter().map(|event| event.event_id).collect::<Vec<_>>(),
        (1..=shown.history_length).collect::<Vec<_>>()
    );
    server.stop();
}
