//! Hands leadership over when this leader commits much more slowly than a follower would.
//!
//! In each survey a node measures the round trip to every voter, and learns how long their syncs take. From
//! these it computes the time that a commit takes under it, and reports that to the others. A slow leader
//! that stays is named in the status.

use std::time::Duration;

use domain::NodeId;

use super::Admin;
use super::readiness::Readiness;
use crate::limits::{SLOW_COMMIT_HEARTBEATS, SLOW_FACTOR};

impl Admin {
    /// Computes this node's commit time from the answers of the other voters, and resigns if one of them is
    /// much faster.
    pub(super) async fn judge_commit_time(&self, answers: &[(NodeId, &Readiness)]) {
        // An entry is durable at a follower after a round trip and its sync, and here after this node's own
        // sync.
        let at_followers = answers.iter().map(|(_, answer)| answer.round_trip + answer.sync_time);
        let durable_after = at_followers.chain([self.shared.outcomes.sync_time()]).collect();
        let time = majority_time(durable_after, self.voters().len());

        let slow_from = self.shared.options.timeouts.heartbeat * SLOW_COMMIT_HEARTBEATS;
        let is_slow = self.leads() && time.is_some_and(|time| time >= slow_from);
        let commit_time = &self.shared.commit_time;
        // A follower records its time too: the leader reads it to find a faster successor.
        commit_time.record(time, is_slow);

        // Each hand-over delays all clients. It needs a lasting delay (`if_slow`), and a follower that is
        // much faster.
        let has_cooled_down = self.may_resign() && !commit_time.has_resigned_lately();
        if has_cooled_down
            && let Some(own_time) = commit_time.if_slow()
            && let Some((its_time, successor)) = self.fastest_successor(answers)
            && its_time * SLOW_FACTOR <= own_time
        {
            commit_time.record_resignation();
            let own_ms = own_time.as_millis();
            let its_ms = its_time.as_millis();
            let reason =
                format!("a commit takes {own_ms} ms at the leader, and {its_ms} ms at node {successor}");
            self.resign(Some(successor), &reason).await;
        }
    }

    /// Returns the shortest commit time among the voters that could replace this leader, and its node.
    fn fastest_successor(&self, answers: &[(NodeId, &Readiness)]) -> Option<(Duration, NodeId)> {
        let eligible = answers.iter().filter(|(_, answer)| self.can_replace(answer));
        eligible.filter_map(|(node, answer)| Some((answer.commit_time?, *node))).min()
    }
}

/// Returns the time after which a majority of the voters has an entry, given the time for each one that
/// answers.
fn majority_time(mut times: Vec<Duration>, voters: usize) -> Option<Duration> {
    times.sort();
    times.get(voters / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slowest_of_the_majority_counts() {
        let time_ms = |all_ms: &[u64], voters| {
            let times = all_ms.iter().copied().map(Duration::from_millis).collect();
            majority_time(times, voters).map(|time| time.as_millis())
        };
        assert_eq!(time_ms(&[240, 1, 3], 3), Some(3));
        assert_eq!(time_ms(&[240, 1, 250], 3), Some(240));
        assert_eq!(time_ms(&[1], 3), None);
        assert_eq!(time_ms(&[1], 1), Some(1));
    }
}
