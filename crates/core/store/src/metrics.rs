//! Metrics of the write-ahead log.
//!
//! Its writer updates them after each write. `metrics` in `node` reads them whenever Prometheus asks, and the
//! health check of the disk in `http` reads `waits_for_space`. Any thread may read them.

use std::sync::atomic::AtomicU64;

use observe::Histogram;

/// Counters and gauges of the log. Reads are relaxed: each number is correct, but two of them can be of
/// different moments.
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

/// Upper bounds of the buckets in microseconds. A good disk takes 0.1 ms, and election timeouts begin at 200
/// ms.
const SYNC_BOUNDS_US: &[u64] = &[
    100, 250, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 64_000, 128_000, 256_000, 512_000, 1_024_000,
    2_048_000, 4_096_000, 8_192_000,
];

/// Histogram of sync durations.
#[derive(Debug)]
pub struct SyncTimes(pub Histogram);

impl Default for SyncTimes {
    fn default() -> Self {
        Self(Histogram::new(SYNC_BOUNDS_US))
    }
}
