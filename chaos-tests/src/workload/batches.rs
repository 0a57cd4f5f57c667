//! A client's time with batch operations: they signal and end workflows that nobody works on.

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
    PATIENCE, Workload,
    calls::{SHORT_CALL, rpc},
    messages::{execution, normal_queue},
    orders::TYPE,
};

/// Workflows that batches deal with.
const WORKFLOWS: i64 = 20;

/// How many of them a second: it takes a while.
const RATE: f32 = 5.0;

/// How long a batch may take: longer than any fault.
const DOES_WITHIN: Duration = Duration::from_secs(240);

/// Pause between two looks at it.
const LOOKS_EVERY: Duration = Duration::from_millis(500);

/// Decides which node is asked first.
const FIRST: usize = 1;

struct Operator {
    workload: Workload,
    queue: String,
}

/// Begins workflows and has all of them signalled, then ended.
pub(super) async fn session(workload: Workload) {
    let queue = format!("{}-batch", workload.0.queue);
    let operator = Operator { workload, queue };
    for number in 0..WORKFLOWS {
        operator.begin_workflow(number).await;
    }
    // A batch is about what lists show.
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

impl Operator {
    fn patiently(&self) -> (usize, Duration, Duration) {
        (FIRST, PATIENCE, SHORT_CALL)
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
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(start_workflow_execution)).await;
        self.workload.answered(&id, "start", answer, &[]);
    }

    fn query(&self) -> String {
        format!("TaskQueue = '{}'", self.queue)
    }

    async fn unlisted_workflows(&self) -> Option<String> {
        let request = CountWorkflowExecutionsRequest { namespace: self.namespace(), query: self.query() };
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(count_workflow_executions)).await;
        let count = self.workload.answered(&self.queue, "count", answer, &[])?.count;
        (count < WORKFLOWS).then(|| format!("{count} of {WORKFLOWS} workflows are counted"))
    }

    /// Does something to all of them, and waits for the end.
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
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(start_batch_operation)).await;
        // An attempt without an answer may have begun it.
        let fair: &[Code] = if answer.ambiguous { &[Code::AlreadyExists] } else { &[] };
        self.workload.answered(&id, "start a batch", answer, fair);
        let give_up = Instant::now() + DOES_WITHIN;
        loop {
            let request = DescribeBatchOperationRequest { namespace: self.namespace(), job_id: id.clone() };
            let answer = self.workload.repeat(self.patiently(), &request, rpc!(describe_batch_operation)).await;
            let Some(described) = self.workload.answered(&id, "describe a batch", answer, &[]) else { return };
            let done = (described.complete_operation_count, described.failure_operation_count);
            match described.state() {
                BatchOperationState::Completed if done == (WORKFLOWS, 0) => return,
                BatchOperationState::Running if Instant::now() < give_up => sleep(LOOKS_EVERY).await,
                state => {
                    let found = format!("of {WORKFLOWS} workflows {done:?} are done and failed, and it is {state:?}");
                    return self.workload.broken(Invariant::EverythingEnds, &id, found);
                }
            }
        }
    }

    /// A node that does not know yet that others have its shard may tell for a while what it was.
    async fn has_ended(&self, number: i64) {
        let id = self.workflow_id(number);
        let give_up = Instant::now() + DOES_WITHIN;
        loop {
            let request =
                DescribeWorkflowExecutionRequest { namespace: self.namespace(), execution: Some(execution(&id, "")) };
            let answer = self.workload.repeat(self.patiently(), &request, rpc!(describe_workflow_execution)).await;
            let Some(described) = self.workload.answered(&id, "describe", answer, &[]) else { return };
            match described.workflow_execution_info.unwrap_or_default().status() {
                WorkflowExecutionStatus::Terminated => return,
                _ if Instant::now() < give_up && !self.workload.0.load.calm => sleep(LOOKS_EVERY).await,
                status => {
                    let found = format!("a batch has terminated it, and it is {status:?}");
                    return self.workload.broken(Invariant::NothingAcknowledgedIsLost, &id, found);
                }
            }
        }
    }

    async fn unlisted_batch(&self, id: &str) -> Option<String> {
        let request = ListBatchOperationsRequest { namespace: self.namespace(), ..Default::default() };
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(list_batch_operations)).await;
        let listed = self.workload.answered(id, "list batches", answer, &[])?;
        let there = listed.operation_info.iter().any(|info| info.job_id == id);
        (!there && listed.next_page_token.is_empty()).then(|| "it is not listed".to_owned())
    }

    /// What is over cannot be stopped.
    async fn stop(&self, what: &str) {
        let id = self.job_id(what);
        let request = StopBatchOperationRequest {
            namespace: self.namespace(),
            job_id: id.clone(),
            reason: "chaos".to_owned(),
            ..Default::default()
        };
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(stop_batch_operation)).await;
        if self.workload.answered(&id, "stop a batch", answer, &[Code::NotFound]).is_some() {
            self.workload.broken(Invariant::EverythingEnds, &id, "it had ended, and was stopped");
        }
    }
}
