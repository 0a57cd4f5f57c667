//! The client of one standalone activity.

use std::time::Duration;

use perdure_proto::api::{
    activity::activity_execution_outcome::Value,
    common::ActivityType,
    workflowservice::{PollActivityExecutionRequest, StartActivityExecutionRequest},
};
use tokio::time::sleep;

use super::{
    RETRY_LIMIT, Workload,
    calls::{SHORT_CALL, WAIT, rpc},
    commands::{ATTEMPT_TIMEOUT, TYPE, retries},
    journal::Standalone,
    messages,
    script::ActivityScript,
};

/// How long an activity runs before it is cancelled or terminated.
const LEFT_ALONE: Duration = Duration::from_millis(700);

/// What happens to an activity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ActivityPlan {
    /// It completes undisturbed.
    Completes,
    /// It is started on a queue that no worker polls, and an operator moves it.
    GoesAstray,
    /// It is cancelled.
    IsCancelled,
    /// It is terminated.
    IsTerminated,
    /// It is deleted once it has completed.
    IsDeleted,
}

impl ActivityPlan {
    const ALL: [Self; 5] = [Self::Completes, Self::GoesAstray, Self::IsCancelled, Self::IsTerminated, Self::IsDeleted];

    /// True if it must complete with a result, whatever the faults.
    fn has_result(self) -> bool {
        match self {
            Self::Completes | Self::GoesAstray | Self::IsDeleted => true,
            Self::IsCancelled | Self::IsTerminated => false,
        }
    }
}

/// An activity that a client has started.
pub(super) struct ActivityClient {
    pub(super) workload: Workload,
    /// Selects the node that is called first.
    pub(super) first: usize,
    pub(super) activity_id: String,
    pub(super) run_id: String,
}

/// Starts an activity and waits for its outcome.
pub(super) async fn session(workload: Workload, number: u32) {
    let planned_end = match ActivityPlan::ALL[number as usize % ActivityPlan::ALL.len()] {
        ActivityPlan::GoesAstray if !workload.0.load.operators => ActivityPlan::Completes,
        planned_end => planned_end,
    };
    let Some(client) = start(workload, number, planned_end).await else { return };
    match planned_end {
        ActivityPlan::Completes | ActivityPlan::IsDeleted => {}
        ActivityPlan::GoesAstray => client.move_to_polled_queue().await,
        ActivityPlan::IsCancelled => {
            sleep(LEFT_ALONE).await;
            client.cancel().await;
        }
        ActivityPlan::IsTerminated => {
            sleep(LEFT_ALONE).await;
            client.terminate().await;
        }
    }
    client.wait(planned_end).await;
    if planned_end == ActivityPlan::IsDeleted {
        client.delete().await;
    }
}

/// Starts an activity that no operator interferes with.
pub(super) async fn start_plain(workload: Workload, number: u32) -> Option<ActivityClient> {
    start(workload, number, ActivityPlan::Completes).await
}

async fn start(workload: Workload, number: u32, planned_end: ActivityPlan) -> Option<ActivityClient> {
    let activity_id = format!("{}-activity-{number}", workload.0.queue);
    workload.0.journal.borrow_mut().activities.entry(activity_id.clone()).or_default();
    let queue = match planned_end {
        ActivityPlan::GoesAstray => format!("{}-nobody", workload.0.queue),
        ActivityPlan::Completes | ActivityPlan::IsCancelled | ActivityPlan::IsTerminated | ActivityPlan::IsDeleted => {
            workload.0.queue.clone()
        }
    };
    // Heartbeats keep it running long enough to be stopped.
    let task = ActivityScript { beats: if planned_end.has_result() { 0 } else { 8 }, ..ActivityScript::default() };
    let request = StartActivityExecutionRequest {
        namespace: workload.0.namespace.clone(),
        identity: TYPE.to_owned(),
        request_id: activity_id.clone(),
        activity_id: activity_id.clone(),
        activity_type: Some(ActivityType { name: TYPE.to_owned() }),
        task_queue: Some(messages::normal_queue(&queue)),
        start_to_close_timeout: Some(messages::duration(ATTEMPT_TIMEOUT)),
        retry_policy: Some(retries(0)),
        input: Some(messages::payloads(&serde_json::to_string(&task).unwrap_or_default())),
        ..Default::default()
    };
    let first = number as usize;
    let answer = workload.retry((first, RETRY_LIMIT, SHORT_CALL), &request, rpc!(start_activity_execution)).await;
    let run_id = workload.answered(&activity_id, "start", answer, &[])?.run_id;
    let client = ActivityClient { workload, first, activity_id, run_id };
    client.change(|activity| activity.run_id = Some(client.run_id.clone()));
    Some(client)
}

impl ActivityClient {
    pub(super) fn change(&self, change: impl FnOnce(&mut Standalone)) {
        change(self.workload.0.journal.borrow_mut().activities.entry(self.activity_id.clone()).or_default());
    }

    async fn wait(&self, planned_end: ActivityPlan) {
        let request = PollActivityExecutionRequest {
            namespace: self.workload.0.namespace.clone(),
            activity_id: self.activity_id.clone(),
            run_id: self.run_id.clone(),
        };
        loop {
            let answer = self.workload.retry((self.first, RETRY_LIMIT, WAIT), &request, rpc!(poll_activity_execution));
            let Some(response) = self.workload.answered(&self.activity_id, "wait", answer.await, &[]) else { return };
            // Without an outcome, the long poll timed out and the activity is still open.
            let Some(value) = response.outcome.and_then(|outcome| outcome.value) else { continue };
            let outcome = outcome(value);
            if let Err(failure) = &outcome
                && planned_end.has_result()
            {
                self.workload.refused(&self.activity_id, "wait", &tonic::Status::internal(failure.clone()));
            }
            return self.change(|activity| activity.outcome = Some(outcome));
        }
    }
}

/// The result, or the failure message.
pub(super) fn outcome(value: Value) -> Result<String, String> {
    match value {
        Value::Result(result) => Ok(messages::text(Some(&result))),
        Value::Failure(failure) => Err(failure.message),
    }
}
