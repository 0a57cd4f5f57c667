//! What operators do to a workflow that is under way and to its activities: hold them, let them go on, give them other
//! options, have them begin anew.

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
    PATIENCE, Workload,
    calls::{SHORT_CALL, WAIT, rpc},
    messages::{duration, execution},
};

/// How often an operator looks whether a workflow has an activity under way.
const LOOKS: usize = 12;

/// Pause between two looks.
const LOOK_PAUSE: Duration = Duration::from_millis(150);

/// Of so many workflows one is tended in each way.
const ONE_IN: u64 = 10;

/// A longer time for tries of an activity than they begin with.
const LONGER: Duration = Duration::from_secs(4);

/// What a workflow skips at least.
const FORWARD: Duration = Duration::from_secs(20);

/// Pause before a node is asked again that may not know yet what others have done.
const OUT_OF_DATE: Duration = Duration::from_secs(5);

/// How often somebody who waits for that asks again: it takes no longer than without a skip.
const POLLS: usize = 5;

/// Refusals of what came too late: the activity has ended, the run goes on as another one, somebody was faster.
const TOO_LATE: [Code; 2] = [Code::NotFound, Code::FailedPrecondition];

/// What is done to a workflow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Care {
    /// It is held for so long.
    Pause(Duration),
    /// It gets this priority.
    Prioritise(i32),
    /// Its time goes on by so much as soon as it has nothing to do.
    FastForward(Duration),
    /// One of its activities is held for so long, is given more time and begins anew.
    Activity(Duration),
    /// The same by the calls that standalone activities have too.
    ActivityExecution(Duration),
}

impl Care {
    /// What a workflow needs; mostly nothing.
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

/// A workflow that is tended.
pub(super) struct Tended {
    pub(super) workload: Workload,
    /// Decides which node is asked first.
    pub(super) first: usize,
    pub(super) workflow_id: String,
}

impl Tended {
    pub(super) async fn care(&self, care: Care) {
        match care {
            Care::Pause(hold) => self.pause(hold).await,
            Care::Prioritise(priority) => self.prioritise(priority).await,
            Care::FastForward(by) => self.fast_forward(by).await,
            Care::Activity(hold) => {
                if let Some((run_id, activity_id)) = self.pending().await {
                    self.tend_activity(hold, &run_id, &activity_id).await;
                }
            }
            Care::ActivityExecution(hold) => {
                if let Some((run_id, activity_id)) = self.pending().await {
                    self.tend_execution(hold, &run_id, &activity_id).await;
                }
            }
        }
    }

    fn namespace(&self) -> String {
        self.workload.0.namespace.clone()
    }

    fn patiently(&self) -> (usize, Duration, Duration) {
        (self.first, PATIENCE, SHORT_CALL)
    }

    fn expected<R>(&self, what: &str, answer: super::calls::Answer<R>, fair: &[Code]) -> Option<R> {
        self.workload.answered(&self.workflow_id, what, answer, fair)
    }

    async fn pause(&self, hold: Duration) {
        let request = PauseWorkflowExecutionRequest {
            namespace: self.namespace(),
            workflow_id: self.workflow_id.clone(),
            reason: "chaos".to_owned(),
            request_id: format!("{}/pause", self.workflow_id),
            ..Default::default()
        };
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(pause_workflow_execution)).await;
        self.expected("pause", answer, &[]);
        sleep(hold).await;
        self.let_go().await;
    }

    /// Ends a pause. What a worker had may have made another run of it meanwhile, which is not paused.
    async fn let_go(&self) {
        let request = UnpauseWorkflowExecutionRequest {
            namespace: self.namespace(),
            workflow_id: self.workflow_id.clone(),
            ..Default::default()
        };
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(unpause_workflow_execution)).await;
        self.expected("unpause", answer, &TOO_LATE);
    }

    /// Ends pauses that took effect after their end was asked for: a request without an answer may arrive late.
    pub(super) async fn release(&self) {
        self.let_go().await;
        let request = UnpauseActivityRequest {
            namespace: self.namespace(),
            execution: Some(execution(&self.workflow_id, "")),
            activity: Some(Unpaused::UnpauseAll(true)),
            ..Default::default()
        };
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(unpause_activity)).await;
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
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(update_workflow_execution_options)).await;
        let Some(response) = self.expected("change its options", answer, &[]) else { return };
        let told = response.workflow_execution_options.and_then(|options| options.priority);
        if told != priority {
            let found = format!("its priority was set to {priority:?}, and is told as {told:?}");
            self.workload.broken(Invariant::NothingAcknowledgedIsLost, &self.workflow_id, found);
        }
    }

    /// Has the workflow skip time, and waits until it has. Should it be reset or end meanwhile, it need not.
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
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(update_workflow_execution_options)).await;
        if self.expected("have it skip time", answer, &[]).is_none() {
            return;
        }
        let request = PollWorkflowExecutionTimeSkippingRequest {
            namespace: self.namespace(),
            workflow_execution: Some(execution(&self.workflow_id, "")),
            fast_forward_id: id,
        };
        for poll in 1..=POLLS {
            let patiently = (self.first, PATIENCE, WAIT);
            let answer = self.workload.repeat(patiently, &request, rpc!(poll_workflow_execution_time_skipping)).await;
            let Some(response) = self.expected("wait for its time", answer, &[]) else { return };
            if response.failed_reason.contains("does not match") {
                // A node that does not know yet that others have its shard may tell what it was before.
                if poll < POLLS && !self.workload.0.load.calm {
                    sleep(OUT_OF_DATE).await;
                    continue;
                }
                let found = "it was told to skip time, and knows nothing of it".to_owned();
                self.workload.broken(Invariant::NothingAcknowledgedIsLost, &self.workflow_id, found);
            }
            if response.fast_forward_polling_result() != FastForwardPollingResult::PollTimeout {
                return;
            }
        }
    }

    /// An activity under way, with the run that it belongs to.
    async fn pending(&self) -> Option<(String, String)> {
        let request = DescribeWorkflowExecutionRequest {
            namespace: self.namespace(),
            execution: Some(execution(&self.workflow_id, "")),
        };
        for _ in 0..LOOKS {
            let answer = self.workload.repeat(self.patiently(), &request, rpc!(describe_workflow_execution)).await;
            let described = self.expected("describe", answer, &[])?;
            let run_id = described.workflow_execution_info.and_then(|info| info.execution).unwrap_or_default().run_id;
            if let Some(pending) = described.pending_activities.into_iter().next() {
                return Some((run_id, pending.activity_id));
            }
            sleep(LOOK_PAUSE).await;
        }
        None
    }

    async fn tend_activity(&self, hold: Duration, run_id: &str, activity_id: &str) {
        let named = || (self.namespace(), Some(execution(&self.workflow_id, run_id)), activity_id.to_owned());
        let (namespace, execution, id) = named();
        let request = PauseActivityRequest {
            namespace,
            execution,
            activity: Some(Paused::Id(id)),
            request_id: format!("{}/pause/{activity_id}", self.workflow_id),
            ..Default::default()
        };
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(pause_activity)).await;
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
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(update_activity_options)).await;
        let options = self.expected("change an activity", answer, &TOO_LATE).map(|response| response.activity_options);
        self.has_more_time(activity_id, options);

        self.workload.0.ledger.borrow_mut().restarts_attempts(run_id, activity_id);
        let (namespace, execution, id) = named();
        let request =
            ResetActivityRequest { namespace, execution, activity: Some(Reset::Id(id)), ..Default::default() };
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(reset_activity)).await;
        self.expected("reset an activity", answer, &TOO_LATE);

        let (namespace, execution, id) = named();
        let request =
            UnpauseActivityRequest { namespace, execution, activity: Some(Unpaused::Id(id)), ..Default::default() };
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(unpause_activity)).await;
        self.expected("unpause an activity", answer, &TOO_LATE);
    }

    async fn tend_execution(&self, hold: Duration, run_id: &str, activity_id: &str) {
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
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(pause_activity_execution)).await;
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
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(update_activity_execution_options)).await;
        let options = self.expected("change an activity", answer, &TOO_LATE).map(|response| response.activity_options);
        self.has_more_time(&request.activity_id, options);

        let (namespace, workflow_id, run_id, activity_id) = named();
        self.workload.0.ledger.borrow_mut().restarts_attempts(&run_id, &activity_id);
        let request =
            ResetActivityExecutionRequest { namespace, workflow_id, run_id, activity_id, ..Default::default() };
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(reset_activity_execution)).await;
        self.expected("reset an activity", answer, &TOO_LATE);

        let (namespace, workflow_id, run_id, activity_id) = named();
        let request =
            UnpauseActivityExecutionRequest { namespace, workflow_id, run_id, activity_id, ..Default::default() };
        let answer = self.workload.repeat(self.patiently(), &request, rpc!(unpause_activity_execution)).await;
        self.expected("unpause an activity", answer, &TOO_LATE);
    }

    /// `told` is absent when the change came too late.
    fn has_more_time(&self, activity_id: &str, told: Option<Option<ActivityOptions>>) {
        let Some(told) = told else { return };
        if told.as_ref().and_then(|options| options.start_to_close_timeout) != more_time().start_to_close_timeout {
            let found = format!("activity {activity_id} was given {LONGER:?}, and is told to have {told:?}");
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
