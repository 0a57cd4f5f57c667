//! Task queue leases and backlogs. Each write is one call: a queue has one owner, and queues do not wait for each other.

use bytes::Bytes;
use perdure_kernel::NamespaceId;
use perdure_persistence::{
    Operation, StoreError, StoreErrorKind, StoreResult,
    task_queue::{BacklogSummary, BacklogTask, QueueKey, QueueLease, SUMMARY_SPAN_MIN, SUMMARY_SPANS, TaskPosition},
};
use sqlx::{FromRow, Row, postgres::PgRow};

use super::{
    error::unreadable,
    identity::write_if_known,
    pool::Pool,
    read::{bytes, only},
};
use crate::{
    key,
    rows::{self, corrupt},
};

const ACQUIRE: &str = "INSERT INTO queue(key, range_id, record) VALUES ($1, 1, '') \
     ON CONFLICT (key) DO UPDATE SET range_id = queue.range_id + 1 RETURNING range_id, record";
const APPEND: &str = "SELECT perdure_append_tasks($1, $2, $3, $4, $5, $6, $7, $8, $9) WHERE perdure_server_is_known()";
const ACK: &str = "SELECT perdure_ack_tasks($1, $2, $3, $4, $5) WHERE perdure_server_is_known()";
const PUT_RECORD: &str =
    "UPDATE queue SET record = $3 WHERE key = $1 AND range_id = $2 AND perdure_server_is_known() RETURNING true";
const DELETE: &str = "SELECT perdure_delete_queue($1)";

const TASKS: &str = "SELECT pass, id, fair_key, created_at, expires_at, task FROM queue_task \
     WHERE queue = (SELECT queue FROM queue WHERE key = $1) AND level = $2 AND (pass, id) > ($3, $4) \
     ORDER BY pass, id LIMIT $5";
const AGES: &str = "WITH span AS (SELECT level, \
         greatest($2, (max(created_at) - min(created_at)) / $3) AS length FROM queue_task \
         WHERE queue = (SELECT queue FROM queue WHERE key = $1) GROUP BY level) \
     SELECT level, min(pass), min(created_at), count(*) FROM queue_task JOIN span USING (level) \
     WHERE queue = (SELECT queue FROM queue WHERE key = $1) \
     GROUP BY level, created_at / length ORDER BY level, min(created_at)";
const LAST_PASSES: &str = "WITH last AS (SELECT level, fair_key, max(pass) AS pass FROM queue_task \
         WHERE queue = (SELECT queue FROM queue WHERE key = $1) GROUP BY level, fair_key), \
     ranked AS (SELECT level, fair_key, pass, \
         row_number() OVER (PARTITION BY level ORDER BY pass DESC, fair_key) AS place FROM last) \
     SELECT level, fair_key, pass FROM ranked WHERE place <= $2 ORDER BY level, fair_key";
const QUEUES: &str = "SELECT key FROM queue WHERE key >= $1 AND key < $2 ORDER BY key";

pub(super) async fn acquire(pool: &Pool, queue: &QueueKey) -> StoreResult<QueueLease> {
    let operation = Operation::AcquireQueue;
    let row = only(pool.write(operation, sqlx::query(ACQUIRE).bind(key::queue(queue))).await?, operation)?;
    let decode = || Ok(QueueLease { range_id: row.try_get(0)?, record: bytes(&row, 1)? });
    decode().map_err(unreadable(operation))
}

pub(super) async fn append(pool: &Pool, queue: &QueueKey, range_id: i64, tasks: &[BacklogTask]) -> StoreResult<()> {
    fn column<T>(tasks: &[BacklogTask], value: impl Fn(&BacklogTask) -> T) -> Vec<T> {
        tasks.iter().map(value).collect()
    }
    let values: Vec<&[u8]> = tasks.iter().map(|task| task.task.as_ref()).collect();
    let statement = sqlx::query(APPEND)
        .bind(key::queue(queue))
        .bind(range_id)
        .bind(column(tasks, |task| task.position.level))
        .bind(column(tasks, |task| task.position.pass))
        .bind(column(tasks, |task| task.position.id))
        .bind(column(tasks, |task| task.fair_key))
        .bind(column(tasks, |task| task.created_at.as_nanos()))
        .bind(column(tasks, |task| task.expires_at.as_nanos()))
        .bind(values);
    write_if_known(pool, Operation::AppendTasks, statement).await
}

pub(super) async fn ack(pool: &Pool, queue: &QueueKey, range_id: i64, through: &[TaskPosition]) -> StoreResult<()> {
    let levels: Vec<i32> = through.iter().map(|last| last.level).collect();
    let passes: Vec<i64> = through.iter().map(|last| last.pass).collect();
    let ids: Vec<i64> = through.iter().map(|last| last.id).collect();
    let statement = sqlx::query(ACK).bind(key::queue(queue)).bind(range_id).bind(levels).bind(passes).bind(ids);
    write_if_known(pool, Operation::AckTasks, statement).await
}

pub(super) async fn put_record(pool: &Pool, queue: &QueueKey, range_id: i64, record: &Bytes) -> StoreResult<()> {
    let operation = Operation::PutQueueRecord;
    let statement = sqlx::query(PUT_RECORD).bind(key::queue(queue)).bind(range_id).bind(record.as_ref());
    if pool.write(operation, statement).await?.is_empty() {
        let message = format!("queue {} is not held under range id {range_id}", queue.name);
        return Err(StoreError::new(StoreErrorKind::LeaseLost, operation.name(), message));
    }
    Ok(())
}

pub(super) async fn delete(pool: &Pool, queue: &QueueKey) -> StoreResult<()> {
    pool.write(Operation::DeleteQueue, sqlx::query(DELETE).bind(key::queue(queue))).await.map(drop)
}

pub(super) async fn tasks(
    pool: &Pool,
    queue: &QueueKey,
    after: TaskPosition,
    limit: i64,
) -> StoreResult<Vec<BacklogTask>> {
    let operation = Operation::ReadTasks;
    let statement = sqlx::query(TASKS).bind(key::queue(queue)).bind(after.level).bind(after.pass).bind(after.id);
    let rows = pool.read(operation, statement.bind(limit)).await?;
    let decode = |row| rows::backlog_task(row, after.level);
    rows.iter().map(decode).collect::<sqlx::Result<_>>().map_err(unreadable(operation))
}

/// Two statements are safe here: only the owner writes, and it waits for this call.
pub(super) async fn summary(pool: &Pool, queue: &QueueKey, keys_max: i64) -> StoreResult<BacklogSummary> {
    let operation = Operation::SummarizeBacklog;
    let key = key::queue(queue);
    let ages = sqlx::query(AGES).bind(&key).bind(SUMMARY_SPAN_MIN).bind(SUMMARY_SPANS);
    let ages = pool.read(operation, ages).await?;
    if ages.is_empty() {
        return Ok(BacklogSummary::default());
    }
    let last_passes = pool.read(operation, sqlx::query(LAST_PASSES).bind(&key).bind(keys_max)).await?;
    let levels = rows::levels(tuples(&ages, operation)?, tuples(&last_passes, operation)?);
    Ok(BacklogSummary { levels })
}

fn tuples<'r, T: FromRow<'r, PgRow>>(rows: &'r [PgRow], operation: Operation) -> StoreResult<Vec<T>> {
    rows.iter().map(T::from_row).collect::<sqlx::Result<_>>().map_err(unreadable(operation))
}

pub(super) async fn queues(pool: &Pool, namespace_id: &NamespaceId) -> StoreResult<Vec<QueueKey>> {
    let operation = Operation::ListQueues;
    let prefix = key::queue_prefix(namespace_id);
    let statement = sqlx::query(QUEUES).bind(&prefix).bind(key::after_prefix(prefix.clone()));
    let rows = pool.read(operation, statement).await?;
    let decode = |row: &PgRow| {
        let bytes: &[u8] = row.try_get(0).map_err(unreadable(operation))?;
        key::decode_queue(bytes).ok_or_else(|| corrupt(operation, "queue key"))
    };
    rows.iter().map(decode).collect()
}
