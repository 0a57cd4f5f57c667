//! The handle of the store.

use std::pin::Pin;

use async_trait::async_trait;
use bytes::Bytes;
use perdure_kernel::{BusinessKey, ExecutionKey, NamespaceId, ShardId, Timestamp, VisibilityRecord};
use perdure_persistence::{
    ClusterRecord, ClusterStore, MaintenanceStore, NamespaceStore, Operation, ShardStore, StoreResult, TaskQueueStore,
    VisibilityStore,
    maintenance::Remains,
    namespace::NamespaceRow,
    shard::{
        Direction, ExecutionPage, HistoryBatch, ImmediateBatch, ShardCommit, ShardLease, StoredExecution, TimerRow,
    },
    task_queue::{BacklogSummary, BacklogTask, QueueKey, QueueLease, TaskPosition},
    visibility::{Page, Position},
};
use perdure_visibility::{GroupBy, Query};

use crate::{
    CassandraOpenError, CassandraOptions, CassandraSchema, Replicas, connect::connect, keyspace, maintain, pool::Pool,
    queue, registry, schema, shard,
};

/// A boxed future, so that the driver is compiled once here and not in every crate that awaits it.
type Boxed<T> = Pin<Box<dyn Future<Output = Result<T, CassandraOpenError>> + Send>>;

/// The store on Cassandra or ScyllaDB. Only the store instance that acquired a shard can write to it.
#[derive(Debug)]
pub struct CassandraStore {
    pool: Pool,
    shards: shard::Shards,
}

impl CassandraStore {
    /// Opens a keyspace and creates or migrates its tables. Any number of nodes may do so concurrently.
    pub fn open(options: CassandraOptions) -> Boxed<Self> {
        Box::pin(async move {
            let session = connect(&options).await?;
            schema::create_or_migrate(&session, &options).await?;
            let pool = Pool::new(session, &options).await.map_err(|error| {
                let (server, reason) = (options.server(), error.to_string());
                CassandraOpenError::Failed { server, reason }
            })?;
            Ok(Self { pool, shards: shard::Shards::default() })
        })
    }

    /// Creates or migrates a keyspace's tables. Returns the schema found before.
    pub fn migrate(options: CassandraOptions) -> Boxed<CassandraSchema> {
        Box::pin(async move { schema::create_or_migrate(&connect(&options).await?, &options).await })
    }

    /// Returns the replicas that [`Self::create`] would use: `wanted`, or a default based on the host count. `None` if
    /// the keyspace exists. Changes nothing.
    pub fn replicas(options: CassandraOptions, wanted: Replicas) -> Boxed<Option<Replicas>> {
        Box::pin(async move { keyspace::plan(&connect(&options).await?, &options, &wanted).await })
    }

    /// Creates an empty keyspace, unless it exists.
    pub fn create(options: CassandraOptions, replicas: Replicas) -> Boxed<()> {
        Box::pin(async move { keyspace::create(&connect(&options).await?, &options, &replicas).await })
    }

    /// Grants `role` only what a node needs in the keyspace: reading and writing, but not creating tables.
    pub fn admit(options: CassandraOptions, role: String) -> Boxed<()> {
        Box::pin(async move { keyspace::admit(&connect(&options).await?, &options, &role).await })
    }

    /// Returns the keyspace's schema version without changing anything.
    pub fn schema(options: CassandraOptions) -> Boxed<CassandraSchema> {
        Box::pin(async move { schema::inspect(&connect(&options).await?, &options).await })
    }
}

#[async_trait]
impl ShardStore for CassandraStore {
    async fn acquire_shard(&self, shard: ShardId, owner: &str) -> StoreResult<ShardLease> {
        shard::acquire(&self.pool, &self.shards, shard, owner).await
    }

    async fn commit(&self, commit: ShardCommit) -> StoreResult<()> {
        shard::commit(&self.pool, &self.shards, commit).await
    }

    async fn load_execution(&self, shard: ShardId, key: &ExecutionKey) -> StoreResult<Option<StoredExecution>> {
        shard::execution(&self.pool, shard, key).await
    }

    async fn current_run(&self, shard: ShardId, key: &BusinessKey) -> StoreResult<Option<String>> {
        shard::current_run(&self.pool, shard, key).await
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
        shard::history(&self.pool, shard, key, (first, last), direction, limit).await
    }

    async fn read_immediate(&self, shard: ShardId, from_id: i64, limit: usize) -> StoreResult<Vec<ImmediateBatch>> {
        shard::immediate(&self.pool, shard, from_id, limit).await
    }

    async fn read_timers(
        &self,
        shard: ShardId,
        from: (Timestamp, i64),
        until: Timestamp,
        limit: usize,
    ) -> StoreResult<Vec<TimerRow>> {
        shard::timers(&self.pool, &self.shards, shard, from, until, limit).await
    }

    async fn list_executions(
        &self,
        shard: ShardId,
        from: Option<&ExecutionKey>,
        limit: usize,
    ) -> StoreResult<ExecutionPage> {
        shard::executions(&self.pool, &self.shards, shard, from, limit).await
    }
}

#[async_trait]
impl TaskQueueStore for CassandraStore {
    async fn acquire_queue(&self, key: &QueueKey) -> StoreResult<QueueLease> {
        queue::acquire(&self.pool, key).await
    }

    async fn append_tasks(&self, key: &QueueKey, range_id: i64, tasks: Vec<BacklogTask>) -> StoreResult<()> {
        queue::append(&self.pool, key, range_id, &tasks).await
    }

    async fn read_tasks(&self, key: &QueueKey, after: TaskPosition, limit: usize) -> StoreResult<Vec<BacklogTask>> {
        queue::tasks(&self.pool, key, after, limit).await
    }

    async fn summarize_backlog(&self, key: &QueueKey, keys_max: usize) -> StoreResult<BacklogSummary> {
        queue::summary(&self.pool, key, keys_max).await
    }

    async fn ack_tasks(&self, key: &QueueKey, range_id: i64, through: Vec<TaskPosition>) -> StoreResult<()> {
        queue::ack(&self.pool, key, range_id, &through).await
    }

    async fn put_queue_record(&self, key: &QueueKey, range_id: i64, record: Bytes) -> StoreResult<()> {
        queue::put_record(&self.pool, key, range_id, &record).await
    }

    async fn list_queues(&self, namespace_id: &NamespaceId) -> StoreResult<Vec<QueueKey>> {
        queue::queues(&self.pool, namespace_id).await
    }

    async fn delete_queue(&self, key: &QueueKey) -> StoreResult<()> {
        queue::delete(&self.pool, key).await
    }
}

#[async_trait]
impl NamespaceStore for CassandraStore {
    async fn create_namespace(&self, id: &NamespaceId, name: &str, record: Bytes) -> StoreResult<NamespaceRow> {
        let row = NamespaceRow { id: id.clone(), name: name.to_owned(), version: 1, record };
        registry::create_namespace(&self.pool, &row).await.map(|()| row)
    }

    async fn namespace_by_id(&self, id: &NamespaceId) -> StoreResult<Option<NamespaceRow>> {
        registry::namespace_by_id(&self.pool, Operation::NamespaceById, id).await
    }

    async fn namespace_by_name(&self, name: &str) -> StoreResult<Option<NamespaceRow>> {
        registry::namespace_by_name(&self.pool, name).await
    }

    async fn update_namespace(&self, row: NamespaceRow) -> StoreResult<i64> {
        registry::update_namespace(&self.pool, &row).await
    }

    async fn list_namespaces(&self, after: Option<&NamespaceId>, limit: usize) -> StoreResult<Vec<NamespaceRow>> {
        registry::list_namespaces(&self.pool, after, limit).await
    }

    async fn delete_namespace(&self, id: &NamespaceId) -> StoreResult<()> {
        registry::delete_namespace(&self.pool, id).await
    }
}

#[async_trait]
impl ClusterStore for CassandraStore {
    async fn cluster_record(&self, name: &str) -> StoreResult<Option<(i64, Bytes)>> {
        registry::cluster_record(&self.pool, Operation::ClusterRecord, name).await
    }

    async fn put_cluster_record(&self, name: &str, expected: Option<i64>, record: Bytes) -> StoreResult<i64> {
        registry::put_cluster_record(&self.pool, name, expected, &record).await
    }

    async fn cluster_records(&self, prefix: &str) -> StoreResult<Vec<ClusterRecord>> {
        registry::cluster_records(&self.pool, prefix).await
    }

    async fn delete_cluster_record(&self, name: &str, expected: i64) -> StoreResult<()> {
        registry::delete_cluster_record(&self.pool, name, expected).await
    }

    fn backend(&self) -> &'static str {
        "cassandra"
    }

    async fn close(&self) {
        self.pool.close().await;
    }
}

// Commits with visibility records are rejected, so there are no records.

#[async_trait]
impl VisibilityStore for CassandraStore {
    async fn list_visibility(
        &self,
        _namespace: &NamespaceId,
        _query: &Query,
        _after: Option<&Position>,
        _limit: usize,
    ) -> StoreResult<Page> {
        Ok(Page::default())
    }

    async fn count_visibility(&self, _namespace: &NamespaceId, _query: &Query) -> StoreResult<u64> {
        Ok(0)
    }

    async fn count_visibility_groups(
        &self,
        _namespace: &NamespaceId,
        _query: &Query,
        _by: &GroupBy,
    ) -> StoreResult<Vec<(String, u64)>> {
        Ok(Vec::new())
    }
}

#[async_trait]
impl MaintenanceStore for CassandraStore {
    async fn verify(&self, remove: bool) -> StoreResult<Vec<Remains>> {
        maintain::verify(&self.pool, remove).await
    }

    async fn scan_visibility(&self, _: Option<&ExecutionKey>, _limit: usize) -> StoreResult<Vec<VisibilityRecord>> {
        Ok(Vec::new())
    }

    async fn load_visibility(&self, runs: &[ExecutionKey]) -> StoreResult<Vec<Option<VisibilityRecord>>> {
        Ok(vec![None; runs.len()])
    }

    async fn remove_visibility(&self, _runs: &[ExecutionKey]) -> StoreResult<()> {
        Ok(())
    }
}
