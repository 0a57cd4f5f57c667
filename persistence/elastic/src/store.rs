//! The store.

use std::{
    collections::HashSet,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use async_trait::async_trait;
use bytes::Bytes;
use http::Method;
use perdure_kernel::{Clock, ExecutionKey, NamespaceId, Timestamp, VisibilityRecord, go_duration};
use perdure_persistence::{
    MaintenanceStore, Operation, StoreErrorKind, StoreResult, VisibilityChange, VisibilityStore, VisibilityWriter,
    maintenance::Remains,
    visibility::{Ordered, Page, Position, Snapshot},
};
use perdure_visibility::{Field, Filter, GroupBy, OrderBy, Query};
use serde_json::{Map, Value, json};

use crate::{
    bulk::{self, VersionRule},
    client::{ContentType, ElasticClient},
    fields::IndexFields,
    index::{self, Index},
    list::{self, ListSection, PAGE_MAX},
    open::ElasticOpenError,
    options::{ElasticOptions, Refresh},
    ordered, record,
};

/// How long writes trust the cached mapping. An index that was deleted and recreated lacks the attribute fields.
const FIELDS_AGE_MAX: Duration = Duration::from_secs(1);

/// The default of `index.gc_deletes`.
const GC_DELETES_DEFAULT: Duration = Duration::from_secs(60);

/// Servers measure that time with a clock that they advance five times a second.
const SERVER_CLOCK_STEP: Duration = Duration::from_secs(1);

/// A visibility store in an Elasticsearch or OpenSearch index.
pub struct ElasticStore {
    client: ElasticClient,
    index: String,
    /// The cached mapping.
    fields: ArcSwap<IndexFields>,
    /// When the mapping was fetched, in nanoseconds.
    fields_read_at: AtomicI64,
    clock: Arc<dyn Clock>,
    refresh: Refresh,
}

impl fmt::Debug for ElasticStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ElasticStore").field("index", &self.index).finish_non_exhaustive()
    }
}

impl ElasticStore {
    /// Opens the index, creating it if it is missing.
    ///
    /// # Errors
    ///
    /// The server or the index is unusable. The error gives the cause and the remedy.
    pub async fn open(options: ElasticOptions, clock: Arc<dyn Clock>) -> Result<Self, ElasticOpenError> {
        let client = client(&options, Arc::clone(&clock))?;
        let server = options.server();
        let fields = Index { client: &client, name: &options.index, server: &server }.open().await?;
        let (fields, fields_read_at) = (ArcSwap::from_pointee(fields), clock.now().as_nanos().into());
        Ok(Self { client, index: options.index, fields, fields_read_at, clock, refresh: options.refresh })
    }

    /// Returns the names of the missing fields and settings that [`Self::open`] would add, or `None` if there is no
    /// index. Changes nothing.
    ///
    /// # Errors
    ///
    /// The server or the index is unusable. The error gives the cause and the remedy.
    pub async fn lacking(
        options: ElasticOptions,
        clock: Arc<dyn Clock>,
    ) -> Result<Option<Vec<String>>, ElasticOpenError> {
        let client = client(&options, clock)?;
        Index { client: &client, name: &options.index, server: &options.server() }.inspect().await
    }

    async fn search(&self, operation: Operation, body: &Value) -> StoreResult<Value> {
        // Partial results from an index with an unavailable shard would be wrong.
        let path = format!("/{}/_search?allow_partial_search_results=false", self.index);
        let answer = self.client.send(Method::POST, &path, ContentType::Json, body.to_string().into()).await;
        answer.map_err(|failure| failure.of(operation))?.checked(operation)
    }

    /// Returns the mapping, reloaded if the cached one lacks a field of the query.
    async fn fields_for(
        &self,
        operation: Operation,
        query: &Query,
        order: &[OrderBy],
    ) -> StoreResult<Arc<IndexFields>> {
        let fields = self.fields.load_full();
        let is_there = |field: &Field| match field {
            Field::Attribute(attribute) => fields.searched(&attribute.name, attribute.kind).is_there,
            _ => true,
        };
        if query.filter.iter().flat_map(|filter| filter.fields()).chain(order.iter().map(|by| &by.field)).all(is_there)
        {
            return Ok(fields);
        }
        // Another node may have added them.
        self.load_fields(operation).await
    }

    async fn load_fields(&self, operation: Operation) -> StoreResult<Arc<IndexFields>> {
        let fields = Arc::new(index::load(&self.client, &self.index, operation).await?);
        self.fields.store(Arc::clone(&fields));
        self.fields_read_at.store(self.clock.now().as_nanos(), Ordering::Relaxed);
        Ok(fields)
    }

    /// Returns the mapping after adding the fields that the attributes need. If the index accepts no more fields, an
    /// attribute is returned but not searchable.
    async fn fields_to_write(&self, changes: &[VisibilityChange]) -> StoreResult<Arc<IndexFields>> {
        let operation = Operation::WriteVisibility;
        let fields = self.fields.load_full();
        let age = self.clock.now().since(Timestamp::from_nanos(self.fields_read_at.load(Ordering::Relaxed)));
        if age < FIELDS_AGE_MAX && lacking(changes, &fields).is_empty() {
            return Ok(fields);
        }
        let mut fields = self.load_fields(operation).await?;
        // Another node may add the same name with another type meanwhile. The second round then adds a type-suffixed
        // field.
        for _ in 0..2 {
            let lacking = lacking(changes, &fields);
            if lacking.is_empty() {
                break;
            }
            let names = format!("{:?}", lacking.keys().collect::<Vec<_>>());
            let (path, body) = (format!("/{}/_mapping", self.index), json!({"properties": lacking}).to_string());
            let added = self.client.send(Method::PUT, &path, ContentType::Json, body.into()).await;
            match added.map_err(|failure| failure.of(operation))?.checked(operation) {
                Ok(_) => {}
                Err(error) if error.kind == StoreErrorKind::Corrupt => {
                    tracing::warn!(
                        index = self.index,
                        fields = names,
                        reason = error.message,
                        "the index rejected new fields"
                    );
                }
                Err(error) => return Err(error),
            }
            fields = self.load_fields(operation).await?;
        }
        Ok(fields)
    }

    /// The documents of runs, in their order.
    async fn documents(&self, runs: &[ExecutionKey], with_source: bool) -> StoreResult<Value> {
        if runs.is_empty() {
            return Ok(Value::Null);
        }
        let operation = Operation::LoadVisibility;
        let body = json!({"ids": runs.iter().map(record::id).collect::<Vec<_>>()}).to_string();
        let path = format!("/{}/_mget?_source={with_source}", self.index);
        let answer = self.client.send(Method::POST, &path, ContentType::Json, body.into()).await;
        Ok(answer.map_err(|failure| failure.of(operation))?.checked(operation)?["docs"].take())
    }

    async fn write(&self, changes: &[VisibilityChange], replaces: VersionRule) -> StoreResult<()> {
        let fields = self.fields_to_write(changes).await?;
        for body in bulk::bodies(changes, &fields, replaces) {
            self.bulk(body).await?;
        }
        Ok(())
    }

    async fn bulk(&self, body: Bytes) -> StoreResult<()> {
        let operation = Operation::WriteVisibility;
        let refresh = match self.refresh {
            Refresh::Later => "false",
            Refresh::AtOnce => "true",
        };
        let path = format!("/{}/_bulk?refresh={refresh}", self.index);
        let answer = self.client.send(Method::POST, &path, ContentType::Lines, body).await;
        bulk::done(&answer.map_err(|failure| failure.of(operation))?.checked(operation)?)
    }
}

/// Validates the index name and creates the client.
fn client(options: &ElasticOptions, clock: Arc<dyn Clock>) -> Result<ElasticClient, ElasticOpenError> {
    let is_letter = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || "-_.+".contains(letter);
    if options.index.is_empty() || !options.index.chars().all(is_letter) {
        let reason = format!("{:?} is not a valid index name; use lower-case letters, digits, - and _", options.index);
        return Err(ElasticOpenError::Options { reason });
    }
    ElasticClient::new(options, clock).map_err(|reason| ElasticOpenError::Options { reason })
}

/// The mapping properties that the index lacks for the attributes of these changes.
fn lacking(changes: &[VisibilityChange], fields: &IndexFields) -> Map<String, Value> {
    let records = changes.iter().filter_map(|change| match change {
        VisibilityChange::Put { record, .. } => Some(record),
        VisibilityChange::Remove { .. } => None,
    });
    records
        .flat_map(|record| record::searchable(record))
        .flat_map(|(name, kind, held)| fields.lacking(name, kind, &held))
        .collect()
}

#[async_trait]
impl VisibilityWriter for ElasticStore {
    async fn write_visibility(&self, changes: Vec<VisibilityChange>) -> StoreResult<()> {
        self.write(&changes, VersionRule::Older).await
    }

    async fn rewrite_visibility(&self, changes: Vec<VisibilityChange>) -> StoreResult<()> {
        self.write(&changes, VersionRule::OlderAndEqual).await
    }

    /// The server remembers the version of a deleted document for `index.gc_deletes`.
    async fn forget_visibility(&self, runs: &[ExecutionKey]) -> StoreResult<Duration> {
        if runs.is_empty() {
            return Ok(Duration::ZERO);
        }
        self.bulk(bulk::deletions(runs)).await?;
        let operation = Operation::RemoveVisibility;
        let path = format!("/{}/_settings/index.gc_deletes?flat_settings=true", self.index);
        let answer = self.client.send(Method::GET, &path, ContentType::Json, Bytes::new()).await;
        let answer = answer.map_err(|failure| failure.of(operation))?.checked(operation)?;
        // The response is keyed by the index's name, which an alias hides.
        let set = answer
            .as_object()
            .into_iter()
            .flatten()
            .find_map(|(_, index)| index["settings"]["index.gc_deletes"].as_str());
        let set = set.and_then(go_duration::parse_with_days).and_then(|nanos| u64::try_from(nanos).ok());
        Ok(set.map_or(GC_DELETES_DEFAULT, Duration::from_nanos) + SERVER_CLOCK_STEP)
    }

    async fn visibility_versions(&self, runs: &[ExecutionKey]) -> StoreResult<Vec<Option<i64>>> {
        let documents = self.documents(runs, false).await?;
        Ok((0..runs.len()).map(|n| documents[n]["_version"].as_i64()).collect())
    }

    fn visibility_backend(&self) -> &'static str {
        "elasticsearch"
    }
}

#[async_trait]
impl VisibilityStore for ElasticStore {
    async fn list_visibility(
        &self,
        namespace: &NamespaceId,
        query: &Query,
        after: Option<&Position>,
        limit: usize,
    ) -> StoreResult<Page> {
        let operation = Operation::ListVisibility;
        let limit = limit.min(PAGE_MAX - 1);
        if limit == 0 {
            return Ok(Page::default());
        }
        let fields = self.fields_for(operation, query, &[]).await?;
        let admits_open = query.filter.as_ref().is_none_or(Filter::admits_open);
        let query = list::query(namespace, query, &fields);
        let newest_close = match after {
            Some(after) => after.snapshot.map_or(Snapshot::LAST_CLOSE_TIME, |snapshot| snapshot.newest_close),
            None => {
                let answer = self.search(operation, &list::newest_close(query.clone())).await?;
                let newest = list::hits(&answer).next().and_then(|document| document["CloseTime"].as_str());
                newest.and_then(Timestamp::from_rfc3339).unwrap_or(Timestamp::EPOCH)
            }
        };
        let read = async |search: Value| -> StoreResult<Vec<VisibilityRecord>> {
            let answer = self.search(operation, &search).await?;
            let records = list::hits(&answer).filter_map(|document| record::record(document, &fields));
            Ok(records.collect())
        };
        let key = after.map(|after| &after.key);
        let mut open = Vec::new();
        if key.is_none_or(|key| key.is_open()) && admits_open {
            open = read(list::page(query.clone(), ListSection::OpenOrClosedAfter(newest_close), key, limit)).await?;
        }
        let mut closed = Vec::new();
        if open.len() < limit {
            let key = key.filter(|key| !key.is_open());
            let limit = limit - open.len();
            let search = list::page(query, ListSection::ClosedBy(newest_close), key, limit);
            closed = match list::page_by_times(read(list::by_times(search.clone(), limit)).await?, limit) {
                Some(page) => page,
                None => read(search).await?,
            };
            // A run that closed between the two searches is in both.
            let known: HashSet<_> = open.iter().map(|record| &record.key).collect();
            closed.retain(|record| !known.contains(&record.key));
        }
        Ok(Page::of_sections(open, closed, limit, Snapshot { closes: 0, newest_close }))
    }

    async fn list_visibility_ordered(
        &self,
        namespace: &NamespaceId,
        query: &Query,
        order: &[OrderBy],
        token: &[u8],
        limit: usize,
    ) -> StoreResult<Ordered> {
        let operation = Operation::ListVisibility;
        let limit = limit.min(PAGE_MAX);
        let fields = self.fields_for(operation, query, order).await?;
        let Some(search) = ordered::search(list::query(namespace, query, &fields), order, &fields, token, limit) else {
            return Ok(Ordered::InvalidToken);
        };
        let answer = self.search(operation, &search).await?;
        let records = list::hits(&answer).filter_map(|document| record::record(document, &fields));
        Ok(Ordered::Page(records.collect(), ordered::next_token(&answer, limit)))
    }

    async fn count_visibility(&self, namespace: &NamespaceId, query: &Query) -> StoreResult<u64> {
        let operation = Operation::CountVisibility;
        let fields = self.fields_for(operation, query, &[]).await?;
        let query = list::query(namespace, query, &fields).query();
        let answer = self.search(operation, &json!({"size": 0, "track_total_hits": true, "query": query})).await?;
        Ok(answer["hits"]["total"]["value"].as_u64().unwrap_or_default())
    }

    async fn count_visibility_groups(
        &self,
        namespace: &NamespaceId,
        query: &Query,
        by: &GroupBy,
    ) -> StoreResult<Vec<(String, u64)>> {
        let operation = Operation::CountVisibilityGroups;
        let fields = self.fields_for(operation, query, &[]).await?;
        let body = list::groups(list::query(namespace, query, &fields), by, &fields);
        Ok(list::counted(&self.search(operation, &body).await?, by))
    }
}

/// Supports checking visibility records against their runs. A get by id sees a document before searches do.
#[async_trait]
impl MaintenanceStore for ElasticStore {
    async fn verify(&self, _remove: bool) -> StoreResult<Vec<Remains>> {
        Ok(Vec::new())
    }

    async fn scan_visibility(&self, after: Option<&ExecutionKey>, limit: usize) -> StoreResult<Vec<VisibilityRecord>> {
        let operation = Operation::ScanVisibility;
        let fields = self.fields.load_full();
        let mut after = after.map(|key| key.run_id.to_string());
        loop {
            let answer = self.search(operation, &list::by_run(after.as_deref(), limit.min(PAGE_MAX))).await?;
            let Some(last) = list::hits(&answer).last() else { return Ok(Vec::new()) };
            after = last["RunId"].as_str().map(str::to_owned);
            let records: Vec<_> =
                list::hits(&answer).filter_map(|document| record::record(document, &fields)).collect();
            // A page of documents that are not runs does not end the scan.
            if !records.is_empty() {
                return Ok(records);
            }
        }
    }

    async fn load_visibility(&self, runs: &[ExecutionKey]) -> StoreResult<Vec<Option<VisibilityRecord>>> {
        let (documents, fields) = (self.documents(runs, true).await?, self.fields.load_full());
        let found = |(n, run): (usize, &ExecutionKey)| {
            record::record(&documents[n]["_source"], &fields).filter(|record| record.key == *run)
        };
        Ok(runs.iter().enumerate().map(found).collect())
    }

    async fn remove_visibility(&self, runs: &[ExecutionKey]) -> StoreResult<()> {
        self.write_visibility(runs.iter().map(|key| VisibilityChange::Remove { key: key.clone() }).collect()).await
    }
}
