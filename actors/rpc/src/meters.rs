//! Metrics of calls to other nodes, under Temporal's names.

use std::{collections::BTreeMap, sync::OnceLock, time::Duration};

use metrics::{Counter, Histogram};

use crate::{HistoryCall, MatchingCall, NamespaceCall, WorkersCall, wire::Calls};

/// One meter per operation. Handles are created on first use, so unused operations export no series.
pub(crate) struct Meters(BTreeMap<&'static str, OnceLock<CallMetrics>>);

/// Cached metric handles, so that counting costs one addition.
pub(crate) struct CallMetrics {
    requests: Counter,
    errors: Counter,
    latency: Histogram,
}

impl Meters {
    pub(crate) fn new() -> Self {
        let sets =
            [HistoryCall::OPERATIONS, MatchingCall::OPERATIONS, WorkersCall::OPERATIONS, NamespaceCall::OPERATIONS];
        Self(sets.into_iter().flatten().map(|operation| (*operation, OnceLock::new())).collect())
    }

    /// Records a finished call.
    pub(crate) fn ended<S: Calls>(&self, operation: &'static str, took: Duration, failed: bool) {
        let Some(meter) = self.0.get(operation) else { return };
        let meter = meter.get_or_init(|| CallMetrics::new(S::SERVICE, operation));
        meter.requests.increment(1);
        meter.latency.record(took.as_secs_f64());
        if failed {
            meter.errors.increment(1);
        }
    }
}

impl CallMetrics {
    fn new(service: &'static str, operation: &'static str) -> Self {
        let labels = [("service_role", service), ("operation", operation)];
        Self {
            requests: metrics::counter!("client_requests", &labels),
            errors: metrics::counter!("client_errors", &labels),
            latency: metrics::histogram!("client_latency", &labels),
        }
    }
}
