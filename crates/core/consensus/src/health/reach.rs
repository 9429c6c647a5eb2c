//! Notices that this node is cut off: none of its quorum rounds has succeeded for [`LEADER_WAIT`], or it gets
//! none of the entries that the others commit.
//!
//! Such a node refuses new requests at once, so that clients move on to another node, and it disconnects its
//! subscribers, who would wait for messages in vain. Any read is a proof of the quorum, so a busy node makes
//! no extra round. The rounds of a node that its peers cannot reach still succeed, because it opens their
//! connections itself.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::ReadError;
use crate::limits::{LEADER_WAIT, PROGRESS_INTERVAL};
use crate::read::reads::Reads;
use crate::shared::Shared;

/// Age of the last proof at which this node makes a round of its own, and the time that this round gets.
const PROBE_AGE: Duration = LEADER_WAIT.checked_div(2).unwrap();

/// Runs for the life of the node.
pub(crate) async fn watch_reach(shared: Arc<Shared>, reads: Reads) {
    loop {
        let is_member = shared.cluster_id.get().is_some() && !shared.out_of_service();
        // A node that has never had a successful round probes at once.
        let age = shared.quorum_age().unwrap_or(PROBE_AGE);
        if is_member && (age >= PROBE_AGE || is_stalled(&shared)) {
            // Only the probe ends the `select!`. It goes on after the node was declared cut off.
            tokio::select! {
                biased;
                () = probe_until_connected(&shared, &reads) => set_cut_off(&shared, false),
                () = declare_cut_off(&shared) => {}
            }
        }
        shared.outcomes.next_observation().await;
    }
}

/// Repeats quorum rounds until one succeeds and this node is not stalled behind the others.
async fn probe_until_connected(shared: &Shared, reads: &Reads) {
    loop {
        // `false`: the round is for this node, not for a peer. It waits for a leader, which paces the loop.
        match reads.round(false).await {
            // The others commit entries that do not arrive here.
            Ok(round) if is_stalled(shared) && shared.applied.borrow().index < round.index => {
                let _ = timeout(PROGRESS_INTERVAL, shared.wait_applied(round.index)).await;
            }
            // This includes a stall of all nodes: this one then misses nothing, and can still serve reads.
            Ok(_) => return,
            // A node that is out of service refuses requests for that reason.
            Err(_) if shared.out_of_service() => return,
            // A node with too many reads is slow, but its rounds succeed.
            Err(ReadError::Overloaded) => return,
            Err(_) => {}
        }
    }
}

/// Returns whether this node has applied nothing for longer than a working cluster pauses.
fn is_stalled(shared: &Shared) -> bool {
    let applied = shared.applied.borrow().index;
    shared.outcomes.commit_pause(applied).is_some()
}

/// Declares this node cut off when the probe has had its time. Each new leader gets that time anew. Never
/// returns.
async fn declare_cut_off(shared: &Shared) {
    let mut leadership = shared.leadership.subscribe();
    loop {
        let known = *leadership.borrow_and_update();
        let declare = async {
            // In steps, so that a pause of this process counts for one of them at most.
            for _ in 0..PROBE_AGE.as_millis() / PROGRESS_INTERVAL.as_millis() {
                sleep(PROGRESS_INTERVAL).await;
            }
            set_cut_off(shared, true);
            std::future::pending().await
        };

        tokio::select! {
            biased;
            _ = leadership.wait_for(|current| current.leader.is_some() && *current != known) => {}
            () = declare => {}
        }
        // A new leader is known, so requests are accepted again while the probe tries it.
        set_cut_off(shared, false);
    }
}

fn set_cut_off(shared: &Shared, is_cut_off: bool) {
    let has_changed = shared.withdrawal.send_if_modified(|withdrawal| {
        std::mem::replace(&mut withdrawal.is_cut_off, is_cut_off) != is_cut_off
    });

    // This disconnects the subscribers, who would wait for messages in vain.
    if has_changed && is_cut_off {
        shared.journal.lose();
    }
}
