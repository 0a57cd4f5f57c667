//! A long poll for the end of a run's fast-forward.

use perdure_proto::api::{
    common::TimeSkippingFastForwardInfo, enums::FastForwardPollingResult as Polled,
    workflowservice::PollWorkflowExecutionTimeSkippingResponse,
};

use crate::workflow::WorkflowState;

/// The result of a poll.
#[derive(Clone, Debug, PartialEq)]
pub enum PollResult {
    /// The fast-forward has ended, or never will.
    Over(Box<PollWorkflowExecutionTimeSkippingResponse>),
    /// The fast-forward is in progress.
    Pending(TimeSkippingFastForwardInfo),
}

/// Evaluates a poll for the end of this fast-forward. `awaited` is the fast-forward's state when the poll began.
pub fn decide(
    state: &WorkflowState,
    fast_forward_id: &str,
    awaited: Option<&TimeSkippingFastForwardInfo>,
) -> PollResult {
    let present = state.fast_forward_info();
    // SDKs look for parts of these texts.
    let why = match &present {
        Some(forward) if forward.fast_forward_id == fast_forward_id => {
            if awaited.is_some_and(|awaited| awaited.target_time != forward.target_time) {
                "the fast-forward was reset"
            } else if forward.has_completed {
                return over(Polled::FastForwardCompleted, "", present);
            } else if !state.is_open() {
                "the execution ended before the fast-forward completed"
            } else if !state.skips_time() {
                "time skipping was disabled before the fast-forward completed"
            } else {
                return PollResult::Pending(forward.clone());
            }
        }
        Some(_) | None => "the requested fast_forward_id does not match the execution's current fast-forward",
    };
    over(Polled::FastForwardFailed, why, present)
}

/// The response to a poll that timed out.
pub fn not_yet(awaited: TimeSkippingFastForwardInfo) -> PollWorkflowExecutionTimeSkippingResponse {
    PollWorkflowExecutionTimeSkippingResponse {
        fast_forward_polling_result: Polled::PollTimeout.into(),
        fast_forward_info: Some(awaited),
        ..Default::default()
    }
}

fn over(result: Polled, why: &str, present: Option<TimeSkippingFastForwardInfo>) -> PollResult {
    PollResult::Over(Box::new(PollWorkflowExecutionTimeSkippingResponse {
        fast_forward_polling_result: result.into(),
        failed_reason: why.to_owned(),
        fast_forward_info: present,
    }))
}
