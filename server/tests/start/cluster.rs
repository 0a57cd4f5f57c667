//! A cluster of several processes on one PostgreSQL. Clients never retry, so they would see any failed call.

mod diagnostics;

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use perdure_proto::{
    Duration,
    api::{
        enums::WorkflowExecutionStatus::{Completed, Running as Open},
        namespace::UpdateNamespaceInfo,
        taskqueue::TaskQueue,
        workflowservice as ws,
    },
    temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient,
};
use tempfile::TempDir;
use tonic::transport::Channel;

use crate::{
    Server, command, complete_workflow, configuration, free_port, on_postgresql, postgres, run_workflow, serves,
    start_workflow, status, status_of,
};

type Client = WorkflowServiceClient<Channel>;

/// Workflows per phase: enough to be spread over all nodes.
const WORKFLOWS: usize = 12;

fn node(port: &str, database: &str) -> (Server, TempDir) {
    node_with(port, database, &[])
}

fn node_with(port: &str, database: &str, flags: &[&str]) -> (Server, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), &on_postgresql(folder.path(), port, database));
    (Server::start_with(folder.path(), flags), folder)
}

fn write(folder: &Path, text: &str) {
    fs::write(folder.join("dynamic.yaml"), "").unwrap();
    fs::write(folder.join("cluster.yaml"), text).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn work_fails_over_when_a_node_stops_or_is_killed() {
    let (port, _users) = postgres();
    let database = format!("perdure_cluster_{}", std::process::id());
    let mut nodes = Vec::new();
    for _ in 0..3 {
        nodes.push(node(&port, &database));
    }
    let mut clients = Vec::new();
    for (server, _) in &nodes {
        clients.push(server.client().await);
    }

    namespace_changes_reach_all_nodes(&mut clients).await;
    all_name_the_same_owners(&mut clients).await;
    for number in 0..WORKFLOWS {
        let id = format!("spread-{number}");
        start_workflow(&mut clients[number % 3], &id).await;
        complete_workflow(&mut clients[(number + 1) % 3]).await;
        assert_eq!(status_of(&mut clients[(number + 2) % 3], &id).await, Completed, "{id}");
    }

    // Stop the first node, then kill the second. The remaining nodes finish the workflows that each started.
    for act in ["stopped", "killed"] {
        let ids: Vec<String> = (0..WORKFLOWS).map(|number| format!("{act}-{number}")).collect();
        for id in &ids {
            start_workflow(&mut clients[0], id).await;
        }
        let (server, _folder) = nodes.remove(0);
        clients.remove(0);
        match act {
            "stopped" => server.stop(),
            _ => drop(server),
        }
        let last = clients.len() - 1;
        for id in &ids {
            assert_eq!(status_of(&mut clients[last], id).await, Open, "{id}");
        }
        for _ in &ids {
            complete_workflow(&mut clients[0]).await;
        }
        for id in &ids {
            assert_eq!(status_of(&mut clients[last], id).await, Completed, "{id}");
        }
    }
    nodes.into_iter().for_each(|(server, _)| server.stop());
}

/// All nodes report the same owners for a task queue's partitions, which are spread over the nodes.
async fn all_name_the_same_owners(clients: &mut [Client]) {
    let mut told = Vec::new();
    for client in clients {
        let task_queue = Some(TaskQueue { name: "spread".to_owned(), ..Default::default() });
        let request = ws::ListTaskQueuePartitionsRequest { namespace: "default".to_owned(), task_queue };
        told.push(
            client.list_task_queue_partitions(request).await.unwrap().into_inner().workflow_task_queue_partitions,
        );
    }
    assert!(told.iter().all(|partitions| *partitions == told[0]), "{told:?}");
    let owners: BTreeSet<_> = told[0].iter().map(|partition| &partition.owner_host_name).collect();
    assert_eq!(owners.len(), 3, "{told:?}");
}

/// A namespace change reaches every node's cache at once, without a database read.
async fn namespace_changes_reach_all_nodes(clients: &mut [Client]) {
    for teller in 0..clients.len() {
        let name = format!("told-{teller}");
        let register = ws::RegisterNamespaceRequest {
            namespace: name.clone(),
            workflow_execution_retention_period: Some(Duration { seconds: 86_400, nanos: 0 }),
            ..Default::default()
        };
        clients[teller].register_namespace(register).await.unwrap();
        let update = ws::UpdateNamespaceRequest {
            namespace: name.clone(),
            update_info: Some(UpdateNamespaceInfo { description: "changed".to_owned(), ..Default::default() }),
            ..Default::default()
        };
        clients[teller].update_namespace(update).await.unwrap();
        for client in &mut *clients {
            let describe =
                ws::DescribeNamespaceRequest { namespace: name.clone(), weak_consistency: true, ..Default::default() };
            let info = client.describe_namespace(describe).await.unwrap().into_inner().namespace_info.unwrap();
            assert_eq!(info.description, "changed", "{name}");
        }
    }
}

/// The layout of Temporal's Helm chart: no process runs all services.
#[tokio::test(flavor = "multi_thread")]
async fn each_process_runs_its_configured_services() {
    let (port, _users) = postgres();
    let database = format!("perdure_services_{}", std::process::id());
    let parts = ["history", "matching,worker", "frontend"];
    let nodes = parts.map(|services| node_with(&port, &database, &["--service", services]));
    let [(history, folder), _, (frontend, _)] = &nodes;
    let mut client = frontend.client().await;
    run_workflow(&mut client).await;
    assert_eq!(status(&mut client).await, Completed);

    // Each node is listed with its services, and each open port answers health checks for its service.
    let describe = ["describe", "cluster", "-o", "json", "--address", &frontend.address];
    let output = Command::new(env!("CARGO_BIN_EXE_perdure")).args(describe).output().unwrap();
    let cluster: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let mut shown: Vec<_> = cluster["nodes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|node| (node["services"].as_str().unwrap(), node["shards"].as_u64(), node["address"].as_str()))
        .collect();
    shown.sort_unstable();
    let expected = [
        ("frontend", Some(0), Some(&*frontend.address)),
        ("history", Some(4), None),
        ("matching,worker", Some(0), None),
    ];
    assert_eq!(shown, expected);
    let all_told = cluster["nodes"].as_array().unwrap().iter().all(|node| node["version"] == perdure_server::VERSION);
    assert!(all_told, "{cluster}");
    assert_eq!(cluster["problems"].as_array().map(Vec::len), Some(0), "{cluster}");
    let text = fs::read_to_string(folder.path().join("cluster.yaml")).unwrap();
    let port = text.split_once("history: {rpc: {grpcPort: ").unwrap().1.split_once(',').unwrap().0.parse().unwrap();
    serves(port, "temporal.api.workflowservice.v1.HistoryService").await;
    assert!(history.log.iter().any(|line| line.contains("\"services\":\"history\"")));
    nodes.into_iter().rev().for_each(|(server, _)| server.stop());
}

/// No other process could run the remaining services on a SQLite file.
#[test]
fn a_part_of_the_services_needs_a_database_that_can_be_shared() {
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), &configuration(folder.path(), free_port()));
    let output = command(folder.path()).args(["--service", "history", "--service", "worker"]).output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    assert!(stderr.contains("--service leaves out frontend, matching, and only a database of PostgreSQL"), "{stderr}");
}
