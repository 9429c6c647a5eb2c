//! The activation of trailing stops on futures.
//!
//! A trailing stop with an activation price is a take-profit at first: it does nothing until the market has
//! moved that far in favour of its position, so it gives no cover. From then on it acts as a stop-loss, also
//! when the price falls back. The venue shows an activation price even for a stop that has trailed from the
//! start, so an external or restored one becomes cover only in this way.
//!
//! The venue reports the activation as a fact. A mark price that it has reported activates a stop too, which
//! is the only way below feature level 8. A peak between two logged prices is missed then.
//!
//! A restored stop that trails may never be activated in the log, so it counts as the successor of the stop
//! that its bot has given up for it. It must never hide the loss of a stop that has ended later.

use crate::desk::DeskView;
use crate::level;
use crate::limits::MOVED_STOP_OVERLAP_MS_MAX;
use crate::orders::{Order, OrderId, Side, StopKind};

/// Returns whether an order is a confirmed trailing stop that waits for its activation price, and the
/// logged price has reached that.
pub(crate) fn reaches_activation(desk: DeskView<'_>, order: &Order) -> bool {
    let is_waiting = desk.clock.level >= level::FUTURES_ORDERS
        && order.stop_kind() == Some(StopKind::Unactivated)
        && order.venue.is_alive()
        && order.end_at_venue().is_none();
    let Some(activation_price) = order.conditions().stop_price.filter(|_| is_waiting) else {
        return false;
    };

    // A price from before the order proves nothing.
    let Some(account) = desk.trading.configuration.account(order.account()) else { return false };
    let logged = desk.trading.market_prices.0.get(&(account.venue.clone(), order.symbol().clone()));
    let Some(mark) = logged.filter(|mark| Some(mark.venue_ms) >= order.submitted_ms()) else {
        return false;
    };

    match order.side() {
        Some(Side::Sell) => mark.price >= activation_price,
        Some(Side::Buy) => mark.price <= activation_price,
        None => false,
    }
}

/// Returns whether a stop is a restored one, adopted or not, to which its bot has moved the `ended` stop
/// in the lost part of the log.
pub(super) fn is_restored_successor(desk: DeskView<'_>, stop: &Order, ended: OrderId) -> bool {
    let is_restored = desk.trading.switches.is_recovering && stop.restored_id().is_some();
    let Some(ended) = desk.orders.get(ended).filter(|_| is_restored) else { return false };

    // The venue's time of an open stop is that of its creation. Its answer to a cancel has no time.
    let Some(placed_ms) = stop.venue.venue_ms else { return false };
    let ended_ms = if ended.cancels.is_empty() { ended.venue.venue_ms } else { ended.updated_ms };
    ended_ms.is_some_and(|ended_ms| ended_ms <= placed_ms.saturating_add(MOVED_STOP_OVERLAP_MS_MAX))
}
