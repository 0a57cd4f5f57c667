//! Measures the workflows per second that the store alone sustains.
//!
//! ```text
//! cargo run --profile quick -p perdure-persistence-sql --example commit_rate -- [workflows] [directory] [pragma=value]..
//! ```
//!
//! Each shard has one commit of about 20 executions in flight.

mod workload;

use std::{
    env, fs,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use perdure_kernel::ShardId;
use perdure_persistence::{SharedStore, memory::MemoryStore};
use perdure_persistence_sql::{SqliteOptions, SqliteStore, SqliteSynchronous};

use workload::{Failure, WRITES_PER_WORKFLOW, drive};

const SHARDS: u32 = 4;
const EXECUTIONS_PER_COMMIT: usize = 20;

/// Processor time of this process so far and its resident memory in MiB (Linux; zero elsewhere).
fn usage() -> (Duration, u64) {
    const TICKS_PER_SECOND: u64 = 100;
    const PAGE_KIB: u64 = 4;
    let field = |path: &str, index: usize| -> u64 {
        let text = fs::read_to_string(path).unwrap_or_default();
        let fields = text.rsplit_once(") ").map_or(text.as_str(), |(_, after)| after);
        fields.split_whitespace().nth(index).and_then(|field| field.parse().ok()).unwrap_or(0)
    };
    let ticks = field("/proc/self/stat", 11) + field("/proc/self/stat", 12);
    (Duration::from_millis(ticks * 1000 / TICKS_PER_SECOND), field("/proc/self/statm", 1) * PAGE_KIB / 1024)
}

async fn measure(name: &str, store: SharedStore, workflows: usize) -> Result<(), Failure> {
    let (cpu_before, rss_before) = usage();
    let start = Instant::now();
    let per_shard = workflows / SHARDS as usize;
    let shards: Vec<_> = (1..=SHARDS)
        .map(|shard| tokio::spawn(drive(store.clone(), ShardId(shard), per_shard, EXECUTIONS_PER_COMMIT)))
        .collect();
    let mut latencies = Vec::new();
    for shard in shards {
        latencies.append(&mut shard.await??);
    }
    let elapsed = start.elapsed();
    let (cpu, rss) = usage();
    store.close().await;
    latencies.sort_unstable();
    let at = |share: f64| latencies[((latencies.len() - 1) as f64 * share) as usize];
    let workflows = per_shard * SHARDS as usize;
    let writes = workflows as f64 * WRITES_PER_WORKFLOW as f64;
    println!(
        "{name:<26} {:>6.0} workflows/s {:>7.0} execution writes/s {:>6.0} commits/s | commit p50 {:?} p99 {:?} max {:?} | cpu {:.1} us/write | rss +{} MiB",
        workflows as f64 / elapsed.as_secs_f64(),
        writes / elapsed.as_secs_f64(),
        latencies.len() as f64 / elapsed.as_secs_f64(),
        at(0.5),
        at(0.99),
        at(1.0),
        (cpu - cpu_before).as_secs_f64() * 1e6 / writes,
        rss.saturating_sub(rss_before),
    );
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let mut arguments = env::args().skip(1);
    let workflows = arguments.next().map_or(Ok(20_000), |text| text.parse())?;
    let directory = arguments.next().map_or_else(env::temp_dir, PathBuf::from);
    let directory = tempfile::tempdir_in(directory)?;
    let pragmas: Vec<(String, String)> = arguments
        .map(|text| text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())))
        .collect::<Option<_>>()
        .ok_or("a pragma is written name=value")?;
    let file =
        |name: &str| SqliteOptions { pragmas: pragmas.clone(), ..SqliteOptions::file(directory.path().join(name)) };

    let full = SqliteStore::open(file("full.db")).await?;
    measure("sqlite file, full", Arc::new(full), workflows).await?;
    let normal = SqliteOptions { synchronous: SqliteSynchronous::Normal, ..file("normal.db") };
    measure("sqlite file, normal", Arc::new(SqliteStore::open(normal).await?), workflows).await?;
    let memory = SqliteStore::open(SqliteOptions::memory()).await?;
    measure("sqlite memory", Arc::new(memory), workflows).await?;
    measure("memory store", Arc::new(MemoryStore::new()), workflows).await?;

    for name in ["full.db", "normal.db"] {
        let bytes = fs::metadata(directory.path().join(name))?.len();
        let start = Instant::now();
        let store = SqliteStore::open(file(name)).await?;
        println!("{name}: {} MiB, opened again in {:?}", bytes >> 20, start.elapsed());
        drop(store);
    }
    Ok(())
}
