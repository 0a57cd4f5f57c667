//! The visibility record of a run.

use std::sync::Arc;

use perdure_kernel::{ClosedRecord, Timestamp, VisibilityRecord, search_attributes::integer};
use perdure_proto::api::common::SearchAttributes;

use super::{server_attributes, state::WorkflowState};

/// Builds the visibility record. It is written when the run starts and when its memo, search attributes or status
/// change: see [`visibility_change`].
pub fn visibility_record(state: &WorkflowState) -> VisibilityRecord {
    let record = &state.record;
    let (close_time, execution_time) =
        (Timestamp::from_nanos(record.close_time), Timestamp::from_nanos(record.execution_time));
    let closed = (!state.is_open()).then(|| ClosedRecord {
        close_time: close_time.max(Timestamp::from_nanos(record.start_time)),
        history_length: state.next_event_id() - 1,
        history_size_bytes: record.history_size,
        execution_duration: close_time.nanos_since(execution_time),
        state_transition_count: state.volatile.run.state_transitions,
    });
    let start = &state.start;
    let pair = |execution: &perdure_proto::api::common::WorkflowExecution| {
        (execution.workflow_id.clone(), execution.run_id.clone())
    };
    let root = start.root_workflow_execution.as_ref().map(pair);
    VisibilityRecord {
        key: state.key.clone(),
        type_name: state.workflow_type().to_owned(),
        status: state.status(),
        start_time: Timestamp::from_nanos(record.start_time),
        execution_time,
        task_queue: state.task_queue().to_owned(),
        closed,
        parent: start.parent_workflow_execution.as_ref().map(pair),
        root: root.filter(|(workflow_id, run_id)| workflow_id != state.workflow_id() || run_id != state.run_id()),
        memo: Arc::clone(&state.memo),
        search_attributes: listed_attributes(state),
    }
}

/// The run's search attributes. For a closed run, includes the count and size of its external payloads, if any.
fn listed_attributes(state: &WorkflowState) -> Arc<SearchAttributes> {
    let mut attributes = server_attributes::search_attributes(state);
    if counts_external_payloads(state) {
        let fields = &mut Arc::make_mut(&mut attributes).indexed_fields;
        fields.insert("TemporalExternalPayloadCount".to_owned(), integer(state.record.external_payloads));
        fields.insert("TemporalExternalPayloadSizeBytes".to_owned(), integer(state.record.external_payload_bytes));
    }
    attributes
}

fn counts_external_payloads(state: &WorkflowState) -> bool {
    !state.is_open() && state.record.external_payloads > 0
}

/// `None` if the visibility record is unchanged; otherwise whether its search attributes changed. No other change to a
/// run writes a visibility record.
pub fn visibility_change(before: &WorkflowState, after: &WorkflowState) -> Option<bool> {
    let attributes = !Arc::ptr_eq(&before.search_attributes, &after.search_attributes)
        || server_attributes::server_attributes_changed(before, after)
        || counts_external_payloads(before) != counts_external_payloads(after);
    let other = before.status() != after.status() || !Arc::ptr_eq(&before.memo, &after.memo);
    (attributes || other).then_some(attributes)
}
