//! Tests batch operations: they signal and terminate workflows that no worker polls for.

use std::time::Duration;

use perdure_kernel::invariants::Invariant;
use perdure_proto::api::{
    batch::{BatchOperationSignal, BatchOperationTermination},
    common::WorkflowType,
    enums::{BatchOperationState, WorkflowExecutionStatus},
    workflowservice::{
        CountWorkflowExecutionsRequest, DescribeBatchOperationRequest, DescribeWorkflowExecutionRequest,
        ListBatchOperationsRequest, StartBatchOperationRequest, StartWorkflowExecutionRequest,
        StopBatchOperationRequest, start_batch_operation_request::Operation,
    },
};
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::{
    RETRY_LIMIT, Workload,
    calls::{SHORT_CALL, rpc},
    commands::TYPE,
    messages::{execution, normal_queue},
};

/// The number of workflows in a batch.
const WORKFLOWS: i64 = 20;

/// Operations per second: low, so that a batch takes a while.
const RATE: f32 = 5.0;

/// How long a batch may take: longer than any fault.
const DOES_WITHIN: Duration = Duration::from_secs(240);

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The node that is called first.
const FIRST: usize = 1;

struct BatchOperator {
    workload: Workload,
    queue: String,
}

/// Starts workflows, then signals and terminates them with batch operations.
pub(super) async fn session(workload: Workload) {
    let queue = format!("{}-batch", workload.0.queue);
    let operator = BatchOperator { workload, queue };
    for number in 0..WORKFLOWS {
        operator.begin_workflow(number).await;
    }
    // A batch selects its workflows from visibility.
    operator.workload.is_listed(&operator.queue, || operator.unlisted_workflows()).await;
    let signal = BatchOperationSignal { signal: "chaos".to_owned(), ..Default::default() };
    operator.run("signal", Operation::SignalOperation(signal)).await;
    operator.run("terminate", Operation::TerminationOperation(BatchOperationTermination::default())).await;
    for number in 0..WORKFLOWS {
        operator.has_ended(number).await;
    }
    let id = operator.job_id("signal");
    operator.workload.is_listed(&id, || operator.unlisted_batch(&id)).await;
    operator.stop("terminate").await;
}

impl BatchOperator {
    fn retry_options(&self) -> (usize, Duration, Duration) {
        (FIRST, RETRY_LIMIT, SHORT_CALL)
    }

    fn namespace(&self) -> String {
        self.workload.0.namespace.clone()
    }

    fn workflow_id(&self, number: i64) -> String {
        format!("{}-{number}", self.queue)
    }

    fn job_id(&self, what: &str) -> String {
        format!("{}-{what}", self.queue)
    }

    async fn begin_workflow(&self, number: i64) {
        let id = self.workflow_id(number);
        let request = StartWorkflowExecutionRequest {
            namespace: self.namespace(),
            workflow_type: Some(WorkflowType { name: TYPE.to_owned() }),
            task_queue: Some(normal_queue(&self.queue)),
            request_id: id.clone(),
            workflow_id: id.clone(),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(start_workflow_execution)).await;
        self.workload.answered(&id, "start", answer, &[]);
    }

    fn query(&self) -> String {
        format!("TaskQueue = '{}'", self.queue)
    }

    async fn unlisted_workflows(&self) -> Option<String> {
        let request = CountWorkflowExecutionsRequest { namespace: self.namespace(), query: self.query() };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(count_workflow_executions)).await;
        let count = self.workload.answered(&self.queue, "count", answer, &[])?.count;
        (count < WORKFLOWS).then(|| format!("{count} of {WORKFLOWS} workflows are counted"))
    }

    /// Runs a batch operation on all the workflows and waits for it to finish.
    async fn run(&self, what: &str, operation: Operation) {
        let id = self.job_id(what);
        let request = StartBatchOperationRequest {
            namespace: self.namespace(),
            job_id: id.clone(),
            reason: "chaos".to_owned(),
            visibility_query: self.query(),
            max_operations_per_second: RATE,
            operation: Some(operation),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(start_batch_operation)).await;
        // An attempt with an unknown outcome may have started the batch.
        let allowed: &[Code] = if answer.ambiguous { &[Code::AlreadyExists] } else { &[] };
        self.workload.answered(&id, "start a batch", answer, allowed);
        let give_up = Instant::now() + DOES_WITHIN;
        loop {
            let request = DescribeBatchOperationRequest { namespace: self.namespace(), job_id: id.clone() };
            let answer = self.workload.retry(self.retry_options(), &request, rpc!(describe_batch_operation)).await;
            let Some(described) = self.workload.answered(&id, "describe a batch", answer, &[]) else { return };
            let done = (described.complete_operation_count, described.failure_operation_count);
            match described.state() {
                BatchOperationState::Completed if done == (WORKFLOWS, 0) => return,
                BatchOperationState::Running if Instant::now() < give_up => sleep(POLL_INTERVAL).await,
                state => {
                    let found =
                        format!("it is {state:?}, with (completed, failed) = {done:?} of {WORKFLOWS} workflows");
                    return self.workload.broken(Invariant::EverythingEnds, &id, found);
                }
            }
        }
    }

    /// Checks that a workflow was terminated. A node that has lost its shard without noticing may return stale state
    /// for a while.
    async fn has_ended(&self, number: i64) {
        let id = self.workflow_id(number);
        let give_up = Instant::now() + DOES_WITHIN;
        loop {
            let request =
                DescribeWorkflowExecutionRequest { namespace: self.namespace(), execution: Some(execution(&id, "")) };
            let answer = self.workload.retry(self.retry_options(), &request, rpc!(describe_workflow_execution)).await;
            let Some(described) = self.workload.answered(&id, "describe", answer, &[]) else { return };
            match described.workflow_execution_info.unwrap_or_default().status() {
                WorkflowExecutionStatus::Terminated => return,
                _ if Instant::now() < give_up && !self.workload.0.load.calm => sleep(POLL_INTERVAL).await,
                status => {
                    let found = format!("a batch terminated it, but it is {status:?}");
                    return self.workload.broken(Invariant::NothingAcknowledgedIsLost, &id, found);
                }
            }
        }
    }

    async fn unlisted_batch(&self, id: &str) -> Option<String> {
        let request = ListBatchOperationsRequest { namespace: self.namespace(), ..Default::default() };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(list_batch_operations)).await;
        let listed = self.workload.answered(id, "list batches", answer, &[])?;
        let there = listed.operation_info.iter().any(|info| info.job_id == id);
        (!there && listed.next_page_token.is_empty()).then(|| "it is not listed".to_owned())
    }

    /// Checks that a finished batch cannot be stopped.
    async fn stop(&self, what: &str) {
        let id = self.job_id(what);
        let request = StopBatchOperationRequest {
            namespace: self.namespace(),
            job_id: id.clone(),
            reason: "chaos".to_owned(),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(stop_batch_operation)).await;
        if self.workload.answered(&id, "stop a batch", answer, &[Code::NotFound]).is_some() {
            self.workload.broken(Invariant::EverythingEnds, &id, "stopping it succeeded after it had finished");
        }
    }
}
