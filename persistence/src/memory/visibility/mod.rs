//! In-memory visibility: the records of each namespace and division in list order, filtered by the evaluator.

mod list;

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    ops::Bound::{Excluded, Included, Unbounded},
    sync::Arc,
};

use perdure_kernel::{ExecutionKey, NamespaceId, Timestamp, VisibilityRecord, visibility::NAMESPACE_DIVISION};
use perdure_visibility::{
    Query, SortKey,
    attributes::{self, Value},
    evaluate,
};

use super::{MemoryStore, lock};
use crate::shard::{ExecutionOp, ShardCommit};

/// Records read per lock acquisition. This bounds how long writers wait.
const RECORDS_AT_ONCE: usize = 1024;

/// A record's position within its namespace: division, then list order.
type RecordKey = (Option<String>, SortKey, Arc<str>);

#[derive(Debug, Default)]
pub(super) struct Visibility {
    namespaces: BTreeMap<NamespaceId, Records>,
    /// The number of closes so far in all namespaces. It gives each close a sequence number.
    closes: u64,
}

#[derive(Debug, Default)]
struct Records {
    sorted: BTreeMap<RecordKey, StoredRecord>,
    places: BTreeMap<ExecutionKey, RecordKey>,
    /// Closed runs by the number of their close.
    closes: BTreeMap<u64, ExecutionKey>,
}

/// A record and, once it is closed, the number of its close.
#[derive(Clone, Debug)]
struct StoredRecord {
    record: Arc<VisibilityRecord>,
    close: Option<u64>,
}

impl Records {
    fn get(&self, key: &ExecutionKey) -> Option<&StoredRecord> {
        self.sorted.get(self.places.get(key)?)
    }
}

fn place(record: &VisibilityRecord) -> RecordKey {
    let division = record.search_attributes.indexed_fields.get(NAMESPACE_DIVISION).and_then(attributes::decode);
    let division = match division {
        Some((_, Value::Keyword(division))) => Some(division),
        Some(_) | None => None,
    };
    (division, SortKey::of(record), Arc::clone(&record.key.business.business_id))
}

impl Visibility {
    pub(super) fn put(&mut self, record: Arc<VisibilityRecord>) {
        let records = self.namespaces.entry(record.key.business.namespace_id.clone()).or_default();
        let (key, place) = (record.key.clone(), place(&record));
        let old = records.places.remove(&key).and_then(|old| records.sorted.remove(&old));
        let mut close = old.and_then(|old| old.close);
        if close.is_none() && record.closed.is_some() {
            self.closes += 1;
            close = Some(self.closes);
            records.closes.insert(self.closes, key.clone());
        }
        records.places.insert(key, place.clone());
        records.sorted.insert(place, StoredRecord { record, close });
    }

    pub(super) fn remove(&mut self, key: &ExecutionKey) {
        let Some(records) = self.namespaces.get_mut(&key.business.namespace_id) else { return };
        let old = records.places.remove(key).and_then(|place| records.sorted.remove(&place));
        if let Some(close) = old.and_then(|old| old.close) {
            records.closes.remove(&close);
        }
        if records.places.is_empty() {
            self.namespaces.remove(&key.business.namespace_id);
        }
    }
}

/// Unfiltered access to records, for maintenance.
impl Visibility {
    /// The records after `after`, in key order.
    pub(super) fn scan(&self, after: Option<&ExecutionKey>, limit: usize) -> Vec<VisibilityRecord> {
        let first = after.map(|after| &after.business.namespace_id);
        let namespaces = self.namespaces.range::<NamespaceId, _>((first.map_or(Unbounded, Included), Unbounded));
        let keys = namespaces.flat_map(|(_, records)| {
            records.places.range::<ExecutionKey, _>((after.map_or(Unbounded, Excluded), Unbounded)).map(|(key, _)| key)
        });
        keys.take(limit).filter_map(|key| self.get(key)).collect()
    }

    pub(super) fn get(&self, key: &ExecutionKey) -> Option<VisibilityRecord> {
        let shown = self.namespaces.get(&key.business.namespace_id)?.get(key)?;
        Some((*shown.record).clone())
    }
}

/// The position after every record of a division.
fn last_of(division: Option<String>) -> RecordKey {
    let end = Reverse(Timestamp::from_nanos(i64::MIN));
    (division, SortKey { close_time: end, start_time: end, run_id: "\u{10ffff}".repeat(64) }, Arc::from("\u{10ffff}"))
}

/// A position before every record of a division.
fn before(division: Option<String>) -> Option<RecordKey> {
    let start = Reverse(Timestamp::MAX);
    division.as_ref()?;
    Some((division, SortKey { close_time: start, start_time: start, run_id: String::new() }, Arc::from("")))
}

/// Which records a read covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReadRange {
    All,
    /// Open runs.
    Open,
    /// Runs closed up to this close number.
    ClosedUpTo(u64),
}

#[derive(PartialEq)]
enum Enough {
    Yes,
    No,
}

impl ReadRange {
    /// Whether a record is in this part. `None` if no later record of the division can be.
    fn has(self, shown: &StoredRecord) -> Option<bool> {
        match self {
            Self::All => Some(true),
            Self::Open => shown.record.closed.is_none().then_some(true),
            Self::ClosedUpTo(last) => Some(shown.close.is_some_and(|close| close <= last)),
        }
    }
}

impl MemoryStore {
    /// Applies a commit's visibility writes and deletes. The caller holds the shard's lock.
    pub(super) fn show(&self, commit: &mut ShardCommit) {
        let mut visibility = None;
        for write in &mut commit.executions {
            match &mut write.op {
                ExecutionOp::Put { visibility: row, .. } => {
                    if let Some(row) = row.take() {
                        visibility.get_or_insert_with(|| lock(&self.visibility)).put(Arc::from(row.record));
                    }
                }
                ExecutionOp::Delete => visibility.get_or_insert_with(|| lock(&self.visibility)).remove(&write.key),
            }
        }
    }

    /// Up to [`RECORDS_AT_ONCE`] records of a namespace after a position.
    fn some_records(&self, namespace: &NamespaceId, after: Option<&RecordKey>) -> Vec<(RecordKey, StoredRecord)> {
        let visibility = lock(&self.visibility);
        let Some(records) = visibility.namespaces.get(namespace) else { return Vec::new() };
        let start = after.map_or(Unbounded, Excluded);
        let found = records.sorted.range::<RecordKey, _>((start, Unbounded)).take(RECORDS_AT_ONCE);
        found.map(|(place, shown)| (place.clone(), shown.clone())).collect()
    }

    /// Calls `with` for the matching records of a part, in order within each division, until `with` stops that
    /// division.
    fn each_record(
        &self,
        namespace: &NamespaceId,
        query: &Query,
        part: ReadRange,
        after: Option<&SortKey>,
        mut with: impl FnMut(RecordKey, Arc<VisibilityRecord>) -> Enough,
    ) {
        let only = query.division().map(|division| division.map(str::to_owned));
        let start = |division: Option<String>| after.map(|after| (division, after.clone(), Arc::from("\u{10ffff}")));
        let mut from = match &only {
            // A position with only the division set sorts before all of its records.
            Some(division) => start(division.clone()).or_else(|| before(division.clone())),
            None => start(None),
        };
        loop {
            let records = self.some_records(namespace, from.as_ref());
            let Some((last, _)) = records.last() else { return };
            let mut next = Some(last.clone());
            for (place, shown) in records {
                if only.as_ref().is_some_and(|only| *only != place.0) {
                    return;
                }
                let is_behind = after.is_none_or(|after| place.1 > *after);
                let has = if is_behind { part.has(&shown) } else { Some(false) };
                let passes = || query.filter.as_ref().is_none_or(|filter| evaluate::matches(filter, &shown.record));
                let division = place.0.clone();
                if has.is_none() || (has == Some(true) && passes() && with(place, shown.record) == Enough::Yes) {
                    // Skip the rest of this division, which sorts later still.
                    next = Some(last_of(division));
                    break;
                }
            }
            from = next;
        }
    }
}
