//! Quorum probe of a Sentinel: a quorum round every second shows that its node still belongs to a majority.
//!
//! The probe runs as long as the Sentinel is served. A node that is cut off keeps believing in the old
//! leader. A query does not wait for a quorum round, because some clients (ioredis) are confused by messages
//! that arrive while they wait for an address. So the answer depends on the age of the last successful probe:
//! after 3 s without one the master is reported as down. This only directs clients; the node that they
//! connect to makes a quorum round for each request.

use std::time::Duration;

use consensus::limits::LEADER_WAIT;
use futures_util::StreamExt;
use futures_util::future::{self, Either};
use parking_lot::Mutex;

use crate::group::Group;
use crate::limits::PROOF_INTERVAL;
use crate::node::Node;

/// Monotonic time at which the last successful quorum round began; at first, the start of the node.
pub(crate) struct QuorumProbe(Mutex<Duration>);

impl QuorumProbe {
    pub(crate) fn new(now: Duration) -> Self {
        Self(Mutex::new(now))
    }

    /// Whether the last successful probe is younger than [`LEADER_WAIT`], for which a request itself waits
    /// for a leader.
    pub(super) fn is_recent(&self, now: Duration) -> bool {
        now.saturating_sub(*self.0.lock()) < LEADER_WAIT
    }
}

/// Makes a quorum round every [`PROOF_INTERVAL`], and whenever the leader has changed. Never returns.
pub(crate) async fn keep(group: &impl Group, node: &Node) {
    let mut changes = group.changes();
    loop {
        let began = (node.monotonic)();
        prove(group, node).await;
        let took = (node.monotonic)().saturating_sub(began);

        // A change of the leader ends the pause. A stream that has ended is always ready, so it must not
        // end the pause, or this loop would spin.
        let pause = (node.sleep)(PROOF_INTERVAL.saturating_sub(took));
        if let Either::Right((None, pause)) = future::select(pause, changes.next()).await {
            pause.await;
        }
    }
}

/// Makes one probe. It records when the round began, because the majority is confirmed only for that time.
pub(crate) async fn prove(group: &impl Group, node: &Node) {
    let began = (node.monotonic)();
    if group.read().await.is_ok() {
        *node.vigil.0.lock() = began;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probe_expires_after_leader_wait() {
        let second = Duration::from_secs(1);
        let probe = QuorumProbe::new(second);
        assert!(probe.is_recent(second), "a new node counts as probed");
        assert!(probe.is_recent(second + LEADER_WAIT - Duration::from_millis(1)));
        assert!(!probe.is_recent(second + LEADER_WAIT));
    }
}
