//! Compatibility with old clients that cannot follow a run chain from every close event.

use perdure_proto::api::{
    enums::{EventType, HistoryEventFilterType, TimeoutType},
    failure::{Failure, TimeoutFailureInfo, failure::FailureInfo},
    history::{HistoryEvent, WorkflowExecutionContinuedAsNewEventAttributes, history_event::Attributes},
    workflowservice as ws,
};

/// Clients from before September 2021 follow a retried or cron workflow to its next run only after a `ContinuedAsNew`
/// event. When such a client waits for the result, the close event is rewritten as that event.
pub(super) fn as_continued_as_new(
    filter: HistoryEventFilterType,
    follows_runs: bool,
    mut response: ws::GetWorkflowExecutionHistoryResponse,
) -> ws::GetWorkflowExecutionHistoryResponse {
    if filter == HistoryEventFilterType::CloseEvent
        && !follows_runs
        && let Some(last) = response.history.as_mut().and_then(|history| history.events.last_mut())
        && let Some(continued) = continued_as_new(last)
    {
        *last = HistoryEvent {
            event_id: last.event_id,
            event_time: last.event_time,
            event_type: EventType::WorkflowExecutionContinuedAsNew.into(),
            version: last.version,
            task_id: last.task_id,
            attributes: Some(Attributes::WorkflowExecutionContinuedAsNewEventAttributes(Box::new(continued))),
            ..HistoryEvent::default()
        };
    }
    response
}

/// Converts the close event of a run that has a successor to `ContinuedAsNew`.
fn continued_as_new(close: &HistoryEvent) -> Option<WorkflowExecutionContinuedAsNewEventAttributes> {
    let converted = match close.attributes.as_ref()? {
        Attributes::WorkflowExecutionCompletedEventAttributes(close) => {
            WorkflowExecutionContinuedAsNewEventAttributes {
                new_execution_run_id: close.new_execution_run_id.clone(),
                last_completion_result: close.result.clone(),
                ..Default::default()
            }
        }
        Attributes::WorkflowExecutionFailedEventAttributes(close) => WorkflowExecutionContinuedAsNewEventAttributes {
            new_execution_run_id: close.new_execution_run_id.clone(),
            failure: close.failure.clone(),
            ..Default::default()
        },
        Attributes::WorkflowExecutionTimedOutEventAttributes(close) => WorkflowExecutionContinuedAsNewEventAttributes {
            new_execution_run_id: close.new_execution_run_id.clone(),
            failure: Some(Failure {
                message: "workflow timeout".to_owned(),
                source: "Server".to_owned(),
                failure_info: Some(FailureInfo::TimeoutFailureInfo(TimeoutFailureInfo {
                    timeout_type: TimeoutType::StartToClose.into(),
                    ..Default::default()
                })),
                ..Default::default()
            }),
            ..Default::default()
        },
        // No other close event has a successor that these clients would miss.
        _ => return None,
    };
    (!converted.new_execution_run_id.is_empty()).then_some(converted)
}
