//! Operator actions on a running workflow and its activities: pause, unpause, update options and reset.

use std::time::Duration;

use perdure_kernel::{Random, invariants::Invariant};
use perdure_proto::{
    FieldMask,
    api::{
        activity::ActivityOptions,
        common::{FastForwardConfig, Priority, TimeSkippingConfig},
        enums::FastForwardPollingResult,
        workflow::WorkflowExecutionOptions,
        workflowservice::{
            DescribeWorkflowExecutionRequest, PauseActivityExecutionRequest, PauseActivityRequest,
            PauseWorkflowExecutionRequest, PollWorkflowExecutionTimeSkippingRequest, ResetActivityExecutionRequest,
            ResetActivityRequest, UnpauseActivityExecutionRequest, UnpauseActivityRequest,
            UnpauseWorkflowExecutionRequest, UpdateActivityExecutionOptionsRequest, UpdateActivityOptionsRequest,
            UpdateWorkflowExecutionOptionsRequest, pause_activity_request::Activity as Paused,
            reset_activity_request::Activity as Reset, unpause_activity_request::Activity as Unpaused,
            update_activity_options_request::Activity as Updated,
        },
    },
};
use tokio::time::sleep;
use tonic::Code;

use super::{
    RETRY_LIMIT, Workload,
    calls::{SHORT_CALL, WAIT, rpc},
    messages::{duration, execution},
};

/// How many times an operator checks for a pending activity.
const LOOKS: usize = 12;

/// Interval between those checks.
const CHECK_PAUSE: Duration = Duration::from_millis(150);

/// Each kind of action is applied to one in this many workflows.
const ONE_IN: u64 = 10;

/// A start-to-close timeout that is longer than the initial one.
const LONGER: Duration = Duration::from_secs(4);

/// The least time that a workflow skips.
const FORWARD: Duration = Duration::from_secs(20);

/// Backoff before retrying a read that may have been stale.
const OUT_OF_DATE: Duration = Duration::from_secs(5);

/// The most polls for a time skip. The wait takes no longer than it would without the skip.
const POLLS: usize = 5;

/// The errors of an action that came too late: the activity has finished, the run has a successor, or another call won.
const TOO_LATE: [Code; 2] = [Code::NotFound, Code::FailedPrecondition];

/// An operator action on a workflow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OperatorAction {
    /// Pauses it for this long.
    Pause(Duration),
    /// Sets its priority.
    Prioritise(i32),
    /// Skips this much time as soon as it is idle.
    FastForward(Duration),
    /// Pauses one of its activities for this long, extends its timeout and resets it.
    Activity(Duration),
    /// The same, through the RPCs that also serve standalone activities.
    ActivityExecution(Duration),
}

impl OperatorAction {
    /// A random action, or none.
    pub(super) fn draw(random: &mut impl Random) -> Option<Self> {
        let hold = Duration::from_millis(random.below(1500));
        match random.below(ONE_IN) {
            0 => Some(Self::Pause(hold)),
            1 => Some(Self::Prioritise(1 + i32::from(random.below(2) == 0))),
            2 => Some(Self::Activity(hold)),
            3 => Some(Self::ActivityExecution(hold)),
            4 => Some(Self::FastForward(FORWARD + hold)),
            _ => None,
        }
    }

    /// See [`Load::operators`](super::Load).
    pub(super) fn has_to_be_allowed(self) -> bool {
        match self {
            Self::Pause(_) | Self::ActivityExecution(_) | Self::FastForward(_) => true,
            Self::Prioritise(_) | Self::Activity(_) => false,
        }
    }
}

/// A workflow that an operator acts on.
pub(super) struct OperatedWorkflow {
    pub(super) workload: Workload,
    /// Selects the node that is called first.
    pub(super) first: usize,
    pub(super) workflow_id: String,
}

impl OperatedWorkflow {
    pub(super) async fn apply(&self, action: OperatorAction) {
        match action {
            OperatorAction::Pause(hold) => self.pause(hold).await,
            OperatorAction::Prioritise(priority) => self.prioritise(priority).await,
            OperatorAction::FastForward(by) => self.fast_forward(by).await,
            OperatorAction::Activity(hold) => {
                if let Some((run_id, activity_id)) = self.pending().await {
                    self.operate_activity(hold, &run_id, &activity_id).await;
                }
            }
            OperatorAction::ActivityExecution(hold) => {
                if let Some((run_id, activity_id)) = self.pending().await {
                    self.operate_execution(hold, &run_id, &activity_id).await;
                }
            }
        }
    }

    fn namespace(&self) -> String {
        self.workload.0.namespace.clone()
    }

    fn retry_options(&self) -> (usize, Duration, Duration) {
        (self.first, RETRY_LIMIT, SHORT_CALL)
    }

    fn expected<R>(&self, what: &str, answer: super::calls::CallOutcome<R>, allowed: &[Code]) -> Option<R> {
        self.workload.answered(&self.workflow_id, what, answer, allowed)
    }

    async fn pause(&self, hold: Duration) {
        let request = PauseWorkflowExecutionRequest {
            namespace: self.namespace(),
            workflow_id: self.workflow_id.clone(),
            reason: "chaos".to_owned(),
            request_id: format!("{}/pause", self.workflow_id),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(pause_workflow_execution)).await;
        self.expected("pause", answer, &[]);
        sleep(hold).await;
        self.unpause().await;
    }

    /// Unpauses the workflow. A task in flight may have continued it as a new run, which is not paused.
    async fn unpause(&self) {
        let request = UnpauseWorkflowExecutionRequest {
            namespace: self.namespace(),
            workflow_id: self.workflow_id.clone(),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(unpause_workflow_execution)).await;
        self.expected("unpause", answer, &TOO_LATE);
    }

    /// Undoes pauses that took effect after their unpause: a request with an unknown outcome may arrive late.
    pub(super) async fn release(&self) {
        self.unpause().await;
        let request = UnpauseActivityRequest {
            namespace: self.namespace(),
            execution: Some(execution(&self.workflow_id, "")),
            activity: Some(Unpaused::UnpauseAll(true)),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(unpause_activity)).await;
        self.expected("unpause its activities", answer, &TOO_LATE);
    }

    async fn prioritise(&self, priority_key: i32) {
        let priority = Some(Priority { priority_key, ..Default::default() });
        let request = UpdateWorkflowExecutionOptionsRequest {
            namespace: self.namespace(),
            workflow_execution: Some(execution(&self.workflow_id, "")),
            workflow_execution_options: Some(WorkflowExecutionOptions {
                priority: priority.clone(),
                ..Default::default()
            }),
            update_mask: Some(FieldMask { paths: vec!["priority".to_owned()] }),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(update_workflow_execution_options)).await;
        let Some(response) = self.expected("change its options", answer, &[]) else { return };
        let reported = response.workflow_execution_options.and_then(|options| options.priority);
        if reported != priority {
            let found = format!("its priority was set to {priority:?}, but the response has {reported:?}");
            self.workload.broken(Invariant::NothingAcknowledgedIsLost, &self.workflow_id, found);
        }
    }

    /// Makes the workflow skip time, and waits until it has. The skip need not happen if the workflow is reset or
    /// closes first.
    async fn fast_forward(&self, by: Duration) {
        let id = format!("{}/forward", self.workflow_id);
        let fast_forward_config = Some(FastForwardConfig { id: id.clone(), duration: Some(duration(by)) });
        // Children would get ahead of their parent.
        let config =
            TimeSkippingConfig { enabled: true, fast_forward_config, disable_propagation: true, ..Default::default() };
        let request = UpdateWorkflowExecutionOptionsRequest {
            namespace: self.namespace(),
            workflow_execution: Some(execution(&self.workflow_id, "")),
            workflow_execution_options: Some(WorkflowExecutionOptions {
                time_skipping_config: Some(config),
                ..Default::default()
            }),
            update_mask: Some(FieldMask { paths: vec!["time_skipping_config".to_owned()] }),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(update_workflow_execution_options)).await;
        if self.expected("request a time skip", answer, &[]).is_none() {
            return;
        }
        let request = PollWorkflowExecutionTimeSkippingRequest {
            namespace: self.namespace(),
            workflow_execution: Some(execution(&self.workflow_id, "")),
            fast_forward_id: id,
        };
        for poll in 1..=POLLS {
            let retry_options = (self.first, RETRY_LIMIT, WAIT);
            let answer =
                self.workload.retry(retry_options, &request, rpc!(poll_workflow_execution_time_skipping)).await;
            let Some(response) = self.expected("poll the time skip", answer, &[]) else { return };
            if response.failed_reason.contains("does not match") {
                // A node that has lost the shard without noticing may return stale state.
                if poll < POLLS && !self.workload.0.load.calm {
                    sleep(OUT_OF_DATE).await;
                    continue;
                }
                let found = "its time skip was acknowledged but is unknown".to_owned();
                self.workload.broken(Invariant::NothingAcknowledgedIsLost, &self.workflow_id, found);
            }
            if response.fast_forward_polling_result() != FastForwardPollingResult::PollTimeout {
                return;
            }
        }
    }

    /// The run id and activity id of a pending activity.
    async fn pending(&self) -> Option<(String, String)> {
        let request = DescribeWorkflowExecutionRequest {
            namespace: self.namespace(),
            execution: Some(execution(&self.workflow_id, "")),
        };
        for _ in 0..LOOKS {
            let answer = self.workload.retry(self.retry_options(), &request, rpc!(describe_workflow_execution)).await;
            let described = self.expected("describe", answer, &[])?;
            let run_id = described.workflow_execution_info.and_then(|info| info.execution).unwrap_or_default().run_id;
            if let Some(pending) = described.pending_activities.into_iter().next() {
                return Some((run_id, pending.activity_id));
            }
            sleep(CHECK_PAUSE).await;
        }
        None
    }

    async fn operate_activity(&self, hold: Duration, run_id: &str, activity_id: &str) {
        let named = || (self.namespace(), Some(execution(&self.workflow_id, run_id)), activity_id.to_owned());
        let (namespace, execution, id) = named();
        let request = PauseActivityRequest {
            namespace,
            execution,
            activity: Some(Paused::Id(id)),
            request_id: format!("{}/pause/{activity_id}", self.workflow_id),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(pause_activity)).await;
        self.expected("pause an activity", answer, &TOO_LATE);
        sleep(hold).await;

        let (namespace, execution, id) = named();
        let request = UpdateActivityOptionsRequest {
            namespace,
            execution,
            activity: Some(Updated::Id(id)),
            activity_options: Some(more_time()),
            update_mask: Some(more_time_only()),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(update_activity_options)).await;
        let options = self.expected("change an activity", answer, &TOO_LATE).map(|response| response.activity_options);
        self.has_more_time(activity_id, options);

        self.workload.0.journal.borrow_mut().restarts_attempts(run_id, activity_id);
        let (namespace, execution, id) = named();
        let request =
            ResetActivityRequest { namespace, execution, activity: Some(Reset::Id(id)), ..Default::default() };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(reset_activity)).await;
        self.expected("reset an activity", answer, &TOO_LATE);

        let (namespace, execution, id) = named();
        let request =
            UnpauseActivityRequest { namespace, execution, activity: Some(Unpaused::Id(id)), ..Default::default() };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(unpause_activity)).await;
        self.expected("unpause an activity", answer, &TOO_LATE);
    }

    async fn operate_execution(&self, hold: Duration, run_id: &str, activity_id: &str) {
        let named = || (self.namespace(), self.workflow_id.clone(), run_id.to_owned(), activity_id.to_owned());
        let (namespace, workflow_id, run_id, activity_id) = named();
        let request = PauseActivityExecutionRequest {
            namespace,
            workflow_id,
            run_id,
            activity_id,
            request_id: format!("{}/pause", self.workflow_id),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(pause_activity_execution)).await;
        self.expected("pause an activity", answer, &TOO_LATE);
        sleep(hold).await;

        let (namespace, workflow_id, run_id, activity_id) = named();
        let request = UpdateActivityExecutionOptionsRequest {
            namespace,
            workflow_id,
            run_id,
            activity_id,
            activity_options: Some(more_time()),
            update_mask: Some(more_time_only()),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(update_activity_execution_options)).await;
        let options = self.expected("change an activity", answer, &TOO_LATE).map(|response| response.activity_options);
        self.has_more_time(&request.activity_id, options);

        let (namespace, workflow_id, run_id, activity_id) = named();
        self.workload.0.journal.borrow_mut().restarts_attempts(&run_id, &activity_id);
        let request =
            ResetActivityExecutionRequest { namespace, workflow_id, run_id, activity_id, ..Default::default() };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(reset_activity_execution)).await;
        self.expected("reset an activity", answer, &TOO_LATE);

        let (namespace, workflow_id, run_id, activity_id) = named();
        let request =
            UnpauseActivityExecutionRequest { namespace, workflow_id, run_id, activity_id, ..Default::default() };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(unpause_activity_execution)).await;
        self.expected("unpause an activity", answer, &TOO_LATE);
    }

    /// Checks the updated timeout. `reported` is `None` if the update came too late.
    fn has_more_time(&self, activity_id: &str, reported: Option<Option<ActivityOptions>>) {
        let Some(reported) = reported else { return };
        if reported.as_ref().and_then(|options| options.start_to_close_timeout) != more_time().start_to_close_timeout {
            let found = format!("activity {activity_id} was given {LONGER:?}, but the response has {reported:?}");
            self.workload.broken(Invariant::NothingAcknowledgedIsLost, &self.workflow_id, found);
        }
    }
}

fn more_time() -> ActivityOptions {
    ActivityOptions { start_to_close_timeout: Some(duration(LONGER)), ..Default::default() }
}

fn more_time_only() -> FieldMask {
    FieldMask { paths: vec!["start_to_close_timeout".to_owned()] }
}
