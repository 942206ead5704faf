//! All metrics in Prometheus's text format, version 0.0.4.

use std::collections::BTreeMap;

use metrics::Key;
use metrics_exporter_prometheus::LabelSet;
use metrics_exporter_prometheus::formatting::{write_help_line, write_metric_line, write_type_line};

use super::catalog;
use super::histogram::Counts;
use super::registry::{Cell, Registry};

/// The format's media type.
pub(crate) const MEDIA_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Renders all metrics, ordered by name.
pub(crate) fn render(registry: &Registry) -> String {
    // The exporter takes no ready-made buckets, so such histograms use only its formatting.
    let mut aggregated = BTreeMap::new();
    for (key, cell) in registry.cells() {
        if !registry.exporter.update(&key, &cell)
            && let Cell::Histogram(histogram) = cell
        {
            let family = aggregated.entry(key.name().to_owned()).or_insert_with(|| header(key.name()));
            write_histogram(family, &key, &histogram.counts());
        }
    }
    let exported = registry.exporter.render();
    let families = exported.split("\n\n").chain(aggregated.values().map(|family| family.trim_end()));
    let mut families: Vec<&str> = families.filter(|family| !family.is_empty()).collect();
    families.sort_unstable();
    families.join("\n") + "\n"
}

fn header(name: &str) -> String {
    let mut text = String::new();
    write_help_line(&mut text, name, None, None, catalog::find(name).map_or("", |metric| metric.help));
    write_type_line(&mut text, name, None, None, "histogram");
    text
}

fn write_histogram(text: &mut String, key: &Key, counts: &Counts) {
    let (name, labels) = (key.name(), LabelSet::from_key_and_global(key, &Default::default()));
    for (bound, count) in counts.cumulative() {
        write_metric_line(text, name, Some("bucket"), &labels, Some(("le", bound)), count, None);
    }
    write_metric_line::<&str, _>(text, name, Some("sum"), &labels, None, counts.sum, None);
    write_metric_line::<&str, _>(text, name, Some("count"), &labels, None, counts.count(), None);
}

#[cfg(test)]
mod tests {
    use metrics::with_local_recorder;

    use super::*;

    #[test]
    fn counters_gauges_and_histograms_are_written_as_prometheus_reads_them() {
        let registry = Registry::default();
        with_local_recorder(&registry, || {
            metrics::counter!("raft_proxy_commands_total", "cmd" => "get").increment(3);
            metrics::counter!("raft_proxy_commands_total", "cmd" => "never").increment(0);
            metrics::gauge!("some_level", "name" => "a\"b\\c\nd").set(1.5);
            let histogram = metrics::histogram!("raft_proxy_write_duration_seconds");
            histogram.record(0.0002);
            histogram.record_many(100.0, 2);
        });
        let text = render(&registry);
        let has = |line: &str| assert!(text.lines().any(|found| found == line), "{line}\n{text}");
        has("# TYPE raft_proxy_commands_total counter");
        has("raft_proxy_commands_total{cmd=\"get\"} 3");
        assert!(!text.contains("never"), "{text}");
        has("# TYPE some_level gauge");
        has("some_level{name=\"a\\\"b\\\\c\\nd\"} 1.5");
        has("# TYPE raft_proxy_write_duration_seconds histogram");
        has("raft_proxy_write_duration_seconds_bucket{le=\"0.0001\"} 0");
        has("raft_proxy_write_duration_seconds_bucket{le=\"0.00025\"} 1");
        has("raft_proxy_write_duration_seconds_bucket{le=\"+Inf\"} 3");
        has("raft_proxy_write_duration_seconds_sum 200.0002");
        has("raft_proxy_write_duration_seconds_count 3");
    }

    #[test]
    fn a_sparse_gauge_that_was_shown_returns_to_zero() {
        let registry = Registry::default();
        let failing = with_local_recorder(&registry, || metrics::gauge!("raft_proxy_audit_failing"));
        assert!(!render(&registry).contains("raft_proxy_audit_failing"));
        for value in [1, 0] {
            failing.set(value);
            assert!(render(&registry).contains(&format!("\nraft_proxy_audit_failing {value}\n")));
        }
    }
}
