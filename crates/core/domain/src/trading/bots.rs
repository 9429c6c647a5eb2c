//! Records about the bots behind the leases: how their grants have ended, and which orders their successors
//! would not know. They are empty below feature level 7.
//!
//! A grant *fails* if it ends other than by an orderly release. A *crash loop* is a series of failed grants
//! in a short time. A bot's *state files* are saved in the cluster for its successor.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::limits::{CRASH_LOOP_FAILURES, CRASH_LOOP_WINDOW_MS, STEADY_GRANT_MS};
use crate::orders::id::OrderId;
use crate::trading::lease_loss::{Grant, GrantEnd};
use crate::trading::scope::PositionKey;
use crate::{LeaseName, LogTime, StrategyId, Token};

/// Records about all bots of the desk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bots {
    /// Grants of each strategy that has `standbys_min`.
    pub grants: BTreeMap<StrategyId, Grants>,
    /// Orders of bots with state files, from their authorisation until those files contain them.
    pub unsaved: BTreeMap<OrderId, UnsavedOrder>,
    /// The token whose holder an operator has asked to hand the lease over, for each lease.
    pub hand_overs: BTreeMap<LeaseName, Token>,
}

/// Recent grants of a strategy's lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grants {
    /// `None` while the lease is free.
    pub present: Option<Grant>,
    /// End of the last grant, or the beginning of the record.
    pub ended_at: LogTime,
    /// Ends of the last failed grants, the oldest first. With one more they could be a crash loop.
    pub failures: Vec<LogTime>,
    /// Time at which a crash loop ends, unless another grant fails.
    pub looping_until: Option<LogTime>,
}

/// An *unsaved* order is one that its bot's saved state files may lack. A save that follows the order
/// *claims* it. If the grant of its token ends first, the order is *unclaimed*: the next bot may not know of
/// it, and could place it again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsavedOrder {
    pub position: PositionKey,
    pub token: Token,
}

impl Bots {
    /// Adds all records to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { grants, unsaved, hand_overs } = self;
        for (strategy, grants) in grants {
            grants.feed(hasher.bytes(b"grants").bytes(strategy.as_str().as_bytes()));
        }
        for (order, UnsavedOrder { position, token }) in unsaved {
            position.feed(hasher.bytes(b"unsaved order").u64(order.0.0).u64(token.as_u64()));
        }
        for (lease, token) in hand_overs {
            hasher.bytes(b"hand-over").bytes(lease.as_str().as_bytes()).u64(token.as_u64());
        }
    }
}

impl Grants {
    /// Creates the record of a strategy that has had no grant yet.
    pub(crate) fn begin(now: LogTime) -> Self {
        Self { present: None, ended_at: now, failures: Vec::new(), looping_until: None }
    }

    /// Updates the record with the lease's present token; `None` if it is free. If that ends a grant, `end`
    /// is the cause.
    pub(crate) fn follow(&mut self, token: Option<Token>, end: GrantEnd, now: LogTime) {
        if self.present.map(|grant| grant.token) == token {
            return;
        }

        if self.present.is_some() {
            // A crash loop that has ended must not count towards the next one.
            if self.looping_until.is_some() && !self.is_looping(now) {
                self.looping_until = None;
                self.failures.clear();
            }

            // A new token without a release in between is a restart that has taken over its own lease.
            if end != GrantEnd::Ordinary || token.is_some() {
                self.count_failure(now);
            }
            self.ended_at = now;
        }

        self.present = token.map(|token| Grant { token, at: now });
    }

    /// Returns whether the bots of the strategy keep failing.
    pub fn is_looping(&self, now: LogTime) -> bool {
        // A grant that has lasted shows that the bot works again, and ends the loop early.
        let is_steady = self.present.is_some_and(|grant| grant.at.plus_ms(STEADY_GRANT_MS) <= now);
        !is_steady && self.looping_until.is_some_and(|until| now < until)
    }

    /// Counts a failed grant, which can begin a crash loop or prolong one.
    fn count_failure(&mut self, now: LogTime) {
        self.failures.retain(|failed_at| now <= failed_at.plus_ms(CRASH_LOOP_WINDOW_MS));
        self.failures.push(now);

        // Within a loop a single failure is enough, so the list is no longer needed.
        if self.looping_until.is_some() || self.failures.len() >= CRASH_LOOP_FAILURES {
            self.looping_until = Some(now.plus_ms(CRASH_LOOP_WINDOW_MS));
            self.failures.clear();
        }
    }

    fn feed(&self, hasher: &mut Hasher) {
        let Self { present, ended_at, failures, looping_until } = self;
        hasher
            .option(present.map(|grant| grant.token.as_u64()))
            .option(present.map(|grant| grant.at.as_ns()));
        hasher.u64(ended_at.as_ns()).option(looping_until.map(LogTime::as_ns));

        hasher.u64(failures.len() as u64);
        for failed_at in failures {
            hasher.u64(failed_at.as_ns());
        }
    }
}
