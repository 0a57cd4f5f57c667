//! Schedules, from creation to deletion.

use std::time::Duration;

use perdure_proto::{
    Timestamp,
    api::{
        common::{Memo, Payload, SearchAttributes, WorkflowType},
        enums::{ScheduleOverlapPolicy as Policy, WorkflowExecutionStatus as Status},
        history::history_event::Attributes,
        schedule::{
            BackfillRequest, IntervalSpec, Schedule, ScheduleAction, SchedulePatch, SchedulePolicies, ScheduleSpec,
            TriggerImmediatelyRequest, schedule_action::Action,
        },
        workflow::NewWorkflowExecutionInfo,
        workflowservice as ws,
    },
};
use tonic::Code;

use crate::kit::*;

/// A schedule whose workflows use a flow's task queue.
struct Plan {
    flow: Flow,
    id: String,
}

impl Plan {
    fn new(server: &Server) -> Self {
        Self { flow: Flow::new(server), id: unique("schedule") }
    }

    /// A schedule with an interval of `every` seconds.
    fn schedule(&self, every: u64) -> Schedule {
        let workflow = NewWorkflowExecutionInfo {
            workflow_id: self.flow.id.clone(),
            workflow_type: Some(WorkflowType { name: "scheduled".to_owned() }),
            task_queue: normal(&self.flow.queue),
            input: payloads("input"),
            ..Default::default()
        };
        let interval = IntervalSpec { interval: seconds(every), phase: None };
        Schedule {
            spec: Some(ScheduleSpec { interval: vec![interval], ..Default::default() }),
            action: Some(ScheduleAction { action: Some(Action::StartWorkflow(workflow)) }),
            ..Default::default()
        }
    }

    fn create_request(&self, schedule: Schedule) -> ws::CreateScheduleRequest {
        ws::CreateScheduleRequest {
            namespace: NAMESPACE.to_owned(),
            schedule_id: self.id.clone(),
            schedule: Some(schedule),
            request_id: unique("request"),
            ..Default::default()
        }
    }

    async fn create(&self, schedule: Schedule) {
        self.flow.rpc.clone().create_schedule(self.create_request(schedule)).await.unwrap();
    }

    async fn describe(&self) -> Result<ws::DescribeScheduleResponse, tonic::Status> {
        let request = ws::DescribeScheduleRequest { namespace: NAMESPACE.to_owned(), schedule_id: self.id.clone() };
        Ok(self.flow.rpc.clone().describe_schedule(request).await?.into_inner())
    }

    /// Describes the schedule until `what` is true.
    async fn until(&self, what: impl Fn(&ws::DescribeScheduleResponse) -> bool) -> ws::DescribeScheduleResponse {
        loop {
            let described = self.describe().await.unwrap();
            if what(&described) {
                return described;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    async fn patch(&self, patch: SchedulePatch) {
        let request = ws::PatchScheduleRequest {
            namespace: NAMESPACE.to_owned(),
            schedule_id: self.id.clone(),
            patch: Some(patch),
            ..Default::default()
        };
        self.flow.rpc.clone().patch_schedule(request).await.unwrap();
    }

    async fn trigger(&self) {
        let trigger = TriggerImmediatelyRequest { scheduled_time: at(1_767_225_600), ..Default::default() };
        self.patch(SchedulePatch { trigger_immediately: Some(trigger), ..Default::default() }).await;
    }

    /// Completes the next run as a worker.
    async fn finish(&self, result: &str) -> Task {
        let task = self.flow.task().await;
        self.flow.complete(&task, vec![complete(result)]).await.unwrap();
        task
    }

    async fn list(&self, query: &str) -> Vec<perdure_proto::api::schedule::ScheduleListEntry> {
        let request =
            ws::ListSchedulesRequest { namespace: NAMESPACE.to_owned(), query: query.to_owned(), ..Default::default() };
        self.flow.rpc.clone().list_schedules(request).await.unwrap().into_inner().schedules
    }
}

fn at(seconds: i64) -> Option<Timestamp> {
    Some(Timestamp { seconds, nanos: 0 })
}

#[tokio::test]
pub(crate) async fn a_schedule_starts_workflows_and_hears_of_their_end() {
    let server = Server::start().await;
    let plan = Plan::new(&server);
    plan.create(plan.schedule(1)).await;
    let first = plan.finish("one").await;
    let second = plan.flow.task().await;
    let Some(Attributes::WorkflowExecutionStartedEventAttributes(started)) =
        &second.history.as_ref().unwrap().events[0].attributes
    else {
        panic!("no start")
    };
    assert_eq!(started.last_completion_result, payloads("one"), "what the last run gave is handed on");
    let execution = first.workflow_execution.unwrap();
    let described = plan.until(|described| described.info.as_ref().unwrap().action_count >= 2).await;
    let info = described.info.unwrap();
    let action = &info.recent_actions[0];
    assert_eq!((&action.start_workflow_result, action.start_workflow_status()), (&Some(execution), Status::Completed));
    assert_eq!(info.running_workflows, [second.workflow_execution.clone().unwrap()]);
    assert_eq!(info.future_action_times.len(), 10);
    let workflow_id = &second.workflow_execution.as_ref().unwrap().workflow_id;
    let suffix = workflow_id.strip_prefix(&format!("{}-", plan.flow.id)).unwrap();
    assert!(suffix.len() == 20 && suffix.ends_with('Z'), "{suffix}");
    // While it runs, overlapping starts are skipped.
    plan.until(|described| described.info.as_ref().unwrap().overlap_skipped >= 1).await;
    server.stop().await;
}

#[tokio::test]
pub(crate) async fn a_schedule_is_paused_triggered_and_made_to_catch_up() {
    let server = Server::start().await;
    let plan = Plan::new(&server);
    plan.create(plan.schedule(3600)).await;
    plan.patch(SchedulePatch { pause: "wait".to_owned(), ..Default::default() }).await;
    let state = plan.describe().await.unwrap().schedule.unwrap().state.unwrap();
    assert!(state.paused && state.notes == "wait");
    plan.trigger().await;
    let task = plan.finish("x").await;
    let id = task.workflow_execution.unwrap().workflow_id;
    assert_eq!(id, format!("{}-2026-01-01T00:00:00Z", plan.flow.id));
    let backfill = BackfillRequest {
        start_time: at(1_767_225_600),
        end_time: at(1_767_225_600 + 7200),
        overlap_policy: Policy::BufferAll.into(),
    };
    plan.patch(SchedulePatch { backfill_request: vec![backfill], ..Default::default() }).await;
    for hour in 0..3 {
        let id = plan.finish("y").await.workflow_execution.unwrap().workflow_id;
        assert_eq!(id, format!("{}-2026-01-01T0{hour}:00:00Z", plan.flow.id));
    }
    let info = plan.until(|described| described.info.as_ref().unwrap().running_workflows.is_empty()).await.info;
    assert_eq!(info.unwrap().action_count, 4);
    server.stop().await;
}

#[tokio::test]
pub(crate) async fn a_stale_update_is_refused() {
    let server = Server::start().await;
    let plan = Plan::new(&server);
    plan.create(plan.schedule(3600)).await;
    let seen = plan.describe().await.unwrap();
    plan.patch(SchedulePatch { pause: "wait".to_owned(), ..Default::default() }).await;
    let mut update = ws::UpdateScheduleRequest {
        namespace: NAMESPACE.to_owned(),
        schedule_id: plan.id.clone(),
        schedule: Some(plan.schedule(7200)),
        conflict_token: seen.conflict_token,
        ..Default::default()
    };
    let refused = server.rpc().update_schedule(update.clone()).await.unwrap_err();
    assert_eq!((refused.code(), refused.message()), (Code::FailedPrecondition, "mismatched conflict token"));
    update.conflict_token = plan.describe().await.unwrap().conflict_token;
    server.rpc().update_schedule(update).await.unwrap();
    let spec = plan.describe().await.unwrap().schedule.unwrap().spec.unwrap();
    assert_eq!(spec.interval[0].interval, seconds(7200));
    server.stop().await;
}

#[tokio::test]
pub(crate) async fn matching_times_are_listed() {
    let server = Server::start().await;
    let plan = Plan::new(&server);
    plan.create(plan.schedule(3600)).await;
    let mut request = ws::ListScheduleMatchingTimesRequest {
        namespace: NAMESPACE.to_owned(),
        schedule_id: plan.id.clone(),
        start_time: at(3600),
        end_time: at(3 * 3600),
    };
    let times = server.rpc().list_schedule_matching_times(request.clone()).await.unwrap().into_inner().start_time;
    assert_eq!(times, [at(2 * 3600).unwrap(), at(3 * 3600).unwrap()]);
    request.end_time = None;
    let refused = server.rpc().list_schedule_matching_times(request).await.unwrap_err();
    assert_eq!((refused.code(), refused.message()), (Code::InvalidArgument, "missing or invalid query"));
    server.stop().await;
}

#[tokio::test]
pub(crate) async fn schedules_are_listed_counted_and_deleted() {
    let server = Server::start().await;
    let plan = Plan::new(&server);
    let value = |data: &'static str| Payload {
        metadata: [("encoding".to_owned(), "json/plain".into())].into(),
        data: data.into(),
        ..Default::default()
    };
    let mut create = plan.create_request(plan.schedule(3600));
    create.memo = Some(Memo { fields: [("why".to_owned(), value("1"))].into() });
    server.rpc().create_schedule(create).await.unwrap();
    let query = format!("ScheduleId = '{}' AND TemporalSchedulePaused = false", plan.id);
    let listed = plan.list(&query).await;
    let info = listed[0].info.as_ref().unwrap();
    assert_eq!((listed.len(), &listed[0].schedule_id, &listed[0].search_attributes), (1, &plan.id, &None));
    assert_eq!(listed[0].memo.as_ref().unwrap().fields.len(), 1, "its own");
    assert_eq!((info.future_action_times.len(), info.workflow_type.as_ref().unwrap().name.as_str()), (5, "scheduled"));
    plan.patch(SchedulePatch { pause: "wait".to_owned(), ..Default::default() }).await;
    assert!(plan.list(&query).await.is_empty());
    let paused = format!("ScheduleId = '{}' AND TemporalSchedulePaused = true", plan.id);
    let count = |query: &str| {
        let request = ws::CountSchedulesRequest { namespace: NAMESPACE.to_owned(), query: query.to_owned() };
        let mut rpc = server.rpc();
        async move { rpc.count_schedules(request).await.map(|answer| answer.into_inner().count) }
    };
    assert_eq!(count(&paused).await.unwrap(), 1);
    for (query, name) in [("StartTime IS NULL", "StartTime"), ("BuildIds = 'x'", "BuildIds")] {
        let refused = count(query).await.unwrap_err();
        assert_eq!(refused.message(), format!("invalid query filter for schedules: cannot filter on {name:?}"));
    }
    let delete = ws::DeleteScheduleRequest {
        namespace: NAMESPACE.to_owned(),
        schedule_id: plan.id.clone(),
        ..Default::default()
    };
    server.rpc().delete_schedule(delete.clone()).await.unwrap();
    assert_eq!(count(&paused).await.unwrap(), 0);
    assert_eq!(server.rpc().delete_schedule(delete).await.unwrap_err().code(), Code::NotFound);
    assert_eq!(plan.describe().await.unwrap_err().code(), Code::NotFound);
    server.stop().await;
}

#[tokio::test]
async fn a_run_that_was_deleted_holds_nothing_up() {
    let server = Server::start().await;
    let plan = Plan::new(&server);
    let mut schedule = plan.schedule(1);
    schedule.policies = Some(SchedulePolicies { overlap_policy: Policy::BufferAll.into(), ..Default::default() });
    plan.create(schedule).await;
    let first = plan.flow.task().await.workflow_execution;
    let delete =
        ws::DeleteWorkflowExecutionRequest { namespace: NAMESPACE.to_owned(), workflow_execution: first.clone() };
    server.rpc().delete_workflow_execution(delete).await.unwrap();
    let second = plan.flow.task().await.workflow_execution;
    assert_ne!(first, second);
    server.stop().await;
}

#[tokio::test]
async fn search_attributes_are_changed_and_removed() {
    let server = Server::start().await;
    let plan = Plan::new(&server);
    let mut create = plan.create_request(plan.schedule(3600));
    let me = Payload {
        metadata: [("encoding".to_owned(), "json/plain".into())].into(),
        data: "\"me\"".into(),
        ..Default::default()
    };
    create.search_attributes = Some(SearchAttributes { indexed_fields: [("BatcherUser".to_owned(), me)].into() });
    server.rpc().create_schedule(create).await.unwrap();
    assert!(plan.describe().await.unwrap().search_attributes.unwrap().indexed_fields.contains_key("BatcherUser"));
    let mut update = ws::UpdateScheduleRequest {
        namespace: NAMESPACE.to_owned(),
        schedule_id: plan.id.clone(),
        schedule: Some(plan.schedule(3600)),
        ..Default::default()
    };
    server.rpc().update_schedule(update.clone()).await.unwrap();
    assert!(plan.describe().await.unwrap().search_attributes.is_some(), "what is not given stays");
    update.search_attributes = Some(SearchAttributes::default());
    server.rpc().update_schedule(update).await.unwrap();
    assert_eq!(plan.describe().await.unwrap().search_attributes, None);
    server.stop().await;
}
