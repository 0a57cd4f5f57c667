//! Finds the timeouts that a wake-up caused, for metrics.

use std::collections::BTreeSet;

use perdure_execution::workflow::{Deadline, WorkflowState};
use perdure_kernel::Timestamp;
use perdure_proto::api::enums::TimeoutType;

/// A timeout that fired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Timeout {
    pub(crate) of: TimeoutKind,
    pub(crate) kind: TimeoutType,
    pub(crate) first_attempt: bool,
}

/// What timed out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TimeoutKind {
    /// An activity's final attempt. Attempts that are retried do not count.
    Activity,
    /// Any attempt of a workflow task. Only the first one leaves an event.
    WorkflowTask,
}

/// Returns the timeouts between `before` and `after`, the states around a wake-up at `now`.
pub(crate) fn between(before: &WorkflowState, after: &WorkflowState, now: Timestamp) -> Vec<Timeout> {
    let now = Timestamp::from_nanos(now.as_nanos().saturating_add(before.volatile.run.ahead));
    let mut seen = BTreeSet::new();
    let due = before.volatile.deadlines.iter().take_while(|(at, _)| *at <= now);
    let mut timeouts: Vec<Timeout> = due
        .filter_map(|(_, deadline)| {
            let Deadline::ActivityTimeout(id, kind) = deadline else { return None };
            let attempt = before.attempt(*id)?;
            // The earliest of an activity's deadlines is the one that ended it.
            (seen.insert(*id) && after.attempt(*id).is_none()).then(|| Timeout {
                of: TimeoutKind::Activity,
                kind: kind.timeout_type(),
                first_attempt: attempt.attempt == 1,
            })
        })
        .collect();
    if let Some(task) = before.task().filter(|task| after.is_open() && after.task() != Some(task)) {
        let (kind, at) = if task.started_time == 0 {
            (TimeoutType::ScheduleToStart, task.schedule_to_start_at)
        } else {
            (TimeoutType::StartToClose, task.started_time.saturating_add(task.timeout))
        };
        if at != 0 && at <= now.as_nanos() {
            timeouts.push(Timeout { of: TimeoutKind::WorkflowTask, kind, first_attempt: task.attempt == 1 });
        }
    }
    timeouts
}
