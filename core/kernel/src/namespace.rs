//! A namespace's settings as plain values, for state machines and request handlers.

use std::{collections::BTreeMap, time::Duration};

use perdure_api::{
    enums::{IndexedValueType, NamespaceState},
    rules::WorkflowRule,
};

use crate::{Limits, NamespaceId};

/// A namespace's current or former archive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamespaceArchive {
    /// The archive's URI; empty if archival was never configured.
    pub uri: String,
    /// Whether closed workflows are currently archived.
    pub enabled: bool,
}

/// A snapshot of a namespace. Snapshots are shared behind `Arc` and replaced whole when settings change.
#[derive(Clone, Debug, PartialEq)]
pub struct Namespace {
    /// Immutable id.
    pub id: NamespaceId,
    /// Incremented on every change to the namespace's record.
    pub version: i64,
    /// Current name.
    pub name: String,
    /// Lifecycle state.
    pub state: NamespaceState,
    /// How long closed executions are kept.
    pub retention: Duration,
    /// Binary checksums whose workflow tasks are rejected, each with its reason.
    pub bad_binaries: BTreeMap<String, String>,
    /// Custom search attributes by the name users give them.
    pub search_attributes: BTreeMap<String, IndexedValueType>,
    /// Workflow rules by their id.
    pub workflow_rules: BTreeMap<String, WorkflowRule>,
    /// The archive of its histories.
    pub history_archive: NamespaceArchive,
    /// The archive of its visibility records.
    pub visibility_archive: NamespaceArchive,
    /// The limits in effect.
    pub limits: Limits,
}

impl Namespace {
    /// A registered namespace with default limits and a day of retention. For tests and first start.
    pub fn new(id: NamespaceId, name: impl Into<String>) -> Self {
        Self {
            id,
            version: 0,
            name: name.into(),
            state: NamespaceState::Registered,
            retention: Duration::from_secs(24 * 3600),
            bad_binaries: BTreeMap::new(),
            search_attributes: BTreeMap::new(),
            workflow_rules: BTreeMap::new(),
            history_archive: NamespaceArchive::default(),
            visibility_archive: NamespaceArchive::default(),
            limits: Limits::default(),
        }
    }

    /// Whether closed workflows are archived.
    pub fn archives(&self) -> bool {
        self.history_archive.enabled || self.visibility_archive.enabled
    }
}
