//! Futures orders that expire by their time in force: `GTD` at a time, and `GTE_GTC` with a position.
//!
//! Binance gives `GTE_GTC` to every stop with `closePosition`. So such a stop cannot be placed before the
//! entry has filled, and does not protect the next position.

use super::algo::AlgoStatus;
use super::market::Market;
use super::market_executor::MarketExecutor;
use super::{Engine, ExpiryReason, Order, Rejection, TimeInForce};

impl Engine {
    /// Expires the orders and pending algo orders whose `goodTillDate` has come.
    pub(super) fn expire_outdated(&mut self, at_ms: i64) {
        let due = self.markets.values().filter(|market| market.has_outdated(at_ms));
        let symbols: Vec<String> = due.map(|market| market.symbol.name.clone()).collect();
        for symbol in symbols {
            self.execute_on(&symbol, at_ms, |executor| executor.expire_outdated())
                .expect("the market exists");
        }
    }
}

impl MarketExecutor<'_> {
    fn expire_outdated(&mut self) {
        while let Some(id) = self.market.outdated_order(self.at_ms) {
            self.expire(id, ExpiryReason::GoodTillDate);
        }
        while let Some(id) = self.market.outdated_algo(self.at_ms) {
            self.set_algo_status(id, AlgoStatus::Expired);
        }
    }

    /// Expires the pending `GTE_GTC` algo orders whose position has closed or reversed.
    pub(super) fn expire_stops_without_position(&mut self) {
        while let Some(id) = self.market.algo_without_position() {
            self.set_algo_status(id, AlgoStatus::Expired);
        }
    }
}

impl Market {
    /// Checks that a new `GTE_GTC` algo order has a position to close. With `closePosition`, a position can
    /// have one stop-loss and one take-profit.
    pub(super) fn check_position_of(&self, stop: &Order) -> Result<(), Rejection> {
        if self.lacks_position(stop) {
            return Err(Rejection::NoPositionForStop);
        }

        let closes = |order: &Order| order.terms.close_position && order.time_in_force == TimeInForce::GteGtc;
        let role = |order: &Order| (order.terms.position_side, order.side, order.order_type);
        let mut others = self.pending_algos(&stop.account).map(|algo| &algo.stop);
        if closes(stop) && others.any(|other| closes(other) && role(other) == role(stop)) {
            return Err(Rejection::SecondClosingStop);
        }
        Ok(())
    }

    fn lacks_position(&self, stop: &Order) -> bool {
        stop.time_in_force == TimeInForce::GteGtc && self.closable_by(stop).is_zero()
    }

    fn algo_without_position(&self) -> Option<u64> {
        self.pending_stops().find(|stop| self.lacks_position(stop)).map(|stop| stop.id)
    }

    fn has_outdated(&self, at_ms: i64) -> bool {
        self.outdated_order(at_ms).is_some() || self.outdated_algo(at_ms).is_some()
    }

    fn outdated_order(&self, at_ms: i64) -> Option<u64> {
        let (until_ms, id) = *self.deadlines.first()?;
        (until_ms <= at_ms).then_some(id)
    }

    fn outdated_algo(&self, at_ms: i64) -> Option<u64> {
        let is_outdated = |stop: &&Order| stop.terms.good_till_ms.is_some_and(|until_ms| until_ms <= at_ms);
        self.pending_stops().find(is_outdated).map(|stop| stop.id)
    }

    /// Returns the terms of the pending algo orders of all accounts, oldest first.
    fn pending_stops(&self) -> impl Iterator<Item = &Order> {
        self.algos.values().filter(|algo| algo.is_pending()).map(|algo| &algo.stop)
    }
}
