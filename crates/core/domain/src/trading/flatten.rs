//! Flatten: the progress of a kill switch that also closes the positions of its scope, after it has canceled
//! their orders.
//!
//! The leader closes each position in rounds of market orders, and ends each account with the residual
//! positions that it could not close. The log has the rounds, so the next leader goes on from there. A
//! closing order must never reverse a position: on futures the venue enforces that, and on a spot market
//! `apply` does.

use std::collections::{BTreeMap, BTreeSet};

use crate::digest::Hasher;
use crate::limits::NAME_BYTES_MAX;
use crate::orders::intent::{PositionSide, Side};
use crate::orders::report::Text;
use crate::trading::scope::{PositionKey, Subject};
use crate::trading::switch::Switches;
use crate::trading::total::Total;
use crate::{AccountId, Serial, StrategyId, Symbol};

/// Progress of a *flatten*: a kill switch that cancels the orders in its scope, and then closes the positions
/// there with market orders. An operator asks for it with `--flatten`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flatten {
    /// Gateway accounts of the scope that have not ended yet.
    pub pending: BTreeSet<AccountId>,
    /// Last round of each position that has had one. A *round* is one attempt to close a position.
    pub rounds: BTreeMap<PositionKey, u32>,
    /// Number of closing orders.
    pub orders: u64,
    /// Residuals of the accounts that have ended. No list is empty.
    pub residuals: BTreeMap<AccountId, Vec<Residual>>,
}

/// A *residual* is the part of a position that a flatten could not close, for example because it is below the
/// minimum order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Residual {
    pub symbol: Symbol,
    pub position_side: PositionSide,
    /// Below zero it is short.
    pub quantity: Total,
    pub cause: Text,
    pub kind: ResidualKind,
}

/// Further treatment of a residual.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResidualKind {
    /// It needs an operator. The only kind below feature level 7.
    Final = 0,
    /// It is below the minimum order, and no problem.
    Dust = 1,
    /// The leader keeps trying to close it.
    Retried = 2,
}

/// Spot stop that the cluster has *lifted*: canceled to free its coins for a sale, because a stop locks them.
/// If the position remains, the cluster *reinstates* the stop as a new order, which takes over this record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiftedStop {
    /// Position that the stop protects. A restored stop does not name it.
    pub position: PositionKey,
    /// Serial of the cluster's last cancel; `None` for a reinstated stop that has not been lifted again.
    pub cancel: Option<Serial>,
    /// Attempts to reinstate it since it was lifted.
    pub attempts: u32,
}

impl Flatten {
    /// Returns whether the leader keeps trying to close a residual of an account.
    pub fn retries(&self, account: &AccountId) -> bool {
        self.residuals
            .get(account)
            .into_iter()
            .flatten()
            .any(|residual| residual.kind == ResidualKind::Retried)
    }

    /// Returns the residual of a position; `None` if it has none, or its account has not ended yet.
    pub(crate) fn residual_of(&self, key: &PositionKey) -> Option<&Residual> {
        self.residuals.get(&key.account)?.iter().find(|residual| residual.is_of(key))
    }

    /// Returns the residual of a position if the leader keeps trying to close it.
    pub(crate) fn retried_residual_of(&self, key: &PositionKey) -> Option<&Residual> {
        self.residual_of(key).filter(|residual| residual.kind == ResidualKind::Retried)
    }

    pub(crate) fn drop_closed_residuals(&mut self) {
        self.residuals.retain(|_, residuals| {
            residuals.retain(|residual| !residual.quantity.is_zero());
            !residuals.is_empty()
        });
    }

    /// Adds every field to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { pending, rounds, orders, residuals } = self;
        hasher.bytes(b"flatten").u64(*orders);
        hasher.u64(pending.len() as u64).u64(rounds.len() as u64).u64(residuals.len() as u64);

        for account in pending {
            hasher.bytes(account.as_str().as_bytes());
        }
        for (position, round) in rounds {
            position.feed(hasher.u64((*round).into()));
        }

        for (account, residuals) in residuals {
            hasher.bytes(account.as_str().as_bytes()).u64(residuals.len() as u64);
            for Residual { symbol, position_side, quantity, cause, kind } in residuals {
                hasher
                    .bytes(symbol.as_str().as_bytes())
                    .u64(*position_side as u64)
                    .bytes(cause.as_str().as_bytes());
                quantity.feed(hasher);

                // Earlier feature levels have only `Final`, and their digests must stay the same.
                if *kind != ResidualKind::Final {
                    hasher.bytes(b"kind").u64(*kind as u64);
                }
            }
        }
    }
}

impl Residual {
    /// Returns whether it has the symbol and the side of a position.
    pub(crate) fn is_of(&self, key: &PositionKey) -> bool {
        self.symbol == key.symbol && self.position_side == key.position_side
    }

    /// Returns its size if orders on this side close it, and otherwise zero.
    pub(crate) fn closable_by(&self, side: Side) -> Total {
        let size = if side == Side::Sell { self.quantity } else { self.quantity.negated() };
        size.max(Total::ZERO)
    }

    /// Returns an upper bound of the encoded size.
    pub(crate) fn bytes(&self) -> usize {
        // A sum as text, and the framing.
        const FIXED_BYTES: usize = 82;
        NAME_BYTES_MAX + FIXED_BYTES + self.cause.as_str().len()
    }
}

impl Switches {
    /// Takes a quantity that a strategy, or nobody's order, has traded in a position off the residuals in its
    /// symbol.
    pub(crate) fn reduce_residuals(
        &mut self,
        key: &PositionKey,
        strategy: Option<&StrategyId>,
        side: Side,
        traded: Total,
    ) {
        for (subject, mass_cancel) in &mut self.mass_cancels {
            // The flatten of one strategy ignores the fills of the others.
            let is_of_other_strategy =
                matches!((subject, strategy), (Subject::Strategy(own), Some(other)) if own != other);
            let Some(flatten) = mass_cancel.flatten.as_mut().filter(|_| !is_of_other_strategy) else {
                continue;
            };
            let Some(residuals) = flatten.residuals.get_mut(&key.account) else { continue };

            // A sale lowers a long residual and a purchase raises a short one, each at most to zero.
            let mut left = traded;
            for residual in residuals.iter_mut().filter(|residual| residual.is_of(key)) {
                let closed = left.min(residual.closable_by(side));
                residual.quantity = if side == Side::Sell {
                    residual.quantity.minus(closed)
                } else {
                    residual.quantity.plus(closed)
                };
                left = left.minus(closed);
            }

            flatten.drop_closed_residuals();
        }
    }
}

impl LiftedStop {
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { position, cancel, attempts } = self;
        hasher.option(cancel.map(|cancel| cancel.0));
        position.feed(hasher.u64((*attempts).into()));
    }
}
