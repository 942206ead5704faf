//! Feeds `metrics-exporter-prometheus`.
//!
//! The exporter cannot be read back, so `INFO` and the history use the [registry](super::Registry). Counters and gauges are
//! copied to the exporter at each scrape. Histogram samples go to both as they occur, and the exporter buffers them until
//! its next upkeep.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use metrics::{Histogram, HistogramFn, Key, Level, Metadata, Recorder};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusRecorder};

use super::catalog::{self, CATALOG, Kind, LATENCY};
use super::registry::Cell;

/// How often buffered samples are folded into buckets. It bounds their memory while nobody scrapes.
const UPKEEP_EVERY: Duration = Duration::from_secs(1);

static METADATA: Metadata<'static> = Metadata::new(module_path!(), Level::INFO, None);

/// A wrapper around the Prometheus recorder.
pub(super) struct Exporter {
    recorder: PrometheusRecorder,
    /// The series that the exporter is responsible for.
    series: Mutex<BTreeSet<Key>>,
}

impl Default for Exporter {
    fn default() -> Self {
        let builder =
            CATALOG.iter().fold(PrometheusBuilder::new().set_buckets(LATENCY), |builder, metric| {
                let Kind::Histogram(bounds) = metric.kind else { return builder };
                builder?.set_buckets_for_metric(Matcher::Full(metric.name.to_owned()), bounds)
            });
        // Only an empty list of buckets fails, which a test of the catalog rules out.
        let recorder = builder.unwrap_or_default().build_recorder();
        for metric in CATALOG {
            let (name, help) = (metric.name.into(), metric.help.into());
            match metric.kind {
                Kind::Counter => recorder.describe_counter(name, None, help),
                Kind::Gauge => recorder.describe_gauge(name, None, help),
                Kind::Histogram(_) => recorder.describe_histogram(name, None, help),
            }
        }
        Self { recorder, series: Mutex::default() }
    }
}

impl fmt::Debug for Exporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Exporter").finish_non_exhaustive()
    }
}

impl Exporter {
    /// Runs the upkeep on a thread of its own, for the life of the process.
    pub(super) fn start_upkeep(&self) -> std::io::Result<()> {
        let handle = self.recorder.handle();
        let upkeep = move || {
            loop {
                std::thread::sleep(UPKEEP_EVERY);
                handle.run_upkeep();
            }
        };
        std::thread::Builder::new().name("metrics".to_owned()).spawn(upkeep).map(drop)
    }

    /// A histogram that records both into `own` and into the exporter.
    pub(super) fn tee(self: &Arc<Self>, key: &Key, own: Histogram) -> Histogram {
        self.series.lock().unwrap_or_else(PoisonError::into_inner).insert(key.clone());
        let tee = Tee { own, key: key.clone(), exporter: Arc::clone(self), exported: OnceLock::new() };
        if !catalog::is_sparse(key.name()) {
            tee.exported();
        }
        Histogram::from_arc(Arc::new(tee))
    }

    /// Brings the exporter up to date with a cell. Returns false for a histogram that it has no samples of.
    pub(super) fn update(&self, key: &Key, cell: &Cell) -> bool {
        let mut series = self.series.lock().unwrap_or_else(PoisonError::into_inner);
        if !series.contains(key) {
            if cell.is_hidden(key) {
                return true;
            } else if matches!(cell, Cell::Histogram(_)) {
                return false;
            }
            series.insert(key.clone());
        }
        match cell {
            Cell::Counter(count) => {
                self.recorder.register_counter(key, &METADATA).absolute(count.load(Relaxed))
            }
            Cell::Gauge(bits) => {
                self.recorder.register_gauge(key, &METADATA).set(f64::from_bits(bits.load(Relaxed)))
            }
            Cell::Histogram(_) => {}
        }
        true
    }

    /// The exporter's text: families in no order, with an empty line after each.
    pub(super) fn render(&self) -> String {
        self.recorder.handle().render()
    }
}

struct Tee {
    own: Histogram,
    key: Key,
    exporter: Arc<Exporter>,
    /// Registered at the first sample if the metric is sparse.
    exported: OnceLock<Histogram>,
}

impl Tee {
    fn exported(&self) -> &Histogram {
        self.exported.get_or_init(|| self.exporter.recorder.register_histogram(&self.key, &METADATA))
    }
}

impl HistogramFn for Tee {
    fn record(&self, value: f64) {
        self.own.record(value);
        self.exported().record(value);
    }
}
