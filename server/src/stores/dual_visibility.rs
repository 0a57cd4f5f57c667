//! Dual visibility: two stores at once, for migrating from one to the other.

use std::sync::Arc;

use async_trait::async_trait;
use perdure_config::{At, DynamicConfig};
use perdure_kernel::{
    NamespaceId,
    settings::{VisibilitySettings, VisibilityWriteMode},
};
use perdure_persistence::{
    SeparateVisibility, SharedStore, StoreResult, VisibilityChange, VisibilityStore, VisibilityWriter,
    visibility::{Ordered, Page, Position},
};
use perdure_visibility::{GroupBy, OrderBy, Query};

/// Writes to one or both stores and reads from one, according to the current dynamic configuration.
pub(super) struct DualVisibility {
    pub(super) first: Arc<dyn SeparateVisibility>,
    pub(super) second: Arc<dyn SeparateVisibility>,
    pub(super) config: DynamicConfig,
    /// Resolves namespace ids to names, which the dynamic configuration is keyed by.
    pub(super) namespaces: SharedStore,
}

impl DualVisibility {
    async fn read_from(&self, namespace: &NamespaceId) -> StoreResult<&Arc<dyn SeparateVisibility>> {
        let row = self.namespaces.namespace_by_id(namespace).await?;
        let name = row.as_ref().map_or("", |row| &row.name);
        let settings: VisibilitySettings = self.config.settings().read(At::Namespace(name));
        Ok(if settings.read_second { &self.second } else { &self.first })
    }
}

#[async_trait]
impl VisibilityWriter for DualVisibility {
    async fn write_visibility(&self, changes: Vec<VisibilityChange>) -> StoreResult<()> {
        let settings: VisibilitySettings = self.config.settings().read(At::Server);
        match settings.writes {
            VisibilityWriteMode::First => self.first.write_visibility(changes).await,
            VisibilityWriteMode::Second => self.second.write_visibility(changes).await,
            VisibilityWriteMode::Both => {
                // A failure is retried on both stores. An outage of one does not block writes to the other.
                let first = self.first.write_visibility(changes.clone()).await;
                self.second.write_visibility(changes).await.and(first)
            }
        }
    }

    fn visibility_backend(&self) -> &'static str {
        self.first.visibility_backend()
    }
}

#[async_trait]
impl VisibilityStore for DualVisibility {
    async fn list_visibility(
        &self,
        namespace: &NamespaceId,
        query: &Query,
        after: Option<&Position>,
        limit: usize,
    ) -> StoreResult<Page> {
        self.read_from(namespace).await?.list_visibility(namespace, query, after, limit).await
    }

    async fn list_visibility_ordered(
        &self,
        namespace: &NamespaceId,
        query: &Query,
        order: &[OrderBy],
        token: &[u8],
        limit: usize,
    ) -> StoreResult<Ordered> {
        self.read_from(namespace).await?.list_visibility_ordered(namespace, query, order, token, limit).await
    }

    async fn count_visibility(&self, namespace: &NamespaceId, query: &Query) -> StoreResult<u64> {
        self.read_from(namespace).await?.count_visibility(namespace, query).await
    }

    async fn count_visibility_groups(
        &self,
        namespace: &NamespaceId,
        query: &Query,
        by: &GroupBy,
    ) -> StoreResult<Vec<(String, u64)>> {
        self.read_from(namespace).await?.count_visibility_groups(namespace, query, by).await
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use bytes::Bytes;
    use perdure_config::Sources;
    use perdure_kernel::{ExecutionKey, Timestamp, VisibilityRecord};
    use perdure_persistence::{NamespaceStore, memory::MemoryStore};
    use perdure_proto::api::enums::WorkflowExecutionStatus;

    use super::*;

    fn put(namespace: &NamespaceId, run_id: &str) -> VisibilityChange {
        let record = VisibilityRecord {
            key: ExecutionKey::workflow(namespace, "order", run_id),
            type_name: String::new(),
            status: WorkflowExecutionStatus::Running,
            start_time: Timestamp::EPOCH,
            execution_time: Timestamp::EPOCH,
            task_queue: String::new(),
            closed: None,
            parent: None,
            root: None,
            memo: Arc::default(),
            search_attributes: Arc::default(),
        };
        VisibilityChange::Put { record: Box::new(record), version: 1 }
    }

    /// Walks through each step of a migration.
    #[tokio::test]
    async fn visibility_moves_from_one_store_to_the_other() {
        let (first, second) = (Arc::new(MemoryStore::new()), Arc::new(MemoryStore::new()));
        let (namespaces, namespace) = (Arc::new(MemoryStore::new()), NamespaceId::from("id"));
        namespaces.create_namespace(&namespace, "orders", Bytes::new()).await.unwrap();
        let config = DynamicConfig::default();
        let visibility = DualVisibility {
            first: Arc::clone(&first) as _,
            second: Arc::clone(&second) as _,
            config: config.clone(),
            namespaces,
        };
        let query = Query { filter: None, group_by: None };
        let reads = "system.enableReadFromSecondaryVisibility: [{value: true, constraints: {namespace: orders}}]";
        for (run_id, text, expected) in [
            ("a", "", [1, 0, 1]),
            ("b", "system.secondaryVisibilityWritingMode: [{value: dual}]", [2, 1, 2]),
            ("c", reads, [3, 1, 1]),
            ("d", &format!("{reads}\nsystem.secondaryVisibilityWritingMode: [{{value: 'on'}}]"), [3, 2, 2]),
        ] {
            let file = Sources { file: Some(text), ..Sources::default() };
            config.replace(perdure_config::load(file).unwrap().settings);
            visibility.write_visibility(vec![put(&namespace, run_id)]).await.unwrap();
            let mut counts = Vec::new();
            for store in [&*first as &dyn VisibilityStore, &*second, &visibility] {
                counts.push(store.count_visibility(&namespace, &query).await.unwrap());
            }
            assert_eq!(counts, expected, "{text}");
        }
    }
}
