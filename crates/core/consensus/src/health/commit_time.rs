//! The time that a commit takes if this node leads, as its last survey of the voters has measured it.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::{HAND_OVER_COOLDOWN, SLOW_FOR};

#[derive(Default)]
pub(crate) struct CommitTime(Mutex<Measured>);

#[derive(Clone, Copy, Default)]
struct Measured {
    /// `None` if no majority has answered.
    time: Option<Duration>,
    /// The first of the consecutive surveys in which this node led and was slow.
    slow_since: Option<Instant>,
    /// The last attempt to hand over for that reason.
    resigned_at: Option<Instant>,
}

impl CommitTime {
    /// Records the result of a survey. One survey in which this node is not slow resets `slow_since`.
    pub(crate) fn record(&self, time: Option<Duration>, is_slow: bool) {
        let mut measured = self.0.lock();
        measured.time = time;
        measured.slow_since = is_slow.then(|| measured.slow_since.unwrap_or_else(Instant::now));
    }

    pub(crate) fn get(&self) -> Option<Duration> {
        self.0.lock().time
    }

    /// Returns the commit time of a leader that has been slow for [`SLOW_FOR`].
    pub(crate) fn if_slow(&self) -> Option<Duration> {
        let Measured { time, slow_since, .. } = *self.0.lock();
        if slow_since?.elapsed() >= SLOW_FOR { time } else { None }
    }

    /// Returns whether the last survey found this leader slow.
    pub(crate) fn is_suspect(&self) -> bool {
        self.0.lock().slow_since.is_some()
    }

    pub(crate) fn record_resignation(&self) {
        self.0.lock().resigned_at = Some(Instant::now());
    }

    pub(crate) fn has_resigned_lately(&self) -> bool {
        self.0.lock().resigned_at.is_some_and(|at| at.elapsed() < HAND_OVER_COOLDOWN)
    }
}
