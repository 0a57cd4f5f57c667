//! Several nodes that write to one database.

use std::sync::Arc;

use perdure_kernel::ShardId;
use perdure_persistence::{ClusterStore, ShardStore, StoreErrorKind};
use tokio::task::JoinSet;

use super::{SHARD, commit, key};
use crate::{Server, Store};

#[tokio::test]
async fn a_second_node_fences_the_first() {
    let options = Server::newest().new_schema().await;
    let first = Store::open(options.clone()).await.unwrap();
    let second = Store::open(options).await.unwrap();
    first.acquire_shard(SHARD, "first").await.unwrap();
    first.commit(commit(SHARD, 1, 1, None)).await.unwrap();
    assert_eq!(second.acquire_shard(SHARD, "second").await.unwrap().range_id, 2);
    assert_eq!(first.commit(commit(SHARD, 1, 1, Some(1))).await.unwrap_err().kind, StoreErrorKind::LeaseLost);
    second.commit(commit(SHARD, 2, 1, Some(1))).await.unwrap();
    assert_eq!(first.load_execution(SHARD, &key(1)).await.unwrap().unwrap().version, 2);
    first.close().await;
    second.close().await;
}

/// The lookups are batched, and each gets its own result.
#[tokio::test]
async fn concurrent_current_run_lookups_get_their_own_results() {
    let store = Store::open(Server::newest().new_schema().await).await.unwrap();
    store.acquire_shard(SHARD, "node").await.unwrap();
    let there = [3, 70, 299];
    for n in there {
        store.commit(commit(SHARD, 1, n, None)).await.unwrap();
    }
    let ask =
        async |n| assert_eq!(store.current_run(SHARD, &key(n).business).await.unwrap().is_some(), there.contains(&n));
    futures::future::join_all((0..300).chain(there).map(ask)).await;
    store.close().await;
}

/// Shards change owner while both nodes write to all of them. Every result is accurate, there is no deadlock, and a
/// lost shard does not fail the others in its transaction.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shards_change_hands_under_load() {
    const SHARDS: u32 = 8;
    const ROUNDS: u32 = 15;
    let options = Server::newest().new_schema().await;
    let nodes = [Arc::new(Store::open(options.clone()).await.unwrap()), Arc::new(Store::open(options).await.unwrap())];
    let mut tasks = JoinSet::new();
    for (shard, node) in (1..=SHARDS).flat_map(|shard| nodes.iter().map(move |node| (ShardId(shard), node))) {
        let node = Arc::clone(node);
        tasks.spawn(async move {
            let mut written = 0_i64;
            for _ in 0..ROUNDS {
                let range_id = node.acquire_shard(shard, "node").await.unwrap().range_id;
                // The other node may take the shard at any moment.
                loop {
                    let version = node.load_execution(shard, &key(1)).await.unwrap().map(|run| run.version);
                    match node.commit(commit(shard, range_id, 1, version)).await {
                        Ok(()) => written += 1,
                        Err(error) if error.kind == StoreErrorKind::LeaseLost => break,
                        Err(error) => panic!("{error}"),
                    }
                    if written % 7 == 0 {
                        break;
                    }
                }
            }
            (shard, written)
        });
    }
    let mut written = [0; SHARDS as usize + 1];
    for (shard, count) in tasks.join_all().await {
        written[shard.0 as usize] += count;
    }
    for shard in 1..=SHARDS {
        let held = nodes[0].load_execution(ShardId(shard), &key(1)).await.unwrap().map(|run| run.version);
        assert_eq!(held.unwrap_or(0), written[shard as usize], "shard {shard}");
    }
    for node in nodes {
        node.close().await;
    }
}
