//! The handle of a store on a database server.

/// Defines a store from its sibling modules, which hold the SQL: `connect`, `schema` and `pool`, plus `read`, `queue`,
/// `registry`, `identity`, `visibility` and `maintain` for the traits.
macro_rules! server_store {
    ($(#[$about:meta])* $store:ident, $backend:literal) => {
        use async_trait::async_trait;
        use bytes::Bytes;
        use perdure_kernel::{BusinessKey, ExecutionKey, NamespaceId, ShardId, Timestamp, VisibilityRecord};
        use perdure_persistence::{
            ClusterRecord, ClusterStore, MaintenanceStore, NamespaceStore, ShardStore, StoreErrorKind, StoreResult,
            TaskQueueStore,
            VisibilityStore,
            maintenance::Remains,
            namespace::NamespaceRow,
            shard::{
                Direction, ExecutionPage, HistoryBatch, ImmediateBatch, ShardCommit, ShardLease, StoredExecution,
                TimerRow,
            },
            task_queue::{BacklogSummary, BacklogTask, QueueKey, QueueLease, TaskPosition},
            visibility::{Page, Position},
        };
        use perdure_visibility::{GroupBy, Query};

        use $crate::{
            Boxed, rows,
            server::{ServerOpenError, ServerOptions, ServerSchema, lookups::Lookups, writer::Writer},
        };

        $(#[$about])*
        #[derive(Debug)]
        pub struct $store {
            pool: Pool,
            writer: Writer,
            lookups: Lookups,
        }

        impl $store {
            /// Opens the database, creates or migrates it if the role may, and spawns the writer on the current tokio
            /// runtime. Any number of nodes may do so concurrently.
            pub fn open(options: ServerOptions) -> Boxed<'static, Result<Self, ServerOpenError>> {
                Box::pin(Self::opened(options))
            }

            async fn opened(options: ServerOptions) -> Result<Self, ServerOpenError> {
                let connector = Connector::new(options)?;
                schema::create_or_migrate(&connector).await?;
                let pool = Pool::new(connector);
                identity::adopt(&pool).await.map_err(|error| {
                    let (server, reason) = (pool.connector().server(), error.message);
                    match error.kind {
                        StoreErrorKind::Corrupt => ServerOpenError::Failed { server, reason },
                        _ => ServerOpenError::Away { server, reason },
                    }
                })?;
                Ok(Self { writer: Writer::start(pool.clone()), lookups: Lookups::start(pool.clone()), pool })
            }

            /// Handles the result of a leased write. The lease may be lost because the server changed, and then no
            /// lease works until the new identity is recorded.
            async fn under_lease(&self, result: StoreResult<()>) -> StoreResult<()> {
                if result.as_ref().is_err_and(|error| error.kind == StoreErrorKind::LeaseLost) {
                    // If this fails, the next write is rejected too and retries it.
                    let _ = Box::pin(identity::adopt(&self.pool)).await;
                }
                result
            }

            /// Rejects the connection attributes that [`Self::open`] rejects before it connects.
            pub fn check_attributes(options: ServerOptions) -> Result<(), ServerOpenError> {
                Connector::new(options).map(drop)
            }

            /// Creates or migrates the database and its schema. Returns the schema found before.
            pub fn migrate(options: ServerOptions) -> Boxed<'static, Result<ServerSchema, ServerOpenError>> {
                Box::pin(async { schema::create_or_migrate(&Connector::new(options)?).await })
            }

            /// Grants `role` only what a node needs: reading and writing, but not creating tables. The role in
            /// `options` must have created the tables.
            pub fn admit(options: ServerOptions, role: &str) -> Boxed<'_, Result<(), ServerOpenError>> {
                Box::pin(async { schema::admit(&Connector::new(options)?, role).await })
            }

            /// Returns the database's schema version without changing anything.
            pub fn schema(options: ServerOptions) -> Boxed<'static, Result<ServerSchema, ServerOpenError>> {
                Box::pin(async { schema::inspect(&Connector::new(options)?).await })
            }
        }

        #[async_trait]
        impl ShardStore for $store {
            async fn acquire_shard(&self, shard: ShardId, owner: &str) -> StoreResult<ShardLease> {
                read::acquire(&self.pool, shard, owner).await
            }

            async fn commit(&self, commit: ShardCommit) -> StoreResult<()> {
                self.under_lease(self.writer.commit(commit).await).await
            }

            async fn load_execution(&self, shard: ShardId, key: &ExecutionKey) -> StoreResult<Option<StoredExecution>> {
                read::execution(&self.pool, shard, key).await
            }

            async fn current_run(&self, shard: ShardId, key: &BusinessKey) -> StoreResult<Option<String>> {
                self.lookups.current_run($crate::key::business(shard, key)).await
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
                read::history(&self.pool, shard, key, first, last, direction, rows::limit(limit)).await
            }

            async fn read_immediate(&self, shard: ShardId, from_id: i64, limit: usize) -> StoreResult<Vec<ImmediateBatch>> {
                read::immediate(&self.pool, shard, from_id, rows::limit(limit)).await
            }

            async fn read_timers(
                &self,
                shard: ShardId,
                from: (Timestamp, i64),
                until: Timestamp,
                limit: usize,
            ) -> StoreResult<Vec<TimerRow>> {
                read::timers(&self.pool, shard, from, until, rows::limit(limit)).await
            }

            async fn list_executions(
                &self,
                shard: ShardId,
                from: Option<&ExecutionKey>,
                limit: usize,
            ) -> StoreResult<ExecutionPage> {
                read::executions(&self.pool, shard, from, limit).await
            }
        }

        #[async_trait]
        impl TaskQueueStore for $store {
            async fn acquire_queue(&self, key: &QueueKey) -> StoreResult<QueueLease> {
                queue::acquire(&self.pool, key).await
            }

            async fn append_tasks(&self, key: &QueueKey, range_id: i64, tasks: Vec<BacklogTask>) -> StoreResult<()> {
                self.under_lease(queue::append(&self.pool, key, range_id, &tasks).await).await
            }

            async fn read_tasks(&self, key: &QueueKey, after: TaskPosition, limit: usize) -> StoreResult<Vec<BacklogTask>> {
                queue::tasks(&self.pool, key, after, rows::limit(limit)).await
            }

            async fn summarize_backlog(&self, key: &QueueKey, keys_max: usize) -> StoreResult<BacklogSummary> {
                queue::summary(&self.pool, key, rows::limit(keys_max)).await
            }

            async fn ack_tasks(&self, key: &QueueKey, range_id: i64, through: Vec<TaskPosition>) -> StoreResult<()> {
                self.under_lease(queue::ack(&self.pool, key, range_id, &through).await).await
            }

            async fn put_queue_record(&self, key: &QueueKey, range_id: i64, record: Bytes) -> StoreResult<()> {
                self.under_lease(queue::put_record(&self.pool, key, range_id, &record).await).await
            }

            async fn list_queues(&self, namespace_id: &NamespaceId) -> StoreResult<Vec<QueueKey>> {
                queue::queues(&self.pool, namespace_id).await
            }

            async fn delete_queue(&self, key: &QueueKey) -> StoreResult<()> {
                queue::delete(&self.pool, key).await
            }
        }

        #[async_trait]
        impl NamespaceStore for $store {
            async fn create_namespace(&self, id: &NamespaceId, name: &str, record: Bytes) -> StoreResult<NamespaceRow> {
                let row = NamespaceRow { id: id.clone(), name: name.to_owned(), version: 1, record };
                registry::create_namespace(&self.pool, &row).await.map(|()| row)
            }

            async fn namespace_by_id(&self, id: &NamespaceId) -> StoreResult<Option<NamespaceRow>> {
                registry::namespace_by_id(&self.pool, id).await
            }

            async fn namespace_by_name(&self, name: &str) -> StoreResult<Option<NamespaceRow>> {
                registry::namespace_by_name(&self.pool, name).await
            }

            async fn update_namespace(&self, row: NamespaceRow) -> StoreResult<i64> {
                registry::update_namespace(&self.pool, &row).await
            }

            async fn list_namespaces(&self, after: Option<&NamespaceId>, limit: usize) -> StoreResult<Vec<NamespaceRow>> {
                registry::list_namespaces(&self.pool, after, rows::limit(limit)).await
            }

            async fn delete_namespace(&self, id: &NamespaceId) -> StoreResult<()> {
                registry::delete_namespace(&self.pool, id).await
            }
        }

        #[async_trait]
        impl ClusterStore for $store {
            async fn cluster_record(&self, name: &str) -> StoreResult<Option<(i64, Bytes)>> {
                registry::cluster_record(&self.pool, name).await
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

            async fn server_identity(&self) -> StoreResult<Option<String>> {
                identity::adopt(&self.pool).await.map(Some)
            }

            fn backend(&self) -> &'static str {
                $backend
            }

            async fn close(&self) {
                self.writer.close().await;
                self.pool.close().await;
            }
        }

        #[async_trait]
        impl VisibilityStore for $store {
            async fn list_visibility(
                &self,
                namespace: &NamespaceId,
                query: &Query,
                after: Option<&Position>,
                limit: usize,
            ) -> StoreResult<Page> {
                visibility::list(&self.pool, namespace, query, after, limit).await
            }

            async fn count_visibility(&self, namespace: &NamespaceId, query: &Query) -> StoreResult<u64> {
                visibility::count(&self.pool, namespace, query).await
            }

            async fn count_visibility_groups(
                &self,
                namespace: &NamespaceId,
                query: &Query,
                by: &GroupBy,
            ) -> StoreResult<Vec<(String, u64)>> {
                visibility::groups(&self.pool, namespace, query, by).await
            }
        }

        #[async_trait]
        impl MaintenanceStore for $store {
            async fn verify(&self, remove: bool) -> StoreResult<Vec<Remains>> {
                maintain::verify(&self.pool, remove).await
            }

            async fn scan_visibility(&self, after: Option<&ExecutionKey>, limit: usize) -> StoreResult<Vec<VisibilityRecord>> {
                visibility::scan(&self.pool, after, limit).await
            }

            async fn load_visibility(&self, runs: &[ExecutionKey]) -> StoreResult<Vec<Option<VisibilityRecord>>> {
                visibility::load(&self.pool, runs).await
            }

            async fn remove_visibility(&self, runs: &[ExecutionKey]) -> StoreResult<()> {
                visibility::remove(&self.pool, runs).await
            }
        }
    };
}

pub(crate) use server_store;
