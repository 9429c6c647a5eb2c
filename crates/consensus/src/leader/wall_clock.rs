//! Keeps the leader's wall clock in the log, so that outages have wall times.
//!
//! It proposes a reading only if the log has none or a wrong one, for example after its clock has drifted by 250 ms. It waits
//! until this node leads. A reading that fails is made again.

use std::sync::Arc;

use domain::limits::{CLOCK_STEP_MS, PAUSE_MS_MAX};
use domain::{Action, ClockReading, Command, level};
use tokio::time::{Instant, sleep};

use crate::limits::{WALL_CLOCK_CHECK_INTERVAL, WALL_CLOCK_DRIFT_MS_MAX};
use crate::shared::Shared;
use crate::write::sequencer::Sequencer;
use crate::write::verdict::Verdict;

/// Runs for the life of the node.
pub(crate) async fn record(shared: Arc<Shared>, sequencer: Sequencer) {
    let mut leadership = shared.leadership.subscribe();
    let mut paused_ms = 0;
    loop {
        if leadership.wait_for(|seen| seen.clock_runs).await.is_err() {
            return;
        }
        if let Some(reading) = due_reading(&shared, paused_ms) {
            // Waits for the outcome, so that a leader without a quorum proposes one reading.
            let verdict =
                sequencer.submit(vec![Command::harmless(Action::RecordClock(Box::new(reading)))]).await;
            // After a pause, Raft refuses proposals until a majority has answered again.
            if matches!(verdict, Ok(Verdict::Outcomes(_))) {
                paused_ms = 0;
            }
        }
        let wake = Instant::now() + WALL_CLOCK_CHECK_INTERVAL;
        sleep(WALL_CLOCK_CHECK_INTERVAL).await;
        let late_ms = u64::try_from(wake.elapsed().as_millis()).unwrap_or(u64::MAX);
        if late_ms > PAUSE_MS_MAX {
            paused_ms = late_ms;
        }
    }
}

/// Returns a reading if the log needs one.
fn due_reading(shared: &Shared, paused_ms: u64) -> Option<ClockReading> {
    let stamp = shared.as_leader.clock.stamp()?;
    let wall_ms = shared.environment.clock.wall_ms();
    let mut ahead_ms = shared.as_leader.clocks.borrow().clone();
    let state = shared.state.read();
    let is_due = match state.uptime() {
        None => state.level() >= level::RELIABILITY,
        // The record of the tenure comes first.
        Some(uptime) if uptime.clock.term != stamp.term => false,
        Some(uptime) => {
            let has_moved =
                |(node, ms): (_, &i64)| ms.abs_diff(*uptime.ahead_ms.get(node).unwrap_or(&0)) > CLOCK_STEP_MS;
            let drift_ms = uptime.clock.wall_zero.wall_ms(stamp.time).abs_diff(wall_ms);
            paused_ms > 0 || drift_ms > WALL_CLOCK_DRIFT_MS_MAX || ahead_ms.iter().any(has_moved)
        }
    };
    ahead_ms.retain(|_, ms| ms.unsigned_abs() > CLOCK_STEP_MS);
    is_due.then_some(ClockReading { wall_ms, ahead_ms, paused_ms })
}
