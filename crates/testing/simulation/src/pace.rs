//! Pace of the load: full around each event, and low while nothing changes.
//!
//! Nearly all CPU time of a run goes into requests, and bugs show in those that are in flight when a fault
//! begins or ends, or when the leader changes. `run` updates the pace between two steps.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// Time of full load before a fault, so that it hits requests in flight.
const BEFORE_FAULT: Duration = Duration::from_millis(60);

/// Time of full load after an event: some round trips and syncs. An election that follows is an event of its
/// own.
const AFTER_EVENT: Duration = Duration::from_millis(120);

/// Factor by which the pauses of clients are longer at other times.
const CALM_FACTOR: u32 = 16;

#[derive(Default)]
pub(crate) struct Pace {
    is_full: watch::Sender<bool>,
}

impl Pace {
    pub(crate) fn update(&self, now: Duration, last_event: Duration, next_fault: Duration) {
        let is_full = now < last_event + AFTER_EVENT || now + BEFORE_FAULT >= next_fault;
        self.is_full.send_if_modified(|was_full| std::mem::replace(was_full, is_full) != is_full);
    }

    /// Pauses a client between two requests: for `time` under full load, and longer otherwise.
    pub(crate) async fn pause(&self, time: Duration) {
        sleep(time).await;

        // The rest of a long pause ends as soon as the pace becomes full.
        let _ =
            timeout(time * (CALM_FACTOR - 1), self.is_full.subscribe().wait_for(|is_full| *is_full)).await;
    }
}
