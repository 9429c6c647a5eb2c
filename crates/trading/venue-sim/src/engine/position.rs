//! Futures positions, and the orders that may only reduce them.
//!
//! The engine updates a position with each trade. An account in one-way mode has one position in a contract,
//! an account in hedge mode a long and a short one. The engine rejects a reduce-only order that finds no
//! position.

use std::collections::BTreeMap;

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

use super::account::HOUSE;
use super::margin::initial_margin;
use super::market::Market;
use super::order::{Order, Side};
use super::symbol::CREDIT_ASSET;
use crate::amount::{Rounding, add, div, mul, sub, text};
use crate::wire_enum::words;

/// The default leverage of a position. The maximum is [`LEVERAGE_MAX`].
pub const LEVERAGE_DEFAULT: u32 = 20;
/// The maximum leverage.
pub const LEVERAGE_MAX: u32 = 125;

words! {
    /// The position that an order changes: `BOTH` in one-way mode, `LONG` or `SHORT` in hedge mode.
    #[derive(Default)]
    PositionSide {
        #[default]
        Both = "BOTH",
        Long = "LONG",
        Short = "SHORT",
    }
}

impl PositionSide {
    pub const ALL: [PositionSide; 3] = [PositionSide::Both, PositionSide::Long, PositionSide::Short];

    pub(crate) fn is_both(&self) -> bool {
        *self == PositionSide::Both
    }

    /// Returns whether an order on this side closes a position of hedge mode.
    pub(crate) fn is_closed_by(self, side: Side) -> bool {
        matches!((self, side), (PositionSide::Long, Side::Sell) | (PositionSide::Short, Side::Buy))
    }
}

words! {
    /// The money that covers the losses of a position: the whole wallet, or a part that is set aside for it.
    #[derive(Default)]
    MarginType {
        #[default]
        Crossed = "CROSSED",
        Isolated = "ISOLATED",
    }
}

/// The settings of a futures account that apply to all contracts. Stored in journals, as [`Position`] is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Modes {
    pub hedge_mode: bool,
    /// Only reported: no further asset counts as margin.
    pub multi_assets: bool,
    /// Credits Trading Mode, which European accounts have: `multi_assets` cannot be switched off, and profit,
    /// fees and funding are booked in [`CREDIT_ASSET`].
    #[serde(default)]
    pub credits_mode: bool,
    /// Whether fees are paid in BNB, with a discount, while the account has enough of it.
    #[serde(default)]
    pub fee_burn: bool,
}

impl Modes {
    /// Returns the position sides that the account's orders can have.
    pub fn sides(self) -> &'static [PositionSide] {
        if self.hedge_mode { &[PositionSide::Long, PositionSide::Short] } else { &[PositionSide::Both] }
    }

    /// Returns the asset in which the account books the results of a contract with this margin asset.
    pub(super) fn settlement_asset(self, margin_asset: &str) -> &str {
        if self.credits_mode { CREDIT_ASSET } else { margin_asset }
    }

    pub(crate) fn are_default(&self) -> bool {
        *self == Modes::default()
    }
}

/// One position.
///
/// Invariant: the quantities of a contract add up to zero over all accounts, and what one account has paid
/// for them, others have received.
///
/// Stored in journals: a new field needs `#[serde(default)]`, and no field may be renamed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Position {
    /// Above zero for a long position, below zero for a short one.
    #[serde(with = "text")]
    pub quantity: Decimal,
    /// The cost at which it was opened, with the sign of the quantity.
    #[serde(with = "text")]
    pub cost: Decimal,
    /// Total realized profit, before commissions.
    #[serde(with = "text")]
    pub realized: Decimal,
    /// The part of the account's wallet that is set aside for an isolated position.
    #[serde(default, with = "text", skip_serializing_if = "Decimal::is_zero")]
    pub isolated_wallet: Decimal,
    pub updated_ms: i64,
}

impl Position {
    /// Returns the average entry price; zero without a position.
    pub fn entry_price(&self) -> Decimal {
        if self.quantity.is_zero() { Decimal::ZERO } else { div(self.cost, self.quantity) }
    }

    /// Returns the profit from closing the position at `price`.
    pub fn unrealized(&self, price: Decimal) -> Decimal {
        sub(mul(self.quantity, price), self.cost)
    }

    /// Returns the largest quantity that an order on this side can close.
    pub fn closed_by(&self, side: Side) -> Decimal {
        match side {
            Side::Sell => self.quantity.max(Decimal::ZERO),
            Side::Buy => (-self.quantity).max(Decimal::ZERO),
        }
    }

    /// Applies a trade: closes as much as possible and opens the rest. Returns the realized profit.
    pub(crate) fn trade(&mut self, side: Side, price: Decimal, quantity: Decimal) -> Decimal {
        let closed = self.closed_by(side).min(quantity);
        let opened = sub(quantity, closed);
        let sign = if side == Side::Buy { Decimal::ONE } else { Decimal::NEGATIVE_ONE };

        // The closed part takes its share of the cost with it, so the entry price of the rest stays the same.
        let released = self.part_of(self.cost, closed);
        // A closing sale earns its price; a closing purchase pays it.
        let realized = sub(mul(-sign, mul(price, closed)), released);

        self.quantity = add(self.quantity, mul(sign, quantity));
        self.cost = add(sub(self.cost, released), mul(sign, mul(price, opened)));
        self.realized = add(self.realized, realized);
        realized
    }

    /// Moves margin for a trade that is about to happen: out of the isolated wallet for the part that closes,
    /// into it for the part that opens.
    fn isolate(&mut self, side: Side, price: Decimal, quantity: Decimal, leverage: u32) {
        let closed = self.closed_by(side).min(quantity);
        let released = self.part_of(self.isolated_wallet, closed);
        let set_aside = initial_margin(mul(price, sub(quantity, closed)), leverage);
        self.isolated_wallet = add(sub(self.isolated_wallet, released), set_aside);
    }

    /// Returns the part of an amount that belongs to `closed` of the position's quantity.
    pub(super) fn part_of(&self, amount: Decimal, closed: Decimal) -> Decimal {
        if closed == self.quantity.abs() {
            return amount;
        }
        Rounding::Down.apply(div(mul(amount, closed), self.quantity.abs()))
    }

    /// Returns whether the position has never traded. The journal leaves such a position out.
    fn is_unused(&self) -> bool {
        *self == Position::default()
    }
}

/// The positions of an account in one contract, with their settings. Stored in journals, as [`Position`] is.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Positions {
    pub leverage: u32,
    #[serde(default)]
    pub margin_type: MarginType,
    #[serde(flatten)]
    pub both: Position,
    #[serde(default, skip_serializing_if = "Position::is_unused")]
    pub long: Position,
    #[serde(default, skip_serializing_if = "Position::is_unused")]
    pub short: Position,
}

impl Default for Positions {
    fn default() -> Positions {
        let none = Position::default();
        Positions {
            leverage: LEVERAGE_DEFAULT,
            margin_type: MarginType::Crossed,
            both: none,
            long: none,
            short: none,
        }
    }
}

impl Positions {
    pub fn of(&self, side: PositionSide) -> &Position {
        match side {
            PositionSide::Both => &self.both,
            PositionSide::Long => &self.long,
            PositionSide::Short => &self.short,
        }
    }

    pub(super) fn of_mut(&mut self, side: PositionSide) -> &mut Position {
        match side {
            PositionSide::Both => &mut self.both,
            PositionSide::Long => &mut self.long,
            PositionSide::Short => &mut self.short,
        }
    }

    /// Returns the positions whose quantity is not zero.
    pub fn open(&self) -> impl Iterator<Item = (PositionSide, &Position)> {
        let all = PositionSide::ALL.into_iter().map(|side| (side, self.of(side)));
        all.filter(|(_, position)| !position.quantity.is_zero())
    }

    /// Returns whether the account has no open position in the contract.
    pub fn is_flat(&self) -> bool {
        self.open().next().is_none()
    }

    pub fn is_isolated(&self) -> bool {
        self.margin_type == MarginType::Isolated
    }

    /// Returns the sum of all sides.
    pub fn net(&self) -> Position {
        [self.long, self.short].iter().fold(self.both, |sum, position| Position {
            quantity: add(sum.quantity, position.quantity),
            cost: add(sum.cost, position.cost),
            realized: add(sum.realized, position.realized),
            isolated_wallet: add(sum.isolated_wallet, position.isolated_wallet),
            updated_ms: sum.updated_ms.max(position.updated_ms),
        })
    }

    /// Applies a fill of an order to its position. Returns the realized profit.
    pub(super) fn trade(&mut self, order: &Order, price: Decimal, quantity: Decimal) -> Decimal {
        let leverage = self.leverage;
        let is_isolated = self.is_isolated();
        let position = self.of_mut(order.terms.position_side);
        if is_isolated {
            position.isolate(order.side, price, quantity, leverage);
        }
        position.updated_ms = order.updated_ms;
        position.trade(order.side, price, quantity)
    }
}

impl Market {
    /// Returns a copy of an account's positions; flat ones with the default settings if it has none here.
    pub(crate) fn positions_of(&self, account: &str) -> Positions {
        self.positions.get(account).copied().unwrap_or_default()
    }

    /// Returns the quantity of its position that an order can close.
    pub(crate) fn closable_by(&self, order: &Order) -> Decimal {
        self.positions_of(&order.account).of(order.terms.position_side).closed_by(order.side)
    }

    /// Returns the quantity that a reduce-only order can close, after the other active reduce-only orders
    /// have taken their part of the position.
    pub(crate) fn reducible_by(&self, order: &Order) -> Decimal {
        let others = self.reducing(&order.account, order.terms.position_side, order.side);
        let others = others.filter(|other| other.id != order.id);
        let taken = others.map(Order::remaining).fold(Decimal::ZERO, add);
        sub(self.closable_by(order), taken).max(Decimal::ZERO)
    }

    /// Returns the active reduce-only orders of a position, oldest first.
    fn reducing(
        &self,
        account: &str,
        position_side: PositionSide,
        side: Side,
    ) -> impl Iterator<Item = &Order> {
        self.open.values().filter(move |order| {
            let is_of_position = order.account == account && order.terms.position_side == position_side;
            is_of_position && order.side == side && order.is_working && order.terms.reduce_only
        })
    }

    /// Returns the ids of the reduce-only orders for which nothing or too little of their position is left.
    /// The position goes to triggered stops first, then to the oldest orders.
    pub(crate) fn beyond_position(&self) -> Vec<u64> {
        let reduces = |order: &&Order| order.is_working && order.terms.reduce_only && order.account != HOUSE;
        let mut reducing: Vec<&Order> = self.open.values().filter(reduces).collect();
        reducing.sort_by_key(|order| order.algo_id.is_none());

        let mut left_by_position = BTreeMap::new();
        let mut beyond = Vec::new();
        for order in reducing {
            let position = (&order.account, order.terms.position_side, order.side);
            let left = left_by_position.entry(position).or_insert_with(|| self.closable_by(order));
            if order.remaining() > *left {
                beyond.push(order.id);
            } else {
                *left = sub(*left, order.remaining());
            }
        }
        beyond
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn amount(text: &str) -> Decimal {
        text.parse().unwrap()
    }

    /// Each row: side, price and quantity of a trade, then its realized profit, the position and its entry
    /// price.
    #[test]
    fn position_opens_grows_flips_and_closes() {
        let mut position = Position::default();
        for (side, price, quantity, realized, held, entry) in [
            (Side::Buy, "100", "1", "0", "1", "100"),
            (Side::Buy, "110", "1", "0", "2", "105"),
            (Side::Sell, "120", "0.5", "7.5", "1.5", "105"),
            (Side::Sell, "90", "2.5", "-22.5", "-1", "90"),
            (Side::Sell, "96", "2", "0", "-3", "94"),
            (Side::Buy, "91", "1", "3", "-2", "94"),
            (Side::Buy, "95", "2", "-2", "0", "0"),
        ] {
            assert_eq!(position.trade(side, amount(price), amount(quantity)), amount(realized));
            assert_eq!((position.quantity, position.entry_price()), (amount(held), amount(entry)));
        }
        assert_eq!((position.cost, position.realized), (Decimal::ZERO, amount("-14")));
    }

    /// The realized profits of three partial closes must add up to the proceeds minus the whole cost.
    #[test]
    fn partial_closes_round_without_loss() {
        let mut position = Position::default();
        position.trade(Side::Buy, amount("100.1"), amount("0.003"));
        let paid = position.cost;
        let mut brought = Decimal::ZERO;
        for _ in 0..3 {
            brought += position.trade(Side::Sell, amount("90.7"), amount("0.001"));
        }
        assert_eq!(brought, amount("90.7") * amount("0.003") - paid);
    }
}
