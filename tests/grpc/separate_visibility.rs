//! A node with a separate visibility store, which is eventually consistent.

use std::{collections::BTreeMap, future::Future, sync::Arc};

use perdure_kernel::{ShardMap, VisibilityRecord};
use perdure_persistence::{
    NamespaceStore, Operation, StoreResult, VisibilityChange, VisibilityStore, VisibilityWriter,
    decorator::{Decorated, FaultInjection, Faults, Interceptor, MethodFaults, StoreFaults},
    memory::MemoryStore,
};
use perdure_proto::api::{enums::WorkflowExecutionStatus as Status, workflowservice as ws};
use perdure_visibility::Query;
use perdure_worker::rebuild::{Rebuild, Rebuilt};
use tokio::sync::watch;

use super::visibility::{list, some_workflows};
use crate::kit::*;

/// Notifies when rows are written.
struct Told(watch::Sender<u64>);

impl Interceptor for Told {
    async fn around<T: Send>(
        &self,
        operation: Operation,
        call: impl Future<Output = StoreResult<T>> + Send,
    ) -> StoreResult<T> {
        let result = call.await;
        if operation == Operation::WriteVisibility {
            self.0.send_modify(|writes| *writes += 1);
        }
        result
    }
}

/// Every third write fails or loses its response.
fn faults() -> Faults {
    let errors = [("Unavailable", 0.15), ("ExecuteAndTimeout", 0.15)];
    let errors = errors.map(|(name, rate)| (name.to_owned(), rate)).into();
    let method = MethodFaults { errors, delay: None, seed: Some(11) };
    let methods = BTreeMap::from([("UpsertWorkflowExecution".to_owned(), method)]);
    let data_stores = BTreeMap::from([("VisibilityStore".to_owned(), StoreFaults { methods })]);
    Faults::new(&FaultInjection { data_stores }).unwrap()
}

#[tokio::test]
async fn lists_beside_the_store_show_everything_in_the_end() {
    let faulty = Decorated::with(Arc::new(MemoryStore::new()), faults());
    let (told, mut writes) = watch::channel(0);
    let server = Server::listing(Arc::new(Decorated::with(Arc::new(faulty), Told(told)))).await;
    let (kind, flows) = some_workflows(&server, 25).await;
    for flow in &flows[..10] {
        flow.terminate().await;
    }
    for flow in &flows[..5] {
        let workflow_execution = flow.execution();
        let request = ws::DeleteWorkflowExecutionRequest { namespace: NAMESPACE.to_owned(), workflow_execution };
        flow.rpc.clone().delete_workflow_execution(request).await.unwrap();
    }
    let query = format!("WorkflowType = '{kind}'");
    let mut expected: Vec<(String, Status)> = flows[5..]
        .iter()
        .enumerate()
        .map(|(index, flow)| (flow.id.clone(), if index < 5 { Status::Terminated } else { Status::Running }))
        .collect();
    expected.sort();
    loop {
        writes.borrow_and_update();
        let mut listed: Vec<(String, Status)> = list(&server, &query)
            .await
            .iter()
            .map(|info| (info.execution.clone().unwrap().workflow_id, info.status()))
            .collect();
        listed.sort();
        if listed == expected {
            break;
        }
        let more = tokio::time::timeout(PATIENCE, writes.changed()).await;
        assert!(more.is_ok_and(|more| more.is_ok()), "nothing is written any more, and lists show {listed:?}");
    }
    // Filters and counts read the same rows.
    let open = format!("{query} AND CloseTime IS NULL");
    let request = ws::CountWorkflowExecutionsRequest { namespace: NAMESPACE.to_owned(), query: open };
    assert_eq!(server.rpc().count_workflow_executions(request).await.unwrap().into_inner().count, 15);
    let info = server.rpc().get_cluster_info(ws::GetClusterInfoRequest::default()).await.unwrap().into_inner();
    assert_eq!((info.persistence_store.as_str(), info.visibility_store.as_str()), ("memory", "memory"));
    server.stop().await;
}

/// A visibility store added later is backfilled, and its stale records removed, while the server runs.
#[tokio::test]
async fn lists_are_made_anew_from_the_store() {
    let (store, lists) = (Arc::new(MemoryStore::new()), Arc::new(MemoryStore::new()));
    let server = Server::over(Arc::clone(&store) as _, &[]).await;
    let (_, flows) = some_workflows(&server, 25).await;
    for flow in &flows[..10] {
        flow.terminate().await;
    }
    let everything = Query { filter: None, group_by: None };
    let namespace = store.namespace_by_name(NAMESPACE).await.unwrap().unwrap().id;
    let listed =
        async |store: &MemoryStore| store.list_visibility(&namespace, &everything, None, 1000).await.unwrap().records;
    let expected = listed(&store).await;
    assert_eq!(expected.len(), 25);
    let mut stray = expected[0].clone();
    stray.key.run_id = "gone".into();
    lists.write_visibility(vec![VisibilityChange::Put { record: Box::new(stray), version: 1 }]).await.unwrap();
    let rebuild = Rebuild {
        store: Arc::clone(&store) as _,
        shard_map: Arc::new(ShardMap::uniform(4)),
        archetypes: Arc::default(),
        visibility_store: Arc::clone(&lists) as _,
        rate: 0,
    };
    for removed in [1, 0] {
        let rebuilt = rebuild.run(|_| ()).await.unwrap();
        assert_eq!(rebuilt, Rebuilt { runs: 25, rows: 25, unreadable: 0, removed });
        assert_eq!(listed(&lists).await, expected);
    }

    // As after a restore of the main database.
    let wrong = |index: usize, version| {
        let record = VisibilityRecord { type_name: "of the lost future".to_owned(), ..expected[index].clone() };
        VisibilityChange::Put { record: Box::new(record), version }
    };
    let same = lists.visibility_versions(&[expected[1].key.clone()]).await.unwrap()[0].unwrap();
    lists.rewrite_visibility(vec![wrong(0, 1000), wrong(1, same)]).await.unwrap();
    assert_eq!(rebuild.run(|_| ()).await.unwrap(), Rebuilt { runs: 25, rows: 25, unreadable: 0, removed: 0 });
    assert_eq!(listed(&lists).await, expected);
    server.stop().await;
}
