//! Builds the searches for lists and counts.
//!
//! A listing has two sections: the runs that were open when it began, by start time, then the closed runs, by close
//! time. Its token holds the latest of those close times, so a run that closes later keeps its position. A run can
//! appear in both sections only if its close is indexed after a later close, while the listing is in progress.

use std::cmp::Reverse;

use perdure_kernel::{NamespaceId, Timestamp, VisibilityRecord};
use perdure_visibility::{GroupBy, Kind, Query, SortKey, evaluate::status_name};
use serde_json::{Value, json};

use crate::{
    fields::{IndexFields, NAMESPACE_ID},
    filter::{self, Clause, instant},
};

/// Maximum documents per search: the server's default limit.
pub(crate) const PAGE_MAX: usize = 10_000;

/// Maximum groups per count.
const GROUPS_MAX: usize = 10_000;

/// A section of a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListSection {
    /// Runs that are open, and those that have closed later than this.
    OpenOrClosedAfter(Timestamp),
    /// Runs that had closed by then.
    ClosedBy(Timestamp),
}

/// The clause for a query within a namespace.
pub(crate) fn query(namespace: &NamespaceId, query: &Query, fields: &IndexFields) -> Clause {
    let namespace = Clause::Terms { field: NAMESPACE_ID.to_owned(), values: vec![namespace.as_str().into()] };
    let filter = query.filter.as_ref().map_or(Clause::All, |filter| filter::clause(filter, true, fields));
    Clause::all([namespace, filter])
}

/// The index's sort order, spelled exactly as in its settings. Such a search terminates early, whereas any other visits
/// every match.
fn index_order() -> Value {
    let latest_first = json!({"order": "desc", "missing": "_first"});
    json!([{"CloseTime": latest_first}, {"StartTime": latest_first}])
}

/// A search for closed records sorted by time only. It asks for one extra hit, because the index orders runs with equal
/// times in the opposite direction to lists.
pub(crate) fn by_times(mut page: Value, limit: usize) -> Value {
    page["sort"] = index_order();
    page["size"] = (limit + 1).into();
    page
}

/// Extracts the page from the hits of such a search. `None` if the page ends among runs with equal times.
pub(crate) fn page_by_times(mut records: Vec<VisibilityRecord>, limit: usize) -> Option<Vec<VisibilityRecord>> {
    let times = |record: &VisibilityRecord| (record.close_time(), record.start_time);
    if records.len() > limit && records.pop().as_ref().map(times) == records.last().map(times) {
        return None;
    }
    records.sort_by_cached_key(SortKey::of);
    Some(records)
}

/// A search for the newest close.
pub(crate) fn newest_close(query: Clause) -> Value {
    let closed = Clause::Query(json!({"exists": {"field": "CloseTime"}}));
    json!({
        "size": 1,
        "track_total_hits": false,
        "_source": ["CloseTime"],
        "query": Clause::all([query, closed]).query(),
        "sort": index_order(),
    })
}

/// A search for the records of a section after `after`.
pub(crate) fn page(query: Clause, section: ListSection, after: Option<&SortKey>, limit: usize) -> Value {
    let until = |field: &str, at: Timestamp| Clause::Query(json!({"range": {field: {"lte": instant(at)}}}));
    let (of_section, sort) = match section {
        ListSection::OpenOrClosedAfter(close) => {
            let not_closed = json!({"range": {"CloseTime": {"lte": instant(close)}}});
            (
                Clause::Query(json!({"bool": {"must_not": [not_closed]}})),
                json!([{"StartTime": "desc"}, {"RunId": "asc"}]),
            )
        }
        ListSection::ClosedBy(close) => {
            (until("CloseTime", close), json!([{"CloseTime": "desc"}, {"StartTime": "desc"}, {"RunId": "asc"}]))
        }
    };
    let behind = after.map(|SortKey { close_time: Reverse(close_time), start_time: Reverse(start_time), run_id }| {
        let (start, close) = (instant(*start_time), instant(*close_time));
        // Exclude the runs already returned among those with the same start time, and with the same close time.
        let seen_run = json!({"bool": {"filter": [
            {"term": {"StartTime": start}}, {"range": {"RunId": {"lte": run_id}}},
        ]}});
        match section {
            ListSection::OpenOrClosedAfter(_) => {
                Clause::all([until("StartTime", *start_time), Clause::Query(json!({"bool": {"must_not": [seen_run]}}))])
            }
            ListSection::ClosedBy(_) => {
                let started_later = json!({"range": {"StartTime": {"gt": start}}});
                let seen = json!({"bool": {
                    "filter": [{"term": {"CloseTime": close}}],
                    "should": [started_later, seen_run],
                    "minimum_should_match": 1,
                }});
                Clause::all([until("CloseTime", *close_time), Clause::Query(json!({"bool": {"must_not": [seen]}}))])
            }
        }
    });
    json!({
        "size": limit,
        "track_total_hits": false,
        "query": Clause::all([query, of_section].into_iter().chain(behind)).query(),
        "sort": sort,
    })
}

/// A search for the documents of all namespaces after a run, ordered by run id.
pub(crate) fn by_run(after: Option<&str>, limit: usize) -> Value {
    let behind = after.map_or_else(|| json!({"match_all": {}}), |run_id| json!({"range": {"RunId": {"gt": run_id}}}));
    json!({"size": limit, "track_total_hits": false, "query": behind, "sort": [{"RunId": "asc"}]})
}

/// The documents that a search has found.
pub(crate) fn hits(answer: &Value) -> impl Iterator<Item = &Value> {
    answer["hits"]["hits"].as_array().into_iter().flatten().map(|hit| &hit["_source"])
}

/// A search that counts by group.
pub(crate) fn groups(query: Clause, by: &GroupBy, fields: &IndexFields) -> Value {
    let terms = match by {
        GroupBy::ExecutionStatus => json!({"field": "ExecutionStatus", "size": GROUPS_MAX}),
        GroupBy::Keyword(name) => json!({
            "field": fields.searched(name, Kind::Keyword).field,
            "size": GROUPS_MAX,
            "order": {"_key": "asc"},
            "missing": "",
        }),
    };
    json!({"size": 0, "track_total_hits": false, "query": query.query(), "aggs": {"groups": {"terms": terms}}})
}

/// Decodes the groups of a count, ordered by status number or keyword.
pub(crate) fn counted(answer: &Value, by: &GroupBy) -> Vec<(String, u64)> {
    let buckets = answer["aggregations"]["groups"]["buckets"].as_array().into_iter().flatten();
    let group = |bucket: &Value| Some((bucket["key"].as_str()?.to_owned(), bucket["doc_count"].as_u64()?));
    let mut groups: Vec<(String, u64)> = buckets.filter_map(group).collect();
    if *by == GroupBy::ExecutionStatus {
        let number = |name: &str| filter::STATUSES.iter().position(|status| status_name(*status) == name);
        groups.sort_by_key(|(name, _)| number(name));
    }
    groups
}
