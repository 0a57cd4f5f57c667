//! Converts between live and archived visibility records.

use perdure_kernel::{VisibilityRecord as Listed, time::nanos_to_proto};
use perdure_proto::{
    api::{
        common::{SearchAttributes, WorkflowExecution, WorkflowType},
        enums::IndexedValueType,
        workflow::WorkflowExecutionInfo,
    },
    archive::VisibilityRecord,
};

use super::attributes;

/// Builds a run's archived record. `history_uri` is its history archive, if it has one.
pub fn record(listed: &Listed, namespace: &str, history_uri: &str) -> VisibilityRecord {
    let attributes = listed.search_attributes.indexed_fields.iter();
    let closed = listed.closed.as_ref();
    VisibilityRecord {
        namespace_id: listed.key.business.namespace_id.to_string(),
        namespace: namespace.to_owned(),
        workflow_id: listed.key.business.business_id.to_string(),
        run_id: listed.key.run_id.to_string(),
        workflow_type_name: listed.type_name.clone(),
        start_time: Some(listed.start_time.to_proto()),
        execution_time: Some(listed.execution_time.to_proto()),
        close_time: closed.map(|closed| closed.close_time.to_proto()),
        status: listed.status.into(),
        history_length: closed.map_or(0, |closed| closed.history_length),
        memo: Some((*listed.memo).clone()),
        search_attributes: attributes
            .filter_map(|(name, value)| Some((name.clone(), attributes::text(value)?)))
            .collect(),
        history_archival_uri: history_uri.to_owned(),
        execution_duration: closed.map(|closed| nanos_to_proto(closed.execution_duration)),
    }
}

/// Converts an archived record for the API. `value_type` looks up the types of search attributes.
pub fn info(record: VisibilityRecord, value_type: impl Fn(&str) -> Option<IndexedValueType>) -> WorkflowExecutionInfo {
    let attributes = record.search_attributes.iter();
    let indexed_fields =
        attributes.map(|(name, text)| (name.clone(), attributes::payload(text, value_type(name)))).collect();
    WorkflowExecutionInfo {
        execution: Some(WorkflowExecution { workflow_id: record.workflow_id, run_id: record.run_id }),
        r#type: Some(WorkflowType { name: record.workflow_type_name }),
        execution_time: record.execution_time.or(record.start_time),
        start_time: record.start_time,
        close_time: record.close_time,
        execution_duration: record.execution_duration,
        status: record.status,
        history_length: record.history_length,
        memo: record.memo,
        search_attributes: (!record.search_attributes.is_empty()).then_some(SearchAttributes { indexed_fields }),
        ..WorkflowExecutionInfo::default()
    }
}
