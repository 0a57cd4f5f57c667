//! Operator actions on a standalone activity: pause, update, reset, cancel, terminate and delete.

use perdure_kernel::invariants::Invariant;
use perdure_proto::{
    FieldMask,
    api::{
        activity::ActivityOptions,
        workflowservice::{
            DeleteActivityExecutionRequest, PauseActivityExecutionRequest, RequestCancelActivityExecutionRequest,
            ResetActivityExecutionRequest, TerminateActivityExecutionRequest, UnpauseActivityExecutionRequest,
            UpdateActivityExecutionOptionsRequest,
        },
    },
};
use tonic::Code;

use super::{
    RETRY_LIMIT,
    calls::{CallOutcome, SHORT_CALL, rpc},
    messages::normal_queue,
    standalone::ActivityClient,
};

/// The reason in every request that takes one.
const REASON: &str = "chaos";

impl ActivityClient {
    fn retry_options(&self) -> (usize, std::time::Duration, std::time::Duration) {
        (self.first, RETRY_LIMIT, SHORT_CALL)
    }

    fn names(&self) -> (String, String, String) {
        (self.workload.0.namespace.clone(), self.activity_id.clone(), self.run_id.clone())
    }

    fn request_id(&self, what: &str) -> String {
        format!("{}/{what}", self.activity_id)
    }

    /// Allows no error: no attempt has started yet, so only these calls can have changed the activity.
    fn expected<R>(&self, what: &str, answer: CallOutcome<R>) -> Option<R> {
        self.workload.answered(&self.activity_id, what, answer, &[])
    }

    /// Moves the activity from a task queue that no worker polls to the workload's queue, and resets it.
    pub(super) async fn move_to_polled_queue(&self) {
        let (namespace, activity_id, run_id) = self.names();
        let request = PauseActivityExecutionRequest {
            namespace,
            activity_id,
            run_id,
            reason: REASON.to_owned(),
            request_id: self.request_id("pause"),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(pause_activity_execution)).await;
        self.expected("pause", answer);

        let (namespace, activity_id, run_id) = self.names();
        let queue = &self.workload.0.queue;
        let request = UpdateActivityExecutionOptionsRequest {
            namespace,
            activity_id,
            run_id,
            activity_options: Some(ActivityOptions { task_queue: Some(normal_queue(queue)), ..Default::default() }),
            update_mask: Some(FieldMask { paths: vec!["task_queue.name".to_owned()] }),
            request_id: self.request_id("options"),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(update_activity_execution_options)).await;
        let options = self.expected("change options", answer).and_then(|response| response.activity_options);
        let reported = options.and_then(|options| options.task_queue).map(|queue| queue.name);
        if reported.as_ref().is_some_and(|reported| reported != queue) {
            let found = format!("it was moved to {queue}, but the response has {reported:?}");
            self.workload.broken(Invariant::NothingAcknowledgedIsLost, &self.activity_id, found);
        }

        let (namespace, activity_id, run_id) = self.names();
        let request = ResetActivityExecutionRequest {
            namespace,
            activity_id,
            run_id,
            keep_paused: true,
            request_id: self.request_id("reset"),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(reset_activity_execution)).await;
        self.expected("reset", answer);

        let (namespace, activity_id, run_id) = self.names();
        let request = UnpauseActivityExecutionRequest {
            namespace,
            activity_id,
            run_id,
            request_id: self.request_id("unpause"),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(unpause_activity_execution)).await;
        self.expected("unpause", answer);
    }

    /// Requests cancellation. The activity may have completed already.
    pub(super) async fn cancel(&self) {
        let (namespace, activity_id, run_id) = self.names();
        let request = RequestCancelActivityExecutionRequest {
            namespace,
            activity_id,
            run_id,
            request_id: self.request_id("cancel"),
            reason: REASON.to_owned(),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(request_cancel_activity_execution)).await;
        self.workload.answered(&self.activity_id, "cancel", answer, &[Code::FailedPrecondition]);
    }

    /// Terminates the activity. It may have completed already.
    pub(super) async fn terminate(&self) {
        let (namespace, activity_id, run_id) = self.names();
        let request = TerminateActivityExecutionRequest {
            namespace,
            activity_id,
            run_id,
            request_id: self.request_id("terminate"),
            reason: REASON.to_owned(),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(terminate_activity_execution)).await;
        self.workload.answered(&self.activity_id, "terminate", answer, &[Code::FailedPrecondition]);
    }

    /// Deletes the activity once its outcome is known.
    pub(super) async fn delete(&self) {
        let (namespace, activity_id, run_id) = self.names();
        let request = DeleteActivityExecutionRequest { namespace, activity_id, run_id };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(delete_activity_execution)).await;
        // An attempt with an unknown outcome may have taken effect.
        let done_before: &[Code] = if answer.ambiguous { &[Code::NotFound] } else { &[] };
        let again = answer.ambiguous;
        if self.workload.answered(&self.activity_id, "delete", answer, done_before).is_some() || again {
            self.change(|activity| activity.deleted = true);
        }
    }
}
