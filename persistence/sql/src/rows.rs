//! Row decoding shared by all SQL databases.

use bytes::Bytes;
use perdure_kernel::{ExecutionKey, Timestamp};
use perdure_persistence::{
    Operation, StoreError, StoreErrorKind, StoreResult,
    shard::{ExecutionPage, HistoryBatch, ImmediateBatch, TimerRow},
    task_queue::{BacklogTask, LevelSummary, TaskPosition},
};

use crate::{key, visibility::Columns};

/// A histogram bucket of a level's tasks: level, least pass, oldest creation time, count.
pub(crate) type BacklogBucket = (i32, i64, i64, i64);

/// The last pass of a key: level, key, pass.
pub(crate) type LastPass = (i32, i64, i64);

/// Converts a page size to an SQL `LIMIT`.
pub(crate) fn limit(limit: usize) -> i64 {
    i64::try_from(limit).unwrap_or(i64::MAX)
}

/// The error for a corrupt stored value.
pub(crate) fn corrupt(operation: Operation, what: &str) -> StoreError {
    StoreError::new(StoreErrorKind::Corrupt, operation.name(), format!("stored {what} cannot be read"))
}

/// Builds a backlog's level summaries. Both inputs are ordered by level.
pub(crate) fn levels(spans: Vec<BacklogBucket>, last_passes: Vec<LastPass>) -> Vec<LevelSummary> {
    let mut levels: Vec<LevelSummary> = Vec::new();
    for (level, pass, oldest, count) in spans {
        if levels.last().is_none_or(|last| last.level != level) {
            levels.push(LevelSummary { level, first_pass: pass, ages: Vec::new(), last_passes: Vec::new() });
        }
        if let Some(found) = levels.last_mut() {
            found.first_pass = found.first_pass.min(pass);
            found.ages.push((Timestamp::from_nanos(oldest), u64::try_from(count).unwrap_or(0)));
        }
    }
    for (level, key, pass) in last_passes {
        if let Ok(place) = levels.binary_search_by_key(&level, |found| found.level) {
            levels[place].last_passes.push((key, pass));
        }
    }
    levels
}

/// Reads a non-null integer column.
pub(crate) fn int(row: &impl Columns, column: usize) -> sqlx::Result<i64> {
    row.int(column)?.ok_or(sqlx::Error::RowNotFound)
}

/// Reads a non-null blob column.
pub(crate) fn bytes(row: &impl Columns, column: usize) -> sqlx::Result<Bytes> {
    row.blob(column)?.map(Bytes::from).ok_or(sqlx::Error::RowNotFound)
}

/// Decodes the columns: first event id, last event id, events.
pub(crate) fn history(row: &impl Columns) -> sqlx::Result<HistoryBatch> {
    Ok(HistoryBatch { first_event_id: int(row, 0)?, last_event_id: int(row, 1)?, events: bytes(row, 2)? })
}

/// Decodes the columns: first task id, last task id, tasks.
pub(crate) fn immediate(row: &impl Columns) -> sqlx::Result<ImmediateBatch> {
    Ok(ImmediateBatch { first_id: int(row, 0)?, last_id: int(row, 1)?, tasks: bytes(row, 2)? })
}

/// Decodes the columns: fire time, id, task.
pub(crate) fn timer(row: &impl Columns) -> sqlx::Result<TimerRow> {
    Ok(TimerRow { fire_at: Timestamp::from_nanos(int(row, 0)?), id: int(row, 1)?, task: bytes(row, 2)? })
}

/// Decodes the columns: pass, id, fairness key, creation time, expiry time, task.
pub(crate) fn backlog_task(row: &impl Columns, level: i32) -> sqlx::Result<BacklogTask> {
    Ok(BacklogTask {
        position: TaskPosition { level, pass: int(row, 0)?, id: int(row, 1)? },
        fair_key: int(row, 2)?,
        created_at: Timestamp::from_nanos(int(row, 3)?),
        expires_at: Timestamp::from_nanos(int(row, 4)?),
        task: bytes(row, 5)?,
    })
}

/// Decodes a page of run keys. The query asks for one extra row, which is where the next page starts.
pub(crate) fn executions(rows: &[impl Columns], page: usize) -> StoreResult<ExecutionPage> {
    let key = |row| bytes(row, 0).ok().and_then(|key| key::decode_run(&key));
    let keys: Option<Vec<ExecutionKey>> = rows.iter().map(key).collect();
    let mut keys = keys.ok_or_else(|| corrupt(Operation::ListExecutions, "execution key"))?;
    let next = (keys.len() > page).then(|| keys.pop()).flatten();
    Ok(ExecutionPage { keys, next })
}
