//! A snapshot of the dynamic configuration, and typed lookups in it.

use std::{collections::BTreeMap, fmt};

use perdure_api::enums::TaskQueueType;
use perdure_kernel::{
    Limits, RequestLimits,
    limits::RequestSettings,
    settings::{Group, QueueSettings},
};

use crate::{
    At, Constraints,
    served::{SERVED, Setting, written},
};

/// An immutable snapshot of the dynamic configuration. The default has no entries: every key has its
/// default value.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Settings {
    version: u64,
    /// Entries by key name. Few keys have any.
    entries: BTreeMap<&'static str, Vec<ConstrainedValue>>,
}

/// A value and its constraints.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ConstrainedValue {
    pub(crate) constraints: Constraints,
    pub(crate) setting: Setting,
}

impl Settings {
    /// `entries` is in the order of [`SERVED`].
    pub(crate) fn new(entries: Vec<Vec<ConstrainedValue>>) -> Self {
        let named = SERVED.iter().map(|served| served.name).zip(entries);
        Self { version: 0, entries: named.filter(|(_, entries)| !entries.is_empty()).collect() }
    }

    pub(crate) fn with_version(self, version: u64) -> Self {
        Self { version, ..self }
    }

    /// Incremented by every replacement in a [`crate::DynamicConfig`]. Values derived from the same version are still
    /// valid.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Reads a group's settings for the scope `at`.
    pub fn read<G: Group>(&self, at: At<'_>) -> G {
        G::read(|key| {
            let found = at.find(self.entries.get(key)?, |entry| &entry.constraints)?;
            Some(&found.setting)
        })
    }

    /// The limits in effect for a namespace.
    pub fn limits(&self, namespace: &str) -> Limits {
        Limits { requests: self.request_limits(namespace, 1), ..self.read(At::Namespace(namespace)) }
    }

    /// A namespace's admission limits on one of the cluster's `frontends`.
    pub fn request_limits(&self, namespace: &str, frontends: usize) -> RequestLimits {
        self.read::<RequestSettings>(At::Namespace(namespace)).limits(frontends)
    }

    /// The settings of a task queue.
    pub fn task_queue(&self, namespace: &str, name: &str, kind: TaskQueueType) -> QueueSettings {
        self.read(At::TaskQueue { namespace, name, kind })
    }
}

impl fmt::Display for Settings {
    /// Prints every supported key with its entries, in file syntax. Keys without entries show their default.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for served in SERVED.iter() {
            writeln!(f, "# {}", served.feeds)?;
            writeln!(f, "{}:", served.name)?;
            let entries = self.entries.get(served.name).map(Vec::as_slice).unwrap_or_default();
            for entry in entries {
                write!(f, "  - value: {}", written(&entry.setting))?;
                if entry.constraints.is_empty() {
                    writeln!(f)?;
                } else {
                    writeln!(f, "\n    constraints: {}", entry.constraints)?;
                }
            }
            if !entries.iter().any(|entry| entry.constraints.is_empty()) {
                writeln!(f, "  - value: {} # default", written(&served.default))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use perdure_kernel::settings::{ConnectionSettings, Partitions};

    use super::*;

    #[test]
    fn without_entries_everything_is_the_default() {
        let settings = Settings::default();
        assert_eq!(settings.limits("any"), Limits::default());
        assert_eq!(settings.task_queue("any", "queue", TaskQueueType::Workflow), QueueSettings::default());
        assert_eq!(settings.read::<Partitions>(At::Server), Partitions { read: 4, write: 4 });
        assert_eq!(settings.read::<ConnectionSettings>(At::Server).ping_interval, Duration::from_secs(60));
    }
}
