//! Network faults between a node and its database: dropped connections, delayed requests and responses.
//!
//! Each store's tests include this file by path and define a function `two_nodes`.

#[path = "proxy.rs"]
mod proxy;

use std::{pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use perdure_kernel::{ExecutionKey, ShardId};
use perdure_persistence::{
    SharedStore, StoreErrorKind, StoreResult,
    shard::{ExecutionOp, ExecutionWrite, ShardCommit},
    task_queue::QueueKey,
};
use tokio::{task::JoinHandle, time};

use super::two_nodes;
pub(crate) use proxy::{Proxy, Way};

const SHARD: ShardId = ShardId(1);

/// No store needs more round trips to acquire a lease.
const ROUND_TRIPS_MAX: usize = 5;

/// Two stores on one new database.
pub(crate) struct Nodes {
    pub(crate) proxy: Proxy,
    /// Connects through the proxy.
    pub(crate) far: SharedStore,
    pub(crate) near: SharedStore,
}

fn key() -> ExecutionKey {
    ExecutionKey::workflow(&"namespace".into(), "order", "run")
}

/// Has no events, so it is one request in every store.
fn commit(range_id: i64, version: i64) -> ShardCommit {
    let op = ExecutionOp::Put {
        expected_version: (version > 1).then_some(version - 1),
        version,
        record: Bytes::from_static(b"record"),
        items_put: Vec::new(),
        items_deleted: Vec::new(),
        history: Vec::new(),
        visibility: None,
    };
    let executions = vec![ExecutionWrite { key: key(), op, current: None }];
    ShardCommit { executions, ..ShardCommit::new(SHARD, range_id) }
}

/// Advances time past every store's response timeout.
async fn let_time_run_out() {
    time::pause();
    time::advance(Duration::from_secs(90)).await;
    time::resume();
}

impl Nodes {
    async fn version(&self) -> i64 {
        self.near.load_execution(SHARD, &key()).await.unwrap().unwrap().version
    }

    /// The far node has written version 1, and its commit of version 2 is delayed in direction `way`.
    async fn held_commit(&self, way: Way) -> JoinHandle<StoreResult<()>> {
        self.far.acquire_shard(SHARD, "far").await.unwrap();
        self.far.commit(commit(1, 1)).await.unwrap();
        self.proxy.hold(way, 0);
        let far = Arc::clone(&self.far);
        let write = tokio::spawn(async move { far.commit(commit(1, 2)).await });
        self.proxy.holds().await;
        let reached = if way == Way::Answers { 2 } else { 1 };
        while self.version().await != reached {}
        write
    }

    /// Delays each response of the far node's lease acquisition in turn, while the near node acquires the lease.
    async fn take_at_once(&self, take: impl AsyncFn(&SharedStore) -> i64) {
        take(&self.far).await;
        for spared in 0..ROUND_TRIPS_MAX {
            self.proxy.hold(Way::Answers, spared);
            let mut far = pin!(take(&self.far));
            tokio::select! {
                _ = &mut far => break,
                () = self.proxy.holds() => {}
            }
            let near = take(&self.near).await;
            self.proxy.release();
            assert_ne!(far.await, near, "after {spared} answers");
        }
        self.proxy.release();
    }
}

#[tokio::test]
async fn an_answer_that_is_delayed_is_waited_for() {
    let Some(nodes) = two_nodes().await else { return };
    let write = nodes.held_commit(Way::Answers).await;
    assert!(!write.is_finished());
    nodes.proxy.release();
    write.await.unwrap().unwrap();
}

#[tokio::test]
async fn an_answer_that_is_cut_off_leaves_the_outcome_unknown() {
    let Some(nodes) = two_nodes().await else { return };
    let write = nodes.held_commit(Way::Answers).await;
    nodes.proxy.cut();
    assert_eq!(write.await.unwrap().unwrap_err().kind, StoreErrorKind::OutcomeUnknown);
}

#[tokio::test]
async fn an_answer_after_its_time_is_not_taken_for_the_next() {
    let Some(nodes) = two_nodes().await else { return };
    let write = nodes.held_commit(Way::Answers).await;
    let_time_run_out().await;
    assert_eq!(write.await.unwrap().unwrap_err().kind, StoreErrorKind::OutcomeUnknown);
    nodes.proxy.release();
    assert_eq!(nodes.far.commit(commit(1, 2)).await.unwrap_err().kind, StoreErrorKind::Conflict);
    assert_eq!(nodes.far.acquire_shard(SHARD, "far").await.unwrap().range_id, 2);
    nodes.far.commit(commit(2, 3)).await.unwrap();
}

#[tokio::test]
async fn a_commit_that_arrives_after_the_next_lease_changes_nothing() {
    let Some(nodes) = two_nodes().await else { return };
    let write = nodes.held_commit(Way::Requests).await;
    nodes.near.acquire_shard(SHARD, "near").await.unwrap();
    nodes.proxy.release();
    assert_eq!(write.await.unwrap().unwrap_err().kind, StoreErrorKind::LeaseLost);
    assert_eq!(nodes.version().await, 1);
}

#[tokio::test]
async fn no_two_nodes_get_the_same_lease() {
    let Some(nodes) = two_nodes().await else { return };
    nodes.take_at_once(async |store| store.acquire_shard(SHARD, "node").await.unwrap().range_id).await;
    let queue = QueueKey { namespace_id: "namespace".into(), name: "orders".into(), task_type: 1 };
    nodes.take_at_once(async |store| store.acquire_queue(&queue).await.unwrap().range_id).await;
}
