//! Timer of `cancel_after_lease_loss_ms`: the time since a strategy last had a working bot.
//!
//! A bot that crashes right after each start holds the lease again and again. It must not keep its orders
//! alive by that, so only a grant that lasts, or that is released in good order, restarts the timer.
//!
//! When the timer is due, the leader cancels the strategy's orders.

use planted::Bug;

use crate::digest::Hasher;
use crate::{LogTime, Token};

/// Timer of one strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseLoss {
    /// End of the last grant that counted.
    pub since: LogTime,
    /// Present grant; `None` while the lease is free.
    pub grant: Option<Grant>,
}

/// A *grant* is one holding of a lease, under one fencing token. A renewal continues it, but a bot that loses
/// the lease and acquires it again has a new one. This record has its token, and when it began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    pub token: Token,
    pub at: LogTime,
}

/// Cause for which a lease became free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GrantEnd {
    /// The holder has released the lease, or a Redis client has deleted it.
    Ordinary,
    /// The holder has released the lease after a failure.
    Failure,
    Expiry,
}

impl LeaseLoss {
    /// Starts the timer. The age of a present grant is unknown, so it counts as one that has lasted.
    pub(crate) fn begin(token: Option<Token>, now: LogTime) -> Self {
        Self { since: now, grant: token.map(|token| Grant { token, at: LogTime::ZERO }) }
    }

    /// Updates the timer with the lease's present token; `None` if it is free. If that ends a grant, `end` is
    /// the cause. The timer restarts if the grant was released in good order, or has lasted for `delay_ms`.
    pub(crate) fn follow(&mut self, token: Option<Token>, end: GrantEnd, delay_ms: u64, now: LogTime) {
        if self.grant.map(|grant| grant.token) == token {
            return;
        }

        if let Some(ended) = self.grant {
            // A new token without a release in between is a restart that has taken over its own lease.
            let is_released = token.is_none() && end == GrantEnd::Ordinary;
            let has_lasted = ended.at.plus_ms(delay_ms) <= now;
            if is_released || has_lasted || planted::is_active(Bug::CrashRestartsDelay) {
                self.since = now;
            }
        }

        self.grant = token.map(|token| Grant { token, at: now });
    }

    /// Returns whether the lease is free and the delay has passed.
    pub(crate) fn is_due(&self, delay_ms: u64, now: LogTime) -> bool {
        self.grant.is_none() && self.since.plus_ms(delay_ms) <= now
    }

    /// Adds the timer to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { since, grant } = self;
        hasher.u64(since.as_ns());
        hasher.option(grant.map(|grant| grant.token.as_u64())).option(grant.map(|grant| grant.at.as_ns()));
    }
}
