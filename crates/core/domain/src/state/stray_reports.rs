//! Stray reports: what bots have said about orders of gateway accounts that they did not send.
//!
//! Up to feature level 5 the log took such reports, and counted their fills. They give way to the venue: when
//! it has closed the order, or when an operator resolves it. Each order changes under a serial of its own, so
//! that watches see the correction.

use super::State;
use crate::Serial;
use crate::level;
use crate::orders::id::OrderId;
use crate::orders::order::{Order, Sender};

impl State {
    /// Returns whether a bot has reported about an order that no bot has sent, on an account where the
    /// cluster sends the orders.
    pub fn has_stray_reports(&self, order: &Order) -> bool {
        !order.hints.is_empty() && !order.is_sent_by(Sender::Bot) && self.is_gateway_order(order)
    }

    /// Returns the unsettled orders that have stray reports, the newest first.
    pub fn orders_with_stray_reports(&self) -> impl Iterator<Item = &Order> {
        let unsettled = self.orders.before(OrderId(Serial(u64::MAX)), |stage| !stage.is_settled);
        unsettled.map(|row| &**row).filter(|order| self.has_stray_reports(order))
    }

    /// Drops the stray reports of an order that its venue has closed.
    pub(super) fn give_way_to_venue(&self, order: &mut Order) {
        if self.level >= level::RISK_RULES && self.has_stray_reports(order) && order.end_at_venue().is_some()
        {
            order.drop_hints(self.serial, self.now);
        }
    }

    /// Corrects the orders that were closed before the feature level was raised. No further report will come
    /// for them.
    pub(super) fn correct_closed_orders(&mut self) {
        let closed = self.orders_with_stray_reports().filter(|order| order.end_at_venue().is_some());
        for mut order in closed.cloned().collect::<Vec<_>>() {
            self.serial = self.serial.next();
            self.give_way_to_venue(&mut order);
            self.put_order(order);
        }
    }
}
