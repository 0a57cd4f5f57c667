//! Shard reads. Each is one statement, so it sees a consistent snapshot.

use perdure_kernel::{ExecutionKey, ShardId, Timestamp};
use perdure_persistence::{
    Operation, StoreError, StoreErrorKind, StoreResult,
    shard::{Direction, ExecutionPage, HistoryBatch, ImmediateBatch, ItemKey, ShardLease, StoredExecution, TimerRow},
};
use sqlx::mysql::MySqlRow;

use super::{
    commit::{run_key, shard_number},
    error::unreadable,
    pool::Pool,
    script::{MultiRowStatement, SqlScript, SqlValue, by_keys},
};
use crate::{
    key,
    rows::{self, bytes, int, limit},
    server::lookups::{LookUp, Pointers},
    visibility::Columns,
};

const ACQUIRE: &str = "INSERT INTO shard (shard, range_id, owner) VALUES (?, 1, ?) \
     ON DUPLICATE KEY UPDATE range_id = range_id + 1, owner = VALUES(owner)";
const LEASE: &str = "SELECT range_id, immediate_ack, timer_ack FROM shard WHERE shard = ?";

/// The record's row comes with a version; the rows of items have none.
const LOAD: &str = "SELECT version, NULL AS kind, NULL AS name, record FROM execution WHERE run = ? \
     UNION ALL SELECT NULL, kind, name, value FROM item WHERE run = ?";

static CURRENT: MultiRowStatement = by_keys!("SELECT t.business, t.run_id", "current_run", "business");

// Batches do not overlap, so the first one of interest is the last that starts at or before the first
// event: without the inner select a page deep in a long history would scan all before it.
macro_rules! history_query {
    ($order:literal) => {
        concat!(
            "SELECT first_id, last_id, events FROM history FORCE INDEX (PRIMARY) WHERE run = ? AND first_id <= ? ",
            "AND last_id >= ? AND first_id >= coalesce((SELECT max(b.first_id) FROM history AS b ",
            "WHERE b.run = ? AND b.first_id <= ?), 0) ORDER BY first_id ",
            $order,
            " LIMIT ?"
        )
    };
}
const HISTORY_FORWARD: &str = history_query!("ASC");
const HISTORY_BACKWARD: &str = history_query!("DESC");

const IMMEDIATE: &str = "SELECT first_id, last_id, tasks FROM immediate FORCE INDEX (PRIMARY) \
     WHERE shard = ? AND last_id >= ? ORDER BY first_id LIMIT ?";
const TIMERS: &str = "SELECT fire_at, id, task FROM timer FORCE INDEX (PRIMARY) \
     WHERE shard = ? AND fire_at < ? AND (fire_at > ? OR (fire_at = ? AND id > ?)) ORDER BY fire_at, id LIMIT ?";
const EXECUTIONS: &str = "SELECT identity FROM execution FORCE INDEX (execution_by_identity) \
     WHERE identity >= ? AND identity < ? ORDER BY identity LIMIT ?";

/// Extracts the row of a statement that always returns one.
pub(super) fn only(rows: Vec<MySqlRow>, operation: Operation) -> StoreResult<MySqlRow> {
    let missing = || StoreError::new(StoreErrorKind::OutcomeUnknown, operation.name(), "the database returned no row");
    rows.into_iter().next().ok_or_else(missing)
}

/// The only write in this module. It waits for a commit in flight, so later reads see that commit.
pub(super) async fn acquire(pool: &Pool, shard: ShardId, owner: &str) -> StoreResult<ShardLease> {
    let operation = Operation::AcquireShard;
    let mut script = SqlScript::transaction();
    script.add(ACQUIRE, &[shard_number(shard).into(), owner.into()]);
    script.add(LEASE, &[shard_number(shard).into()]);
    script.commit();
    let row = only(pool.write(operation, script).await.map_err(|ended| ended.error)?, operation)?;
    let decode = || {
        let timer_ack = Timestamp::from_nanos(int(&row, 2)?);
        Ok(ShardLease { range_id: int(&row, 0)?, immediate_ack: int(&row, 1)?, timer_ack })
    };
    decode().map_err(unreadable(operation))
}

pub(super) async fn execution(pool: &Pool, shard: ShardId, key: &ExecutionKey) -> StoreResult<Option<StoredExecution>> {
    let operation = Operation::LoadExecution;
    let run = run_key(shard, key);
    let rows = pool.read(operation, SqlScript::of(LOAD, &[(&run).into(), (&run).into()])).await?;
    let decode = || -> sqlx::Result<Option<StoredExecution>> {
        let mut head = None;
        let mut items = Vec::with_capacity(rows.len().saturating_sub(1));
        for row in &rows {
            match row.int(0)? {
                Some(version) => head = Some((version, bytes(row, 3)?)),
                None => items.push((item_key(row)?, bytes(row, 3)?)),
            }
        }
        items.sort_by(|(a, _), (b, _)| a.cmp(b));
        Ok(head.map(|(version, record)| StoredExecution { version, record, items }))
    };
    decode().map_err(unreadable(operation))
}

fn item_key(row: &MySqlRow) -> sqlx::Result<ItemKey> {
    let kind = u16::try_from(int(row, 1)?).map_err(|error| sqlx::Error::Decode(error.into()))?;
    Ok(ItemKey { kind, name: row.text(2)?.unwrap_or_default() })
}

impl LookUp for Pool {
    async fn pointers(&self, keys: &[Vec<u8>]) -> StoreResult<Pointers> {
        let operation = Operation::CurrentRun;
        let mut script = SqlScript::default();
        script.repeat(&CURRENT, keys.iter().map(|key| [key.into()]));
        let rows = self.read(operation, script).await?;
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
    let run = run_key(shard, key);
    let values: [SqlValue<'_>; 6] =
        [(&run).into(), last.into(), first.into(), (&run).into(), first.into(), limit.into()];
    let rows = pool.read(operation, SqlScript::of(text, &values)).await?;
    rows.iter().map(rows::history).collect::<sqlx::Result<_>>().map_err(unreadable(operation))
}

pub(super) async fn immediate(
    pool: &Pool,
    shard: ShardId,
    from_id: i64,
    limit: i64,
) -> StoreResult<Vec<ImmediateBatch>> {
    let operation = Operation::ReadImmediate;
    let script = SqlScript::of(IMMEDIATE, &[shard_number(shard).into(), from_id.into(), limit.into()]);
    let rows = pool.read(operation, script).await?;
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
    let (shard, (after, id)) = (shard_number(shard), (from.0.as_nanos(), from.1));
    let values = [shard, until.as_nanos(), after, after, id, limit].map(SqlValue::Int);
    let rows = pool.read(operation, SqlScript::of(TIMERS, &values)).await?;
    rows.iter().map(rows::timer).collect::<sqlx::Result<_>>().map_err(unreadable(operation))
}

pub(super) async fn executions(
    pool: &Pool,
    shard: ShardId,
    from: Option<&ExecutionKey>,
    page: usize,
) -> StoreResult<ExecutionPage> {
    let prefix = key::shard_prefix(shard);
    let start = from.map_or_else(|| prefix.clone(), |key| key::RunKey::new(shard, key).into_run());
    let values: [SqlValue<'_>; 3] =
        [start.into(), key::after_prefix(prefix).into(), limit(page).saturating_add(1).into()];
    rows::executions(&pool.read(Operation::ListExecutions, SqlScript::of(EXECUTIONS, &values)).await?, page)
}
