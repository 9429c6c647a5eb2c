//! The leader's own commands: ticks, which make leases and keys expire through the log, and checkpoints. Also the digest that
//! each node reports at a checkpoint.
//!
//! Ticks and checkpoints wait until this node leads. A tick that fails is repeated after 20 ms. A checkpoint or report that fails
//! is not repeated, because the next one comes soon.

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

/// Commits a tick every second, every 200 ms while there are keys with an expiry or held orders, and when the next of
/// them is due.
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
        tokio::select! {
            () = sleep(wait) => {}
            _ = next_end.changed() => {}
            _ = leadership.changed() => {}
        }
    }
}

/// Returns the time until the next tick is due; `None` if this node does not lead.
fn until_due(shared: &Shared) -> Option<Duration> {
    let clock = shared.as_leader.clock.stamp()?.time;
    let (now, next_end) = {
        let state = shared.state.read();
        (state.now(), state.next_end())
    };
    let pace = if next_end.is_some() { TICK_LEASES } else { TICK_IDLE };
    let paced = LogTime::from_ns(now.as_ns() + pace.as_nanos() as u64);
    let due = next_end.map_or(paced, |end| end.min(paced));
    Some(Duration::from_nanos(due.as_ns().saturating_sub(clock.as_ns())))
}

/// Commits a checkpoint every 10,000 entries or 10 s of activity.
pub(crate) async fn checkpoint(shared: Arc<Shared>, sequencer: Sequencer) {
    let mut leadership = shared.leadership.subscribe();
    let mut last = (shared.metrics.entries_active.get(), Instant::now());
    loop {
        if leadership.wait_for(|seen| seen.clock_runs).await.is_err() {
            return;
        }
        sleep(Duration::from_millis(250)).await;
        let active = shared.metrics.entries_active.get() - last.0;
        if active >= CHECKPOINT_ENTRIES || (active > 0 && last.1.elapsed() >= CHECKPOINT_INTERVAL) {
            sequencer.submit_own(Command::harmless(Action::Checkpoint));
            last = (last.0 + active, Instant::now());
        }
    }
}

/// Reports this node's digest at each checkpoint, whichever node leads. Waits until the log is durable up to there,
/// because the report confirms that, too.
pub(crate) async fn report_digest(shared: Arc<Shared>, router: Router, wal: Wal) {
    let mut checkpoints = shared.checkpoint.subscribe();
    while checkpoints.changed().await.is_ok() {
        let seen = *checkpoints.borrow_and_update();
        let Some((index, digest)) = seen else { continue };
        while wal.synced().is_none_or(|synced| synced.index < index) {
            sleep(RETRY_PAUSE).await;
        }
        let report = Action::ReportDigest { node: shared.node, checkpoint: index, digest: digest.0 };
        // A report that fails is not repeated: the next checkpoint comes soon.
        let _ = router.send(vec![Command::harmless(report)]).await;
    }
}
