//! The store's handle.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use perdure_kernel::{BusinessKey, ExecutionKey, NamespaceId, ShardId, Timestamp, VisibilityRecord};
use perdure_persistence::{
    ClusterRecord, ClusterStore, MaintenanceStore, NamespaceStore, Operation, ShardStore, StoreError, StoreErrorKind,
    StoreResult, TaskQueueStore, VisibilityStore,
    maintenance::Remains,
    namespace::NamespaceRow,
    shard::{
        Direction, ExecutionPage, HistoryBatch, ImmediateBatch, ShardCommit, ShardLease, StoredExecution, TimerRow,
    },
    task_queue::{BacklogSummary, BacklogTask, QueueKey, QueueLease, TaskPosition},
    visibility::{Page, Position},
};
use perdure_visibility::{GroupBy, Query};
use sqlx::SqlitePool;
use tokio::{
    sync::{Mutex, mpsc, oneshot},
    task::JoinHandle,
    time::timeout,
};
use tracing::{error, warn};

use super::{
    SqliteLocation, SqliteOpenError, SqliteOptions, SqliteSchema,
    lock::{FileLock, LockHolder},
    maintain,
    open::Connector,
    queue::{QueueChange, QueueWrite},
    read, registry,
    scans::ScanPool,
    visibility,
    writer::{PendingWrite, QUEUE_CAPACITY, Write, WriteResult, Writer, WriterRequest},
};
use crate::{Boxed, key::RunKey, rows};

/// How long `close` waits for reads in flight. Visibility queries are interrupted, and all other reads are short.
const READS_END: Duration = Duration::from_secs(5);

/// A store in a SQLite database.
///
/// Dropping the last handle stops the writer after its queued writes. [`ClusterStore::close`] waits for that.
#[derive(Debug)]
pub struct SqliteStore {
    requests: mpsc::Sender<WriterRequest>,
    readers: SqlitePool,
    scans: ScanPool,
    /// The writer task. Taken by the first call to `close`.
    writer: Mutex<Option<JoinHandle<()>>>,
}

impl SqliteStore {
    /// Opens the database, creates or migrates it, and spawns the writer on the current tokio runtime.
    pub fn open(options: SqliteOptions) -> Boxed<'static, Result<Self, SqliteOpenError>> {
        Box::pin(Self::opened(options))
    }

    async fn opened(options: SqliteOptions) -> Result<Self, SqliteOpenError> {
        let lock = lock(&options).await?;
        let connector = Connector::new(options)?;
        let conn = connector.writer().await?;
        let (readers, scans) = (connector.readers(), ScanPool::new(connector.readers()));
        let (requests, receiver) = mpsc::channel(QUEUE_CAPACITY);
        let writer = tokio::spawn(async move {
            Writer::new(connector, conn, receiver).run().await;
            drop(lock);
        });
        Ok(Self { requests, readers, scans, writer: Mutex::new(Some(writer)) })
    }

    /// Returns the schema version of an existing database without changing anything.
    pub fn schema(options: SqliteOptions) -> Boxed<'static, Result<SqliteSchema, SqliteOpenError>> {
        Box::pin(async { Connector::new(options)?.schema().await })
    }

    /// Copies a snapshot of an existing database to `target`, which must be empty or absent. The database stays usable,
    /// but its WAL is not checkpointed until the copy ends. The copy is not synced to disk.
    pub fn copy(options: SqliteOptions, target: &str) -> Boxed<'_, Result<(), SqliteOpenError>> {
        Box::pin(async { Connector::new(options)?.copy(target).await })
    }

    async fn write(&self, operation: Operation, write: Write) -> StoreResult<WriteResult> {
        let (reply, answer) = oneshot::channel();
        if self.requests.send(WriterRequest::Write(PendingWrite { write, reply })).await.is_err() {
            return Err(StoreError::new(StoreErrorKind::Unavailable, operation.name(), "the store is closed"));
        }
        answer.await.unwrap_or_else(|_| {
            Err(StoreError::new(StoreErrorKind::OutcomeUnknown, operation.name(), "the writer stopped"))
        })
    }

    async fn write_queue(&self, key: &QueueKey, range_id: i64, change: QueueChange) -> StoreResult<()> {
        let write = QueueWrite { key: key.clone(), range_id, change };
        self.write(write.operation(), Write::Queue(write)).await.map(drop)
    }
}

/// Takes the lock that excludes other servers from the file.
async fn lock(options: &SqliteOptions) -> Result<Option<FileLock>, SqliteOpenError> {
    let SqliteLocation::File(path) = &options.location else { return Ok(None) };
    if !options.alone {
        return Ok(None);
    }
    FileLock::take(path, options.busy_timeout).await.map_err(|LockHolder(process)| {
        let process = process.map_or_else(|| "another process".to_owned(), |id| format!("process {id}"));
        let reason = format!("{process} already runs a server on this file; stop it, or use another file");
        SqliteOpenError::Failed { path: path.display().to_string(), reason }
    })
}

/// The error for a result of the wrong kind. The writer never returns one; if it did, the outcome would be unknown.
fn mismatched<T>(operation: Operation, written: &WriteResult) -> StoreResult<T> {
    let message = format!("the writer returned {written:?}");
    Err(StoreError::new(StoreErrorKind::OutcomeUnknown, operation.name(), message))
}

#[async_trait]
impl ShardStore for SqliteStore {
    async fn acquire_shard(&self, shard: ShardId, owner: &str) -> StoreResult<ShardLease> {
        let operation = Operation::AcquireShard;
        match self.write(operation, Write::AcquireShard { shard, owner: owner.to_owned() }).await? {
            WriteResult::Shard(lease) => Ok(lease),
            other => mismatched(operation, &other),
        }
    }

    async fn commit(&self, commit: ShardCommit) -> StoreResult<()> {
        self.write(Operation::Commit, Write::Commit(commit)).await.map(drop)
    }

    async fn load_execution(&self, shard: ShardId, key: &ExecutionKey) -> StoreResult<Option<StoredExecution>> {
        read::load_execution(&self.readers, shard, key).await
    }

    async fn current_run(&self, shard: ShardId, key: &BusinessKey) -> StoreResult<Option<String>> {
        read::current_run(&self.readers, shard, key).await
    }

    async fn read_history(
        &self,
        shard: ShardId,
        key: &ExecutionKey,
        first: i64,
        last: i64,
        direction: Direction,
        limit: usize,
    ) -> StoreResult<Vec<HistoryBatch>> {
        let key = RunKey::new(shard, key);
        read::history(&self.readers, key, first, last, direction, rows::limit(limit)).await
    }

    async fn read_immediate(&self, shard: ShardId, from_id: i64, limit: usize) -> StoreResult<Vec<ImmediateBatch>> {
        read::immediate(&self.readers, shard, from_id, rows::limit(limit)).await
    }

    async fn read_timers(
        &self,
        shard: ShardId,
        from: (Timestamp, i64),
        until: Timestamp,
        limit: usize,
    ) -> StoreResult<Vec<TimerRow>> {
        read::timers(&self.readers, shard, from, until, rows::limit(limit)).await
    }

    async fn list_executions(
        &self,
        shard: ShardId,
        from: Option<&ExecutionKey>,
        limit: usize,
    ) -> StoreResult<ExecutionPage> {
        read::executions(&self.readers, shard, from, limit).await
    }
}

#[async_trait]
impl TaskQueueStore for SqliteStore {
    async fn acquire_queue(&self, key: &QueueKey) -> StoreResult<QueueLease> {
        let operation = Operation::AcquireQueue;
        match self.write(operation, Write::AcquireQueue(key.clone())).await? {
            WriteResult::Queue(lease) => Ok(lease),
            other => mismatched(operation, &other),
        }
    }

    async fn append_tasks(&self, key: &QueueKey, range_id: i64, tasks: Vec<BacklogTask>) -> StoreResult<()> {
        self.write_queue(key, range_id, QueueChange::Append(tasks)).await
    }

    async fn read_tasks(&self, key: &QueueKey, after: TaskPosition, limit: usize) -> StoreResult<Vec<BacklogTask>> {
        read::tasks(&self.readers, key, after, rows::limit(limit)).await
    }

    async fn summarize_backlog(&self, key: &QueueKey, keys_max: usize) -> StoreResult<BacklogSummary> {
        read::summary(&self.readers, key, rows::limit(keys_max)).await
    }

    async fn ack_tasks(&self, key: &QueueKey, range_id: i64, through: Vec<TaskPosition>) -> StoreResult<()> {
        self.write_queue(key, range_id, QueueChange::Ack(through)).await
    }

    async fn put_queue_record(&self, key: &QueueKey, range_id: i64, record: Bytes) -> StoreResult<()> {
        self.write_queue(key, range_id, QueueChange::Record(record)).await
    }

    async fn list_queues(&self, namespace_id: &NamespaceId) -> StoreResult<Vec<QueueKey>> {
        read::queues(&self.readers, namespace_id).await
    }

    async fn delete_queue(&self, key: &QueueKey) -> StoreResult<()> {
        self.write(Operation::DeleteQueue, Write::DeleteQueue(key.clone())).await.map(drop)
    }
}

#[async_trait]
impl NamespaceStore for SqliteStore {
    async fn create_namespace(&self, id: &NamespaceId, name: &str, record: Bytes) -> StoreResult<NamespaceRow> {
        let row = NamespaceRow { id: id.clone(), name: name.to_owned(), version: 1, record };
        self.write(Operation::CreateNamespace, Write::CreateNamespace(row.clone())).await.map(|_| row)
    }

    async fn namespace_by_id(&self, id: &NamespaceId) -> StoreResult<Option<NamespaceRow>> {
        registry::namespace_by_id(&self.readers, id).await
    }

    async fn namespace_by_name(&self, name: &str) -> StoreResult<Option<NamespaceRow>> {
        registry::namespace_by_name(&self.readers, name).await
    }

    async fn update_namespace(&self, row: NamespaceRow) -> StoreResult<i64> {
        let operation = Operation::UpdateNamespace;
        match self.write(operation, Write::UpdateNamespace(row)).await? {
            WriteResult::Version(version) => Ok(version),
            other => mismatched(operation, &other),
        }
    }

    async fn list_namespaces(&self, after: Option<&NamespaceId>, limit: usize) -> StoreResult<Vec<NamespaceRow>> {
        registry::list_namespaces(&self.readers, after, rows::limit(limit)).await
    }

    async fn delete_namespace(&self, id: &NamespaceId) -> StoreResult<()> {
        self.write(Operation::DeleteNamespace, Write::DeleteNamespace(id.clone())).await.map(drop)
    }
}

#[async_trait]
impl ClusterStore for SqliteStore {
    async fn cluster_record(&self, name: &str) -> StoreResult<Option<(i64, Bytes)>> {
        registry::cluster_record(&self.readers, name).await
    }

    async fn put_cluster_record(&self, name: &str, expected: Option<i64>, record: Bytes) -> StoreResult<i64> {
        let operation = Operation::PutClusterRecord;
        let write = Write::PutClusterRecord { name: name.to_owned(), expected, record };
        match self.write(operation, write).await? {
            WriteResult::Version(version) => Ok(version),
            other => mismatched(operation, &other),
        }
    }

    async fn cluster_records(&self, prefix: &str) -> StoreResult<Vec<ClusterRecord>> {
        registry::cluster_records(&self.readers, prefix).await
    }

    async fn delete_cluster_record(&self, name: &str, expected: i64) -> StoreResult<()> {
        let write = Write::DeleteClusterRecord { name: name.to_owned(), expected };
        self.write(Operation::DeleteClusterRecord, write).await.map(drop)
    }

    fn backend(&self) -> &'static str {
        "sqlite"
    }

    async fn close(&self) {
        // A concurrent `close` waits here for the first.
        let mut writer = self.writer.lock().await;
        let Some(handle) = writer.take() else { return };
        // Close readers first, so that none blocks the final checkpoint.
        let reads = async {
            self.scans.close().await;
            self.readers.close().await;
        };
        if timeout(READS_END, reads).await.is_err() {
            warn!("closing the database with reads still in flight");
        }
        // An error means that the writer task has already stopped.
        let _ = self.requests.send(WriterRequest::Close).await;
        if let Err(error) = handle.await {
            error!(%error, "the writer task failed");
        }
    }
}

#[async_trait]
impl VisibilityStore for SqliteStore {
    async fn list_visibility(
        &self,
        namespace: &NamespaceId,
        query: &Query,
        after: Option<&Position>,
        limit: usize,
    ) -> StoreResult<Page> {
        visibility::list(&self.scans, namespace, query, after, limit).await
    }

    async fn count_visibility(&self, namespace: &NamespaceId, query: &Query) -> StoreResult<u64> {
        visibility::count(&self.scans, namespace, query).await
    }

    async fn count_visibility_groups(
        &self,
        namespace: &NamespaceId,
        query: &Query,
        by: &GroupBy,
    ) -> StoreResult<Vec<(String, u64)>> {
        visibility::groups(&self.scans, namespace, query, by).await
    }
}

#[async_trait]
impl MaintenanceStore for SqliteStore {
    async fn verify(&self, remove: bool) -> StoreResult<Vec<Remains>> {
        let mut all = Vec::new();
        for (kind, mut remains) in maintain::inspect(&self.scans).await? {
            if let Some(kind) = kind.filter(|_| remove) {
                self.write(Operation::Verify, Write::MendRemains(kind)).await?;
                remains.removed = true;
            }
            all.push(remains);
        }
        Ok(all)
    }

    async fn scan_visibility(&self, after: Option<&ExecutionKey>, limit: usize) -> StoreResult<Vec<VisibilityRecord>> {
        visibility::scan(&self.scans, after, rows::limit(limit)).await
    }

    async fn load_visibility(&self, runs: &[ExecutionKey]) -> StoreResult<Vec<Option<VisibilityRecord>>> {
        visibility::load(&self.scans, runs).await
    }

    async fn remove_visibility(&self, runs: &[ExecutionKey]) -> StoreResult<()> {
        self.write(Operation::RemoveVisibility, Write::RemoveVisibility(runs.to_vec())).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::Arc;

    use super::*;

    /// The timeout after which the test assumes a hang.
    const WAIT_MAX: Duration = Duration::from_secs(60);

    /// Visibility queries never block shards, task queues or shutdown, however many run.
    #[tokio::test]
    async fn visibility_queries_block_no_other_calls() {
        const ENDLESS: &str = "WITH RECURSIVE number(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM number) \
             SELECT count(*) FROM number";
        let store = Arc::new(SqliteStore::open(SqliteOptions::memory()).await.unwrap());
        let endless = || {
            let store = Arc::clone(&store);
            tokio::spawn(async move { store.scans.read(Operation::CountVisibility, sqlx::query(ENDLESS)).await })
        };
        let scans: Vec<_> = (0..2 * SqliteOptions::memory().readers).map(|_| endless()).collect();
        assert_eq!(timeout(WAIT_MAX, store.cluster_record("x")).await.unwrap(), Ok(None));
        timeout(WAIT_MAX, store.close()).await.unwrap();
        for list in scans {
            assert_eq!(list.await.unwrap().unwrap_err().kind, StoreErrorKind::Unavailable);
        }
    }
}
