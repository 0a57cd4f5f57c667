//! A database that is restored on the same server.

use perdure_persistence::{ClusterStore, ShardStore, StoreErrorKind};
use perdure_persistence_sql::MysqlStore;
use sqlx::{MySqlConnection, Row};

use super::{SHARD, Server, commit, server::run, servers::until};

async fn number(conn: &mut MySqlConnection, query: &'static str) -> i64 {
    sqlx::raw_sql(query).fetch_one(conn).await.unwrap().get_unchecked(0)
}

#[tokio::test]
async fn no_lease_outlives_the_load_of_a_dump() {
    const CREATED: &str = "SELECT CAST(unix_timestamp(create_time) AS SIGNED) FROM information_schema.tables \
         WHERE table_schema = database() AND table_name = 'timer'";
    let server = Server::newest();
    let options = server.new_database();
    let (store, mut raw) = (MysqlStore::open(options.clone()).await.unwrap(), server.raw(&options).await);
    let lease = store.acquire_shard(SHARD, "node").await.unwrap().range_id;
    let identity = store.server_identity().await.unwrap();
    run(&mut raw, "CREATE TABLE dump LIKE timer").await;
    store.commit(commit(SHARD, lease, 1, None)).await.unwrap();
    assert_eq!(store.server_identity().await.unwrap(), identity, "writes and other tables change nothing");

    // Creation times have a resolution of one second.
    let created = number(&mut raw, CREATED).await;
    until("the table is newer", async || {
        run(&mut raw, "DROP TABLE timer; CREATE TABLE timer LIKE dump").await;
        (number(&mut raw, CREATED).await != created).then_some(())
    })
    .await;
    assert_ne!(store.server_identity().await.unwrap(), identity);
    assert_eq!(store.commit(commit(SHARD, lease, 2, None)).await.unwrap_err().kind, StoreErrorKind::LeaseLost);
    let lease = store.acquire_shard(SHARD, "node").await.unwrap().range_id;
    store.commit(commit(SHARD, lease, 2, None)).await.unwrap();
    store.close().await;
}

/// A restored data directory holds an identity with the start time of the server that wrote it.
#[tokio::test]
async fn no_lease_outlives_a_restart() {
    let server = Server::newest();
    let options = server.new_database();
    let (store, mut raw) = (MysqlStore::open(options.clone()).await.unwrap(), server.raw(&options).await);
    let lease = store.acquire_shard(SHARD, "node").await.unwrap().range_id;
    let status = "SELECT unix_timestamp(); SHOW GLOBAL STATUS LIKE 'Uptime'";
    run(&mut raw, "SET timestamp = unix_timestamp()").await;
    let rows = sqlx::raw_sql(status).fetch_all(&mut raw).await.unwrap();
    let started = rows[0].get_unchecked::<i64, _>(0) - rows[1].get_unchecked::<i64, _>(1);
    run(&mut raw, &format!("UPDATE database_server SET identity = replace(identity, '/{started}', '/1')")).await;
    assert_eq!(store.commit(commit(SHARD, lease, 1, None)).await.unwrap_err().kind, StoreErrorKind::LeaseLost);
    store.close().await;
}
