//! Visibility: lists and counts of executions.
//!
//! Shard commits write the rows: an [`crate::shard::ExecutionOp::Put`] may carry a visibility record, and deleting a
//! run deletes its row. A query therefore sees every acknowledged commit.

use std::{borrow::Borrow, cmp::Reverse, collections::HashSet, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use perdure_kernel::{NamespaceId, Timestamp, VisibilityRecord};
use perdure_proto::tokens::VisibilityPage;
use perdure_visibility::{GroupBy, OrderBy, Query, SortKey};

use crate::StoreResult;

/// Maximum closes in a namespace and division that a listing tracks. After more closes than this, the listing continues
/// without its [`Snapshot`]. This bounds the cost of a page, however old its token is.
pub const CLOSES_FOLLOWED_MAX: usize = 100_000;

/// The store's close sequence at the time a listing began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The sequence number of the last close. Stores number closes in write order and never reuse a number.
    pub closes: u64,
    /// An upper bound on the close times of the runs closed by then.
    pub newest_close: Timestamp,
}

impl Snapshot {
    /// The greatest close time that a closed run can have.
    pub const LAST_CLOSE_TIME: Timestamp = Timestamp::from_nanos(i64::MAX - 1);
}

/// A cursor in a listing. Callers must return it unchanged, because a store may encode extra state in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// `None` for tokens that predate snapshots, and for listings that have seen more than [`CLOSES_FOLLOWED_MAX`]
    /// closes. Such a listing may repeat or miss a run whose position changes.
    pub snapshot: Option<Snapshot>,
    /// The last record's sort key within this listing.
    pub key: SortKey,
}

impl From<VisibilityPage> for Position {
    fn from(page: VisibilityPage) -> Self {
        let key = SortKey {
            close_time: Reverse(Timestamp::from_nanos(page.close_time)),
            start_time: Reverse(Timestamp::from_nanos(page.start_time)),
            run_id: page.run_id,
        };
        let newest_close = page.newest_close.map_or(Snapshot::LAST_CLOSE_TIME, Timestamp::from_nanos);
        Self { snapshot: page.snapshot.map(|closes| Snapshot { closes, newest_close }), key }
    }
}

impl From<Position> for VisibilityPage {
    fn from(position: Position) -> Self {
        let Position { snapshot, key } = position;
        let SortKey { close_time: Reverse(close_time), start_time: Reverse(start_time), run_id } = key;
        Self {
            close_time: close_time.as_nanos(),
            start_time: start_time.as_nanos(),
            run_id,
            snapshot: snapshot.map(|snapshot| snapshot.closes),
            newest_close: snapshot.map(|snapshot| snapshot.newest_close.as_nanos()),
        }
    }
}

/// A page of a listing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Page {
    /// The records.
    pub records: Vec<VisibilityRecord>,
    /// Where the next page begins; `None` when this one is not full.
    pub next: Option<Position>,
}

impl Page {
    /// Builds a page whose records have the positions they would have in a new listing.
    pub fn of(records: Vec<VisibilityRecord>, limit: usize, snapshot: Option<Snapshot>) -> Self {
        let next = records.last().filter(|_| records.len() == limit);
        Self { next: next.map(|last| Position { snapshot, key: SortKey::of(last) }), records }
    }

    /// Builds a later page of a listing: first the records that were open when it began, then the closed ones.
    pub fn of_sections(
        open: Vec<VisibilityRecord>,
        closed: Vec<VisibilityRecord>,
        limit: usize,
        snapshot: Snapshot,
    ) -> Self {
        let last_open = closed.is_empty().then(|| open.last()).flatten();
        // The run keeps its position among the open runs, even if it has closed since.
        let key = last_open.map(|last| SortKey { close_time: Reverse(Timestamp::MAX), ..SortKey::of(last) });
        let key = key.or_else(|| closed.last().map(SortKey::of));
        let records: Vec<VisibilityRecord> = open.into_iter().chain(closed).collect();
        let next = key.filter(|_| records.len() == limit).map(|key| Position { snapshot: Some(snapshot), key });
        Self { records, next }
    }
}

/// Builds the open section of a page, with at most `limit` records. It merges the open runs with those that closed
/// after the listing began, sorted as if still open. A run that closed between the two reads is in both inputs, and its
/// closed record is kept.
pub fn open_section<R: Borrow<VisibilityRecord>>(open: Vec<R>, closed_since: Vec<R>, limit: usize) -> Vec<R> {
    let place = |record: &VisibilityRecord| (Reverse(record.start_time), Arc::clone(&record.key.run_id));
    let mut records: Vec<R> = closed_since.into_iter().chain(open).collect();
    // The sort is stable, so a run's closed record comes first.
    records.sort_by_cached_key(|record| place(record.borrow()));
    let mut known = HashSet::new();
    records.into_iter().filter(|record| known.insert(record.borrow().key.clone())).take(limit).collect()
}

/// The result of a listing with an `ORDER BY`.
#[derive(Clone, Debug, PartialEq)]
pub enum Ordered {
    /// Records, and the token of the next page, which is empty if this one is not full.
    Page(Vec<VisibilityRecord>, Bytes),
    /// The token does not belong to a listing in this order.
    InvalidToken,
    /// The store does not support `ORDER BY`.
    Unsupported,
}

/// Visibility queries. Each is scoped to one namespace.
#[async_trait]
pub trait VisibilityStore: Send + Sync + 'static {
    /// Returns up to `limit` matching records after `after`, in [`SortKey`] order as of the listing's first page. A run
    /// that closes meanwhile keeps its position. Each run that existed at the first page appears once, if it matches
    /// when its page is read. A run created later appears at most once.
    async fn list_visibility(
        &self,
        namespace: &NamespaceId,
        query: &Query,
        after: Option<&Position>,
        limit: usize,
    ) -> StoreResult<Page>;

    /// Returns matching records in the given order, then by run id descending. `token` is empty for the first page. A
    /// record whose values change between pages may be repeated or missed.
    async fn list_visibility_ordered(
        &self,
        _namespace: &NamespaceId,
        _query: &Query,
        _order: &[OrderBy],
        _token: &[u8],
        _limit: usize,
    ) -> StoreResult<Ordered> {
        Ok(Ordered::Unsupported)
    }

    /// Counts the matching records.
    async fn count_visibility(&self, namespace: &NamespaceId, query: &Query) -> StoreResult<u64>;

    /// Counts the matching records by group. A group is a status name or a keyword, which is empty for records without
    /// one. Groups are ordered by status number or by keyword.
    async fn count_visibility_groups(
        &self,
        namespace: &NamespaceId,
        query: &Query,
        by: &GroupBy,
    ) -> StoreResult<Vec<(String, u64)>>;
}
