//! Task queue leases and backlogs. A queue has one owner, and queues do not wait for each other.

use bytes::Bytes;
use perdure_kernel::NamespaceId;
use perdure_persistence::{
    Operation, StoreError, StoreErrorKind, StoreResult,
    task_queue::{BacklogSummary, BacklogTask, QueueKey, QueueLease, SUMMARY_SPAN_MIN, SUMMARY_SPANS, TaskPosition},
};
use sqlx::mysql::MySqlRow;

use super::{
    error::unreadable,
    identity::assert_known,
    pool::{ASSERT, OR_END, Pool},
    read::only,
    script::{MultiRowStatement, SqlScript, SqlValue},
};
use crate::{
    key,
    rows::{self, LastPass, bytes, corrupt, int},
};

const ACQUIRE: &str = "INSERT INTO queue (identity, range_id, record) VALUES (?, 1, '') \
     ON DUPLICATE KEY UPDATE range_id = range_id + 1";
const LEASE: &str = "SELECT range_id, record FROM queue WHERE identity = ?";

/// Locks the queue's row if the range id matches, and stores the queue's number. An assertion then checks it.
const HELD: &str = "SET @queue = (SELECT queue FROM queue WHERE identity = ? AND range_id = ? FOR UPDATE)";

const PUT_RECORD: &str = "UPDATE queue SET record = ? WHERE identity = ?";
const DELETE: [&str; 3] = [
    "SET @queue = (SELECT queue FROM queue WHERE identity = ? FOR UPDATE)",
    "DELETE FROM queue WHERE identity = ?",
    "DELETE t FROM queue_task AS t FORCE INDEX (PRIMARY) WHERE t.queue = @queue",
];

static APPEND: MultiRowStatement = MultiRowStatement {
    head: "INSERT INTO queue_task (queue, level, pass, id, fair_key, created_at, expires_at, task) VALUES ",
    group: "(@queue,?,?,?,?,?,?,?)",
    between: ",",
    tail: " ON DUPLICATE KEY UPDATE fair_key = VALUES(fair_key), created_at = VALUES(created_at), \
         expires_at = VALUES(expires_at), task = VALUES(task)",
};
const ACK: &str = "DELETE t FROM queue_task AS t FORCE INDEX (PRIMARY) \
     WHERE t.queue = @queue AND t.level = ? AND (t.pass < ? OR (t.pass = ? AND t.id <= ?))";

const TASKS: &str = "SELECT pass, id, fair_key, created_at, expires_at, task FROM queue_task FORCE INDEX (PRIMARY) \
     WHERE queue = (SELECT queue FROM queue WHERE identity = ?) AND level = ? AND (pass > ? OR (pass = ? AND id > ?)) \
     ORDER BY pass, id LIMIT ?";
const AGES: &str = "SELECT t.level, min(t.pass), min(t.created_at), count(*) FROM queue_task AS t JOIN \
         (SELECT s.level, greatest(?, (max(s.created_at) - min(s.created_at)) DIV ?) AS length FROM queue_task AS s \
         WHERE s.queue = (SELECT queue FROM queue WHERE identity = ?) GROUP BY s.level) AS span ON span.level = t.level \
     WHERE t.queue = (SELECT queue FROM queue WHERE identity = ?) \
     GROUP BY t.level, t.created_at DIV span.length ORDER BY t.level, min(t.created_at)";
// One query per level, because older versions have no window functions.
const LAST_PASSES: &str = "SELECT level, fair_key, max(pass) AS last FROM queue_task \
     WHERE queue = (SELECT queue FROM queue WHERE identity = ?) AND level = ? \
     GROUP BY level, fair_key ORDER BY last DESC, fair_key LIMIT ?";
const QUEUES: &str = "SELECT identity FROM queue WHERE identity >= ? AND identity < ? ORDER BY identity";

pub(super) async fn acquire(pool: &Pool, queue: &QueueKey) -> StoreResult<QueueLease> {
    let operation = Operation::AcquireQueue;
    let identity = key::queue(queue);
    let mut script = SqlScript::transaction();
    script.add(ACQUIRE, &[(&identity).into()]);
    script.add(LEASE, &[(&identity).into()]);
    script.commit();
    let row = only(pool.write(operation, script).await.map_err(|ended| ended.error)?, operation)?;
    let decode = || Ok(QueueLease { range_id: int(&row, 0)?, record: bytes(&row, 1)? });
    decode().map_err(unreadable(operation))
}

/// Makes changes under a queue's lease.
async fn write(
    pool: &Pool,
    operation: Operation,
    queue: &QueueKey,
    range_id: i64,
    change: impl FnOnce(&mut SqlScript),
) -> StoreResult<()> {
    let mut script = SqlScript::transaction();
    script.add(HELD, &[key::queue(queue).into(), range_id.into()]);
    script.add(&format!("{ASSERT}@queue IS NOT NULL{OR_END}"), &[]);
    assert_known(&mut script);
    change(&mut script);
    script.commit();
    let lost = || format!("queue {} is not held under range id {range_id}", queue.name);
    pool.write(operation, script).await.map(drop).map_err(|ended| match ended.refused_after {
        Some(_) => StoreError::new(StoreErrorKind::LeaseLost, operation.name(), lost()),
        None => ended.error,
    })
}

pub(super) async fn append(pool: &Pool, queue: &QueueKey, range_id: i64, tasks: &[BacklogTask]) -> StoreResult<()> {
    write(pool, Operation::AppendTasks, queue, range_id, |script| {
        script.repeat(&APPEND, tasks.iter().map(row));
    })
    .await
}

fn row(task: &BacklogTask) -> [SqlValue<'_>; 7] {
    let TaskPosition { level, pass, id } = task.position;
    let (created_at, expires_at) = (task.created_at.as_nanos(), task.expires_at.as_nanos());
    let numbers = [level.into(), pass, id, task.fair_key, created_at, expires_at];
    let [level, pass, id, fair_key, created_at, expires_at] = numbers.map(SqlValue::Int);
    [level, pass, id, fair_key, created_at, expires_at, (&task.task).into()]
}

pub(super) async fn ack(pool: &Pool, queue: &QueueKey, range_id: i64, through: &[TaskPosition]) -> StoreResult<()> {
    write(pool, Operation::AckTasks, queue, range_id, |script| {
        for TaskPosition { level, pass, id } in through {
            script.add(ACK, &[i64::from(*level), *pass, *pass, *id].map(SqlValue::Int));
        }
    })
    .await
}

pub(super) async fn put_record(pool: &Pool, queue: &QueueKey, range_id: i64, record: &Bytes) -> StoreResult<()> {
    write(pool, Operation::PutQueueRecord, queue, range_id, |script| {
        script.add(PUT_RECORD, &[record.into(), key::queue(queue).into()]);
    })
    .await
}

pub(super) async fn delete(pool: &Pool, queue: &QueueKey) -> StoreResult<()> {
    let identity = key::queue(queue);
    let mut script = SqlScript::transaction();
    DELETE.iter().for_each(|statement| script.add(statement, &[(&identity).into()]));
    script.commit();
    pool.write(Operation::DeleteQueue, script).await.map(drop).map_err(|ended| ended.error)
}

pub(super) async fn tasks(
    pool: &Pool,
    queue: &QueueKey,
    after: TaskPosition,
    limit: i64,
) -> StoreResult<Vec<BacklogTask>> {
    let operation = Operation::ReadTasks;
    let TaskPosition { level, pass, id } = after;
    let values: [SqlValue<'_>; 6] =
        [key::queue(queue).into(), i64::from(level).into(), pass.into(), pass.into(), id.into(), limit.into()];
    let rows = pool.read(operation, SqlScript::of(TASKS, &values)).await?;
    let decode = |row| rows::backlog_task(row, level);
    rows.iter().map(decode).collect::<sqlx::Result<_>>().map_err(unreadable(operation))
}

/// Several statements are safe here: only the owner writes, and it waits for this call.
pub(super) async fn summary(pool: &Pool, queue: &QueueKey, keys_max: i64) -> StoreResult<BacklogSummary> {
    let operation = Operation::SummarizeBacklog;
    let identity = key::queue(queue);
    let values: [SqlValue<'_>; 4] =
        [SUMMARY_SPAN_MIN.into(), SUMMARY_SPANS.into(), (&identity).into(), (&identity).into()];
    let ages = pool.read(operation, SqlScript::of(AGES, &values)).await?;
    let span = |row: &MySqlRow| Ok((level(row)?, int(row, 1)?, int(row, 2)?, int(row, 3)?));
    let ages = ages.iter().map(span).collect::<sqlx::Result<Vec<_>>>().map_err(unreadable(operation))?;
    let mut levels: Vec<i32> = ages.iter().map(|(level, ..)| *level).collect();
    levels.dedup();
    if levels.is_empty() {
        return Ok(BacklogSummary::default());
    }
    let mut script = SqlScript::default();
    for level in levels {
        script.add(LAST_PASSES, &[(&identity).into(), i64::from(level).into(), keys_max.into()]);
    }
    let last = |row: &MySqlRow| Ok((level(row)?, int(row, 1)?, int(row, 2)?));
    let last_passes = pool.read(operation, script).await?;
    let last_passes = last_passes.iter().map(last).collect::<sqlx::Result<Vec<LastPass>>>();
    let mut last_passes = last_passes.map_err(unreadable(operation))?;
    last_passes.sort_unstable();
    Ok(BacklogSummary { levels: rows::levels(ages, last_passes) })
}

fn level(row: &MySqlRow) -> sqlx::Result<i32> {
    i32::try_from(int(row, 0)?).map_err(|error| sqlx::Error::Decode(error.into()))
}

pub(super) async fn queues(pool: &Pool, namespace_id: &NamespaceId) -> StoreResult<Vec<QueueKey>> {
    let operation = Operation::ListQueues;
    let prefix = key::queue_prefix(namespace_id);
    let script = SqlScript::of(QUEUES, &[(&prefix).into(), key::after_prefix(prefix.clone()).into()]);
    let rows = pool.read(operation, script).await?;
    let decode = |row: &MySqlRow| {
        let identity = bytes(row, 0).map_err(unreadable(operation))?;
        key::decode_queue(&identity).ok_or_else(|| corrupt(operation, "queue key"))
    };
    rows.iter().map(decode).collect()
}
