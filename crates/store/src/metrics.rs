//! Metrics of the write-ahead log.
//!
//! Its writer updates them after each write. `telemetry` in `node` reads them whenever Prometheus asks, and the health check of
//! the disk in `http` reads `waits_for_space`. Any thread may read them, and nothing can fail here.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Counters and gauges of the log. Reads are relaxed: each number is correct, but two of them can be of different moments.
#[derive(Debug, Default)]
pub struct WalMetrics {
    /// Durable writes.
    pub syncs: AtomicU64,
    /// Records written. Divided by `syncs`: the average group commit.
    pub records: AtomicU64,
    /// Bytes written, tags and padding included.
    pub bytes: AtomicU64,
    /// Durations of the syncs.
    pub sync_time: SyncTimes,
    /// Requests queued or being written.
    pub queued: AtomicU64,
    /// Files that hold records.
    pub segments: AtomicU64,
    /// Bytes of all files, including the prepared next segment.
    pub disk_bytes: AtomicU64,
    /// Payload bytes of the entries in the log.
    pub retained_bytes: AtomicU64,
    /// Batches that waited because the segment was full before the next one was zeroed.
    pub stalls: AtomicU64,
    /// Attempts to prepare the next segment that failed because the disk was full.
    pub prepare_failures: AtomicU64,
    /// Missing bytes of the ballast file, which is removed when the disk is full.
    pub ballast_missing_bytes: AtomicU64,
    /// 1 while the log cannot write because the disk is full, otherwise 0.
    pub waits_for_space: AtomicU64,
}

/// Histogram of sync durations. A good disk takes 0.1 ms, and election timeouts begin at 200 ms: the buckets cover both.
#[derive(Debug, Default)]
pub struct SyncTimes {
    /// Syncs by duration, each in the lowest bucket of [`SyncTimes::BOUNDS_US`] that it fits. The last bucket has no bound.
    pub buckets: [AtomicU64; SyncTimes::BOUNDS_US.len() + 1],
    pub sum_us: AtomicU64,
}

impl SyncTimes {
    /// Upper bounds of the buckets in microseconds.
    pub const BOUNDS_US: [u64; 17] = [
        100, 250, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 64_000, 128_000, 256_000, 512_000,
        1_024_000, 2_048_000, 4_096_000, 8_192_000,
    ];

    /// Counts one sync.
    pub fn record(&self, took: Duration) {
        let took_us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let bucket = Self::BOUNDS_US.partition_point(|bound| *bound < took_us);
        self.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        self.sum_us.fetch_add(took_us, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sync_counts_in_lowest_bucket() {
        let times = SyncTimes::default();
        for took_us in [1, 100, 101, 8_192_000, 8_192_001] {
            times.record(Duration::from_micros(took_us));
        }
        let counts = times.buckets.map(|bucket| bucket.load(Ordering::Relaxed));
        assert_eq!((counts[0], counts[1], counts[16], counts[17]), (2, 1, 1, 1));
    }
}
