//! The margin of futures positions and orders, and the price at which it is used up.
//!
//! The engine rejects a new order that the margin does not cover. Example: with a leverage of 10, a long
//! position worth 200 needs a margin of 20. A sell order worth 300 could turn it into a short position worth
//! 100, which needs no more, so the order needs no margin.
//!
//! A *cross* position is covered by the whole wallet, an *isolated* one only by the part that is set aside
//! for it. *Initial* margin is needed to open a position; at the *maintenance* margin it is liquidated.

use rust_decimal::Decimal;

use super::market::Market;
use super::order::{Order, Side};
use super::position::{PositionSide, Positions};
use crate::amount::{Rounding, add, div, mul, sub};

/// The maintenance margin as a part of the position's value: 0.4 %, for positions of any size.
const MAINTENANCE_RATE: Decimal = Decimal::from_parts(40, 0, 0, false, 4);

/// Returns the margin that opens a position of this value.
pub(super) fn initial_margin(worth: Decimal, leverage: u32) -> Decimal {
    Rounding::Down.apply(div(worth, leverage.into()))
}

/// The margin of one position and its open orders, or the sum of several.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Margin {
    /// Profit from closing everything now.
    pub unrealized: Decimal,
    pub of_positions: Decimal,
    /// Additional margin for open orders.
    pub of_orders: Decimal,
    pub maintenance: Decimal,
    pub isolated_wallet: Decimal,
    /// The part of `unrealized` that belongs to cross positions; the next two fields likewise.
    pub cross_unrealized: Decimal,
    pub cross_of_positions: Decimal,
    pub cross_maintenance: Decimal,
}

impl Margin {
    /// Returns the margin of a position at `price` with open buys worth `bids` and open sells worth `asks`.
    /// Only the side that leads to the larger position counts; an order that closes needs no margin.
    pub fn of(
        positions: &Positions,
        side: PositionSide,
        price: Decimal,
        (bids, asks): (Decimal, Decimal),
    ) -> Margin {
        let position = positions.of(side);
        let worth = mul(position.quantity, price);
        let after_all_buys = add(worth, bids).abs();
        let after_all_sells = sub(worth, asks).abs();
        let worth_max = after_all_buys.max(after_all_sells).max(worth.abs());

        let unrealized = position.unrealized(price);
        let of_positions = initial_margin(worth.abs(), positions.leverage);
        let maintenance = mul(worth.abs(), MAINTENANCE_RATE);
        let cross = |amount| if positions.is_isolated() { Decimal::ZERO } else { amount };
        Margin {
            unrealized,
            of_positions,
            of_orders: sub(initial_margin(worth_max, positions.leverage), of_positions),
            maintenance,
            isolated_wallet: position.isolated_wallet,
            cross_unrealized: cross(unrealized),
            cross_of_positions: cross(of_positions),
            cross_maintenance: cross(maintenance),
        }
    }

    /// Returns the margin of all open positions in a contract, without orders.
    pub(crate) fn of_all(positions: &Positions, price: Decimal) -> Margin {
        positions.open().map(|(side, _)| Margin::of(positions, side, price, Default::default())).sum()
    }

    /// Returns the value of the open buys and of the open sells. Pending stops and reduce-only orders do not
    /// count.
    pub fn worth_of<'a>(orders: impl Iterator<Item = &'a Order>) -> (Decimal, Decimal) {
        let counted = orders.filter(|order| order.is_working && !order.terms.reduce_only);
        counted.fold(Default::default(), |sums, order| {
            add_order(sums, order.side, mul(order.price, order.remaining()))
        })
    }

    /// Returns the initial margin of positions and open orders together.
    pub fn initial(&self) -> Decimal {
        add(self.of_positions, self.of_orders)
    }

    /// Returns the part of a wallet that is not set aside for isolated positions.
    pub fn cross_wallet(&self, wallet: Decimal) -> Decimal {
        sub(wallet, self.isolated_wallet)
    }

    /// Returns the money that covers the cross positions.
    pub fn cross_balance(&self, wallet: Decimal) -> Decimal {
        add(self.cross_wallet(wallet), self.cross_unrealized)
    }

    /// Returns the part of a wallet that new orders can use. It can be negative.
    pub fn available(&self, wallet: Decimal) -> Decimal {
        sub(self.cross_balance(wallet), add(self.cross_of_positions, self.of_orders))
    }

    /// Returns the sum of two margins, field by field.
    pub fn and(&self, other: &Margin) -> Margin {
        Margin {
            unrealized: add(self.unrealized, other.unrealized),
            of_positions: add(self.of_positions, other.of_positions),
            of_orders: add(self.of_orders, other.of_orders),
            maintenance: add(self.maintenance, other.maintenance),
            isolated_wallet: add(self.isolated_wallet, other.isolated_wallet),
            cross_unrealized: add(self.cross_unrealized, other.cross_unrealized),
            cross_of_positions: add(self.cross_of_positions, other.cross_of_positions),
            cross_maintenance: add(self.cross_maintenance, other.cross_maintenance),
        }
    }
}

impl std::iter::Sum for Margin {
    fn sum<I: Iterator<Item = Margin>>(margins: I) -> Margin {
        margins.fold(Margin::default(), |sum, margin| sum.and(&margin))
    }
}

/// Adds the value of an order to that of the open buys or sells.
fn add_order((bids, asks): (Decimal, Decimal), side: Side, worth: Decimal) -> (Decimal, Decimal) {
    match side {
        Side::Buy => (add(bids, worth), asks),
        Side::Sell => (bids, add(asks, worth)),
    }
}

impl Positions {
    /// Returns the mark price at which a position is liquidated, if all other prices stay; zero if there is
    /// none. `cross_surplus` is the account's cross balance above its maintenance margin, at the mark price
    /// `mark`.
    pub fn liquidation_price(&self, side: PositionSide, mark: Decimal, cross_surplus: Decimal) -> Decimal {
        let position = self.of(side);
        if position.quantity.is_zero() {
            return Decimal::ZERO;
        }

        // The surplus is linear in the price. Both cross positions of a contract change it. The slope is the
        // profit per unit of price, less the growth of the maintenance margin.
        let slope_of = |quantity: Decimal| sub(quantity, mul(quantity.abs(), MAINTENANCE_RATE));
        let (surplus, slope) = if self.is_isolated() {
            (self.isolated_surplus(side, mark), slope_of(position.quantity))
        } else {
            (cross_surplus, self.open().map(|(_, open)| slope_of(open.quantity)).fold(Decimal::ZERO, add))
        };

        // The position is liquidated where the surplus reaches zero.
        let distance = surplus.checked_div(slope);
        distance.map_or(Decimal::ZERO, |distance| sub(mark, distance).max(Decimal::ZERO))
    }

    /// Returns the balance of an isolated position above its maintenance margin.
    pub(super) fn isolated_surplus(&self, side: PositionSide, mark: Decimal) -> Decimal {
        // The default stands for no open orders.
        let margin = Margin::of(self, side, mark, Default::default());
        sub(add(margin.isolated_wallet, margin.unrealized), margin.maintenance)
    }
}

impl Market {
    /// Returns the account's margin on this market. An order in `with_order` counts with the given value,
    /// instead of the open order that has its id.
    pub(crate) fn margin(&self, account: &str, with_order: Option<(&Order, Decimal)>) -> Margin {
        let positions = self.positions_of(account);
        let replaced = with_order.map(|(order, _)| order.id);
        let own: Vec<&Order> = self
            .open
            .values()
            .filter(|order| order.account == account && Some(order.id) != replaced)
            .collect();
        if own.is_empty() && with_order.is_none() {
            return Margin::of_all(&positions, self.mark_price());
        }

        let margin_of_side = |side: PositionSide| {
            let is_of_side = |order: &Order| order.terms.position_side == side;
            let mut worth = Margin::worth_of(own.iter().copied().filter(|order| is_of_side(order)));
            if let Some((order, order_worth)) = with_order.filter(|(order, _)| is_of_side(order)) {
                worth = add_order(worth, order.side, order_worth);
            }
            Margin::of(&positions, side, self.mark_price(), worth)
        };
        PositionSide::ALL.into_iter().map(margin_of_side).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// At a price of 100 and a leverage of 10, `margin` takes the value of the open buys and sells, and
    /// returns the margin of the position and that of the orders.
    #[test]
    fn only_larger_side_needs_margin() {
        let mut positions = Positions { leverage: 10, ..Positions::default() };
        let margin = |positions: &Positions, bids: i64, asks: i64| {
            let margin = Margin::of(positions, PositionSide::Both, 100.into(), (bids.into(), asks.into()));
            (margin.of_positions, margin.of_orders)
        };
        assert_eq!(margin(&positions, 200, 300), (0.into(), 30.into()));

        // The long position is worth 200. Sells need margin only if they would leave a short position worth
        // more than that.
        positions.both.trade(Side::Buy, 100.into(), 2.into());
        assert_eq!(margin(&positions, 0, 200), (20.into(), 0.into()));
        assert_eq!(margin(&positions, 100, 300), (20.into(), 10.into()));
        assert_eq!(margin(&positions, 0, 500), (20.into(), 10.into()));
    }
}
