//! Reports the progress and result of an activity attempt: by task token, or by id as in asynchronous completion.

use bytes::Bytes;
use perdure_proto::api::{
    failure::Failure,
    workflowservice::{
        PollActivityTaskQueueResponse, RecordActivityTaskHeartbeatByIdRequest, RecordActivityTaskHeartbeatRequest,
        RespondActivityTaskCanceledByIdRequest, RespondActivityTaskCanceledRequest,
        RespondActivityTaskCompletedByIdRequest, RespondActivityTaskCompletedRequest,
        RespondActivityTaskFailedByIdRequest, RespondActivityTaskFailedRequest,
    },
};

use super::{
    Workload,
    calls::{SHORT_CALL, rpc},
    messages::payloads,
    worker::ANSWER_WITHIN,
};

/// Reports on one activity.
pub(super) struct ActivityReporter {
    workload: Workload,
    /// Selects the node that is called first.
    first: usize,
    identity: String,
    pub(super) run_id: String,
    names: ActivityRef,
}

/// How an activity is identified.
enum ActivityRef {
    Token(Bytes),
    /// The workflow id is empty for a standalone activity.
    Ids {
        workflow_id: String,
        activity_id: String,
    },
}

impl ActivityReporter {
    /// Creates a reporter for the worker `identity`, which received this task.
    pub(super) fn new(
        workload: &Workload,
        first: usize,
        identity: &str,
        given: &PollActivityTaskQueueResponse,
        by_ids: bool,
    ) -> Self {
        let execution = given.workflow_execution.clone().unwrap_or_default();
        let alone = execution.run_id.is_empty();
        let names = if by_ids {
            ActivityRef::Ids { workflow_id: execution.workflow_id, activity_id: given.activity_id.clone() }
        } else {
            ActivityRef::Token(given.task_token.clone())
        };
        Self {
            workload: workload.clone(),
            first,
            identity: identity.to_owned(),
            run_id: if alone { given.activity_run_id.clone() } else { execution.run_id },
            names,
        }
    }

    fn namespace(&self) -> String {
        self.workload.0.namespace.clone()
    }

    fn identity(&self) -> String {
        self.identity.clone()
    }

    fn run_id(&self) -> String {
        self.run_id.clone()
    }

    /// Records a heartbeat. Returns whether cancellation was requested, or `None` if the heartbeat failed.
    pub(super) async fn beats(&self) -> Option<bool> {
        let within = (self.first, ANSWER_WITHIN, SHORT_CALL);
        let (namespace, identity) = (self.namespace(), self.identity());
        match &self.names {
            ActivityRef::Token(token) => {
                let task_token = token.clone();
                let request =
                    RecordActivityTaskHeartbeatRequest { namespace, identity, task_token, ..Default::default() };
                let answer = self.workload.retry(within, &request, rpc!(record_activity_task_heartbeat)).await;
                answer.result.ok().map(|response| response.cancel_requested)
            }
            ActivityRef::Ids { workflow_id, activity_id } => {
                let request = RecordActivityTaskHeartbeatByIdRequest {
                    namespace,
                    identity,
                    workflow_id: workflow_id.clone(),
                    run_id: self.run_id(),
                    activity_id: activity_id.clone(),
                    ..Default::default()
                };
                let answer = self.workload.retry(within, &request, rpc!(record_activity_task_heartbeat_by_id)).await;
                answer.result.ok().map(|response| response.cancel_requested)
            }
        }
    }

    /// Completes the activity. Returns true if that was acknowledged.
    pub(super) async fn completes(&self, result: &str) -> bool {
        let within = (self.first, ANSWER_WITHIN, SHORT_CALL);
        let (namespace, identity, result) = (self.namespace(), self.identity(), Some(payloads(result)));
        match &self.names {
            ActivityRef::Token(token) => {
                let task_token = token.clone();
                let request = RespondActivityTaskCompletedRequest {
                    namespace,
                    identity,
                    task_token,
                    result,
                    ..Default::default()
                };
                self.workload.retry(within, &request, rpc!(respond_activity_task_completed)).await.result.is_ok()
            }
            ActivityRef::Ids { workflow_id, activity_id } => {
                let request = RespondActivityTaskCompletedByIdRequest {
                    namespace,
                    identity,
                    workflow_id: workflow_id.clone(),
                    run_id: self.run_id(),
                    activity_id: activity_id.clone(),
                    result,
                    ..Default::default()
                };
                self.workload.retry(within, &request, rpc!(respond_activity_task_completed_by_id)).await.result.is_ok()
            }
        }
    }

    /// Fails the attempt. If the call does not get through, the attempt times out.
    pub(super) async fn fails(&self, failure: Failure) {
        let within = (self.first, ANSWER_WITHIN, SHORT_CALL);
        let (namespace, identity, failure) = (self.namespace(), self.identity(), Some(failure));
        match &self.names {
            ActivityRef::Token(token) => {
                let task_token = token.clone();
                let request =
                    RespondActivityTaskFailedRequest { namespace, identity, task_token, failure, ..Default::default() };
                drop(self.workload.retry(within, &request, rpc!(respond_activity_task_failed)).await);
            }
            ActivityRef::Ids { workflow_id, activity_id } => {
                let request = RespondActivityTaskFailedByIdRequest {
                    namespace,
                    identity,
                    workflow_id: workflow_id.clone(),
                    run_id: self.run_id(),
                    activity_id: activity_id.clone(),
                    failure,
                    ..Default::default()
                };
                drop(self.workload.retry(within, &request, rpc!(respond_activity_task_failed_by_id)).await);
            }
        }
    }

    /// Confirms the cancellation. If the call does not get through, the attempt times out.
    pub(super) async fn stops(&self) {
        let within = (self.first, ANSWER_WITHIN, SHORT_CALL);
        let (namespace, identity) = (self.namespace(), self.identity());
        match &self.names {
            ActivityRef::Token(token) => {
                let task_token = token.clone();
                let request =
                    RespondActivityTaskCanceledRequest { namespace, identity, task_token, ..Default::default() };
                drop(self.workload.retry(within, &request, rpc!(respond_activity_task_canceled)).await);
            }
            ActivityRef::Ids { workflow_id, activity_id } => {
                let request = RespondActivityTaskCanceledByIdRequest {
                    namespace,
                    identity,
                    workflow_id: workflow_id.clone(),
                    run_id: self.run_id(),
                    activity_id: activity_id.clone(),
                    ..Default::default()
                };
                drop(self.workload.retry(within, &request, rpc!(respond_activity_task_canceled_by_id)).await);
            }
        }
    }
}
