//! Clients for plans with lossy failovers. They resend only the signals that a failover may have lost, and never a
//! start: whatever the promoted database has must run to completion without other help.

use std::{cell::Cell, time::Duration};

use perdure_kernel::{Random, invariants::Invariant, random::SplitMix};
use perdure_proto::api::{
    common::WorkflowType,
    enums::{ActivityExecutionStatus, HistoryEventFilterType, WorkflowExecutionStatus},
    history::history_event::Attributes,
    workflowservice::{
        DescribeActivityExecutionRequest, DescribeWorkflowExecutionRequest, GetWorkflowExecutionHistoryRequest,
        ListActivityExecutionsRequest, ListWorkflowExecutionsRequest, PollActivityExecutionRequest,
        SignalWorkflowExecutionRequest, StartWorkflowExecutionRequest,
    },
};
use tokio::time::sleep;
use tonic::{Code, Status};

use super::FailoverPhase;
use crate::workload::{
    RETRY_LIMIT, Workload,
    calls::{SHORT_CALL, WAIT, rpc},
    commands::{TASK_TIMEOUT, TYPE, input},
    journal::{self, ChainEnd},
    messages,
    script::Script,
    standalone::{self, ActivityClient},
};

/// Signals that each workflow waits for.
const SIGNALS: usize = 3;

/// The longest pause before a signal, in milliseconds.
const PAUSE_MS: u64 = 2000;

/// The state of an execution, in the order in which it passes through them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ExecutionState {
    Absent,
    Running,
    Closed,
}

impl ExecutionState {
    fn of(is_running: Option<bool>) -> Self {
        is_running.map_or(Self::Absent, |is_running| if is_running { Self::Running } else { Self::Closed })
    }
}

/// A workflow or standalone activity whose start was acknowledged.
trait Execution {
    /// Its outcome.
    type End: PartialEq;

    /// Its state according to the visibility store, which is read from the database and written with each commit.
    async fn stored(&self) -> Result<ExecutionState, Status>;

    /// Its state according to the owner of its shard, which may answer from memory. `node` is called first.
    async fn described(&self, node: usize) -> Result<ExecutionState, Status>;

    /// Sends the signals that it waits for, and waits for it to close.
    async fn finish(&self) -> Result<Self::End, Status>;
}

/// The result of following an execution.
enum FollowResult<T> {
    Ended(T),
    /// A failover lost its start, which was allowed.
    Lost,
    /// A violation was recorded.
    Failed,
}

/// Follows an execution until it has ended while no failover was in progress.
async fn follow<E: Execution>(workload: &Workload, id: &str, execution: &E, may_be_lost: bool) -> FollowResult<E::End> {
    let failovers = &workload.0.failovers;
    let mut first_end = None;
    loop {
        let asked = failovers.now();
        let finished = tokio::select! {
            biased;
            () = failovers.until(|now| now.failovers != asked.failovers) => None,
            finished = execution.finish() => Some(finished),
        };
        match finished {
            Some(Ok(end)) if failovers.is_steady_since(asked) => {
                failovers.count(|losses| losses.ends += u32::from(first_end.is_some_and(|first| first != end)));
                return FollowResult::Ended(end);
            }
            Some(Err(status)) if failovers.is_steady_since(asked) => {
                workload.refused(id, "wait for its end", &status);
                return FollowResult::Failed;
            }
            unconfirmed => first_end = first_end.or(unconfirmed.and_then(Result::ok)),
        }
        failovers.until(|now| now.phase == FailoverPhase::Steady).await;
        let asked = failovers.now();
        match compare(workload, execution).await {
            _ if !failovers.is_steady_since(asked) => {}
            Ok(ExecutionState::Running | ExecutionState::Closed) => {}
            Ok(ExecutionState::Absent) if may_be_lost => {
                failovers.count(|losses| losses.starts += 1);
                return FollowResult::Lost;
            }
            Ok(ExecutionState::Absent) => {
                workload.broken(
                    Invariant::NothingAcknowledgedIsLost,
                    id,
                    "it is gone, though the replica had its start",
                );
                return FollowResult::Failed;
            }
            Err(found) => {
                workload.broken(Invariant::StoredStateAgrees, id, found);
                return FollowResult::Failed;
            }
        }
    }
}

/// The stored state of an execution, or how a node's answer differs from it. The execution may advance meanwhile, so
/// the database is read before and after the nodes.
async fn compare(workload: &Workload, execution: &impl Execution) -> Result<ExecutionState, String> {
    let unreadable = |status: Status| format!("it cannot be read: {:?} {}", status.code(), status.message());
    let before = execution.stored().await.map_err(unreadable)?;
    let mut answers = Vec::new();
    for node in 0..workload.0.nodes.len() {
        answers.push(execution.described(node).await.map_err(unreadable)?);
    }
    let after = execution.stored().await.map_err(unreadable)?;
    if answers.iter().all(|answer| (before..=after).contains(answer)) {
        Ok(after)
    } else {
        Err(format!("after a failover the database has it as {after:?}, and the nodes answer {answers:?}"))
    }
}

/// `None` for `NOT_FOUND`.
fn if_found<T>(result: Result<T, Status>) -> Result<Option<T>, Status> {
    match result {
        Err(status) if status.code() == Code::NotFound => Ok(None),
        result => result.map(Some),
    }
}

struct FollowedWorkflow {
    workload: Workload,
    /// The node that is called first.
    first: usize,
    id: String,
    /// Its first run.
    run_id: String,
    /// The pause before the first attempt of each signal.
    pauses: [Cell<Duration>; SIGNALS],
}

/// Starts a workflow, signals it and follows it to its end.
pub(in crate::workload) async fn workflow(workload: Workload, number: u32, mut random: SplitMix) {
    let (first, id) = (number as usize, format!("{}-{number}", workload.0.queue));
    let request = StartWorkflowExecutionRequest {
        workflow_type: Some(WorkflowType { name: TYPE.to_owned() }),
        input: Some(input(&Script::draw(&mut random, SIGNALS))),
        workflow_task_timeout: Some(messages::duration(TASK_TIMEOUT)),
        ..messages::start(&workload.0.namespace, &id, &workload.0.queue)
    };
    workload.0.journal.borrow_mut().workflows.entry(id.clone()).or_default();
    let sent = workload.0.failovers.now();
    let answer = workload.retry((first, RETRY_LIMIT, SHORT_CALL), &request, rpc!(start_workflow_execution)).await;
    let may_be_lost = workload.0.failovers.may_lose(sent);
    let Some(started) = workload.answered(&id, "start", answer, &[]) else { return };
    let pauses = std::array::from_fn(|_| Cell::new(Duration::from_millis(random.below(PAUSE_MS))));
    let workflow = FollowedWorkflow { workload, first, id, run_id: started.run_id, pauses };
    workflow.record(|record| record.run_id = Some(workflow.run_id.clone()));
    match follow(&workflow.workload, &workflow.id, &workflow, may_be_lost).await {
        FollowResult::Ended(end) => workflow.record(|record| record.end = Some(end)),
        FollowResult::Lost => drop(workflow.workload.0.journal.borrow_mut().workflows.remove(&workflow.id)),
        FollowResult::Failed => {}
    }
}

impl FollowedWorkflow {
    fn record<T>(&self, change: impl FnOnce(&mut journal::StartedWorkflow) -> T) -> T {
        change(self.workload.0.journal.borrow_mut().workflows.entry(self.id.clone()).or_default())
    }

    /// Sends a signal, unless the database must have it.
    async fn signal(&self, signal: String, pause: Duration) -> Result<(), Status> {
        if self.record(|record| *record.signals.entry(signal.clone()).or_default()) {
            return Ok(());
        }
        sleep(pause).await;
        let request = SignalWorkflowExecutionRequest {
            namespace: self.workload.0.namespace.clone(),
            workflow_execution: Some(messages::execution(&self.id, "")),
            signal_name: TYPE.to_owned(),
            input: Some(messages::payloads(&signal)),
            request_id: signal.clone(),
            ..Default::default()
        };
        let (failovers, within) = (&self.workload.0.failovers, (self.first, RETRY_LIMIT, SHORT_CALL));
        let sent = failovers.now();
        let answer = self.workload.retry(within, &request, rpc!(signal_workflow_execution)).await;
        // `NOT_FOUND` means that the workflow was lost, or closed after an earlier attempt. The wait for its end shows
        // which.
        let is_safe = if_found(answer.result)?.is_some() && !failovers.may_lose(sent);
        self.record(|record| record.signals.insert(signal, is_safe));
        Ok(())
    }
}

impl Execution for FollowedWorkflow {
    type End = ChainEnd;

    async fn stored(&self) -> Result<ExecutionState, Status> {
        let (namespace, query) = (self.workload.0.namespace.clone(), format!("RunId = '{}'", self.run_id));
        let request = ListWorkflowExecutionsRequest { namespace, query, ..Default::default() };
        let answer =
            self.workload.retry((self.first, RETRY_LIMIT, SHORT_CALL), &request, rpc!(list_workflow_executions));
        let runs = answer.await.result?.executions;
        Ok(ExecutionState::of(runs.first().map(|run| run.status() == WorkflowExecutionStatus::Running)))
    }

    async fn described(&self, node: usize) -> Result<ExecutionState, Status> {
        let request = DescribeWorkflowExecutionRequest {
            namespace: self.workload.0.namespace.clone(),
            execution: Some(messages::execution(&self.id, &self.run_id)),
        };
        let answer = self.workload.retry((node, RETRY_LIMIT, SHORT_CALL), &request, rpc!(describe_workflow_execution));
        let run = if_found(answer.await.result)?.and_then(|described| described.workflow_execution_info);
        Ok(ExecutionState::of(run.map(|run| run.status() == WorkflowExecutionStatus::Running)))
    }

    async fn finish(&self) -> Result<ChainEnd, Status> {
        for (index, pause) in self.pauses.iter().enumerate() {
            self.signal(format!("{}/signal-{index}", self.id), pause.take()).await?;
        }
        let mut run_id = self.run_id.clone();
        let mut request = GetWorkflowExecutionHistoryRequest {
            namespace: self.workload.0.namespace.clone(),
            wait_new_event: true,
            history_event_filter_type: HistoryEventFilterType::CloseEvent.into(),
            ..Default::default()
        };
        loop {
            request.execution = Some(messages::execution(&self.id, &run_id));
            let answer =
                self.workload.retry((self.first, RETRY_LIMIT, WAIT), &request, rpc!(get_workflow_execution_history));
            // An empty response means that the long poll timed out.
            let Some(last) = answer.await.result?.history.unwrap_or_default().events.pop() else { continue };
            match &last.attributes {
                Some(Attributes::WorkflowExecutionContinuedAsNewEventAttributes(next)) => {
                    run_id.clone_from(&next.new_execution_run_id);
                }
                _ => return Ok(ChainEnd { run_id, event_id: last.event_id, event: last.event_type() }),
            }
        }
    }
}

/// Starts a standalone activity and follows it to its end.
pub(in crate::workload) async fn activity(workload: Workload, number: u32) {
    let sent = workload.0.failovers.now();
    let Some(client) = standalone::start_plain(workload.clone(), number).await else { return };
    match follow(&workload, &client.activity_id, &client, workload.0.failovers.may_lose(sent)).await {
        FollowResult::Ended(outcome) => {
            if let Err(failure) = &outcome {
                workload.refused(&client.activity_id, "wait", &Status::internal(failure.clone()));
            }
            client.change(|activity| activity.outcome = Some(outcome));
        }
        FollowResult::Lost => drop(workload.0.journal.borrow_mut().activities.remove(&client.activity_id)),
        FollowResult::Failed => {}
    }
}

impl Execution for ActivityClient {
    type End = Result<String, String>;

    async fn stored(&self) -> Result<ExecutionState, Status> {
        let (namespace, query) = (self.workload.0.namespace.clone(), format!("RunId = '{}'", self.run_id));
        let request = ListActivityExecutionsRequest { namespace, query, ..Default::default() };
        let answer =
            self.workload.retry((self.first, RETRY_LIMIT, SHORT_CALL), &request, rpc!(list_activity_executions));
        let runs = answer.await.result?.executions;
        Ok(ExecutionState::of(runs.first().map(|run| run.status() == ActivityExecutionStatus::Running)))
    }

    async fn described(&self, node: usize) -> Result<ExecutionState, Status> {
        let request = DescribeActivityExecutionRequest {
            namespace: self.workload.0.namespace.clone(),
            activity_id: self.activity_id.clone(),
            run_id: self.run_id.clone(),
            ..Default::default()
        };
        let answer = self.workload.retry((node, RETRY_LIMIT, SHORT_CALL), &request, rpc!(describe_activity_execution));
        let run = if_found(answer.await.result)?.and_then(|described| described.info);
        Ok(ExecutionState::of(run.map(|run| run.status() == ActivityExecutionStatus::Running)))
    }

    async fn finish(&self) -> Result<Self::End, Status> {
        let request = PollActivityExecutionRequest {
            namespace: self.workload.0.namespace.clone(),
            activity_id: self.activity_id.clone(),
            run_id: self.run_id.clone(),
        };
        loop {
            let answer = self.workload.retry((self.first, RETRY_LIMIT, WAIT), &request, rpc!(poll_activity_execution));
            if let Some(value) = answer.await.result?.outcome.and_then(|outcome| outcome.value) {
                return Ok(standalone::outcome(value));
            }
        }
    }
}
