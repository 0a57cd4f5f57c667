//! Checks the visibility APIs (list, scan and count) against each other and against the histories.

use std::{collections::BTreeMap, time::Duration};

use perdure_kernel::invariants::Invariant;
use perdure_proto::api::{
    common::WorkflowExecution,
    enums::{ActivityExecutionStatus, WorkflowExecutionStatus},
    filter::WorkflowExecutionFilter,
    history::{HistoryEvent, history_event::Attributes},
    workflow::WorkflowExecutionInfo,
    workflowservice::{
        CountActivityExecutionsRequest, CountWorkflowExecutionsRequest, DescribeWorkflowExecutionRequest,
        ListActivityExecutionsRequest, ListArchivedWorkflowExecutionsRequest, ListClosedWorkflowExecutionsRequest,
        ListOpenWorkflowExecutionsRequest, ListWorkflowExecutionsRequest, ScanWorkflowExecutionsRequest,
        list_closed_workflow_executions_request::Filters as Closed,
        list_open_workflow_executions_request::Filters as Open,
    },
};
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::{
    Workload,
    audit::{PAGE_SIZE, RETRY_LIMIT, Runs, closed_as, read},
    calls::{SHORT_CALL, rpc},
    journal::Standalone,
    messages::execution,
};

/// How long children may take to close after their parent.
const ORPHANS_END_WITHIN: Duration = Duration::from_secs(60);

/// How many of a stuck run's last events a violation lists.
const EVENTS_SHOWN: usize = 8;

/// The subject of violations.
const ABOUT: &str = "visibility";

/// The first node, retry limit and deadline of the audit's calls.
const WITHIN: (usize, Duration, Duration) = (0, RETRY_LIMIT, SHORT_CALL);

/// The workflow id and status that visibility has for each run id.
pub(super) type ListedRun = BTreeMap<String, (String, WorkflowExecutionStatus)>;

/// Lists all runs once they have closed. The children of a stopped workflow may take a moment.
pub(super) async fn settled(workload: &Workload) -> Option<ListedRun> {
    let give_up = Instant::now() + ORPHANS_END_WITHIN;
    loop {
        let listed_runs = list(workload).await?;
        let open = listed_runs.values().any(|(_, status)| *status == WorkflowExecutionStatus::Running);
        if !open || Instant::now() > give_up {
            return Some(listed_runs);
        }
        sleep(Duration::from_secs(1)).await;
    }
}

/// Checks that visibility has the correct status of every run.
pub(super) async fn verify(workload: &Workload, runs: &Runs, listed_runs: &ListedRun) {
    for (run_id, (workflow_id, _)) in
        listed_runs.iter().filter(|(_, (_, status))| *status == WorkflowExecutionStatus::Running)
    {
        let events = read(workload, &execution(workflow_id, run_id)).await.unwrap_or_default();
        let mut found =
            format!("run {run_id} is still running in visibility; its last events, newest first: {}", last(&events));
        found += &format!("; its activities: {:?}", pending(workload, execution(workflow_id, run_id)).await);
        if let Some(parent) = parent_of(&events) {
            let events = read(workload, parent).await.unwrap_or_default();
            found += &format!("; those of its parent {} {}: {}", parent.workflow_id, parent.run_id, last(&events));
        }
        workload.broken(Invariant::EverythingEnds, workflow_id, found);
    }
    for (run_id, run) in runs {
        let is = run.events.last().map(HistoryEvent::event_type).and_then(closed_as);
        let listed_runs = listed_runs.get(run_id).map(|(_, status)| *status);
        if is != listed_runs {
            let found = format!("run {run_id} is {is:?}, but {listed_runs:?} in visibility");
            workload.broken(Invariant::ListsAgree, &run.workflow_id, found);
        }
    }
    verify_scan(workload, listed_runs).await;
    verify_counts(workload, listed_runs).await;
    verify_legacy_list_calls(workload, listed_runs).await;
}

/// The types of a run's last events, newest first.
fn last(events: &[HistoryEvent]) -> String {
    let name = |event: &HistoryEvent| event.event_type().as_str_name().trim_start_matches("EVENT_TYPE_").to_lowercase();
    events.iter().rev().take(EVENTS_SHOWN).map(name).collect::<Vec<_>>().join(", ")
}

/// The states of a run's pending activities.
async fn pending(workload: &Workload, run: WorkflowExecution) -> Vec<String> {
    let request = DescribeWorkflowExecutionRequest { namespace: workload.0.namespace.clone(), execution: Some(run) };
    let described = workload.retry(WITHIN, &request, rpc!(describe_workflow_execution)).await.result;
    let activities = described.unwrap_or_default().pending_activities;
    activities
        .iter()
        .map(|one| format!("{} is {:?} in attempt {}", one.activity_id, one.state(), one.attempt))
        .collect()
}

/// The parent of a run.
fn parent_of(events: &[HistoryEvent]) -> Option<&WorkflowExecution> {
    match events.first()?.attributes.as_ref()? {
        Attributes::WorkflowExecutionStartedEventAttributes(started) => started.parent_workflow_execution.as_ref(),
        _ => None,
    }
}

/// The query for all runs of the workload.
fn query(workload: &Workload) -> String {
    format!("TaskQueue = '{}'", workload.0.queue)
}

/// Adds a page of results. A duplicate run is a violation.
fn add(workload: &Workload, listed_runs: &mut ListedRun, page: Vec<WorkflowExecutionInfo>) {
    for info in page {
        let status = info.status();
        let WorkflowExecution { workflow_id, run_id } = info.execution.unwrap_or_default();
        if listed_runs.insert(run_id.clone(), (workflow_id, status)).is_some() {
            workload.broken(Invariant::ListsAgree, &run_id, "it is listed twice");
        }
    }
}

async fn list(workload: &Workload) -> Option<ListedRun> {
    let mut request = ListWorkflowExecutionsRequest {
        namespace: workload.0.namespace.clone(),
        query: query(workload),
        page_size: PAGE_SIZE,
        ..Default::default()
    };
    let mut listed_runs = ListedRun::new();
    loop {
        let answer = workload.retry(WITHIN, &request, rpc!(list_workflow_executions)).await;
        let page = workload.answered(ABOUT, "list executions", answer, &[])?;
        add(workload, &mut listed_runs, page.executions);
        if page.next_page_token.is_empty() {
            return Some(listed_runs);
        }
        request.next_page_token = page.next_page_token;
    }
}

async fn verify_scan(workload: &Workload, listed_runs: &ListedRun) {
    let request = ScanWorkflowExecutionsRequest {
        namespace: workload.0.namespace.clone(),
        query: query(workload),
        page_size: i32::try_from(listed_runs.len() + 1).unwrap_or(i32::MAX),
        ..Default::default()
    };
    let answer = workload.retry(WITHIN, &request, rpc!(scan_workflow_executions)).await;
    let Some(page) = workload.answered(ABOUT, "scan executions", answer, &[]) else { return };
    let mut scanned = ListedRun::new();
    add(workload, &mut scanned, page.executions);
    // A server may cap the page size.
    if scanned != *listed_runs && page.next_page_token.is_empty() {
        let found = format!("list and scan differ: {} and {} runs", listed_runs.len(), scanned.len());
        workload.broken(Invariant::ListsAgree, ABOUT, found);
    }
}

async fn verify_counts(workload: &Workload, listed_runs: &ListedRun) {
    let request = CountWorkflowExecutionsRequest {
        namespace: workload.0.namespace.clone(),
        query: format!("{} GROUP BY ExecutionStatus", query(workload)),
    };
    let answer = workload.retry(WITHIN, &request, rpc!(count_workflow_executions)).await;
    let Some(counted) = workload.answered(ABOUT, "count executions", answer, &[]) else { return };
    let mut by_status = BTreeMap::<WorkflowExecutionStatus, i64>::new();
    listed_runs.values().for_each(|(_, status)| *by_status.entry(*status).or_default() += 1);
    let mut listed: Vec<i64> = by_status.into_values().collect();
    let mut groups: Vec<i64> = counted.groups.iter().map(|group| group.count).collect();
    listed.sort_unstable();
    groups.sort_unstable();
    if groups != listed || usize::try_from(counted.count).ok() != Some(listed_runs.len()) {
        let found = format!("by status {listed:?} runs are listed, and {groups:?} counted, {} in all", counted.count);
        workload.broken(Invariant::ListsAgree, ABOUT, found);
    }
}

/// Checks the legacy list APIs, which take no query, for one workflow.
async fn verify_legacy_list_calls(workload: &Workload, listed_runs: &ListedRun) {
    let Some((workflow_id, _)) = listed_runs.values().next() else { return };
    let filter = || WorkflowExecutionFilter { workflow_id: workflow_id.clone(), run_id: String::new() };
    let request = ListOpenWorkflowExecutionsRequest {
        namespace: workload.0.namespace.clone(),
        filters: Some(Open::ExecutionFilter(filter())),
        ..Default::default()
    };
    let answer = workload.retry(WITHIN, &request, rpc!(list_open_workflow_executions)).await;
    let open = workload.answered(workflow_id, "list open executions", answer, &[]).unwrap_or_default().executions;
    let request = ListClosedWorkflowExecutionsRequest {
        namespace: workload.0.namespace.clone(),
        filters: Some(Closed::ExecutionFilter(filter())),
        ..Default::default()
    };
    let answer = workload.retry(WITHIN, &request, rpc!(list_closed_workflow_executions)).await;
    let closed = workload.answered(workflow_id, "list closed executions", answer, &[]).unwrap_or_default().executions;
    let is_open = |status: &WorkflowExecutionStatus| *status == WorkflowExecutionStatus::Running;
    let expected = |wanted: bool| {
        let own = listed_runs.values().filter(|(id, status)| id == workflow_id && is_open(status) == wanted);
        own.count()
    };
    if (open.len(), closed.len()) != (expected(true), expected(false)) {
        let found = format!("{} runs are listed as open and {} as closed", open.len(), closed.len());
        workload.broken(Invariant::ListsAgree, workflow_id, found);
    }
    let request =
        ListArchivedWorkflowExecutionsRequest { namespace: workload.0.namespace.clone(), ..Default::default() };
    let answer = workload.retry(WITHIN, &request, rpc!(list_archived_workflow_executions)).await;
    // The call is rejected if archival is disabled.
    workload.answered(ABOUT, "list archived executions", answer, &[Code::InvalidArgument]);
}

/// Checks that standalone activities are listed and counted correctly.
pub(super) async fn verify_activities(workload: &Workload, activities: &BTreeMap<String, Standalone>) {
    let query = format!("ActivityId STARTS_WITH '{}-activity-'", workload.0.queue);
    let namespace = || workload.0.namespace.clone();
    let mut request = ListActivityExecutionsRequest {
        namespace: namespace(),
        query: query.clone(),
        page_size: PAGE_SIZE,
        ..Default::default()
    };
    let mut listed_runs = BTreeMap::new();
    loop {
        let answer = workload.retry(WITHIN, &request, rpc!(list_activity_executions)).await;
        let Some(page) = workload.answered(ABOUT, "list activities", answer, &[]) else { return };
        listed_runs.extend(page.executions.into_iter().map(|info| (info.activity_id.clone(), info)));
        if page.next_page_token.is_empty() {
            break;
        }
        request.next_page_token = page.next_page_token;
    }
    for (activity_id, activity) in activities {
        let info = listed_runs.get(activity_id).filter(|info| !activity.is_restarted_as(&info.run_id));
        let status = info.map(|info| info.status());
        let fits = match &activity.outcome {
            Some(_) if activity.deleted => status.is_none(),
            Some(Ok(_)) => status == Some(ActivityExecutionStatus::Completed),
            Some(Err(_)) => {
                !matches!(status, None | Some(ActivityExecutionStatus::Completed | ActivityExecutionStatus::Running))
            }
            None => true,
        };
        if !fits {
            workload.broken(Invariant::ListsAgree, activity_id, format!("{activity:?} is {status:?} in visibility"));
        }
    }
    let request = CountActivityExecutionsRequest { namespace: namespace(), query };
    let answer = workload.retry(WITHIN, &request, rpc!(count_activity_executions)).await;
    let Some(counted) = workload.answered(ABOUT, "count activities", answer, &[]) else { return };
    if usize::try_from(counted.count).ok() != Some(listed_runs.len()) {
        let found = format!("{} activities are listed, and {} counted", listed_runs.len(), counted.count);
        workload.broken(Invariant::ListsAgree, ABOUT, found);
    }
}
