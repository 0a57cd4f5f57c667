//! Partition contents after failures and after many changes.

use bytes::Bytes;
use perdure_kernel::{ExecutionKey, ShardId, Timestamp};
use perdure_persistence::{
    ShardStore, StoreErrorKind,
    shard::{Direction, ExecutionOp, ExecutionWrite, HistoryBatch, ItemKey, ShardCommit, StoredExecution, TimerRow},
};
use perdure_persistence_cassandra::CassandraStore;

use super::server::Server;

const SHARD: ShardId = ShardId(1);

async fn open() -> Option<CassandraStore> {
    let server = Server::find()?;
    Some(CassandraStore::open(server.new_keyspace().await).await.unwrap())
}

fn key() -> ExecutionKey {
    ExecutionKey::workflow(&"namespace".into(), "order", "run")
}

fn put(expected: Option<i64>, version: i64) -> ExecutionWrite {
    let op = ExecutionOp::Put {
        expected_version: expected,
        version,
        record: Bytes::from(version.to_string()),
        items_put: Vec::new(),
        items_deleted: Vec::new(),
        history: Vec::new(),
        visibility: None,
    };
    ExecutionWrite { key: key(), op, current: None }
}

fn with_items(mut write: ExecutionWrite, put: &[&str], deleted: &[&str]) -> ExecutionWrite {
    let item = |name: &&str| ItemKey { kind: 1, name: (*name).to_owned() };
    if let ExecutionOp::Put { items_put, items_deleted, version, .. } = &mut write.op {
        items_put.extend(put.iter().map(|name| (item(name), Bytes::from(version.to_string()))));
        items_deleted.extend(deleted.iter().map(item));
    }
    write
}

fn with_events(mut write: ExecutionWrite, batches: &[(i64, i64, &'static str)]) -> ExecutionWrite {
    if let ExecutionOp::Put { history, .. } = &mut write.op {
        history.extend(batches.iter().map(|(first_event_id, last_event_id, events)| HistoryBatch {
            first_event_id: *first_event_id,
            last_event_id: *last_event_id,
            events: Bytes::from_static(events.as_bytes()),
        }));
    }
    write
}

fn commit(range_id: i64, write: ExecutionWrite) -> ShardCommit {
    ShardCommit { executions: vec![write], ..ShardCommit::new(SHARD, range_id) }
}

/// A run's surviving items move to the next generation as its version grows, leaving the tombstones behind.
#[tokio::test]
async fn items_outlive_the_generations_of_their_run() {
    let Some(store) = open().await else { return };
    store.acquire_shard(SHARD, "node").await.unwrap();
    let items = async || -> Vec<(String, Bytes)> {
        let StoredExecution { items, .. } = store.load_execution(SHARD, &key()).await.unwrap().unwrap();
        items.into_iter().map(|(item, value)| (item.name, value)).collect()
    };
    let of = |name: &str, version: &'static str| (name.to_owned(), Bytes::from_static(version.as_bytes()));
    store.commit(commit(1, with_items(put(None, 1), &["a", "b", "c"], &[]))).await.unwrap();
    store.commit(commit(1, with_items(put(Some(1), 511), &["d"], &["a"]))).await.unwrap();
    store.commit(commit(1, with_items(put(Some(511), 512), &["e", "c"], &["b"]))).await.unwrap();
    assert_eq!(items().await, [of("c", "512"), of("d", "511"), of("e", "512")]);
    store.commit(commit(1, with_items(put(Some(512), 513), &[], &["d"]))).await.unwrap();
    store.commit(commit(1, put(Some(513), 5000))).await.unwrap();
    assert_eq!(items().await, [of("c", "512"), of("e", "512")]);
    // A write with the wrong version changes nothing across a generation boundary either.
    let wrong = store.commit(commit(1, put(Some(513), 9000))).await;
    assert_eq!(wrong.unwrap_err().kind, StoreErrorKind::Conflict);
    assert_eq!(items().await.len(), 2);
    store.commit(commit(1, ExecutionWrite { key: key(), op: ExecutionOp::Delete, current: None })).await.unwrap();
    store.commit(commit(1, put(None, 5001))).await.unwrap();
    assert_eq!(items().await, []);
}

/// Events written ahead of a failed transaction are never read, under the same lease or the next.
#[tokio::test]
async fn unreferenced_events_are_never_read() {
    let Some(store) = open().await else { return };
    store.acquire_shard(SHARD, "node").await.unwrap();
    let history = async |direction| -> Vec<Bytes> {
        let batches = store.read_history(SHARD, &key(), 1, i64::MAX, direction, 100).await.unwrap();
        batches.into_iter().map(|batch| batch.events).collect()
    };
    store.commit(commit(1, with_events(put(None, 1), &[(1, 3, "one")]))).await.unwrap();
    for wrong in [Some(7), None] {
        let batches = [(1, 1, "never"), (4, 4, "never"), (5, 5, "never"), (6, 9, "never")];
        let refused = store.commit(commit(1, with_events(put(wrong, 8), &batches))).await;
        assert_eq!(refused.unwrap_err().kind, StoreErrorKind::Conflict);
        assert_eq!(history(Direction::Forward).await, ["one"]);
    }
    store.commit(commit(1, with_events(put(Some(1), 2), &[(4, 5, "two")]))).await.unwrap();
    assert_eq!(store.acquire_shard(SHARD, "node").await.unwrap().range_id, 2);
    store.commit(commit(2, with_events(put(Some(2), 3), &[(6, 6, "three"), (7, 8, "four")]))).await.unwrap();
    let refused = store.commit(commit(1, with_events(put(Some(3), 4), &[(6, 6, "never")]))).await;
    assert_eq!(refused.unwrap_err().kind, StoreErrorKind::LeaseLost);
    assert_eq!(history(Direction::Forward).await, ["one", "two", "three", "four"]);
    assert_eq!(history(Direction::Backward).await, ["four", "three", "two", "one"]);
    let middle = store.read_history(SHARD, &key(), 5, 7, Direction::Forward, 2).await.unwrap();
    assert_eq!(middle.iter().map(|batch| batch.first_event_id).collect::<Vec<_>>(), [4, 6]);
}

/// Timer reads start at the floor, which an earlier timer lowers.
#[tokio::test]
async fn a_timer_for_an_earlier_time_is_found() {
    let Some(store) = open().await else { return };
    let at = Timestamp::from_nanos;
    let row = |fire_at, id| TimerRow { fire_at: at(fire_at), id, task: Bytes::new() };
    let read = async || -> Vec<i64> {
        let rows = store.read_timers(SHARD, (Timestamp::EPOCH, 0), Timestamp::MAX, 100).await.unwrap();
        rows.into_iter().map(|row| row.id).collect()
    };
    store.acquire_shard(SHARD, "node").await.unwrap();
    let acked =
        ShardCommit { timers: vec![row(50, 1), row(150, 2)], timer_ack: Some(at(100)), ..ShardCommit::new(SHARD, 1) };
    store.commit(acked).await.unwrap();
    assert_eq!(read().await, [2]);
    store.commit(ShardCommit { timers: vec![row(30, 3)], ..ShardCommit::new(SHARD, 1) }).await.unwrap();
    assert_eq!(read().await, [3, 2]);
    store.acquire_shard(SHARD, "node").await.unwrap();
    assert_eq!(read().await, [3, 2]);
}

/// The test server aborts a read after a few thousand tombstones.
#[tokio::test]
async fn runs_among_many_deleted_ones_are_listed() {
    let Some(store) = open().await else { return };
    store.acquire_shard(SHARD, "node").await.unwrap();
    let key = |number: u32| ExecutionKey::workflow(&"namespace".into(), &format!("order-{number:05}"), "run");
    let at_once = async |write: &dyn Fn(u32) -> ExecutionWrite, numbers: Vec<u32>| {
        for numbers in numbers.chunks(500) {
            let executions = numbers.iter().map(|number| write(*number)).collect();
            store.commit(ShardCommit { executions, ..ShardCommit::new(SHARD, 1) }).await.unwrap();
        }
    };
    at_once(&|number| ExecutionWrite { key: key(number), ..put(None, 1) }, (0..5000).collect()).await;
    let deleted = |number| ExecutionWrite { key: key(number), op: ExecutionOp::Delete, current: None };
    at_once(&deleted, (0..5000).filter(|number| number % 1000 != 10).collect()).await;
    let first = store.list_executions(SHARD, None, 3).await.unwrap();
    assert_eq!(first.keys, [key(10), key(1010), key(2010)]);
    let second = store.list_executions(SHARD, first.next.as_ref(), 3).await.unwrap();
    assert_eq!((second.keys, second.next), (vec![key(3010), key(4010)], None));
}
