//! Tests the life cycle of a schedule: it starts workflows, is updated and is deleted.

use std::time::Duration;

use perdure_kernel::invariants::Invariant;
use perdure_proto::api::{
    common::WorkflowType,
    enums::ScheduleOverlapPolicy,
    schedule::{
        IntervalSpec, Schedule, ScheduleAction, SchedulePatch, SchedulePolicies, ScheduleSpec,
        TriggerImmediatelyRequest, schedule_action::Action,
    },
    workflow::NewWorkflowExecutionInfo,
    workflowservice::{
        CountSchedulesRequest, CreateScheduleRequest, DeleteScheduleRequest, DescribeScheduleRequest,
        DescribeScheduleResponse, ListScheduleMatchingTimesRequest, ListSchedulesRequest, PatchScheduleRequest,
        UpdateScheduleRequest,
    },
};
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::{
    RETRY_LIMIT, Workload,
    calls::{SHORT_CALL, rpc},
    commands::{TASK_TIMEOUT, TYPE, input},
    messages,
    script::Script,
};

/// The schedule's interval, before and after the update.
const EVERY: Duration = Duration::from_secs(4);
const THEN_EVERY: Duration = Duration::from_secs(3600);

/// The nominal time of the trigger. Workflow ids contain the time in seconds, so after a clock was set back the current
/// time could collide with a running workflow.
const TRIGGERED_FOR: perdure_proto::Timestamp = perdure_proto::Timestamp { seconds: 1, nanos: 0 };

/// How long a schedule may take to act: longer than any fault.
const DOES_WITHIN: Duration = Duration::from_secs(120);

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The node that is called first.
const FIRST: usize = 2;

struct Planner {
    workload: Workload,
    schedule_id: String,
}

/// Takes a schedule through its life cycle.
pub(super) async fn session(workload: Workload) {
    let schedule_id = workload.schedule_id();
    let planner = Planner { workload, schedule_id };
    planner.create().await;
    planner.has_times().await;
    planner.started(2).await;
    planner.is_listed().await;
    planner.resumes().await;
    planner.pause("pause again").await;
    planner.change().await;
    let Some(before) = planner.changed().await else { return };
    let trigger = TriggerImmediatelyRequest { scheduled_time: Some(TRIGGERED_FOR), ..Default::default() };
    planner.patch("trigger", SchedulePatch { trigger_immediately: Some(trigger), ..Default::default() }).await;
    planner.started(before.info.map_or(0, |info| info.action_count) + 1).await;
    planner.delete().await;
    planner.is_gone().await;
}

impl Planner {
    fn retry_options(&self) -> (usize, Duration, Duration) {
        (FIRST, RETRY_LIMIT, SHORT_CALL)
    }

    fn namespace(&self) -> String {
        self.workload.0.namespace.clone()
    }

    fn broken(&self, invariant: Invariant, found: String) {
        self.workload.broken(invariant, &self.schedule_id, found);
    }

    fn schedule(&self, every: Duration) -> Schedule {
        let workflow = NewWorkflowExecutionInfo {
            workflow_id: format!("{}-run", self.schedule_id),
            workflow_type: Some(WorkflowType { name: TYPE.to_owned() }),
            task_queue: Some(messages::normal_queue(&self.workload.0.queue)),
            input: Some(input(&Script::default())),
            workflow_task_timeout: Some(messages::duration(TASK_TIMEOUT)),
            ..Default::default()
        };
        let interval = IntervalSpec { interval: Some(messages::duration(every)), phase: None };
        let policies =
            SchedulePolicies { overlap_policy: ScheduleOverlapPolicy::AllowAll.into(), ..Default::default() };
        Schedule {
            spec: Some(ScheduleSpec { interval: vec![interval], ..Default::default() }),
            action: Some(ScheduleAction { action: Some(Action::StartWorkflow(workflow)) }),
            policies: Some(policies),
            state: None,
        }
    }

    async fn create(&self) {
        let request = CreateScheduleRequest {
            namespace: self.namespace(),
            schedule_id: self.schedule_id.clone(),
            schedule: Some(self.schedule(EVERY)),
            request_id: format!("{}/create", self.schedule_id),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(create_schedule)).await;
        self.workload.answered(&self.schedule_id, "create", answer, &[]);
    }

    /// `None` if the schedule does not exist.
    async fn described(&self) -> Option<DescribeScheduleResponse> {
        let request = DescribeScheduleRequest { namespace: self.namespace(), schedule_id: self.schedule_id.clone() };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(describe_schedule)).await;
        self.workload.answered(&self.schedule_id, "describe", answer, &[Code::NotFound])
    }

    /// Waits until the schedule has started `wanted` workflows.
    async fn started(&self, wanted: i64) {
        let give_up = Instant::now() + DOES_WITHIN;
        loop {
            let Some(described) = self.described().await else {
                return self.broken(Invariant::NothingAcknowledgedIsLost, "it does not exist".to_owned());
            };
            let started = described.info.as_ref().map_or(0, |info| info.action_count);
            if started >= wanted {
                return;
            }
            if Instant::now() > give_up {
                return self.broken(Invariant::EverythingEnds, format!("it started {started} workflows, not {wanted}"));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn has_times(&self) {
        let (begin, end) =
            (perdure_proto::Timestamp { seconds: 0, nanos: 0 }, perdure_proto::Timestamp { seconds: 60, nanos: 0 });
        let request = ListScheduleMatchingTimesRequest {
            namespace: self.namespace(),
            schedule_id: self.schedule_id.clone(),
            start_time: Some(begin),
            end_time: Some(end),
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(list_schedule_matching_times)).await;
        let Some(times) = self.workload.answered(&self.schedule_id, "list times", answer, &[]) else { return };
        let gaps =
            times.start_time.windows(2).all(|two| two[1].seconds - two[0].seconds == EVERY.as_secs().cast_signed());
        if times.start_time.is_empty() || !gaps {
            self.broken(Invariant::ListsAgree, format!("its matching times in one minute are {:?}", times.start_time));
        }
    }

    async fn is_listed(&self) {
        self.workload.is_listed(&self.schedule_id, || self.unlisted()).await;
    }

    async fn unlisted(&self) -> Option<String> {
        let request = ListSchedulesRequest { namespace: self.namespace(), ..Default::default() };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(list_schedules)).await;
        let listed = self.workload.answered(&self.schedule_id, "list", answer, &[])?;
        let request = CountSchedulesRequest { namespace: self.namespace(), ..Default::default() };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(count_schedules)).await;
        let count = self.workload.answered(&self.schedule_id, "count", answer, &[])?.count;
        // A shared cluster may have other schedules too.
        let there = listed.schedules.iter().any(|entry| entry.schedule_id == self.schedule_id);
        let lacks = count == 0 || (!there && listed.next_page_token.is_empty());
        lacks.then(|| format!("it is listed: {there}; {count} are counted"))
    }

    async fn patch(&self, what: &str, patch: SchedulePatch) {
        let request = PatchScheduleRequest {
            namespace: self.namespace(),
            schedule_id: self.schedule_id.clone(),
            patch: Some(patch),
            request_id: format!("{}/{what}", self.schedule_id),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(patch_schedule)).await;
        self.workload.answered(&self.schedule_id, what, answer, &[]);
    }

    async fn pause(&self, what: &str) {
        self.patch(what, SchedulePatch { pause: "chaos".to_owned(), ..Default::default() }).await;
    }

    /// Pauses the schedule for longer than its interval, unpauses it, and waits for its next action.
    async fn resumes(&self) {
        self.pause("pause").await;
        sleep(EVERY + POLL_INTERVAL).await;
        let Some(paused) = self.described().await else { return };
        self.patch("unpause", SchedulePatch { unpause: "chaos".to_owned(), ..Default::default() }).await;
        self.started(paused.info.map_or(0, |info| info.action_count) + 1).await;
    }

    /// Updates the schedule to a long interval and leaves it paused.
    async fn change(&self) {
        let state = perdure_proto::api::schedule::ScheduleState { paused: true, ..Default::default() };
        let request = UpdateScheduleRequest {
            namespace: self.namespace(),
            schedule_id: self.schedule_id.clone(),
            schedule: Some(Schedule { state: Some(state), ..self.schedule(THEN_EVERY) }),
            request_id: format!("{}/update", self.schedule_id),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(update_schedule)).await;
        self.workload.answered(&self.schedule_id, "update", answer, &[]);
    }

    /// Until when reads may be stale: a partitioned node answers from its old state.
    fn stale_until(&self) -> Instant {
        Instant::now() + if self.workload.0.load.calm { Duration::ZERO } else { DOES_WITHIN }
    }

    /// Polls until the schedule is gone.
    async fn is_gone(&self) {
        let give_up = self.stale_until();
        while self.described().await.is_some() {
            if Instant::now() >= give_up {
                return self.broken(Invariant::DeletedIsGone, "it was deleted but still exists".to_owned());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Polls until the update is visible.
    async fn changed(&self) -> Option<DescribeScheduleResponse> {
        let give_up = self.stale_until();
        loop {
            let described = self.described().await?;
            let schedule = described.schedule.clone().unwrap_or_default();
            let every = schedule.spec.unwrap_or_default().interval.first().and_then(|interval| interval.interval);
            if every == Some(messages::duration(THEN_EVERY)) && schedule.state.unwrap_or_default().paused {
                return Some(described);
            }
            if Instant::now() >= give_up {
                let found =
                    format!("it was paused and changed to every {THEN_EVERY:?}, but is {:?}", described.schedule);
                self.broken(Invariant::NothingAcknowledgedIsLost, found);
                return Some(described);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn delete(&self) {
        let request = DeleteScheduleRequest {
            namespace: self.namespace(),
            schedule_id: self.schedule_id.clone(),
            ..Default::default()
        };
        let answer = self.workload.retry(self.retry_options(), &request, rpc!(delete_schedule)).await;
        let allowed: &[Code] = if answer.ambiguous { &[Code::NotFound] } else { &[] };
        self.workload.answered(&self.schedule_id, "delete", answer, allowed);
    }
}
