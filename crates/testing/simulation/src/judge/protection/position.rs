//! Positions by the ledger, and what a sale by hand makes of them.
//!
//! Until its owner assigns such a sale, nobody knows whose coins it has taken. So it puts a part of each
//! position in its symbol *in doubt*: at most what the strategy has held ever since. *Earlier sales*, which
//! the cluster can have authorised before it knew, sell the coins of that time, and not a later purchase.

use std::ops::Range;

use rust_decimal::Decimal;

use super::IN_FLIGHT_MS;
use super::record::{Answer, Assignment, NEVER, Order, Record, SaleByHand, Trade};

impl Record {
    /// Returns the position that a strategy certainly has. Where a bot may sell its fees too, they are left
    /// out, as the bot does: they stay below the dust.
    pub(super) fn position(&self, strategy: &str, at_ms: u64) -> Decimal {
        let sale = self.sale_by_hand_of(strategy).filter(|sale| sale.assigned_ms() <= at_ms);
        let assigned = sale.map_or(Decimal::ZERO, |sale| sale.assigned_to(strategy));
        self.traded(strategy, at_ms) - self.doubt_at(strategy, at_ms) - assigned
    }

    /// Returns the part of a position that an unassigned sale by hand may have closed.
    pub(super) fn doubt_at(&self, strategy: &str, at_ms: u64) -> Decimal {
        let sale =
            self.sale_by_hand_of(strategy).filter(|sale| (sale.sold_ms..sale.assigned_ms()).contains(&at_ms));
        sale.map_or(Decimal::ZERO, |sale| {
            self.doubt(strategy, sale.sold_ms..at_ms, |at_ms| self.traded(strategy, at_ms))
        })
    }

    fn traded(&self, strategy: &str, at_ms: u64) -> Decimal {
        let is_net = self.pays_own_fees(strategy);
        let trades = self.trades_of(strategy).filter(|trade| trade.at_ms <= at_ms);
        trades.map(|trade| if is_net { trade.net() } else { trade.quantity }).sum()
    }

    /// Returns the doubt at the end of `time`, if the sale by hand was at its start. `held` returns the
    /// position at a time, without that sale.
    pub(super) fn doubt(&self, strategy: &str, time: Range<u64>, held: impl Fn(u64) -> Decimal) -> Decimal {
        let Some(sale) = self.sale_by_hand_of(strategy) else { return Decimal::ZERO };

        let trades = self.trades_of(strategy).map(|trade| trade.at_ms);
        let moments = trades.filter(|at_ms| (time.start..=time.end).contains(at_ms)).chain([time.start]);
        let exposed = self.exposed(strategy, time.clone(), held(time.start));
        moments.map(held).fold(sale.quantity.min(exposed), Decimal::min).max(Decimal::ZERO)
    }

    /// Returns what the earlier sales have left, at the end of `time`, of the coins that were held at its
    /// start.
    pub(super) fn exposed(&self, strategy: &str, time: Range<u64>, held: Decimal) -> Decimal {
        let is_earlier = |trade: &&Trade| self.order(&trade.order).is_some_and(|it| self.is_earlier_sale(it));
        let later =
            self.trades_of(strategy).filter(|trade| time.start < trade.at_ms && trade.at_ms <= time.end);
        held + later.filter(is_earlier).map(|trade| trade.quantity).sum::<Decimal>()
    }

    pub(super) fn is_earlier_sale(&self, order: &Order) -> bool {
        let by_hand = self.sale_by_hand_of(&order.strategy);
        order.quantity < Decimal::ZERO && by_hand.is_some_and(|sale| self.asked_ms(order) < sale.seen_ms)
    }

    /// Returns the earliest time at which an order can have been authorised.
    pub(super) fn asked_ms(&self, order: &Order) -> u64 {
        let answer = Answer::Accepted(order.id.clone());
        let request =
            self.requests.iter().find(|request| request.places.is_some() && request.answer == answer);
        request.map_or(order.placed_ms.saturating_sub(IN_FLIGHT_MS), |request| request.sent_ms)
    }

    /// Returns the times at which the position of a strategy can have changed.
    pub(super) fn changes_ms<'a>(&'a self, strategy: &'a str) -> impl Iterator<Item = u64> + 'a {
        let by_hand = self.sale_by_hand_of(strategy).map(|sale| [sale.sold_ms, sale.assigned_ms()]);
        let times = self.trades_of(strategy).map(|trade| trade.at_ms).chain(by_hand.into_iter().flatten());
        times.filter(|at_ms| *at_ms < NEVER)
    }

    /// Returns the sale by hand, if it was in the symbol of a strategy.
    pub(super) fn sale_by_hand_of(&self, strategy: &str) -> Option<&SaleByHand> {
        let symbol = self.symbols.get(strategy)?;
        self.sale_by_hand.as_ref().filter(|sale| sale.symbol == *symbol && sale.sold_ms < NEVER)
    }

    /// Returns the assignment of the sale by hand, if it names a strategy.
    pub(super) fn assignment_to(&self, strategy: &str) -> Option<&Assignment> {
        self.sale_by_hand_of(strategy)?
            .assignment
            .as_ref()
            .filter(|assignment| assignment.strategy == strategy)
    }

    pub(super) fn trades_of<'a>(&'a self, strategy: &'a str) -> impl Iterator<Item = &'a Trade> + 'a {
        self.trades.iter().filter(move |trade| trade.strategy == strategy)
    }

    /// Returns whether the sales of a strategy are cut, so that the holdings pay none of its fees.
    pub(super) fn pays_own_fees(&self, strategy: &str) -> bool {
        self.cuts_sales && self.long_only.contains(strategy)
    }
}

impl SaleByHand {
    /// Returns the time from which it was certainly assigned, or [`NEVER`].
    pub(super) fn assigned_ms(&self) -> u64 {
        self.assignment.as_ref().map_or(NEVER, |assignment| assignment.confirmed_ms)
    }

    /// Returns the quantity that its assignment takes from a strategy.
    pub(super) fn assigned_to(&self, strategy: &str) -> Decimal {
        let is_named = self.assignment.as_ref().is_some_and(|assignment| assignment.strategy == strategy);
        if is_named { self.quantity } else { Decimal::ZERO }
    }
}

impl Trade {
    /// Returns the coins that it has brought.
    pub(super) fn net(&self) -> Decimal {
        self.quantity - self.fee
    }
}
