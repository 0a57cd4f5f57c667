//! Simulates many seeds, with one thread for each core.

use std::{
    collections::BTreeMap,
    num::NonZeroUsize,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
    thread,
};

use crate::workload::coverage::Coverage;

use super::{Options, Outcome, Program, simulate};

/// A range of seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seeds {
    /// The first seed.
    pub first: u64,
    /// The number of seeds.
    pub count: u64,
    /// If set, no further seed starts after a violation.
    pub until_broken: bool,
}

/// Totals over many seeds.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The number of seeds that violated an invariant.
    pub failed: u64,
    /// The number of seeds that were simulated.
    pub seeds: u64,
    /// Simulated time in seconds.
    pub seconds: f64,
    /// How often each RPC was called.
    pub calls: BTreeMap<String, u64>,
    /// The combined coverage.
    pub reached: Coverage,
    /// A hash of all seeds' events. It shows whether two invocations behaved identically.
    pub fingerprint: u64,
}

impl Report {
    fn add(&mut self, outcome: &Outcome) {
        self.seeds += 1;
        self.failed += u64::from(!outcome.broken.is_empty());
        self.fingerprint = self.fingerprint.wrapping_add(outcome.fingerprint);
        self.seconds += outcome.lasted.as_secs_f64();
        for (name, count) in &outcome.calls {
            *self.calls.entry(name.clone()).or_default() += count;
        }
        self.reached.extend(outcome.reached.iter().cloned());
    }
}

impl Seeds {
    /// Simulates all seeds. Calls `seen` with each outcome as it arrives, and the totals so far.
    ///
    /// # Errors
    ///
    /// A Tokio runtime cannot be created.
    pub fn simulate(
        self,
        options: &Options,
        program: &Arc<dyn Program>,
        mut seen: impl FnMut(&Outcome, &Report),
    ) -> std::io::Result<Report> {
        let next = AtomicU64::new(0);
        let threads = thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let (sender, outcomes) = mpsc::sync_channel(threads);
        thread::scope(|scope| {
            for _ in 0..threads {
                let (sender, next) = (sender.clone(), &next);
                scope.spawn(move || {
                    loop {
                        let number = next.fetch_add(1, Ordering::Relaxed);
                        if number >= self.count {
                            return;
                        }
                        let outcome = simulate(self.first.wrapping_add(number), options, Arc::clone(program));
                        if sender.send(outcome).is_err() {
                            return;
                        }
                    }
                });
            }
            drop(sender);
            let mut report = Report::default();
            for outcome in outcomes {
                let outcome = outcome?;
                report.add(&outcome);
                seen(&outcome, &report);
                if self.until_broken && report.failed > 0 {
                    next.store(self.count, Ordering::Relaxed);
                }
            }
            Ok(report)
        })
    }
}
