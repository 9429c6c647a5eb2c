//! Cancels in a pause after 429 or 403. The exchange may take them all the same, but it bans an address that
//! keeps sending refused requests. So one cancel probes: if it is answered the others follow, and if it is
//! refused all back off.
//!
//! Example: however many cancels are queued in a pause of a minute, the exchange refuses five: after 0, 2, 6,
//! 14 and 30 s.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, MutexGuard};
use tokio::time::{Instant, sleep};
use venue::Signal;

use crate::limits::{CANCEL_INTERVAL, CANCEL_INTERVAL_MAX, ROUND_PAUSE};

#[derive(Default)]
pub(crate) struct CancelProbe {
    /// Cancels queue for this lock in a pause, and the probe holds it until its answer.
    queue: AsyncMutex<()>,
    state: Mutex<ProbeState>,
}

#[derive(Default)]
struct ProbeState {
    /// Whether the exchange took the last cancel of this pause.
    cancels_pass: bool,
    backoff: Duration,
    next_probe: Option<Instant>,
}

impl CancelProbe {
    /// Waits until a cancel may leave. Returns a guard if it is the probe: the others wait until that is
    /// dropped.
    pub(crate) async fn wait_for_turn(&self, is_paused: impl Fn() -> bool) -> Option<MutexGuard<'_, ()>> {
        if !is_paused() {
            return None;
        }

        let first_in_queue = self.queue.lock().await;
        while is_paused() && self.is_backing_off() {
            sleep(ROUND_PAUSE).await;
        }

        // Once the pause has ended or a cancel has passed, no probe is needed, and the next cancel follows at
        // once.
        let is_probe = is_paused() && !self.state.lock().cancels_pass;
        is_probe.then_some(first_in_queue)
    }

    pub(crate) fn is_backing_off(&self) -> bool {
        self.state.lock().next_probe.is_some_and(|at| Instant::now() < at)
    }

    /// Takes the answer to a cancel in a pause. An answer during the backoff is that of a cancel which left
    /// together with a refused one, and does not count.
    pub(crate) fn observe(&self, signal: Signal) {
        if self.is_backing_off() {
            return;
        }

        let mut state = self.state.lock();
        state.cancels_pass = signal == Signal::Healthy;
        if let Signal::Throttled(_) | Signal::Blocked(_) = signal {
            state.backoff = (state.backoff * 2).clamp(CANCEL_INTERVAL, CANCEL_INTERVAL_MAX);
            state.next_probe = Some(Instant::now() + state.backoff);
        }
    }

    /// Forgets a pause that has ended.
    pub(crate) fn reset(&self) {
        *self.state.lock() = ProbeState::default();
    }
}
