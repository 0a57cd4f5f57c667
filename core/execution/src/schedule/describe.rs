//! `DescribeSchedule` and `ListScheduleMatchingTimes`.

use perdure_kernel::{ErrorKind, ServiceError, ServiceResult, Timestamp};
use perdure_proto::{
    api::{
        common::WorkflowExecution,
        schedule::{Schedule, ScheduleInfo},
        workflowservice::{
            DescribeScheduleResponse, ListScheduleMatchingTimesRequest, ListScheduleMatchingTimesResponse,
        },
    },
    records::ScheduledActionPhase,
};

use super::{
    RECENT_MAX, Reply, ScheduleVerdict,
    change::token,
    state::{ScheduleState, at},
};
use crate::archetype::Verdict;

/// The number of future action times in a description.
const FUTURE_MAX: usize = 10;

/// Describes the schedule.
pub(super) fn describe(run: &ScheduleState, now: Timestamp) -> ScheduleVerdict {
    let schedule = Schedule { state: Some(run.switches().clone()), ..(*run.definition).clone() };
    Verdict::Reply(Reply::Described(Box::new(DescribeScheduleResponse {
        schedule: Some(schedule),
        info: Some(info(run, now)),
        memo: (!run.memo.fields.is_empty()).then(|| (*run.memo).clone()),
        search_attributes: (!run.search_attributes.indexed_fields.is_empty()).then(|| (*run.search_attributes).clone()),
        conflict_token: token(run.record.changes),
    })))
}

#[expect(deprecated, reason = "the one field for what is wrong, and the Web UI shows it")]
fn info(run: &ScheduleState, now: Timestamp) -> ScheduleInfo {
    let record = &run.record;
    // `done_until` does not advance while the schedule is paused.
    let since = if run.acts() { at(record.done_until) } else { now };
    let running = run.actions.values().filter(|action| action.phase() == ScheduledActionPhase::Running);
    ScheduleInfo {
        action_count: record.actions,
        missed_catchup_window: record.missed,
        overlap_skipped: record.skipped,
        buffer_dropped: record.dropped,
        buffer_size: i64::try_from(run.waiting().count()).unwrap_or(i64::MAX),
        running_workflows: running
            .map(|action| WorkflowExecution { workflow_id: action.workflow_id.clone(), run_id: action.run_id.clone() })
            .collect(),
        recent_actions: run.recent.actions.iter().rev().take(RECENT_MAX).rev().cloned().collect(),
        future_action_times: run.future_times(since, FUTURE_MAX).into_iter().map(Timestamp::to_proto).collect(),
        create_time: at(record.created_at).to_proto_opt(),
        update_time: at(record.updated_at).to_proto_opt(),
        invalid_schedule_error: run.problem_text(),
        ..Default::default()
    }
}

impl ScheduleState {
    /// The next action times, even if the schedule is paused, limited to the remaining actions.
    pub(super) fn future_times(&self, since: Timestamp, max: usize) -> Vec<Timestamp> {
        let switches = self.switches();
        let left = usize::try_from(switches.remaining_actions).unwrap_or(0);
        let max = if switches.limited_actions { max.min(left) } else { max };
        let mut times = Vec::with_capacity(max);
        let mut last = since;
        while times.len() < max
            && let Some(due) = self.next_time(last)
        {
            last = due.at;
            times.push(last);
        }
        times
    }

    /// Problems to report to the schedule's owner; empty if there are none.
    fn problem_text(&self) -> String {
        let record = &self.record;
        let spec = match self.spec.as_ref() {
            Err(problem) => format!("its spec cannot be loaded: {problem}"),
            Ok(spec) => match spec.next_after(at(record.done_until)) {
                Err(problem) => problem.to_string(),
                Ok(_) => String::new(),
            },
        };
        let refused = match record.refused {
            0 => String::new(),
            1 => record.last_refusal.clone(),
            count => format!("{count} starts were rejected; most recently, {}", record.last_refusal),
        };
        let parts: Vec<String> = [spec, refused].into_iter().filter(|part| !part.is_empty()).collect();
        parts.join("; ")
    }
}

/// The matching times in a range that includes its end.
pub(super) fn matching_times(
    run: &ScheduleState,
    request: &ListScheduleMatchingTimesRequest,
) -> ServiceResult<ScheduleVerdict> {
    let edge = |time: Option<&perdure_proto::Timestamp>| time.map(Timestamp::from_proto).unwrap_or_default();
    let spec = run.spec.as_ref().as_ref().map_err(|problem| ServiceError::failed_precondition(problem.clone()))?;
    let times = spec
        .between(edge(request.start_time.as_ref()), edge(request.end_time.as_ref()))
        .map_err(|problem| ServiceError::new(ErrorKind::InvalidArgument, problem.to_string()))?;
    let start_time = times.into_iter().map(Timestamp::to_proto).collect();
    Ok(Verdict::Reply(Reply::Times(ListScheduleMatchingTimesResponse { start_time })))
}
