//! Validation of priorities in commands.

use perdure_proto::api::common::Priority;

/// Maximum length of a fairness key, in bytes.
const FAIRNESS_KEY_LENGTH_MAX: usize = 64;

/// The validation error for a command's priority, if any.
pub(crate) fn validation_error(priority: Option<&Priority>) -> Option<&'static str> {
    let priority = priority?;
    if priority.priority_key < 0 {
        Some("priority key can't be negative")
    } else if priority.fairness_key.len() > FAIRNESS_KEY_LENGTH_MAX {
        Some("fairness key length exceeds limit")
    } else if priority.fairness_weight < 0.0 {
        Some("must be greater than zero")
    } else {
        None
    }
}
