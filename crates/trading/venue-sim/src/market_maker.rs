//! The house: a market maker that quotes both sides around a random price, so that clients can trade at any
//! time.
//!
//! It runs once per interval, and returns commands for the engine. A halted market rejects them, and the next
//! interval tries again. The price is a random walk under the seed and stays between half and twice the
//! opening price.
//!
//! `lots(amount, price, step)` divides `amount` by `price`, and rounds the result down to a multiple of
//! `step`.

use std::collections::BTreeMap;

use rust_decimal::Decimal;

use crate::amount::{PLACES, add, lots, mul, sub};
use crate::engine::{Command, HOUSE, MarketMarks, NewOrder, OrderType, Side, Symbol};
use crate::limits::REQUOTED_SYMBOLS_MAX;
use crate::random::Random;

/// The parameters of the market maker's quotes.
#[derive(Clone, Copy, Debug)]
pub struct Quoting {
    /// Interval at which the quotes change.
    pub interval_ms: i64,
    /// Number of orders on each side.
    pub levels: u32,
    /// Distance of the first quote on each side from the price, in basis points.
    pub half_spread: u32,
    /// Distance between two quotes on a side, in basis points.
    pub gap: u32,
    /// Maximum change of the price per interval, in basis points. With 0 the price stays the same.
    pub step: u32,
    /// Maximum notional of an order, in the quote asset.
    pub value_max: u32,
}

impl Default for Quoting {
    fn default() -> Quoting {
        Quoting { interval_ms: 1000, levels: 10, half_spread: 1, gap: 1, step: 2, value_max: 100_000 }
    }
}

/// The market maker's state: its price for each symbol, and the time of the next quotes.
#[derive(Clone, Debug)]
pub(crate) struct MarketMaker {
    quoting: Quoting,
    rng: Random,
    prices: BTreeMap<String, Decimal>,
    next_ms: i64,
    /// The number of times that any symbol was quoted.
    turns: usize,
    /// The number of orders placed, used in client order ids.
    orders: u64,
}

impl MarketMaker {
    pub(crate) fn new(quoting: Quoting, rng: Random) -> MarketMaker {
        MarketMaker { quoting, rng, prices: BTreeMap::new(), next_ms: i64::MIN, turns: 0, orders: 0 }
    }

    /// Continues from the prices before a restart.
    pub(crate) fn resume(&mut self, markets: &BTreeMap<String, MarketMarks>) {
        self.prices = markets.iter().map(|(symbol, market)| (symbol.clone(), market.last_price)).collect();
    }

    /// Returns whether new quotes are due. After a long pause it returns true only once.
    pub(crate) fn is_due(&mut self, at_ms: i64) -> bool {
        let is_due = at_ms >= self.next_ms;
        if is_due {
            let interval_ms = self.quoting.interval_ms.max(1);
            self.next_ms = (at_ms.div_euclid(interval_ms) + 1) * interval_ms;
        }
        is_due
    }

    /// Returns the symbols to quote now: all at first, then at most [`REQUOTED_SYMBOLS_MAX`] in turn.
    pub(crate) fn next_symbols(&mut self, all: &[&Symbol]) -> Vec<Symbol> {
        let first = self.turns;
        self.turns += if first == 0 { all.len() } else { all.len().min(REQUOTED_SYMBOLS_MAX) };
        (first..self.turns).map(|turn| all[turn % all.len()].clone()).collect()
    }

    /// Returns the commands that replace all quotes on a symbol.
    pub(crate) fn quotes(&mut self, symbol: &Symbol) -> Vec<Command> {
        let price = self.next_price(symbol);
        let mut commands = self.quotes_around(symbol, price);
        commands.extend(self.trade(symbol, price).map(Command::Place));
        commands
    }

    /// Returns the commands that move all quotes on a symbol to a price. The random walk continues from
    /// there.
    pub(crate) fn quotes_around(&mut self, symbol: &Symbol, price: Decimal) -> Vec<Command> {
        self.prices.insert(symbol.name.clone(), price);
        let mut commands = vec![cancel_quotes(symbol)];
        for level in 0..self.quoting.levels {
            let distance = self.quoting.half_spread + level * self.quoting.gap;
            for side in [Side::Buy, Side::Sell] {
                let price = quote_price(price, side, distance, symbol.price.step);
                commands.extend(self.order(symbol, side, price).map(Command::Place));
            }
        }
        commands
    }

    /// Returns a small market order that takes a part of the market maker's own quotes, so that the last
    /// price follows them.
    fn trade(&mut self, symbol: &Symbol, price: Decimal) -> Option<NewOrder> {
        let side = if self.rng.below(2) == 0 { Side::Buy } else { Side::Sell };
        // Twice the minimum, so that the order stays above it when its quantity is rounded down.
        let twice_notional_min = add(symbol.notional_min, symbol.notional_min);
        let quantity = lots(twice_notional_min, price, symbol.lot.step).max(symbol.lot.min);
        let order = self.new_order(symbol, side, price, quantity)?;
        Some(NewOrder { order_type: OrderType::Market, price: Decimal::ZERO, ..order })
    }

    /// Returns the next price of the random walk, between half and twice the opening price.
    fn next_price(&mut self, symbol: &Symbol) -> Decimal {
        let opening = symbol.opening_price;
        let price = *self.prices.get(&symbol.name).unwrap_or(&opening);

        // The move is uniform from `-step` to `step` basis points.
        let step = i64::from(self.quoting.step);
        let drawn = self.rng.below(step.unsigned_abs() * 2 + 1);
        let basis_points = i64::try_from(drawn).expect("a few parts") - step;
        let moved = add(price, basis_points_of(price, basis_points));
        let (lowest, highest) = price_range(symbol);

        // Rounding down to a tick of a basis point or more would undo the steps up, and the price would only
        // fall.
        let is_coarse = symbol.price.step >= basis_points_of(opening, 1);
        let grid = if is_coarse { Decimal::new(1, PLACES) } else { symbol.price.step };
        lots(moved.clamp(lowest, highest), Decimal::ONE, grid)
    }

    /// Returns a quote with a random size, from 20 % to 100 % of the maximum notional; `None` if that is too
    /// small for the filters.
    fn order(&mut self, symbol: &Symbol, side: Side, price: Decimal) -> Option<NewOrder> {
        let quantity_max = lots(Decimal::from(self.quoting.value_max), price, symbol.lot.step);
        let percent = Decimal::from(20 + self.rng.below(81));
        let quantity = lots(mul(quantity_max, percent), Decimal::ONE_HUNDRED, symbol.lot.step);
        self.new_order(symbol, side, price, quantity.min(symbol.lot.max))
    }

    /// Returns an order; `None` if it would be too small for the filters.
    fn new_order(
        &mut self,
        symbol: &Symbol,
        side: Side,
        price: Decimal,
        quantity: Decimal,
    ) -> Option<NewOrder> {
        if quantity < symbol.lot.min || mul(price, quantity) < symbol.notional_min {
            return None;
        }
        self.orders += 1;
        let client_order_id = format!("house-{}", self.orders);
        Some(NewOrder { client_order_id, ..NewOrder::of_house(&symbol.name, side, price, quantity) })
    }
}

/// Returns the lowest and the highest price of the random walk.
pub(crate) fn price_range(symbol: &Symbol) -> (Decimal, Decimal) {
    (mul(symbol.opening_price, Decimal::new(5, 1)), mul(symbol.opening_price, Decimal::TWO))
}

/// Returns the command that cancels all quotes on a symbol.
pub(crate) fn cancel_quotes(symbol: &Symbol) -> Command {
    Command::CancelAll { account: HOUSE.into(), symbol: symbol.name.clone(), cancel_id: "requote".into() }
}

/// Returns the price `basis_points` below `price` for a bid, or above it for an ask, rounded away from it to
/// the tick size.
fn quote_price(price: Decimal, side: Side, basis_points: u32, tick: Decimal) -> Decimal {
    let distance = basis_points_of(price, i64::from(basis_points));
    match side {
        Side::Buy => lots(sub(price, distance), Decimal::ONE, tick),
        Side::Sell => add(lots(add(price, distance), Decimal::ONE, tick), tick),
    }
}

/// Returns that many basis points of an amount.
fn basis_points_of(amount: Decimal, basis_points: i64) -> Decimal {
    mul(amount, Decimal::new(basis_points, 4))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn price_has_no_trend() {
        const STEPS_AN_HOUR: usize = 3600;

        for symbol in [Symbol::btcusdt(), Symbol::ethbtc(), Symbol::of_asset("A")] {
            let mut house = MarketMaker::new(Quoting::default(), Random::new(1, 1));
            let last = (0..STEPS_AN_HOUR).fold(Decimal::ZERO, |_, _| house.next_price(&symbol));

            // Rounding down at each step loses up to 18 % an hour. The random steps move the price by about
            // 1 %. The bound of 5 % lies between the two.
            let change = sub(last, symbol.opening_price).abs();
            assert!(change < basis_points_of(symbol.opening_price, 500), "{}: {last}", symbol.name);
        }
    }
}
