//! Switches openraft's election timer, the fallback for the failovers that the detector does not start.
//!
//! The timer would count a pause of this process as silence of the leader. So it runs only while this node
//! knows no leader or suspects it, and never at a node that must not lead. At a node that leads last it
//! begins late.

use std::sync::Arc;

use tokio::time::{Instant, sleep_until};

use crate::limits::LAST_RESORT_DELAY;
use crate::shared::Shared;
use crate::storage::raft::Raft;

/// Runs for the life of the node.
pub(crate) async fn switch(shared: Arc<Shared>, raft: Raft) {
    let mut leadership = shared.leadership.subscribe();
    let mut withdrawal = shared.withdrawal.subscribe();
    let mut signs = shared.signs.subscribe();
    let mut waits_until = None;

    loop {
        let seen = *leadership.borrow_and_update();
        let misses_leader = seen.leader.is_none() || signs.borrow_and_update().suspected == Some(seen.term);
        let may_lead = !shared.is_draining() && !shared.out_of_service();

        waits_until = (misses_leader && shared.options.leads_last)
            .then(|| waits_until.unwrap_or_else(|| Instant::now() + LAST_RESORT_DELAY));
        let wait = waits_until.filter(|until| Instant::now() < *until);

        // `elect` switches the timer on or off. It starts no election by itself.
        raft.runtime_config().elect(misses_leader && may_lead && wait.is_none());

        // None of these fails: their senders are in `shared`.
        tokio::select! {
            biased;
            _ = leadership.changed() => {}
            _ = withdrawal.changed() => {}
            _ = signs.changed() => {}
            () = async { sleep_until(wait.expect("the branch is enabled")).await }, if wait.is_some() => {}
        }
    }
}
