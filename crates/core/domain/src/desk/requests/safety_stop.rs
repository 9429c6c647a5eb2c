//! Renews the safety stop of a position: at another price, or for more. A position that grows keeps one such
//! stop, because an exchange allows few.
//!
//! The position is never without it. On Spot the exchange replaces it in one request. On futures the new stop
//! is placed first, and the old one is then surplus.

use super::{authorization, resize, stand_in};
use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, DeskView};
use crate::orders::command::OrderAnswer;
use crate::orders::{Order, OrderId};
use crate::trading::flatten::LiftedStop;
use crate::trading::{Market, PositionKey, Total};

/// Returns the stop that an owed safety stop replaces: an earlier one, or on Spot a stop-limit that the
/// market has passed.
pub(super) fn stop_to_renew(desk: DeskView<'_>, key: &PositionKey) -> Option<OrderId> {
    // The coins of the old stop may be gone, so no new one must offer them.
    let is_spot = desk.trading.configuration.market_of(&key.account) == Market::Spot;
    if is_spot && (desk.is_in_doubt(key) || desk.risk().certainly_held(key) < Total::ZERO) {
        return None;
    }

    let earlier = protection::lone_safety_stops(desk, key).first().map(|stop| stop.id);
    let is_unfilled =
        |id: &OrderId| desk.orders.get(*id).is_some_and(|stop| stop.filled_quantity().is_zero());
    protection::passed_spot_stop(desk, key).or(earlier).filter(is_unfilled)
}

/// Returns whether the exchange has yet to show a safety stop of a position, or to replace one.
pub(super) fn is_being_renewed(desk: DeskView<'_>, key: &PositionKey) -> bool {
    protection::lone_safety_stops(desk, key).iter().any(|stop| !desk.orders.is_resting(stop))
}

pub(super) fn renew(
    desk: &mut DeskMut<'_>,
    key: &PositionKey,
    id: OrderId,
    wall_ms: i64,
) -> Option<OrderAnswer> {
    let terms = protection::owed_stop(desk.view(), key)?.terms.clone();
    protection::on(desk, Event::PlacingStandIn(key));

    let old = desk.orders.get(id)?;
    let quantity = renewed_quantity(desk.view(), key, old);
    let intent = stand_in::stand_in_intent(desk.view(), (key, quantity), terms, wall_ms)?;
    if old.market == Market::Spot {
        return resize::replace_own(desk, key, id, intent, wall_ms);
    }

    let record = LiftedStop { position: key.clone(), cancel: None, attempts: 0 };
    desk.trading.switches.lifted_stops.insert(OrderId(desk.clock.serial), record);
    Some(authorization::authorize_closing(desk, intent, wall_ms))
}

/// Returns the part of a position that the old stop has, with the part that has none.
fn renewed_quantity(desk: DeskView<'_>, key: &PositionKey, old: &Order) -> Total {
    let owed = protection::owed_quantity(desk, key).max(Total::ZERO);
    let together = owed.plus(old.open_quantity().unwrap_or_default().into());
    together.min(desk.trading.held(key).absolute())
}
