//! A run's deadlines.

use std::time::Duration;

use perdure_kernel::{Timestamp, time::span};
use perdure_proto::{api::enums::TimeoutType, records};

use super::{effective_options::effective, state::WorkflowState};

/// A kind of deadline. Deadlines at the same instant are handled in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Deadline {
    /// The first workflow task's backoff ends.
    FirstTask,
    /// A child whose first task is still held checks with its parent.
    AskParent,
    /// A user timer, named by its started event, fires.
    Timer(i64),
    /// An activity attempt's timeout, named by the activity's scheduled event.
    ActivityTimeout(i64, ActivityTimeout),
    /// An activity's retry backoff ends.
    ActivityRetry(i64),
    /// A sticky worker did not take the workflow task in time.
    TaskScheduleToStart,
    /// The worker did not finish the workflow task in time.
    TaskStartToClose,
    /// The run's fast-forward ends.
    FastForward,
    /// The run times out.
    Run,
    /// Completion callbacks are retried.
    Callbacks,
    /// A closed run is to be archived.
    Archive,
    /// A closed run's retention expires.
    Delete,
}

/// The four activity timeouts, in tie-breaking order. So an activity that sets only schedule-to-close and never starts
/// reports a schedule-to-start timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ActivityTimeout {
    /// From an attempt's schedule to its start.
    ScheduleToStart,
    /// From first schedule to close.
    ScheduleToClose,
    /// From an attempt's start to its end.
    StartToClose,
    /// Between heartbeats.
    Heartbeat,
}

impl ActivityTimeout {
    /// The API's name for it.
    pub fn timeout_type(self) -> TimeoutType {
        match self {
            Self::ScheduleToClose => TimeoutType::ScheduleToClose,
            Self::ScheduleToStart => TimeoutType::ScheduleToStart,
            Self::StartToClose => TimeoutType::StartToClose,
            Self::Heartbeat => TimeoutType::Heartbeat,
        }
    }
}

/// Deadlines of an open activity. At most four; none while it is paused.
pub fn of_activity(
    scheduled: &records::ScheduledActivity,
    attempt: &records::ActivityAttempt,
) -> impl Iterator<Item = (Timestamp, Deadline)> + use<> {
    let id = scheduled.scheduled_event_id;
    let options = effective(scheduled, attempt);
    let active = attempt.pause.is_none();
    let after = |from: i64, by: Duration| (from != 0 && !by.is_zero()).then(|| Timestamp::from_nanos(from) + by);
    let timeout = |kind, at: Option<Timestamp>| at.map(|at| (at, Deadline::ActivityTimeout(id, kind)));
    let to_close = span(options.schedule_to_close);
    let to_start = span(options.schedule_to_start);
    let start_to_close = span(options.start_to_close);
    let heartbeat = span(options.heartbeat);
    let started = attempt.started_time != 0;
    // The start counts as the first heartbeat.
    let alive = attempt.last_heartbeat_time.max(attempt.started_time);
    let deadlines = [
        timeout(ActivityTimeout::ScheduleToClose, after(scheduled.scheduled_time, to_close)),
        if started { None } else { timeout(ActivityTimeout::ScheduleToStart, after(attempt.scheduled_time, to_start)) },
        if started {
            timeout(ActivityTimeout::StartToClose, after(attempt.started_time, start_to_close))
        } else {
            None
        },
        if started { timeout(ActivityTimeout::Heartbeat, after(alive, heartbeat)) } else { None },
        (attempt.waits_for_retry && !started)
            .then(|| (Timestamp::from_nanos(attempt.scheduled_time), Deadline::ActivityRetry(id))),
    ];
    deadlines.into_iter().flatten().filter(move |_| active)
}

/// The deadline of a user timer.
pub fn of_timer(timer: &records::Timer) -> (Timestamp, Deadline) {
    (Timestamp::from_nanos(timer.fire_at), Deadline::Timer(timer.started_event_id))
}

impl WorkflowState {
    /// The earliest deadline in wall-clock time, if any. A closed run has only callback retries, archival and deletion,
    /// regardless of what was pending when it closed.
    pub fn next_deadline(&self) -> Option<(Timestamp, Deadline)> {
        let pending = self.volatile.deadlines.get_min().copied().filter(|_| self.is_open());
        let callbacks = self.volatile.callback_retries.get_min().map(|(at, _)| (*at, Deadline::Callbacks));
        let next = self.run_deadlines().chain(pending).chain(callbacks).min();
        next.map(|(at, deadline)| (self.in_time_of_day(at), deadline))
    }

    /// Deadlines of the run itself: those that are not in the index.
    fn run_deadlines(&self) -> impl Iterator<Item = (Timestamp, Deadline)> {
        let run = &self.volatile.run;
        let at = |nanos: i64, deadline| (nanos != 0).then(|| (Timestamp::from_nanos(nanos), deadline));
        let deadlines = if self.is_open() {
            let task = self.task();
            let waiting = task.filter(|task| task.started_time == 0);
            let started = task.filter(|task| task.started_time != 0);
            [
                at(run.first_task_at, Deadline::FirstTask),
                at(run.ask_parent_at, Deadline::AskParent),
                waiting.and_then(|task| at(task.schedule_to_start_at, Deadline::TaskScheduleToStart)),
                started.and_then(|task| at(task.started_time.saturating_add(task.timeout), Deadline::TaskStartToClose)),
                self.fast_forward_end().map(|at| (at, Deadline::FastForward)),
                at(self.record.run_expires_at, Deadline::Run),
            ]
        } else if run.archive_at != 0 {
            // Deletion waits for archival.
            [at(run.archive_at, Deadline::Archive), None, None, None, None, None]
        } else {
            [at(run.delete_at, Deadline::Delete), None, None, None, None, None]
        };
        deadlines.into_iter().flatten()
    }
}
