//! Encodes the visibility changes of commits as the single argument of `perdure_write_lists`.

use std::fmt::Write;

use perdure_kernel::ExecutionKey;
use perdure_persistence::shard::{ExecutionOp, ShardCommit, VisibilityWrite};

use crate::{
    hex,
    key::short_run,
    visibility::{
        attributes,
        record::{numbers, texts},
        value,
    },
};

/// Encodes the commits' visibility changes. `None` if there are none.
pub(in crate::postgres) fn changes(commits: &[&ShardCommit]) -> Option<String> {
    let mut changes = Changes::default();
    for write in commits.iter().flat_map(|commit| &commit.executions) {
        match &write.op {
            ExecutionOp::Put { expected_version, visibility: Some(shown), .. } => {
                changes.put(shown, expected_version.is_none());
            }
            ExecutionOp::Put { visibility: None, .. } => {}
            ExecutionOp::Delete => changes.remove(&write.key),
        }
    }
    changes.into_json()
}

/// Encodes the deletion of these runs' rows.
pub(super) fn removal(runs: &[ExecutionKey]) -> Option<String> {
    let mut changes = Changes::default();
    runs.iter().for_each(|run| changes.remove(run));
    changes.into_json()
}

/// JSON arrays without their brackets. They hold only numbers and hexadecimal bytes, so nothing needs escaping.
#[derive(Default)]
struct Changes {
    removed: String,
    cleared: String,
    rows: String,
    is_valued: bool,
}

impl Changes {
    fn remove(&mut self, run: &ExecutionKey) {
        let run = short_run(run);
        element(&mut self.removed, &run);
        element(&mut self.cleared, &run);
    }

    /// `is_new`: the run has no search attributes yet.
    fn put(&mut self, shown: &VisibilityWrite, is_new: bool) {
        let run = short_run(&shown.record.key);
        let values = if shown.attributes_changed || is_new { attributes::rows(&shown.record) } else { Vec::new() };
        if shown.attributes_changed && !is_new {
            element(&mut self.cleared, &run);
        }
        let mut row = Object::new(&mut self.rows);
        row.bytes("run", Some(&run));
        texts(&shown.record).iter().for_each(|(name, value)| row.bytes(name, value.as_deref()));
        numbers(&shown.record).iter().for_each(|(name, value)| row.int(name, *value));
        if !values.is_empty() {
            self.is_valued = true;
            let mut list = String::new();
            for value in values {
                let mut object = Object::new(&mut list);
                object.bytes("field", Some(&value::name(value.field.as_bytes())));
                object.int("position", Some(value.position));
                object.bytes("value", value.value.as_ref().map(value::attribute).as_deref());
                object.end();
            }
            row.raw("values", &format!("[{list}]"));
        }
        row.end();
    }

    fn into_json(self) -> Option<String> {
        let Self { removed, cleared, rows, is_valued } = self;
        let mut json = String::with_capacity(removed.len() + cleared.len() + rows.len() + 64);
        let mut object = Object::new(&mut json);
        for (name, list) in [("removed", removed), ("cleared", cleared), ("rows", rows)] {
            if !list.is_empty() {
                object.raw(name, &format!("[{list}]"));
            }
        }
        if is_valued {
            object.raw("valued", "true");
        }
        let is_empty = object.is_empty;
        object.end();
        (!is_empty).then_some(json)
    }
}

/// An object in a JSON array. Null fields are omitted.
struct Object<'a> {
    json: &'a mut String,
    is_empty: bool,
}

impl<'a> Object<'a> {
    fn new(json: &'a mut String) -> Self {
        json.push_str(if json.is_empty() { "{" } else { ",{" });
        Self { json, is_empty: true }
    }

    fn raw(&mut self, name: &str, value: &str) {
        let comma = if std::mem::take(&mut self.is_empty) { "" } else { "," };
        // Writing to a string does not fail.
        let _ = write!(self.json, "{comma}\"{name}\":{value}");
    }

    fn bytes(&mut self, name: &str, value: Option<&[u8]>) {
        if let Some(value) = value {
            self.raw(name, "");
            hex(self.json, value);
        }
    }

    fn int(&mut self, name: &str, value: Option<i64>) {
        if let Some(value) = value {
            self.raw(name, "");
            let _ = write!(self.json, "{value}");
        }
    }

    fn end(self) {
        self.json.push('}');
    }
}

/// Bytes as an element of an array.
fn element(json: &mut String, value: &[u8]) {
    if !json.is_empty() {
        json.push(',');
    }
    hex(json, value);
}

/// Appends bytes as a JSON string in PostgreSQL's `bytea` hex format.
fn hex(json: &mut String, bytes: &[u8]) {
    json.push_str("\"\\\\x");
    hex::push(json, bytes);
    json.push('"');
}
