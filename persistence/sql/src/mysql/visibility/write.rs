//! Visibility writes of commits.

use perdure_kernel::{ExecutionKey, VisibilityRecord};
use perdure_persistence::shard::{ExecutionOp, ShardCommit};

use super::super::script::{MultiRowStatement, SqlScript, SqlValue, by_keys};
use crate::{
    key::short_run,
    visibility::{
        attributes::{self, AttributeRow},
        record::{numbers, scope_of, texts},
        value,
    },
};

/// How many numbers `closing` keeps. Fewer transactions than this can overtake one that closes a run. Clustered servers
/// may auto-increment in steps. This value is divisible by every step up to ten, so the number to prune is one that was
/// assigned.
pub(super) const CLOSINGS_KEPT: i64 = 5_040;

/// Allocates this transaction's number, and prunes the one [`CLOSINGS_KEPT`] before it.
const CLOSE: [&str; 3] = [
    "INSERT INTO closing () VALUES ()",
    "SET @closing = CAST(last_insert_id() AS SIGNED)",
    "DELETE t FROM closing AS t FORCE INDEX (PRIMARY) WHERE t.number = @closing - ?",
];

// The columns after `closed_number` are in the order of `texts` and `numbers`.
static PUT: MultiRowStatement = MultiRowStatement {
    head: "INSERT INTO visibility (run, run_order, closed_number, scope, workflow_id, run_id, type_name, task_queue, \
         parent_workflow_id, parent_run_id, root_workflow_id, root_run_id, memo, attributes, archetype, start_time, \
         execution_time, status, list_time, history_length, history_size_bytes, execution_duration, \
         state_transition_count) VALUES ",
    group: "(?,?,IF(?,@closing,NULL),?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?)",
    between: ",",
    tail: " ON DUPLICATE KEY UPDATE scope = VALUES(scope), type_name = VALUES(type_name), \
         task_queue = VALUES(task_queue), parent_workflow_id = VALUES(parent_workflow_id), \
         parent_run_id = VALUES(parent_run_id), root_workflow_id = VALUES(root_workflow_id), \
         root_run_id = VALUES(root_run_id), start_time = VALUES(start_time), execution_time = VALUES(execution_time), \
         memo = VALUES(memo), attributes = VALUES(attributes), status = VALUES(status), list_time = VALUES(list_time), \
         history_length = VALUES(history_length), history_size_bytes = VALUES(history_size_bytes), \
         execution_duration = VALUES(execution_duration), state_transition_count = VALUES(state_transition_count), \
         closed_number = coalesce(closed_number, VALUES(closed_number))",
};
static PUT_ATTRIBUTES: MultiRowStatement = MultiRowStatement {
    head: "INSERT INTO visibility_attribute (run, field, position, scope, value) VALUES ",
    group: "(?,?,?,?,?)",
    between: ",",
    tail: " ON DUPLICATE KEY UPDATE scope = VALUES(scope), value = VALUES(value)",
};
static DELETE: MultiRowStatement = by_keys!("DELETE t", "visibility", "run");
static DELETE_ATTRIBUTES: MultiRowStatement = by_keys!("DELETE t", "visibility_attribute", "run");

/// Adds the commits' visibility changes to the script.
pub(in crate::mysql) fn write(commits: &[&ShardCommit], script: &mut SqlScript) {
    let (mut removed, mut cleared, mut shown, mut values) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for write in commits.iter().flat_map(|commit| &commit.executions) {
        let run = short_run(&write.key);
        match &write.op {
            ExecutionOp::Put { expected_version, visibility: Some(now), .. } => {
                let is_new = expected_version.is_none();
                if now.attributes_changed || is_new {
                    values
                        .extend(attributes::rows(&now.record).into_iter().map(|row| (run.clone(), &*now.record, row)));
                }
                if now.attributes_changed && !is_new {
                    cleared.push(run.clone());
                }
                shown.push((run, &*now.record));
            }
            ExecutionOp::Put { visibility: None, .. } => {}
            ExecutionOp::Delete => removed.push(run),
        }
    }
    delete(&removed, &cleared, script);
    if shown.iter().any(|(_, record)| record.closed.is_some()) {
        CLOSE.iter().for_each(|statement| script.add(statement, &[CLOSINGS_KEPT.into()]));
    }
    script.repeat(&PUT, shown.iter().map(|(run, record)| row(run, record)));
    script.repeat(&PUT_ATTRIBUTES, values.iter().map(|(run, record, row)| attribute(run, record, row)));
}

/// Builds a script that deletes the rows of these runs.
pub(super) fn removal(runs: &[ExecutionKey]) -> SqlScript {
    let mut script = SqlScript::transaction();
    let runs: Vec<Vec<u8>> = runs.iter().map(short_run).collect();
    delete(&runs, &[], &mut script);
    script.commit();
    script
}

/// Deletes the rows of the `removed` runs, and only the search attributes of the `cleared` ones.
fn delete(removed: &[Vec<u8>], cleared: &[Vec<u8>], script: &mut SqlScript) {
    script.repeat(&DELETE, removed.iter().map(|run| [run.into()]));
    script.repeat(&DELETE_ATTRIBUTES, removed.iter().chain(cleared).map(|run| [run.into()]));
}

fn row<'a>(run: &'a [u8], record: &VisibilityRecord) -> [SqlValue<'a>; 23] {
    let mut texts = texts(record).into_iter().map(|(_, value)| SqlValue::from(value));
    let mut numbers = numbers(record).into_iter().map(|(_, value)| SqlValue::from(value));
    let closed = i64::from(record.closed.is_some());
    let mut first = [SqlValue::from(run), value::run_order(&record.key.run_id).into(), closed.into()].into_iter();
    std::array::from_fn(|_| first.next().or_else(|| texts.next()).or_else(|| numbers.next()).unwrap_or(SqlValue::Null))
}

fn attribute<'a>(run: &'a [u8], record: &VisibilityRecord, row: &AttributeRow) -> [SqlValue<'a>; 5] {
    let scope = value::name(&scope_of(record));
    let field = value::name(row.field.as_bytes());
    [run.into(), field.into(), row.position.into(), scope.into(), row.value.as_ref().map(value::attribute).into()]
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use perdure_kernel::Timestamp;
    use perdure_proto::api::enums::WorkflowExecutionStatus;

    use super::*;

    #[test]
    fn columns_are_written_in_their_places() {
        let record = VisibilityRecord {
            key: ExecutionKey::workflow(&"namespace".into(), "id", "run"),
            type_name: String::new(),
            status: WorkflowExecutionStatus::Running,
            start_time: Timestamp::from_nanos(1),
            execution_time: Timestamp::from_nanos(1),
            task_queue: String::new(),
            closed: None,
            parent: None,
            root: None,
            memo: Arc::default(),
            search_attributes: Arc::default(),
        };
        let names = texts(&record).map(|(name, _)| name).into_iter().chain(numbers(&record).map(|(name, _)| name));
        let names: Vec<&str> = ["run", "run_order", "closed_number"].into_iter().chain(names).collect();
        assert!(PUT.head.contains(&format!("({})", names.join(", "))), "{names:?}");
        assert_eq!(PUT.group.matches('?').count(), names.len());
    }
}
