//! The in-memory store as a separate visibility store.

use std::{
    collections::{BTreeSet, HashMap, VecDeque},
    time::Duration,
};

use async_trait::async_trait;
use perdure_kernel::ExecutionKey;

use super::{MemoryStore, lock};
use crate::{Operation, StoreResult, VisibilityChange, VisibilityWriter};

/// Maximum tombstones kept. They stop late puts from resurrecting removed runs.
const REMOVED_MAX: usize = 100_000;

/// The versions and tombstones that decide whether a change is stale.
#[derive(Debug, Default)]
pub(super) struct WriteVersions {
    /// Versions of the existing rows.
    versions: HashMap<ExecutionKey, i64>,
    removed: BTreeSet<ExecutionKey>,
    /// The tombstones again, oldest first.
    in_order: VecDeque<ExecutionKey>,
}

impl WriteVersions {
    /// Returns true if a put of this version changes the row, and records the version if so.
    fn put(&mut self, key: &ExecutionKey, version: i64) -> bool {
        if self.removed.contains(key) || self.versions.get(key).is_some_and(|known| *known >= version) {
            return false;
        }
        self.versions.insert(key.clone(), version);
        true
    }

    fn remove(&mut self, key: &ExecutionKey) {
        self.versions.remove(key);
        if !self.removed.insert(key.clone()) {
            return;
        }
        self.in_order.push_back(key.clone());
        if self.in_order.len() > REMOVED_MAX
            && let Some(oldest) = self.in_order.pop_front()
        {
            self.removed.remove(&oldest);
        }
    }
}

impl MemoryStore {
    fn write_rows(&self, changes: Vec<VisibilityChange>, replaces_equal: bool) -> StoreResult<()> {
        self.check_open(Operation::WriteVisibility)?;
        // Hold both locks so that versions and records stay consistent.
        let mut written = lock(&self.written);
        let mut visibility = lock(&self.visibility);
        for change in changes {
            match change {
                VisibilityChange::Put { record, version } => {
                    let is_equal = || written.versions.get(&record.key) == Some(&version);
                    if (replaces_equal && is_equal()) || written.put(&record.key, version) {
                        visibility.put(record.into());
                    }
                }
                VisibilityChange::Remove { key } => {
                    written.remove(&key);
                    visibility.remove(&key);
                }
            }
        }
        Ok(())
    }
}

#[async_trait]
impl VisibilityWriter for MemoryStore {
    async fn write_visibility(&self, changes: Vec<VisibilityChange>) -> StoreResult<()> {
        self.write_rows(changes, false)
    }

    async fn rewrite_visibility(&self, changes: Vec<VisibilityChange>) -> StoreResult<()> {
        self.write_rows(changes, true)
    }

    async fn forget_visibility(&self, runs: &[ExecutionKey]) -> StoreResult<Duration> {
        let mut written = lock(&self.written);
        let mut visibility = lock(&self.visibility);
        for run in runs {
            written.versions.remove(run);
            visibility.remove(run);
        }
        Ok(Duration::ZERO)
    }

    async fn visibility_versions(&self, runs: &[ExecutionKey]) -> StoreResult<Vec<Option<i64>>> {
        let written = lock(&self.written);
        Ok(runs.iter().map(|run| written.versions.get(run).copied()).collect())
    }

    fn visibility_backend(&self) -> &'static str {
        "memory"
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::Arc;

    use perdure_kernel::NamespaceId;

    use super::*;
    use crate::SeparateVisibility;

    async fn memory() -> Arc<dyn SeparateVisibility> {
        Arc::new(MemoryStore::new())
    }

    crate::visibility_writer_suite!(memory);

    #[test]
    fn tombstones_are_bounded() {
        let mut written = WriteVersions::default();
        let key = |n: usize| ExecutionKey::workflow(&NamespaceId::from("ns"), "order", &n.to_string());
        (0..=REMOVED_MAX).for_each(|n| written.remove(&key(n)));
        written.remove(&key(1));
        assert_eq!((written.removed.len(), written.in_order.len()), (REMOVED_MAX, REMOVED_MAX));
        assert!(written.put(&key(0), 1) && !written.put(&key(1), 1));
    }
}
