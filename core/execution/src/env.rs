//! What a decision may depend on besides state and input.

use std::time::Duration;

use perdure_kernel::{Limits, Namespace, Random, Timestamp};

/// A machine's environment, fixed for the duration of one decision.
pub struct Env<'a> {
    /// The current time.
    pub now: Timestamp,
    /// The execution's namespace with its limits.
    pub namespace: &'a Namespace,
    /// Source of run ids and jitter.
    pub random: &'a mut dyn Random,
}

impl Env<'_> {
    /// The effective limits.
    pub fn limits(&self) -> &Limits {
        &self.namespace.limits
    }

    /// A new run id. Ids are time-ordered, which gives every store better index locality.
    pub fn run_id(&mut self) -> String {
        self.random.timed_uuid(self.now)
    }

    /// When retention deletes an execution that closes now.
    pub(crate) fn deletion_time(&mut self) -> Timestamp {
        let jitter = self.up_to(self.limits().retention_jitter_max);
        self.now + self.namespace.retention + jitter
    }

    /// When to archive an execution that closes now.
    pub(crate) fn archive_time(&mut self) -> Timestamp {
        let delay = self.up_to(self.limits().archive_delay_max.min(self.namespace.retention));
        self.now + delay
    }

    /// A random duration shorter than `most`.
    pub(crate) fn up_to(&mut self, most: Duration) -> Duration {
        Duration::from_nanos(self.random.below(u64::try_from(most.as_nanos()).unwrap_or(u64::MAX)))
    }
}
