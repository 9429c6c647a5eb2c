//! Notices that this node has lost its quorum: logs it, and adds up the time.
//!
//! It makes no quorum round itself: the probe of the Sentinel makes one every second
//! (`redis/src/sentinel/quorum_probe.rs`). So a gap of less than [`PROBE_GAP_MAX`] goes unnoticed; the
//! cluster's record of outages has those.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use consensus::Replica;
use consensus::limits::LEADER_WAIT;
use futures_util::FutureExt;
use futures_util::future::select;
use tokio::time::{Instant, sleep};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Longest normal time between two probes, with room for a busy machine.
const PROBE_GAP_MAX: Duration = Duration::from_secs(2);

pub(crate) struct QuorumWatch {
    replica: Replica,
    /// The start of a node that belongs to a cluster. Another one has no quorum to lose before its first
    /// round.
    started: Option<Instant>,
    lost_ms: AtomicU64,
}

impl QuorumWatch {
    /// Watches until `stop`: a node that stops closes its Sentinel, and so ends the probes.
    pub(crate) fn start(replica: Replica, stop: impl Future<Output = ()> + Send + 'static) -> Arc<Self> {
        let started = replica.cluster_id().map(|_| Instant::now());
        let watch = Arc::new(Self { replica, started, lost_ms: AtomicU64::new(0) });
        tokio::spawn(select(Box::pin(watch.clone().run()), Box::pin(stop)).map(drop));
        watch
    }

    /// Returns the time since the last quorum round. Before the first it is infinite, so that a node that
    /// crashes again and again never looks healthy.
    pub(super) fn age_seconds(&self) -> Option<f64> {
        self.replica.quorum_age().map(|age| age.as_secs_f64()).or(self.started.map(|_| f64::INFINITY))
    }

    /// Returns the time since the last quorum round, or since the start if there was none.
    fn age(&self) -> Option<Duration> {
        self.replica.quorum_age().or(self.started.map(|started| started.elapsed()))
    }

    /// Returns the total time without a quorum.
    pub(super) fn lost(&self) -> Duration {
        Duration::from_millis(self.lost_ms.load(Relaxed))
    }

    async fn run(self: Arc<Self>) {
        let mut is_reported = false;
        loop {
            sleep(CHECK_INTERVAL).await;
            let Some(age) = self.age() else { continue };
            if age > PROBE_GAP_MAX {
                self.lost_ms.fetch_add(CHECK_INTERVAL.as_millis() as u64, Relaxed);
            }

            // A loss is logged once it has lasted as long as a request waits for a leader, and then only its
            // end.
            let was_reported = is_reported;
            is_reported = age > LEADER_WAIT;
            match (was_reported, is_reported) {
                (false, true) => tracing::error!(
                    since_ms = age.as_millis() as u64,
                    "no quorum: this node serves no leases and no orders; run tenure status"
                ),
                (true, false) => tracing::info!("this node has a quorum again"),
                _ => {}
            }
        }
    }
}
