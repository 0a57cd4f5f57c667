//! Size limits of payloads, memos and failures.

use perdure_execution::failures::truncate;
use perdure_kernel::{Limits, ServiceResult};
use perdure_proto::api::{
    common::{Memo, Payloads},
    failure::{Failure, ServerFailureInfo, failure::FailureInfo},
};
use prost::Message;

use super::invalid;

/// Whether payloads are over the limit.
pub(crate) fn too_large(payloads: Option<&Payloads>, limits: &Limits) -> bool {
    payloads.is_some_and(|payloads| payloads.encoded_len() > limits.blob_size_max)
}

/// Rejects payloads over the limit.
pub(crate) fn check(payloads: Option<&Payloads>, limits: &Limits) -> ServiceResult<()> {
    if too_large(payloads, limits) {
        return Err(invalid("Blob data size exceeds limit."));
    }
    Ok(())
}

/// Rejects a memo over the limit.
pub(crate) fn check_memo(memo: Option<&Memo>, limits: &Limits) -> ServiceResult<()> {
    if memo.is_some_and(|memo| memo.encoded_len() > limits.memo_size_max) {
        return Err(invalid("Memo size exceeds limit."));
    }
    Ok(())
}

/// A non-retryable server failure.
pub(crate) fn server_failure(message: &str) -> Failure {
    Failure {
        message: message.to_owned(),
        failure_info: Some(FailureInfo::ServerFailureInfo(ServerFailureInfo { non_retryable: true })),
        ..Failure::default()
    }
}

/// Replaces an oversized failure with a server failure whose cause is the truncated original. `None` if it is within
/// the limit.
pub(crate) fn replacement(failure: Option<&Failure>, limits: &Limits) -> Option<Failure> {
    let failure = failure.filter(|failure| failure.encoded_len() > limits.blob_size_max)?;
    let cause = truncate(failure, limits.blob_size_warn);
    Some(Failure { cause: Some(Box::new(cause)), ..server_failure("Failure exceeds size limit.") })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use perdure_proto::api::failure::ApplicationFailureInfo;

    use super::*;

    #[test]
    fn keeps_what_fits() {
        let inner = Failure { message: "é".repeat(100), ..Failure::default() };
        let failure = Failure {
            message: "outer".into(),
            cause: Some(Box::new(inner)),
            failure_info: Some(FailureInfo::ApplicationFailureInfo(ApplicationFailureInfo {
                r#type: "T".into(),
                non_retryable: true,
                ..ApplicationFailureInfo::default()
            })),
            ..Failure::default()
        };
        let limits = Limits { blob_size_max: 100, blob_size_warn: 50, ..Limits::default() };
        let replaced = replacement(Some(&failure), &limits).unwrap();
        assert_eq!(replaced.message, "Failure exceeds size limit.");
        let cause = replaced.cause.unwrap();
        assert_eq!(cause.message, "outer");
        assert!(cause.encoded_len() <= 50, "{}", cause.encoded_len());
        let Some(FailureInfo::ApplicationFailureInfo(info)) = &cause.failure_info else { panic!("{cause:?}") };
        assert!(info.non_retryable);
        assert!(cause.cause.unwrap().message.starts_with('é'));
        assert_eq!(replacement(Some(&failure), &Limits::default()), None);
    }
}
