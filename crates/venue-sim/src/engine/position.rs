//! Futures positions and their margin.
//!
//! The engine updates a position with each trade. It rejects a new order that the margin does not cover, or that may only reduce
//! a position and finds none. Example: with a leverage of 10, a long position worth 200 needs 20. A sell order worth 300 could
//! turn it into a short position worth 100, which needs no more, so the order needs no margin.

use rust_decimal::{Decimal, RoundingStrategy};
use serde::{Deserialize, Serialize};

use super::account::HOUSE;
use super::market::Market;
use super::order::{Order, Side};
use crate::amount::{PLACES, add, div, mul, sub, text};

/// The default leverage of a position. The maximum is [`LEVERAGE_MAX`].
pub const LEVERAGE_DEFAULT: u32 = 20;
/// The maximum leverage.
pub const LEVERAGE_MAX: u32 = 125;

/// The maintenance margin in basis points of the position's value. It is reported but never enforced.
const MAINTENANCE: i64 = 40;

/// A position in one-way mode: long or short, never both.
///
/// Invariant: the quantities of a contract add up to zero over all accounts, and what one account has paid for them, others have
/// received.
///
/// Stored in journals: a new field needs `#[serde(default)]`, and no field may be renamed.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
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
    pub leverage: u32,
    pub updated_ms: i64,
}

impl Default for Position {
    fn default() -> Position {
        let nothing = Decimal::ZERO;
        Position {
            quantity: nothing,
            cost: nothing,
            realized: nothing,
            leverage: LEVERAGE_DEFAULT,
            updated_ms: 0,
        }
    }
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
        let released = self.release(closed);
        // A closing sale earns its price; a closing purchase pays it.
        let realized = sub(mul(-sign, mul(price, closed)), released);
        self.quantity = add(self.quantity, mul(sign, quantity));
        self.cost = add(self.cost, mul(sign, mul(price, opened)));
        self.realized = add(self.realized, realized);
        realized
    }

    /// Removes the cost of the closed part and returns it.
    fn release(&mut self, closed: Decimal) -> Decimal {
        let released = if closed == self.quantity.abs() {
            self.cost
        } else {
            let part = div(mul(self.cost, closed), self.quantity.abs());
            part.round_dp_with_strategy(PLACES, RoundingStrategy::ToZero)
        };
        self.cost = sub(self.cost, released);
        released
    }
}

/// The margin that an account needs for its positions and open orders.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Margin {
    /// Profit from closing everything now.
    pub unrealized: Decimal,
    pub of_positions: Decimal,
    /// Additional margin for open orders.
    pub of_orders: Decimal,
    pub maintenance: Decimal,
}

impl Margin {
    pub fn initial(&self) -> Decimal {
        add(self.of_positions, self.of_orders)
    }

    pub fn and(&self, other: &Margin) -> Margin {
        Margin {
            unrealized: add(self.unrealized, other.unrealized),
            of_positions: add(self.of_positions, other.of_positions),
            of_orders: add(self.of_orders, other.of_orders),
            maintenance: add(self.maintenance, other.maintenance),
        }
    }

    /// Returns the margin of a position at `price` with open buys worth `bids` and open sells worth `asks`. Only the side that
    /// leads to the larger position counts; an order that closes needs no margin.
    pub fn of(position: &Position, price: Decimal, bids: Decimal, asks: Decimal) -> Margin {
        let worth = mul(position.quantity, price);
        let most = add(worth, bids).abs().max(sub(worth, asks).abs()).max(worth.abs());
        let leverage = Decimal::from(position.leverage);
        let part =
            |amount: Decimal| div(amount, leverage).round_dp_with_strategy(PLACES, RoundingStrategy::ToZero);
        Margin {
            unrealized: position.unrealized(price),
            of_positions: part(worth.abs()),
            of_orders: sub(part(most), part(worth.abs())),
            maintenance: mul(worth.abs(), Decimal::new(MAINTENANCE, 4)),
        }
    }
}

impl Margin {
    /// Returns the value of an account's open buys and open sells on one symbol. Pending stops and reduce-only orders do not
    /// count.
    pub fn worth_of<'a>(orders: impl Iterator<Item = &'a Order>) -> (Decimal, Decimal) {
        let counted = orders.filter(|order| order.is_working && !order.terms.reduce_only);
        counted.fold((Decimal::ZERO, Decimal::ZERO), |(bids, asks), order| {
            let worth = mul(order.price, order.remaining());
            match order.side {
                Side::Buy => (add(bids, worth), asks),
                Side::Sell => (bids, add(asks, worth)),
            }
        })
    }
}

impl Market {
    pub(crate) fn position(&self, account: &str) -> Position {
        self.positions.get(account).copied().unwrap_or_default()
    }

    /// Returns the position for a change, and marks it for the next account event.
    pub(crate) fn position_mut(&mut self, account: &str) -> &mut Position {
        self.moved.insert(account.to_owned());
        self.positions.entry(account.to_owned()).or_default()
    }

    /// Returns the account's margin on this market, optionally with one more order of the given side and value. The mark price is
    /// the last price.
    pub(crate) fn margin(&self, account: &str, more: Option<(Side, Decimal)>) -> Margin {
        let own = self.open.values().filter(|order| order.account == account);
        let (mut bids, mut asks) = Margin::worth_of(own);
        match more {
            Some((Side::Buy, worth)) => bids = add(bids, worth),
            Some((Side::Sell, worth)) => asks = add(asks, worth),
            None => {}
        }
        Margin::of(&self.position(account), self.last_price, bids, asks)
    }

    /// Returns the quantity that a new reduce-only order on this side can close, next to those already in the book.
    pub(crate) fn reducible(&self, account: &str, side: Side) -> Decimal {
        let taken = self.reducing(account, side).map(Order::remaining).fold(Decimal::ZERO, add);
        sub(self.position(account).closed_by(side), taken).max(Decimal::ZERO)
    }

    /// Returns the active reduce-only orders of an account, oldest first.
    fn reducing(&self, account: &str, side: Side) -> impl Iterator<Item = &Order> {
        self.open.values().filter(move |order| {
            order.account == account && order.side == side && order.is_working && order.terms.reduce_only
        })
    }

    /// Returns the reduce-only orders that exceed the position. The oldest orders have priority.
    pub(crate) fn beyond_position(&self) -> Vec<u64> {
        let mut beyond = Vec::new();
        for account in self.positions.keys().filter(|account| *account != HOUSE) {
            for side in [Side::Buy, Side::Sell] {
                let mut left = self.position(account).closed_by(side);
                for order in self.reducing(account, side) {
                    if order.remaining() > left {
                        beyond.push(order.id);
                    } else {
                        left = sub(left, order.remaining());
                    }
                }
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

    /// Each row: side, price and quantity of a trade, then its realized profit, the position and its entry price.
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

    #[test]
    fn only_larger_side_needs_margin() {
        let mut position = Position { leverage: 10, ..Position::default() };
        let margin = |position: &Position, bids: i64, asks: i64| {
            let margin = Margin::of(position, 100.into(), bids.into(), asks.into());
            (margin.of_positions, margin.of_orders)
        };
        assert_eq!(margin(&position, 200, 300), (0.into(), 30.into()));
        position.trade(Side::Buy, 100.into(), 2.into());
        assert_eq!(margin(&position, 0, 200), (20.into(), 0.into()));
        assert_eq!(margin(&position, 100, 300), (20.into(), 10.into()));
        assert_eq!(margin(&position, 0, 500), (20.into(), 10.into()));
    }
}
