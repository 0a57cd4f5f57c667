//! Batch reset of one workflow: finds the reset point, then resets.

use bytes::Bytes;
use perdure_execution::batch::{ResetPoint, UnresolvedReset};
use perdure_kernel::{ServiceError, ServiceResult, Timestamp};
use perdure_proto::{
    api::{
        common::WorkflowExecution,
        enums::{EventType, HistoryEventFilterType},
        history::{History, HistoryEvent},
        workflow::WorkflowExecutionInfo,
        workflowservice as ws,
    },
    records::BatchTarget,
    tokens::HistoryPage,
};
use perdure_rpc::history::WithToken;
use prost::Message;

use super::RunningStep;

/// Maximum history pages searched for a workflow task.
const PAGES_MAX: usize = 1000;

/// An end of a history.
#[derive(Clone, Copy)]
enum HistoryEnd {
    First,
    Last,
}

impl RunningStep {
    pub(super) async fn reset(&self, target: &BatchTarget, reset: UnresolvedReset) -> ServiceResult<()> {
        let UnresolvedReset { mut request, point } = reset;
        let current = self.describe(&BatchTarget { run_id: String::new(), ..target.clone() }).await?;
        let current_run_id = current.execution.as_ref().map(|execution| execution.run_id.clone()).unwrap_or_default();
        if !target.run_id.is_empty() && target.run_id != current_run_id {
            // The listing includes every run of an id. Resetting an older run would terminate the run that a newer
            // run's reset has just started.
            let began = current.start_time.as_ref().map(Timestamp::from_proto).unwrap_or_default();
            if began.as_nanos() >= self.batch.record.started_at {
                return Ok(());
            }
        }
        let run_id = if target.run_id.is_empty() { current_run_id } else { target.run_id.clone() };
        let base = BatchTarget { run_id, ..target.clone() };
        let (run_id, event_id) = match point {
            ResetPoint::Event(id) => (base.run_id.clone(), id),
            ResetPoint::First => (base.run_id.clone(), self.task(&base, HistoryEnd::First).await?),
            ResetPoint::Last => (base.run_id.clone(), self.task(&base, HistoryEnd::Last).await?),
            ResetPoint::Build { id, current_run_only } => self.task_of_build(&base, &id, current_run_only).await?,
        };
        let base = BatchTarget { run_id, ..base };
        request.workflow_execution = execution(&base);
        request.workflow_task_finish_event_id = event_id;
        self.tell::<_, ws::ResetWorkflowExecutionResponse>(&base, Box::new(request)).await.map(drop)
    }

    pub(super) async fn describe(&self, target: &BatchTarget) -> ServiceResult<WorkflowExecutionInfo> {
        let request = ws::DescribeWorkflowExecutionRequest {
            namespace: self.caller.namespace.name.clone(),
            execution: execution(target),
        };
        let described = self.tell::<_, ws::DescribeWorkflowExecutionResponse>(target, request).await?;
        Ok(described.workflow_execution_info.unwrap_or_default())
    }

    /// Finds the first or last workflow task completion. If there is none, returns the id after a task's scheduled
    /// event.
    async fn task(&self, run: &BatchTarget, end: HistoryEnd) -> ServiceResult<i64> {
        let (mut token, mut seen) = (None, None);
        for _ in 0..PAGES_MAX {
            let (history, next_page) = self.page_of_history(run, end, token).await?;
            let events = history.unwrap_or_default().events;
            if let Some(id) = first_of(&events, EventType::WorkflowTaskCompleted) {
                return Ok(id);
            }
            seen = seen.or_else(|| first_of(&events, EventType::WorkflowTaskScheduled));
            token = next(next_page);
            if token.is_none() {
                break;
            }
        }
        seen.map(|id| id + 1).ok_or_else(no_task)
    }

    /// Reads a page from one end of a history. Also returns the next page token.
    async fn page_of_history(
        &self,
        run: &BatchTarget,
        end: HistoryEnd,
        token: Option<HistoryPage>,
    ) -> ServiceResult<(Option<History>, Bytes)> {
        let (namespace, execution) = (self.caller.namespace.name.clone(), execution(run));
        let maximum_page_size = self.page_size();
        match end {
            HistoryEnd::First => {
                let request = ws::GetWorkflowExecutionHistoryRequest {
                    namespace,
                    execution,
                    maximum_page_size,
                    history_event_filter_type: HistoryEventFilterType::AllEvent.into(),
                    ..Default::default()
                };
                let page: ws::GetWorkflowExecutionHistoryResponse =
                    self.tell(run, WithToken { token, request }).await?;
                Ok((page.history, page.next_page_token))
            }
            HistoryEnd::Last => {
                let request = ws::GetWorkflowExecutionHistoryReverseRequest {
                    namespace,
                    execution,
                    maximum_page_size,
                    ..Default::default()
                };
                let page: ws::GetWorkflowExecutionHistoryReverseResponse =
                    self.tell(run, WithToken { token, request }).await?;
                Ok((page.history, page.next_page_token))
            }
        }
    }

    /// Finds the run and completion event of the first workflow task that a build completed.
    async fn task_of_build(
        &self,
        run: &BatchTarget,
        build_id: &str,
        current_run_only: bool,
    ) -> ServiceResult<(String, i64)> {
        let info = self.describe(run).await?;
        let points = info.auto_reset_points.unwrap_or_default().points;
        let point = points.into_iter().find(|point| {
            point.resettable && point.build_id == build_id && (!current_run_only || point.run_id == run.run_id)
        });
        let point = point.ok_or_else(|| {
            ServiceError::failed_precondition(format!(
                "no workflow task of build {build_id:?} is available as a reset point"
            ))
        })?;
        Ok((point.run_id, point.first_workflow_task_completed_id))
    }

    fn page_size(&self) -> i32 {
        i32::try_from(self.caller.namespace.limits.history_page_size_max).unwrap_or(i32::MAX)
    }
}

pub(super) fn execution(target: &BatchTarget) -> Option<WorkflowExecution> {
    Some(WorkflowExecution { workflow_id: target.business_id.clone(), run_id: target.run_id.clone() })
}

fn first_of(events: &[HistoryEvent], event_type: EventType) -> Option<i64> {
    events.iter().find(|event| event.event_type() == event_type).map(|event| event.event_id)
}

fn next(token: Bytes) -> Option<HistoryPage> {
    if token.is_empty() { None } else { HistoryPage::decode(token).ok() }
}

fn no_task() -> ServiceError {
    ServiceError::failed_precondition("the workflow has no workflow task to reset to")
}
