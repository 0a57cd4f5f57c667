//! The attributes of the first event that a run keeps in its state.

use perdure_proto::api::history::WorkflowExecutionStartedEventAttributes;

/// Strips the input, header and other large fields, which only the history needs. A run with a retry policy or cron
/// schedule keeps them, because its successor is started with them without reading the history.
pub(crate) fn kept(mut start: WorkflowExecutionStartedEventAttributes) -> WorkflowExecutionStartedEventAttributes {
    if start.retry_policy.is_none() && start.cron_schedule.is_empty() {
        start.input = None;
        start.header = None;
        // These two are stored as separate items, which hold their current values.
        start.memo = None;
        start.search_attributes = None;
        start.last_completion_result = None;
        start.continued_failure = None;
    }
    // These are stored in the record.
    start.prev_auto_reset_points = None;
    start.time_skipping_config = None;
    start.time_skipping_state_propagation = None;
    start
}
