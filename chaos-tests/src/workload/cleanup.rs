//! Cleanup on an existing cluster, after a run that ends early.

use std::time::Duration;

use perdure_proto::api::{
    operatorservice::DeleteNamespaceRequest,
    workflowservice::{
        DeleteScheduleRequest, ListWorkflowExecutionsRequest, TerminateActivityExecutionRequest,
        TerminateWorkflowExecutionRequest,
    },
};
use tokio::{task::JoinHandle, time::sleep};
use tonic::{Code, Status, transport::Channel};

use super::{OperatorServiceClient, WorkflowServiceClient, Workload};

/// Pause before each list call: visibility may lag, and children may still be starting.
const LIST_PAUSE: Duration = Duration::from_secs(1);

const REASON: &str = "perdure chaos has ended early";

impl Workload {
    /// The name of the extra namespace that the workload creates and deletes.
    pub fn own_namespace(&self) -> String {
        format!("{}-own", self.0.queue)
    }

    pub(super) fn schedule_id(&self) -> String {
        format!("{}-schedule", self.0.queue)
    }

    /// Stops clients and workers, deletes the schedule and the namespace, and terminates running executions. It loops
    /// until none is left, so the caller must set a timeout.
    ///
    /// # Errors
    ///
    /// The cluster rejects a call.
    pub async fn clean_up(&self, channel: Channel) -> Result<(), Status> {
        self.0.workers.take().iter().for_each(JoinHandle::abort);
        let (counts, namespace) = (self.0.counts.halt(), || self.0.namespace.clone());
        let mut rpc = WorkflowServiceClient::with_interceptor(channel.clone(), counts.clone());
        let mut operator = OperatorServiceClient::with_interceptor(channel, counts);
        let schedule =
            DeleteScheduleRequest { namespace: namespace(), schedule_id: self.schedule_id(), ..Default::default() };
        if_there(rpc.delete_schedule(schedule).await)?;
        let activities: Vec<String> = self.0.journal.borrow().activities.keys().cloned().collect();
        for activity_id in activities {
            let (namespace, reason) = (namespace(), REASON.to_owned());
            let request = TerminateActivityExecutionRequest { namespace, activity_id, reason, ..Default::default() };
            if_there(rpc.terminate_activity_execution(request).await)?;
        }
        let queue = &self.0.queue;
        let query = format!("ExecutionStatus = 'Running' AND TaskQueue IN ('{queue}', '{queue}-batch')");
        let running = ListWorkflowExecutionsRequest { namespace: namespace(), query, ..Default::default() };
        loop {
            sleep(LIST_PAUSE).await;
            let listed = rpc.list_workflow_executions(running.clone()).await?.into_inner().executions;
            if listed.is_empty() {
                break;
            }
            for run in listed {
                let (namespace, workflow_execution, reason) = (namespace(), run.execution, REASON.to_owned());
                let request =
                    TerminateWorkflowExecutionRequest { namespace, workflow_execution, reason, ..Default::default() };
                if_there(rpc.terminate_workflow_execution(request).await)?;
            }
        }
        let own = DeleteNamespaceRequest { namespace: self.own_namespace(), ..Default::default() };
        if_there(operator.delete_namespace(own).await)
    }
}

/// Ignores the errors for something that has already ended.
fn if_there<T>(answer: Result<T, Status>) -> Result<(), Status> {
    match answer {
        Err(status) if !matches!(status.code(), Code::NotFound | Code::FailedPrecondition) => Err(status),
        Ok(_) | Err(_) => Ok(()),
    }
}
