//! Measures list and count latency over many executions.
//!
//! ```text
//! cargo run --profile quick -p perdure-persistence-sql --example visibility -- [executions] [file | postgres:VERSION | mysql:HOST:PORT]
//! ```
//!
//! Fills a database unless it exists. For each filter it times a first page of 20, a later page and a count. The
//! figures are for warm reads by one client. It starts a PostgreSQL server itself (`tests/services`). A MySQL server
//! must already run and accept `root` without a password.

#![allow(clippy::unwrap_used)]

#[path = "workload/queries.rs"]
mod queries;
#[allow(dead_code, reason = "the tests use more of it")]
#[path = "../tests/postgres/server.rs"]
mod server;

use std::{env, path::PathBuf, sync::Arc, time::Instant};

use bytes::Bytes;
use perdure_kernel::{ShardId, VisibilityRecord};
use perdure_persistence::{
    SharedStore,
    shard::{ExecutionOp, ExecutionWrite, ShardCommit, VisibilityWrite},
};
use perdure_persistence_sql::{MysqlStore, PostgresStore, ServerAddress, ServerOptions, SqliteOptions, SqliteStore};

use queries::Failure;

const SHARD: ShardId = ShardId(1);
const BATCH: usize = 500;
const DATABASE: &str = "visibility";

async fn fill(store: &SharedStore, executions: i64) -> Result<(), Failure> {
    let began = Instant::now();
    let range_id = store.acquire_shard(SHARD, "bench").await?.range_id;
    let write = |record: VisibilityRecord| {
        let op = ExecutionOp::Put {
            expected_version: None,
            version: 1,
            record: Bytes::from_static(b"r"),
            items_put: Vec::new(),
            items_deleted: Vec::new(),
            history: Vec::new(),
            visibility: Some(VisibilityWrite { record: Box::new(record.clone()), attributes_changed: true }),
        };
        ExecutionWrite { key: record.key, op, current: None }
    };
    let mut writes = queries::records(executions).map(write);
    loop {
        let executions: Vec<ExecutionWrite> = writes.by_ref().take(BATCH).collect();
        if executions.is_empty() {
            break;
        }
        store.commit(ShardCommit { executions, ..ShardCommit::new(SHARD, range_id) }).await?;
    }
    println!("{executions} executions written in {:.1?}", began.elapsed());
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let mut arguments = env::args().skip(1);
    let executions: i64 = arguments.next().map_or(Ok(1_000_000), |text| text.parse())?;
    let place = arguments.next();
    let server = place.as_deref().and_then(|place| place.strip_prefix("postgres:")).map(server::Server::start);
    let mysql = place.as_deref().and_then(|place| place.strip_prefix("mysql:")?.rsplit_once(':'));
    let (store, is_new): (SharedStore, bool) = match (&server, mysql) {
        (Some(server), _) => {
            let options = ServerOptions { database: DATABASE.to_owned(), ..server.new_database() };
            let is_new = PostgresStore::schema(options.clone()).await?.found == 0;
            (Arc::new(PostgresStore::open(options).await?), is_new)
        }
        (None, Some((host, port))) => {
            let address = ServerAddress::Tcp { host: host.to_owned(), port: port.parse()? };
            let options = ServerOptions::new(address, DATABASE.to_owned(), "root");
            let is_new = MysqlStore::schema(options.clone()).await?.found == 0;
            (Arc::new(MysqlStore::open(options).await?), is_new)
        }
        (None, None) => {
            let file = place.map_or_else(|| env::temp_dir().join("perdure-visibility.db"), PathBuf::from);
            let is_new = !file.exists();
            (Arc::new(SqliteStore::open(SqliteOptions::file(&file)).await?), is_new)
        }
    };
    if is_new {
        fill(&store, executions).await?;
        if let Some(server) = &server {
            // Autovacuum would do this soon anyway.
            server.run(DATABASE, "VACUUM ANALYZE").await;
        }
    }
    queries::ask_all(&*store, executions).await
}
