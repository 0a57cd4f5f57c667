//! A consistency check of a whole database, with or without a running server.

use std::sync::Arc;

use async_trait::async_trait;
use perdure_execution::archetype::Registry;
use perdure_kernel::{Clock, ExecutionKey, ServiceResult, ShardMap};
use perdure_persistence::{SharedStore, StoreResult};
use perdure_rpc::jobs::{CheckScope, CheckSummary, Finding, FindingSink, RepairOutcome};

use crate::pace::RateLimiter;

/// Runs and rows per read.
pub(super) const PAGE: usize = 200;

/// Repairs runs. Only a run's shard may change its stored data.
#[async_trait]
pub trait Repairer: Send + Sync {
    /// Asks a run's shard to rewrite the data that is derived from the run's record.
    async fn repair(&self, run: &ExecutionKey) -> ServiceResult<()>;
}

/// A database check and its dependencies.
pub struct Check {
    /// The database.
    pub store: SharedStore,
    /// Its shards.
    pub shard_map: Arc<ShardMap>,
    /// The archetypes that this server knows.
    pub archetypes: Arc<Registry>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Whether the database also holds the visibility records. Records in a separate store are not checked.
    pub checks_visibility: bool,
    /// Repairs runs. Without it, [`CheckScope::repair`] has no effect on runs.
    pub repairer: Option<Arc<dyn Repairer>>,
    /// What to check.
    pub scope: CheckScope,
}

impl std::fmt::Debug for Check {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Check").field("scope", &self.scope).finish_non_exhaustive()
    }
}

/// A check's results so far.
pub(super) struct CheckTally {
    pub(super) summary: CheckSummary,
    sink: Box<dyn FindingSink>,
}

impl CheckTally {
    pub(super) fn new(sink: Box<dyn FindingSink>) -> Self {
        Self { summary: CheckSummary::default(), sink }
    }

    pub(super) async fn add(&mut self, finding: Finding) {
        self.summary.findings += 1;
        if finding.outcome == RepairOutcome::Repaired {
            self.summary.repaired += 1;
        }
        metrics::counter!("scavenger_validation_failures", "failure" => finding.problem).increment(1);
        self.sink.found(finding).await;
    }
}

impl Check {
    /// Checks everything in scope and streams the findings to `sink`.
    ///
    /// # Errors
    ///
    /// The store fails. Earlier findings have already been sent.
    pub async fn run(&self, sink: Box<dyn FindingSink>) -> StoreResult<CheckSummary> {
        let began = self.clock.now();
        let mut tally = CheckTally::new(sink);
        let mut pace = RateLimiter::new(self.scope.rate.unwrap_or(0));
        self.runs(&mut tally, &mut pace).await?;
        if self.checks_visibility {
            self.rows(&mut tally, &mut pace).await?;
        }
        if self.scope.namespace.is_none() {
            self.remains(&mut tally).await?;
        }
        let ended = self.clock.now();
        tally.summary.ended = ended;
        tally.summary.took = ended.since(began);
        Ok(tally.summary)
    }
}
