//! The leader's own commands: ticks, which make leases and keys expire through the log, and checkpoints. Also
//! the digest that each node reports at a checkpoint.
//!
//! Ticks and checkpoints wait until this node leads and can timestamp entries (`clock_runs`). A tick that
//! fails is repeated after 20 ms. A checkpoint or report that fails is not repeated, because the next one
//! comes soon.

use std::sync::Arc;
use std::time::Duration;

use domain::{Action, Command, LogTime};
use store::Wal;
use tokio::time::{Instant, sleep};

use crate::limits::{CHECKPOINT_ENTRIES, CHECKPOINT_INTERVAL, RETRY_PAUSE, TICK_IDLE, TICK_LEASES};
use crate::shared::Shared;
use crate::write::router::Router;
use crate::write::sequencer::Sequencer;
use crate::write::verdict::Verdict;

/// Pause between two checks whether a checkpoint is due.
const CHECKPOINT_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Commits a tick every second, every 200 ms while there are keys with an expiry or held orders, and when the
/// next of them is due.
pub(crate) async fn tick(shared: Arc<Shared>, sequencer: Sequencer) {
    let mut leadership = shared.leadership.subscribe();
    let mut next_end = shared.next_end.subscribe();

    loop {
        if leadership.wait_for(|seen| seen.clock_runs).await.is_err() {
            return;
        }

        let wait = match until_due(&shared) {
            // Waits for the outcome, so that a slow log gets one tick at a time.
            Some(Duration::ZERO) => match sequencer.submit(vec![Command::harmless(Action::Tick)]).await {
                Ok(Verdict::Outcomes(_)) => continue,
                _ => RETRY_PAUSE,
            },
            Some(wait) => wait,
            // This node was just deposed; the leadership watch will soon report it.
            None => RETRY_PAUSE,
        };

        // A new lease or key can expire before the wait ends, so the wait is then computed again.
        tokio::select! {
            () = sleep(wait) => {}
            _ = next_end.changed() => {}
            _ = leadership.changed() => {}
        }
    }
}

/// Returns the time until the next tick is due; `None` if this node does not lead.
fn until_due(shared: &Shared) -> Option<Duration> {
    // The leader's clock runs on. The log time of the state stays that of the last applied entry.
    let now = shared.as_leader.clock.stamp()?.time;
    let (last_entry_at, next_expiry) = {
        let state = shared.state.read();
        (state.now(), state.next_end())
    };

    // Leases expire by log time. Any entry advances it, so a busy log needs no periodic ticks. A new leader
    // continues from the last entry, and so extends each lease by the time since then: the shorter interval
    // keeps that small.
    let interval = if next_expiry.is_some() { TICK_LEASES } else { TICK_IDLE };
    let periodic_at = LogTime::from_ns(last_entry_at.as_ns() + interval.as_nanos() as u64);

    let due_at = next_expiry.map_or(periodic_at, |expiry| expiry.min(periodic_at));
    Some(Duration::from_nanos(due_at.as_ns().saturating_sub(now.as_ns())))
}

/// Commits a checkpoint every 10,000 entries or 10 s of activity. At a checkpoint the nodes compare the
/// digests of their states.
pub(crate) async fn checkpoint(shared: Arc<Shared>, sequencer: Sequencer) {
    let mut leadership = shared.leadership.subscribe();
    let mut entries_at_last = shared.metrics.entries_active.get();
    let mut last_checkpoint = Instant::now();

    loop {
        if leadership.wait_for(|seen| seen.clock_runs).await.is_err() {
            return;
        }
        sleep(CHECKPOINT_POLL_INTERVAL).await;

        // Ticks, checkpoints and their reports do not count, so an idle cluster makes no checkpoints.
        let new_entries = shared.metrics.entries_active.get() - entries_at_last;
        let is_due = new_entries >= CHECKPOINT_ENTRIES
            || (new_entries > 0 && last_checkpoint.elapsed() >= CHECKPOINT_INTERVAL);
        if is_due {
            sequencer.submit_own(Command::harmless(Action::Checkpoint));
            entries_at_last += new_entries;
            last_checkpoint = Instant::now();
        }
    }
}

/// Reports this node's digest at each checkpoint, whichever node leads.
pub(crate) async fn report_digest(shared: Arc<Shared>, router: Router, wal: Wal) {
    let mut checkpoints = shared.checkpoint.subscribe();
    while checkpoints.changed().await.is_ok() {
        let latest = *checkpoints.borrow_and_update();
        let Some((index, digest)) = latest else { continue };

        // The report also confirms that this node's log is durable up to the checkpoint. If the log is ever
        // shorter than that, the node is known to have lost data.
        while wal.synced().is_none_or(|synced| synced.index < index) {
            sleep(RETRY_PAUSE).await;
        }

        // A report that fails is not repeated: the next checkpoint comes soon.
        let report = Action::ReportDigest { node: shared.node, checkpoint: index, digest: digest.0 };
        let _ = router.send(vec![Command::harmless(report)]).await;
    }
}
