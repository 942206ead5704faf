//! Lock-free histograms.

use std::sync::atomic::{AtomicU64, Ordering};

use metrics::HistogramFn;

/// A lock-free histogram with fixed buckets.
#[derive(Debug)]
pub(crate) struct Histogram {
    bounds: &'static [f64],
    /// One bucket per bound, plus an overflow bucket.
    buckets: Box<[AtomicU64]>,
    /// The bits of a float.
    sum: AtomicU64,
}

/// A point-in-time copy of a histogram.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Counts {
    /// The upper bounds of all buckets except the last, which is unbounded.
    pub(crate) bounds: &'static [f64],
    /// How many values each bucket has.
    pub(crate) buckets: Vec<u64>,
    /// The sum of all values.
    pub(crate) sum: f64,
}

impl Histogram {
    /// Creates an empty histogram with these upper bounds.
    pub(crate) fn new(bounds: &'static [f64]) -> Self {
        let buckets = (0..=bounds.len()).map(|_| AtomicU64::new(0)).collect();
        Self { bounds, buckets, sum: AtomicU64::new(0f64.to_bits()) }
    }

    /// Returns a copy of the current counts.
    pub(crate) fn counts(&self) -> Counts {
        Counts {
            bounds: self.bounds,
            buckets: self.buckets.iter().map(|bucket| bucket.load(Ordering::Relaxed)).collect(),
            sum: f64::from_bits(self.sum.load(Ordering::Relaxed)),
        }
    }
}

impl HistogramFn for Histogram {
    fn record(&self, value: f64) {
        self.record_many(value, 1);
    }

    fn record_many(&self, value: f64, count: usize) {
        let index = self.bounds.partition_point(|bound| *bound < value);
        if let Some(bucket) = self.buckets.get(index) {
            bucket.fetch_add(count as u64, Ordering::Relaxed);
        }
        let more = |bits| Some((f64::from_bits(bits) + value * count as f64).to_bits());
        // The closure always returns `Some`, so this cannot fail.
        let _ = self.sum.try_update(Ordering::Relaxed, Ordering::Relaxed, more);
    }
}

impl Counts {
    /// The number of samples.
    pub(crate) fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// Cumulative buckets, as in Prometheus: each upper bound with the number of samples at or below it.
    pub(super) fn cumulative(&self) -> impl Iterator<Item = (String, u64)> {
        self.buckets.iter().enumerate().scan(0, |below, (index, count)| {
            *below += count;
            Some((self.bounds.get(index).map_or("+Inf".to_owned(), f64::to_string), *below))
        })
    }

    /// The samples recorded since `earlier`.
    pub(crate) fn since(&self, earlier: &Self) -> Self {
        let before = |index| earlier.buckets.get(index).copied().unwrap_or(0);
        let more = |(index, count): (usize, &u64)| count.saturating_sub(before(index));
        Self {
            bounds: self.bounds,
            buckets: self.buckets.iter().enumerate().map(more).collect(),
            sum: self.sum - earlier.sum,
        }
    }

    /// Estimates the quantile `part` (0 to 1) by linear interpolation within a bucket. Samples above the last bound
    /// count as equal to it. Returns `None` if there are no samples.
    pub(crate) fn quantile(&self, part: f64) -> Option<f64> {
        let rank = part * self.count() as f64;
        let (mut below, mut low) = (0.0, 0.0);
        for (index, count) in self.buckets.iter().enumerate().filter(|(_, count)| **count > 0) {
            low = if index == 0 { 0.0 } else { *self.bounds.get(index - 1)? };
            let Some(high) = self.bounds.get(index) else { break };
            if below + *count as f64 >= rank {
                return Some(low + (high - low) * (rank - below) / *count as f64);
            }
            below += *count as f64;
        }
        (self.count() > 0).then_some(low)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    static BOUNDS: [f64; 3] = [1.0, 2.0, 4.0];

    #[test]
    fn bucket_upper_bounds_are_inclusive() {
        let histogram = Histogram::new(&BOUNDS);
        for value in [0.5, 1.0, 1.5, 4.0, 4.1] {
            histogram.record(value);
        }
        histogram.record_many(3.0, 10);
        let counts = histogram.counts();
        assert_eq!(counts.buckets, [2, 1, 11, 1]);
        assert!((counts.sum - 41.1).abs() < 1e-9);
        assert_eq!(counts.count(), 15);
    }

    #[test]
    fn quantiles_are_within_the_bucket_that_holds_them() {
        let histogram = Histogram::new(&BOUNDS);
        assert_eq!(histogram.counts().quantile(0.5), None);
        histogram.record_many(1.5, 98);
        let before = histogram.counts();
        histogram.record_many(3.0, 2);
        let counts = histogram.counts();
        let half = counts.quantile(0.5).unwrap_or_default();
        assert!((1.0..=2.0).contains(&half), "{half}");
        let last = counts.quantile(0.99).unwrap_or_default();
        assert!((2.0..=4.0).contains(&last), "{last}");
        assert_eq!(counts.since(&before).count(), 2);
        histogram.record_many(1000.0, 1000);
        assert_eq!(histogram.counts().quantile(0.99), Some(4.0));
    }
}
