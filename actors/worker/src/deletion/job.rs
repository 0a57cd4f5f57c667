//! The deletion of one namespace, step by step.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::{StreamExt, stream};
use perdure_kernel::{ErrorKind, ExecutionKey, ServiceError, ServiceResult, ShardId};
use perdure_persistence::StoreError;
use perdure_rpc::{
    Caller,
    jobs::{DeletionProgress, DeletionStage},
    maintenance::RemoveRun,
    namespaces::Deletion,
};
use perdure_runtime::lock;
use perdure_visibility::Query;

use crate::{cursor::ExecutionCursor, pace::RateLimiter, service::Shared};

/// Maximum removal requests in flight.
const IN_FLIGHT: usize = 64;

/// Delay before executions that are being deleted are listed again. It doubles up to [`SETTLE_MAX`].
const SETTLE_MIN: Duration = Duration::from_millis(20);

/// Maximum delay.
const SETTLE_MAX: Duration = Duration::from_secs(2);

/// Visibility records deleted per page.
const ROWS_PAGE: usize = 500;

/// A deletion in progress.
pub(super) struct DeletionJob {
    pub(super) shared: Arc<Shared>,
    pub(super) deletion: Deletion,
    pub(super) progress: Arc<Mutex<DeletionProgress>>,
}

impl DeletionJob {
    /// Runs all steps. If one fails, the whole job is retried later.
    pub(super) async fn run(&self) -> ServiceResult<()> {
        loop {
            self.executions().await?;
            self.task_queues().await?;
            self.rows().await?;
            self.delay().await;
            // Another namespace's workflow may have started a child here meanwhile.
            if self.is_empty().await? {
                break;
            }
        }
        self.enter(DeletionStage::Namespace);
        self.shared.namespaces.remove(&self.deletion.id).await
    }

    fn enter(&self, stage: DeletionStage) {
        tracing::info!(namespace = self.deletion.name, %stage, "namespace deletion");
        self.note(|progress| progress.stage = stage);
    }

    fn note(&self, note: impl FnOnce(&mut DeletionProgress)) {
        note(&mut lock(&self.progress));
    }

    async fn executions(&self) -> ServiceResult<()> {
        self.enter(DeletionStage::Executions);
        let settings = (self.shared.settings)();
        let mut pace = RateLimiter::new(settings.deletion_rate);
        for shard in self.shared.history.shard_map().shards() {
            self.executions_of(shard, settings.deletion_page.max(1), &mut pace).await?;
        }
        Ok(())
    }

    /// Deletes a shard's executions. Each round lists from the beginning: a run whose removal was requested is either
    /// gone or found again.
    async fn executions_of(&self, shard: ShardId, page: usize, pace: &mut RateLimiter) -> ServiceResult<()> {
        let mut asked: BTreeSet<ExecutionKey> = BTreeSet::new();
        let mut settle = SETTLE_MIN;
        loop {
            let mut walk = ExecutionCursor::new(shard, Some(&self.deletion.id));
            let found = walk.next(&self.shared.store, page).await.map_err(unreadable)?;
            let left: BTreeSet<ExecutionKey> = found.into_iter().collect();
            let gone = asked.difference(&left).count();
            self.note(|progress| progress.removed += gone as u64);
            metrics::counter!("reclaim_resources_delete_executions_success").increment(gone as u64);
            if left.is_empty() {
                return Ok(());
            }
            let fresh: Vec<&ExecutionKey> = left.difference(&asked).collect();
            if fresh.is_empty() {
                tokio::time::sleep(settle).await;
                settle = (settle * 2).min(SETTLE_MAX);
            } else {
                settle = SETTLE_MIN;
            }
            let again = settle == SETTLE_MAX;
            let mut turn = Vec::new();
            for key in left.iter().filter(|key| again || !asked.contains(*key)) {
                pace.step().await;
                turn.push(key.clone());
                if turn.len() == IN_FLIGHT {
                    self.remove(std::mem::take(&mut turn)).await?;
                }
            }
            self.remove(turn).await?;
            asked = left;
        }
    }

    async fn remove(&self, runs: Vec<ExecutionKey>) -> ServiceResult<()> {
        let Some(namespace) = self.shared.namespaces.by_id(&self.deletion.id) else {
            return Err(ServiceError::new(ErrorKind::NotFound, "the namespace is gone"));
        };
        let results: Vec<ServiceResult<bool>> = stream::iter(runs)
            .map(|run| {
                let caller = Caller::server(Arc::clone(&namespace));
                async move { self.shared.history.ask(run.into(), caller, RemoveRun, None).await }
            })
            .buffer_unordered(IN_FLIGHT)
            .collect()
            .await;
        for result in results {
            if let Err(error) = result {
                metrics::counter!("reclaim_resources_delete_executions_failure").increment(1);
                return Err(error);
            }
        }
        Ok(())
    }

    async fn task_queues(&self) -> ServiceResult<()> {
        self.enter(DeletionStage::TaskQueues);
        let store = &self.shared.store;
        for queue in store.list_queues(&self.deletion.id).await.map_err(unreadable)? {
            store.delete_queue(&queue).await.map_err(unreadable)?;
        }
        Ok(())
    }

    /// Deletes the remaining visibility records, which have no execution.
    async fn rows(&self) -> ServiceResult<()> {
        self.enter(DeletionStage::Lists);
        let (store, everything) = (&self.shared.store, Query { filter: None, group_by: None });
        loop {
            let page = store.list_visibility(&self.deletion.id, &everything, None, ROWS_PAGE).await;
            let keys: Vec<ExecutionKey> = page.map_err(unreadable)?.records.into_iter().map(|row| row.key).collect();
            if keys.is_empty() {
                return Ok(());
            }
            store.remove_visibility(&keys).await.map_err(unreadable)?;
        }
    }

    async fn delay(&self) {
        let left = self.deletion.remove_at.since(self.shared.clock.now());
        if !left.is_zero() {
            self.enter(DeletionStage::Delay);
            tokio::time::sleep(left).await;
        }
    }

    async fn is_empty(&self) -> ServiceResult<bool> {
        for shard in self.shared.history.shard_map().shards() {
            let mut walk = ExecutionCursor::new(shard, Some(&self.deletion.id));
            if !walk.next(&self.shared.store, 1).await.map_err(unreadable)?.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

pub(super) fn unreadable(error: StoreError) -> ServiceError {
    ServiceError::unavailable(format!("the database is not responding: {}", error.message))
}
