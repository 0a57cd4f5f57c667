//! Builds a transition: a working copy of the state, the items to write and the tasks to enqueue.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use perdure_kernel::{
    Timestamp,
    retry_policy::{RetryDecision, RetryQuestion, RetrySubject, next_retry},
    time::span,
};
use perdure_proto::{
    api::{
        activity::{ActivityExecutionOutcome, activity_execution_outcome::Value},
        enums::{ActivityExecutionStatus, RetryState},
        failure::{Failure, failure::FailureInfo},
    },
    records::{self, ActivityStatus},
};

use super::state::{ActivityState, Item};
use crate::{
    Env,
    archetype::{Transition, Verdict},
    failures::bounded,
    workflow::NewTask,
};

/// The working copy. Changes apply immediately, so later parts of a decision see earlier ones.
pub(super) struct ActivityDraft<'a, 'e> {
    pub(super) env: &'a mut Env<'e>,
    pub(super) state: ActivityState,
    items: BTreeSet<Item>,
    pub(super) tasks: Vec<NewTask>,
    /// The public status before this step.
    shown_before: ActivityExecutionStatus,
    /// Whether another field of the visibility record changed.
    pub(super) row_changed: bool,
}

impl<'a, 'e> ActivityDraft<'a, 'e> {
    pub(super) fn new(state: &ActivityState, env: &'a mut Env<'e>) -> Self {
        let shown_before = state.public_status();
        Self { env, state: state.clone(), items: BTreeSet::new(), tasks: Vec::new(), shown_before, row_changed: false }
    }

    pub(super) fn now(&self) -> Timestamp {
        self.env.now
    }

    /// Marks the attempt dirty and returns it.
    pub(super) fn attempt(&mut self) -> &mut records::ActivityAttempt {
        self.items.insert(Item::Attempt);
        Arc::make_mut(&mut self.state.attempt)
    }

    /// Marks the options dirty and returns them.
    pub(super) fn scheduled(&mut self) -> &mut records::ScheduledActivity {
        self.items.insert(Item::Scheduled);
        Arc::make_mut(&mut self.state.scheduled)
    }

    /// Marks the links and callbacks dirty and returns them.
    pub(super) fn links(&mut self) -> &mut records::ActivityLinks {
        self.items.insert(Item::Links);
        Arc::make_mut(&mut self.state.links)
    }

    /// Marks every item dirty.
    pub(super) fn touch_all(&mut self) {
        self.items.extend(Item::ALL);
    }

    /// Returns the transition with the caller's reply.
    pub(super) fn finish<R>(self, reply: R) -> Verdict<ActivityState, R> {
        Verdict::Change(self.transition(), reply)
    }

    /// Like `finish`, but does not count as a state transition for clients.
    pub(super) fn finish_uncounted<R>(mut self, reply: R) -> Verdict<ActivityState, R> {
        self.state.record.state_transitions -= 1;
        self.finish(reply)
    }

    /// Returns the transition.
    pub(super) fn transition(mut self) -> Transition<ActivityState> {
        self.state.record.state_transitions += 1;
        let shown = self.row_changed || self.state.public_status() != self.shown_before;
        let items = self.items.into_iter().map(Item::name).collect();
        Transition { state: self.state, items, tasks: self.tasks, shown }
    }

    /// Schedules the current attempt for `at`, or dispatches it now if `at` has passed.
    pub(super) fn dispatch_at(&mut self, at: Timestamp) {
        self.state.record.set_status(ActivityStatus::Scheduled);
        let waits = at > self.now();
        let attempt = self.attempt();
        attempt.scheduled_time = at.as_nanos();
        attempt.waits_for_retry = waits;
        if !waits {
            self.dispatch();
        }
    }

    /// Dispatches the current attempt to matching.
    pub(super) fn dispatch(&mut self) {
        self.attempt().waits_for_retry = false;
        self.tasks.push(self.state.task());
    }

    /// Returns `at`, but no earlier than the end of the start delay if no attempt has ever started.
    pub(super) fn not_before_start(&self, at: Timestamp) -> Timestamp {
        if self.state.record.first_started_time != 0 { at } else { at.max(self.state.first_dispatch()) }
    }

    /// Now plus a random fraction of `jitter`.
    pub(super) fn jittered(&mut self, jitter: Option<&perdure_proto::Duration>) -> Timestamp {
        let jitter = u64::try_from(span(jitter).as_nanos()).unwrap_or(u64::MAX);
        let delay = if jitter == 0 { 0 } else { self.env.random.below(jitter) };
        self.now() + Duration::from_nanos(delay)
    }

    /// Decides whether to retry the attempt that just failed, and schedules the retry. On any result but `InProgress`
    /// the caller must close the activity.
    pub(super) fn retry(&mut self, failure: Option<&Failure>) -> RetryState {
        let status = self.state.status();
        if status == ActivityStatus::ResetRequested {
            self.restart_attempts(failure);
            return RetryState::InProgress;
        }
        // A zero delay counts as unset here, so the policy decides. For a workflow's activity it stops the retries.
        let without_delay = failure.filter(|_| !worker_delay(failure)).map(without_delay);
        let decision = next_retry(&RetryQuestion {
            subject: RetrySubject::Activity { cancel_requested: status == ActivityStatus::CancelRequested },
            policy: self.state.retry_policy(),
            attempt: self.state.attempt.attempt,
            now: self.now(),
            expiration: self.state.expires_at(),
            failure: without_delay.as_ref().or(failure),
        });
        let interval = match decision {
            RetryDecision::Stop(state) => return state,
            RetryDecision::Retry { interval } => interval,
        };
        self.record_failure(failure, true);
        self.state.record.interval_from_worker = worker_delay(failure);
        let attempt = self.attempt();
        attempt.attempt += 1;
        attempt.stamp += 1;
        attempt.retry_interval = i64::try_from(interval.as_nanos()).unwrap_or(i64::MAX);
        self.leave_attempt();
        if status == ActivityStatus::PauseRequested {
            self.state.record.set_status(ActivityStatus::Paused);
        } else {
            let at = self.now() + interval;
            self.dispatch_at(at);
        }
        RetryState::InProgress
    }

    /// Applies a pending reset after the running attempt has ended: the next attempt is attempt 1.
    fn restart_attempts(&mut self, failure: Option<&Failure>) {
        if std::mem::take(&mut self.state.record.reset_restores_options) {
            self.restore_options();
        }
        if std::mem::take(&mut self.state.record.reset_clears_heartbeat) {
            self.clear_heartbeat();
        }
        self.record_failure(failure, true);
        self.first_attempt();
        self.leave_attempt();
        if std::mem::take(&mut self.state.record.reset_pauses) {
            self.state.record.set_status(ActivityStatus::Paused);
        } else {
            let at = self.not_before_start(self.now());
            self.dispatch_at(at);
        }
    }

    /// Resets the attempt count to 1 and invalidates tasks that were already dispatched.
    pub(super) fn first_attempt(&mut self) {
        self.state.record.interval_from_worker = false;
        let attempt = self.attempt();
        attempt.attempt = 1;
        attempt.stamp += 1;
        attempt.retry_interval = 0;
    }

    /// Detaches the attempt from its worker.
    fn leave_attempt(&mut self) {
        let attempt = self.attempt();
        attempt.last_worker_identity = std::mem::take(&mut attempt.identity);
        attempt.request_id.clear();
        attempt.started_time = 0;
        attempt.waits_for_retry = false;
    }

    /// Clears the heartbeat details that the next attempt would resume from.
    pub(super) fn clear_heartbeat(&mut self) {
        let attempt = self.attempt();
        attempt.heartbeat_details = None;
        attempt.last_heartbeat_time = 0;
    }

    /// Records an attempt's failure, truncated if the attempt will be retried.
    pub(super) fn record_failure(&mut self, failure: Option<&Failure>, retried: bool) {
        let max = self.env.limits().activity_failure_size_max;
        let now = self.now().as_nanos();
        let failure = failure.map(|failure| if retried { bounded(failure, max) } else { failure.clone() });
        let attempt = self.attempt();
        attempt.last_failure = failure;
        attempt.last_attempt_complete_time = now;
    }

    /// Closes the activity.
    pub(super) fn close(&mut self, status: ActivityStatus, value: Value, retry_state: RetryState) {
        let now = self.now();
        self.state.record.set_status(status);
        self.state.record.close_time = now.as_nanos();
        self.attempt().waits_for_retry = false;
        let outcome = ActivityExecutionOutcome { value: Some(value), retry_state: retry_state.into() };
        self.state.outcome = Some(Arc::new(outcome));
        self.items.insert(Item::Outcome);
        self.state.record.delete_at = self.env.deletion_time().as_nanos();
        self.schedule_callbacks();
    }
}

fn without_delay(failure: &Failure) -> Failure {
    let mut failure = failure.clone();
    if let Some(FailureInfo::ApplicationFailureInfo(info)) = &mut failure.failure_info {
        info.next_retry_delay = None;
    }
    failure
}

/// Whether the worker set a retry delay.
fn worker_delay(failure: Option<&Failure>) -> bool {
    match failure.and_then(|failure| failure.failure_info.as_ref()) {
        Some(FailureInfo::ApplicationFailureInfo(info)) => !span(info.next_retry_delay.as_ref()).is_zero(),
        Some(_) | None => false,
    }
}
