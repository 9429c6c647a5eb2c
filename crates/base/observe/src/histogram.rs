//! Histogram of durations with fixed buckets. Any thread records and reads it without a lock.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Upper bounds for requests, in microseconds: from a write in one rack to the timeout of a command.
const REQUEST_BOUNDS_US: &[u64] = &[
    500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
    5_000_000, 10_000_000,
];

#[derive(Debug)]
pub struct Histogram {
    bounds_us: &'static [u64],
    /// One count for each bound, and a last one for longer durations.
    buckets: Box<[AtomicU64]>,
    sum_us: AtomicU64,
}

/// The values of a histogram at one moment, in seconds.
#[derive(Clone, Debug, PartialEq)]
pub struct Distribution {
    pub bounds: Vec<f64>,
    /// Each duration counts in the lowest bucket whose bound it does not exceed. The last bucket has no
    /// bound.
    pub counts: Vec<u64>,
    pub sum: f64,
}

impl Histogram {
    /// Creates a histogram with these ascending upper bounds, in microseconds.
    pub fn new(bounds_us: &'static [u64]) -> Self {
        let buckets = (0..=bounds_us.len()).map(|_| AtomicU64::new(0)).collect();
        Self { bounds_us, buckets, sum_us: AtomicU64::new(0) }
    }

    /// Counts a duration in the lowest bucket whose bound it does not exceed.
    pub fn record(&self, took: Duration) {
        let took_us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let bucket = self.bounds_us.partition_point(|bound| *bound < took_us);
        self.buckets[bucket].fetch_add(1, Relaxed);
        self.sum_us.fetch_add(took_us, Relaxed);
    }

    /// Returns the present counts. The values are read one by one, so the sum can differ from the counts by
    /// concurrent records.
    pub fn read(&self) -> Distribution {
        let seconds = |us: u64| us as f64 / 1e6;
        Distribution {
            bounds: self.bounds_us.iter().copied().map(seconds).collect(),
            counts: self.buckets.iter().map(|bucket| bucket.load(Relaxed)).collect(),
            sum: seconds(self.sum_us.load(Relaxed)),
        }
    }
}

impl Default for Histogram {
    fn default() -> Self {
        Self::new(REQUEST_BOUNDS_US)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_counts_in_lowest_bucket() {
        let histogram = Histogram::new(&[100, 1_000]);
        for took_us in [1, 100, 101, 1_000, 1_001] {
            histogram.record(Duration::from_micros(took_us));
        }
        let expected = Distribution { bounds: vec![0.0001, 0.001], counts: vec![2, 2, 1], sum: 0.002203 };
        assert_eq!(histogram.read(), expected);
    }
}
