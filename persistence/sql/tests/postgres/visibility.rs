//! PostgreSQL-specific visibility tests.

use perdure_persistence::ShardStore;
use perdure_persistence_sql::PostgresStore;

use crate::{
    SHARD,
    server::{Server, run},
    servers::listings::{self, rest, showing, shown},
};

#[tokio::test]
async fn closes_in_flight_keep_their_position() {
    const CLOSE: &str = "BEGIN; UPDATE visibility SET status = 2, list_time = 100, closed_number = txid_current() \
         WHERE workflow_id IN ('order-5', 'order-0')";
    for server in Server::all() {
        listings::closes_in_flight_keep_their_position(server, CLOSE).await;
    }
}

/// Transaction ids restart after a dump is restored. The restored runs count as closed earlier.
#[tokio::test]
async fn restored_rows_count_as_closed_earlier() {
    let server = Server::newest();
    let options = server.new_schema().await;
    let store = PostgresStore::open(options.clone()).await.unwrap();
    let range_id = store.acquire_shard(SHARD, "me").await.unwrap().range_id;
    for n in 0..6 {
        let closed_at = (n % 2 == 0).then(|| 100 + i64::from(n));
        store.commit(showing(range_id, n, None, shown(n, closed_at))).await.unwrap();
    }
    let whole = ["order-5", "order-3", "order-1", "order-4", "order-2", "order-0"];
    assert_eq!(rest(&store, None).await, whole);
    run(&mut server.raw(&options).await, "UPDATE visibility SET closed_number = closed_number + 1000000000000").await;
    assert_ne!(rest(&store, None).await, whole);
    let store = PostgresStore::open(options).await.unwrap();
    assert_eq!(rest(&store, None).await, whole);
}

#[tokio::test]
async fn a_listing_follows_a_bounded_number_of_closes() {
    let close = |from, to| {
        format!(
            "INSERT INTO visibility (run, scope, archetype, workflow_id, run_id, type_name, task_queue, start_time, \
             execution_time, status, list_time, closed_number) \
             SELECT int8send(n), (SELECT scope FROM visibility LIMIT 1), 1, 'w', int8send(n), '', '', 1500, 1500, 2, 2500, \
             txid_current() FROM generate_series({from}, {to}) AS n"
        )
    };
    listings::a_listing_follows_a_bounded_number_of_closes(Server::newest(), close).await;
}
