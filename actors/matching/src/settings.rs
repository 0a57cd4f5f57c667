//! Task queue settings for matching.

pub use perdure_kernel::settings::{Partitions, QueueSettings};
use perdure_rpc::QueueName;
use perdure_task_queue::workers::RegistrySettings;

/// The source of settings. It is read repeatedly, so that changes take effect.
pub trait SettingsSource: Send + Sync + 'static {
    /// Settings of a queue in the namespace of that name.
    fn queue(&self, namespace: &str, queue: &QueueName) -> QueueSettings;

    /// A queue's partition counts. Read on every call.
    fn partitions(&self, namespace: &str, queue: &QueueName) -> Partitions;

    /// Limits of the worker registry.
    fn workers(&self) -> RegistrySettings {
        RegistrySettings::default()
    }
}

/// The same settings for every queue.
#[derive(Clone, Debug, Default)]
pub struct FixedSettings {
    /// The settings of each partition.
    pub queue: QueueSettings,
    /// The partition counts.
    pub partitions: Partitions,
}

impl SettingsSource for FixedSettings {
    fn queue(&self, _namespace: &str, _queue: &QueueName) -> QueueSettings {
        self.queue.clone()
    }

    fn partitions(&self, _namespace: &str, _queue: &QueueName) -> Partitions {
        self.partitions.clone()
    }
}
