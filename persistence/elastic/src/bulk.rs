//! Bulk writes of versioned documents.

use bytes::Bytes;
use http::StatusCode;
use perdure_kernel::ExecutionKey;
use perdure_persistence::{Operation, StoreError, StoreErrorKind, StoreResult, VisibilityChange};
use serde_json::{Value, json};

use crate::{client::refusal, fields::IndexFields, record};

/// Maximum bytes per request, unless one document is larger. Temporal uses the same limit; servers accept 100 MiB.
const BYTES_MAX: usize = 16 << 20;

/// The version of a removed run. No version is higher.
const REMOVED: i64 = i64::MAX;

/// Which documents a write replaces.
#[derive(Clone, Copy, Debug)]
pub(crate) enum VersionRule {
    Older,
    OlderAndEqual,
}

/// The body of a request that deletes documents whatever their versions.
pub(crate) fn deletions(runs: &[ExecutionKey]) -> Bytes {
    let lines = runs.iter().map(|run| json!({"delete": {"_id": record::id(run)}}).to_string() + "\n");
    lines.collect::<String>().into()
}

/// Encodes changes as bulk request bodies.
pub(crate) fn bodies(changes: &[VisibilityChange], fields: &IndexFields, replaces: VersionRule) -> Vec<Bytes> {
    let version_type = match replaces {
        VersionRule::Older => "external",
        VersionRule::OlderAndEqual => "external_gte",
    };
    let mut bodies = Vec::new();
    let mut body = String::new();
    for change in changes {
        let about =
            |version: i64| json!({"_id": record::id(change.key()), "version": version, "version_type": version_type});
        let lines = match change {
            VisibilityChange::Put { record, version } => {
                format!("{}\n{}\n", json!({"index": about(*version)}), record::document(record, fields))
            }
            VisibilityChange::Remove { .. } => format!("{}\n", json!({"delete": about(REMOVED)})),
        };
        if !body.is_empty() && body.len() + lines.len() > BYTES_MAX {
            bodies.push(std::mem::take(&mut body).into());
        }
        body.push_str(&lines);
    }
    if !body.is_empty() {
        bodies.push(body.into());
    }
    bodies
}

/// Checks that every item of a request succeeded. A stale change counts as success, because a newer document exists.
pub(crate) fn done(answer: &Value) -> StoreResult<()> {
    let operation = Operation::WriteVisibility.name();
    let Some(items) = answer["items"].as_array() else {
        return Err(StoreError::new(StoreErrorKind::OutcomeUnknown, operation, "the bulk response lists no documents"));
    };
    for item in items.iter().filter_map(|item| item.as_object()?.values().next()) {
        let status = item["status"].as_u64().and_then(|status| StatusCode::from_u16(status.try_into().ok()?).ok());
        match status {
            Some(status) if status.is_success() || status == StatusCode::CONFLICT => {}
            // There was nothing to remove.
            Some(StatusCode::NOT_FOUND) if item["error"].is_null() => {}
            status => {
                let text = |name: &str| item["error"][name].as_str().unwrap_or_default();
                let reason = format!("{}: {}", text("type"), text("reason"));
                let kind = status.map_or(StoreErrorKind::OutcomeUnknown, |status| refusal(status, &reason));
                return Err(StoreError::new(kind, operation, format!("{}: {reason}", item["_id"])));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use perdure_kernel::NamespaceId;

    use super::*;

    #[test]
    fn requests_have_a_bound() {
        let run_id = "r".repeat(1 << 20);
        let key = |n: usize| ExecutionKey::workflow(&NamespaceId::from("ns"), &n.to_string(), &run_id);
        let changes: Vec<VisibilityChange> = (0..40).map(|n| VisibilityChange::Remove { key: key(n) }).collect();
        let bodies = bodies(&changes, &IndexFields::default(), VersionRule::Older);
        assert!(bodies.len() > 2 && bodies.iter().all(|body| body.len() <= BYTES_MAX));
        let lines = bodies.iter().map(|body| body.iter().filter(|byte| **byte == b'\n').count());
        assert_eq!(lines.sum::<usize>(), 40);
    }

    #[test]
    fn an_answer_is_read_item_by_item() {
        let item =
            |status: u16, error: Value| json!({"items": [{"index": {"_id": "a", "status": status, "error": error}}]});
        let refused = |kind: &str| json!({"type": kind, "reason": "r"});
        for (answer, expected) in [
            (item(201, Value::Null), None),
            (item(409, refused("version_conflict_engine_exception")), None),
            (item(404, Value::Null), None),
            (item(404, refused("index_not_found_exception")), Some(StoreErrorKind::Unavailable)),
            (item(429, refused("es_rejected_execution_exception")), Some(StoreErrorKind::Unavailable)),
            (item(403, refused("cluster_block_exception")), Some(StoreErrorKind::ReadOnly)),
            (item(400, refused("mapper_parsing_exception")), Some(StoreErrorKind::Corrupt)),
            (json!({}), Some(StoreErrorKind::OutcomeUnknown)),
        ] {
            assert_eq!(done(&answer).err().map(|error| error.kind), expected, "{answer}");
        }
    }
}
