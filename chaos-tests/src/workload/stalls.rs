//! Attempts that failed or were slow, from which the impact of each fault is computed.

use std::{cell::RefCell, time::Duration};

use tokio::time::Instant;

use crate::summary::Stall;

/// A request that is answered faster than this has not stalled.
const SLOW: Duration = Duration::from_millis(100);

/// The most stalls that are kept, at 40 bytes each. Later ones are dropped.
const KEPT_MAX: usize = 1_000_000;

/// For each stall: when its request began, when the attempt ended, and whether it failed.
#[derive(Default)]
pub(super) struct Stalls(RefCell<Vec<(Instant, Instant, bool)>>);

impl Stalls {
    /// Records the end of an attempt of `rpc`, whose first attempt began at `since`.
    pub(super) fn record(&self, rpc: &str, since: Instant, failed: bool) {
        let mut kept = self.0.borrow_mut();
        // A query waits for a worker, so it can be slow or time out without a fault.
        if rpc != "QueryWorkflow" && (failed || since.elapsed() >= SLOW) && kept.len() < KEPT_MAX {
            kept.push((since, Instant::now(), failed));
        }
    }

    /// All stalls, with times that count from `origin`.
    pub(super) fn since(&self, origin: Instant) -> Vec<Stall> {
        let stall = |&(since, until, failed): &(Instant, Instant, bool)| Stall {
            since: since.saturating_duration_since(origin),
            until: until.saturating_duration_since(origin),
            failed,
        };
        self.0.borrow().iter().map(stall).collect()
    }
}
