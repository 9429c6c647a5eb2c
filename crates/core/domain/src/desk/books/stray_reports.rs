//! *Stray reports*: what bots have said about orders of gateway accounts that they did not send.
//!
//! Up to feature level 5 the log took such reports, and counted their fills. They give way to the venue: when
//! it has closed the order, or when an operator resolves it. Each order changes under a serial of its own, so
//! that watches see the correction.

use crate::desk::{DeskMut, DeskView, order_store};
use crate::orders::order::Sender;
use crate::orders::{Order, OrderId};
use crate::{Serial, level};

/// Returns whether a bot has reported about an order that no bot has sent, on an account where the
/// cluster sends the orders.
pub(super) fn has_stray_reports(desk: DeskView<'_>, order: &Order) -> bool {
    !order.hints.is_empty() && !order.is_sent_by(Sender::Bot) && desk.is_gateway_order(order)
}

/// Returns the unsettled orders that have stray reports, the newest first.
pub fn orders_with_stray_reports(desk: DeskView<'_>) -> impl Iterator<Item = &Order> {
    let unsettled = desk.orders.before(OrderId(Serial(u64::MAX)), |stage| !stage.is_settled);
    unsettled.map(|row| &**row).filter(move |order| has_stray_reports(desk, order))
}

/// Drops the stray reports of an order that its venue has closed.
pub(super) fn give_way_to_venue(desk: DeskView<'_>, order: &mut Order) {
    if desk.clock.level >= level::RISK_RULES
        && has_stray_reports(desk, order)
        && order.end_at_venue().is_some()
    {
        order.drop_hints(desk.clock.serial, desk.clock.now);
    }
}

/// Corrects the orders that were closed before the feature level was raised. No further report will come
/// for them.
pub(crate) fn correct_closed_orders(desk: &mut DeskMut<'_>) {
    let closed = orders_with_stray_reports(desk.view()).filter(|order| order.end_at_venue().is_some());
    for mut order in closed.cloned().collect::<Vec<_>>() {
        desk.clock.next_serial();
        give_way_to_venue(desk.view(), &mut order);
        order_store::put_order(desk, order);
    }
}
