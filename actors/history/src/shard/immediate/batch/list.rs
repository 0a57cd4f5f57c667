//! Lists the next targets of a batch operation with its visibility query.
//!
//! A workflow that continues as new before its page is read escapes the listing: its old run is closed, and its new one sorts
//! before the pages that are left. So a batch that ends workflows, and needs more than one page, goes on through the runs that
//! have continued as new since it began.

use std::{cmp::Reverse, time::Duration};

use bytes::Bytes;
use futures::{StreamExt, stream};
use perdure_execution::batch::OperationKind;
use perdure_kernel::VisibilityRecord;
use perdure_persistence::visibility::{Page, Position, Snapshot};
use perdure_proto::{
    api::{
        batch::batch_operation_unpause_activities::Activity, enums::WorkflowExecutionStatus,
        workflowservice::start_batch_operation_request::Operation,
    },
    peer::{BatchListed, BatchTrouble, batch_report::Outcome},
    records::{BatchPage, BatchTarget},
    tokens::VisibilityPage,
};
use perdure_visibility::{ArchetypeNames, Attribute, Comparison, Field, Filter, Kind, Names, Query, Scalar, SortKey};
use prost::Message;
use tokio::time::timeout;

use super::RunningStep;

/// Targets per page, and the most that are in memory.
const PAGE_SIZE: usize = 1000;

/// Maximum concurrent describe calls.
const DESCRIBES_MAX: usize = 16;

/// Timeout for reading a page.
const LIST_TIME: Duration = Duration::from_secs(30);

/// Timeout for the count, which is only informational.
const COUNT_TIME: Duration = Duration::from_secs(10);

impl RunningStep {
    /// Reads the next page.
    pub(super) async fn list(&self, after: Bytes) -> Outcome {
        let query = match self.query() {
            Ok(query) => query,
            Err(reason) => return Outcome::Trouble(BatchTrouble { reason, is_final: true }),
        };
        let expected = if after.is_empty() { self.count(&query).await } else { 0 };
        let after = VisibilityPage::decode(after.clone()).ok().filter(|_| !after.is_empty()).map(Position::from);
        let ends_workflows = matches!(self.batch.kind(), Some(OperationKind::Terminate | OperationKind::Cancel));
        let in_sweep = ends_workflows && after.as_ref().is_some_and(|after| !after.key.is_open());
        let query = if in_sweep { self.continued(&query) } else { query };
        match self.page(&query, after.as_ref()).await {
            Ok(Page { records, next }) => {
                let mut targets = records.iter().map(target).collect();
                if in_sweep {
                    targets = self.still_open(targets).await;
                }
                let next = next.or_else(|| (ends_workflows && !in_sweep && after.is_some()).then(start_of_closed_runs));
                let next = next.map(|next| self.written(next)).unwrap_or_default();
                Outcome::Listed(BatchListed { page: Some(BatchPage { targets }), next, expected })
            }
            Err(reason) => Outcome::Trouble(BatchTrouble { reason, is_final: false }),
        }
    }

    /// The runs that `query` would have found when the batch began, and that have continued as new since.
    fn continued(&self, query: &Query) -> Query {
        let compare = |field, comparison, value| Filter::Compare { field, comparison, value: Scalar::Int(value) };
        let began = self.batch.record.started_at;
        let mut all = query.filter.as_ref().map(|filter| filter.while_running().demands().to_vec()).unwrap_or_default();
        all.extend([
            compare(
                Field::ExecutionStatus,
                Comparison::Equal,
                i32::from(WorkflowExecutionStatus::ContinuedAsNew).into(),
            ),
            compare(Field::CloseTime, Comparison::GreaterOrEqual, began),
            compare(Field::StartTime, Comparison::Less, began),
        ]);
        Query { filter: Some(Filter::All(all)), group_by: None }
    }

    /// Drops the targets whose workflows are known to have ended, most of them by this batch: they would be counted twice.
    async fn still_open(&self, targets: Vec<BatchTarget>) -> Vec<BatchTarget> {
        let checked = stream::iter(targets).map(async |target| {
            let current = self.describe(&BatchTarget { run_id: String::new(), ..target.clone() }).await;
            (!current.is_ok_and(|current| current.close_time.is_some())).then_some(target)
        });
        checked.buffered(DESCRIBES_MAX).filter_map(std::future::ready).collect().await
    }

    async fn page(&self, query: &Query, after: Option<&Position>) -> Result<Page, String> {
        let page = self.visibility_store.list_visibility(&self.caller.namespace.id, query, after, PAGE_SIZE);
        match timeout(LIST_TIME, page).await {
            Ok(page) => page.map_err(|error| error.to_string()),
            Err(_elapsed) => Err("the visibility query timed out".to_owned()),
        }
    }

    /// Counts the targets. Returns 0 if the count is not available in time.
    async fn count(&self, query: &Query) -> i64 {
        let count = timeout(COUNT_TIME, self.visibility_store.count_visibility(&self.caller.namespace.id, query)).await;
        count.ok().and_then(Result::ok).and_then(|count| i64::try_from(count).ok()).unwrap_or_default()
    }

    /// The batch's query, narrowed to the executions that its operation applies to.
    fn query(&self) -> Result<Query, String> {
        let kind = self.batch.kind().ok_or("the batch operation is unknown to this server")?;
        let archetype = kind.is_of_activities().then_some(&ArchetypeNames::ACTIVITY);
        let names = Names { custom: &self.caller.namespace.search_attributes, archetype };
        let query = Query::parse(&self.batch.request.visibility_query, &names).map_err(|error| error.to_string())?;
        let open = kind.is_for_open().then(|| Filter::OneOf {
            field: Field::ExecutionStatus,
            negated: false,
            values: [WorkflowExecutionStatus::Running, WorkflowExecutionStatus::Paused]
                .map(|status| Scalar::Int(i32::from(status).into()))
                .into(),
        });
        let all: Vec<Filter> = [query.filter, open, self.paused()].into_iter().flatten().collect();
        Ok(Query { filter: (!all.is_empty()).then_some(Filter::All(all)), group_by: None })
    }

    /// For an unpause by activity type, a filter for workflows that have a paused activity of that type.
    fn paused(&self) -> Option<Filter> {
        let Some(Operation::UnpauseActivitiesOperation(operation)) = &self.batch.request.operation else { return None };
        let Some(Activity::Type(name)) = &operation.activity else { return None };
        let attribute = Attribute { name: "TemporalPauseInfo".to_owned(), kind: Kind::KeywordList };
        let keywords = vec![format!("property:activityType={name}")];
        Some(Filter::Holds { field: Field::Attribute(attribute), negated: false, keywords })
    }

    /// Encodes the next page's position. A query for open executions drops the snapshot: it need not track executions
    /// that closed since, and this batch closed most of them.
    fn written(&self, next: Position) -> Bytes {
        let snapshot = next.snapshot.filter(|_| !self.batch.kind().is_some_and(|kind| kind.is_for_open()));
        VisibilityPage::from(Position { snapshot, ..next }).encode_to_vec().into()
    }
}

/// The position after all open runs and before all closed ones.
fn start_of_closed_runs() -> Position {
    let latest = Reverse(Snapshot::LAST_CLOSE_TIME);
    Position { snapshot: None, key: SortKey { close_time: latest, start_time: latest, run_id: String::new() } }
}

fn target(record: &VisibilityRecord) -> BatchTarget {
    BatchTarget { business_id: record.key.business.business_id.to_string(), run_id: record.key.run_id.to_string() }
}
