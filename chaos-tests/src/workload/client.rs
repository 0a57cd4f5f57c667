//! The client of one workflow: starts, signals, updates and queries it, and drives it to its end.

use std::time::Duration;

use futures::future::join_all;
use perdure_kernel::{Random, invariants::Invariant, random::SplitMix};
use perdure_proto::api::{
    enums::{EventType, HistoryEventFilterType, WorkflowIdConflictPolicy},
    history::{HistoryEvent, history_event::Attributes},
    query::WorkflowQuery,
    workflowservice::{
        ExecuteMultiOperationRequest, GetWorkflowExecutionHistoryRequest, QueryWorkflowRequest,
        RequestCancelWorkflowExecutionRequest, ResetWorkflowExecutionRequest, SignalWithStartWorkflowExecutionRequest,
        SignalWorkflowExecutionRequest, StartWorkflowExecutionRequest, TerminateWorkflowExecutionRequest,
        execute_multi_operation_request::{Operation, operation},
        execute_multi_operation_response::response,
    },
};
use tokio::time::sleep;
use tonic::{Code, Status};

use super::{
    RETRY_LIMIT, Workload,
    actions::{OperatedWorkflow, OperatorAction},
    calls::{RETRY_PAUSE, SHORT_CALL, WAIT},
    commands::{TASK_TIMEOUT, input},
    deletions,
    journal::{ChainEnd, Ending},
    messages,
    script::Script,
    updates,
};

/// The longest pause before a client action, in milliseconds.
const PAUSE_MS: u64 = 1500;

/// How long a query is retried.
const QUERY_TIMEOUT: Duration = Duration::from_secs(20);

/// One in this many completed workflows is deleted.
const DELETED_ONE_IN: u64 = 12;

/// The name of every signal and query.
const NAME: &str = "change";

/// The state of one workflow's client.
struct Session {
    workload: Workload,
    /// Selects the node that is called first.
    number: usize,
    workflow_id: String,
    random: SplitMix,
}

/// Starts a workflow and follows it to its end.
pub(super) async fn session(workload: Workload, number: u32, mut random: SplitMix) {
    let workflow_id = format!("{}-{number}", workload.0.queue);
    let signals = 2 + usize::try_from(random.below(3)).unwrap_or(0);
    let mut script = Script::draw(&mut random, signals);
    let ending = match random.below(10) {
        0 => Ending::Cancelled,
        1 => Ending::Terminated,
        2 | 3 => Ending::CompletesAfterReset,
        _ => Ending::Completes,
    };
    if ending == Ending::CompletesAfterReset {
        script.make_repeatable();
    }
    workload.0.journal.borrow_mut().workflows.entry(workflow_id.clone()).or_default().ending = ending;
    let mut session = Session { workload, number: number as usize, workflow_id, random };
    let mut signals: Vec<String> =
        (0..signals).map(|index| format!("{}/signal-{index}", session.workflow_id)).collect();
    let Some(run_id) = session.start(&script, &mut signals).await else { return };
    let last = signals.pop().filter(|_| matches!(ending, Ending::Completes | Ending::CompletesAfterReset));
    let pauses: Vec<Duration> = signals.iter().map(|_| session.pause()).collect();
    let (update_after, query_after, action_after) = (session.pause(), session.pause(), session.pause());
    let allowed = session.workload.0.load.operators;
    let action = OperatorAction::draw(&mut session.random).filter(|action| allowed || !action.has_to_be_allowed());
    let operator = OperatedWorkflow {
        workload: session.workload.clone(),
        first: session.number,
        workflow_id: session.workflow_id.clone(),
    };
    {
        let session = &session;
        let signals = signals.iter().zip(pauses).map(|(signal, pause)| async move {
            sleep(pause).await;
            session.signal(signal).await;
        });
        let update = async {
            sleep(update_after).await;
            session.update(&format!("{}/update", session.workflow_id)).await;
        };
        let query = async {
            sleep(query_after).await;
            if ending != Ending::CompletesAfterReset {
                session.query().await;
            }
        };
        let actions = async {
            sleep(action_after).await;
            if let Some(action) = action {
                operator.apply(action).await;
            }
        };
        tokio::join!(join_all(signals), update, query, actions);
    }
    let run_id = match ending {
        Ending::Completes => Some(run_id),
        Ending::CompletesAfterReset => session.reset(&run_id).await,
        Ending::Cancelled => session.cancel().await.then_some(run_id),
        Ending::Terminated => session.terminate().await.then_some(run_id),
    };
    if let Some(last) = last {
        session.signal(&last).await;
    }
    let Some(run_id) = run_id else { return };
    session.wait_for_end(run_id, action.map(|_| &operator)).await;
    if ending == Ending::Completes && session.random.below(DELETED_ONE_IN) == 0 {
        session.delete().await;
    }
}

impl Session {
    fn pause(&mut self) -> Duration {
        Duration::from_millis(self.random.below(PAUSE_MS))
    }

    fn namespace(&self) -> String {
        self.workload.0.namespace.clone()
    }

    fn retry_options(&self) -> (usize, Duration, Duration) {
        (self.number, RETRY_LIMIT, SHORT_CALL)
    }

    fn refused(&self, what: &str, status: &Status) {
        self.workload.refused(&self.workflow_id, what, status);
    }

    fn change<T>(&self, change: impl FnOnce(&mut super::journal::StartedWorkflow) -> T) -> T {
        change(self.workload.0.journal.borrow_mut().workflows.entry(self.workflow_id.clone()).or_default())
    }

    /// Starts the workflow by a plain start, signal-with-start or update-with-start. Signal-with-start consumes one of
    /// `signals`.
    async fn start(&mut self, script: &Script, signals: &mut Vec<String>) -> Option<String> {
        let request = StartWorkflowExecutionRequest {
            workflow_type: Some(perdure_proto::api::common::WorkflowType { name: super::commands::TYPE.to_owned() }),
            input: Some(input(script)),
            workflow_task_timeout: Some(messages::duration(TASK_TIMEOUT)),
            ..messages::start(&self.workload.0.namespace, &self.workflow_id, &self.workload.0.queue)
        };
        let started = match self.random.below(6) {
            0 => self.start_with_signal(request, signals.swap_remove(0)).await,
            1 => self.start_with_update(request).await,
            _ => {
                let call = |mut rpc: super::Rpc, request| async move { rpc.start_workflow_execution(request).await };
                self.workload.retry(self.retry_options(), &request, call).await.result.map(|response| response.run_id)
            }
        };
        match started {
            Ok(run_id) => {
                self.change(|workflow| workflow.run_id = Some(run_id.clone()));
                Some(run_id)
            }
            Err(status) => {
                self.refused("start", &status);
                None
            }
        }
    }

    async fn start_with_signal(&self, start: StartWorkflowExecutionRequest, signal: String) -> Result<String, Status> {
        self.change(|workflow| workflow.signals.insert(signal.clone(), false));
        let request = SignalWithStartWorkflowExecutionRequest {
            namespace: start.namespace,
            workflow_id: start.workflow_id,
            workflow_type: start.workflow_type,
            task_queue: start.task_queue,
            input: start.input,
            workflow_task_timeout: start.workflow_task_timeout,
            request_id: start.request_id,
            signal_name: NAME.to_owned(),
            signal_input: Some(messages::payloads(&signal)),
            ..Default::default()
        };
        let call =
            |mut rpc: super::Rpc, request| async move { rpc.signal_with_start_workflow_execution(request).await };
        let answer = self.workload.retry(self.retry_options(), &request, call).await;
        let response = answer.result?;
        self.change(|workflow| workflow.signals.insert(signal, true));
        Ok(response.run_id)
    }

    async fn start_with_update(&self, mut start: StartWorkflowExecutionRequest) -> Result<String, Status> {
        start.set_workflow_id_conflict_policy(WorkflowIdConflictPolicy::UseExisting);
        let update_id = format!("{}/first-update", self.workflow_id);
        let update = updates::request(&self.workload.0.namespace, &self.workflow_id, "", &update_id);
        let operations = [operation::Operation::StartWorkflow(start), operation::Operation::UpdateWorkflow(update)];
        let request = ExecuteMultiOperationRequest {
            namespace: self.namespace(),
            operations: operations.map(|operation| Operation { operation: Some(operation) }).into(),
            ..Default::default()
        };
        self.change(|workflow| workflow.updates.insert(update_id.clone(), None));
        loop {
            let call = |mut rpc: super::Rpc, request| async move { rpc.execute_multi_operation(request).await };
            let answer = self.workload.retry((self.number, RETRY_LIMIT, WAIT), &request, call).await;
            let responses = match answer.result {
                Ok(response) => response.responses,
                // Retry, as in `update`.
                Err(status) if status.code() == Code::FailedPrecondition => Vec::new(),
                Err(status) => return Err(status),
            };
            let (mut run_id, mut reported) = (String::new(), None);
            for response in responses {
                match response.response {
                    Some(response::Response::StartWorkflow(started)) => run_id = started.run_id,
                    Some(response::Response::UpdateWorkflow(updated)) => {
                        reported =
                            updates::success(updated.outcome.as_ref()).map(|result| messages::text(Some(result)));
                    }
                    None => {}
                }
            }
            if reported.is_some() {
                self.change(|workflow| workflow.updates.insert(update_id, reported));
                return Ok(run_id);
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn signal(&self, signal: &str) {
        self.change(|workflow| workflow.signals.insert(signal.to_owned(), false));
        let request = SignalWorkflowExecutionRequest {
            namespace: self.namespace(),
            workflow_execution: Some(messages::execution(&self.workflow_id, "")),
            signal_name: NAME.to_owned(),
            input: Some(messages::payloads(signal)),
            request_id: signal.to_owned(),
            ..Default::default()
        };
        let call = |mut rpc: super::Rpc, request| async move { rpc.signal_workflow_execution(request).await };
        let answer = self.workload.retry(self.retry_options(), &request, call).await;
        match answer.result {
            Ok(_) => drop(self.change(|workflow| workflow.signals.insert(signal.to_owned(), true))),
            // An attempt with an unknown outcome may have delivered the signal, and the workflow may have closed since.
            Err(status) if status.code() == Code::NotFound && answer.ambiguous => {}
            Err(status) => self.refused("signal", &status),
        }
    }

    async fn update(&self, update_id: &str) {
        let request = updates::request(&self.workload.0.namespace, &self.workflow_id, "", update_id);
        self.change(|workflow| workflow.updates.insert(update_id.to_owned(), None));
        loop {
            let call = |mut rpc: super::Rpc, request| async move { rpc.update_workflow_execution(request).await };
            let answer = self.workload.retry((self.number, RETRY_LIMIT, WAIT), &request, call).await;
            match answer.result {
                // The long poll timed out. The update continues under the same id.
                Ok(response) if response.outcome.is_none() => {}
                Ok(response) => {
                    let reported =
                        updates::success(response.outcome.as_ref()).map(|result| messages::text(Some(result)));
                    if reported.is_none() {
                        let found = format!("update {update_id} failed: {:?}", response.outcome);
                        self.workload.broken(Invariant::RefusalsAreFair, &self.workflow_id, found);
                    }
                    return drop(self.change(|workflow| workflow.updates.insert(update_id.to_owned(), reported)));
                }
                // The workflow task has failed several times in a row, so updates are rejected for now.
                Err(status) if status.code() == Code::FailedPrecondition => {}
                Err(status) => return self.refused("update", &status),
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Queries the number of signals. It must be at least those acknowledged before, and at most those sent.
    async fn query(&self) {
        let acknowledged = self.change(|workflow| workflow.signals.values().filter(|known| **known).count());
        let request = QueryWorkflowRequest {
            namespace: self.namespace(),
            execution: Some(messages::execution(&self.workflow_id, "")),
            query: Some(WorkflowQuery { query_type: NAME.to_owned(), ..Default::default() }),
            ..Default::default()
        };
        let call = |mut rpc: super::Rpc, request| async move { rpc.query_workflow(request).await };
        let answer = self.workload.retry((self.number, QUERY_TIMEOUT, SHORT_CALL), &request, call).await;
        // A query fails if no worker answers in time, which is allowed.
        let Ok(response) = answer.result else { return };
        // The workflow is paused.
        if response.query_rejected.is_some() {
            return;
        }
        let seen: usize = messages::text(response.query_result.as_ref()).parse().unwrap_or(usize::MAX);
        let sent = self.change(|workflow| workflow.signals.len());
        if (self.workload.0.load.calm && seen < acknowledged) || seen > sent {
            let found =
                format!("a query saw {seen} signals; {acknowledged} were acknowledged before, {sent} were sent");
            self.workload.broken(Invariant::NothingAcknowledgedIsLost, &self.workflow_id, found);
        }
    }

    async fn cancel(&self) -> bool {
        let request = RequestCancelWorkflowExecutionRequest {
            namespace: self.namespace(),
            workflow_execution: Some(messages::execution(&self.workflow_id, "")),
            request_id: format!("{}/cancel", self.workflow_id),
            ..Default::default()
        };
        let call = |mut rpc: super::Rpc, request| async move { rpc.request_cancel_workflow_execution(request).await };
        let answer = self.workload.retry(self.retry_options(), &request, call).await;
        self.is_ending("cancel", answer.result.map(drop), answer.ambiguous)
    }

    async fn terminate(&self) -> bool {
        let request = TerminateWorkflowExecutionRequest {
            namespace: self.namespace(),
            workflow_execution: Some(messages::execution(&self.workflow_id, "")),
            reason: "chaos".to_owned(),
            ..Default::default()
        };
        let call = |mut rpc: super::Rpc, request| async move { rpc.terminate_workflow_execution(request).await };
        let answer = self.workload.retry(self.retry_options(), &request, call).await;
        self.is_ending("terminate", answer.result.map(drop), answer.ambiguous)
    }

    fn is_ending(&self, what: &str, result: Result<(), Status>, ambiguous: bool) -> bool {
        match result {
            Ok(()) => true,
            // An earlier attempt with an unknown outcome took effect.
            Err(status) if status.code() == Code::NotFound && ambiguous => true,
            Err(status) => {
                self.refused(what, &status);
                false
            }
        }
    }

    /// Resets the workflow to the end of its first workflow task. Returns the new run id.
    async fn reset(&self, run_id: &str) -> Option<String> {
        let finished = self.first_task_end(run_id).await?;
        let request = ResetWorkflowExecutionRequest {
            namespace: self.namespace(),
            workflow_execution: Some(messages::execution(&self.workflow_id, run_id)),
            reason: "chaos".to_owned(),
            workflow_task_finish_event_id: finished,
            request_id: format!("{}/reset", self.workflow_id),
            ..Default::default()
        };
        let call = |mut rpc: super::Rpc, request| async move { rpc.reset_workflow_execution(request).await };
        match self.workload.retry(self.retry_options(), &request, call).await.result {
            Ok(response) => {
                self.change(|workflow| {
                    workflow.left = workflow.run_id.replace(response.run_id.clone());
                });
                Some(response.run_id)
            }
            Err(status) => {
                self.refused("reset", &status);
                None
            }
        }
    }

    /// Waits for the first completed workflow task, and returns its event id.
    async fn first_task_end(&self, run_id: &str) -> Option<i64> {
        let mut request = self.history(run_id);
        request.wait_new_event = true;
        loop {
            let (events, token) = self.events(&request).await?;
            let done = |event: &&HistoryEvent| messages::is(event, EventType::WorkflowTaskCompleted);
            if let Some(event) = events.iter().find(done) {
                return Some(event.event_id);
            }
            request.next_page_token = token;
        }
    }

    fn history(&self, run_id: &str) -> GetWorkflowExecutionHistoryRequest {
        GetWorkflowExecutionHistoryRequest {
            namespace: self.namespace(),
            execution: Some(messages::execution(&self.workflow_id, run_id)),
            ..Default::default()
        }
    }

    async fn events(&self, request: &GetWorkflowExecutionHistoryRequest) -> Option<(Vec<HistoryEvent>, bytes::Bytes)> {
        let call = |mut rpc: super::Rpc, request| async move { rpc.get_workflow_execution_history(request).await };
        match self.workload.retry((self.number, RETRY_LIMIT, WAIT), request, call).await.result {
            Ok(page) => Some((page.history.unwrap_or_default().events, page.next_page_token)),
            Err(status) => {
                self.refused("read its history", &status);
                None
            }
        }
    }

    async fn delete(&self) {
        let Some(end) = self.change(|workflow| workflow.end.clone()) else { return };
        if deletions::delete(&self.workload, self.number, &self.workflow_id, &end).await {
            self.change(|workflow| workflow.deleted = true);
        }
    }

    /// Follows the chain of runs to its end. If there is an `operator`, it may have left the workflow paused.
    async fn wait_for_end(&self, mut run_id: String, operator: Option<&OperatedWorkflow>) {
        let mut request = self.history(&run_id);
        request.wait_new_event = true;
        request.set_history_event_filter_type(HistoryEventFilterType::CloseEvent);
        loop {
            let Some((events, token)) = self.events(&request).await else { return };
            let Some(last) = events.last() else {
                request.next_page_token = token;
                if let Some(operator) = operator {
                    operator.release().await;
                }
                continue;
            };
            match &last.attributes {
                Some(Attributes::WorkflowExecutionContinuedAsNewEventAttributes(next)) => {
                    run_id.clone_from(&next.new_execution_run_id);
                    request.execution = Some(messages::execution(&self.workflow_id, &run_id));
                    request.next_page_token = bytes::Bytes::new();
                }
                _ => {
                    let end = ChainEnd { run_id, event_id: last.event_id, event: last.event_type() };
                    return self.change(|workflow| workflow.end = Some(end));
                }
            }
        }
    }
}
