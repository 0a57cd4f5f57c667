//! The audit: reads everything back from the cluster and compares it with the ledger.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::{StreamExt, stream};
use perdure_kernel::invariants::Invariant;
use perdure_proto::api::{
    common::WorkflowExecution,
    enums::{EventType, WorkflowExecutionStatus},
    history::{HistoryEvent, history_event::Attributes},
    workflowservice::{DescribeActivityExecutionRequest, GetWorkflowExecutionHistoryRequest},
};
use tonic::Code;

use super::{
    Workload,
    calls::{Rpc, SHORT_CALL},
    cluster, coverage, deletions, heartbeats, histories,
    journal::{Ending, RunPart, Standalone, StartedWorkflow},
    messages::{execution, text},
    reads, standalone, task_queues, timers, updates, visibility,
};

/// How long the audit retries one call.
pub(super) const RETRY_LIMIT: Duration = Duration::from_secs(60);

/// Events per page: few, so that paging is tested too.
pub(super) const PAGE_SIZE: i32 = 11;

/// The number of histories that are read concurrently.
const CONCURRENCY: usize = 8;

/// The history of a run.
pub(super) struct RunHistory {
    pub(super) workflow_id: String,
    pub(super) events: Vec<HistoryEvent>,
}

/// Runs by their ids.
pub(super) type Runs = BTreeMap<String, RunHistory>;

pub(super) async fn audit(workload: &Workload) {
    // Wait for all runs to close first: a history that still grows cannot be checked.
    let listed_runs = visibility::settled(workload).await;
    let runs = read_all(workload).await;
    for (run_id, run) in &runs {
        workload.reach(coverage::steps(&run.events));
        verify_run(workload, run_id, run);
    }
    verify_results(workload, &runs);
    verify_children(workload, &runs);
    let workflows = std::mem::take(&mut workload.0.journal.borrow_mut().workflows);
    for (workflow_id, workflow) in &workflows {
        verify_workflow(workload, workflow_id, workflow, &runs);
        if let Some(end) = workflow.end.as_ref().filter(|_| workflow.deleted) {
            deletions::verify(workload, workflow_id, &end.run_id).await;
        }
    }
    let activities = std::mem::take(&mut workload.0.journal.borrow_mut().activities);
    for (activity_id, activity) in &activities {
        verify_activity(workload, activity_id, activity).await;
    }
    if let Some(listed_runs) = listed_runs {
        visibility::verify(workload, &runs, &listed_runs).await;
    }
    visibility::verify_activities(workload, &activities).await;
    reads::verify(workload, &runs).await;
    task_queues::verify(workload).await;
    heartbeats::verify(workload).await;
    cluster::verify(workload).await;
}

/// Reads every acknowledged run, and the successors and children of each.
async fn read_all(workload: &Workload) -> Runs {
    let mut next: Vec<WorkflowExecution> = {
        let journal = workload.0.journal.borrow();
        let acknowledged = |(id, workflow): (&String, &StartedWorkflow)| {
            let runs = workflow.left.iter().chain(&workflow.run_id).map(|run_id| execution(id, run_id));
            runs.collect::<Vec<_>>()
        };
        journal.workflows.iter().filter(|(_, workflow)| !workflow.deleted).flat_map(acknowledged).collect()
    };
    let (mut runs, mut asked) = (Runs::new(), BTreeSet::new());
    while !next.is_empty() {
        next.retain(|run| asked.insert(run.run_id.clone()));
        let reads = next.drain(..).map(|run| async move { (read(workload, &run).await, run) });
        let read: Vec<_> = stream::iter(reads).buffered(CONCURRENCY).collect().await;
        for (events, WorkflowExecution { workflow_id, run_id }) in read {
            let Some(events) = events else { continue };
            next.extend(events.iter().filter_map(|event| leads_to(&workflow_id, event)));
            runs.insert(run_id, RunHistory { workflow_id, events });
        }
    }
    runs
}

/// The successor or child run that an event refers to.
fn leads_to(workflow_id: &str, event: &HistoryEvent) -> Option<WorkflowExecution> {
    match event.attributes.as_ref()? {
        Attributes::WorkflowExecutionContinuedAsNewEventAttributes(next) => {
            Some(execution(workflow_id, &next.new_execution_run_id))
        }
        Attributes::ChildWorkflowExecutionStartedEventAttributes(child) => child.workflow_execution.clone(),
        _ => None,
    }
}

pub(super) async fn read(workload: &Workload, run: &WorkflowExecution) -> Option<Vec<HistoryEvent>> {
    let mut request = GetWorkflowExecutionHistoryRequest {
        namespace: workload.0.namespace.clone(),
        execution: Some(run.clone()),
        maximum_page_size: PAGE_SIZE,
        ..Default::default()
    };
    let mut events = Vec::new();
    loop {
        let call = |mut rpc: Rpc, request| async move { rpc.get_workflow_execution_history(request).await };
        match workload.retry((0, RETRY_LIMIT, SHORT_CALL), &request, call).await.result {
            Ok(page) => {
                events.extend(page.history.unwrap_or_default().events);
                if page.next_page_token.is_empty() {
                    return Some(events);
                }
                request.next_page_token = page.next_page_token;
            }
            Err(status) => {
                let found = format!("run {} cannot be read: {:?} {}", run.run_id, status.code(), status.message());
                workload.broken(Invariant::NothingAcknowledgedIsLost, &run.workflow_id, found);
                return None;
            }
        }
    }
}

/// Checks the invariants of a single history.
fn verify_run(workload: &Workload, run_id: &str, run: &RunHistory) {
    let broken = |invariant, found: String| {
        workload.broken(invariant, &run.workflow_id, format!("run {run_id}: {found}"));
    };
    let ids = run.events.iter().map(|event| event.event_id);
    if !ids.clone().eq(1..=run.events.len() as i64) {
        broken(Invariant::EventsAreContiguous, format!("{:?}", ids.collect::<Vec<_>>()));
    }
    let closes = run.events.iter().filter(|event| closed_as(event.event_type()).is_some()).count();
    if closes != 1 || run.events.last().is_none_or(|last| closed_as(last.event_type()).is_none()) {
        let last = run.events.last().map(HistoryEvent::event_type);
        broken(Invariant::ClosedRunsStay, format!("it closed {closes} times, and its last event is {last:?}"));
    }
    let mut ends = BTreeMap::<i64, usize>::new();
    for event in &run.events {
        match event.attributes.as_ref() {
            Some(Attributes::TimerFiredEventAttributes(end)) => {
                *ends.entry(end.started_event_id).or_default() += 1;
            }
            Some(Attributes::ActivityTaskCompletedEventAttributes(end)) => {
                *ends.entry(end.scheduled_event_id).or_default() += 1;
            }
            Some(Attributes::ActivityTaskFailedEventAttributes(end)) => {
                *ends.entry(end.scheduled_event_id).or_default() += 1;
            }
            Some(Attributes::ActivityTaskTimedOutEventAttributes(end)) => {
                *ends.entry(end.scheduled_event_id).or_default() += 1;
            }
            Some(Attributes::ActivityTaskCanceledEventAttributes(end)) => {
                *ends.entry(end.scheduled_event_id).or_default() += 1;
            }
            Some(Attributes::TimerCanceledEventAttributes(end)) => {
                *ends.entry(end.started_event_id).or_default() += 1;
            }
            Some(Attributes::WorkflowTaskCompletedEventAttributes(end)) => {
                *ends.entry(end.scheduled_event_id).or_default() += 1;
            }
            _ => {}
        }
    }
    for (begun, times) in ends.into_iter().filter(|(_, times)| *times > 1) {
        broken(Invariant::ResultsCountOnce, format!("the task or timer of event {begun} was resolved {times} times"));
    }
    let timers = timers::violations(&run.events, workload.0.timer_tolerance.get());
    histories::violations(&run.events)
        .into_iter()
        .chain(timers)
        .for_each(|(invariant, found)| broken(invariant, found));
}

/// Checks that children close with their parent. The time limit holds only in a run without faults.
fn verify_children(workload: &Workload, runs: &Runs) {
    if !workload.0.load.calm {
        return;
    }
    // The children of a run that was replaced by a reset keep running.
    let left: BTreeSet<String> =
        workload.0.journal.borrow().workflows.values().filter_map(|workflow| workflow.left.clone()).collect();
    let events = |run_id: &str| runs.get(run_id).map(|run| &*run.events);
    for (run_id, run) in runs.iter().filter(|(run_id, _)| !left.contains(*run_id)) {
        for found in histories::outlived_by(&run.events, events) {
            workload.broken(Invariant::EverythingEnds, &run.workflow_id, format!("run {run_id}: {found}"));
        }
    }
}

/// The result that an event records, and what it is the result of.
pub(super) fn result_of(events: &[HistoryEvent], event: &HistoryEvent) -> Option<(RunPart, String)> {
    match event.attributes.as_ref()? {
        Attributes::WorkflowExecutionCompletedEventAttributes(end) => Some((RunPart::Run, text(end.result.as_ref()))),
        Attributes::WorkflowExecutionUpdateCompletedEventAttributes(end) => {
            let id = end.meta.as_ref().map(|meta| meta.update_id.clone()).unwrap_or_default();
            Some((RunPart::Update(id), text(updates::success(end.outcome.as_ref()))))
        }
        Attributes::ActivityTaskCompletedEventAttributes(end) => {
            let scheduled = events.iter().find(|event| event.event_id == end.scheduled_event_id)?;
            let Some(Attributes::ActivityTaskScheduledEventAttributes(scheduled)) = &scheduled.attributes else {
                return None;
            };
            Some((RunPart::Activity(scheduled.activity_id.clone()), text(end.result.as_ref())))
        }
        _ => None,
    }
}

/// Checks that each recorded result was sent for that task, and that each acknowledged result is recorded exactly once.
fn verify_results(workload: &Workload, runs: &Runs) {
    let mut own = BTreeMap::<String, usize>::new();
    let mut unexpected = Vec::new();
    let journal = workload.0.journal.borrow();
    let left: BTreeMap<&String, &String> = journal
        .workflows
        .values()
        .filter_map(|workflow| workflow.run_id.as_ref().zip(workflow.left.as_ref()))
        .collect();
    for (run_id, run) in runs {
        for (part, result) in run.events.iter().filter_map(|event| result_of(&run.events, event)) {
            match journal.results.get(&result) {
                Some(sent) if sent.part == part && sent.run_id == *run_id => *own.entry(result).or_default() += 1,
                // Inherited from the run that the reset replaced.
                Some(sent) if sent.part == part && left.get(run_id) == Some(&&sent.run_id) => {}
                sent => {
                    unexpected.push((run.workflow_id.clone(), format!("run {run_id}: {part:?} has {result}: {sent:?}")))
                }
            }
        }
    }
    let acknowledged = journal.results.iter().filter(|(_, sent)| sent.acknowledged && runs.contains_key(&sent.run_id));
    let missing: Vec<_> = acknowledged.filter(|(result, _)| own.get(*result) != Some(&1)).collect();
    let missing: Vec<_> = missing
        .into_iter()
        .map(|(result, sent)| {
            let times = own.get(result).copied().unwrap_or(0);
            (
                runs[&sent.run_id].workflow_id.clone(),
                format!("{result} was acknowledged and is recorded {times} times: {sent:?}"),
            )
        })
        .collect();
    drop(journal);
    for (about, found) in unexpected {
        workload.broken(Invariant::ResultsCountOnce, &about, found);
    }
    for (about, found) in missing {
        workload.broken(Invariant::NothingAcknowledgedIsLost, &about, found);
    }
}

/// The continue-as-new chain that starts at `first`.
fn chain<'a>(runs: &'a Runs, first: &str) -> Vec<(&'a String, &'a RunHistory)> {
    let mut chain = Vec::new();
    let mut next = runs.get_key_value(first);
    while let Some((run_id, run)) = next {
        chain.push((run_id, run));
        next = run.events.last().and_then(|last| match &last.attributes {
            Some(Attributes::WorkflowExecutionContinuedAsNewEventAttributes(next)) => {
                runs.get_key_value(&next.new_execution_run_id)
            }
            _ => None,
        });
    }
    chain
}

fn verify_workflow(workload: &Workload, workflow_id: &str, workflow: &StartedWorkflow, runs: &Runs) {
    let broken = |invariant, found: String| workload.broken(invariant, workflow_id, found);
    let Some(first) = &workflow.run_id else { return };
    let chain = chain(runs, first);
    let Some((last_id, last)) = chain.last() else { return };
    let event = last.events.last().map(|event| (event.event_id, event.event_type()));
    if let Some(end) = &workflow.end
        && (&end.run_id, Some((end.event_id, end.event))) != (last_id, event)
    {
        broken(Invariant::ClosedRunsStay, format!("its client saw {end:?}, now it is {last_id} {event:?}"));
    }
    let expected = match workflow.ending {
        Ending::Completes | Ending::CompletesAfterReset => EventType::WorkflowExecutionCompleted,
        Ending::Cancelled => EventType::WorkflowExecutionCanceled,
        Ending::Terminated => EventType::WorkflowExecutionTerminated,
    };
    if workflow.end.is_some() && event.is_none_or(|(_, event)| event != expected) {
        broken(
            Invariant::NothingAcknowledgedIsLost,
            format!("expected it to close with {expected:?}, found {event:?}"),
        );
    }
    let mut seen = BTreeMap::<String, Vec<&String>>::new();
    let mut outcomes = BTreeMap::<String, Vec<String>>::new();
    for (run_id, run) in &chain {
        for event in &run.events {
            if let Some(Attributes::WorkflowExecutionSignaledEventAttributes(signal)) = &event.attributes {
                seen.entry(text(signal.input.as_ref())).or_default().push(run_id);
            }
            if let Some((RunPart::Update(id), result)) = result_of(&run.events, event) {
                outcomes.entry(id).or_default().push(result);
            }
        }
    }
    for (signal, at) in &seen {
        if !workflow.signals.contains_key(signal) {
            broken(Invariant::RequestsCountOnce, format!("it has the signal {signal:?}, which was never sent"));
        }
        // A signal whose response was lost is retried, and request ids are deduplicated only within a run.
        if at.len() != at.iter().collect::<BTreeSet<_>>().len() {
            broken(Invariant::RequestsCountOnce, format!("the signal {signal} is in {at:?}"));
        }
    }
    for (signal, _) in workflow.signals.iter().filter(|(signal, known)| **known && !seen.contains_key(*signal)) {
        broken(
            Invariant::NothingAcknowledgedIsLost,
            format!("the signal {signal} was acknowledged but is not in the history"),
        );
    }
    for (update, reported) in
        workflow.updates.iter().filter_map(|(update, reported)| Some((update, reported.as_ref()?)))
    {
        let elsewhere = || workflow.left.as_ref().is_some_and(|left| is_recorded_in(runs, left, update, reported));
        if !outcomes.get(update).is_some_and(|outcomes| outcomes.contains(reported)) && !elsewhere() {
            let found =
                format!("its client received {reported} for {update}, but the history has {:?}", outcomes.get(update));
            broken(Invariant::NothingAcknowledgedIsLost, found);
        }
    }
}

/// True if the run that a reset replaced has the update outcome that the client received.
fn is_recorded_in(runs: &Runs, run_id: &str, update: &str, reported: &str) -> bool {
    runs.get(run_id).is_some_and(|run| {
        let mut results = run.events.iter().filter_map(|event| result_of(&run.events, event));
        results.any(|(part, result)| part == RunPart::Update(update.to_owned()) && result == reported)
    })
}

async fn verify_activity(workload: &Workload, activity_id: &str, activity: &Standalone) {
    let Some(run_id) = &activity.run_id else { return };
    // No run id is given: the activity id must still resolve to the acknowledged run.
    let request = DescribeActivityExecutionRequest {
        namespace: workload.0.namespace.clone(),
        activity_id: activity_id.to_owned(),
        include_outcome: true,
        ..Default::default()
    };
    let call = |mut rpc: Rpc, request| async move { rpc.describe_activity_execution(request).await };
    let found = match workload.retry((0, RETRY_LIMIT, SHORT_CALL), &request, call).await.result {
        Ok(found) if activity.is_restarted_as(&found.run_id) => return,
        Ok(found) if activity.deleted => {
            return workload.broken(
                Invariant::DeletedIsGone,
                activity_id,
                format!("run {} still exists", found.run_id),
            );
        }
        Ok(found) => found,
        Err(status) if activity.deleted && status.code() == Code::NotFound => return,
        Err(status) => {
            let found = format!("it is lost: {:?} {}", status.code(), status.message());
            return workload.broken(Invariant::NothingAcknowledgedIsLost, activity_id, found);
        }
    };
    let outcome = found.outcome.and_then(|outcome| outcome.value).map(standalone::outcome);
    if found.run_id != *run_id || (activity.outcome.is_some() && outcome != activity.outcome) {
        let found = format!("run {} has the outcome {outcome:?}, but its client recorded {activity:?}", found.run_id);
        workload.broken(Invariant::NothingAcknowledgedIsLost, activity_id, found);
    }
    let Some(Ok(result)) = outcome else { return };
    let sent = workload.0.journal.borrow().results.get(&result).cloned();
    if sent.as_ref().is_none_or(|sent| sent.run_id != *run_id) {
        workload.broken(
            Invariant::ResultsCountOnce,
            activity_id,
            format!("its result {result} was not sent for this run: {sent:?}"),
        );
    }
}

/// The status of a run that closed with this event.
pub(super) fn closed_as(event: EventType) -> Option<WorkflowExecutionStatus> {
    Some(match event {
        EventType::WorkflowExecutionCompleted => WorkflowExecutionStatus::Completed,
        EventType::WorkflowExecutionFailed => WorkflowExecutionStatus::Failed,
        EventType::WorkflowExecutionCanceled => WorkflowExecutionStatus::Canceled,
        EventType::WorkflowExecutionTerminated => WorkflowExecutionStatus::Terminated,
        EventType::WorkflowExecutionContinuedAsNew => WorkflowExecutionStatus::ContinuedAsNew,
        EventType::WorkflowExecutionTimedOut => WorkflowExecutionStatus::TimedOut,
        _ => return None,
    })
}
