//! The latest public trades of a symbol, with running sums for their average price.
//!
//! The filters of every spot order need that price, so it must not cost more in a busy symbol. Beyond
//! [`TRADES_KEPT`] the oldest trades are dropped.

use std::collections::VecDeque;

use rust_decimal::Decimal;

use super::event::Trade;
use crate::amount::{add, sub};
use crate::limits::TRADES_KEPT;

#[derive(Clone, Debug, Default)]
pub(crate) struct RecentTrades {
    /// Oldest first.
    rows: VecDeque<Row>,
    /// The sums of all trades, including the dropped ones.
    sums: Sums,
}

#[derive(Clone, Debug)]
struct Row {
    trade: Trade,
    sums_before: Sums,
    tail: Tail,
}

#[derive(Clone, Copy, Debug, Default)]
struct Sums {
    quantity: Decimal,
    quote: Decimal,
}

/// The extremes of one trade and all later ones.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Tail {
    /// The earliest time. It never falls from one row to the next, although a test can set the clock back.
    earliest_ms: i64,
    /// The most decimal places, which a sum of only these trades would have.
    quantity_scale: u32,
    quote_scale: u32,
}

impl RecentTrades {
    pub(crate) fn push(&mut self, trade: Trade) {
        // A tail that the trade leaves unchanged is a part of all earlier ones, so they stay too.
        let tail = Tail::of(&trade);
        for row in self.rows.iter_mut().rev() {
            let joined = row.tail.join(tail);
            if joined == row.tail {
                break;
            }
            row.tail = joined;
        }

        let sums_before = self.sums;
        self.sums.quantity = add(sums_before.quantity, trade.quantity);
        self.sums.quote = add(sums_before.quote, trade.quote);

        self.rows.push_back(Row { trade, sums_before, tail });
        if self.rows.len() > TRADES_KEPT {
            self.rows.pop_front();
        }
    }

    pub(crate) fn clear(&mut self) {
        *self = RecentTrades::default();
    }

    /// Returns the trades, oldest first.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &Trade> {
        self.rows.iter().map(|row| &row.trade)
    }

    /// Returns the volume-weighted average price of the trades that follow the last one before `since_ms`;
    /// `None` if they have no volume.
    pub(crate) fn average_price(&self, since_ms: i64) -> Option<Decimal> {
        let first = self.rows.partition_point(|row| row.tail.earliest_ms < since_ms);
        let Row { sums_before, tail, .. } = self.rows.get(first)?;

        // Earlier trades can have added decimal places to the sums. They are zeros in the difference.
        let mut quantity = sub(self.sums.quantity, sums_before.quantity);
        quantity.rescale(tail.quantity_scale);
        let mut quote = sub(self.sums.quote, sums_before.quote);
        quote.rescale(tail.quote_scale);

        quote.checked_div(quantity)
    }
}

impl Tail {
    fn of(trade: &Trade) -> Tail {
        // Adding zero never changes the decimal places of a sum.
        let scale = |amount: Decimal| if amount.is_zero() { 0 } else { amount.scale() };
        Tail {
            earliest_ms: trade.at_ms,
            quantity_scale: scale(trade.quantity),
            quote_scale: scale(trade.quote),
        }
    }

    fn join(self, other: Tail) -> Tail {
        Tail {
            earliest_ms: self.earliest_ms.min(other.earliest_ms),
            quantity_scale: self.quantity_scale.max(other.quantity_scale),
            quote_scale: self.quote_scale.max(other.quote_scale),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    fn summed_average(trades: &RecentTrades, since_ms: i64) -> Option<Decimal> {
        let mut sums = Sums::default();
        for trade in trades.iter().rev().take_while(|trade| trade.at_ms >= since_ms) {
            sums.quantity = add(sums.quantity, trade.quantity);
            sums.quote = add(sums.quote, trade.quote);
        }
        sums.quote.checked_div(sums.quantity)
    }

    /// The amounts include zero. They are small, so that many quotients are exact and show their scale.
    #[test]
    fn average_equals_that_of_plain_sums() {
        let mut random = Random::new(1, 1);
        let mut below = |bound: u32| u32::try_from(random.below(bound.into())).unwrap();
        let mut trades = RecentTrades::default();
        let mut at_ms = 0;

        for id in 0..2 * TRADES_KEPT as u64 {
            // One step in five goes back in time.
            at_ms += i64::from(below(10)) - 2;
            let quantity = Decimal::new(below(5).into(), below(4));
            let quote = Decimal::new(below(100).into(), below(9));
            trades.push(Trade {
                id,
                symbol: String::new(),
                price: Decimal::ONE,
                quantity,
                quote,
                at_ms,
                is_buyer_maker: false,
            });

            for age_ms in [-1, 0, 5, 20, 100_000] {
                let since_ms = at_ms - age_ms;
                let averages = [trades.average_price(since_ms), summed_average(&trades, since_ms)];
                let [running, summed] = averages.map(|average| average.map(|price| price.to_string()));
                assert_eq!(running, summed, "trade {id}, {age_ms} ms");
            }
        }
        assert_eq!(trades.iter().count(), TRADES_KEPT);
    }
}
