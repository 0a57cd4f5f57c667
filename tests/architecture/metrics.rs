//! Every metric has a help text.

use std::collections::BTreeSet;

use perdure_server::metrics::help::{COUNTERS, GAUGES, HISTOGRAMS};

use crate::{read, tidy};

/// Metric names of one kind in a source: `counter!("name"`, and the shorthands that define several with the same
/// labels.
fn recorded(text: &str, kind: &str) -> Vec<String> {
    let name = |rest: &str| {
        let arguments = rest.trim_start_matches('!').strip_prefix('(')?;
        arguments.trim_start().strip_prefix('"')?.split('"').next().map(str::to_owned)
    };
    text.match_indices(kind).filter_map(|(at, _)| name(&text[at + kind.len()..])).collect()
}

#[test]
fn every_metric_is_explained() {
    // Tests record their own metrics.
    let code: Vec<String> = tidy::files()
        .filter(|path| path.ends_with(".rs") && !path.contains("tests/"))
        .map(|path| read(&path).split("#[cfg(test)]\nmod tests {").next().unwrap_or_default().to_owned())
        .collect();
    for (kind, explained) in [("counter", COUNTERS), ("gauge", GAUGES), ("histogram", HISTOGRAMS)] {
        let recorded: BTreeSet<String> = code.iter().flat_map(|text| recorded(text, kind)).collect();
        let names: BTreeSet<String> = explained.iter().map(|(name, _)| (*name).to_owned()).collect();
        assert_eq!(recorded, names, "each {kind} has its line in server/src/metrics/help.rs");
        assert!(explained.is_sorted(), "{kind}: in the order of their names");
    }
}

/// The metrics in a PromQL expression: words with a `_` that are neither functions nor inside brackets.
fn asked(expression: &str) -> Vec<&str> {
    let mut depth = 0;
    let outside = |part: &&str| {
        // Labels follow `{` and `by (`, which the split leaves at the end of a part.
        let here = depth;
        depth = usize::from(part.ends_with('{') || part.trim_end().ends_with("by ("));
        here == 0
    };
    let parts: Vec<&str> = expression.split_inclusive(['{', '}', '(', ')']).filter(outside).collect();
    let words = parts.into_iter().flat_map(|part| part.split(|c: char| !c.is_ascii_alphanumeric() && c != '_'));
    words.filter(|word| word.contains('_') && *word != "histogram_quantile" && !word.starts_with('_')).collect()
}

#[test]
fn dashboards_and_alerts_ask_for_what_is_recorded() {
    let names: BTreeSet<&str> = [COUNTERS, GAUGES, HISTOGRAMS].into_iter().flatten().map(|(name, _)| *name).collect();
    let texts = [read("dashboards/perdure.json"), read("dashboards/alerts.yaml")];
    let lines = texts.iter().flat_map(|text| text.lines());
    let expressions: Vec<&str> = lines
        .filter_map(|line| line.split_once("expr: ").or_else(|| line.split_once("\"expr\": ")))
        .map(|it| it.1)
        .collect();
    assert!(expressions.len() > 20);
    for expression in expressions {
        for metric in asked(expression) {
            let name = metric.strip_suffix("_bucket").unwrap_or(metric);
            assert!(names.contains(name), "{name}, in {expression}");
        }
    }
}

#[test]
fn finds_what_is_asked_for() {
    let expression =
        "histogram_quantile(0.99, sum by (a_label) (rate(a_metric_bucket{b_label=\"c_d\"}[$__rate_interval])))";
    assert_eq!(asked(expression), ["a_metric_bucket"]);
}

#[test]
fn finds_what_is_recorded() {
    let text = "counter!(\"a\", \"x\" => y); histogram(\"no\"); let b = counter(\n    \"b_counter\"); counter(name)";
    assert_eq!(recorded(text, "counter"), ["a", "b_counter"]);
}
