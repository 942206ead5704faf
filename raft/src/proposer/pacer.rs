//! Spaces batches evenly when the network dominates their latency.
//!
//! Waiting for the batch in flight would cost a write up to a round trip. So batches overlap, but only on the network:
//! the interval between them grows with the time that they spend in disks and queues. By Little's law, no more of them
//! are being processed at a time than on a fast network.

use std::time::Duration;

/// Pacing adds half of this fraction of a round trip to the average write.
const BATCHES_PER_ROUND_TRIP: u32 = 12;
/// A slow batch moves the estimate by this fraction of the difference. A fast one lowers it at once.
const RISE: u32 = 4;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pacer {
    /// The time that a batch spends on the network.
    pub(super) transit: Duration,
    /// How many batches may be processed at a time.
    pub(super) concurrency: usize,
    /// The rest of a batch's latency.
    processing: Duration,
}

impl Pacer {
    pub(super) fn record(&mut self, latency: Duration) {
        let sample = latency.saturating_sub(self.transit);
        self.processing = sample.min((self.processing * (RISE - 1) + sample) / RISE);
    }

    /// The minimum time between two batches.
    pub(super) fn interval(&self, in_flight: usize) -> Duration {
        if in_flight < self.concurrency {
            return Duration::ZERO;
        }
        (self.transit / BATCHES_PER_ROUND_TRIP).max(self.processing / self.concurrency.max(1) as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_follows_the_round_trip_until_processing_is_the_bottleneck() {
        let mut pacer = Pacer { transit: Duration::from_millis(120), concurrency: 2, ..Pacer::default() };
        assert_eq!([1, 2, 3].map(|in_flight| pacer.interval(in_flight).as_millis()), [0, 10, 10]);
        let intervals = [120, 280, 280, 150, 100].map(|latency| {
            pacer.record(Duration::from_millis(latency));
            pacer.interval(2).as_millis()
        });
        assert_eq!(intervals, [10, 20, 35, 15, 10]);
    }
}
