//! Measures a shard's restart on Cassandra after many workflows have left tombstones.
//!
//! ```text
//! cargo run --profile quick -p perdure-persistence-cassandra --example restart -- [workflows]
//! ```
//!
//! Each workflow is created with a task and a timer, closed and deleted. The example starts a server
//! (`tests/services`), or uses the one in `PERDURE_CASSANDRA`.

#![allow(clippy::unwrap_used)]

#[allow(dead_code, reason = "the tests use more of it")]
#[path = "../tests/cassandra/server.rs"]
mod server;

use std::{env, time::Instant};

use bytes::Bytes;
use perdure_kernel::{ExecutionKey, ShardId, Timestamp};
use perdure_persistence::{
    ClusterStore, ShardStore, StoreResult,
    shard::{
        CurrentRunWrite, ExecutionOp, ExecutionWrite, HistoryBatch, ImmediateBatch, ItemKey, ShardCommit, TimerRow,
    },
};
use perdure_persistence_cassandra::{CassandraOptions, CassandraStore};

use server::Server;

const SHARD: ShardId = ShardId(1);

/// Workflows in a commit.
const BATCH: usize = 100;

/// Open workflows that stay, as in any shard that is in use.
const OPEN: usize = 100;

fn key(number: usize) -> ExecutionKey {
    ExecutionKey::workflow(&"namespace".into(), &format!("order-{number}"), &format!("run-{number}"))
}

fn put(number: usize, version: i64) -> ExecutionWrite {
    let activity = ItemKey { kind: 1, name: "activity".to_owned() };
    let is_new = version == 1;
    let op = ExecutionOp::Put {
        expected_version: (!is_new).then_some(version - 1),
        version,
        record: Bytes::from(vec![7; 300]),
        items_put: if is_new { vec![(activity.clone(), Bytes::from(vec![7; 100]))] } else { Vec::new() },
        items_deleted: if is_new { Vec::new() } else { vec![activity] },
        history: vec![HistoryBatch { first_event_id: version, last_event_id: version, events: vec![7; 300].into() }],
        visibility: None,
    };
    let current = is_new.then(|| CurrentRunWrite { expected: None, run_id: Some(format!("run-{number}")) });
    ExecutionWrite { key: key(number), op, current }
}

fn delete(number: usize) -> ExecutionWrite {
    let current = CurrentRunWrite { expected: Some(format!("run-{number}")), run_id: None };
    ExecutionWrite { key: key(number), op: ExecutionOp::Delete, current: Some(current) }
}

/// One call after the other, as a shard makes them when it starts.
async fn restart(options: &CassandraOptions) -> StoreResult<()> {
    let store = CassandraStore::open(options.clone()).await.unwrap();
    let mut since = Instant::now();
    let mut step = |name: &str, found: usize| {
        println!("  {name:<16} {:>9.1?}, {found} found", since.elapsed());
        since = Instant::now();
    };
    let lease = store.acquire_shard(SHARD, "node").await?;
    step("lease", 1);
    step("tasks", store.read_immediate(SHARD, lease.immediate_ack, 100).await?.len());
    step("timers", store.read_timers(SHARD, (lease.timer_ack, i64::MIN), Timestamp::MAX, 1000).await?.len());
    step("a workflow", store.load_execution(SHARD, &key(0)).await?.map_or(0, |_| 1));
    match store.list_executions(SHARD, None, 1000).await {
        Ok(page) => step("a list of all", page.keys.len()),
        Err(error) => println!("  a list of all    fails: {error}"),
    }
    store.close().await;
    Ok(())
}

#[tokio::main]
async fn main() -> StoreResult<()> {
    let workflows: usize = env::args().nth(1).map_or(100_000, |text| text.parse().unwrap());
    let server = Server::find().expect("Cassandra cannot run here");
    let options = server.new_keyspace().await;
    let store = CassandraStore::open(options.clone()).await.unwrap();
    let range_id = store.acquire_shard(SHARD, "node").await?.range_id;
    let began = Instant::now();
    let first: Vec<usize> = (0..OPEN).collect();
    store
        .commit(ShardCommit {
            executions: first.iter().map(|n| put(*n, 1)).collect(),
            ..ShardCommit::new(SHARD, range_id)
        })
        .await?;
    println!("{OPEN} workflows are open");
    restart(&options).await?;
    let range_id = store.acquire_shard(SHARD, "node").await?.range_id;
    for from in (OPEN..OPEN + workflows).step_by(BATCH) {
        let all = || from..from + BATCH;
        let id = |number: usize| i64::try_from(number).unwrap();
        let tasks = ImmediateBatch { first_id: id(from), last_id: id(from + BATCH - 1), tasks: vec![7; 2000].into() };
        let timer = |n: usize| TimerRow { fire_at: Timestamp::from_nanos(id(n)), id: id(n), task: vec![7; 50].into() };
        let commit = |executions| ShardCommit { executions, ..ShardCommit::new(SHARD, range_id) };
        let made = commit(all().map(|n| put(n, 1)).collect());
        store.commit(ShardCommit { immediate: Some(tasks), timers: all().map(timer).collect(), ..made }).await?;
        let closed = commit(all().map(|n| put(n, 2)).collect());
        let (tasks, timers) = (Some(id(from + BATCH)), Some(Timestamp::from_nanos(id(from + BATCH))));
        store.commit(ShardCommit { immediate_ack: tasks, timer_ack: timers, ..closed }).await?;
        store.commit(commit(all().map(delete).collect())).await?;
    }
    println!("{workflows} more were made, closed and deleted in {:.0?}", began.elapsed());
    store.close().await;
    restart(&options).await
}
