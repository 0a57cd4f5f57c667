//! Server-generated failures, and truncation of client failures.

use perdure_proto::api::{
    enums::TimeoutType,
    failure::{ApplicationFailureInfo, Failure, ServerFailureInfo, TimeoutFailureInfo, failure::FailureInfo},
};
use prost::Message;

/// The message that replaces an oversized failure.
const TOO_LARGE: &str = "Failure exceeds size limit.";

/// Maximum depth of causes in a truncated failure.
const TRUNCATED_DEPTH_MAX: usize = 20;
/// Estimated encoding overhead in bytes: of a field, and of a failure info that has a type name.
const FIELD_OVERHEAD: usize = 4;
const TYPED_INFO_OVERHEAD: usize = 8;

/// Bounds a failure that is stored with an execution, where it is rewritten on every attempt. A failure larger than
/// `max` bytes is truncated and becomes the cause of a "Failure exceeds size limit." failure.
pub(crate) fn bounded(failure: &Failure, max: usize) -> Failure {
    if failure.encoded_len() <= max {
        return failure.clone();
    }
    Failure {
        message: TOO_LARGE.to_owned(),
        cause: Some(Box::new(truncate(failure, max))),
        failure_info: Some(FailureInfo::ServerFailureInfo(ServerFailureInfo { non_retryable: false })),
        ..Default::default()
    }
}

/// Truncates `failure` to `size` bytes. Text fields are kept first, most useful first, and then causes.
pub fn truncate(failure: &Failure, size: usize) -> Failure {
    truncate_to(failure, size, TRUNCATED_DEPTH_MAX)
}

fn truncate_to(failure: &Failure, size: usize, depth: usize) -> Failure {
    let mut left = size;
    let failure_info = match &failure.failure_info {
        Some(FailureInfo::ApplicationFailureInfo(info)) => {
            let info = ApplicationFailureInfo {
                non_retryable: info.non_retryable,
                r#type: take(&info.r#type, &mut left),
                ..ApplicationFailureInfo::default()
            };
            left = left.saturating_sub(TYPED_INFO_OVERHEAD);
            Some(FailureInfo::ApplicationFailureInfo(info))
        }
        Some(FailureInfo::ServerFailureInfo(info)) => {
            left = left.saturating_sub(FIELD_OVERHEAD);
            Some(FailureInfo::ServerFailureInfo(*info))
        }
        Some(_) | None => None,
    };
    let source = take(&failure.source, &mut left);
    let message = take(&failure.message, &mut left);
    let stack_trace = take(&failure.stack_trace, &mut left);
    let cause = failure
        .cause
        .as_ref()
        .filter(|_| left > FIELD_OVERHEAD && depth > 0)
        .map(|cause| Box::new(truncate_to(cause, left - FIELD_OVERHEAD, depth - 1)));
    Failure { message, source, stack_trace, cause, failure_info, encoded_attributes: None }
}

fn take(text: &str, left: &mut usize) -> String {
    let mut end = text.len().min(*left);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    if end > 0 {
        *left = left.saturating_sub(end + FIELD_OVERHEAD);
    }
    text[..end].to_owned()
}

/// An activity timeout failure with the given message.
pub(crate) fn timeout(message: &str, kind: TimeoutType) -> Failure {
    let info = TimeoutFailureInfo { timeout_type: kind.into(), ..Default::default() };
    Failure {
        message: message.to_owned(),
        failure_info: Some(FailureInfo::TimeoutFailureInfo(info)),
        ..Default::default()
    }
}

/// The timeout message for an activity whose next attempt would start too late.
pub(crate) const NO_TIME_FOR_RETRY: &str =
    "Not enough time to schedule next retry before activity ScheduleToClose timeout, giving up retrying";
