//! Keeps the leader's wall clock in the log, so that outages have wall times.
//!
//! It proposes a reading only if the log has none or a wrong one, for example after its clock has drifted by
//! 250 ms. It waits until this node leads. A failed proposal is retried.

use std::sync::Arc;

use domain::limits::{CLOCK_STEP_MS, PAUSE_MS_MAX};
use domain::{Action, ClockReading, Command};
use tokio::time::{Instant, sleep};

use crate::limits::{WALL_CLOCK_CHECK_INTERVAL, WALL_CLOCK_DRIFT_MS_MAX};
use crate::shared::Shared;
use crate::write::sequencer::Sequencer;
use crate::write::verdict::Verdict;

/// Checks the wall clock while this node leads, and proposes a reading if one is due. Runs for the life of
/// the node.
pub(crate) async fn record(shared: Arc<Shared>, sequencer: Sequencer) {
    let mut leadership = shared.leadership.subscribe();

    // The length of a pause of this process that the log does not have yet. It lets the log distinguish a
    // stalled leader from a lost quorum.
    let mut paused_ms = 0;

    loop {
        if leadership.wait_for(|seen| seen.clock_runs).await.is_err() {
            return;
        }

        if let Some(reading) = due_reading(&shared, paused_ms) {
            // Waits for the outcome, so that a leader without a quorum proposes one reading.
            let command = Command::harmless(Action::RecordClock(Box::new(reading)));
            let verdict = sequencer.submit(vec![command]).await;

            // After a pause, Raft refuses proposals until a majority has answered again. So the pause is kept
            // until a reading is committed.
            if matches!(verdict, Ok(Verdict::Outcomes(_))) {
                paused_ms = 0;
            }
        }

        // A sleep that ends much too late shows that this process did not run.
        let wake_at = Instant::now() + WALL_CLOCK_CHECK_INTERVAL;
        sleep(WALL_CLOCK_CHECK_INTERVAL).await;
        let late_ms = u64::try_from(wake_at.elapsed().as_millis()).unwrap_or(u64::MAX);
        if late_ms > PAUSE_MS_MAX {
            paused_ms = late_ms;
        }
    }
}

/// Returns a reading if the log needs one.
fn due_reading(shared: &Shared, paused_ms: u64) -> Option<ClockReading> {
    let stamp = shared.as_leader.clock.stamp()?;
    let wall_ms = shared.environment.clock.wall_ms();
    // The offset of each other member's wall clock from this node's.
    let mut ahead_ms = shared.as_leader.clocks.borrow().clone();

    let state = shared.state.read();
    let is_due = match state.monitor().uptime() {
        // The log has no reading yet. The first one must wait until all members can apply it.
        None => state.level().is_served(),

        // The record of this leader's election (its tenure) must be applied first.
        Some(uptime) if uptime.clock.term != stamp.term => false,

        Some(uptime) => {
            // `wall_zero` converts log time into the wall-clock time that the log assumes.
            let drift_ms = uptime.clock.wall_zero.wall_ms(stamp.time).abs_diff(wall_ms);
            // A member's clock has stepped if its offset differs from the logged one, which is 0 if absent.
            let has_stepped = |(node, offset_ms): (_, &i64)| {
                let logged_ms = *uptime.ahead_ms.get(node).unwrap_or(&0);
                offset_ms.abs_diff(logged_ms) > CLOCK_STEP_MS
            };
            paused_ms > 0 || drift_ms > WALL_CLOCK_DRIFT_MS_MAX || ahead_ms.iter().any(has_stepped)
        }
    };

    // A smaller offset counts as drift, and the log does not list it.
    ahead_ms.retain(|_, offset_ms| offset_ms.unsigned_abs() > CLOCK_STEP_MS);
    is_due.then_some(ClockReading { wall_ms, ahead_ms, paused_ms })
}
