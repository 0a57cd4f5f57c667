//! Several processes on one PostgreSQL: a cluster, of which clients notice nothing. They call without trying again.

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

/// Workflows of each act: enough to be spread over all nodes.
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
async fn what_a_node_leaves_behind_goes_on_elsewhere() {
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

    what_one_is_told_of_a_namespace_all_know(&mut clients).await;
    all_name_the_same_owners(&mut clients).await;
    for number in 0..WORKFLOWS {
        let id = format!("spread-{number}");
        start_workflow(&mut clients[number % 3], &id).await;
        complete_workflow(&mut clients[(number + 1) % 3]).await;
        assert_eq!(status_of(&mut clients[(number + 2) % 3], &id).await, Completed, "{id}");
    }

    // The first is stopped, then the second is killed: each has started what the others finish.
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

/// Of the partitions of a task queue, which are spread over the nodes.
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

/// At once, without a look at the database.
async fn what_one_is_told_of_a_namespace_all_know(clients: &mut [Client]) {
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

/// A cluster as Temporal's charts have it: no process does everything.
#[tokio::test(flavor = "multi_thread")]
async fn each_process_runs_the_services_that_it_is_told() {
    let (port, _users) = postgres();
    let database = format!("perdure_services_{}", std::process::id());
    let parts = ["history", "matching,worker", "frontend"];
    let nodes = parts.map(|services| node_with(&port, &database, &["--service", services]));
    let [(history, folder), _, (frontend, _)] = &nodes;
    let mut client = frontend.client().await;
    run_workflow(&mut client).await;
    assert_eq!(status(&mut client).await, Completed);

    // Each is shown as what it is, and each port that is listened on answers for its service.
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

/// Nobody can help whoever is alone on a database file.
#[test]
fn a_part_of_the_services_needs_a_database_that_can_be_shared() {
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), &configuration(folder.path(), free_port()));
    let output = command(folder.path()).args(["--service", "history", "--service", "worker"]).output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    assert!(stderr.contains("--service leaves out frontend, matching, and only a database of PostgreSQL"), "{stderr}");
}
