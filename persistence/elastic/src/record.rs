//! Converts between visibility records and documents.
//!
//! A document has Temporal's fields and two extra stored ones (see [`crate::fields`]), so that a record round-trips
//! exactly. Documents written by Temporal lack those two, so their attributes are read from the fields.

use std::sync::Arc;

use base64::{Engine, engine::general_purpose::STANDARD};
use perdure_kernel::{
    Archetype, BusinessKey, ClosedRecord, ExecutionKey, NamespaceId, Timestamp, VisibilityRecord,
    search_attributes::{SYSTEM, predefined_type},
};
use perdure_proto::api::common::{Payload, SearchAttributes};
use perdure_visibility::{
    Kind,
    attributes::{self, Value as Held},
    evaluate::status_name,
    text,
};
use prost::Message;
use serde_json::{Map, Value};

use crate::{
    fields::{self, ANY_TEXT, ARCHETYPE, ATTRIBUTES, IndexFields, NAMESPACE_ID},
    filter::STATUSES,
};

/// Maximum bytes of an indexed keyword. A longer one is returned but not searchable.
const KEYWORD_MAX: usize = 32_766;

/// Maximum bytes of a document id.
const ID_MAX: usize = 512;

const MEMO: &str = "Memo";
const MEMO_ENCODING: &str = "MemoEncoding";
const TASK_KEY: &str = "VisibilityTaskKey";

/// The id of a run's document. It equals Temporal's, unless that would be ambiguous.
pub(crate) fn id(key: &ExecutionKey) -> String {
    let (workflow_id, run_id) = (&*key.business.business_id, &*key.run_id);
    let capacity = ID_MAX.saturating_sub(run_id.len() + 1);
    let end = (0..=capacity.min(workflow_id.len())).rev().find(|end| workflow_id.is_char_boundary(*end)).unwrap_or(0);
    format!("{}~{run_id}", &workflow_id[..end])
}

/// The attributes of a record that can be searched, with their types.
pub(crate) fn searchable(record: &VisibilityRecord) -> impl Iterator<Item = (&str, Kind, Held)> {
    let fields = record.search_attributes.indexed_fields.iter();
    fields.filter_map(|(name, payload)| attributes::decode(payload).map(|(kind, value)| (name.as_str(), kind, value)))
}

/// The document of a record.
pub(crate) fn document(record: &VisibilityRecord, fields: &IndexFields) -> Value {
    let mut document = Map::new();
    let mut put = |name: &str, value: Value| {
        document.insert(name.to_owned(), value);
    };
    put(NAMESPACE_ID, record.key.business.namespace_id.as_str().into());
    put("WorkflowId", (*record.key.business.business_id).into());
    put("RunId", (*record.key.run_id).into());
    put("WorkflowType", record.type_name.as_str().into());
    put("TaskQueue", record.task_queue.as_str().into());
    put("ExecutionStatus", status_name(record.status).into());
    put("StartTime", instant(record.start_time).into());
    put("ExecutionTime", instant(record.execution_time).into());
    if let Some(closed) = &record.closed {
        put("CloseTime", instant(closed.close_time).into());
        put("ExecutionDuration", closed.execution_duration.into());
        put("HistoryLength", closed.history_length.into());
        put("HistorySizeBytes", closed.history_size_bytes.into());
        put("StateTransitionCount", closed.state_transition_count.into());
    }
    if let Some((workflow_id, run_id)) = &record.parent {
        put("ParentWorkflowId", workflow_id.as_str().into());
        put("ParentRunId", run_id.as_str().into());
    }
    put("RootWorkflowId", record.root_workflow_id().into());
    put("RootRunId", record.root_run_id().into());
    if !record.memo.fields.is_empty() {
        put(MEMO, STANDARD.encode(record.memo.encode_to_vec()).into());
        put(MEMO_ENCODING, "Proto3".into());
    }
    if record.key.business.archetype != Archetype::WORKFLOW {
        put(ARCHETYPE, record.key.business.archetype.0.into());
    }
    if !record.search_attributes.indexed_fields.is_empty() {
        put(ATTRIBUTES, STANDARD.encode(record.search_attributes.encode_to_vec()).into());
    }
    for (name, kind, held) in searchable(record) {
        if let Held::Text(text) = &held {
            let words = text::words(text).join(" ");
            put(&fields.searched(name, kind).field, format!("{ANY_TEXT} {words}").into());
        }
        if let (true, Held::Int(nanos)) = (fields::is_early(kind, &held), &held) {
            put(&fields::early(name), (*nanos).into());
        } else if let Some(value) = indexed(kind, held) {
            put(&fields.shown(name, kind).field, value);
        }
    }
    document.into()
}

/// An instant as Temporal writes it.
fn instant(at: Timestamp) -> String {
    at.to_proto().to_string()
}

/// Encodes a value for the index. `None` if it cannot be indexed.
fn indexed(kind: Kind, held: Held) -> Option<Value> {
    let fits = |keyword: &String| keyword.len() <= KEYWORD_MAX;
    Some(match held {
        Held::Int(nanos) if kind == Kind::Datetime => instant(Timestamp::from_nanos(nanos)).into(),
        Held::Int(int) => int.into(),
        Held::Double(double) => (double + 0.0).into(),
        Held::Bool(bool) => bool.into(),
        Held::Keyword(keyword) => Some(keyword).filter(fits)?.into(),
        Held::Keywords(keywords) => keywords.into_iter().filter(fits).collect(),
        Held::Text(text) => text.into(),
    })
}

/// Decodes a document. `None` if it does not describe a run.
pub(crate) fn record(document: &Value, fields: &IndexFields) -> Option<VisibilityRecord> {
    let text = |name: &str| document.get(name).and_then(Value::as_str);
    let number = |name: &str| document.get(name).and_then(Value::as_i64).unwrap_or_default();
    let time = |name: &str| text(name).and_then(Timestamp::from_rfc3339);
    let bytes = |name: &str| text(name).map(|text| STANDARD.decode(text));
    let pair = |first: &str, second: &str| Some((text(first)?.to_owned(), text(second).unwrap_or_default().to_owned()));

    let archetype = match document.get(ARCHETYPE) {
        Some(number) => Archetype(u16::try_from(number.as_u64()?).ok()?),
        None => Archetype::WORKFLOW,
    };
    let (workflow_id, run_id) = (text("WorkflowId")?, text("RunId")?);
    let business = BusinessKey {
        namespace_id: NamespaceId::from(text(NAMESPACE_ID)?),
        archetype,
        business_id: workflow_id.into(),
    };
    let status = text("ExecutionStatus")?;
    let start_time = time("StartTime")?;
    let search_attributes = match bytes(ATTRIBUTES) {
        Some(bytes) => SearchAttributes::decode(&*bytes.ok()?).ok()?,
        None => of_fields(document.as_object()?, fields),
    };
    let memo = match bytes(MEMO) {
        Some(bytes) => Message::decode(&*bytes.ok()?).ok()?,
        None => Default::default(),
    };
    Some(VisibilityRecord {
        key: ExecutionKey { business, run_id: run_id.into() },
        type_name: text("WorkflowType").unwrap_or_default().to_owned(),
        status: STATUSES.into_iter().find(|known| status_name(*known) == status)?,
        start_time,
        execution_time: time("ExecutionTime").unwrap_or(start_time),
        task_queue: text("TaskQueue").unwrap_or_default().to_owned(),
        closed: time("CloseTime").map(|close_time| ClosedRecord {
            close_time,
            history_length: number("HistoryLength"),
            history_size_bytes: number("HistorySizeBytes"),
            execution_duration: number("ExecutionDuration"),
            state_transition_count: number("StateTransitionCount"),
        }),
        parent: pair("ParentWorkflowId", "ParentRunId"),
        root: pair("RootWorkflowId", "RootRunId")
            .filter(|(workflow, run)| (&**workflow, &**run) != (workflow_id, run_id)),
        memo: Arc::new(memo),
        search_attributes: Arc::new(search_attributes),
    })
}

/// The attributes of a document that Temporal wrote. A list of keywords with one element looks like a keyword.
fn of_fields(document: &Map<String, Value>, fields: &IndexFields) -> SearchAttributes {
    let is_attribute = |name: &str| {
        let others = [NAMESPACE_ID, MEMO, MEMO_ENCODING, TASK_KEY, ARCHETYPE];
        !others.contains(&name) && SYSTEM.binary_search_by_key(&name, |(known, _)| known).is_err()
    };
    let kind_of = |name: &str, value: &Value| {
        if let Some(value_type) = predefined_type(name) {
            return Kind::of(value_type);
        }
        match fields.type_of(name)? {
            "boolean" => Some(Kind::Bool),
            "date_nanos" => Some(Kind::Datetime),
            "double" | "scaled_float" => Some(Kind::Double),
            "long" => Some(Kind::Int),
            "keyword" if value.is_array() => Some(Kind::KeywordList),
            "keyword" => Some(Kind::Keyword),
            "text" => Some(Kind::Text),
            _ => None,
        }
    };
    let attributes = document.iter().filter(|(name, value)| !value.is_null() && is_attribute(name));
    let indexed_fields = attributes.filter_map(|(name, value)| {
        let metadata = [("encoding", "json/plain"), ("type", kind_of(name, value)?.name())];
        let metadata = metadata.map(|(name, value)| (name.to_owned(), value.as_bytes().into())).into();
        Some((name.clone(), Payload { metadata, data: value.to_string().into(), ..Payload::default() }))
    });
    SearchAttributes { indexed_fields: indexed_fields.collect() }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use perdure_proto::api::enums::WorkflowExecutionStatus;
    use serde_json::json;

    use super::*;

    /// As Temporal writes it.
    fn of_temporal() -> Value {
        json!({
            "NamespaceId": "ns", "WorkflowId": "order-7", "RunId": "run", "WorkflowType": "Order",
            "StartTime": "2024-01-02T03:04:05.123456789Z", "ExecutionTime": "2024-01-02T03:04:05.123456789Z",
            "CloseTime": "2024-01-02T03:04:06Z", "ExecutionStatus": "Completed", "TaskQueue": "orders",
            "HistoryLength": 11, "RootWorkflowId": "order-7", "RootRunId": "run", "VisibilityTaskKey": "1~5",
            "BuildIds": ["a"], "Amount": 7, "Customer": "c",
        })
    }

    #[test]
    fn documents_of_temporal_are_records() {
        let fields = IndexFields::of(&json!({"Amount": {"type": "long"}, "Customer": {"type": "keyword"}}));
        let record = record(&of_temporal(), &fields).unwrap();
        assert_eq!(record.key, ExecutionKey::workflow(&NamespaceId::from("ns"), "order-7", "run"));
        assert_eq!((record.status, &record.root), (WorkflowExecutionStatus::Completed, &None));
        assert_eq!(record.start_time.as_nanos() % 1_000_000_000, 123_456_789);
        assert_eq!(record.closed.unwrap().history_length, 11);
        let found: Vec<(&str, Kind, Held)> = searchable(&record).collect();
        assert_eq!(
            found,
            [
                ("Amount", Kind::Int, Held::Int(7)),
                ("BuildIds", Kind::KeywordList, Held::Keywords(vec!["a".to_owned()])),
                ("Customer", Kind::Keyword, Held::Keyword("c".to_owned())),
            ]
        );
        // After a rewrite, dashboards see the same fields.
        let again = document(&record, &fields);
        for (name, value) in of_temporal().as_object().unwrap() {
            assert!(name == TASK_KEY || again[name] == *value, "{name}: {}", again[name]);
        }
    }

    #[test]
    fn foreign_documents_are_not_records() {
        for name in ["NamespaceId", "WorkflowId", "RunId", "ExecutionStatus", "StartTime"] {
            let mut document = of_temporal();
            document[name] = json!({});
            assert_eq!(record(&document, &IndexFields::default()), None, "{name}");
        }
    }

    #[test]
    fn long_ids_keep_their_runs_apart() {
        let key = |id: &str, run: &str| ExecutionKey::workflow(&NamespaceId::from("ns"), id, run);
        assert_eq!(id(&key("order-7", "run")), "order-7~run");
        let long = "é".repeat(600);
        let ids = [id(&key(&long, "a")), id(&key(&long, "b"))];
        assert_ne!(ids[0], ids[1]);
        assert!(ids.iter().all(|id| id.len() <= ID_MAX));
    }
}
