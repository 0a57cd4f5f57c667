//! Workflow activities: attempts, retries, timeouts and completion.
//!
//! Starting an attempt writes no event. The started event is written together with the event that closes the activity.
//! Until then the attempt exists only in the run's volatile state.

use perdure_kernel::{
    Timestamp,
    retry_policy::{RetryDecision, RetryQuestion, RetrySubject, next_retry, refusal},
    time::span,
};
use perdure_proto::{
    api::{
        common::WorkerVersionStamp,
        enums::{RetryState, TimeoutType},
        failure::{Failure, failure::FailureInfo},
        history::{
            ActivityTaskScheduledEventAttributes, ActivityTaskStartedEventAttributes,
            ActivityTaskTimedOutEventAttributes, history_event::Attributes,
        },
        workflowservice::RespondWorkflowTaskCompletedRequest,
    },
    records,
};

use super::{
    activity_control::{forget_reset, leave_attempt, with_matching},
    change::NewTask,
    deadline::ActivityTimeout,
    draft::{Draft, EventExtras},
    effective_options::effective,
    state::WorkflowState,
    task::{as_nanos, nanos},
};
use crate::failures::{NO_TIME_FOR_RETRY, bounded, timeout};

/// The request id of an eagerly started attempt, which is returned in the workflow task completion response.
const EAGER_REQUEST_ID: &str = "eager-activity-start";

impl WorkflowState {
    /// Activities that were started eagerly when the workflow task with this started event completed, and that have not
    /// heartbeated since.
    pub(crate) fn unconfirmed_eager_activities(&self, started_event_id: i64) -> impl Iterator<Item = i64> {
        let of_task = move |attributes: &ActivityTaskScheduledEventAttributes| {
            attributes.workflow_task_completed_event_id == started_event_id + 1
        };
        let is_unconfirmed = |attempt: &records::ActivityAttempt| {
            attempt.request_id == EAGER_REQUEST_ID && attempt.started_time != 0 && attempt.last_heartbeat_time == 0
        };
        let asked =
            self.activities.iter().filter(move |(_, activity)| activity.attributes.as_ref().is_some_and(of_task));
        asked.map(|(id, _)| *id).filter(move |id| self.attempt(*id).is_some_and(|attempt| is_unconfirmed(attempt)))
    }
}

impl Draft<'_, '_> {
    /// Schedules an activity and returns the id of its scheduled event. Does not dispatch the first attempt.
    pub(crate) fn schedule_activity(
        &mut self,
        event: ActivityTaskScheduledEventAttributes,
        extras: EventExtras,
    ) -> i64 {
        let id = self.emit_with(Attributes::ActivityTaskScheduledEventAttributes(event), extras);
        let attempt = self.first_attempt();
        self.set_attempt(id, attempt);
        id
    }

    /// A first attempt scheduled now. In a paused run it is held until the run is unpaused.
    pub(crate) fn first_attempt(&self) -> records::ActivityAttempt {
        let (scheduled_time, held) = (self.now().as_nanos(), self.state.is_paused());
        records::ActivityAttempt { attempt: 1, scheduled_time, held, ..Default::default() }
    }

    /// Eagerly starts a new activity for the worker that completed the workflow task. Returns false if the activity can
    /// no longer be started.
    pub(crate) fn start_eagerly(&mut self, id: i64, worker: &RespondWorkflowTaskCompletedRequest) -> bool {
        let open = self.state.is_open();
        let Some(attempt) = self.state.attempt(id).filter(|attempt| open && !attempt.held) else { return false };
        let mut attempt = (**attempt).clone();
        attempt.started_time = self.now().as_nanos();
        attempt.request_id = EAGER_REQUEST_ID.to_owned();
        attempt.identity.clone_from(&worker.identity);
        self.set_attempt(id, attempt);
        true
    }

    /// Dispatches the current attempt to matching. An attempt held by the run's pause is dispatched on unpause instead.
    pub(crate) fn dispatch_activity(&mut self, id: i64) {
        self.tasks.extend(self.state.activity_task(id));
    }

    /// Invalidates the current attempt's task in matching, if a worker could still take it. Returns whether it did.
    pub(crate) fn void_dispatch(&mut self, id: i64) -> bool {
        let attempt = self.state.attempt(id).filter(|attempt| with_matching(attempt));
        let Some(mut attempt) = attempt.map(|attempt| (**attempt).clone()) else { return false };
        attempt.stamp += 1;
        self.set_attempt(id, attempt);
        true
    }

    /// Dispatches the current attempt again if it has not started, and invalidates the earlier task.
    pub(crate) fn resend_activity(&mut self, id: i64) {
        if self.void_dispatch(id) {
            self.dispatch_activity(id);
        }
    }

    /// Dispatches a retry whose backoff has elapsed.
    pub(crate) fn dispatch_retry(&mut self, id: i64) {
        let Some(attempt) = self.state.attempt(id) else { return };
        let mut attempt = (**attempt).clone();
        attempt.waits_for_retry = false;
        let held = attempt.held;
        self.set_attempt(id, attempt);
        if !held {
            self.dispatch_unless_ruled_out(id);
        }
    }

    /// Decides whether to retry the attempt that just failed, and schedules the retry. On any result but `InProgress`
    /// the caller must close the activity.
    pub(crate) fn retry_activity(&mut self, id: i64, failure: &Failure) -> RetryState {
        let (Some(activity), Some(attempt)) = (self.state.activities.get(&id), self.state.attempt(id)) else {
            return RetryState::InternalServerError;
        };
        let Some(original) = &activity.attributes else { return RetryState::InternalServerError };
        // Use the original timeout. An updated one closes the activity when it expires, but does not prevent retries.
        let to_close = span(original.schedule_to_close_timeout.as_ref());
        let first_scheduled = Timestamp::from_nanos(activity.scheduled_time);
        let question = RetryQuestion {
            subject: RetrySubject::Activity { cancel_requested: attempt.cancel_requested },
            policy: effective(activity, attempt).retry_policy,
            attempt: attempt.attempt,
            now: self.now(),
            expiration: (!to_close.is_zero()).then(|| first_scheduled + to_close),
            failure: Some(failure),
        };
        let decision = next_retry(&question);
        let paused = attempt.pause.is_some();
        if paused || !self.env.namespace.workflow_rules.is_empty() {
            if let Some(state) = refusal(&question) {
                return state;
            }
            if paused || self.pause_by_rule(id) {
                return self.hold_activity(id, failure);
            }
        }
        let Some(attempt) = self.state.attempt(id) else { return RetryState::InternalServerError };
        let interval = match decision {
            RetryDecision::Stop(state) => return state,
            RetryDecision::Retry { interval } => interval,
        };
        let mut next = (**attempt).clone();
        next.attempt += 1;
        next.scheduled_time = (self.now() + interval).as_nanos();
        next.last_attempt_complete_time = self.now().as_nanos();
        next.retry_interval = as_nanos(interval);
        next.last_failure = Some(self.bounded_failure(failure));
        leave_attempt(&mut next);
        forget_reset(&mut next);
        next.waits_for_retry = true;
        self.set_attempt(id, next);
        RetryState::InProgress
    }

    /// Handles a failed attempt of a paused activity: the retry waits until the activity is unpaused.
    fn hold_activity(&mut self, id: i64, failure: &Failure) -> RetryState {
        let Some(attempt) = self.state.attempt(id) else { return RetryState::InternalServerError };
        let mut next = (**attempt).clone();
        next.attempt += 1;
        next.last_attempt_complete_time = self.now().as_nanos();
        next.last_failure = Some(self.bounded_failure(failure));
        leave_attempt(&mut next);
        self.set_attempt(id, next);
        RetryState::InProgress
    }

    /// Truncates a failure, because the stored one is rewritten on every attempt.
    fn bounded_failure(&self, failure: &Failure) -> Failure {
        bounded(failure, self.env.limits().activity_failure_size_max)
    }

    /// Writes the started event of an attempt that is ending. Returns its id for the close event; 0 if the attempt
    /// never started.
    pub(crate) fn write_activity_start(&mut self, id: i64, worker_version: Option<WorkerVersionStamp>) -> i64 {
        let Some(attempt) = self.state.attempt(id).cloned() else { return 0 };
        if attempt.started_time == 0 {
            return 0;
        }
        let started = ActivityTaskStartedEventAttributes {
            scheduled_event_id: id,
            identity: attempt.identity.clone(),
            request_id: attempt.request_id.clone(),
            attempt: attempt.attempt,
            last_failure: attempt.last_failure.clone(),
            worker_version,
            ..Default::default()
        };
        let time = Some(Timestamp::from_nanos(attempt.started_time));
        let extras = EventExtras { time, ..EventExtras::default() };
        // Buffered events have no ids yet. The flush links the two events.
        self.emit_or_buffer(Attributes::ActivityTaskStartedEventAttributes(started), extras)
    }

    /// Handles one of the four activity timeouts. Returns whether a workflow task is needed.
    pub(crate) fn time_out_activity(&mut self, id: i64, timeout: ActivityTimeout) -> bool {
        let Some(attempt) = self.state.attempt(id).cloned() else { return false };
        let kind = timeout.timeout_type();
        let mut failure = timeout_failure(&format!("activity {kind:?} timeout"), kind);
        let retry_state = self.retry_activity(id, &failure);
        if retry_state == RetryState::InProgress {
            return false;
        }
        if retry_state == RetryState::Timeout && timeout != ActivityTimeout::ScheduleToStart {
            // No time is left for a retry, so the workflow sees a schedule-to-close timeout.
            failure = timeout_failure(NO_TIME_FOR_RETRY, TimeoutType::ScheduleToClose);
        }
        if let Some(FailureInfo::TimeoutFailureInfo(info)) = &mut failure.failure_info {
            info.last_heartbeat_details.clone_from(&attempt.heartbeat_details);
        }
        failure.cause = attempt.last_failure.clone().map(Box::new);
        let started_event_id = self.write_activity_start(id, None);
        let timed_out = ActivityTaskTimedOutEventAttributes {
            failure: Some(failure),
            scheduled_event_id: id,
            started_event_id,
            retry_state: retry_state.into(),
        };
        self.emit_or_buffer(Attributes::ActivityTaskTimedOutEventAttributes(timed_out), EventExtras::default());
        true
    }
}

fn timeout_failure(message: &str, kind: TimeoutType) -> Failure {
    Failure { source: "Server".to_owned(), ..timeout(message, kind) }
}

/// The next dispatch time, for describe. Set only during backoff.
pub(crate) fn next_attempt_at(attempt: &records::ActivityAttempt) -> Option<Timestamp> {
    attempt.waits_for_retry.then(|| Timestamp::from_nanos(attempt.scheduled_time))
}

/// The current backoff, for describe.
pub(crate) fn current_retry_interval(attempt: &records::ActivityAttempt) -> Option<std::time::Duration> {
    attempt.waits_for_retry.then(|| nanos(attempt.retry_interval))
}

impl WorkflowState {
    /// The dispatch task for an activity's current attempt; `None` while the run's pause holds it.
    pub(crate) fn activity_task(&self, id: i64) -> Option<NewTask> {
        let (activity, attempt) = (self.activities.get(&id)?, self.attempt(id).filter(|attempt| !attempt.held)?);
        let options = effective(activity, attempt);
        Some(NewTask::Activity(records::DispatchActivityTask {
            scheduled_event_id: id,
            stamp: attempt.stamp,
            attempt: attempt.attempt,
            task_queue: options.task_queue.to_owned(),
            schedule_to_start: as_nanos(span(options.schedule_to_start)),
            priority: self.priority_of(options.priority),
        }))
    }
}
