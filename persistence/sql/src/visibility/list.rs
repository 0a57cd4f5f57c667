//! Paginated visibility lists, in the order as of the first page.
//!
//! A later page first reads the listing's open section (runs that are open or closed after the listing began), then the
//! runs that closed earlier. These are separate statements. Between them a run can only go from open to closed, so this
//! order misses nothing. Duplicates are dropped.

use std::cmp::Reverse;

use perdure_kernel::{NamespaceId, Timestamp, VisibilityRecord};
use perdure_persistence::{
    Operation, StoreResult,
    visibility::{CLOSES_FOLLOWED_MAX, Page, Position, Snapshot, open_section},
};
use perdure_proto::api::enums::WorkflowExecutionStatus::{Paused, Running};
use perdure_visibility::{Comparison, Field, Filter, Query, Scalar, SortKey};

use super::{
    Columns, Dialect, DivisionScope, VisibilityDatabase,
    record::{COLUMN_COUNT, COLUMNS, decode},
    selection::{ReadRange, RowSelection, selection},
    sql::{Bind, Sql},
};

const OPERATION: Operation = Operation::ListVisibility;

/// The list order, and the order of open runs. Run ids break ties.
const ORDER: &str = "v.list_time DESC, v.start_time DESC, ";
const ORDER_OF_OPEN: &str = "v.start_time DESC, ";

/// The closes that a listing saw when it began.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CloseSnapshot {
    /// The last close number assigned.
    pub(crate) last: i64,
    /// The numbers up to `last` that were not yet committed, ascending. Empty unless the database numbers closes before
    /// it commits them.
    pub(crate) in_flight: Vec<i64>,
}

/// Separates a position's run id from the numbers of the closes in flight. A [`Snapshot`] has no field for them, and
/// callers return positions unchanged.
const IN_FLIGHT: char = '\u{1f}';

/// An upper bound on closes in flight, since each takes a connection.
const IN_FLIGHT_MAX: usize = 10_000;

impl CloseSnapshot {
    /// Splits a position into the listing's initial closes and the sort key.
    fn of(position: &Position, dialect: Dialect) -> (Self, SortKey) {
        let last = position.snapshot.map_or(0, |snapshot| snapshot.closes.cast_signed());
        let (mut key, mut in_flight) = (position.key.clone(), Vec::new());
        if !dialect.numbers_in_order()
            && let Some((run_id, since)) = key.run_id.rsplit_once(IN_FLIGHT)
        {
            // The numbers are encoded as offsets from the last one, which are short.
            let distances = since.split(',').take(IN_FLIGHT_MAX);
            in_flight = distances.filter_map(|distance| last.checked_sub(distance.parse().ok()?)).collect();
            key.run_id = run_id.to_owned();
        }
        (Self { last, in_flight }, key)
    }

    /// Appends the closes in flight, which a [`Snapshot`] cannot hold, to the next page's position.
    fn note(&self, page: &mut Page) {
        let Some(next) = page.next.as_mut().filter(|_| !self.in_flight.is_empty()) else { return };
        let distances: Vec<String> = self.in_flight.iter().map(|number| (self.last - number).to_string()).collect();
        next.key.run_id.push(IN_FLIGHT);
        next.key.run_id.push_str(&distances.join(","));
    }

    fn numbers_in_flight(&self) -> impl Iterator<Item = Bind> {
        self.in_flight.iter().map(|number| Bind::Column(Scalar::Int(*number)))
    }

    /// Appends ` AND ..` for runs that closed after the listing began.
    pub(super) fn since(&self, sql: &mut Sql) {
        if self.in_flight.is_empty() {
            sql.push(" AND v.closed_number > ").int(self.last);
        } else {
            sql.push(" AND (v.closed_number > ").int(self.last);
            sql.push(" OR v.closed_number IN ").list(self.numbers_in_flight()).push(")");
        }
    }

    /// Appends ` AND ..` for runs that are open or closed before the listing began.
    pub(super) fn before(&self, sql: &mut Sql) {
        sql.push(" AND coalesce(v.closed_number, 0) <= ").int(self.last);
        if !self.in_flight.is_empty() {
            sql.push(" AND coalesce(v.closed_number, 0) NOT IN ").list(self.numbers_in_flight());
        }
    }
}

pub(crate) async fn list<D: VisibilityDatabase>(
    database: &D,
    namespace: &NamespaceId,
    query: &Query,
    after: Option<&Position>,
    limit: usize,
) -> StoreResult<Page> {
    let listing = Listing { database, namespace, query, of_paused: of_paused(query) };
    let Some(after) = after else { return listing.first(limit).await };
    let (closes, key) = CloseSnapshot::of(after, D::DIALECT);
    match after.snapshot {
        Some(snapshot) if listing.can_follow(&closes, &key).await? => {
            listing.next(snapshot, &closes, Some(&key), limit).await
        }
        Some(_) | None => Ok(Page::of(listing.records(ReadRange::All, Some(&key), limit).await?, limit, None)),
    }
}

struct Listing<'a, D> {
    database: &'a D,
    namespace: &'a NamespaceId,
    query: &'a Query,
    /// The query for open runs, if only paused ones can match.
    of_paused: Option<Query>,
}

/// The query for open runs, if the filter admits paused but not running ones. The few paused runs are then found by
/// status, without scanning the running ones.
fn of_paused(query: &Query) -> Option<Query> {
    let filter = query.filter.as_ref().filter(|filter| filter.admits(Paused) && !filter.admits(Running))?;
    let value = Scalar::Int(i32::from(Paused).into());
    let paused = Filter::Compare { field: Field::ExecutionStatus, comparison: Comparison::Equal, value };
    let demands = [paused].into_iter().chain(filter.demands().iter().cloned());
    Some(Query { filter: Some(Filter::All(demands.collect())), group_by: None })
}

impl<D: VisibilityDatabase> Listing<'_, D> {
    async fn first(&self, limit: usize) -> StoreResult<Page> {
        if self.of_paused.is_some() {
            return self.first_by_sections(limit).await;
        }
        let mut sql = Sql::default();
        // Take the snapshot in the statement that reads the rows, so that no close can come between.
        self.select_beginning(sql.push("SELECT ").push(COLUMNS).push(", "));
        let rows = self.rows(sql, ReadRange::All, None, limit).await?;
        let Some(row) = rows.first() else { return Ok(Page::default()) };
        let (snapshot, closes) = Self::beginning(row, COLUMN_COUNT)?;
        let mut page = Page::of(self.decoded(&rows)?, limit, Some(snapshot));
        closes.note(&mut page);
        Ok(page)
    }

    /// Reads the first page section by section, like later pages.
    async fn first_by_sections(&self, limit: usize) -> StoreResult<Page> {
        let mut sql = Sql::default();
        self.select_beginning(sql.push("SELECT "));
        let rows = self.database.read(OPERATION, sql).await?;
        let Some(row) = rows.first() else { return Ok(Page::default()) };
        let (snapshot, closes) = Self::beginning(row, 0)?;
        self.next(snapshot, &closes, None, limit).await
    }

    /// Selects the two columns of the listing's snapshot.
    fn select_beginning(&self, sql: &mut Sql) {
        self.newest_close(sql.push(D::CLOSES).push(", "));
    }

    /// Decodes the snapshot columns, starting at `column`.
    fn beginning(row: &D::Row, column: usize) -> StoreResult<(Snapshot, CloseSnapshot)> {
        let unreadable = |error| D::unreadable(OPERATION, error);
        let closes = D::closes(row, column).map_err(unreadable)?;
        let newest_close = row.int(column + 1).map_err(unreadable)?;
        let newest_close = newest_close.map_or(Snapshot::LAST_CLOSE_TIME, Timestamp::from_nanos);
        Ok((Snapshot { closes: closes.last.cast_unsigned(), newest_close }, closes))
    }

    /// The newest close time of the listing's division; null where the listing is about several.
    fn newest_close(&self, sql: &mut Sql) {
        match self.query.division() {
            Some(division) => {
                let scope = DivisionScope::new(D::DIALECT, self.namespace, division);
                // MySQL cannot use a descending index for `max`.
                sql.push("(SELECT v.list_time").append(scope.entries("visibility_by_time", |sql| {
                    sql.push("v.list_time < ").int(i64::MAX);
                }));
                sql.push(" ORDER BY v.list_time DESC LIMIT 1)");
            }
            None => {
                sql.push("NULL");
            }
        }
    }

    /// True if few enough runs closed after the listing began to scan them for each page.
    async fn can_follow(&self, closes: &CloseSnapshot, key: &SortKey) -> StoreResult<bool> {
        if !key.is_open() {
            return Ok(true);
        }
        let unreadable = |error| D::unreadable(OPERATION, error);
        let max = i64::try_from(CLOSES_FOLLOWED_MAX).unwrap_or(i64::MAX);
        let division = self.query.division();
        // If closes are numbered consecutively, the numbers may decide this without a scan.
        if D::DIALECT.numbers_in_order() {
            let mut sql = Sql::default();
            sql.push("SELECT ").push(D::CLOSES);
            let rows = self.database.read(OPERATION, sql).await?;
            let now = rows.first().map_or(Ok(CloseSnapshot::default()), |row| D::closes(row, 0)).map_err(unreadable)?;
            if now.last.saturating_sub(closes.last) <= max || division.is_none() {
                return Ok(now.last.saturating_sub(closes.last) <= max);
            }
        }
        let since = ReadRange::ClosedSince(closes);
        let everything = Query { filter: None, group_by: None };
        let selection = match division {
            Some(division) => {
                let scope = DivisionScope::new(D::DIALECT, self.namespace, division);
                RowSelection::within(&everything, division, &scope, since, None)
            }
            None => RowSelection::anywhere(D::DIALECT, self.namespace, &everything, since),
        };
        let mut sql = Sql::default();
        sql.push("SELECT count(*) FROM (SELECT 1").append(selection.unsorted());
        sql.push(" LIMIT ").int(max.saturating_add(1)).push(") AS closed");
        let rows = self.database.read(OPERATION, sql).await?;
        let count = rows.first().map_or(Ok(None), |row| row.int(0)).map_err(unreadable)?;
        Ok(count.unwrap_or_default() <= max)
    }

    async fn next(
        &self,
        snapshot: Snapshot,
        closes: &CloseSnapshot,
        key: Option<&SortKey>,
        limit: usize,
    ) -> StoreResult<Page> {
        let mut open = Vec::new();
        if key.is_none_or(SortKey::is_open) {
            open = self.records(ReadRange::Open, key, limit).await?;
            open = open_section(open, self.records(ReadRange::ClosedSince(closes), key, limit).await?, limit);
        }
        let mut closed = Vec::new();
        if open.len() < limit {
            let key = key.filter(|key| !key.is_open());
            let part = ReadRange::ClosedBefore(closes, snapshot.newest_close.as_nanos());
            closed = self.records(part, key, limit - open.len()).await?;
        }
        let mut page = Page::of_sections(open, closed, limit, snapshot);
        closes.note(&mut page);
        Ok(page)
    }

    async fn records(
        &self,
        part: ReadRange<'_>,
        after: Option<&SortKey>,
        limit: usize,
    ) -> StoreResult<Vec<VisibilityRecord>> {
        let mut sql = Sql::default();
        sql.push("SELECT ").push(COLUMNS);
        self.decoded(&self.rows(sql, part, after, limit).await?)
    }

    fn decoded(&self, rows: &[D::Row]) -> StoreResult<Vec<VisibilityRecord>> {
        rows.iter().map(|row| decode::<D>(OPERATION, self.namespace, row)).collect()
    }

    /// Reads the rows of a part, with the columns that `sql` selects.
    async fn rows(
        &self,
        mut sql: Sql,
        part: ReadRange<'_>,
        after: Option<&SortKey>,
        limit: usize,
    ) -> StoreResult<Vec<D::Row>> {
        let query = self.of_paused.as_ref().filter(|_| part == ReadRange::Open).unwrap_or(self.query);
        let mut selection = selection(self.database, OPERATION, self.namespace, query, part).await?;
        if let Some(after) = after {
            behind(D::DIALECT, part, after, &mut selection.served);
        }
        let order = match part {
            ReadRange::All | ReadRange::Counted | ReadRange::ClosedBefore(..) => ORDER,
            ReadRange::Open | ReadRange::ClosedSince(_) => ORDER_OF_OPEN,
        };
        sql.append(selection.sorted(&format!("{order}{}", D::DIALECT.by_run_id()), limit));
        self.database.read(OPERATION, sql).await
    }
}

/// Appends the index range after `key`, excluding rows with the same times that were already returned.
fn behind(dialect: Dialect, part: ReadRange<'_>, key: &SortKey, sql: &mut Sql) {
    let SortKey { close_time: Reverse(list_time), start_time: Reverse(start_time), run_id } = key;
    let (list_time, start_time) = (list_time.as_nanos(), start_time.as_nanos());
    match part {
        ReadRange::All | ReadRange::Counted | ReadRange::ClosedBefore(..) => {
            dialect.at_or_behind(list_time, start_time, sql);
            sql.push(" AND NOT (v.list_time = ").int(list_time).push(" AND v.start_time = ").int(start_time);
        }
        ReadRange::Open | ReadRange::ClosedSince(_) => {
            sql.push(" AND v.start_time <= ").int(start_time).push(" AND NOT (v.start_time = ").int(start_time);
        }
    }
    dialect.up_to_run(run_id, sql);
    sql.push(")");
}
