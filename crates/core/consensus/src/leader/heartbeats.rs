//! The leader's heartbeats. Entries are signs of life too, so a heartbeat is sent only when some follower has
//! had no message for one interval.
//!
//! It replaces openraft's timer for heartbeats, which does not count entries.
//!
//! A leader that no majority answers falls silent for a while, so that followers who still hear it can elect
//! another. openraft has that rule too, but counts a pause of this process as lack of answers, which would
//! end every pause of all nodes in an election.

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
    let mut last_acknowledgement = None;
    let mut unanswered = Duration::ZERO;

    while let Ok(term) =
        leadership.wait_for(|seen| seen.leader == Some(shared.node)).await.map(|seen| seen.term)
    {
        let (acknowledgement, has_other_voters) = {
            let metrics = raft.metrics();
            let seen = metrics.borrow_watched();
            let mut voters = seen.membership_config.voter_ids();
            (Some((term, seen.last_quorum_acked)), voters.any(|id| id != shared.node.0))
        };

        // A majority has answered if the time of its last acknowledgement has moved. A new term counts as an
        // answer too, and a single voter is its own majority.
        let is_answered = acknowledgement != last_acknowledgement || !has_other_voters;
        last_acknowledgement = acknowledgement;

        // Counted in intervals and not by a clock, so that a pause of this process adds only one interval.
        unanswered = if is_answered { Duration::ZERO } else { unanswered + interval };

        // The trigger fails only if Raft has stopped.
        if !must_be_silent(unanswered, shared.options.timeouts.election_max)
            && raft.trigger().heartbeat().await.is_err()
        {
            return;
        }

        // Waits until the next heartbeat is due. Acknowledged entries put it off. One that is due within a
        // quarter of the interval is sent now, to save a timer.
        let mut silence = Duration::ZERO;
        while silence < interval * 3 / 4 {
            sleep(interval - silence).await;
            silence = longest_silence(&shared, &raft);
        }
    }
}

/// Returns whether a leader that no majority has answered for this time must send no heartbeat.
///
/// After one election timeout it is silent for two, then sends for two, and so on. The followers need the
/// first silent timeout to give this leader up, and the second to elect another.
fn must_be_silent(unanswered: Duration, election_timeout: Duration) -> bool {
    let whole_timeouts = unanswered.as_nanos() / election_timeout.as_nanos();
    matches!(whole_timeouts % 4, 1 | 2)
}

/// Returns the age of the last acknowledged message, for the follower where it is oldest.
fn longest_silence(shared: &Shared, raft: &Raft) -> Duration {
    let metrics = raft.metrics();
    let seen = metrics.borrow_watched();

    // `heartbeat` has the time at which the last acknowledged message was sent to each node. Without such a
    // time, a heartbeat is due.
    let followers = seen.heartbeat.iter().flatten().filter(|(id, _)| **id != shared.node.0);
    let ages = followers.map(|(_, sent)| sent.as_ref().map_or(Duration::MAX, |sent| sent.elapsed()));
    ages.max().unwrap_or(Duration::MAX)
}
