//! The visibility record of a batch.

use std::sync::Arc;

use bytes::Bytes;
use perdure_kernel::{
    ClosedRecord, Timestamp, VisibilityRecord, search_attributes::keyword, visibility::NAMESPACE_DIVISION,
};
use perdure_proto::api::{
    batch::BatchOperationInfo,
    common::{Memo, Payload, SearchAttributes},
};

use super::{OperationKind, describe::state_of, state::BatchState};
use crate::workflow::calls::terminate::json;

/// The namespace division of batches.
pub const DIVISION: &str = "TemporalBatcher";

/// The workflow type of batches in visibility, as in Temporal.
pub const TYPE_NAME: &str = "temporal-sys-batch-workflow-protobuf";

/// Fields of the memo.
const OPERATION: &str = "batch_operation_type";
const REASON: &str = "batch_operation_reason";
const QUERY: &str = "batch_operation_visibility_query";
const STATS: &str = "batch_operation_stats";

/// Builds the visibility record. It is written when the batch starts and when it closes.
pub(super) fn visibility_record(run: &BatchState) -> VisibilityRecord {
    let record = &run.record;
    let (start_time, close_time) = (Timestamp::from_nanos(record.started_at), Timestamp::from_nanos(record.closed_at));
    let mut fields = vec![
        (OPERATION, json(run.kind().map_or("", OperationKind::name))),
        (REASON, json(&run.request.reason)),
        (QUERY, json(&run.request.visibility_query)),
    ];
    let closed = (!run.is_open()).then(|| {
        let stats = format!(r#"{{"NumSuccess":{},"NumFailure":{}}}"#, record.succeeded, record.failed);
        fields.push((STATS, Payload { data: Bytes::from(stats), ..json("") }));
        ClosedRecord {
            close_time,
            history_length: 0,
            history_size_bytes: 0,
            execution_duration: close_time.nanos_since(start_time),
            state_transition_count: 0,
        }
    });
    let attributes = [(NAMESPACE_DIVISION, DIVISION), ("BatcherUser", run.identity())];
    VisibilityRecord {
        key: run.key.clone(),
        type_name: TYPE_NAME.to_owned(),
        status: record.status(),
        start_time,
        execution_time: start_time,
        task_queue: String::new(),
        closed,
        parent: None,
        root: None,
        memo: Arc::new(Memo { fields: fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect() }),
        search_attributes: Arc::new(SearchAttributes {
            indexed_fields: attributes.map(|(name, value)| (name.to_owned(), keyword(value))).into(),
        }),
    }
}

/// Converts a visibility record to a `ListBatchOperations` entry.
pub fn info(record: &VisibilityRecord) -> BatchOperationInfo {
    let name = record.memo.fields.get(OPERATION).map(|payload| payload.data.as_ref()).unwrap_or_default();
    let name = std::str::from_utf8(name).unwrap_or_default().trim_matches('"');
    let mut info = BatchOperationInfo {
        job_id: record.key.business.business_id.to_string(),
        start_time: Some(record.start_time.to_proto()),
        close_time: record.close_time().map(Timestamp::to_proto),
        ..Default::default()
    };
    info.set_state(state_of(record.status));
    info.set_operation_type(OperationKind::from_name(name).map(OperationKind::shown).unwrap_or_default());
    info
}
