//! Cluster records, and closing the store.

use bytes::Bytes;
use tokio::task::JoinSet;

use super::sample::{OWNER, SHARD, commit, key, namespace, put, queue, refused, task};
use crate::{SharedStore, StoreErrorKind};

/// Versions start at 1 and are independent per name.
pub async fn a_record_is_versioned(store: SharedStore) {
    assert_eq!(store.cluster_record("shards").await, Ok(None));
    assert_eq!(store.put_cluster_record("shards", None, Bytes::from_static(b"one")).await, Ok(1));
    assert_eq!(store.put_cluster_record("shards", Some(1), Bytes::from_static(b"two")).await, Ok(2));
    assert_eq!(store.cluster_record("shards").await, Ok(Some((2, Bytes::from_static(b"two")))));
    assert_eq!(store.cluster_record("identity").await, Ok(None));
    assert_eq!(store.put_cluster_record("identity", None, Bytes::new()).await, Ok(1));
    assert_eq!(store.cluster_record("identity").await, Ok(Some((1, Bytes::new()))));
}

/// A write with the wrong version conflicts and changes nothing.
pub async fn a_record_needs_the_expected_version(store: SharedStore) {
    refused(store.put_cluster_record("shards", Some(1), Bytes::new()).await, StoreErrorKind::Conflict);
    assert_eq!(store.cluster_record("shards").await, Ok(None));
    store.put_cluster_record("shards", None, Bytes::from_static(b"one")).await.unwrap();
    for expected in [None, Some(0), Some(2)] {
        refused(store.put_cluster_record("shards", expected, Bytes::new()).await, StoreErrorKind::Conflict);
    }
    assert_eq!(store.cluster_record("shards").await, Ok(Some((1, Bytes::from_static(b"one")))));
}

/// Two nodes that start a new cluster agree on one identity.
pub async fn of_racing_record_writes_one_wins(store: SharedStore) {
    let mut tasks = JoinSet::new();
    for writer in 0..12 {
        let store = store.clone();
        tasks.spawn(async move {
            let record = Bytes::from(format!("writer {writer}"));
            store.put_cluster_record("identity", None, record.clone()).await.map(|_| record)
        });
    }
    let won: Vec<Bytes> = tasks.join_all().await.into_iter().filter_map(Result::ok).collect();
    assert_eq!(won.len(), 1);
    assert_eq!(store.cluster_record("identity").await, Ok(Some((1, won[0].clone()))));
}

/// A closed store rejects calls. Closing twice succeeds, and acknowledged writes stay acknowledged.
pub async fn a_closed_store_is_unavailable(store: SharedStore) {
    let range_id = store.acquire_shard(SHARD, OWNER).await.unwrap().range_id;
    store.close().await;
    store.close().await;
    let unavailable = StoreErrorKind::Unavailable;
    refused(store.acquire_shard(SHARD, OWNER).await, unavailable);
    refused(store.commit(commit(range_id, vec![put(&key(1), None, 1)])).await, unavailable);
    refused(store.load_execution(SHARD, &key(1)).await, unavailable);
    refused(store.append_tasks(&queue("orders", 1), 1, vec![task(1)]).await, unavailable);
    refused(store.list_queues(&namespace()).await, unavailable);
    refused(store.create_namespace(&namespace(), "orders", Bytes::new()).await, unavailable);
    refused(store.namespace_by_name("orders").await, unavailable);
    refused(store.put_cluster_record("shards", None, Bytes::new()).await, unavailable);
    refused(store.cluster_record("shards").await, unavailable);
}

/// Records can be read by a common name prefix, as cluster members are.
pub async fn records_are_read_by_prefix(store: SharedStore) {
    assert_eq!(store.cluster_records("member/").await, Ok(Vec::new()));
    for name in ["member/b:1", "member", "member0", "member/a:2", "lease/check", "member/", "memb%r/a", "member/\u{ff}"]
    {
        store.put_cluster_record(name, None, Bytes::from(format!("of {name}"))).await.unwrap();
    }
    store.put_cluster_record("member/a:2", Some(1), Bytes::from_static(b"again")).await.unwrap();
    let found = store.cluster_records("member/").await.unwrap();
    let found: Vec<(&str, i64, &[u8])> =
        found.iter().map(|found| (found.name.as_str(), found.version, found.record.as_ref())).collect();
    let expected: [(&str, i64, &[u8]); 4] = [
        ("member/", 1, b"of member/"),
        ("member/a:2", 2, b"again"),
        ("member/b:1", 1, b"of member/b:1"),
        ("member/\u{ff}", 1, "of member/\u{ff}".as_bytes()),
    ];
    assert_eq!(found, expected);
    let by = async |prefix| store.cluster_records(prefix).await.unwrap().len();
    assert_eq!((by("").await, by("memb%r/").await, by("memb_r").await), (8, 1, 0));
}

/// A delete must give the stored version.
pub async fn a_record_is_deleted_at_the_expected_version(store: SharedStore) {
    store.delete_cluster_record("lease/check", 1).await.unwrap();
    store.put_cluster_record("lease/check", None, Bytes::from_static(b"one")).await.unwrap();
    store.put_cluster_record("lease/check", Some(1), Bytes::from_static(b"two")).await.unwrap();
    for expected in [0, 1, 3] {
        refused(store.delete_cluster_record("lease/check", expected).await, StoreErrorKind::Conflict);
    }
    assert_eq!(store.cluster_record("lease/check").await, Ok(Some((2, Bytes::from_static(b"two")))));
    store.delete_cluster_record("lease/check", 2).await.unwrap();
    assert_eq!(store.cluster_record("lease/check").await, Ok(None));
    assert_eq!(store.put_cluster_record("lease/check", None, Bytes::new()).await, Ok(1));
}
