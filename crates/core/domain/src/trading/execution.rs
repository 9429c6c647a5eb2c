//! Executions: the fills of an order as positions and balances count them, and their difference between two
//! versions of the order.
//!
//! Only that difference is counted when an order changes, so a fill never counts twice. A *hinted* fill is
//! one that only an untrusted bot has reported.
//!
//! The code under `planted::is_active` is a deliberate bug that the checkers must find. It is absent from the
//! product.

use planted::Bug;

use crate::limits::BALANCE_UNIT;
use crate::orders::booking::Booking;
use crate::orders::fill::{Commission, Fill, FillKey};
use crate::orders::fills::{Fills, Layout};
use crate::orders::intent::{PositionSide, Side};
use crate::orders::order::Order;
use crate::trading::scope::PositionKey;
use crate::trading::total::Total;
use crate::trading::venue::{Instrument, Market};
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
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExecutionChange {
    pub execution: Execution,
    /// `None` for quantity that is booked without a fill.
    pub fill: Option<FillKey>,
    /// Amount that the venue has booked in the quote asset, if it has reported one.
    pub quote_quantity: Option<Decimal>,
    /// Profit that the venue has booked to a futures wallet, if it has reported one.
    pub realized_profit: Option<Decimal>,
    /// Market of the order.
    pub market: Market,
    /// Whether the execution reverses a trade.
    pub is_bust: bool,
    /// Whether the execution was counted before, and is taken back now.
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
    /// Returns the difference between two versions of an order: new fills, fills that others have replaced,
    /// and its booking. `trades` were reported in between. Nothing counts while the side of the order is
    /// unknown.
    pub(crate) fn between(
        before: Option<&Order>,
        after: &Order,
        trades: &[(FillKey, Fill)],
        level: FeatureLevel,
    ) -> Vec<Self> {
        let old = before.map(|before| Executions::from_order(before, level)).unwrap_or_default();
        let new = Executions::from_order(after, level);
        let keys = old.changed_keys(&new, trades);

        // Executions that only the old version has are taken back, and then those that only the new one has
        // are added.
        let mut changes = old.missing_from(&new, &keys);
        for change in &mut changes {
            change.is_undone = true;
        }
        changes.extend(new.missing_from(&old, &keys));
        changes
    }

    /// Returns the change by one fill of an order; `None` while the side of the order is unknown.
    pub fn of_fill(order: &Order, key: &FillKey, fill: &Fill) -> Option<Self> {
        Some(Self::new(order.position_key(), order.market, order.side()?, (key.clone(), fill.clone())))
    }

    /// Returns the change that adds a fill to a position.
    pub fn new(position: PositionKey, market: Market, side: Side, (key, fill): (FillKey, Fill)) -> Self {
        let Fill { quantity, price, quote_quantity, realized_profit, is_bust, commission, .. } = fill;
        let execution = Execution { key: position, side, quantity, price, commission };
        Self {
            execution,
            fill: Some(key),
            quote_quantity,
            realized_profit,
            market,
            is_bust,
            is_undone: false,
        }
    }

    /// Returns the change that adds a quantity to a position without a fill. A negative one stands for busts.
    pub fn of_booking(position: PositionKey, market: Market, side: Side, booking: Booking) -> Self {
        let Booking { quantity, price } = booking;
        Self {
            execution: Execution {
                key: position,
                side,
                quantity: quantity.absolute(),
                price,
                commission: None,
            },
            fill: None,
            quote_quantity: None,
            realized_profit: None,
            market,
            is_bust: !quantity.is_positive(),
            is_undone: false,
        }
    }

    /// Returns whether two executions move the same amounts, regardless of their holders, and whether or not
    /// they are taken back.
    pub fn has_same_amounts(&self, other: &Self) -> bool {
        let amounts = |change: &Self| {
            let Execution { key, side, quantity, price, commission } = &change.execution;
            let fee = commission.clone().filter(|fee| !fee.amount.is_zero());
            let quote_amount =
                if change.is_undone { change.quote_change().negated() } else { change.quote_change() };
            (key.position_side, *side, *quantity, *price, fee, quote_amount, change.is_bust)
        };
        amounts(self) == amounts(other)
    }

    /// Returns the change of the position before fees.
    pub fn bought(&self) -> Total {
        self.signed(self.execution.bought())
    }

    /// Returns the change of the position after a fee in its base asset.
    pub fn bought_after_fee(&self, instrument: &Instrument) -> Total {
        let base_fee = self.fee().filter(|(asset, _)| Some(*asset) == instrument.held_asset());
        self.bought().minus(base_fee.map_or(Total::ZERO, |(_, fee)| fee))
    }

    /// Returns quantity × price, as it is paid before fees; below zero it is received.
    pub fn cost(&self) -> Total {
        self.paid(Total::from(self.execution.quantity).times(self.execution.price))
    }

    /// Returns whether the cost has more decimal places than a balance, and the venue has not reported yet
    /// how it has rounded that.
    pub fn is_unrounded(&self) -> bool {
        self.market == Market::Spot
            && self.quote_quantity.is_none()
            && !self.cost().decimal().is_multiple_of(BALANCE_UNIT)
    }

    /// Returns the asset of the fee, and the change of the fees paid in it.
    pub fn fee(&self) -> Option<(&Asset, Total)> {
        let Commission { amount, asset } = self.execution.commission.as_ref()?;
        if planted::is_active(Bug::FeeLeftOut) {
            return None;
        }

        Some((asset, self.signed((*amount).into())))
    }

    /// Returns whether the fee is negative: the venue pays for the trade.
    pub(crate) fn is_rebate(&self) -> bool {
        self.execution.commission.as_ref().is_some_and(|fee| fee.amount < Decimal::ZERO)
    }

    /// Returns the changes of the account's balances, before fees.
    pub fn flows<'a>(
        &self,
        instrument: &'a Instrument,
    ) -> impl Iterator<Item = (&'a Asset, Total)> + use<'a> {
        // On Spot the two assets are swapped.
        let base_flow = (self.market == Market::Spot).then(|| (&instrument.base, self.bought()));
        base_flow.into_iter().chain([(&instrument.quote, self.quote_change())])
    }

    /// Returns the change of the balance in the quote asset, before fees.
    pub fn quote_change(&self) -> Total {
        match self.market {
            // The venue's own amount counts if it is known, because it is rounded.
            Market::Spot => {
                let reported = self.quote_quantity.filter(|_| !planted::is_active(Bug::QuoteAmountIgnored));
                reported.map_or_else(|| self.cost(), |amount| self.paid(amount.into())).negated()
            }
            // A futures fill changes the wallet only by its realised profit.
            Market::Linear => self.signed(self.realized_profit.unwrap_or_default().into()),
        }
    }

    /// Returns an amount of the quote asset with its sign: above zero it is paid.
    fn paid(&self, amount: Total) -> Total {
        self.signed(if self.execution.side == Side::Buy { amount } else { amount.negated() })
    }

    /// Negates an amount for a bust, and for an execution that is taken back. A bust that is taken back
    /// counts like a fill.
    fn signed(&self, amount: Total) -> Total {
        if self.is_bust == self.is_undone { amount } else { amount.negated() }
    }
}

/// Fills and booking of one version of an order. Empty while the side of the order is unknown.
#[derive(Default)]
struct Executions<'a> {
    order: Option<(&'a Order, Side)>,
    fills: Fills,
    booking: Option<Booking>,
    level: FeatureLevel,
}

impl<'a> Executions<'a> {
    fn from_order(order: &'a Order, level: FeatureLevel) -> Self {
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

    /// Returns the keys of the fills that may count differently after `trades` were added, each once.
    fn changed_keys<'b>(&'b self, after: &'b Self, trades: &'b [(FillKey, Fill)]) -> Vec<&'b FillKey> {
        // The listed layout keeps a fixed number of the least keys, so a new fill can displace any other.
        let are_others_kept = trades.is_empty() || self.fills.layout == Layout::Summed;

        // Fills that only an untrusted bot has reported, the hints, are dropped all at once, and `trades`
        // does not name them.
        let are_hints_kept = after.has_hinted_fills() || !self.has_hinted_fills();

        // An order can have thousands of fills, so only the reported ones are compared where that is enough.
        let mut keys: Vec<_> = if are_others_kept && are_hints_kept && self.side() == after.side() {
            trades.iter().map(|(key, _)| key).collect()
        } else {
            self.fills.iter().chain(after.fills.iter()).map(|(key, _)| key).collect()
        };
        keys.sort();
        keys.dedup();
        keys
    }

    /// Returns the booking and the fills among `keys` that `other` does not have with the same values.
    fn missing_from(&self, other: &Self, keys: &[&FillKey]) -> Vec<ExecutionChange> {
        let Some((order, side)) = self.order else { return Vec::new() };

        // On another side, even a fill with equal values is another execution.
        let has_other_side = self.side() != other.side();

        let mut changes = Vec::new();
        for key in keys {
            let Some(fill) = self.get(key) else { continue };
            if has_other_side || other.get(key).as_ref() != Some(&fill) {
                changes.push(ExecutionChange::new(
                    order.position_key(),
                    order.market,
                    side,
                    ((*key).clone(), fill),
                ));
            }
        }

        if let Some(booking) = self.booking
            && (has_other_side || self.booking != other.booking)
        {
            changes.push(ExecutionChange::of_booking(order.position_key(), order.market, side, booking));
        }
        changes
    }

    /// Returns whether an untrusted bot has reported any fill of the order.
    fn has_hinted_fills(&self) -> bool {
        self.order.is_some_and(|(order, _)| !order.hints.fills.is_empty())
    }

    /// Returns the side of the order, and that of its position.
    fn side(&self) -> Option<(Side, PositionSide)> {
        self.order.map(|(order, side)| (side, order.position_side()))
    }
}
