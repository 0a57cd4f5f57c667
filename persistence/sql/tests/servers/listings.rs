//! Visibility tests beyond the conformance suite.

use std::{collections::BTreeMap, sync::Arc};

use perdure_kernel::{ClosedRecord, ExecutionKey, NamespaceId, Random, Timestamp, VisibilityRecord, random::SplitMix};
use perdure_persistence::{
    MaintenanceStore, ShardStore, VisibilityStore,
    shard::{ExecutionOp, ShardCommit, VisibilityWrite},
    visibility::{CLOSES_FOLLOWED_MAX, Position},
};
use perdure_proto::api::{
    common::{Payload, SearchAttributes},
    enums::{IndexedValueType, WorkflowExecutionStatus},
};
use perdure_visibility::{Names, Query};

use super::{SHARD, commit, key};
use crate::{Server, Store, server::run};

/// The visibility record of run `n`, started at `n`.
pub(crate) fn shown(n: u32, closed_at: Option<i64>) -> VisibilityRecord {
    let closed = closed_at.map(|at| ClosedRecord {
        close_time: Timestamp::from_nanos(at),
        history_length: 3,
        history_size_bytes: 9,
        execution_duration: 5,
        state_transition_count: 2,
    });
    VisibilityRecord {
        key: key(n),
        type_name: "Order".to_owned(),
        status: if closed.is_some() { WorkflowExecutionStatus::Completed } else { WorkflowExecutionStatus::Running },
        start_time: Timestamp::from_nanos(n.into()),
        execution_time: Timestamp::from_nanos(n.into()),
        task_queue: "orders".to_owned(),
        closed,
        parent: None,
        root: None,
        memo: Arc::default(),
        search_attributes: Arc::default(),
    }
}

/// A commit with the visibility record of run `n`. `expected` is the previous version, if any.
pub(crate) fn showing(range_id: i64, n: u32, expected: Option<i64>, record: VisibilityRecord) -> ShardCommit {
    let mut commit = commit(SHARD, range_id, n, expected);
    commit.executions[0].key = record.key.clone();
    if let ExecutionOp::Put { visibility, .. } = &mut commit.executions[0].op {
        *visibility = Some(VisibilityWrite { record: Box::new(record), attributes_changed: expected.is_none() });
    }
    commit
}

pub(crate) fn query(text: &str) -> Query {
    let custom = BTreeMap::from([("Word".to_owned(), IndexedValueType::Keyword)]);
    Query::parse(text, &Names { custom: &custom, archetype: None }).unwrap()
}

pub(crate) fn namespace() -> NamespaceId {
    key(0).business.namespace_id
}

/// The ids of all records after `after`, read in pages of two.
pub(crate) async fn rest(store: &Store, mut after: Option<Position>) -> Vec<String> {
    let mut ids = Vec::new();
    loop {
        let page = store.list_visibility(&namespace(), &query(""), after.as_ref(), 2).await.unwrap();
        ids.extend(page.records.iter().map(|record| record.key.business.business_id.to_string()));
        after = page.next;
        if after.is_none() {
            return ids;
        }
    }
}

/// Closes commit out of order. A listing returns each run once, at its position as of the first page, even if its close
/// was in flight then.
///
/// `close`: begins the transaction and closes both runs.
pub(crate) async fn closes_in_flight_keep_their_position(server: &Server, close: &str) {
    let options = server.new_schema().await;
    let store = Store::open(options.clone()).await.unwrap();
    let range_id = store.acquire_shard(SHARD, "me").await.unwrap().range_id;
    for n in 0..6 {
        store.commit(showing(range_id, n, None, shown(n, None))).await.unwrap();
    }
    // Another node closes the newest and the oldest run in a slow commit.
    let mut slow = server.raw(&options).await;
    run(&mut slow, close).await;
    // A later commit overtakes it.
    store.commit(showing(range_id, 3, Some(1), shown(3, Some(200)))).await.unwrap();
    let first = store.list_visibility(&namespace(), &query(""), None, 2).await.unwrap();
    run(&mut slow, "COMMIT").await;
    store.commit(showing(range_id, 4, Some(1), shown(4, Some(300)))).await.unwrap();

    let first_ids: Vec<_> = first.records.iter().map(|record| &*record.key.business.business_id).collect();
    assert_eq!(first_ids, ["order-5", "order-4"]);
    assert_eq!(rest(&store, first.next).await, ["order-2", "order-1", "order-0", "order-3"]);
    assert_eq!(rest(&store, None).await, ["order-2", "order-1", "order-4", "order-3", "order-5", "order-0"]);
}

/// A token that is too old loses its snapshot but still returns the next page.
///
/// `close`: adds closed rows with these numbers, each started at 1500 and closed at 2500.
pub(crate) async fn a_listing_follows_a_bounded_number_of_closes(
    server: &Server,
    close: impl Fn(usize, usize) -> String,
) {
    let options = server.new_schema().await;
    let store = Store::open(options.clone()).await.unwrap();
    let range_id = store.acquire_shard(SHARD, "me").await.unwrap().range_id;
    for n in 0..4 {
        store.commit(showing(range_id, n, None, shown(n, None))).await.unwrap();
    }
    let first = store.list_visibility(&namespace(), &query(""), None, 2).await.unwrap();
    let mut raw = server.raw(&options).await;
    run(&mut raw, &close(1, CLOSES_FOLLOWED_MAX)).await;
    let next = store.list_visibility(&namespace(), &query(""), first.next.as_ref(), 2).await.unwrap();
    assert!(next.next.unwrap().snapshot.is_some());
    run(&mut raw, &close(CLOSES_FOLLOWED_MAX + 1, CLOSES_FOLLOWED_MAX + 1)).await;
    let next = store.list_visibility(&namespace(), &query(""), first.next.as_ref(), 2).await.unwrap();
    assert_eq!(next.records.iter().map(|record| record.key.clone()).collect::<Vec<_>>(), [key(1), key(0)]);
    assert!(next.next.unwrap().snapshot.is_none());
}

/// No client input makes a commit fail, including zero bytes and values too long for an index.
#[tokio::test]
async fn texts_of_any_form_and_length_are_listed() {
    for server in Server::all() {
        let store = Store::open(server.new_schema().await).await.unwrap();
        let range_id = store.acquire_shard(SHARD, "me").await.unwrap().range_id;
        let mut random = SplitMix::new(5);
        // Incompressible text.
        let mut long = |length: usize| -> String {
            (0..length).map(|_| char::from(b'0' + u8::try_from(random.below(75)).unwrap())).collect()
        };
        let value = long(2_048).replace(['\\', '"'], "x");
        let fields = [("Word", &value), ("TemporalNamespaceDivision", &long(2_000).replace(['\\', '"'], "x"))];
        let payload = |text: &String| Payload {
            metadata: [("type".to_owned(), "Keyword".into())].into(),
            data: format!("\"{text}\"").into(),
            ..Payload::default()
        };
        let fields = fields.map(|(name, text)| (name.to_owned(), payload(text)));
        let record = |id: &str, fields: &[(String, Payload)]| VisibilityRecord {
            key: ExecutionKey::workflow(&namespace(), id, "run"),
            type_name: id.to_owned(),
            search_attributes: Arc::new(SearchAttributes { indexed_fields: fields.iter().cloned().collect() }),
            ..shown(1, None)
        };
        let records = [
            record("a\0b", &[]),
            record(&long(1_000), &fields[..1]),
            record(&long(1_000), &fields),
            record(&long(2_500), &[]),
        ];
        for record in &records {
            store.commit(showing(range_id, 1, None, record.clone())).await.unwrap();
        }
        let listed =
            async |text: &str| store.list_visibility(&namespace(), &query(text), None, 9).await.unwrap().records;
        assert_eq!(listed("WorkflowId = 'a\0b'").await, records[..1]);
        assert_eq!(listed(&format!("Word = '{value}'")).await, records[1..2]);
        assert_eq!(listed("").await.len(), 3);
        let keys: Vec<ExecutionKey> = records[..3].iter().map(|record| record.key.clone()).collect();
        let loaded: Vec<VisibilityRecord> = store.load_visibility(&keys).await.unwrap().into_iter().flatten().collect();
        assert_eq!(loaded, records[..3]);
        store.remove_visibility(&keys).await.unwrap();
        assert_eq!(store.load_visibility(&keys).await.unwrap(), [None, None, None]);
        assert_eq!(store.verify(false).await.unwrap().iter().filter(|found| found.problem.contains("row")).count(), 0);
    }
}
