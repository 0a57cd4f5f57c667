//! Rewrites the names, labels and units of metrics for export.

use std::{borrow::Cow, sync::Arc};

use metrics::{Counter, Gauge, Histogram, HistogramFn, Key, KeyName, Label, Metadata, Recorder, SharedString};

use super::MetricsOptions;

/// Replaces a label value that `excludeTags` does not allow.
const EXCLUDED: &str = "_tag_excluded_";

/// Labels whose values users choose, and Temporal's default framework reduces to letters, digits and `_`.
const TEMPORALS_LABELS: [&str; 5] = ["namespace", "taskqueue", "workflowType", "activityType", "client_name"];

/// What a histogram holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    Seconds,
    Count,
    Bytes,
}

/// Name suffixes of the histograms that are not durations.
pub(super) const UNITS: &[(&str, Unit)] = &[
    ("_size", Unit::Bytes),
    ("_count", Unit::Count),
    ("_attempt", Unit::Count),
    ("pending_tasks", Unit::Count),
    ("commit_executions", Unit::Count),
];

/// Wraps a recorder and renames metrics according to the options.
pub(super) struct RenamingRecorder<R> {
    inner: R,
    options: MetricsOptions,
}

impl<R> RenamingRecorder<R> {
    pub(super) fn new(inner: R, options: MetricsOptions) -> Self {
        Self { inner, options }
    }

    fn prefixed(&self, name: &str) -> String {
        match self.options.prefix.as_str() {
            "" => name.to_owned(),
            prefix => format!("{prefix}_{name}"),
        }
    }

    /// Borrows the key if nothing changes. That is the common case, and some keys are looked up on every request.
    fn key<'k>(&self, key: &'k Key, name: &str) -> Cow<'k, Key> {
        if self.options.prefix.is_empty() && name == key.name() && key.labels().all(|it| self.value(it).is_none()) {
            return Cow::Borrowed(key);
        }
        let label =
            |it: &Label| self.value(it).map_or_else(|| it.clone(), |value| Label::new(it.key().to_owned(), value));
        Cow::Owned(Key::from_parts(self.prefixed(name), key.labels().map(label).collect::<Vec<_>>()))
    }

    /// The label's exported value, if it differs from the recorded one.
    fn value(&self, label: &Label) -> Option<String> {
        let value = label.value();
        if self.options.excluded.get(label.key()).is_some_and(|kept| !kept.contains(value)) {
            return Some(EXCLUDED.to_owned());
        }
        if self.options.open_telemetry.is_none() && TEMPORALS_LABELS.contains(&label.key()) {
            let is_replaced = |letter: char| !letter.is_ascii_alphanumeric() && letter != '_';
            return value.contains(is_replaced).then(|| value.replace(is_replaced, "_"));
        }
        // The exporter treats two backslashes as one that is already escaped.
        value.contains('\\').then(|| value.replace('\\', r"\\"))
    }
}

fn unit(name: &str) -> Unit {
    UNITS.iter().find(|(ending, _)| name.ends_with(ending)).map_or(Unit::Seconds, |(_, unit)| *unit)
}

/// The exported form of a histogram's name or name suffix.
pub(super) fn histogram<'a>(name: &'a str, options: &MetricsOptions) -> Cow<'a, str> {
    let Some(chosen) = options.open_telemetry.filter(|it| it.unit_suffix) else { return Cow::Borrowed(name) };
    let suffix = match unit(name) {
        Unit::Seconds if chosen.seconds => "_seconds",
        Unit::Seconds => "_milliseconds",
        Unit::Count => "_ratio",
        Unit::Bytes => "_bytes",
    };
    if name.ends_with(suffix) { Cow::Borrowed(name) } else { Cow::Owned(format!("{name}{suffix}")) }
}

fn counter<'a>(name: &'a str, options: &MetricsOptions) -> Cow<'a, str> {
    if options.open_telemetry.is_some_and(|it| it.counter_suffix) && !name.ends_with("_total") {
        return Cow::Owned(format!("{name}_total"));
    }
    Cow::Borrowed(name)
}

/// Converts recorded seconds to milliseconds.
struct Milliseconds(Histogram);

impl HistogramFn for Milliseconds {
    fn record(&self, seconds: f64) {
        self.0.record(seconds * 1000.0);
    }
}

impl<R: Recorder> Recorder for RenamingRecorder<R> {
    fn describe_counter(&self, key: KeyName, unit: Option<metrics::Unit>, description: SharedString) {
        self.inner.describe_counter(self.prefixed(&counter(key.as_str(), &self.options)).into(), unit, description);
    }

    fn describe_gauge(&self, key: KeyName, unit: Option<metrics::Unit>, description: SharedString) {
        self.inner.describe_gauge(self.prefixed(key.as_str()).into(), unit, description);
    }

    fn describe_histogram(&self, key: KeyName, unit: Option<metrics::Unit>, description: SharedString) {
        self.inner.describe_histogram(self.prefixed(&histogram(key.as_str(), &self.options)).into(), unit, description);
    }

    fn register_counter(&self, key: &Key, metadata: &Metadata<'_>) -> Counter {
        self.inner.register_counter(&self.key(key, &counter(key.name(), &self.options)), metadata)
    }

    fn register_gauge(&self, key: &Key, metadata: &Metadata<'_>) -> Gauge {
        self.inner.register_gauge(&self.key(key, key.name()), metadata)
    }

    fn register_histogram(&self, key: &Key, metadata: &Metadata<'_>) -> Histogram {
        let inner = self.inner.register_histogram(&self.key(key, &histogram(key.name(), &self.options)), metadata);
        let in_milliseconds = self.options.open_telemetry.is_some_and(|it| !it.seconds);
        if in_milliseconds && unit(key.name()) == Unit::Seconds {
            return Histogram::from_arc(Arc::new(Milliseconds(inner)));
        }
        inner
    }
}
