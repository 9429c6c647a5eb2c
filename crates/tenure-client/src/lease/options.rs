//! The lease to hold, and the durations that follow from its TTL.
//!
//! Example with a TTL of 10 s, counted from the time at which the request was sent: renewal after 3.33 s,
//! retries every 0.5 s, valid for 9.98 s.

use std::time::Duration;

use crate::Error;
use crate::limits::{HEDGE_AFTER, TTL_MIN, WATCHDOG_MIN};

/// Fraction of the TTL reserved for clock drift. A lease of T is not granted to another holder before T·(1 −
/// 0.001), and the local clock may be slow by as much again: the kernel slews it by up to 0.05 %.
const DRIFT_PER: u32 = 500;

/// The lease is renewed after this fraction of its TTL. A third leaves as much again for retries, and an
/// election takes a second or two.
const RENEW_PER: u32 = 3;

/// Longest timeout of one attempt to acquire or renew the lease.
const ATTEMPT_MAX: Duration = Duration::from_secs(5);

/// Fraction of the TTL after which the next node is asked. That gives about seven attempts in a third of the
/// TTL.
const RETRY_PER: u32 = 20;

/// The lease to acquire: its name, the holder and the time to live.
#[derive(Clone, Debug)]
pub struct LeaseOptions {
    pub(super) name: String,
    pub(super) holder: String,
    pub(super) ttl_ms: u64,
    pub(super) take_over: bool,
    pub(super) watchdog: Option<Duration>,
    margin: Duration,
}

impl LeaseOptions {
    /// `holder` must be unique to this process. `ttl` must be at least [`TTL_MIN`]; a lease of 10 s outlasts
    /// an election.
    pub fn new(name: impl Into<String>, holder: impl Into<String>, ttl: Duration) -> Self {
        let ttl_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
        Self {
            name: name.into(),
            holder: holder.into(),
            ttl_ms,
            take_over: false,
            watchdog: None,
            margin: Duration::ZERO,
        }
    }

    /// Counts the lease as lost this long before it can expire, to leave the holder time to stop. At most
    /// half of the TTL.
    pub fn with_margin(self, margin: Duration) -> Self {
        Self { margin, ..self }
    }

    /// Acquires the lease also if this same holder has it, under a new token that fences the old one. For a
    /// restarted bot.
    pub fn with_take_over(self) -> Self {
        Self { take_over: true, ..self }
    }

    /// Gives the lease up when the bot has not called [`alive`](crate::LeaseGuard::alive) for this long, at
    /// least [`WATCHDOG_MIN`]. It then counts as lost, and is released as a failure. Such a holder also obeys
    /// `tenure lease hand-over`.
    pub fn with_watchdog(self, timeout: Duration) -> Self {
        Self { watchdog: Some(timeout), ..self }
    }

    /// Returns the name under which the lease is held.
    pub fn holder(&self) -> &str {
        &self.holder
    }

    /// Returns how long a grant or renewal is valid after its request was sent: the TTL, less 0.2 % for clock
    /// drift and the margin.
    pub fn validity(&self) -> Duration {
        (self.ttl() - self.ttl() / DRIFT_PER).saturating_sub(self.margin)
    }

    /// Fails with [`Error::Config`] if the TTL, the margin or the watchdog is out of range.
    pub(super) fn validate(&self) -> Result<(), Error> {
        let (ttl, margin) = (self.ttl(), self.margin);
        if ttl < TTL_MIN {
            return Err(Error::Config(format!("TTL {ttl:?} is below the minimum of {TTL_MIN:?}")));
        }
        if margin > ttl / 2 {
            return Err(Error::Config(format!("margin {margin:?} exceeds half of the TTL of {ttl:?}")));
        }
        if let Some(timeout) = self.watchdog.filter(|timeout| *timeout < WATCHDOG_MIN) {
            return Err(Error::Config(format!(
                "watchdog {timeout:?} is below the minimum of {WATCHDOG_MIN:?}"
            )));
        }
        Ok(())
    }

    /// Returns the time from the sending of a successful request to the next renewal.
    pub(super) fn renew_after(&self) -> Duration {
        self.ttl() / RENEW_PER
    }

    /// Returns the timeout of one attempt. A later answer would be useless.
    pub(super) fn attempt_timeout(&self) -> Duration {
        self.renew_after().min(ATTEMPT_MAX)
    }

    /// Returns the pause before the next node is asked as well.
    pub(super) fn retry_after(&self) -> Duration {
        (self.ttl() / RETRY_PER).min(HEDGE_AFTER)
    }

    fn ttl(&self) -> Duration {
        Duration::from_millis(self.ttl_ms)
    }
}
