//! Failover to another server, which may have lost the last writes.

use perdure_kernel::NamespaceId;
use perdure_persistence::{ClusterStore, ShardStore, StoreErrorKind, TaskQueueStore, task_queue::QueueKey};

use super::{SHARD, commit, key};
use crate::{Server, Store, server::run};

/// Simulates a promoted replica, which holds its old primary's identity.
const MOVED: &str = "UPDATE database_server SET identity = 'the old primary'";

#[tokio::test]
async fn no_lease_outlives_a_failover() {
    let server = Server::newest();
    let options = server.new_schema().await;
    let (store, mut raw) = (Store::open(options.clone()).await.unwrap(), server.raw(&options).await);
    let queue = QueueKey { namespace_id: NamespaceId::from("namespace"), name: "orders".to_owned(), task_type: 1 };
    let identity = store.server_identity().await.unwrap();
    assert!(identity.is_some());
    for (n, shard_is_first) in [(1, true), (2, false)] {
        let shard_lease = store.acquire_shard(SHARD, "node").await.unwrap().range_id;
        let queue_lease = store.acquire_queue(&queue).await.unwrap().range_id;
        run(&mut raw, MOVED).await;
        for is_shard in [shard_is_first, !shard_is_first] {
            let refused = if is_shard {
                store.commit(commit(SHARD, shard_lease, n, None)).await
            } else {
                store.ack_tasks(&queue, queue_lease, Vec::new()).await
            };
            assert_eq!(refused.unwrap_err().kind, StoreErrorKind::LeaseLost);
        }
        assert_eq!(store.load_execution(SHARD, &key(n)).await, Ok(None));
        let next = store.acquire_shard(SHARD, "node").await.unwrap().range_id;
        assert!(next > shard_lease + 1000, "a range id that the old server gave out last could come again");
        store.commit(commit(SHARD, next, n, None)).await.unwrap();
    }
    // Another node's start revokes nothing.
    let lease = store.acquire_shard(SHARD, "node").await.unwrap().range_id;
    let other = Store::open(options).await.unwrap();
    assert_eq!(other.server_identity().await.unwrap(), identity);
    store.commit(commit(SHARD, lease, 3, None)).await.unwrap();
    other.close().await;
    store.close().await;
}
