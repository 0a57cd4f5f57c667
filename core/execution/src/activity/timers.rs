//! An activity's deadlines and their handling.

use perdure_kernel::{Timestamp, time_skipping::Pending};
use perdure_proto::{
    api::{
        activity::activity_execution_outcome::Value,
        enums::RetryState,
        failure::{Failure, failure::FailureInfo},
    },
    records::ActivityStatus,
};

use super::{state::ActivityState, step::ActivityDraft};
use crate::{
    Env,
    archetype::Verdict,
    failures::{NO_TIME_FOR_RETRY, timeout},
    workflow::{
        deadline::{ActivityTimeout, Deadline, of_activity},
        pending::is_in_progress,
    },
};

impl ActivityState {
    /// What the activity waits for: a worker, unless its next attempt is not yet due. Deletion does not count.
    pub(super) fn pending(&self) -> Pending {
        let paused = self.status() == ActivityStatus::Paused;
        match self.next_deadline() {
            _ if self.is_closed() => Pending::Nothing,
            next if !paused && is_in_progress(&self.attempt) => {
                Pending::Activities { count: 1, next: next.map(|(at, _)| at) }
            }
            Some((at, _)) => Pending::Time(at),
            None => Pending::Nothing,
        }
    }

    /// The earliest deadline. A paused activity has only its schedule-to-close timeout. A closed one has only callback
    /// retries and its deletion.
    pub fn next_deadline(&self) -> Option<(Timestamp, Deadline)> {
        if self.is_closed() {
            let retry = self.next_callback_retry().map(|at| (at, Deadline::Callbacks));
            return retry.into_iter().chain([(Timestamp::from_nanos(self.record.delete_at), Deadline::Delete)]).min();
        }
        let paused = self.status() == ActivityStatus::Paused;
        let counts = |deadline: &Deadline| match deadline {
            Deadline::ActivityTimeout(_, ActivityTimeout::ScheduleToClose) => true,
            Deadline::ActivityTimeout(
                _,
                ActivityTimeout::ScheduleToStart | ActivityTimeout::StartToClose | ActivityTimeout::Heartbeat,
            )
            | Deadline::ActivityRetry(_) => !paused,
            Deadline::FirstTask
            | Deadline::Timer(_)
            | Deadline::TaskScheduleToStart
            | Deadline::TaskStartToClose
            | Deadline::FastForward
            | Deadline::Run
            | Deadline::AskParent
            | Deadline::Callbacks
            | Deadline::Archive
            | Deadline::Delete => false,
        };
        of_activity(&self.scheduled, &self.attempt).filter(|(_, deadline)| counts(deadline)).min()
    }
}

/// Handles the earliest deadline, if it is due.
pub(super) fn wake(run: &ActivityState, env: &mut Env<'_>) -> Verdict<ActivityState, ()> {
    let now = env.now;
    let Some((_, deadline)) = run.next_deadline().filter(|(at, _)| *at <= now) else { return Verdict::Reply(()) };
    let mut step = ActivityDraft::new(run, env);
    match deadline {
        Deadline::ActivityRetry(_) => {
            step.dispatch();
            return step.finish_uncounted(());
        }
        Deadline::ActivityTimeout(_, timeout) => step.time_out(timeout),
        Deadline::Callbacks => step.schedule_callbacks(),
        Deadline::FirstTask
        | Deadline::Timer(_)
        | Deadline::TaskScheduleToStart
        | Deadline::TaskStartToClose
        | Deadline::FastForward
        | Deadline::Run
        | Deadline::AskParent
        | Deadline::Archive
        | Deadline::Delete => return Verdict::Remove(()),
    }
    step.finish(())
}

impl ActivityDraft<'_, '_> {
    /// Handles one of the four timeouts: retries or closes the activity.
    fn time_out(&mut self, which: ActivityTimeout) {
        let kind = which.timeout_type();
        let cause = self.state.attempt.last_failure.clone().map(Box::new);
        let mut failure = timeout(&format!("activity {kind:?} timeout"), kind);
        let retry_state = match which {
            ActivityTimeout::ScheduleToStart => RetryState::Timeout,
            ActivityTimeout::ScheduleToClose if self.state.status() == ActivityStatus::CancelRequested => {
                RetryState::CancelRequested
            }
            ActivityTimeout::ScheduleToClose => RetryState::Timeout,
            ActivityTimeout::StartToClose | ActivityTimeout::Heartbeat => self.retry(Some(&failure)),
        };
        if retry_state == RetryState::InProgress {
            return;
        }
        self.complete_timeout(&mut failure, cause.clone());
        let mut shown = failure.clone();
        match which {
            ActivityTimeout::ScheduleToStart | ActivityTimeout::ScheduleToClose => {}
            ActivityTimeout::StartToClose | ActivityTimeout::Heartbeat => {
                self.record_failure(Some(&failure), false);
                if retry_state == RetryState::Timeout {
                    // No time is left for a retry, so the client sees a schedule-to-close timeout.
                    let kind = ActivityTimeout::ScheduleToClose.timeout_type();
                    shown = timeout(NO_TIME_FOR_RETRY, kind);
                    self.complete_timeout(&mut shown, cause);
                }
            }
        }
        self.close(ActivityStatus::TimedOut, Value::Failure(shown), retry_state);
    }

    /// Adds the last heartbeat details, and the previous attempt's failure as the cause.
    fn complete_timeout(&self, failure: &mut Failure, cause: Option<Box<Failure>>) {
        if let Some(FailureInfo::TimeoutFailureInfo(info)) = &mut failure.failure_info {
            info.last_heartbeat_details.clone_from(&self.state.attempt.heartbeat_details);
        }
        failure.cause = cause;
    }
}
