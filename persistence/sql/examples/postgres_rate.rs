//! Measures commits on PostgreSQL: latency, and CPU time in the client and the database.
//!
//! ```text
//! cargo run --profile quick -p perdure-persistence-sql --example postgres_rate -- [version] [workflows]
//! ```
//!
//! It starts its own server with fsync enabled (`tests/services`). Each writer is a shard with one commit in flight.

#![allow(clippy::unwrap_used)]

#[allow(dead_code, reason = "the tests use more of it")]
#[path = "../tests/postgres/server.rs"]
mod server;
mod workload;

use std::{env, fs, sync::Arc, time::Instant};

use perdure_kernel::ShardId;
use perdure_persistence::SharedStore;
use perdure_persistence_sql::PostgresStore;

use server::Server;
use workload::{Failure, WRITES_PER_WORKFLOW, drive};

/// (Writers, executions in a commit).
const LOADS: [(u32, usize); 6] = [(1, 1), (1, 20), (4, 1), (16, 1), (16, 5), (16, 20)];

/// Processor time of a process in milliseconds, with that of its children that have ended, and its parent (Linux).
fn used(process: &str) -> Option<(u64, String)> {
    const MS_PER_TICK: u64 = 10;
    let text = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    let fields: Vec<&str> = text.rsplit_once(") ")?.1.split_whitespace().collect();
    let ticks: u64 = fields[11..15].iter().filter_map(|field| field.parse::<u64>().ok()).sum();
    Some((ticks * MS_PER_TICK, fields[1].to_owned()))
}

/// Processor time of a server and its processes.
fn used_by_server(server: &str) -> u64 {
    let processes = fs::read_dir("/proc").unwrap().filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let used = processes.filter_map(|process| {
        let (used, parent) = used(&process)?;
        (process == server || parent == server).then_some(used)
    });
    used.sum()
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let mut arguments = env::args().skip(1);
    let version = arguments.next().unwrap_or_else(|| "18".to_owned());
    let workflows: usize = arguments.next().map_or(Ok(4000), |text| text.parse())?;
    let server = Server::start(&format!("{version}-sync"));
    let process = server.process();
    for (writers, per_commit) in LOADS {
        let store: SharedStore = Arc::new(PostgresStore::open(server.new_schema().await).await?);
        let (here, there, start) = (used("self").unwrap().0, used_by_server(&process), Instant::now());
        let each = workflows.div_ceil(writers as usize);
        let shards = (1..=writers).map(|shard| tokio::spawn(drive(store.clone(), ShardId(shard), each, per_commit)));
        let mut latencies = Vec::new();
        for shard in shards.collect::<Vec<_>>() {
            latencies.append(&mut shard.await??);
        }
        let elapsed = start.elapsed().as_secs_f64();
        let (here, there) = (used("self").unwrap().0 - here, used_by_server(&process) - there);
        latencies.sort_unstable();
        let at = |share: f64| latencies[((latencies.len() - 1) as f64 * share) as usize];
        let commits = latencies.len() as f64;
        let writes = (each * writers as usize) as f64 * WRITES_PER_WORKFLOW as f64;
        println!(
            "{writers:>2} writers, {per_commit:>2} a commit: {:>6.0} commits/s {:>6.0} writes/s | p50 {:>7.2?} p99 {:>7.2?} | \
             us of processor a commit: {:>4.0} here {:>5.0} database, a write: {:>4.0} here {:>5.0} database",
            commits / elapsed,
            writes / elapsed,
            at(0.5),
            at(0.99),
            here as f64 * 1e3 / commits,
            there as f64 * 1e3 / commits,
            here as f64 * 1e3 / writes,
            there as f64 * 1e3 / writes,
        );
        store.close().await;
    }
    Ok(())
}
