//! This node's namespace cache.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use arc_swap::ArcSwap;
use perdure_archive::Subject;
use perdure_kernel::{Limits, Namespace, NamespaceId, ServiceResult};
use perdure_persistence::namespace::NamespaceRow;
use perdure_proto::{
    api::enums::{IndexedValueType, NamespaceState},
    records,
};
use perdure_runtime::lock;
use prost::Message;

use crate::{archives, fault};

/// Returns the current limits of a namespace, by name.
pub type LimitsSource = Arc<dyn Fn(&str) -> Limits + Send + Sync>;

/// A namespace as it was last read or written here.
#[derive(Clone, Debug)]
pub(crate) struct CachedNamespace {
    pub(crate) version: i64,
    pub(crate) record: Arc<records::Namespace>,
    pub(crate) namespace: Arc<Namespace>,
}

#[derive(Clone, Default)]
struct NamespaceIndex {
    by_name: HashMap<String, Arc<CachedNamespace>>,
    by_id: HashMap<NamespaceId, Arc<CachedNamespace>>,
}

impl NamespaceIndex {
    fn put(&mut self, entry: &Arc<CachedNamespace>) {
        let namespace = &entry.namespace;
        if let Some(old) = self.by_id.insert(namespace.id.clone(), Arc::clone(entry))
            && old.namespace.name != namespace.name
        {
            self.remove_name(&old);
        }
        self.by_name.insert(namespace.name.clone(), Arc::clone(entry));
    }

    fn remove(&mut self, id: &NamespaceId) {
        if let Some(old) = self.by_id.remove(id) {
            self.remove_name(&old);
        }
    }

    /// Removes the entry's name, unless another namespace has taken it since.
    fn remove_name(&mut self, entry: &CachedNamespace) {
        let Namespace { id, name, .. } = &*entry.namespace;
        if self.by_name.get(name).is_some_and(|holder| holder.namespace.id == *id) {
            self.by_name.remove(name);
        }
    }
}

/// Snapshots by name and by id. Reads are lock-free. A change copies the maps, which is linear in the number of
/// namespaces; they are few and rarely change.
pub(crate) struct Snapshots {
    maps: ArcSwap<NamespaceIndex>,
    limits: LimitsSource,
    /// Called when a namespace is marked for deletion.
    on_deletion: Mutex<Vec<DeletionListener>>,
}

type DeletionListener = Box<dyn Fn() + Send + Sync>;

impl Snapshots {
    pub(crate) fn new(limits: LimitsSource) -> Self {
        Self { maps: ArcSwap::default(), limits, on_deletion: Mutex::default() }
    }

    pub(crate) fn by_name(&self, name: &str) -> Option<Arc<Namespace>> {
        self.maps.load().by_name.get(name).map(|entry| Arc::clone(&entry.namespace))
    }

    pub(crate) fn by_id(&self, id: &NamespaceId) -> Option<Arc<Namespace>> {
        self.maps.load().by_id.get(id).map(|entry| Arc::clone(&entry.namespace))
    }

    pub(crate) fn entry_by_name(&self, name: &str) -> Option<Arc<CachedNamespace>> {
        self.maps.load().by_name.get(name).cloned()
    }

    pub(crate) fn entry_by_id(&self, id: &NamespaceId) -> Option<Arc<CachedNamespace>> {
        self.maps.load().by_id.get(id).cloned()
    }

    pub(crate) fn ids(&self) -> Vec<NamespaceId> {
        self.entries().iter().map(|entry| entry.namespace.id.clone()).collect()
    }

    pub(crate) fn entries(&self) -> Vec<Arc<CachedNamespace>> {
        let mut entries: Vec<_> = self.maps.load().by_id.values().cloned().collect();
        entries.sort_unstable_by(|one, other| one.namespace.id.cmp(&other.namespace.id));
        entries
    }

    /// Calls `tell` whenever a namespace that is marked for deletion is published.
    pub(crate) fn on_deletion(&self, tell: DeletionListener) {
        lock(&self.on_deletion).push(tell);
    }

    /// Caches a row unless a later version is cached, and returns the cached entry. `DATA_LOSS` if the record cannot be
    /// decoded.
    pub(crate) fn publish(&self, row: &NamespaceRow) -> ServiceResult<Arc<CachedNamespace>> {
        Ok(self.publish_record(row, decode(row)?))
    }

    /// Like [`Self::publish`], for a row whose record is already decoded.
    pub(crate) fn publish_record(&self, row: &NamespaceRow, record: records::Namespace) -> Arc<CachedNamespace> {
        let fresh = Arc::new(self.entry(row, record));
        let id = &row.id;
        let replaced = self.maps.rcu(|maps| match maps.by_id.get(id) {
            Some(known) if known.version >= fresh.version => Arc::clone(maps),
            Some(_) | None => {
                let mut maps = NamespaceIndex::clone(maps);
                maps.put(&fresh);
                Arc::new(maps)
            }
        });
        // `rcu` returns the previous maps.
        let is_newer = replaced.by_id.get(id).is_none_or(|known| known.version < fresh.version);
        if is_newer && fresh.record.deletion.is_some() {
            lock(&self.on_deletion).iter().for_each(|tell| tell());
        }
        if is_newer && fresh.namespace.limits != self.limits(&fresh.namespace.name) {
            // The limits changed after the entry was built, and that refresh may have missed the entry.
            self.refresh_limits();
        }
        replaced.by_id.get(id).filter(|known| known.version >= fresh.version).cloned().unwrap_or(fresh)
    }

    /// Forgets namespaces that the store no longer has.
    pub(crate) fn forget(&self, ids: &[NamespaceId]) {
        if ids.is_empty() {
            return;
        }
        self.maps.rcu(|maps| {
            let mut maps = NamespaceIndex::clone(maps);
            ids.iter().for_each(|id| maps.remove(id));
            maps
        });
    }

    /// Reloads the limits of every namespace.
    pub(crate) fn refresh_limits(&self) {
        self.maps.rcu(|maps| {
            let mut maps = NamespaceIndex::clone(maps);
            let known: Vec<Arc<CachedNamespace>> = maps.by_id.values().cloned().collect();
            for entry in known {
                let limits = (self.limits)(&entry.namespace.name);
                if limits != entry.namespace.limits {
                    let namespace = Arc::new(Namespace { limits, ..Namespace::clone(&entry.namespace) });
                    maps.put(&Arc::new(CachedNamespace { namespace, ..CachedNamespace::clone(&entry) }));
                }
            }
            maps
        });
    }

    /// The current limits for a name, whether or not the namespace exists.
    pub(crate) fn limits(&self, name: &str) -> Limits {
        (self.limits)(name)
    }

    /// Builds an entry for a row without caching it.
    pub(crate) fn entry(&self, row: &NamespaceRow, record: records::Namespace) -> CachedNamespace {
        let namespace = Arc::new(snapshot(row, &record, (self.limits)(&row.name)));
        CachedNamespace { version: row.version, record: Arc::new(record), namespace }
    }
}

/// Decodes a row's record.
pub(crate) fn decode(row: &NamespaceRow) -> ServiceResult<records::Namespace> {
    records::Namespace::decode(row.record.clone()).map_err(|error| {
        tracing::error!(namespace = row.name, id = %row.id, %error, "stored namespace cannot be decoded");
        fault::corrupt(format!("the stored settings of namespace {} cannot be read", row.name))
    })
}

fn snapshot(row: &NamespaceRow, record: &records::Namespace, limits: Limits) -> Namespace {
    let bad_binaries = record.bad_binaries.iter().flat_map(|bad| &bad.binaries);
    Namespace {
        id: row.id.clone(),
        version: row.version,
        name: row.name.clone(),
        state: NamespaceState::try_from(record.state).unwrap_or(NamespaceState::Unspecified),
        retention: Duration::from_nanos(u64::try_from(record.retention).unwrap_or(0)),
        bad_binaries: bad_binaries.map(|(checksum, info)| (checksum.clone(), info.reason.clone())).collect(),
        search_attributes: record
            .search_attributes
            .iter()
            .filter_map(|(name, value)| Some((name.clone(), IndexedValueType::try_from(*value).ok()?)))
            .collect(),
        workflow_rules: record.workflow_rules.clone(),
        history_archive: archives::of(record, Subject::Histories),
        visibility_archive: archives::of(record, Subject::Records),
        limits,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn row(name: &str, version: i64) -> NamespaceRow {
        let record = records::Namespace { retention: version, ..records::Namespace::default() };
        NamespaceRow { id: "id".into(), name: name.into(), version, record: record.encode_to_vec().into() }
    }

    fn snapshots() -> Snapshots {
        Snapshots::new(Arc::new(|_| Limits::default()))
    }

    #[test]
    fn later_versions_win_in_any_order() {
        let snapshots = snapshots();
        assert_eq!(snapshots.publish(&row("a", 2)).unwrap().version, 2);
        assert_eq!(snapshots.publish(&row("a", 1)).unwrap().version, 2);
        assert_eq!(snapshots.by_id(&"id".into()).unwrap().retention, Duration::from_nanos(2));
    }

    #[test]
    fn a_new_name_replaces_the_old_one() {
        let snapshots = snapshots();
        snapshots.publish(&row("a", 1)).unwrap();
        snapshots.publish(&row("b", 2)).unwrap();
        assert!(snapshots.by_name("a").is_none());
        assert_eq!(snapshots.by_name("b").unwrap().id, "id".into());
        snapshots.forget(&["id".into()]);
        assert!(snapshots.by_name("b").is_none() && snapshots.by_id(&"id".into()).is_none());
    }

    #[test]
    fn damaged_records_are_refused() {
        let damaged = NamespaceRow { record: bytes::Bytes::from_static(b"\xff"), ..row("a", 1) };
        assert_eq!(snapshots().publish(&damaged).unwrap_err().kind, perdure_kernel::ErrorKind::DataLoss);
    }
}
