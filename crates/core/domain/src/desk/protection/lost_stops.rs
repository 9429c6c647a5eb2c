//! Finds the positions that have lost their stop, whatever the cause.
//!
//! Only confirmed cover ends such a problem, because a stop that is merely authorised can still be rejected.

use std::collections::BTreeSet;

use super::{Counted, PositionStops, position_stops, stop_habits};
use crate::desk::DeskView;
use crate::level;
use crate::limits::{
    CLOSING_FILL_DELAY_MS_MAX, LIFTED_MS_MAX, OWED_MS_MAX, SUCCESSOR_MS_MAX, UNCOVERED_MS_MAX,
};
use crate::orders::{Order, OrderId, StopKind};
use crate::trading::protection::{EndedStop, StopEnd};
use crate::trading::{Holder, PositionKey};

/// Cause for which a position lacks its stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LostStop {
    /// The venue has refused the stop's order at its trigger.
    Failed(OrderId),
    /// The cluster has canceled the stop, and the strategy has no bot.
    Abandoned(OrderId),
    Ended(OrderId, StopEnd),
    /// The market has passed the stop's limit.
    Passed(OrderId),
    /// The cluster has kept the bot from protecting a part of the position, and has no stand-in for it yet.
    Owed,
    /// The strategy has `stop_required` or uses stops, and has placed none in time.
    Missing,
    /// The position lacks a stop after a restore, and the lost part of the log may have had one.
    Unknown,
}

/// Returns every position that has lost its stop.
pub(crate) fn lost_stops(desk: DeskView<'_>) -> impl Iterator<Item = (&PositionKey, LostStop)> {
    // Only a position with a record or with open orders can have lost a stop. After a restore any can.
    let with_history = desk.trading.incidents.keys().chain(desk.trading.protection.watches.keys());
    let mut keys: BTreeSet<_> = with_history.chain(desk.exposures.positions()).collect();
    keys.extend(desk.trading.switches.lifted_stops.values().map(|lifted| &lifted.position));
    if desk.trading.switches.is_recovering {
        keys.extend(desk.trading.position_keys());
    }
    keys.into_iter().filter_map(move |key| Some((key, lost_stop(desk, key)?)))
}

/// Returns the first cause for which a position lacks its stop. `None` if it is covered, or nothing shows
/// that it should have one.
pub(crate) fn lost_stop(desk: DeskView<'_>, key: &PositionKey) -> Option<LostStop> {
    let stops = PositionStops::of(desk, key);
    if stops.is_covered_by(Counted::Confirmed) {
        return None;
    }

    let incidents = desk.trading.incidents.get(key).copied().unwrap_or_default();
    if let Some(failed) = incidents.failed_stop.filter(|failed| failed.is_protective) {
        return Some(LostStop::Failed(failed.order));
    }
    if let Some(order) = incidents.canceled_stop.filter(|_| !desk.has_bot(key)) {
        return Some(LostStop::Abandoned(order));
    }
    if !desk.is_under_protection(&key.account) || key.holder == Holder::ByHand {
        return None;
    }

    // Bots cancel their stop before they place the next one, so that alone is no loss. The last clause is
    // a planted bug, and always holds in the product.
    let watch = desk.trading.protection.watches.get(key);
    if let Some(EndedStop { order, end, .. }) = watch.and_then(|watch| watch.ended_stop)
        && end != StopEnd::Moved
        && end != StopEnd::ByBot
        && !(end == StopEnd::AtExchange && awaits_closing_fill(desk, order))
        && !(end == StopEnd::AtExchange && planted::is_active(planted::Bug::ExpiredStopUnreported))
    {
        return Some(LostStop::Ended(order, end));
    }

    if let Some(ended) = watch.and_then(|watch| watch.ended_stop)
        && ended.end == StopEnd::ByBot
        && has_overdue_successor(desk, key, ended.order)
    {
        return Some(LostStop::Ended(ended.order, StopEnd::NotReplaced));
    }

    if let Some(stop) = stops.of_kind(StopKind::StopLoss).find(|stop| is_lost_to_market(desk, key, stop)) {
        return Some(LostStop::Passed(stop.id));
    }

    let owed = watch.and_then(|watch| watch.owed_stop.as_ref());
    if owed.is_some_and(|owed| owed.since.plus_ms(OWED_MS_MAX) <= desk.clock.now) {
        return Some(LostStop::Owed);
    }

    // These causes last, so an acknowledgement must hide them.
    let acknowledged = watch.and_then(|watch| watch.acknowledged);
    if let Some(stop) = overdue_lifted_stop(desk, key).filter(|_| acknowledged.is_none()) {
        return Some(LostStop::Ended(stop, StopEnd::ByCluster));
    }
    if acknowledged.is_none() && is_bare_after_recovery(desk, key, &stops) {
        return Some(LostStop::Unknown);
    }

    let is_overdue = watch?.uncovered_since?.plus_ms(UNCOVERED_MS_MAX) <= desk.clock.now;
    (is_overdue && acknowledged.is_none()).then_some(LostStop::Missing)
}

/// Returns whether a stop is gone, and the venue has not shown its bot's next stop or exit in time. If the
/// leader has failed between the two, the proof that the second was never placed comes far too late.
fn has_overdue_successor(desk: DeskView<'_>, key: &PositionKey, stop: OrderId) -> bool {
    let is_gone = desk.orders.get(stop).is_none_or(|stop| stop.end_at_venue().is_some());
    if desk.clock.level < level::STOPS_OUTLAST_REPLACEMENTS || !is_gone {
        return false;
    }

    let side = desk.risk().closing_side(key);
    desk.orders.open_in(&key.account, &key.symbol).into_iter().any(|order| {
        let is_successor = order.id > stop && order.position_key() == *key && order.side() == Some(side);
        let is_overdue =
            order.authorization.is_some_and(|it| it.at.plus_ms(SUCCESSOR_MS_MAX) <= desk.clock.now);
        is_successor && is_overdue && !order.venue.is_alive()
    })
}

/// Returns a stop that the cluster has lifted for a sale, if the position has outlasted it for too long.
fn overdue_lifted_stop(desk: DeskView<'_>, key: &PositionKey) -> Option<OrderId> {
    if desk.clock.level < level::LIFTED_STOPS_GET_LOST {
        return None;
    }

    let lifted = desk.trading.switches.lifted_stops.iter().filter(|(_, lifted)| lifted.position == *key);
    let mut ended =
        lifted.filter_map(|(id, _)| desk.orders.get(*id)).filter(|stop| stop.end_at_venue().is_some());
    let is_overdue =
        |stop: &Order| stop.settled_at.unwrap_or(stop.updated_at).plus_ms(LIFTED_MS_MAX) <= desk.clock.now;
    ended.find(|stop| stop.may_be_stop_loss() && is_overdue(stop)).map(|stop| stop.id)
}

/// Returns whether a stop has just expired with its position, so that the fill which has closed that can
/// still arrive.
fn awaits_closing_fill(desk: DeskView<'_>, stop: OrderId) -> bool {
    desk.orders.get(stop).is_some_and(|stop| {
        let expired_at = stop.settled_at.unwrap_or(stop.updated_at);
        stop.has_expired_with_position() && desk.clock.now < expired_at.plus_ms(CLOSING_FILL_DELAY_MS_MAX)
    })
}

/// Returns whether the market has passed the limit of a confirmed stop. An acknowledgement hides that
/// only for the stops that were passed by then.
pub(super) fn is_lost_to_market(desk: DeskView<'_>, key: &PositionKey, stop: &Order) -> bool {
    // The id of an order is a serial, like the acknowledgement. Any `Some` is greater than `None`.
    let is_acknowledged = desk.trading.protection.watches.get(key).is_some_and(|watch| {
        Some(stop.id.0) <= watch.acknowledged && !watch.unacknowledged_stops.contains(&stop.id)
    });
    stop.venue.is_alive() && position_stops::is_passed(desk, stop) && !is_acknowledged
}

/// Returns whether a position that is not fully covered lacks a stop while the kill switch of a restore is
/// engaged, for no known cause. If its bot uses no stops, that holds only without any cover.
fn is_bare_after_recovery(desk: DeskView<'_>, key: &PositionKey, stops: &PositionStops<'_>) -> bool {
    // Until the leader has read the symbol again, the exchange can have a stop that the log lacks.
    if !desk.trading.switches.is_recovering
        || desk.trading.is_unread_since_recovery(&key.account, &key.symbol)
    {
        return false;
    }

    // The end of a restored stop is a problem of the whole account already.
    let of_account = desk.trading.protection.watches.get(&key.held_by(Holder::Restored));
    let is_explained = of_account.is_some_and(|watch| watch.ended_stop.is_some());
    let is_open = !desk.is_dust(key, desk.trading.held(key).absolute());

    // A trailing stop gives no cover, but the lost part of the log may have had its activation.
    let may_trail = stops.of_kind(StopKind::Unactivated).any(|stop| stop.venue.is_alive());

    // A position can have grown beyond its stop while the cluster was down.
    let uses_stops =
        desk.trading.protection.stop_habits.contains_key(key) && stop_habits::requires_stop(desk, key);
    let lacks_stop = uses_stops || stops.cover().quantity.is_zero();
    is_open && !is_explained && !may_trail && desk.protects(key) && lacks_stop
}
