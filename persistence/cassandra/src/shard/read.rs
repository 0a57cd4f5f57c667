//! Reads of shards.

use bytes::Bytes;
use perdure_kernel::{BusinessKey, ExecutionKey, ShardId, Timestamp};
use perdure_persistence::{
    Operation, StoreError, StoreErrorKind, StoreResult,
    key::{self, RunKey},
    shard::{Direction, HistoryBatch, ImmediateBatch, ItemKey, StoredExecution, TimerRow},
};

use super::{Shards, generation};
use crate::{
    error::corrupt,
    history::stretches,
    place,
    pool::Pool,
    rows::{ReadConsistency, Row},
};

/// Maximum attempts to read a run that keeps changing.
const TRIES: usize = 20;

pub(crate) async fn execution(pool: &Pool, id: ShardId, key: &ExecutionKey) -> StoreResult<Option<StoredExecution>> {
    load(pool, &place::shard(id), RunKey::new(id, key).run()).await
}

/// Loads a run as one commit left it.
pub(super) async fn load(pool: &Pool, place: &[u8], run: &[u8]) -> StoreResult<Option<StoredExecution>> {
    let operation = Operation::LoadExecution;
    let record = place::run(run);
    for _ in 0..TRIES {
        // Nearly every run is in its first generation, so this one read is usually enough.
        let mut rows = pool.read_at_once(operation, place, (&record, &place::items(run, 1))).await?.into_iter();
        let Some(head) = rows.next().filter(|row| row.key == record) else { return Ok(None) };
        let generation = generation(head.version);
        let items: Vec<Row> = if generation == 0 {
            rows.collect()
        } else {
            let (from, until) = (place::items(run, generation), place::items(run, generation + 1));
            let items = pool.read_at_once(operation, place, (&from, &until)).await?;
            let now = pool.row(operation, place, &record, ReadConsistency::Notes).await?;
            if now.is_none_or(|now| now.version != head.version) {
                continue;
            }
            items
        };
        let mut items: Vec<(ItemKey, Bytes)> = items
            .into_iter()
            .filter_map(|row| Some((place::item_of(run, generation, &row.key)?, Bytes::from(row.value))))
            .collect();
        items.sort_by(|(a, _), (b, _)| a.cmp(b));
        return Ok(Some(StoredExecution { version: head.version, record: Bytes::from(head.value), items }));
    }
    let reason_text = "the run changes faster than it can be read";
    Err(StoreError::new(StoreErrorKind::Unavailable, operation.name(), reason_text))
}

pub(crate) async fn current_run(pool: &Pool, id: ShardId, key: &BusinessKey) -> StoreResult<Option<String>> {
    let operation = Operation::CurrentRun;
    let pointer = place::pointer(&key::business(id, key));
    let row = pool.row(operation, &place::shard(id), &pointer, ReadConsistency::Answered).await?;
    row.map(|row| key::decode_run_id(&row.value).ok_or_else(|| corrupt(operation, "run id"))).transpose()
}

pub(crate) async fn history(
    pool: &Pool,
    id: ShardId,
    key: &ExecutionKey,
    (first, last): (i64, i64),
    direction: Direction,
    limit: usize,
) -> StoreResult<Vec<HistoryBatch>> {
    let operation = Operation::ReadHistory;
    let key = RunKey::new(id, key);
    let run = key.run();
    let record = place::run(run);
    let named = (&*record, &*place::epochs_end(run));
    let rows = pool.read(operation, &place::shard(id), named, usize::MAX, ReadConsistency::Notes).await?;
    let Some((head, epochs)) = rows.split_first().filter(|(head, _)| head.key == record) else {
        return Ok(Vec::new());
    };
    let Some(last_event) = place::unsorted(&head.note) else { return Ok(Vec::new()) };
    let epochs = epochs.iter().map(|row| Some((place::epoch_start(run, &row.key)?, row.version)));
    let epochs: Option<Vec<(i64, i64)>> = epochs.collect();
    let epochs = epochs.ok_or_else(|| corrupt(operation, "history epoch"))?;
    pool.events(run, stretches(&epochs, last_event, first, last), first, last, direction, limit).await
}

pub(crate) async fn immediate(
    pool: &Pool,
    id: ShardId,
    from_id: i64,
    limit: usize,
) -> StoreResult<Vec<ImmediateBatch>> {
    let operation = Operation::ReadImmediate;
    let range = (&*place::immediate(from_id), &*place::immediate_end());
    let rows = pool.read(operation, &place::shard(id), range, limit, ReadConsistency::Answered).await?;
    let decode = |row: Row| {
        let last_id = place::immediate_id(&row.key).ok_or_else(|| corrupt(operation, "task id"))?;
        Ok(ImmediateBatch { first_id: row.version, last_id, tasks: Bytes::from(row.value) })
    };
    rows.into_iter().map(decode).collect()
}

pub(crate) async fn timers(
    pool: &Pool,
    shards: &Shards,
    id: ShardId,
    from: (Timestamp, i64),
    until: Timestamp,
    limit: usize,
) -> StoreResult<Vec<TimerRow>> {
    let operation = Operation::ReadTimers;
    let floor = place::timer(shards.timer_floor(id), i64::MIN);
    let from = place::after(&place::timer(from.0.as_nanos(), from.1)).max(floor);
    let until = place::timer(until.as_nanos(), i64::MIN);
    let rows = pool.read(operation, &place::shard(id), (&from, &until), limit, ReadConsistency::Answered).await?;
    let decode = |row: Row| {
        let (fire_at, id) = place::timer_of(&row.key).ok_or_else(|| corrupt(operation, "timer"))?;
        Ok(TimerRow { fire_at: Timestamp::from_nanos(fire_at), id, task: Bytes::from(row.value) })
    };
    rows.into_iter().map(decode).collect()
}
