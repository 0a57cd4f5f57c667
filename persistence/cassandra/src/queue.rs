//! Task queues. Each queue has a partition with its lease and backlog. Each namespace has a partition with its queue
//! names.

use std::collections::BTreeMap;

use bytes::Bytes;
use perdure_kernel::{NamespaceId, Timestamp};
use perdure_persistence::{
    Operation, StoreError, StoreErrorKind, StoreResult, key,
    task_queue::{BacklogNote, BacklogSummary, BacklogTask, LevelSummary, QueueKey, QueueLease, TaskPosition},
};

use crate::{
    error::corrupt,
    lease::{held, is_held, take},
    place::{self, LEASE},
    pool::Pool,
    rows::{Cells, PAGE_ROWS, PartitionWrite, ReadConsistency, Row, RowCondition},
};

/// Maximum attempts to delete a queue that others are changing.
const TRIES: usize = 20;

pub(crate) async fn acquire(pool: &Pool, key: &QueueKey) -> StoreResult<QueueLease> {
    let operation = Operation::AcquireQueue;
    let place = place::queue(key);
    let is_new = pool.row(operation, &place, LEASE, ReadConsistency::Notes).await?.is_none();
    if is_new {
        name(pool, key).await?;
    }
    let (range_id, head) = take(pool, operation, &place, &[], None).await?;
    if range_id == 1 {
        // Deleting an earlier queue may have removed the name in the meantime.
        name(pool, key).await?;
    }
    let record = head.into_iter().find(|row| row.key == LEASE).map(|row| Bytes::from(row.value));
    Ok(QueueLease { range_id, record: record.unwrap_or_default() })
}

/// Adds a queue to its namespace's queue names.
async fn name(pool: &Pool, key: &QueueKey) -> StoreResult<()> {
    let operation = Operation::AcquireQueue;
    let (place, name) = (place::queue_names(&key.namespace_id), key::queue(key));
    if pool.row(operation, &place, &name, ReadConsistency::Notes).await?.is_none() {
        // If the condition fails, another node has already added the name.
        pool.change(
            operation,
            &place,
            vec![PartitionWrite::PutIf(name, RowCondition::Version(None), Cells::version(1))],
        )
        .await?;
    }
    Ok(())
}

async fn write(
    pool: &Pool,
    operation: Operation,
    key: &QueueKey,
    range_id: i64,
    changes: impl IntoIterator<Item = PartitionWrite<'_>>,
) -> StoreResult<()> {
    let place = place::queue(key);
    if pool.change(operation, &place, changes.into_iter().collect()).await? {
        return Ok(());
    }
    let now = held(pool, operation, &place).await?;
    let message = format!("queue {} has range id {now}, the write named {range_id}", key.name);
    Err(StoreError::new(StoreErrorKind::LeaseLost, operation.name(), message))
}

pub(crate) async fn append(pool: &Pool, key: &QueueKey, range_id: i64, tasks: &[BacklogTask]) -> StoreResult<()> {
    let rows = tasks.iter().map(|task| {
        let note = [task.fair_key, task.created_at.as_nanos(), task.expires_at.as_nanos()].map(i64::to_be_bytes);
        let cells = Cells::version(0).note(note.concat()).value(&*task.task);
        PartitionWrite::Put(place::task(task.position), cells)
    });
    write(pool, Operation::AppendTasks, key, range_id, [is_held(range_id)].into_iter().chain(rows)).await
}

fn note(row: &Row) -> Option<[i64; 3]> {
    let (numbers, rest) = row.note.as_chunks::<8>();
    let numbers: [[u8; 8]; 3] = numbers.try_into().ok().filter(|_| rest.is_empty())?;
    Some(numbers.map(i64::from_be_bytes))
}

pub(crate) async fn tasks(
    pool: &Pool,
    key: &QueueKey,
    after: TaskPosition,
    limit: usize,
) -> StoreResult<Vec<BacklogTask>> {
    let operation = Operation::ReadTasks;
    let end = match after.level.checked_add(1) {
        Some(level) => place::task(TaskPosition::start_of(level)),
        None => place::tasks().1,
    };
    let range = (&*place::after(&place::task(after)), &*end);
    let rows = pool.read(operation, &place::queue(key), range, limit, ReadConsistency::Answered).await?;
    let decode = |row: Row| {
        let [fair_key, created_at, expires_at] = note(&row)?;
        Some(BacklogTask {
            position: place::task_of(&row.key)?,
            fair_key,
            created_at: Timestamp::from_nanos(created_at),
            expires_at: Timestamp::from_nanos(expires_at),
            task: Bytes::from(row.value),
        })
    };
    rows.into_iter().map(|row| decode(row).ok_or_else(|| corrupt(operation, "task"))).collect()
}

pub(crate) async fn summary(pool: &Pool, key: &QueueKey, keys_max: usize) -> StoreResult<BacklogSummary> {
    let operation = Operation::SummarizeBacklog;
    let place = place::queue(key);
    let (mut from, until) = place::tasks();
    let page = usize::try_from(PAGE_ROWS).unwrap_or(usize::MAX);
    let mut levels: BTreeMap<i32, Vec<BacklogNote>> = BTreeMap::new();
    loop {
        let rows = pool.read(operation, &place, (&from, &until), page, ReadConsistency::Notes).await?;
        for row in &rows {
            let position = place::task_of(&row.key).ok_or_else(|| corrupt(operation, "task"))?;
            let [fair_key, created_at, _] = note(row).ok_or_else(|| corrupt(operation, "task"))?;
            let created_at = Timestamp::from_nanos(created_at);
            levels.entry(position.level).or_default().push(BacklogNote { pass: position.pass, fair_key, created_at });
        }
        match rows.last() {
            Some(last) if rows.len() == page => from = place::after(&last.key),
            Some(_) | None => break,
        }
    }
    let levels = levels.into_iter().map(|(level, notes)| LevelSummary::of(level, &notes, keys_max)).collect();
    Ok(BacklogSummary { levels })
}

pub(crate) async fn ack(pool: &Pool, key: &QueueKey, range_id: i64, through: &[TaskPosition]) -> StoreResult<()> {
    let finished = through.iter().map(|last| {
        PartitionWrite::DeleteRange(place::task(TaskPosition::start_of(last.level)), place::after(&place::task(*last)))
    });
    write(pool, Operation::AckTasks, key, range_id, [is_held(range_id)].into_iter().chain(finished)).await
}

pub(crate) async fn put_record(pool: &Pool, key: &QueueKey, range_id: i64, record: &[u8]) -> StoreResult<()> {
    let cells = Cells::version(range_id).value(record);
    let change = PartitionWrite::PutIf(LEASE.to_vec(), RowCondition::Version(Some(range_id)), cells);
    write(pool, Operation::PutQueueRecord, key, range_id, [change]).await
}

pub(crate) async fn queues(pool: &Pool, namespace_id: &NamespaceId) -> StoreResult<Vec<QueueKey>> {
    let operation = Operation::ListQueues;
    let place = place::queue_names(namespace_id);
    let prefix = key::queue_prefix(namespace_id);
    let until = key::after_prefix(prefix.clone());
    let rows = pool.read(operation, &place, (&prefix, &until), usize::MAX, ReadConsistency::Decided).await?;
    rows.iter().map(|row| key::decode_queue(&row.key).ok_or_else(|| corrupt(operation, "queue name"))).collect()
}

pub(crate) async fn delete(pool: &Pool, key: &QueueKey) -> StoreResult<()> {
    let operation = Operation::DeleteQueue;
    let (names, name) = (place::queue_names(&key.namespace_id), key::queue(key));
    let place = place::queue(key);
    for _ in 0..TRIES {
        // Delete the name first: a node that recreates the queue meanwhile adds it again.
        if pool.row(operation, &names, &name, ReadConsistency::Decided).await?.is_some() {
            pool.change(
                operation,
                &names,
                vec![PartitionWrite::DeleteIf(name.clone(), RowCondition::Version(Some(1)))],
            )
            .await?;
        }
        let range_id = held(pool, operation, &place).await?;
        if range_id == 0 {
            return Ok(());
        }
        let (from, until) = place::tasks();
        let changes = vec![
            PartitionWrite::DeleteIf(LEASE.to_vec(), RowCondition::Version(Some(range_id))),
            PartitionWrite::DeleteRange(from, until),
        ];
        if pool.change(operation, &place, changes).await? {
            return Ok(());
        }
    }
    let reason_text = "other nodes keep acquiring the queue";
    Err(StoreError::new(StoreErrorKind::Unavailable, operation.name(), reason_text))
}
