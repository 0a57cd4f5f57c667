//! How many nodes run each service, for dividing cluster-wide limits.

use std::sync::atomic::{AtomicUsize, Ordering};

use perdure_membership::{Service, View};

/// The services that have cluster-wide limits.
const COUNTED: [Service; 4] = [Service::Frontend, Service::History, Service::Matching, Service::Worker];

/// Counts from the latest membership view.
#[derive(Debug, Default)]
pub(super) struct MemberCounts([AtomicUsize; COUNTED.len()]);

impl MemberCounts {
    /// Nodes that run `service`; at least 1, because this node is asking.
    pub(super) fn count(&self, service: Service) -> usize {
        let found = COUNTED.iter().zip(&self.0).find(|(counted, _)| **counted == service);
        found.map_or(1, |(_, count)| count.load(Ordering::Relaxed).max(1))
    }

    pub(super) fn update(&self, view: &View) {
        for (service, count) in COUNTED.into_iter().zip(&self.0) {
            count.store(view.members().iter().filter(|member| member.runs(service)).count(), Ordering::Relaxed);
        }
    }
}
