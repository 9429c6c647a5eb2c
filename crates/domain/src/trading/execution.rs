//! Executions: the fills of an order as positions and balances count them, and their difference between two versions of the order.
//!
//! `accounting.rs` counts that difference whenever an order changes, so each fill counts once. Nothing can fail here.

use std::collections::BTreeSet;

use planted::Bug;

use crate::orders::booking::Booking;
use crate::orders::fill::{Commission, Fill, FillKey};
use crate::orders::fills::{Fills, Layout};
use crate::orders::intent::Side;
use crate::orders::order::Order;
use crate::trading::scope::PositionKey;
use crate::trading::total::Total;
use crate::trading::venue::Instrument;
use crate::{Asset, Decimal, FeatureLevel};

/// Fill of an order, or quantity that is booked without one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Execution {
    pub key: PositionKey,
    pub side: Side,
    pub quantity: Decimal,
    pub price: Decimal,
    pub commission: Option<Commission>,
}

/// Execution that a change of an order adds, or takes back.
#[derive(Clone, Debug)]
pub struct ExecutionChange {
    pub execution: Execution,
    pub is_bust: bool,
    pub is_undone: bool,
}

impl Execution {
    /// Returns the change of the position before fees: above zero is bought.
    pub fn bought(&self) -> Total {
        let quantity = Total::from(self.quantity);
        if self.side == Side::Buy { quantity } else { quantity.negated() }
    }
}

impl ExecutionChange {
    /// Returns the difference between two versions of an order: new fills, fills that others have replaced, and its booking.
    /// `trades` were reported in between. Nothing counts while the side of the order is unknown.
    pub(crate) fn between(
        before: Option<&Order>,
        after: &Order,
        trades: &[(FillKey, Fill)],
        level: FeatureLevel,
    ) -> Vec<Self> {
        let old = before.map(|before| Executions::of(before, level)).unwrap_or_default();
        let new = Executions::of(after, level);
        let keys = old.changed_keys(&new, trades);
        let mut changes = old.but_for(&new, &keys);
        changes.iter_mut().for_each(|change| change.is_undone = true);
        if planted::is_active(Bug::FillCountedTwice) {
            changes.clear();
        }
        changes.extend(new.but_for(&old, &keys));
        changes
    }

    /// Returns the change by one fill of an order; `None` while the side of the order is unknown.
    pub fn of_fill(order: &Order, fill: &Fill) -> Option<Self> {
        let Fill { quantity, price, is_bust, commission, .. } = fill.clone();
        let execution =
            Execution { key: order.position_key(), side: order.side()?, quantity, price, commission };
        Some(Self { execution, is_bust, is_undone: false })
    }

    /// Returns the change of the position before fees.
    pub fn bought(&self) -> Total {
        self.signed(self.execution.bought())
    }

    /// Returns the amount that is paid in the quote asset before fees; below zero it is received.
    pub fn cost(&self) -> Total {
        let Execution { side, quantity, price, .. } = &self.execution;
        let notional = Total::from(*quantity).times(*price);
        self.signed(if *side == Side::Buy { notional } else { notional.negated() })
    }

    pub fn fee(&self) -> Option<(&Asset, Total)> {
        let Commission { amount, asset } = self.execution.commission.as_ref()?;
        (!planted::is_active(Bug::FeeLeftOut)).then(|| (asset, self.signed((*amount).into())))
    }

    pub(crate) fn is_rebate(&self) -> bool {
        self.execution.commission.as_ref().is_some_and(|fee| fee.amount < Decimal::ZERO)
    }

    /// Returns the changes of the base and of the quote asset, before fees.
    pub fn flows<'a>(&self, instrument: &'a Instrument) -> [(&'a Asset, Total); 2] {
        [(&instrument.base, self.bought()), (&instrument.quote, self.cost().negated())]
    }

    fn signed(&self, amount: Total) -> Total {
        if self.is_bust == self.is_undone { amount } else { amount.negated() }
    }
}

/// Fills of an order. Empty while the side of the order is unknown.
#[derive(Default)]
struct Executions<'a> {
    order: Option<(&'a Order, Side)>,
    fills: Fills,
    booking: Option<Booking>,
    level: FeatureLevel,
}

impl<'a> Executions<'a> {
    fn of(order: &'a Order, level: FeatureLevel) -> Self {
        let Some(side) = order.side() else { return Self::default() };
        Self {
            order: Some((order, side)),
            fills: order.evidence().fills.clone(),
            booking: order.booking(),
            level,
        }
    }

    /// Returns a fill with the values that count.
    fn get(&self, key: &FillKey) -> Option<Fill> {
        let (order, _) = self.order?;
        Some(order.as_counted(key, self.fills.get(key)?, self.level))
    }

    /// Returns the keys of the fills that may count differently after `trades` were added.
    fn changed_keys<'b>(&'b self, after: &'b Self, trades: &'b [(FillKey, Fill)]) -> BTreeSet<&'b FillKey> {
        // In the listed layout, a new fill can displace any other.
        let are_others_kept = trades.is_empty() || self.fills.layout == Layout::Summed;
        let are_hints_kept = after.has_hinted_fills() || !self.has_hinted_fills();
        if are_others_kept && are_hints_kept && self.side() == after.side() {
            trades.iter().map(|(key, _)| key).collect()
        } else {
            self.fills.iter().chain(after.fills.iter()).map(|(key, _)| key).collect()
        }
    }

    /// Returns the booking and the fills among `keys` that `other` does not have with the same values.
    fn but_for(&self, other: &Self, keys: &BTreeSet<&FillKey>) -> Vec<ExecutionChange> {
        let Some((order, side)) = self.order else { return Vec::new() };
        let change = |quantity, price, commission, is_bust| {
            let execution = Execution { key: order.position_key(), side, quantity, price, commission };
            ExecutionChange { execution, is_bust, is_undone: false }
        };
        let has_turned = self.side() != other.side();
        let differing =
            |key| self.get(key).filter(|fill| has_turned || other.get(key).as_ref() != Some(fill));
        let fills = keys.iter().copied().filter_map(differing);
        let fills = fills.map(|fill| change(fill.quantity, fill.price, fill.commission, fill.is_bust));
        let booking = self.booking.filter(|_| has_turned || self.booking != other.booking);
        let booked =
            booking.map(|it| change(it.quantity.absolute(), it.price, None, !it.quantity.is_positive()));
        fills.chain(booked).collect()
    }

    fn has_hinted_fills(&self) -> bool {
        self.order.is_some_and(|(order, _)| !order.hints.fills.is_empty())
    }

    fn side(&self) -> Option<Side> {
        self.order.map(|(_, side)| side)
    }
}
