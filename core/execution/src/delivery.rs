//! Completion callback delivery, shared by all archetypes that have callbacks.
//!
//! A callback is on standby until it is triggered. It is then scheduled, and retried with backoff until it succeeds or
//! fails permanently.

use perdure_kernel::{Timestamp, backoff};
use perdure_proto::{
    api::{
        enums::CallbackState,
        failure::{ApplicationFailureInfo, Failure, failure::FailureInfo},
    },
    records::{CallbackProgress, DeliverCallback},
};

use crate::{
    Env,
    workflow::{CallbackId, NewTask, callbacks::CallbackResult},
};

/// The fraction of a backoff that jitter may subtract.
const RETRY_JITTER: f64 = 0.2;

/// Maximum stored length of an attempt's error, in bytes.
const FAILURE_TEXT_MAX: usize = 4096;

/// Marks a callback as scheduled, and returns the task for its next attempt.
pub(crate) fn schedule(id: &CallbackId, progress: &mut CallbackProgress) -> NewTask {
    progress.set_state(CallbackState::Scheduled);
    progress.next_attempt_time = 0;
    NewTask::Callback(DeliverCallback { request_id: id.request_id.clone(), index: id.index, attempt: progress.attempt })
}

/// Whether the callback is in flight and has `attempts` completed attempts.
pub(crate) fn is_in_flight(progress: &CallbackProgress, attempts: i32) -> bool {
    progress.state() == CallbackState::Scheduled && progress.attempt == attempts
}

/// The progress after an attempt ends. `attempts` counts the attempts before it.
pub(crate) fn after_attempt(
    attempts: i32,
    delivery: CallbackResult,
    now: Timestamp,
    env: &mut Env<'_>,
) -> CallbackProgress {
    let mut progress =
        CallbackProgress { attempt: attempts + 1, last_attempt_complete_time: now.as_nanos(), ..Default::default() };
    match delivery {
        CallbackResult::Succeeded => progress.set_state(CallbackState::Succeeded),
        CallbackResult::Retry(text) => {
            let limits = env.limits();
            let (initial, max) = (limits.callback_retry_interval_initial, limits.callback_retry_interval_max);
            let wait = backoff::jitter_down(
                backoff::exponential(initial, 2.0, max, progress.attempt),
                RETRY_JITTER,
                env.random,
            );
            progress.set_state(CallbackState::BackingOff);
            progress.last_attempt_failure = Some(failure(text, false));
            progress.next_attempt_time = (now + wait).as_nanos();
        }
        CallbackResult::Failed(text) => {
            progress.set_state(CallbackState::Failed);
            progress.last_attempt_failure = Some(failure(text, true));
        }
    }
    progress
}

fn failure(mut text: String, non_retryable: bool) -> Failure {
    text.truncate(text.floor_char_boundary(FAILURE_TEXT_MAX));
    let info = ApplicationFailureInfo { non_retryable, ..Default::default() };
    Failure { message: text, failure_info: Some(FailureInfo::ApplicationFailureInfo(info)), ..Default::default() }
}
