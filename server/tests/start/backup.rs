//! An online backup, and a server that starts from it.

use std::{fs, path::Path, process::Output};

use perdure_proto::{
    api::{
        common::WorkflowExecution,
        enums::WorkflowExecutionStatus::{Completed, Running as Open},
        workflowservice::DescribeWorkflowExecutionRequest,
    },
    temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use tonic::{Code, transport::Channel};

use crate::{
    Server, command_of, complete_workflow, configuration, free_port, on_postgresql, start_workflow, status_of,
};

/// Backs up the database of the configuration in `folder`.
fn backup(folder: &Path, copy: &Path) -> Output {
    command_of(folder, &["db", "backup", copy.to_str().unwrap()]).output().unwrap()
}

async fn is_known(client: &mut WorkflowServiceClient<Channel>, id: &str) -> bool {
    let execution = Some(WorkflowExecution { workflow_id: id.to_owned(), run_id: String::new() });
    let request = DescribeWorkflowExecutionRequest { namespace: "default".to_owned(), execution };
    match client.describe_workflow_execution(request).await {
        Ok(_) => true,
        Err(status) => {
            assert_eq!(status.code(), Code::NotFound, "{status}");
            false
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_goes_on_from_the_moment_of_its_backup() {
    let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    for folder in [first.path(), second.path()] {
        fs::write(folder.join("cluster.yaml"), configuration(folder, free_port())).unwrap();
        fs::write(folder.join("dynamic.yaml"), "").unwrap();
    }
    let copy = second.path().join("main.db");

    let server = Server::start(first.path());
    let mut client = server.client().await;
    start_workflow(&mut client, "before").await;
    let made = backup(first.path(), &copy);
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    start_workflow(&mut client, "after").await;
    complete_workflow(&mut client).await;
    complete_workflow(&mut client).await;
    let again = backup(first.path(), &copy);
    assert_eq!(again.status.code(), Some(4));
    assert!(String::from_utf8(again.stderr).unwrap().contains("it already exists"));
    server.stop();
    assert_eq!(fs::read_dir(second.path()).unwrap().count(), 3, "nothing but the backup was written");

    let server = Server::start(second.path());
    let mut client = server.client().await;
    assert_eq!(status_of(&mut client, "before").await, Open);
    assert!(!is_known(&mut client, "after").await);
    complete_workflow(&mut client).await;
    assert_eq!(status_of(&mut client, "before").await, Completed);
    server.stop();
}

#[test]
fn a_postgresql_backup_points_to_pg_dump() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("cluster.yaml"), on_postgresql(folder.path(), "5432", "orders")).unwrap();
    let refused = backup(folder.path(), &folder.path().join("copy"));
    assert_eq!(refused.status.code(), Some(2));
    let said = String::from_utf8(refused.stderr).unwrap();
    assert!(said.contains("orders at 127.0.0.1:5432") && said.contains("pg_dump"), "{said}");
}
