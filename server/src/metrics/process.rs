//! Prometheus's standard process metrics.

use std::{
    fs,
    time::{Duration, SystemTime},
};

use crate::limits;

/// The sampling interval.
const INTERVAL: Duration = Duration::from_secs(10);

/// Keeps the gauges up to date for as long as it is polled.
pub(super) async fn watch() {
    let started = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    metrics::gauge!("process_start_time_seconds").set(started.as_secs_f64());
    metrics::counter!("restarts", "service_name" => "server").increment(1);
    let resident = metrics::gauge!("process_resident_memory_bytes");
    let (open, most) = (metrics::gauge!("process_open_fds"), metrics::gauge!("process_max_fds"));
    let mut ticks = tokio::time::interval(INTERVAL);
    loop {
        ticks.tick().await;
        resident.set(resident_bytes() as f64);
        open.set(open_files() as f64);
        most.set(limits::open_files_max().map_or(f64::INFINITY, |most| most as f64));
    }
}

/// Resident memory from `/proc`; 0 without `/proc`.
pub(crate) fn resident_bytes() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib: Option<u64> = resident.and_then(|text| text.trim().trim_end_matches("kB").trim().parse().ok());
    kib.unwrap_or_default() * 1024
}

/// Open file descriptors, including sockets; 0 without `/proc`.
fn open_files() -> usize {
    fs::read_dir("/proc/self/fd").map_or(0, Iterator::count)
}
