//! Keeps in the log whether a majority of the voters lacks disk space. Orders are then refused before they
//! reach the log, so nothing else would record that stop of trading.

use std::sync::Arc;

use domain::{Action, Command};

use crate::shared::Shared;
use crate::write::sequencer::Sequencer;

/// Proposes a record whenever this node leads and the log differs from the present condition. Runs for the
/// life of the node.
pub(crate) async fn record(shared: Arc<Shared>, sequencer: Sequencer) {
    let mut leadership = shared.leadership.subscribe();
    while leadership.wait_for(|seen| seen.clock_runs).await.is_ok() {
        let is_low = shared.space.is_short();
        let is_due = {
            let state = shared.state.read();
            state.level().is_served() && state.monitor().is_disk_low() != is_low
        };

        // After a failure the log still differs, so the next round retries.
        if is_due {
            let _ = sequencer.submit(vec![Command::harmless(Action::RecordDiskLow(is_low))]).await;
        }
        shared.outcomes.next_observation().await;
    }
}
