//! Iterates over the runs of one namespace or of all, shard by shard.

use std::sync::Arc;

use perdure_kernel::{Archetype, BusinessKey, ExecutionKey, NamespaceId, ShardId};
use perdure_persistence::{SharedStore, StoreResult};

/// A cursor over a shard's executions.
#[derive(Clone, Debug)]
pub(crate) struct ExecutionCursor {
    shard: ShardId,
    namespace: Option<NamespaceId>,
    from: Option<ExecutionKey>,
    ended: bool,
}

impl ExecutionCursor {
    /// Starts at the first run of the shard, or of a namespace in it.
    pub(crate) fn new(shard: ShardId, namespace: Option<&NamespaceId>) -> Self {
        let first = |namespace_id: &NamespaceId| ExecutionKey {
            business: BusinessKey {
                namespace_id: namespace_id.clone(),
                archetype: Archetype::default(),
                business_id: Arc::default(),
            },
            run_id: Arc::default(),
        };
        Self { shard, namespace: namespace.cloned(), from: namespace.map(first), ended: false }
    }

    /// Returns up to `limit` runs; empty at the end.
    pub(crate) async fn next(&mut self, store: &SharedStore, limit: usize) -> StoreResult<Vec<ExecutionKey>> {
        if self.ended {
            return Ok(Vec::new());
        }
        let page = store.list_executions(self.shard, self.from.as_ref(), limit).await?;
        let mut keys = page.keys;
        if let Some(namespace) = &self.namespace {
            // A namespace's runs are contiguous.
            keys.retain(|key| key.business.namespace_id == *namespace);
        }
        let beyond = |next: &ExecutionKey| {
            self.namespace.as_ref().is_some_and(|namespace| next.business.namespace_id != *namespace)
        };
        self.from = page.next.filter(|next| !beyond(next));
        self.ended = self.from.is_none();
        Ok(keys)
    }
}
