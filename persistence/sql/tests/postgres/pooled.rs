//! The store behind PgBouncer in transaction mode, where a session of the server serves many clients in turn.

use std::sync::{Arc, OnceLock};

use perdure_persistence::{ClusterStore, ShardStore, VisibilityStore, conformance::Subject};
use perdure_persistence_sql::{PostgresStore, ServerAddress, ServerOptions};
use sqlx::Row;
use tokio::task::JoinSet;

use super::Server;
use crate::servers::{
    SHARD,
    listings::{namespace, query, showing, shown},
};

const CALLERS: u32 = 8;

/// A schema of its own, through a pooler.
async fn through(pooler: &Server) -> ServerOptions {
    let address = ServerAddress::Tcp { host: "127.0.0.1".to_owned(), port: pooler.port };
    ServerOptions { address, ..Server::start("18").new_schema().await }
}

fn pooler() -> &'static Server {
    static POOLER: OnceLock<Server> = OnceLock::new();
    POOLER.get_or_init(|| Server::pooler().expect("apt-get install pgbouncer"))
}

async fn pooled() -> Subject {
    Subject::new(Arc::new(PostgresStore::open(through(pooler()).await).await.unwrap()))
}

perdure_persistence::conformance_suite!(pooled);
perdure_persistence::several_nodes_suite!(pooled);

/// Each caller's statement has a different shape, so running another caller's fails or gives a wrong count.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn callers_never_run_each_others_statements() {
    let store = Arc::new(PostgresStore::open(through(pooler()).await).await.unwrap());
    let range_id = store.acquire_shard(SHARD, "me").await.unwrap().range_id;
    for n in 0..CALLERS {
        store.commit(showing(range_id, n, None, shown(n, None))).await.unwrap();
    }
    let mut callers = JoinSet::new();
    for caller in 1..=CALLERS {
        let store = Arc::clone(&store);
        let ids = (0..caller).map(|n| format!("WorkflowId = '{}'", shown(n, None).key.business.business_id));
        let filter = query(&ids.collect::<Vec<_>>().join(" OR "));
        callers.spawn(async move {
            for _ in 0..50 {
                assert_eq!(store.count_visibility(&namespace(), &filter).await, Ok(caller.into()));
                let page = store.list_visibility(&namespace(), &filter, None, 100).await.unwrap();
                assert_eq!(page.records.len(), caller as usize);
            }
        });
    }
    callers.join_all().await;
    store.close().await;
}

#[tokio::test]
async fn no_setting_stays_in_a_session() {
    const SET: &str = "SELECT count(*) FROM pg_settings WHERE source = 'session' \
         AND name IN ('search_path', 'statement_timeout', 'enable_seqscan', 'jit')";
    // A database of its own: the pooler has one session with it, which the store has used.
    let options = pooler().new_database();
    Server::start("18").run("postgres", &format!("CREATE DATABASE {}", options.database)).await;
    let store = PostgresStore::open(options.clone()).await.unwrap();
    store.cluster_record("x").await.unwrap();
    let mut other = pooler().connect(&options.database).await;
    assert_eq!(sqlx::raw_sql(SET).fetch_one(&mut other).await.unwrap().get::<i64, _>(0), 0);
    store.close().await;
}
