//! [`Statement`]: the sums over the entries of an account in a period.
//!
//! It begins with known sums, the [`Base`], and needs only the entries by which those differ from the
//! period's end: later ones that the base has, and late ones that it lacks. So the work does not depend on
//! the days before the period, and the memory not on the number of entries.

use std::collections::BTreeMap;

use super::entry::{BookedTrade, Entry, Kind, Movement, Sums};
use super::lot::Lot;
use super::revisions::Revisions;
use super::row::{Row, Unit};
use crate::trading::exposure::update_or_remove;
use crate::trading::scope::PositionKey;
use crate::trading::total::Total;
use crate::{Asset, Serial};

/// The sums over all entries whose number is below `number`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Base {
    pub number: u64,
    pub sums: Sums,
}

/// A *statement* has the balances and positions of an account at the end of a period, and what has moved
/// them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// The period, without its end.
    pub from_ms: i64,
    pub to_ms: i64,
    pub revisions: Revisions,
    pub closing: Sums,
    /// Sum of the period's rows of each kind. Opening rows count as before the period.
    pub movements: BTreeMap<(Asset, Kind), Total>,
    pub results: BTreeMap<PositionKey, PositionResult>,
    base_number: u64,
}

/// The earnings and payments of a position in the period. An amount that was paid is negative.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PositionResult {
    /// Profit of the closed quantity in the quote asset, before fees.
    pub realized: Total,
    pub fees: BTreeMap<Asset, Total>,
    /// Worth of the fees in the base asset, each at the price of its trade.
    pub base_fee_value: Total,
    pub funding: Total,
}

impl Statement {
    pub fn new(from_ms: i64, to_ms: i64, base: Base, revisions: Revisions) -> Self {
        Self {
            from_ms,
            to_ms,
            revisions,
            closing: base.sums,
            movements: BTreeMap::new(),
            results: BTreeMap::new(),
            base_number: base.number,
        }
    }

    /// Adds an entry of the account, which the command `serial` has booked. Entries must come in the order of
    /// their numbers.
    pub fn add(&mut self, serial: Serial, entry: &Entry) {
        let counts = entry.at_ms() < self.to_ms && self.revisions.admit(serial, entry);
        let is_in_base = entry.number < self.base_number;
        if counts != is_in_base {
            self.closing.add(&entry.movement, is_in_base);
        }

        if counts && entry.at_ms() >= self.from_ms {
            self.add_to_period(&entry.movement);
        }
    }

    /// Returns the balance of an asset at the beginning of the period.
    pub fn opening(&self, asset: &Asset) -> Total {
        let moved = Kind::ALL.iter().filter_map(|kind| self.movements.get(&(asset.clone(), *kind)));
        self.closing.balances.get(asset).copied().unwrap_or_default().minus(moved.copied().sum())
    }

    fn add_to_period(&mut self, movement: &Movement) {
        for Row { kind, unit, amount, position } in movement.rows() {
            let Unit::Asset(asset) = unit else { continue };
            if kind != Kind::Opening {
                update_or_remove(&mut self.movements, (asset.clone(), kind), |sum| sum.plus(amount));
            }

            if let Some(position) = position.filter(|_| matches!(kind, Kind::Fee | Kind::Funding)) {
                let result = self.results.entry(position.clone()).or_default();
                if kind == Kind::Funding {
                    result.funding = result.funding.plus(amount);
                } else {
                    update_or_remove(&mut result.fees, asset.clone(), |sum| sum.plus(amount));
                }
            }
        }

        if let Some((position, effect)) = movement.effect() {
            let result = self.results.entry(position.clone()).or_default();
            result.realized = result.realized.plus(effect.realized);
            result.base_fee_value = result.base_fee_value.plus(base_fee_value(movement));
        }
    }
}

fn base_fee_value(movement: &Movement) -> Total {
    let Movement::Trade(BookedTrade { trade, base, .. }) = movement else { return Total::ZERO };
    let fee = trade.change.fee().filter(|(asset, _)| Some(*asset) == base.as_ref());
    fee.map_or(Total::ZERO, |(_, fee)| fee.negated().times(trade.change.execution.price))
}

impl Sums {
    /// Adds a movement, or takes it out.
    fn add(&mut self, movement: &Movement, takes_out: bool) {
        for Row { kind, unit, amount, .. } in movement.rows() {
            let Unit::Asset(asset) = unit else { continue };
            let amount = if takes_out { amount.negated() } else { amount };

            update_or_remove(&mut self.balances, asset.clone(), |sum| sum.plus(amount));
            if kind == Kind::Suspense {
                update_or_remove(&mut self.suspense, asset.clone(), |sum| sum.plus(amount));
            }
        }

        if let Some((position, effect)) = movement.effect() {
            let effect = if takes_out { effect.negated() } else { effect };
            update_or_remove(&mut self.lots, position.clone(), |lot: Lot| lot.plus(effect));
        }
    }
}
