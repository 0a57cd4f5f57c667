//! Derives from a run's record what else must be stored for the run.

use perdure_execution::{
    archetype::Registry,
    audit::{self, Expected, Inconsistency},
};
use perdure_kernel::{
    ExecutionKey, VisibilityRecord,
    search_attributes::{predefined_type, retype},
};
use perdure_persistence::{SharedStore, StoreResult, shard::StoredExecution};
use perdure_proto::records;
use prost::Message;

/// Like [`audit::expect`], for a stored run and with its namespace's search attribute types.
pub(crate) async fn expected(
    store: &SharedStore,
    archetypes: &Registry,
    key: &ExecutionKey,
    run: StoredExecution,
) -> StoreResult<Result<Expected, Inconsistency>> {
    let items = run.items.into_iter().map(|(item, bytes)| ((item.kind, item.name), bytes)).collect();
    let mut expected = audit::expect(archetypes, key, &run.record, items);
    if let Ok(Expected { shown: Some(shown), .. }) = &mut expected {
        with_registered_types(store, shown).await?;
    }
    Ok(expected)
}

async fn with_registered_types(store: &SharedStore, shown: &mut VisibilityRecord) -> StoreResult<()> {
    let has_custom = shown.search_attributes.indexed_fields.keys().any(|name| predefined_type(name).is_none());
    let row = if has_custom { store.namespace_by_id(&shown.key.business.namespace_id).await? } else { None };
    let namespace = row.and_then(|row| records::Namespace::decode(row.record).ok()).unwrap_or_default();
    retype(&mut shown.search_attributes, |name| (*namespace.search_attributes.get(name)?).try_into().ok());
    Ok(())
}
