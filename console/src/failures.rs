//! Aggregates the failures of many executions by activity or workflow type. Pure.

use std::collections::BTreeMap;

use perdure_proto::api::{
    common::WorkflowExecution,
    failure::{Failure, failure::FailureInfo},
    history::{HistoryEvent, history_event::Attributes},
    workflow::WorkflowExecutionInfo,
    workflowservice::DescribeWorkflowExecutionResponse,
};

use crate::{events, values::failure_text};

/// The source of a failure.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FailureSource {
    /// An activity type.
    Activity(String),
    /// The code of a workflow type.
    Code(String),
}

/// The failures from one source.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Failures {
    /// Executions that are retrying.
    pub(crate) trying: usize,
    /// Executions that failed because of it.
    pub(crate) failed: usize,
    /// Failed attempts of the retrying executions.
    pub(crate) attempts: i64,
    /// The first failure message seen, as a sample.
    pub(crate) text: String,
    /// The execution that the sample came from.
    pub(crate) example: WorkflowExecution,
}

/// Failures by source.
#[derive(Clone, Debug, Default)]
pub(crate) struct FailureCounts(BTreeMap<FailureSource, Failures>);

impl FailureCounts {
    /// Counts the activities and workflow task that an open execution is retrying.
    pub(crate) fn open(&mut self, described: &DescribeWorkflowExecutionResponse) {
        let Some(info) = &described.workflow_execution_info else { return };
        for activity in &described.pending_activities {
            if let Some(failure) = &activity.last_failure {
                let failure_source =
                    FailureSource::Activity(events::activity(activity.activity_type.as_ref()).to_owned());
                let failures = self.of(failure_source, info, || failure_text(failure));
                failures.trying += 1;
                failures.attempts += i64::from(activity.attempt.saturating_sub(1));
            }
        }
        if let Some(task) = described.pending_workflow_task.as_ref().filter(|task| task.attempt > 1) {
            let failure_source = FailureSource::Code(events::workflow(info.r#type.as_ref()).to_owned());
            let failures = self.of(failure_source, info, || "workflow task failing".to_owned());
            failures.trying += 1;
            failures.attempts += i64::from(task.attempt.saturating_sub(1));
        }
    }

    /// Counts a failed execution, using the last event of its history.
    pub(crate) fn failed(&mut self, info: &WorkflowExecutionInfo, last: &HistoryEvent) {
        let Some(Attributes::WorkflowExecutionFailedEventAttributes(end)) = &last.attributes else { return };
        let Some(failure) = &end.failure else { return };
        let (failure_source, failure) = match (&failure.failure_info, &failure.cause) {
            (Some(FailureInfo::ActivityFailureInfo(activity)), cause) => {
                let name = events::activity(activity.activity_type.as_ref()).to_owned();
                (FailureSource::Activity(name), cause.as_deref().unwrap_or(failure))
            }
            _ => (FailureSource::Code(events::workflow(info.r#type.as_ref()).to_owned()), failure),
        };
        let text = |failure: &Failure| failure_text(failure);
        self.of(failure_source, info, || text(failure)).failed += 1;
    }

    fn of(
        &mut self,
        failure_source: FailureSource,
        info: &WorkflowExecutionInfo,
        text: impl FnOnce() -> String,
    ) -> &mut Failures {
        self.0.entry(failure_source).or_insert_with(|| Failures {
            text: text(),
            example: info.execution.clone().unwrap_or_default(),
            ..Failures::default()
        })
    }

    /// All sources, with those that affect the most executions first.
    pub(crate) fn sorted(self) -> Vec<(FailureSource, Failures)> {
        let mut all: Vec<_> = self.0.into_iter().collect();
        all.sort_by_key(|(_, failures)| std::cmp::Reverse((failures.trying + failures.failed, failures.attempts)));
        all
    }
}

#[cfg(test)]
mod tests {
    use perdure_proto::api::{
        common::{ActivityType, WorkflowType},
        failure::ActivityFailureInfo,
        history::WorkflowExecutionFailedEventAttributes,
        workflow::{PendingActivityInfo, PendingWorkflowTaskInfo},
    };

    use super::*;

    fn info(id: &str) -> WorkflowExecutionInfo {
        WorkflowExecutionInfo {
            execution: Some(WorkflowExecution { workflow_id: id.to_owned(), ..Default::default() }),
            r#type: Some(WorkflowType { name: "Order".to_owned() }),
            ..Default::default()
        }
    }

    fn failure(message: &str) -> Failure {
        Failure { message: message.to_owned(), ..Default::default() }
    }

    fn trying(activity: &str, attempt: i32) -> PendingActivityInfo {
        let activity_type = Some(ActivityType { name: activity.to_owned() });
        PendingActivityInfo { activity_type, attempt, last_failure: Some(failure("declined")), ..Default::default() }
    }

    #[test]
    fn the_most_frequent_source_comes_first() {
        let mut tally = FailureCounts::default();
        for (id, pending_activities, task) in [
            ("a", vec![trying("ship", 9), PendingActivityInfo { attempt: 1, ..Default::default() }], None),
            ("b", vec![trying("charge", 2)], Some(PendingWorkflowTaskInfo { attempt: 3, ..Default::default() })),
        ] {
            tally.open(&DescribeWorkflowExecutionResponse {
                workflow_execution_info: Some(info(id)),
                pending_activities,
                pending_workflow_task: task,
                ..Default::default()
            });
        }
        let activity = ActivityFailureInfo {
            activity_type: Some(ActivityType { name: "charge".to_owned() }),
            ..Default::default()
        };
        let failed = Failure {
            failure_info: Some(FailureInfo::ActivityFailureInfo(activity)),
            cause: Some(Box::new(failure("no money"))),
            ..failure("activity failed")
        };
        let end = WorkflowExecutionFailedEventAttributes { failure: Some(failed), ..Default::default() };
        let last = HistoryEvent {
            attributes: Some(Attributes::WorkflowExecutionFailedEventAttributes(end)),
            ..Default::default()
        };
        tally.failed(&info("c"), &last);
        tally.failed(&info("d"), &HistoryEvent::default());

        let told: Vec<_> = tally
            .sorted()
            .into_iter()
            .map(|(failure_source, it)| {
                (failure_source, it.trying, it.failed, it.attempts, it.text, it.example.workflow_id)
            })
            .collect();
        let expected = [
            (FailureSource::Activity("charge".into()), 1, 1, 1, "declined".into(), "b".into()),
            (FailureSource::Activity("ship".into()), 1, 0, 8, "declined".into(), "a".into()),
            (FailureSource::Code("Order".into()), 1, 0, 2, "workflow task failing".into(), "b".into()),
        ];
        assert_eq!(told, expected);
    }
}
