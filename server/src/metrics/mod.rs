//! The Prometheus endpoint. Metrics are recorded elsewhere through the `metrics` facade.

mod bound;
pub mod help;
mod names;
pub(crate) mod process;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{SocketAddr, TcpListener},
};

use metrics_exporter_prometheus::{BuildError, Matcher, PrometheusBuilder};
use perdure_config::static_config::{Framework, Item, Metrics};

use crate::{StartError, listen::listen};
use bound::BoundedRecorder;
use names::{RenamingRecorder, Unit};

/// Latency buckets in seconds, as Temporal's dashboards expect.
const SECONDS: [f64; 19] = [
    0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1000.0,
];

/// Counts.
const COUNTS: [f64; 16] = [1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1e3, 2e3, 5e3, 1e4, 2e4, 5e4, 1e5];

/// Sizes, in bytes: 1 KiB to 16 MiB.
const BYTES: [f64; 15] = {
    let mut bounds = [1024.0; 15];
    let mut i = 1;
    while i < bounds.len() {
        bounds[i] = bounds[i - 1] * 2.0;
        i += 1;
    }
    bounds
};

/// How metrics are exported. The default matches Temporal's stock configuration.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MetricsOptions {
    /// Prefix of every name, joined with `_`.
    prefix: String,
    /// Labels of every metric.
    tags: Vec<(String, String)>,
    /// The allowed values of each listed label. Other values are replaced by one placeholder.
    excluded: BTreeMap<String, BTreeSet<String>>,
    /// Custom histogram buckets by unit: dimensionless, milliseconds, bytes.
    bounds: BTreeMap<String, Vec<f64>>,
    /// Set to use the names and units of Temporal's OpenTelemetry framework.
    open_telemetry: Option<OpenTelemetry>,
}

/// Naming and unit options of the OpenTelemetry framework.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct OpenTelemetry {
    unit_suffix: bool,
    counter_suffix: bool,
    seconds: bool,
}

impl From<&Metrics> for MetricsOptions {
    fn from(metrics: &Metrics) -> Self {
        let open_telemetry =
            metrics.prometheus.as_ref().is_some_and(|it| *it.framework == Some(Framework::OpenTelemetry));
        let values = |bounds: &[Item<f64>]| bounds.iter().map(|bound| bound.value).collect::<Vec<_>>();
        let mut bounds: BTreeMap<_, _> =
            metrics.per_unit_histogram_boundaries.iter().map(|(unit, bounds)| (unit.clone(), values(bounds))).collect();
        if let Some(prometheus) = &metrics.prometheus {
            // Two legacy keys for latency buckets, in seconds.
            let buckets = prometheus.default_histogram_buckets.iter().map(|bucket| *bucket.upper);
            let older = values(&prometheus.default_histogram_boundaries).into_iter().chain(buckets);
            let mut older: Vec<f64> = older.map(|seconds| seconds * 1000.0).collect();
            older.sort_by(f64::total_cmp);
            older.dedup();
            bounds.entry("milliseconds".to_owned()).or_insert(older);
        }
        Self {
            prefix: metrics.prefix.trim_end_matches('_').to_owned(),
            tags: metrics.tags.iter().map(|(tag, value)| (tag.clone(), value.value.clone())).collect(),
            excluded: metrics
                .exclude_tags
                .iter()
                .map(|(tag, kept)| (tag.clone(), kept.iter().map(|value| value.value.clone()).collect()))
                .collect(),
            bounds,
            open_telemetry: open_telemetry.then_some(OpenTelemetry {
                unit_suffix: !*metrics.without_unit_suffix,
                counter_suffix: !*metrics.without_counter_suffix,
                seconds: *metrics.record_timer_in_seconds,
            }),
        }
    }
}

/// Serves `/metrics` at `address` on the current tokio runtime and installs the global recorder. Port 0 picks a free
/// one. Returns the bound address. Call once per process.
pub fn serve(address: SocketAddr) -> Result<SocketAddr, StartError> {
    serve_with(address, "--metrics-port", &MetricsOptions::default())
}

/// Like [`serve`], with custom names and buckets. `flag` is used in the error if the address is in use.
pub fn serve_with(address: SocketAddr, flag: &'static str, options: &MetricsOptions) -> Result<SocketAddr, StartError> {
    // The exporter binds its own listener and does not report which port it got.
    let address =
        listen("metrics", flag, address).and_then(|listener: TcpListener| listener.local_addr().map_err(failed))?;
    let builder = builder(options).map_err(failed)?.with_http_listener(address);
    let (recorder, exporter) = builder.build().map_err(failed)?;
    tokio::spawn(exporter);
    let recorder = RenamingRecorder::new(BoundedRecorder::new(recorder), options.clone());
    help::explain(&recorder);
    ::metrics::set_global_recorder(recorder).map_err(failed)?;
    tokio::spawn(process::watch());
    Ok(address)
}

impl MetricsOptions {
    /// Bounds of the buckets of a unit.
    fn bounds(&self, unit: Unit) -> Vec<f64> {
        let in_seconds = self.open_telemetry.is_none_or(|it| it.seconds);
        let (key, usual) = match unit {
            Unit::Seconds => ("milliseconds", SECONDS.map(|bound| bound * 1000.0).to_vec()),
            Unit::Count => ("dimensionless", COUNTS.to_vec()),
            Unit::Bytes => ("bytes", BYTES.to_vec()),
        };
        let bounds = self.bounds.get(key).filter(|bounds| !bounds.is_empty()).cloned().unwrap_or(usual);
        if unit == Unit::Seconds && in_seconds {
            return bounds.into_iter().map(|bound| bound / 1000.0).collect();
        }
        bounds
    }
}

fn builder(options: &MetricsOptions) -> Result<PrometheusBuilder, BuildError> {
    let mut builder = PrometheusBuilder::new().set_buckets(&options.bounds(Unit::Seconds))?;
    for (ending, unit) in names::UNITS {
        let ending = names::histogram(ending, options).into_owned();
        builder = builder.set_buckets_for_metric(Matcher::Suffix(ending), &options.bounds(*unit))?;
    }
    Ok(options.tags.iter().fold(builder, |builder, (tag, value)| builder.add_global_label(tag, value)))
}

fn failed(error: impl std::fmt::Display) -> StartError {
    StartError::Failed(format!("cannot serve metrics: {error}"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// The scrape output after one metric of each kind was recorded.
    fn page(options: &MetricsOptions) -> String {
        let recorder = builder(options).unwrap().build_recorder();
        let handle = recorder.handle();
        let recorder = RenamingRecorder::new(recorder, options.clone());
        help::explain(&recorder);
        ::metrics::with_local_recorder(&recorder, || {
            ::metrics::histogram!("service_latency").record(0.004);
            ::metrics::histogram!("history_size").record(3000.0);
            ::metrics::histogram!("workflow_task_attempt").record(3.0);
            ::metrics::counter!("service_requests", "operation" => "a", "namespace" => "b").increment(2);
            ::metrics::gauge!("actor_count").set(4);
        });
        handle.render()
    }

    fn shows(options: &MetricsOptions, lines: &[&str]) {
        let page = page(options);
        for line in lines {
            assert!(page.lines().any(|shown| shown == *line), "{line}\nis not in\n{page}");
        }
    }

    #[test]
    fn histograms_get_buckets_of_their_unit() {
        shows(
            &MetricsOptions::default(),
            &[
                "service_latency_bucket{le=\"0.005\"} 1",
                "history_size_bucket{le=\"4096\"} 1",
                "workflow_task_attempt_bucket{le=\"5\"} 1",
                "service_requests{operation=\"a\",namespace=\"b\"} 2",
                "# HELP service_requests Client requests (`service_name` frontend), and tasks passed between history and \
                 matching.",
                "# HELP actor_count Actors that are running, by kind.",
            ],
        );
    }

    #[test]
    fn names_and_labels_as_a_configuration_says() {
        let text = "\
global:
  metrics:
    prefix: temporal_
    tags: {cluster: a}
    excludeTags: {namespace: [c]}
    perUnitHistogramBoundaries: {milliseconds: [4, 8], bytes: [3000]}
    prometheus: {listenAddress: '127.0.0.1:0'}
";
        let (config, _) = perdure_config::static_config::StaticConfig::read(&[text]);
        let options = MetricsOptions::from(config.global.metrics.as_ref().unwrap());
        shows(
            &options,
            &[
                "temporal_service_latency_bucket{cluster=\"a\",le=\"0.004\"} 1",
                "temporal_history_size_bucket{cluster=\"a\",le=\"3000\"} 1",
                "temporal_service_requests{cluster=\"a\",operation=\"a\",namespace=\"_tag_excluded_\"} 2",
                "temporal_actor_count{cluster=\"a\"} 4",
                "# HELP temporal_actor_count Actors that are running, by kind.",
            ],
        );
    }

    #[test]
    fn older_keys_give_the_bounds_of_times() {
        let text = "global: {metrics: {prometheus: {defaultHistogramBoundaries: [0.25, 8]}}}";
        let (config, _) = perdure_config::static_config::StaticConfig::read(&[text]);
        assert_eq!(MetricsOptions::from(config.global.metrics.as_ref().unwrap()).bounds(Unit::Seconds), [0.25, 8.0]);
    }

    #[test]
    fn values_of_labels_are_those_that_dashboards_ask_for() {
        let series = |options: MetricsOptions| {
            let recorder = builder(&options).unwrap().build_recorder();
            let handle = recorder.handle();
            ::metrics::with_local_recorder(&RenamingRecorder::new(recorder, options), || {
                for queue in ["my-queue.eu", r"a\b", r"a\\b"] {
                    ::metrics::counter!("polls", "taskqueue" => queue).increment(1);
                }
            });
            let page = handle.render();
            page.lines().filter_map(|line| Some(line.split('"').nth(1)?.to_owned())).collect::<BTreeSet<_>>()
        };
        assert_eq!(series(MetricsOptions::default()), ["my_queue_eu", "a_b", "a__b"].map(String::from).into());
        let open_telemetry = MetricsOptions { open_telemetry: Some(OpenTelemetry::default()), ..Default::default() };
        assert_eq!(series(open_telemetry), ["my-queue.eu", r"a\\b", r"a\\\\b"].map(String::from).into());
    }

    #[test]
    fn names_and_units_of_the_opentelemetry_framework() {
        let all = OpenTelemetry { unit_suffix: true, counter_suffix: true, seconds: false };
        let with = |open_telemetry| MetricsOptions { open_telemetry: Some(open_telemetry), ..Default::default() };
        shows(
            &with(all),
            &[
                "service_latency_milliseconds_bucket{le=\"5\"} 1",
                "service_latency_milliseconds_sum 4",
                "history_size_bytes_bucket{le=\"4096\"} 1",
                "workflow_task_attempt_ratio_bucket{le=\"5\"} 1",
                "service_requests_total{operation=\"a\",namespace=\"b\"} 2",
                "# HELP service_requests_total Client requests (`service_name` frontend), and tasks passed between history and \
                 matching.",
                "# HELP service_latency_milliseconds Latency of client requests, by namespace and operation. \
                 Includes long polls.",
                "actor_count 4",
            ],
        );
        shows(&with(OpenTelemetry { seconds: true, ..all }), &["service_latency_seconds_bucket{le=\"0.005\"} 1"]);
        let bare = OpenTelemetry { unit_suffix: false, counter_suffix: false, seconds: false };
        shows(
            &with(bare),
            &["service_latency_bucket{le=\"5\"} 1", "service_requests{operation=\"a\",namespace=\"b\"} 2"],
        );
    }
}
