//! Caps the cardinality of metrics, however many namespaces and task queues users create.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Mutex,
};

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Label, Metadata, Recorder, SharedString};
use perdure_runtime::lock;

/// Labels whose values users choose, and labels that only have meaning next to those.
const OF_USERS: [&str; 5] = ["namespace", "taskqueue", "partition", "workflowType", "destination"];

/// Replaces their values once a metric has [`KINDS_MAX`] series.
const OMITTED: &str = "__omitted__";

/// Series per metric. Further label combinations are aggregated.
const KINDS_MAX: usize = 2000;

/// Wraps a recorder and limits the number of series of each metric.
pub(super) struct BoundedRecorder<R> {
    inner: R,
    /// Hashes of the known series, by metric name.
    kinds: Mutex<BTreeMap<String, HashSet<u64>>>,
}

impl<R> BoundedRecorder<R> {
    pub(super) fn new(inner: R) -> Self {
        Self { inner, kinds: Mutex::default() }
    }

    /// Registers the key, or the overflow key if the metric is at its limit. Runs per handle, not per update.
    fn bounded<T>(&self, key: &Key, register: impl FnOnce(&R, &Key) -> T) -> T {
        let of_users = |label: &Label| OF_USERS.contains(&label.key());
        if !key.labels().any(of_users) || self.has_capacity(key) {
            return register(&self.inner, key);
        }
        let label =
            |label: &Label| if of_users(label) { Label::new(label.key().to_owned(), OMITTED) } else { label.clone() };
        let labels: Vec<Label> = key.labels().map(label).collect();
        register(&self.inner, &Key::from_parts(key.name().to_owned(), labels))
    }

    fn has_capacity(&self, key: &Key) -> bool {
        let mut kinds = lock(&self.kinds);
        if !kinds.contains_key(key.name()) {
            kinds.insert(key.name().to_owned(), HashSet::new());
        }
        let Some(known) = kinds.get_mut(key.name()) else { return false };
        let hash = key.get_hash();
        known.contains(&hash) || (known.len() < KINDS_MAX && known.insert(hash))
    }
}

impl<R: Recorder> Recorder for BoundedRecorder<R> {
    fn describe_counter(&self, key: KeyName, unit: Option<metrics::Unit>, description: SharedString) {
        self.inner.describe_counter(key, unit, description);
    }

    fn describe_gauge(&self, key: KeyName, unit: Option<metrics::Unit>, description: SharedString) {
        self.inner.describe_gauge(key, unit, description);
    }

    fn describe_histogram(&self, key: KeyName, unit: Option<metrics::Unit>, description: SharedString) {
        self.inner.describe_histogram(key, unit, description);
    }

    fn register_counter(&self, key: &Key, metadata: &Metadata<'_>) -> Counter {
        self.bounded(key, |inner, key| inner.register_counter(key, metadata))
    }

    fn register_gauge(&self, key: &Key, metadata: &Metadata<'_>) -> Gauge {
        self.bounded(key, |inner, key| inner.register_gauge(key, metadata))
    }

    fn register_histogram(&self, key: &Key, metadata: &Metadata<'_>) -> Histogram {
        self.bounded(key, |inner, key| inner.register_histogram(key, metadata))
    }
}

#[cfg(test)]
mod tests {
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;

    #[test]
    fn ten_thousand_namespaces_and_task_queues_make_a_bounded_number_of_metrics() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let page = recorder.handle();
        let others = 10_000 - KINDS_MAX;
        metrics::with_local_recorder(&BoundedRecorder::new(recorder), || {
            for _again in 0..2 {
                for number in 0..10_000 {
                    let namespace = format!("namespace-{number}");
                    metrics::counter!("service_requests", "operation" => "a", "namespace" => namespace.clone())
                        .increment(1);
                    metrics::counter!("tasks_added", "namespace" => namespace, "taskqueue" => format!("queue-{number}"))
                        .increment(1);
                    metrics::counter!("actor_restarts_total", "kind" => "shard").increment(1);
                }
            }
        });
        let page = page.render();
        let lines: Vec<&str> = page.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
        assert_eq!(lines.len(), 2 * (KINDS_MAX + 1) + 1);
        for line in [
            "service_requests{operation=\"a\",namespace=\"namespace-0\"} 2".to_owned(),
            format!("service_requests{{operation=\"a\",namespace=\"__omitted__\"}} {}", 2 * others),
            format!("tasks_added{{namespace=\"__omitted__\",taskqueue=\"__omitted__\"}} {}", 2 * others),
            "actor_restarts_total{kind=\"shard\"} 20000".to_owned(),
        ] {
            assert!(lines.contains(&line.as_str()), "{line}");
        }
    }
}
