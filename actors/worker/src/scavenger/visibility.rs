//! Checks that a separate visibility store has a correct record for each run, and no other records.
//!
//! Visibility is eventually consistent. A difference is therefore checked again later, and counts only if the run has
//! not changed meanwhile.

use std::{mem, sync::Arc, time::Duration};

use perdure_execution::{
    archetype::Registry,
    audit::{Inconsistency, StoredFacts},
};
use perdure_kernel::{ExecutionKey, ShardMap, Timestamp};
use perdure_persistence::{MaintenanceStore, SharedStore, StoreResult};
use perdure_rpc::jobs::{CheckSummary, Finding, FindingSink, RepairOutcome};

use super::check::{CheckTally, PAGE};
use crate::{cursor::ExecutionCursor, expected::expected, pace::RateLimiter};

/// How long a run's change may take to reach the visibility store.
const LATE: Duration = Duration::from_secs(3);

/// Maximum attempts to check a run that keeps changing.
const LOOKS_MAX: usize = 5;

/// Maximum differences collected before they are checked again.
const SUSPECTS_MAX: usize = 10_000;

/// A check of a separate visibility store, and its dependencies.
pub struct VisibilityCheck {
    /// The main database, with its runs.
    pub store: SharedStore,
    /// Its shards.
    pub shard_map: Arc<ShardMap>,
    /// The archetypes that this server knows.
    pub archetypes: Arc<Registry>,
    /// The visibility store.
    pub visibility_store: Arc<dyn MaintenanceStore>,
    /// Maximum runs and records checked per second; 0 means no limit.
    pub rate: u32,
}

impl std::fmt::Debug for VisibilityCheck {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("VisibilityCheck").field("rate", &self.rate).finish_non_exhaustive()
    }
}

/// A run whose visibility record differed, and the run's version at that time.
type SuspectRecord = (ExecutionKey, Option<i64>);

/// The result of checking a run.
struct RecordCheck {
    /// The run's record version; `None` if the run does not exist.
    version: Option<i64>,
    wrong: Option<Mismatch>,
}

struct Mismatch {
    problem: &'static str,
    text: String,
}

impl VisibilityCheck {
    /// Checks every run and every visibility record, and streams the findings to `sink`.
    ///
    /// # Errors
    ///
    /// One of the stores fails. Earlier findings have already been sent.
    pub async fn run(&self, sink: Box<dyn FindingSink>) -> StoreResult<CheckSummary> {
        let mut tally = CheckTally::new(sink);
        let mut pace = RateLimiter::new(self.rate);
        let mut suspects = Vec::new();
        for shard in self.shard_map.shards() {
            let mut walk = ExecutionCursor::new(shard, None);
            loop {
                let keys = walk.next(&self.store, PAGE).await?;
                if keys.is_empty() {
                    break;
                }
                self.check_records(keys, &mut suspects, &mut pace, &mut tally).await?;
            }
        }
        let mut after: Option<ExecutionKey> = None;
        loop {
            let rows = self.visibility_store.scan_visibility(after.as_ref(), PAGE).await?;
            let Some(last) = rows.last() else { break };
            after = Some(last.key.clone());
            tally.summary.rows += rows.len() as u64;
            let mut strays = Vec::new();
            for row in rows {
                pace.step().await;
                if self.store.load_execution(self.shard_map.shard_of(&row.key.business), &row.key).await?.is_none() {
                    strays.push(row.key);
                }
            }
            self.check_records(strays, &mut suspects, &mut pace, &mut tally).await?;
        }
        self.settle(&mut suspects, &mut tally).await?;
        for remains in self.visibility_store.verify(false).await? {
            tally
                .add(Finding { run: None, problem: remains.problem, text: remains.text, outcome: RepairOutcome::Left })
                .await;
        }
        Ok(tally.summary)
    }

    async fn check_records(
        &self,
        keys: Vec<ExecutionKey>,
        suspects: &mut Vec<SuspectRecord>,
        pace: &mut RateLimiter,
        tally: &mut CheckTally,
    ) -> StoreResult<()> {
        let rows = self.visibility_store.load_visibility(&keys).await?;
        for (key, row) in keys.into_iter().zip(rows) {
            pace.step().await;
            let inspect = self.compare(&key, row).await?;
            if inspect.wrong.is_some() {
                suspects.push((key, inspect.version));
            }
        }
        if suspects.len() >= SUSPECTS_MAX { self.settle(suspects, tally).await } else { Ok(()) }
    }

    /// Checks the suspects again until each is consistent or has stopped changing.
    async fn settle(&self, suspects: &mut Vec<SuspectRecord>, tally: &mut CheckTally) -> StoreResult<()> {
        let mut left = mem::take(suspects);
        for _ in 0..LOOKS_MAX {
            if left.is_empty() {
                return Ok(());
            }
            tokio::time::sleep(LATE).await;
            for (key, before) in mem::take(&mut left) {
                let row = self.visibility_store.load_visibility(std::slice::from_ref(&key)).await?.pop().flatten();
                let RecordCheck { version, wrong: Some(Mismatch { problem, text }) } = self.compare(&key, row).await?
                else {
                    continue;
                };
                if version == before {
                    tally.add(Finding { run: Some(key), problem, text, outcome: RepairOutcome::Left }).await;
                } else {
                    left.push((key, version));
                }
            }
        }
        tally.summary.unsettled += left.len() as u64;
        Ok(())
    }

    /// Compares a run with its visibility record, which was read first.
    async fn compare(
        &self,
        key: &ExecutionKey,
        shown: Option<perdure_kernel::VisibilityRecord>,
    ) -> StoreResult<RecordCheck> {
        let Some(run) = self.store.load_execution(self.shard_map.shard_of(&key.business), key).await? else {
            let wrong = shown.map(|_| Mismatch {
                problem: "row_without_run",
                text: "it has a visibility record, but does not exist".to_owned(),
            });
            return Ok(RecordCheck { version: None, wrong });
        };
        let version = Some(run.version);
        let found = StoredFacts { current: None, history: None, shown, wake_is_there: true };
        // An unreadable run is a problem of the main database, not of visibility.
        let problems = expected(&self.store, &self.archetypes, key, run)
            .await?
            .map_or_else(|_| Vec::new(), |expected| expected.compare(&found, &key.run_id, Timestamp::EPOCH));
        let of_visibility = problems.into_iter().find(|problem| match problem {
            Inconsistency::NotShown | Inconsistency::ShownWrongly { .. } | Inconsistency::ShownInVain => true,
            Inconsistency::Unreadable(_)
            | Inconsistency::UnknownArchetype(_)
            | Inconsistency::NotCurrent { .. }
            | Inconsistency::HistoryBroken { .. }
            | Inconsistency::HistoryEnd { .. }
            | Inconsistency::NotWoken => false,
        });
        let wrong = of_visibility.map(|problem| Mismatch { problem: problem.name(), text: problem.to_string() });
        Ok(RecordCheck { version, wrong })
    }
}
