//! A separate visibility store built on any store that writes visibility records in its commits.
//!
//! Changes from the shards' visibility queues are committed as runs that hold only a version and a visibility record.
//! The store's version preconditions then decide which of two changes is newer, so no store needs extra tables.
//!
//! Runs map to shards as in the main database. While each main shard has one owner, no two nodes contend for a lease
//! here. If they do, the loser reacquires it.

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
    future::Future,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use perdure_kernel::{Clock, ExecutionKey, NamespaceId, ShardId, ShardMap, Timestamp, VisibilityRecord};
use perdure_visibility::{GroupBy, Query};
use tokio::sync::Mutex as Turn;

use crate::{
    Operation, SharedStore, StoreError, StoreErrorKind, StoreResult, VisibilityChange, VisibilityStore,
    VisibilityWriter,
    decorator::Interceptor,
    key::{self, RunKey},
    shard::{ExecutionOp, ExecutionWrite, ShardCommit, TimerRow, VisibilityWrite},
    visibility::{Page, Position},
};

/// Version of a removed run's tombstone. No version is higher.
const REMOVED: i64 = i64::MAX;

/// How long a tombstone is kept. An abandoned write may arrive this late.
const REMOVED_KEPT: Duration = Duration::from_secs(3600);

/// Maximum tombstones that one write purges.
const FORGOTTEN_MAX: usize = 256;

/// Maximum cached row versions per shard. The cache is cleared when it exceeds this.
const KNOWN_MAX: usize = 4096;

/// Writes start at multiples of this interval, so the store can group those of all shards into one transaction.
/// Meanwhile changes wait in the shards' queues and coalesce to one row per run.
const BEAT: Duration = Duration::from_millis(100);

/// A write of this many rows does not wait for the interval. That happens when a queue lags or during a rebuild.
const ENOUGH: usize = 128;

/// Maximum attempts of a write when another node takes the lease or changes a run.
const TRIES: usize = 10;

/// A visibility store kept in a database other than the main one.
pub struct ListsBeside {
    store: SharedStore,
    map: ShardMap,
    owner: String,
    clock: Arc<dyn Clock>,
    shards: Mutex<HashMap<ShardId, Arc<Turn<VisibilityShard>>>>,
}

/// How a write treats existing rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriteMode {
    /// Replaces older rows.
    Write,
    /// Also replaces rows of the same version.
    Rewrite,
    /// Deletes the rows and their versions.
    Forget,
}

/// This node's state for one visibility shard.
#[derive(Debug, Default)]
struct VisibilityShard {
    /// The lease. `None` if it is not held, or if the outcome of the last write is unknown.
    range_id: Option<i64>,
    /// When tombstones are next purged.
    forgets_at: Timestamp,
    known: VersionCache,
}

/// Cached versions of the rows that this node wrote under its lease.
#[derive(Debug, Default)]
struct VersionCache {
    /// The cache is complete for runs that started after this time.
    since: Timestamp,
    versions: HashMap<ExecutionKey, i64>,
}

impl VersionCache {
    fn new(since: Timestamp) -> Self {
        Self { since, versions: HashMap::new() }
    }

    /// The cached version of a run's row: `Some(None)` if there is no row, `None` on a cache miss.
    fn version(&self, key: &ExecutionKey, newest: LatestChange<'_>) -> Option<Option<i64>> {
        let is_new = || newest.record().is_some_and(|record| record.start_time > self.since);
        self.versions.get(key).map(|version| Some(*version)).or_else(|| is_new().then_some(None))
    }

    fn learn(&mut self, changes: &BTreeMap<&ExecutionKey, LatestChange<'_>>, now: Timestamp) {
        for (key, newest) in changes {
            let version = self.versions.entry((*key).clone()).or_insert(i64::MIN);
            *version = newest.version().max(*version);
        }
        if self.versions.len() > KNOWN_MAX {
            *self = Self::new(now);
        }
    }
}

impl fmt::Debug for ListsBeside {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ListsBeside").field("backend", &self.store.backend()).finish_non_exhaustive()
    }
}

impl ListsBeside {
    /// Keeps visibility in `store` for a main database with `shards` shards. The caller closes `store`; see
    /// [`ClosesToo`].
    pub fn new(store: SharedStore, shards: u32, owner: impl Into<String>, clock: Arc<dyn Clock>) -> Self {
        Self { store, map: ShardMap::uniform(shards), owner: owner.into(), clock, shards: Mutex::default() }
    }

    async fn write_all(&self, changes: &[VisibilityChange], mode: WriteMode) -> StoreResult<()> {
        let mut shards: BTreeMap<ShardId, BTreeMap<&ExecutionKey, LatestChange<'_>>> = BTreeMap::new();
        for change in changes {
            let of_shard = shards.entry(self.map.shard_of(&change.key().business)).or_default();
            let (newest, change) = (of_shard.entry(change.key()), LatestChange::of(change));
            let newest = newest.or_insert(change);
            if change.version() > newest.version() {
                *newest = change;
            }
        }
        for (id, changes) in shards {
            self.write(id, &changes, mode).await?;
        }
        Ok(())
    }

    async fn write(
        &self,
        id: ShardId,
        changes: &BTreeMap<&ExecutionKey, LatestChange<'_>>,
        mode: WriteMode,
    ) -> StoreResult<()> {
        let held = {
            let mut shards = self.shards.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(shards.entry(id).or_default())
        };
        let mut held = held.lock().await;
        let mut last = None;
        for _ in 0..TRIES {
            // If this call is cancelled, the next lease fences the write in flight.
            let range_id = match held.range_id.take() {
                Some(range_id) => range_id,
                None => {
                    let range_id = self.store.acquire_shard(id, &self.owner).await?.range_id;
                    held.known = VersionCache::new(self.clock.now());
                    range_id
                }
            };
            let now = self.clock.now();
            let known = last.is_none().then_some(&held.known);
            let mut commit = self.commit(ShardCommit::new(id, range_id), changes, (known, mode), now).await?;
            let forgets = now >= held.forgets_at;
            if forgets {
                self.forget(&mut commit, changes, now).await?;
            }
            match self.store.commit(commit).await {
                Ok(()) => {
                    held.range_id = Some(range_id);
                    match mode {
                        WriteMode::Write | WriteMode::Rewrite => held.known.learn(changes, now),
                        WriteMode::Forget => held.known = VersionCache::new(now),
                    }
                    if forgets {
                        held.forgets_at = now + REMOVED_KEPT / 10;
                    }
                    return self.remove_rows(changes).await;
                }
                Err(error) if matches!(error.kind, StoreErrorKind::LeaseLost | StoreErrorKind::Conflict) => {
                    // Nothing was written. A conflict implies that the lease is still held.
                    held.range_id = (error.kind == StoreErrorKind::Conflict).then_some(range_id);
                    last = Some(error);
                }
                Err(error) => return Err(error),
            }
        }
        let why = last.map_or_else(String::new, |error| error.message);
        Err(StoreError::new(StoreErrorKind::Unavailable, Operation::WriteVisibility.name(), why))
    }

    /// Commits the changes that are newer than the stored rows.
    async fn commit(
        &self,
        mut commit: ShardCommit,
        changes: &BTreeMap<&ExecutionKey, LatestChange<'_>>,
        (known, mode): (Option<&VersionCache>, WriteMode),
        now: Timestamp,
    ) -> StoreResult<ShardCommit> {
        for (key, newest) in changes {
            if mode == WriteMode::Forget {
                commit.executions.push(ExecutionWrite { key: (*key).clone(), op: ExecutionOp::Delete, current: None });
                continue;
            }
            let there = match known.and_then(|known| known.version(key, *newest)) {
                Some(there) => there,
                None => self.store.load_execution(commit.shard, key).await?.map(|run| run.version),
            };
            let version = newest.version();
            let rewrites = mode == WriteMode::Rewrite && newest.record().is_some();
            if there.is_some_and(|there| there > version || (there == version && !rewrites)) {
                continue;
            }
            let visibility = newest
                .record()
                .map(|record| VisibilityWrite { record: Box::new(record.clone()), attributes_changed: true });
            if visibility.is_none() {
                let task = Bytes::from(RunKey::new(commit.shard, key).into_run());
                // If two runs collide on id and time, only one tombstone is purged and the other stays.
                let id = i64::from_be_bytes(key::digest(&task).to_be_bytes()[..8].try_into().unwrap_or_default());
                commit.timers.push(TimerRow { fire_at: now + REMOVED_KEPT, id, task });
            }
            let op = ExecutionOp::Put {
                expected_version: there,
                version,
                record: Bytes::new(),
                items_put: Vec::new(),
                items_deleted: Vec::new(),
                history: Vec::new(),
                visibility,
            };
            commit.executions.push(ExecutionWrite { key: (*key).clone(), op, current: None });
        }
        Ok(commit)
    }

    /// Adds the deletion of expired tombstones to the commit.
    async fn forget(
        &self,
        commit: &mut ShardCommit,
        changes: &BTreeMap<&ExecutionKey, LatestChange<'_>>,
        now: Timestamp,
    ) -> StoreResult<()> {
        let from = (Timestamp::EPOCH, 0);
        let old = self.store.read_timers(commit.shard, from, now, FORGOTTEN_MAX).await?;
        let Some(last) = old.last() else { return Ok(()) };
        // A full page may have left more timers at its last instant.
        let behind = if old.len() < FORGOTTEN_MAX { Duration::from_nanos(1) } else { Duration::ZERO };
        commit.timer_ack = Some(last.fire_at + behind);
        let runs = old.iter().filter_map(|row| key::decode_run(&row.task));
        commit.executions.extend(runs.filter(|run| !changes.contains_key(run)).map(|key| ExecutionWrite {
            key,
            op: ExecutionOp::Delete,
            current: None,
        }));
        Ok(())
    }

    /// Deletes the visibility rows of removed runs. Their tombstones prevent further writes.
    async fn remove_rows(&self, changes: &BTreeMap<&ExecutionKey, LatestChange<'_>>) -> StoreResult<()> {
        let removed = changes.iter().filter(|(_, newest)| newest.record().is_none());
        let removed: Vec<ExecutionKey> = removed.map(|(key, _)| (*key).clone()).collect();
        if removed.is_empty() { Ok(()) } else { self.store.remove_visibility(&removed).await }
    }
}

/// The latest of several changes to one run.
#[derive(Clone, Copy)]
enum LatestChange<'a> {
    Put(&'a VisibilityRecord, i64),
    Remove,
}

impl<'a> LatestChange<'a> {
    fn of(change: &'a VisibilityChange) -> Self {
        match change {
            VisibilityChange::Put { record, version } => Self::Put(record, *version),
            VisibilityChange::Remove { .. } => Self::Remove,
        }
    }

    fn version(self) -> i64 {
        match self {
            Self::Put(_, version) => version,
            Self::Remove => REMOVED,
        }
    }

    fn record(self) -> Option<&'a VisibilityRecord> {
        match self {
            Self::Put(record, _) => Some(record),
            Self::Remove => None,
        }
    }
}

#[async_trait]
impl VisibilityWriter for ListsBeside {
    async fn write_visibility(&self, changes: Vec<VisibilityChange>) -> StoreResult<()> {
        if changes.len() < ENOUGH {
            let beat = i64::try_from(BEAT.as_nanos()).unwrap_or(i64::MAX);
            let left = beat - self.clock.now().as_nanos().rem_euclid(beat);
            tokio::time::sleep(Duration::from_nanos(left.unsigned_abs())).await;
        }
        self.write_all(&changes, WriteMode::Write).await
    }

    async fn rewrite_visibility(&self, changes: Vec<VisibilityChange>) -> StoreResult<()> {
        self.write_all(&changes, WriteMode::Rewrite).await
    }

    async fn forget_visibility(&self, runs: &[ExecutionKey]) -> StoreResult<Duration> {
        let removals: Vec<_> = runs.iter().map(|key| VisibilityChange::Remove { key: key.clone() }).collect();
        self.write_all(&removals, WriteMode::Forget).await.map(|()| Duration::ZERO)
    }

    async fn visibility_versions(&self, runs: &[ExecutionKey]) -> StoreResult<Vec<Option<i64>>> {
        let mut versions = Vec::with_capacity(runs.len());
        for key in runs {
            let row = self.store.load_execution(self.map.shard_of(&key.business), key).await?;
            versions.push(row.map(|row| row.version).filter(|version| *version != REMOVED));
        }
        Ok(versions)
    }

    fn visibility_backend(&self) -> &'static str {
        self.store.backend()
    }
}

#[async_trait]
impl VisibilityStore for ListsBeside {
    async fn list_visibility(
        &self,
        namespace: &NamespaceId,
        query: &Query,
        after: Option<&Position>,
        limit: usize,
    ) -> StoreResult<Page> {
        self.store.list_visibility(namespace, query, after, limit).await
    }

    async fn count_visibility(&self, namespace: &NamespaceId, query: &Query) -> StoreResult<u64> {
        self.store.count_visibility(namespace, query).await
    }

    async fn count_visibility_groups(
        &self,
        namespace: &NamespaceId,
        query: &Query,
        by: &GroupBy,
    ) -> StoreResult<Vec<(String, u64)>> {
        self.store.count_visibility_groups(namespace, query, by).await
    }
}

/// An interceptor that closes a second store after the decorated one.
pub struct ClosesToo(pub SharedStore);

impl Interceptor for ClosesToo {
    fn around<T: Send>(
        &self,
        _operation: Operation,
        call: impl Future<Output = StoreResult<T>> + Send,
    ) -> impl Future<Output = StoreResult<T>> + Send {
        call
    }

    async fn close(&self, inner: impl Future<Output = ()> + Send) {
        inner.await;
        self.0.close().await;
    }
}

impl fmt::Debug for ClosesToo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClosesToo")
    }
}

#[cfg(test)]
mod tests {
    use perdure_kernel::clock::ManualClock;

    use super::*;
    use crate::{SeparateVisibility, memory::MemoryStore};

    async fn beside_memory() -> Arc<dyn SeparateVisibility> {
        let clock = Arc::new(ManualClock::new(Timestamp::from_nanos(1)));
        Arc::new(ListsBeside::new(Arc::new(MemoryStore::new()), 4, "test", clock))
    }

    crate::visibility_writer_suite!(beside_memory);
}
