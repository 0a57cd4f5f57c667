//! Shard commits. Histories are written ahead, then one transaction applies everything else atomically.

use std::{collections::HashMap, sync::atomic::Ordering};

use futures::{StreamExt, TryStreamExt, stream};
use perdure_persistence::{
    Operation, StoreError, StoreErrorKind, StoreResult,
    key::{self, RunKey},
    keyed::{Keyed, PointerMove, conflict, lease_lost},
    shard::{ExecutionOp, HistoryBatch, ItemKey, ShardCommit},
};
use tracing::warn;

use super::{KNOWN_MAX, Shards, WriterState, generation, read::load};
use crate::{
    lease::{held, is_held},
    place::{self, IMMEDIATE_ACK, TIMER_ACK, TIMER_FLOOR},
    pool::Pool,
    rows::{Cells, PartitionWrite, RowCondition},
};

/// Maximum runs whose histories are written or deleted concurrently.
const RUNS_AT_ONCE: usize = 32;

const OPERATION: Operation = Operation::Commit;

pub(crate) async fn commit(pool: &Pool, shards: &Shards, commit: ShardCommit) -> StoreResult<()> {
    let (id, range_id) = (commit.shard, commit.range_id);
    let shows = |op: &ExecutionOp| matches!(op, ExecutionOp::Put { visibility: Some(_), .. });
    if commit.executions.iter().any(|write| shows(&write.op)) {
        let reason_text = "Cassandra does not store visibility records; configure a separate visibility store";
        return Err(StoreError::new(StoreErrorKind::Corrupt, OPERATION.name(), reason_text));
    }
    let place = place::shard(id);
    let shard = shards.get(id).ok_or_else(|| lease_lost(id, 0, range_id))?;
    let mut writing = shard.turn(OPERATION, pool.write_timeout()).await?;
    // Events are written ahead under the lease, so only a lease acquired through this store may write.
    if writing.range_id != range_id {
        return Err(lease_lost(id, writing.range_id, range_id));
    }
    let keyed = Keyed::new(&commit);
    let floor = shard.timer_floor.load(Ordering::Acquire);
    let mut changes = CommitWrites::new(range_id);
    let added = match keyed.moves() {
        Ok(moves) => {
            changes.move_pointers(moves);
            changes.change_runs(pool, shards, &place, &keyed, &mut writing).await
        }
        Err(conflict) => Err(conflict),
    };
    if let Err(error) = added {
        // `LeaseLost` takes precedence over `Conflict`.
        let now = held(pool, OPERATION, &place).await?;
        return Err(if now == range_id { error } else { lease_lost(id, now, range_id) });
    }
    let new_floor = changes.change_tasks(&commit, floor);
    if writing.stored_floor.take() != Some(new_floor) {
        changes.list.push(PartitionWrite::Put(TIMER_FLOOR.to_vec(), Cells::version(new_floor)));
    }
    // Lower the floor first: reads must not miss a timer even while the write's outcome is unknown.
    shard.timer_floor.fetch_min(new_floor, Ordering::AcqRel);

    let CommitWrites { list, histories, removed, versions } = changes;
    let epoch = writing.epoch();
    writing.unsettled = true;
    let mut ahead = Vec::with_capacity(histories.len());
    for (run, batches) in histories {
        ahead.push(pool.write_ahead(run, epoch, batches));
    }
    stream::iter(ahead).buffer_unordered(RUNS_AT_ONCE).try_collect::<Vec<()>>().await?;
    if !pool.change(OPERATION, &place, list).await? {
        let now = held(pool, OPERATION, &place).await?;
        return Err(if now == range_id {
            conflict("a run's version or a current run is not what the write expected".to_owned())
        } else {
            lease_lost(id, now, range_id)
        });
    }
    writing.unsettled = false;
    writing.stored_floor = Some(new_floor);
    writing.known.extend(versions);
    shard.timer_floor.store(new_floor, Ordering::Release);
    let mut removals = Vec::with_capacity(removed.len());
    for run in removed {
        removals.push(pool.remove_history(OPERATION, run));
    }
    let removals = stream::iter(removals).buffer_unordered(RUNS_AT_ONCE);
    for error in removals.collect::<Vec<_>>().await.into_iter().filter_map(Result::err) {
        // Nothing references the history any more. `verify` finds what is left.
        warn!(%error, "failed to delete the history of a deleted run");
    }
    Ok(())
}

/// Everything that a commit writes.
struct CommitWrites<'a> {
    /// The transaction.
    list: Vec<PartitionWrite<'a>>,
    /// The histories written ahead of the transaction.
    histories: Vec<(&'a [u8], &'a [HistoryBatch])>,
    /// Runs whose histories are deleted after the transaction.
    removed: Vec<&'a [u8]>,
    /// The run versions to cache once the transaction is applied.
    versions: HashMap<u128, i64>,
}

impl<'a> CommitWrites<'a> {
    fn new(range_id: i64) -> Self {
        Self { list: vec![is_held(range_id)], histories: Vec::new(), removed: Vec::new(), versions: HashMap::new() }
    }

    fn move_pointers(&mut self, moves: std::collections::BTreeMap<&[u8], PointerMove<'_>>) {
        for (business, moved) in moves {
            let pointer = place::pointer(business);
            let expected = RowCondition::Value(moved.expected.map(|run_id| key::run_id(run_id).into()));
            self.list.push(match moved.becomes {
                Some(run_id) => PartitionWrite::PutIf(pointer, expected, Cells::version(0).value(key::run_id(run_id))),
                None => PartitionWrite::DeleteIf(pointer, expected),
            });
        }
    }

    async fn change_runs(
        &mut self,
        pool: &Pool,
        shards: &Shards,
        place: &[u8],
        keyed: &'a Keyed<'a>,
        writing: &mut WriterState,
    ) -> StoreResult<()> {
        let appended = |op: &ExecutionOp| match op {
            ExecutionOp::Put { history, expected_version, .. } => (!history.is_empty()).then_some(*expected_version),
            ExecutionOp::Delete => None,
        };
        // A write that may fail must never overwrite referenced events. A write that does not continue from this
        // owner's last version therefore uses a new epoch.
        let leaves = keyed.executions().any(|(key, write)| {
            let known = writing.known.get(&shards.digest(key.run())).copied();
            appended(&write.op).is_some_and(|expected| known.is_some() && known != expected)
        });
        if writing.unsettled || leaves || writing.known.len() > KNOWN_MAX {
            writing.begin_try();
        }
        for (key, write) in keyed.executions() {
            let digest = shards.digest(key.run());
            match &write.op {
                ExecutionOp::Put { version, .. } => {
                    let is_known = writing.known.contains_key(&digest);
                    let appends = appended(&write.op).is_some();
                    if appends || is_known {
                        self.versions.insert(digest, *version);
                    }
                    let epoch = (appends && !is_known).then(|| writing.epoch());
                    self.put(pool, place, key, &write.op, epoch).await?;
                }
                ExecutionOp::Delete => {
                    self.list.push(PartitionWrite::DeleteRange(place::run(key.run()), place::run_end(key.run())));
                    self.removed.push(key.run());
                    // If the run is recreated, it must not continue the old epoch.
                    if writing.known.contains_key(&digest) {
                        self.versions.insert(digest, i64::MIN);
                    }
                }
            }
        }
        Ok(())
    }

    /// `epoch` is the run's new history epoch, if no row records it yet.
    async fn put(
        &mut self,
        pool: &Pool,
        place: &[u8],
        key: &'a RunKey,
        op: &'a ExecutionOp,
        epoch: Option<i64>,
    ) -> StoreResult<()> {
        let ExecutionOp::Put { expected_version, version, record, items_put, items_deleted, history, .. } = op else {
            return Ok(());
        };
        let run = key.run();
        let mut cells = Cells::version(*version).value(&**record);
        if let Some(last) = history.iter().map(|batch| batch.last_event_id).max() {
            cells = cells.note(place::sorted(last).to_vec());
            self.histories.push((run, history));
        }
        self.list.push(PartitionWrite::PutIf(place::run(run), RowCondition::Version(*expected_version), cells));
        if let (Some(epoch), Some(first)) = (epoch, history.iter().map(|batch| batch.first_event_id).min()) {
            self.list.push(PartitionWrite::Put(place::epoch(run, first), Cells::version(epoch)));
        }

        let generation_now = generation(*version);
        let mut items: HashMap<&ItemKey, Option<&[u8]>> = items_deleted.iter().map(|item| (item, None)).collect();
        items.extend(items_put.iter().map(|(item, value)| (item, Some(&**value))));
        if let Some(expected) = expected_version.filter(|expected| generation(*expected) != generation_now) {
            let stored = load(pool, place, run).await?.filter(|stored| stored.version == expected);
            let stored = stored.ok_or_else(|| conflict(format!("a run does not have version {expected}")))?;
            for (item, value) in stored.items.iter().filter(|(item, _)| !items.contains_key(item)) {
                let cells = Cells::version(0).value(value.to_vec());
                self.list.push(PartitionWrite::Put(place::item(run, generation_now, item), cells));
            }
            let before = generation(expected);
            self.list.push(PartitionWrite::DeleteRange(place::items(run, before), place::items(run, before + 1)));
            items.retain(|_, value| value.is_some());
        }
        self.list.extend(items.into_iter().map(|(item, value)| {
            let item = place::item(run, generation_now, item);
            match value {
                Some(value) => PartitionWrite::Put(item, Cells::version(0).value(value)),
                None => PartitionWrite::Delete(item),
            }
        }));
        Ok(())
    }

    /// Adds the task and timer changes, and returns the new timer floor.
    fn change_tasks(&mut self, commit: &'a ShardCommit, floor: i64) -> i64 {
        if let Some(ack) = commit.immediate_ack {
            self.list.push(PartitionWrite::Put(IMMEDIATE_ACK.to_vec(), Cells::version(ack)));
            self.list.push(PartitionWrite::DeleteRange(place::immediate(i64::MIN), place::immediate(ack)));
        }
        if let Some(batch) = &commit.immediate
            && commit.immediate_ack.is_none_or(|ack| batch.last_id >= ack)
        {
            let cells = Cells::version(batch.first_id).value(&*batch.tasks);
            self.list.push(PartitionWrite::Put(place::immediate(batch.last_id), cells));
        }
        let ack = commit.timer_ack.map(|ack| ack.as_nanos());
        if let Some(ack) = ack {
            self.list.push(PartitionWrite::Put(TIMER_ACK.to_vec(), Cells::version(ack)));
            self.list.push(PartitionWrite::DeleteRange(place::timer(i64::MIN, i64::MIN), place::timer(ack, i64::MIN)));
        }
        let mut new_floor = floor.max(ack.unwrap_or(floor));
        for row in &commit.timers {
            let fire_at = row.fire_at.as_nanos();
            if ack.is_none_or(|ack| fire_at >= ack) {
                self.list.push(PartitionWrite::Put(place::timer(fire_at, row.id), Cells::version(0).value(&*row.task)));
                new_floor = new_floor.min(fire_at);
            }
        }
        new_floor
    }
}
