//! MySQL-specific visibility tests.

use std::sync::Arc;

use perdure_kernel::VisibilityRecord;
use perdure_persistence::{ShardStore, VisibilityStore};
use perdure_proto::api::common::{Memo, Payload};

use crate::{
    Store,
    server::Server,
    servers::{SHARD, listings},
};

#[tokio::test]
async fn closes_in_flight_keep_their_position() {
    const CLOSE: &str = "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; BEGIN; INSERT INTO closing () VALUES (); UPDATE visibility SET status = 2, list_time = 100, \
         closed_number = last_insert_id() WHERE workflow_id IN ('order-5', 'order-0')";
    for server in Server::all() {
        listings::closes_in_flight_keep_their_position(server, CLOSE).await;
    }
}

#[tokio::test]
async fn a_listing_follows_a_bounded_number_of_closes() {
    const DIGIT: &str = "(SELECT 0 AS d UNION ALL SELECT 1 UNION ALL SELECT 2 UNION ALL SELECT 3 UNION ALL SELECT 4 \
         UNION ALL SELECT 5 UNION ALL SELECT 6 UNION ALL SELECT 7 UNION ALL SELECT 8 UNION ALL SELECT 9)";
    let close = |from, to| {
        let digits = ["a", "b", "c", "d", "e", "f"].map(|name| format!("{DIGIT} AS {name}")).join(", ");
        format!(
            "INSERT INTO closing () VALUES (); INSERT INTO visibility (run, scope, archetype, workflow_id, run_id, \
             run_order, type_name, task_queue, start_time, execution_time, status, list_time, closed_number) \
             SELECT unhex(lpad(hex(n), 32, '0')), s.scope, 1, 'w', n, '', '', '', 1500, 1500, 2, 2500, last_insert_id() \
             FROM (SELECT a.d + 10 * b.d + 100 * c.d + 1000 * d.d + 10000 * e.d + 100000 * f.d AS n FROM {digits}) AS n, \
             (SELECT scope FROM visibility LIMIT 1) AS s WHERE n BETWEEN {from} AND {to}"
        )
    };
    listings::a_listing_follows_a_bounded_number_of_closes(Server::newest(), close).await;
}

/// MariaDB does not count reads by default, so only MySQL can fail this.
#[tokio::test]
async fn a_first_page_looks_at_the_closes_once_however_long_it_is() {
    const READS: &str = "SELECT CAST(coalesce(sum(count_fetch), 0) AS SIGNED) \
         FROM performance_schema.table_io_waits_summary_by_table WHERE object_schema = database() AND object_name = 'closing'";
    const RUNS: u32 = 30;
    let options = Server::newest().new_schema().await;
    let store = Store::open(options.clone()).await.unwrap();
    let range_id = store.acquire_shard(SHARD, "me").await.unwrap().range_id;
    for n in 0..RUNS {
        store.commit(listings::showing(range_id, n, None, listings::shown(n, Some(100)))).await.unwrap();
    }
    let page = store.list_visibility(&listings::namespace(), &listings::query(""), None, 100).await.unwrap();
    assert_eq!(page.records.len(), RUNS as usize);
    let reads: i64 = sqlx::query_scalar(READS).fetch_one(&mut Server::newest().raw(&options).await).await.unwrap();
    assert!(reads < i64::from(5 * RUNS), "{reads}");
}

#[tokio::test]
async fn rows_larger_than_the_sort_buffer_are_listed() {
    let store = Store::open(Server::newest().new_schema().await).await.unwrap();
    let range_id = store.acquire_shard(SHARD, "me").await.unwrap().range_id;
    let note = Payload { data: vec![7; 1 << 20].into(), ..Payload::default() };
    let memo = Arc::new(Memo { fields: [("note".to_owned(), note)].into() });
    for n in 0..3 {
        let record = VisibilityRecord { memo: Arc::clone(&memo), ..listings::shown(n, None) };
        store.commit(listings::showing(range_id, n, None, record)).await.unwrap();
    }
    assert_eq!(listings::rest(&store, None).await, ["order-2", "order-1", "order-0"]);
}
