//! Shard reads. Each is one statement, so it sees a consistent snapshot.

use bytes::Bytes;
use perdure_kernel::{ExecutionKey, ShardId, Timestamp};
use perdure_persistence::{
    Operation, StoreError, StoreErrorKind, StoreResult,
    shard::{Direction, ExecutionPage, HistoryBatch, ImmediateBatch, ItemKey, ShardLease, StoredExecution, TimerRow},
};
use sqlx::{Row, postgres::PgRow};

use super::{commit::shard_number, error::unreadable, pool::Pool};
use crate::{
    key::{self, RunKey},
    rows::{self, limit},
    server::lookups::{LookUp, Pointers},
};

const ACQUIRE: &str = "INSERT INTO shard(shard, range_id, owner) VALUES ($1, 1, $2) \
     ON CONFLICT (shard) DO UPDATE SET range_id = shard.range_id + 1, owner = excluded.owner \
     RETURNING range_id, immediate_ack, timer_ack";

/// The record's row comes with a version; the rows of items have none.
const LOAD: &str = "SELECT version, NULL::integer, NULL::bytea, record FROM execution WHERE key = $1 \
     UNION ALL \
     SELECT NULL, kind, name, value FROM item WHERE run = (SELECT run FROM execution WHERE key = $1)";

const CURRENT: &str = "SELECT business, run_id FROM current_run WHERE business = ANY ($1)";

// Batches do not overlap, so the first one of interest is the last that starts at or before the first
// event: without the inner select a page deep in a long history would scan all before it.
macro_rules! history_query {
    ($order:literal) => {
        concat!(
            "SELECT first_id, last_id, events FROM history WHERE run = (SELECT run FROM execution WHERE key = $1) ",
            "AND first_id <= $3 AND last_id >= $2 AND first_id >= coalesce((SELECT max(first_id) FROM history ",
            "WHERE run = (SELECT run FROM execution WHERE key = $1) AND first_id <= $2), $2) ORDER BY first_id ",
            $order,
            " LIMIT $4"
        )
    };
}
const HISTORY_FORWARD: &str = history_query!("ASC");
const HISTORY_BACKWARD: &str = history_query!("DESC");

const IMMEDIATE: &str = "SELECT first_id, last_id, tasks FROM immediate WHERE shard = $1 AND last_id >= $2 \
     ORDER BY first_id LIMIT $3";
const TIMERS: &str = "SELECT fire_at, id, task FROM timer \
     WHERE shard = $1 AND (fire_at, id) > ($2, $3) AND fire_at < $4 ORDER BY fire_at, id LIMIT $5";
const EXECUTIONS: &str = "SELECT key FROM execution WHERE key >= $1 AND key < $2 ORDER BY key LIMIT $3";

pub(super) fn bytes(row: &PgRow, column: usize) -> sqlx::Result<Bytes> {
    row.try_get::<&[u8], _>(column).map(Bytes::copy_from_slice)
}

/// Extracts the row of a statement that always returns one.
pub(super) fn only(rows: Vec<PgRow>, operation: Operation) -> StoreResult<PgRow> {
    let missing = || StoreError::new(StoreErrorKind::OutcomeUnknown, operation.name(), "the database returned no row");
    rows.into_iter().next().ok_or_else(missing)
}

/// The only write in this module. It waits for a commit in flight, so later reads see that commit.
pub(super) async fn acquire(pool: &Pool, shard: ShardId, owner: &str) -> StoreResult<ShardLease> {
    let operation = Operation::AcquireShard;
    let statement = sqlx::query(ACQUIRE).bind(shard_number(shard)).bind(owner);
    let row = only(pool.write(operation, statement).await?, operation)?;
    let decode = || {
        let timer_ack = Timestamp::from_nanos(row.try_get(2)?);
        Ok(ShardLease { range_id: row.try_get(0)?, immediate_ack: row.try_get(1)?, timer_ack })
    };
    decode().map_err(unreadable(operation))
}

pub(super) async fn execution(pool: &Pool, shard: ShardId, key: &ExecutionKey) -> StoreResult<Option<StoredExecution>> {
    let operation = Operation::LoadExecution;
    let rows = pool.read(operation, sqlx::query(LOAD).bind(RunKey::new(shard, key).run())).await?;
    let decode = || -> sqlx::Result<Option<StoredExecution>> {
        let mut head = None;
        let mut items = Vec::with_capacity(rows.len().saturating_sub(1));
        for row in &rows {
            match row.try_get::<Option<i64>, _>(0)? {
                Some(version) => head = Some((version, bytes(row, 3)?)),
                None => items.push((item_key(row)?, bytes(row, 3)?)),
            }
        }
        items.sort_by(|(a, _), (b, _)| a.cmp(b));
        Ok(head.map(|(version, record)| StoredExecution { version, record, items }))
    };
    decode().map_err(unreadable(operation))
}

fn item_key(row: &PgRow) -> sqlx::Result<ItemKey> {
    let (kind, name): (i32, Vec<u8>) = (row.try_get(1)?, row.try_get(2)?);
    let kind = u16::try_from(kind).map_err(|error| sqlx::Error::Decode(error.into()))?;
    Ok(ItemKey { kind, name: String::from_utf8(name).map_err(|error| sqlx::Error::Decode(error.into()))? })
}

impl LookUp for Pool {
    async fn pointers(&self, keys: &[Vec<u8>]) -> StoreResult<Pointers> {
        let operation = Operation::CurrentRun;
        let rows = self.read(operation, sqlx::query(CURRENT).bind(keys)).await?;
        let pointers = rows.iter().map(|row| Ok((bytes(row, 0)?, bytes(row, 1)?)));
        pointers.collect::<sqlx::Result<_>>().map_err(unreadable(operation))
    }
}

pub(super) async fn history(
    pool: &Pool,
    shard: ShardId,
    key: &ExecutionKey,
    first: i64,
    last: i64,
    direction: Direction,
    limit: i64,
) -> StoreResult<Vec<HistoryBatch>> {
    let operation = Operation::ReadHistory;
    if first > last {
        return Ok(Vec::new());
    }
    let text = match direction {
        Direction::Forward => HISTORY_FORWARD,
        Direction::Backward => HISTORY_BACKWARD,
    };
    let run = RunKey::new(shard, key);
    let rows = pool.read(operation, sqlx::query(text).bind(run.run()).bind(first).bind(last).bind(limit)).await?;
    rows.iter().map(rows::history).collect::<sqlx::Result<_>>().map_err(unreadable(operation))
}

pub(super) async fn immediate(
    pool: &Pool,
    shard: ShardId,
    from_id: i64,
    limit: i64,
) -> StoreResult<Vec<ImmediateBatch>> {
    let operation = Operation::ReadImmediate;
    let statement = sqlx::query(IMMEDIATE).bind(shard_number(shard)).bind(from_id).bind(limit);
    let rows = pool.read(operation, statement).await?;
    rows.iter().map(rows::immediate).collect::<sqlx::Result<_>>().map_err(unreadable(operation))
}

pub(super) async fn timers(
    pool: &Pool,
    shard: ShardId,
    from: (Timestamp, i64),
    until: Timestamp,
    limit: i64,
) -> StoreResult<Vec<TimerRow>> {
    let operation = Operation::ReadTimers;
    let statement = sqlx::query(TIMERS).bind(shard_number(shard)).bind(from.0.as_nanos()).bind(from.1);
    let rows = pool.read(operation, statement.bind(until.as_nanos()).bind(limit)).await?;
    rows.iter().map(rows::timer).collect::<sqlx::Result<_>>().map_err(unreadable(operation))
}

pub(super) async fn executions(
    pool: &Pool,
    shard: ShardId,
    from: Option<&ExecutionKey>,
    page: usize,
) -> StoreResult<ExecutionPage> {
    let operation = Operation::ListExecutions;
    let prefix = key::shard_prefix(shard);
    let start = from.map_or_else(|| prefix.clone(), |key| RunKey::new(shard, key).into_run());
    let statement = sqlx::query(EXECUTIONS).bind(start).bind(key::after_prefix(prefix));
    rows::executions(&pool.read(operation, statement.bind(limit(page).saturating_add(1))).await?, page)
}
