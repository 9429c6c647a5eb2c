//! The watchdog of a lease guard: the time since the bot's last sign of life, and a pending request to hand
//! the lease over.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::BootTime;

pub(super) struct Watchdog {
    timeout: Duration,
    last_sign: Mutex<BootTime>,
    /// Number of the waits that count as alive.
    waits: AtomicUsize,
    is_asked_to_give_way: AtomicBool,
}

/// A wait that counts as alive until it is dropped.
pub(super) struct Wait<'a>(&'a Watchdog);

impl Watchdog {
    pub(super) fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            last_sign: Mutex::new(BootTime::now()),
            waits: AtomicUsize::new(0),
            is_asked_to_give_way: AtomicBool::new(false),
        }
    }

    /// Records a sign of life of the bot.
    pub(super) fn note_sign(&self) {
        *self.last_sign() = BootTime::now();
    }

    pub(super) fn begin_wait(&self) -> Wait<'_> {
        self.waits.fetch_add(1, Ordering::SeqCst);
        Wait(self)
    }

    /// Returns the time since the bot's last sign of life. Zero during a [`Wait`].
    pub(super) fn silence(&self) -> Duration {
        if self.waits.load(Ordering::SeqCst) > 0 {
            Duration::ZERO
        } else {
            self.last_sign().until(BootTime::now())
        }
    }

    /// Waits until the bot has been silent for the timeout, and returns that.
    pub(super) async fn expired(&self) -> Duration {
        loop {
            let left = self.timeout.saturating_sub(self.silence());
            if left.is_zero() {
                return self.timeout;
            }
            (BootTime::now() + left).reached().await;
        }
    }

    pub(super) fn ask_to_give_way(&self) {
        self.is_asked_to_give_way.store(true, Ordering::SeqCst);
    }

    pub(super) fn is_asked_to_give_way(&self) -> bool {
        self.is_asked_to_give_way.load(Ordering::SeqCst)
    }

    fn last_sign(&self) -> MutexGuard<'_, BootTime> {
        self.last_sign.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        // The sign comes first. Otherwise the whole wait would count as silence for a moment.
        self.0.note_sign();
        self.0.waits.fetch_sub(1, Ordering::SeqCst);
    }
}
