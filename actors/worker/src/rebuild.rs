//! Rebuilds a visibility store from the runs in the main store.
//!
//! The cluster may keep running and write to the same visibility store. Each record carries its run's version, so an
//! older record never replaces a newer one, in whatever order they arrive.

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, TryStreamExt, stream};
use perdure_execution::archetype::Registry;
use perdure_kernel::{ExecutionKey, NamespaceId, ShardId, ShardMap, backoff};
use perdure_persistence::{
    Operation, SeparateVisibility, SharedStore, StoreError, StoreErrorKind, StoreResult, VisibilityChange,
    visibility::Position,
};
use perdure_visibility::Query;

use crate::{cursor::ExecutionCursor, expected::expected, pace::RateLimiter};

/// Runs and records per read, and records per write.
const PAGE: usize = 500;

/// Maximum concurrent run loads.
const READS: usize = 16;

/// Namespaces per read.
const NAMESPACES: usize = 100;

/// The retry limit and backoff for a write that the visibility store rejects.
const TRIES: i32 = 12;
const RETRY_INITIAL: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(10);

/// A visibility rebuild and its dependencies.
pub struct Rebuild {
    /// The main store, with its runs.
    pub store: SharedStore,
    /// Its shards.
    pub shard_map: Arc<ShardMap>,
    /// The archetypes that this server knows.
    pub archetypes: Arc<Registry>,
    /// The visibility store to rebuild.
    pub visibility_store: Arc<dyn SeparateVisibility>,
    /// Maximum runs read per second; 0 means no limit.
    pub rate: u32,
}

/// A rebuild's progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rebuilt {
    /// Runs that were read.
    pub runs: u64,
    /// Visibility records that were written.
    pub rows: u64,
    /// Runs that are unreadable or have an unknown archetype.
    pub unreadable: u64,
    /// Visibility records that were removed because their runs are gone.
    pub removed: u64,
}

impl std::fmt::Debug for Rebuild {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Rebuild").field("rate", &self.rate).finish_non_exhaustive()
    }
}

impl Rebuild {
    /// Writes a visibility record for each run, then removes the records whose runs are gone. Safe to repeat at any
    /// time.
    ///
    /// # Errors
    ///
    /// One of the stores keeps failing, or keeps records that are newer than their runs. Earlier writes remain.
    pub async fn run(&self, mut progress: impl FnMut(&Rebuilt)) -> StoreResult<Rebuilt> {
        let mut pace = RateLimiter::new(self.rate);
        let (mut rebuilt, forgotten) = self.put_all(&mut pace, &mut progress).await?;
        if let Some(wait) = forgotten {
            tracing::warn!(
                ?wait,
                "rows were newer than their runs, as after a restore; they are deleted and written again"
            );
            tokio::time::sleep(wait).await;
            let (again, forgotten) = self.put_all(&mut pace, &mut progress).await?;
            if forgotten.is_some() {
                let text = "the index stays newer than the database; is another cluster writing to it?";
                return Err(StoreError::new(StoreErrorKind::Conflict, Operation::WriteVisibility.name(), text));
            }
            rebuilt = again;
        }
        let mut after: Option<NamespaceId> = None;
        loop {
            let namespaces = self.store.list_namespaces(after.as_ref(), NAMESPACES).await?;
            let Some(last) = namespaces.last() else { return Ok(rebuilt) };
            after = Some(last.id.clone());
            for namespace in namespaces {
                self.remove_orphans(&namespace.id, &mut pace, &mut rebuilt, &mut progress).await?;
            }
        }
    }

    /// Writes a row for each run. If it had to delete rows instead, it also returns how long the store takes to forget them.
    async fn put_all(
        &self,
        pace: &mut RateLimiter,
        progress: &mut impl FnMut(&Rebuilt),
    ) -> StoreResult<(Rebuilt, Option<Duration>)> {
        let (mut rebuilt, mut forgotten) = (Rebuilt::default(), None);
        for shard in self.shard_map.shards() {
            let mut walk = ExecutionCursor::new(shard, None);
            loop {
                let keys = walk.next(&self.store, PAGE).await?;
                if keys.is_empty() {
                    break;
                }
                for _ in &keys {
                    pace.step().await;
                }
                let ahead = self.put(shard, keys, &mut rebuilt).await?;
                if !ahead.is_empty() {
                    forgotten = forgotten.max(Some(self.visibility_store.forget_visibility(&ahead).await?));
                }
                progress(&rebuilt);
            }
        }
        Ok((rebuilt, forgotten))
    }

    /// Writes the runs' records. Returns the runs whose stored record is newer than the run: the database was restored
    /// to an earlier state, and no write replaces those records.
    async fn put(
        &self,
        shard: ShardId,
        keys: Vec<ExecutionKey>,
        rebuilt: &mut Rebuilt,
    ) -> StoreResult<Vec<ExecutionKey>> {
        let runs = stream::iter(keys).map(async |key| {
            let run = self.store.load_execution(shard, &key).await?;
            StoreResult::Ok((key, run))
        });
        let runs: Vec<_> = runs.buffered(READS).try_collect().await?;
        let (mut changes, mut written) = (Vec::new(), Vec::new());
        for (key, run) in runs {
            // The run was deleted meanwhile.
            let Some(run) = run else { continue };
            rebuilt.runs += 1;
            let version = run.version;
            match expected(&self.store, &self.archetypes, &key, run).await? {
                Ok(expected) => {
                    let Some(record) = expected.shown else { continue };
                    changes.push(VisibilityChange::Put { record: Box::new(record), version });
                    written.push(version);
                }
                Err(problem) => {
                    tracing::warn!(run = ?key, %problem, "a run is left out of the visibility store");
                    rebuilt.unreadable += 1;
                }
            }
        }
        rebuilt.rows += changes.len() as u64;
        let keys: Vec<ExecutionKey> = changes.iter().map(|change| change.key().clone()).collect();
        self.write(changes).await?;
        let found = self.visibility_store.visibility_versions(&keys).await?;
        let mut ahead = Vec::new();
        for ((key, written), found) in keys.into_iter().zip(written).zip(found) {
            // A running cluster may have changed both since the run was read.
            if found > Some(written)
                && self.store.load_execution(shard, &key).await?.is_some_and(|run| found > Some(run.version))
            {
                ahead.push(key);
            }
        }
        Ok(ahead)
    }

    /// Removes orphaned records, whose runs were deleted without an update to this visibility store.
    async fn remove_orphans(
        &self,
        namespace: &NamespaceId,
        pace: &mut RateLimiter,
        rebuilt: &mut Rebuilt,
        progress: &mut impl FnMut(&Rebuilt),
    ) -> StoreResult<()> {
        let everything = Query { filter: None, group_by: None };
        let mut after: Option<Position> = None;
        loop {
            let page = self.visibility_store.list_visibility(namespace, &everything, after.as_ref(), PAGE).await?;
            for _ in &page.records {
                pace.step().await;
            }
            let keys = stream::iter(page.records).map(async |record| {
                let shard = self.shard_map.shard_of(&record.key.business);
                let is_there = self.store.load_execution(shard, &record.key).await?.is_some();
                StoreResult::Ok((!is_there).then_some(VisibilityChange::Remove { key: record.key }))
            });
            let strays: Vec<_> = keys.buffered(READS).try_collect().await?;
            let strays: Vec<VisibilityChange> = strays.into_iter().flatten().collect();
            rebuilt.removed += strays.len() as u64;
            self.write(strays).await?;
            progress(rebuilt);
            after = page.next;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Writes with retries. An overloaded server rejects writes, but soon accepts them again.
    async fn write(&self, changes: Vec<VisibilityChange>) -> StoreResult<()> {
        if changes.is_empty() {
            return Ok(());
        }
        let mut tries = 0;
        loop {
            tries += 1;
            let Err(error) = self.visibility_store.rewrite_visibility(changes.clone()).await else { return Ok(()) };
            let passes = error.kind.may_pass() || error.kind == StoreErrorKind::OutcomeUnknown;
            if !passes || tries == TRIES {
                return Err(error);
            }
            tokio::time::sleep(backoff::exponential(RETRY_INITIAL, 2.0, RETRY_MAX, tries)).await;
        }
    }
}
