//! The values of all metrics, by name and labels.
//!
//! A series is created when it is first registered, and is never removed. Label values are node ids, command names and
//! fixed strings, so cardinality is bounded.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError, RwLock};

use metrics::atomics::AtomicU64;
use metrics::{Counter, Gauge, Key, KeyName, Metadata, Recorder, SharedString, Unit};

use super::catalog;
use super::exporter::Exporter;
use super::histogram::{Counts, Histogram};
use super::latency::{Latency, MonitoredHistogram};

/// The value of one series.
#[derive(Clone, Debug)]
pub(crate) enum Cell {
    /// A monotonic counter.
    Counter(Arc<AtomicU64>),
    /// A gauge, stored as the bits of an `f64`.
    Gauge(Arc<AtomicU64>),
    /// A histogram.
    Histogram(Arc<Histogram>),
}

impl Cell {
    /// Whether it is left out of scrapes: a command that was never called is absent, rather than twenty zeros.
    pub(super) fn is_hidden(&self, key: &Key) -> bool {
        let is_zero = match self {
            Self::Counter(value) | Self::Gauge(value) => value.load(Ordering::Relaxed) == 0,
            Self::Histogram(histogram) => histogram.counts().count() == 0,
        };
        is_zero && catalog::is_sparse(key.name())
    }
}

/// A metrics recorder whose values can be read back.
#[derive(Debug, Default)]
pub(crate) struct Registry {
    cells: RwLock<BTreeMap<Key, Cell>>,
    /// The latency monitor.
    pub(crate) latency: Arc<Latency>,
    pub(super) exporter: Arc<Exporter>,
}

impl Registry {
    /// Returns all series, ordered by name and labels.
    pub(crate) fn cells(&self) -> Vec<(Key, Cell)> {
        let cells = self.cells.read().unwrap_or_else(PoisonError::into_inner);
        cells.iter().map(|(key, cell)| (key.clone(), cell.clone())).collect()
    }

    /// The sum of all counters of this name.
    pub(crate) fn total(&self, name: &str) -> u64 {
        let cells = self.cells.read().unwrap_or_else(PoisonError::into_inner);
        let counters =
            cells.iter().filter(|(key, _)| key.name() == name).filter_map(|(_, cell)| match cell {
                Cell::Counter(counter) => Some(counter.load(Ordering::Relaxed)),
                _ => None,
            });
        counters.sum()
    }

    /// The value of the counter or the gauge of this name, if it has no labels; 0 if there is none.
    pub(crate) fn value(&self, name: &'static str) -> f64 {
        let cells = self.cells.read().unwrap_or_else(PoisonError::into_inner);
        match cells.get(&Key::from_static_name(name)) {
            Some(Cell::Counter(counter)) => counter.load(Ordering::Relaxed) as f64,
            Some(Cell::Gauge(gauge)) => f64::from_bits(gauge.load(Ordering::Relaxed)),
            _ => 0.0,
        }
    }

    /// Registers a counter, and returns a handle that can also be read.
    pub(crate) fn counter(&self, key: &Key) -> Arc<AtomicU64> {
        match self.find_or_add(key, || Cell::Counter(Arc::default())) {
            Cell::Counter(counter) => counter,
            Cell::Gauge(_) | Cell::Histogram(_) => Arc::default(),
        }
    }

    /// A histogram that only counts into its buckets, for values that occur too often to buffer each in the exporter.
    pub(crate) fn histogram(&self, key: &Key) -> Arc<Histogram> {
        let new = || Arc::new(Histogram::new(catalog::bounds(key.name())));
        match self.find_or_add(key, || Cell::Histogram(new())) {
            Cell::Histogram(histogram) => histogram,
            Cell::Counter(_) | Cell::Gauge(_) => new(),
        }
    }

    /// The distribution of this name, if it has no labels.
    pub(crate) fn counts(&self, name: &'static str) -> Counts {
        let cells = self.cells.read().unwrap_or_else(PoisonError::into_inner);
        match cells.get(&Key::from_static_name(name)) {
            Some(Cell::Histogram(histogram)) => histogram.counts(),
            _ => Counts::default(),
        }
    }

    fn find_or_add(&self, key: &Key, new: impl FnOnce() -> Cell) -> Cell {
        if let Some(cell) = self.cells.read().unwrap_or_else(PoisonError::into_inner).get(key) {
            return cell.clone();
        }
        let mut cells = self.cells.write().unwrap_or_else(PoisonError::into_inner);
        cells.entry(key.clone()).or_insert_with(new).clone()
    }
}

impl Recorder for Registry {
    // Descriptions come from the catalog.
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        match self.find_or_add(key, || Cell::Counter(Arc::default())) {
            Cell::Counter(counter) => Counter::from_arc(counter),
            // The name is already registered with another type, which takes precedence.
            Cell::Gauge(_) | Cell::Histogram(_) => Counter::noop(),
        }
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        match self.find_or_add(key, || Cell::Gauge(Arc::default())) {
            Cell::Gauge(gauge) => Gauge::from_arc(gauge),
            Cell::Counter(_) | Cell::Histogram(_) => Gauge::noop(),
        }
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> metrics::Histogram {
        let histogram = self.histogram(key);
        let own = match MonitoredHistogram::of(key.name(), &histogram, &self.latency) {
            Some(watched) => metrics::Histogram::from_arc(Arc::new(watched)),
            None => metrics::Histogram::from_arc(histogram),
        };
        self.exporter.tee(key, own)
    }
}
