//! Detects which voters are up, as their leader sees it. The failure tolerance and the health of the cluster
//! follow from it.
//!
//! A voter is up if it has durably acknowledged an entry of the last 3 s: that needs its process, its network
//! and its disk. An idle leader proposes an entry every second.
//!
//! A leader checks every 100 ms. A new leader reports nothing for its first 0.5 s.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use domain::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{Instant, timeout};

use crate::limits::{VOTER_SILENT_MAX, VOTERS_LOOK_INTERVAL, VOTERS_SETTLE};
use crate::shared::Shared;
use crate::storage::raft::Raft;

/// Checks the voters for the life of the node, and publishes those that are up while this node leads.
pub(crate) async fn watch_voters(shared: Arc<Shared>, raft: Raft) {
    let mut leadership = shared.leadership.subscribe();
    let mut log = RecentLog::default();
    loop {
        let up = {
            let receiver = raft.metrics();
            let metrics = receiver.borrow_watched();
            let last = metrics.last_log_index.unwrap_or(0);

            // Only a leader has metrics of replication.
            metrics.replication.as_ref().and_then(|replication| {
                let acknowledged =
                    replication.iter().map(|(id, matching)| (NodeId(*id), matching.map_or(0, |id| id.index)));
                log.up(metrics.current_term, Instant::now(), last, &acknowledged.collect())
            })
        };
        shared
            .as_leader
            .voters_up
            .send_if_modified(|published| std::mem::replace(published, up.clone()) != up);

        // A follower has nothing to check until the leader changes. The wait cannot fail: the sender is in
        // `shared`.
        if leadership.borrow_and_update().leader == Some(shared.node) {
            let _ = timeout(VOTERS_LOOK_INTERVAL, leadership.changed()).await;
        } else {
            let _ = leadership.changed().await;
        }
    }
}

/// The growth of a leader's log in the last seconds, which shows the age of an entry.
#[derive(Default)]
struct RecentLog {
    term: u64,
    /// When this node was first seen to lead in the term.
    since: Option<Instant>,
    /// Lengths of the log at some moments of the last seconds, the oldest first.
    lengths: VecDeque<(Instant, u64)>,
}

impl RecentLog {
    /// Returns the nodes that have acknowledged an entry younger than [`VOTER_SILENT_MAX`]; `None` for a new
    /// leader.
    ///
    /// Example: the log had 70 entries three seconds ago and has 73 now. A voter that has acknowledged entry
    /// 71 is up, one that stands at 70 is not.
    fn up(
        &mut self,
        term: u64,
        now: Instant,
        last: u64,
        acknowledged: &BTreeMap<NodeId, u64>,
    ) -> Option<BTreeSet<NodeId>> {
        if self.term != term {
            // The first entry of a term is the leader's own. It is new, so a voter that has it is up.
            *self = Self { term, since: Some(now), lengths: [(now, last.saturating_sub(1))].into() };
        }

        // The first length is the newest that is `VOTER_SILENT_MAX` old, or that from the start of the term.
        self.lengths.push_back((now, last));
        while self.lengths.get(1).is_some_and(|(at, _)| now - *at >= VOTER_SILENT_MAX) {
            self.lengths.pop_front();
        }
        let old_length = self.lengths.front().map_or(0, |(_, length)| *length);

        let has_settled = self.since.is_some_and(|since| now - since >= VOTERS_SETTLE);
        if !has_settled {
            return None;
        }
        Some(acknowledged.iter().filter(|(_, index)| **index > old_length).map(|(id, _)| *id).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn voter_is_up_while_it_acknowledges_recent_entries() {
        let mut log = RecentLog::default();
        let begun = Instant::now();
        let mut up = |second: u64, last, indices: [u64; 3]| {
            let acknowledged = (1..).map(NodeId).zip(indices).collect();
            let up = log.up(1, begun + Duration::from_secs(second), last, &acknowledged);
            up.map(|up| up.into_iter().map(|id| id.0).collect::<Vec<_>>())
        };
        assert_eq!(up(0, 70, [70, 12, 12]), None, "it has just begun to lead");
        assert_eq!(up(1, 71, [71, 70, 12]), Some(vec![1, 2]), "the third lacks the first entry of the term");
        assert_eq!(up(2, 72, [72, 70, 72]), Some(vec![1, 2, 3]));
        assert_eq!(up(3, 73, [73, 70, 73]), Some(vec![1, 3]), "entry 70 is three seconds old");
    }
}
