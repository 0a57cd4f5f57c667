//! Loads [`Settings`] from a file's text and from flags.

use std::collections::BTreeSet;

use perdure_api::enums::TaskQueueType;

use crate::{
    Constraints, DynamicConfigError, KnownKey, Scope, Settings, Value, Warning,
    error::Place,
    keys::{known_key, nearest_key, retired_key},
    node::{self, Data, YamlNode},
    problem::{Cause, Position, Problem, Problems},
    served::{self, SERVED},
    settings::ConstrainedValue,
    wrapped,
};

/// A value for a key, without constraints.
#[derive(Clone, Debug, PartialEq)]
pub struct Assignment {
    /// The key, which is case-insensitive.
    pub key: String,
    /// Its value.
    pub value: Value,
}

/// The sources of a configuration, in ascending precedence.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sources<'a> {
    /// Values that replace the built-in defaults.
    pub defaults: &'a [Assignment],
    /// Text of a file in Temporal's format.
    pub file: Option<&'a str>,
    /// Values that replace all of the file's entries for their keys.
    pub overrides: &'a [Assignment],
}

/// An accepted configuration.
#[derive(Clone, Debug, Default)]
pub struct Loaded {
    /// The resulting settings.
    pub settings: Settings,
    /// Warnings in source order, without duplicates.
    pub warnings: Vec<Warning>,
}

/// Loads a configuration. Anything that could be misinterpreted is an error. Anything without effect is a warning,
/// including unknown keys, because files outlive the releases that they were written for.
pub fn load(sources: Sources<'_>) -> Result<Loaded, DynamicConfigError> {
    let mut loader = Loader::new();
    if let Some(text) = sources.file {
        loader.file(text);
        for error in std::mem::take(&mut loader.errors) {
            loader.tolerate(error)?;
        }
    }
    for Assignment { key, value } in sources.defaults {
        // Append after the file's entries: among entries with equal constraints, the first wins.
        loader.assign(key, value, |entries, entry| entries.push(entry))?;
    }
    for Assignment { key, value } in sources.overrides {
        let assigned = loader.assign(key, value, |entries, entry| *entries = vec![entry]);
        assigned.or_else(|error| loader.tolerate(error))?;
    }
    Ok(Loaded { settings: Settings::new(loader.entries), warnings: loader.warnings })
}

/// Returns every error and warning that [`load`] would find in a file, in file order.
pub(crate) fn check(text: &str) -> Vec<Problem> {
    let mut loader = Loader::new();
    loader.file(text);
    loader.into_problems()
}

/// Like [`check`], for a subtree of a file.
pub(crate) fn check_node(node: YamlNode) -> Vec<Problem> {
    let mut loader = Loader::new();
    loader.root(node);
    loader.into_problems()
}

impl Assignment {
    /// Reads `KEY=VALUE` with a JSON value, as `--dynamic-config-value` takes it.
    pub fn from_flag(text: &str) -> Result<Self, DynamicConfigError> {
        let flag = |problem: String| DynamicConfigError::Flag(format!("{text:?}: {problem}"));
        let (key, value) = text.split_once('=').ok_or_else(|| flag("missing '=' between key and value".to_owned()))?;
        if key.is_empty() {
            return Err(flag("missing key before '='".to_owned()));
        }
        let value = Value::from_json(value)
            .map_err(|error| flag(format!("the value must be JSON ({error}); text needs quotes: '{key}=\"text\"'")))?;
        Ok(Self { key: key.to_owned(), value })
    }
}

/// The shape of an entry, for error messages.
const ENTRY: &str = "{value, constraints}";

/// An element of a key's list.
struct FileEntry<'a> {
    value: &'a YamlNode,
    constraints: &'a [node::MapEntry],
}

impl<'a> FileEntry<'a> {
    fn read(entry: &'a YamlNode) -> Result<Self, DynamicConfigError> {
        let Data::Map(fields) = &entry.data else {
            return Err(malformed(entry.at, format!("an element of a key's list is {ENTRY}, not {entry}")));
        };
        let mut value = None;
        let mut constraints: &[node::MapEntry] = &[];
        for field in fields {
            match (field.key.as_str(), &field.node.data) {
                ("value", _) => value = Some(&field.node),
                ("constraints", Data::Map(given)) => constraints = given,
                ("constraints", Data::Null) => {}
                ("constraints", Data::Scalar(..) | Data::List(_)) => {
                    let given = &field.node;
                    return Err(malformed(given.at, format!("constraints takes names and values, not {given}")));
                }
                (other, _) => {
                    return Err(malformed(field.at, format!("unknown field {other:?}; an element is {ENTRY}")));
                }
            }
        }
        let value = value.ok_or_else(|| malformed(entry.at, format!("value is missing; an element is {ENTRY}")))?;
        Ok(Self { value, constraints })
    }
}

fn malformed(at: Position, problem: String) -> DynamicConfigError {
    DynamicConfigError::Form { at: Place(Some(at)), problem }
}

/// The result of resolving a key's name.
enum ResolvedKey {
    Served(usize, KnownKey),
    Fixed(KnownKey, &'static Value),
    /// A current or retired Temporal key that has no effect here.
    NoEffect,
}

struct Loader {
    entries: Vec<Vec<ConstrainedValue>>,
    errors: Vec<DynamicConfigError>,
    warnings: Vec<Warning>,
    /// The messages of `warnings`, for deduplication.
    warned: BTreeSet<String>,
}

impl Loader {
    fn new() -> Self {
        Self {
            entries: vec![Vec::new(); SERVED.len()],
            errors: Vec::new(),
            warnings: Vec::new(),
            warned: BTreeSet::new(),
        }
    }

    /// Reads a whole file, collecting errors instead of stopping at the first.
    fn file(&mut self, text: &str) {
        let mut problems = Problems::default();
        let root = YamlNode::parse(text, 0, &mut problems);
        for problem in problems.into_sorted() {
            self.malformed(problem.at, problem.cause.to_string());
        }
        let Some(root) = root else { return };
        match wrapped::instead(&root) {
            Some(instead) => self.malformed(root.at, instead.to_owned()),
            None => self.root(root),
        }
    }

    fn root(&mut self, root: YamlNode) {
        let given = root.to_string();
        let keys = match root.data {
            Data::Map(keys) => keys,
            Data::Null => Vec::new(),
            Data::Scalar(..) | Data::List(_) => {
                self.malformed(root.at, format!("the file takes keys with lists of {ENTRY}, not {given}"));
                Vec::new()
            }
        };
        let mut seen = vec![false; SERVED.len()];
        for node::MapEntry { key, at, node } in &keys {
            let entries = match &node.data {
                Data::List(entries) => entries.as_slice(),
                Data::Null => &[],
                Data::Scalar(..) | Data::Map(_) => {
                    self.malformed(node.at, format!("{key} takes a list of {ENTRY}, not {node}"));
                    &[]
                }
            };
            if let Err(error) = self.key(key, Place(Some(*at)), entries, &mut seen) {
                self.errors.push(error);
            }
        }
    }

    fn key(&mut self, key: &str, at: Place, entries: &[YamlNode], seen: &mut [bool]) -> Result<(), DynamicConfigError> {
        let target = self.target(key, at)?;
        if let ResolvedKey::Served(slot, known) = target
            && std::mem::replace(&mut seen[slot], true)
        {
            return Err(DynamicConfigError::Twice { at, key: known.name });
        }
        for entry in entries {
            if let Err(error) = self.file_entry(&target, entry) {
                self.errors.push(error);
            }
        }
        Ok(())
    }

    fn file_entry(&mut self, target: &ResolvedKey, entry: &YamlNode) -> Result<(), DynamicConfigError> {
        let FileEntry { value, constraints } = FileEntry::read(entry)?;
        let at = Place(Some(value.at));
        let value = &value.value();
        match target {
            ResolvedKey::Served(slot, known) => {
                let setting = typed(*slot, value, at)?;
                match read_constraints(*known, constraints)? {
                    Ok(constraints) => self.entries[*slot].push(ConstrainedValue { constraints, setting }),
                    Err(problem) => {
                        let at = Place(Some(entry.at));
                        self.warn(Warning::NeverApplies { key: known.name, at, problem });
                    }
                }
            }
            ResolvedKey::Fixed(known, fixed) => self.check_fixed(*known, fixed, value, at)?,
            ResolvedKey::NoEffect => {}
        }
        Ok(())
    }

    /// All errors and warnings, in file order.
    fn into_problems(self) -> Vec<Problem> {
        let mut problems = Problems::default();
        for error in self.errors {
            problems.add(error.place().unwrap_or_default(), Cause::Dynamic(error));
        }
        for warning in self.warnings {
            problems.add(warning.place().unwrap_or_default(), Cause::DynamicWarning(warning));
        }
        problems.into_sorted()
    }

    fn malformed(&mut self, at: Position, problem: String) {
        self.errors.push(malformed(at, problem));
    }

    fn assign(
        &mut self,
        key: &str,
        value: &Value,
        put: impl Fn(&mut Vec<ConstrainedValue>, ConstrainedValue),
    ) -> Result<(), DynamicConfigError> {
        let at = Place(None);
        match self.target(key, at)? {
            ResolvedKey::Served(slot, _) => {
                let setting = typed(slot, value, at)?;
                put(&mut self.entries[slot], ConstrainedValue { constraints: Constraints::default(), setting });
            }
            ResolvedKey::Fixed(known, fixed) => self.check_fixed(known, fixed, value, at)?,
            ResolvedKey::NoEffect => {}
        }
        Ok(())
    }

    /// Resolves a key's name, and warns if it is retired or unsupported.
    fn target(&mut self, key: &str, at: Place) -> Result<ResolvedKey, DynamicConfigError> {
        let Some(known) = known_key(key) else {
            let Some(retired) = retired_key(key) else {
                let suggestion = nearest_key(key);
                return Err(DynamicConfigError::UnknownKey { at, key: key.to_owned(), suggestion });
            };
            self.warn(Warning::Retired { key: retired.name, at, last_release: retired.last_release });
            return Ok(ResolvedKey::NoEffect);
        };
        if let Some(slot) = served::slot(key) {
            return Ok(ResolvedKey::Served(slot, known));
        }
        if let Some(fixed) = served::fixed(key) {
            return Ok(ResolvedKey::Fixed(known, fixed));
        }
        self.warn(Warning::NotServed { key: known.name, at });
        Ok(ResolvedKey::NoEffect)
    }

    fn check_fixed(
        &mut self,
        known: KnownKey,
        fixed: &Value,
        value: &Value,
        at: Place,
    ) -> Result<(), DynamicConfigError> {
        let (given, takes) = match fixed {
            Value::Bool(_) => (value.as_bool().map(Value::Bool), "true or false"),
            _ => (value.as_int().map(Value::Int), "a whole number"),
        };
        if given.ok_or_else(|| wrong(known.name, takes, value, at))? != *fixed {
            self.warn(Warning::Fixed { key: known.name, at, fixed: fixed.to_string() });
        }
        Ok(())
    }

    /// Downgrades an unknown-key error to a warning.
    fn tolerate(&mut self, error: DynamicConfigError) -> Result<(), DynamicConfigError> {
        match error {
            DynamicConfigError::UnknownKey { at, key, suggestion } => {
                self.warn(Warning::UnknownKey { at, key, suggestion });
                Ok(())
            }
            other => Err(other),
        }
    }

    fn warn(&mut self, warning: Warning) {
        // Report each warning once, whatever its source.
        if self.warned.insert(warning.to_string()) {
            self.warnings.push(warning);
        }
    }
}

fn typed(slot: usize, value: &Value, at: Place) -> Result<served::Setting, DynamicConfigError> {
    let served = &SERVED[slot];
    served::read(served, value).map_err(|wanted| wrong(served.name, wanted, value, at))
}

fn wrong(key: &'static str, wanted: &'static str, value: &Value, at: Place) -> DynamicConfigError {
    DynamicConfigError::Value { at, key, wanted, given: value.to_string() }
}

/// Reads an entry's constraints. The inner error explains why no lookup can match them.
fn read_constraints(
    key: KnownKey,
    given: &[node::MapEntry],
) -> Result<Result<Constraints, String>, DynamicConfigError> {
    let mut constraints = Constraints::default();
    let mut never = None;
    for node::MapEntry { key: name, at, node } in given {
        let refuse = |problem: String| DynamicConfigError::Constraint { at: Place(Some(*at)), key: key.name, problem };
        let value = &node.value();
        let text = || match value {
            Value::Text(text) => Ok((!text.is_empty()).then(|| text.clone())),
            Value::Null | Value::Bool(_) | Value::Int(_) | Value::Float(_) | Value::List(_) | Value::Map(_) => {
                Err(refuse(format!("constraint {name} takes text, not {value}")))
            }
        };
        // A lookup only uses the constraints in the key's scope.
        let fits = match name.to_ascii_lowercase().as_str() {
            "namespace" => {
                constraints.namespace = text()?;
                matches!(key.scope, Scope::Namespace | Scope::TaskQueue | Scope::Destination)
            }
            "taskqueuename" => {
                constraints.task_queue = text()?;
                key.scope == Scope::TaskQueue
            }
            "tasktype" => {
                constraints.task_type = Some(task_type(value).ok_or_else(|| {
                    refuse(format!("constraint {name} takes Workflow, Activity or Nexus, not {value}"))
                })?);
                key.scope == Scope::TaskQueue
            }
            "namespaceid" => text().map(|_| key.scope == Scope::NamespaceId)?,
            "destination" => text().map(|_| key.scope == Scope::Destination)?,
            "chasmtasktype" => text().map(|_| key.scope == Scope::ChasmTaskType)?,
            "shardid" => key.scope == Scope::Shard,
            "historytasktype" => key.scope == Scope::HistoryTaskType,
            _ => return Err(refuse(format!("unknown constraint {name:?}"))),
        };
        if !fits {
            never.get_or_insert_with(|| format!("the key cannot be constrained by {name}"));
        }
    }
    let Constraints { namespace, task_queue, task_type } = &constraints;
    if task_type.is_some() && (namespace.is_none() || task_queue.is_none()) {
        never.get_or_insert_with(|| "taskType needs namespace and taskQueueName beside it".to_owned());
    }
    Ok(never.map_or(Ok(constraints), Err))
}

fn task_type(value: &Value) -> Option<TaskQueueType> {
    const TYPES: [(&str, TaskQueueType); 3] =
        [("Workflow", TaskQueueType::Workflow), ("Activity", TaskQueueType::Activity), ("Nexus", TaskQueueType::Nexus)];
    match value {
        Value::Text(text) => TYPES
            .iter()
            .find(|(name, kind)| text.eq_ignore_ascii_case(name) || text == kind.as_str_name())
            .map(|(_, kind)| *kind),
        Value::Int(number) => TYPES.iter().find(|(_, kind)| i64::from(*kind as i32) == *number).map(|(_, kind)| *kind),
        Value::Null | Value::Bool(_) | Value::Float(_) | Value::List(_) | Value::Map(_) => None,
    }
}
