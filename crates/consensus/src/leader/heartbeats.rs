//! The leader's heartbeats. Entries are signs of life too, so a heartbeat is sent only when some follower has had no message for
//! one interval.
//!
//! `replica/start.rs` starts it with the node. It replaces openraft's timer, which `failover/detector.rs` stops on a leader.

use std::sync::Arc;
use std::time::Duration;

use openraft::Instant;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::sleep;

use crate::shared::Shared;
use crate::storage::raft::Raft;

/// Sends heartbeats whenever this node leads, until Raft stops.
pub(crate) async fn send(shared: Arc<Shared>, raft: Raft) {
    let interval = shared.options.timeouts.heartbeat;
    let mut leadership = shared.leadership.subscribe();
    while leadership.wait_for(|seen| seen.leader == Some(shared.node)).await.is_ok()
        && raft.trigger().heartbeat().await.is_ok()
    {
        let mut silence = Duration::ZERO;
        // A heartbeat that is almost due is sent now: that saves a timer.
        while silence < interval * 3 / 4 {
            sleep(interval - silence).await;
            silence = longest_silence(&shared, &raft);
        }
    }
}

/// Returns the age of the last acknowledged message, for the follower where it is oldest.
fn longest_silence(shared: &Shared, raft: &Raft) -> Duration {
    let metrics = raft.metrics();
    let seen = metrics.borrow_watched();
    let followers = seen.heartbeat.iter().flatten().filter(|(id, _)| **id != shared.node.0);
    let ages = followers.map(|(_, sent)| sent.as_ref().map_or(Duration::MAX, |sent| sent.elapsed()));
    ages.max().unwrap_or(Duration::MAX)
}
