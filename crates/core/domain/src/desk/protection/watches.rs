//! Keeps the [`Watch`] of each position up to date: which stop has ended, and how.
//!
//! A watch must never outlive its position, or its problems would return with the next one. Only accounts
//! under protection have watches.

use std::collections::BTreeSet;

use super::stop_habits::{self, requires_stop};
use super::{Counted, Cover, PositionStops, incidents, lost_stops, position_stops, safety_stops};
use crate::desk::{DeskMut, DeskView};
use crate::limits::UNCOVERED_MS_MAX;
use crate::orders::{Intent, Order, OrderId, Status, StopKind};
use crate::trading::protection::{EndedStop, StopEnd, Watch};
use crate::trading::{Configuration, Holder, PositionKey, Total};
use crate::{Key, level};

// The end of a stop.

/// Records the end of an order that the venue has shown, and has just closed unfilled.
pub(super) fn note_closed_order(desk: &mut DeskMut<'_>, order: &Order) {
    let end = order.end_at_venue();
    let is_unfilled = end.is_some_and(|end| end != Status::Filled);
    if is_unfilled && order.venue.is_alive() {
        // A cancel by an operator or by the cluster was recorded when it was authorised. A stop can
        // expire while one is pending.
        let is_by_cancel = end == Some(Status::Canceled) && !order.cancels.is_empty();
        note_ended_order(desk, order, if is_by_cancel { StopEnd::ByBot } else { StopEnd::AtExchange });
    }
}

/// Records that an order has ended unfilled, or is being canceled. It can be a stop, or the exit for
/// which a bot gave one up.
pub(super) fn note_ended_order(desk: &mut DeskMut<'_>, order: &Order, end: StopEnd) {
    if order.may_be_stop_loss() {
        note_ended_stop(desk, order, end);
    } else if let Some(intent) = order.intent().filter(|_| end != StopEnd::ByBot)
        // A take-profit that goes with its position has not failed: the exit has succeeded.
        && !order.has_expired_with_position()
    {
        note_not_replaced(desk, intent);
    }
}

/// Records in the position's watch that a stop has ended, and the cover that must come back. A stop whose
/// loss uncovers only dust is ignored.
fn note_ended_stop(desk: &mut DeskMut<'_>, stop: &Order, end: StopEnd) {
    // A safety stop is meant to go for its bot's orders, and with the first fill of the exit beside it.
    let is_meant = end == StopEnd::ByBot || (end == StopEnd::AtExchange && stop.other_leg().is_some());
    if is_meant && safety_stops::is_safety_stop(stop) {
        return;
    }

    let Some(key) = position_stops::position_behind(desk.view(), stop) else { return };
    let stops = PositionStops::of(desk.view(), &key);
    let remaining = Counted::ConfirmedExcept(stop.id);

    // The part that the target of its list has sold needs no stop any more.
    let sold = desk.view().other_leg(stop).map_or(Total::ZERO, |target| target.filled_quantity().into());
    let unfilled =
        stop.quantity(&stop.venue).map(|quantity| Total::from(quantity).minus(stop.filled_quantity().into()));
    // A stop without a quantity of its own would have closed the whole position.
    let lost_from =
        |cover: Cover| unfilled.map_or(cover.uncovered, |unfilled| unfilled.minus(sold).min(cover.uncovered));

    // After a restore the log can learn of the next stop before it learns that this one has ended.
    let cover = stops.cover_by(remaining);
    let is_moved = desk.view().is_dust(&key, lost_from(cover));
    let cover = if is_moved { stops.cover_without_share(remaining) } else { cover };
    let lost = lost_from(cover);
    if desk.view().is_dust(&key, lost) {
        return;
    }

    // Only confirmed cover ends the problem of a passed stop, and not its bot's cancel.
    let end = match end {
        _ if is_moved => StopEnd::Moved,
        StopEnd::ByBot if lost_stops::is_lost_to_market(desk.view(), &key, stop) => StopEnd::Passed,
        _ => end,
    };

    // The two parts of the position as they were while the stop rested.
    let covered = cover.quantity.plus(lost);
    let uncovered = cover.uncovered.minus(lost);
    let ended = EndedStop { order: stop.id, end, covered, uncovered };
    let is_news = end == StopEnd::ByBot && has_outlasted_acknowledgement(desk.view(), &key, stop);
    let gives_way = end == StopEnd::ByBot && stop.is_closing && desk.clock.level >= level::STAND_IN_STOPS;
    change_watch(desk, &key, |watch| match watch.ended_stop.filter(|stop| stop.end != StopEnd::Moved) {
        // The first loss stays the cause, and the cover from before it the goal.
        Some(earlier) if earlier.end != StopEnd::ByBot => {}
        // A stand-in goes for the order that follows the bot's own cancel. If that order fails, the cover
        // of both stops is missing.
        Some(_) if gives_way => {}
        Some(earlier) if is_news => {
            watch.ended_stop = Some(EndedStop { end: StopEnd::NotReplaced, ..earlier })
        }
        // The same stop again: its cancel is recorded when it is authorised, and then when it is done.
        Some(earlier) if earlier.order == stop.id && end != StopEnd::AtExchange => {}
        _ => watch.ended_stop = Some(ended),
    });
}

/// Returns whether an operator has acknowledged the loss of a stop while its cancel was pending. The stop
/// still protected the position then, so its end is a new loss.
fn has_outlasted_acknowledgement(desk: DeskView<'_>, key: &PositionKey, stop: &Order) -> bool {
    let acknowledged = desk.trading.protection.watches.get(key).and_then(|watch| watch.acknowledged);
    desk.clock.level >= level::STOPS_OUTLAST_REPLACEMENTS
        && stop.cancels.first().is_some_and(|cancel| Some(*cancel) < acknowledged)
}

/// Returns whether an operator has acknowledged the loss of a stop that is still open, and its bot has not
/// asked for the cancel since. No stand-in would follow that stop.
pub(crate) fn is_acknowledged_since_cancel(desk: DeskView<'_>, stop: &Order) -> bool {
    let key = position_stops::position_awaiting_successor(desk, stop);
    let acknowledged = key.and_then(|key| desk.trading.protection.watches.get(&key)?.acknowledged);
    stop.cancels.last().is_some_and(|cancel| Some(*cancel) < acknowledged)
}

/// Follows a position that an operator has lowered. The coins that have left may be those that never had a
/// stop, so their loss does not make up for that of a stop.
pub(super) fn note_lowered(desk: &mut DeskMut<'_>, key: &PositionKey) {
    let watch = desk.trading.protection.watches.get_mut(key);
    if let Some(stop) = watch.and_then(|watch| watch.ended_stop.as_mut()) {
        stop.uncovered = Total::ZERO;
    }
}

/// Records that an order has not taken the place of the stop that its bot has canceled.
pub(super) fn note_not_replaced(desk: &mut DeskMut<'_>, intent: &Intent) {
    // After a restore the bot may have canceled a restored stop, whose position is not its own yet.
    let key = PositionKey::of(intent);
    for key in [key.held_by(Holder::Restored), position_stops::current_holder(desk.view(), key)] {
        let watch = desk.trading.protection.watches.get_mut(&key).filter(|watch| watch.side == intent.side);
        if let Some(stop) = watch.and_then(|watch| watch.ended_stop.as_mut())
            && stop.end == StopEnd::ByBot
        {
            stop.end = StopEnd::NotReplaced;
        }
    }
}

/// Records that the bots under these leases have ended. One that had canceled its stop will not place the
/// next, and its successor may not know that it must.
pub(super) fn note_ended_bots(desk: &mut DeskMut<'_>, leases: &BTreeSet<Key>) {
    let is_affected = |key: &&PositionKey| {
        desk.view().strategy_of(key).is_some_and(|strategy| leases.contains(&strategy.lease.key()))
    };
    let affected = Vec::from_iter(desk.trading.protection.watches.keys().filter(is_affected).cloned());

    for key in &affected {
        change_watch(desk, key, |watch| {
            if let Some(stop) = &mut watch.ended_stop
                && stop.end == StopEnd::ByBot
                && watch.acknowledged.is_none()
            {
                stop.end = StopEnd::NotReplaced;
            }
        });
    }
}

/// Records that an operator has canceled an order, so that the cancel is not deferred like one of the
/// bot.
pub(super) fn note_forced_cancel(desk: &mut DeskMut<'_>, order: OrderId) {
    let Some(key) = desk
        .orders
        .get(order)
        .and_then(|order| position_stops::position_awaiting_successor(desk.view(), order))
    else {
        return;
    };
    change_watch(desk, &key, |watch| {
        if let Some(stop) = &mut watch.ended_stop {
            (stop.order, stop.end) = (order, StopEnd::ByOperator);
        }
    });
}

/// Records that a lifted stop does not come back. Until now its cancel has counted like one of the bot, which
/// is no loss.
pub(super) fn note_abandoned_lift(desk: &mut DeskMut<'_>, key: &PositionKey) {
    change_watch(desk, key, |watch| {
        if let Some(stop) = &mut watch.ended_stop
            && stop.end == StopEnd::ByBot
        {
            stop.end = StopEnd::ByCluster;
        }
    });
}

/// Records that an operator accepts the loss of a stop.
pub(super) fn note_acknowledgement(desk: &mut DeskMut<'_>, key: &PositionKey) {
    // A stop whose cancel is deferred can still be there. The operator accepts its loss, but does not ask
    // for it.
    let open = desk.orders.open_in(&key.account, &key.symbol);
    let is_deferred = open
        .iter()
        .any(|stop| position_stops::position_awaiting_successor(desk.view(), stop).as_ref() == Some(key));

    // As `ByBot` the cancel stays deferred, and as `Moved` the position keeps its share of the restored
    // stops. Neither is a problem.
    let stops = PositionStops::of(desk.view(), key);
    let has_share = stops.cover_without_share(Counted::Confirmed).quantity < stops.cover().quantity;
    let end = if is_deferred { Some(StopEnd::ByBot) } else { has_share.then_some(StopEnd::Moved) };

    // A stop that still protects its part of the position can be lost later, and that is news.
    let keeps_watching = desk.clock.level >= level::ACKNOWLEDGEMENTS_SPARE_STOPS;
    let is_sound = |stop: &&Order| keeps_watching && !position_stops::is_passed(desk.view(), stop);
    let sound_stops =
        stops.of_kind(StopKind::StopLoss).map(|stop| &**stop).filter(is_sound).map(|stop| stop.id).collect();

    let serial = desk.clock.serial;
    incidents::drop_stop_incidents(desk, key);
    change_watch(desk, key, |watch| {
        watch.ended_stop = watch.ended_stop.zip(end).map(|(stop, end)| EndedStop { end, ..stop });
        watch.acknowledged = Some(serial);
        watch.unacknowledged_stops = sound_stops;
    });
}

/// Returns the cover of each position whose stop has ended, and was probably moved to a restored one.
pub(crate) fn covers_of_moved_stops(desk: DeskView<'_>) -> Vec<(PositionKey, Total)> {
    let watches = desk.trading.protection.watches.iter();
    let moved = watches.filter(|(_, watch)| watch.ended_stop.is_some_and(|stop| stop.end == StopEnd::Moved));
    moved.map(|(key, _)| (key.clone(), PositionStops::of(desk, key).cover().quantity)).collect()
}

/// Records that the ended stop of a position is lost after all: the restored one was another strategy's.
pub(super) fn note_stop_not_moved(desk: &mut DeskMut<'_>, key: &PositionKey) {
    change_watch(desk, key, |watch| {
        if let Some(stop) = &mut watch.ended_stop {
            stop.end = StopEnd::AtExchange;
        }
    });
    follow_watches(desk, key);
}

/// Follows the release of a restore's kill switch. A position that lacks its usual stop has been a problem
/// until now, and stays one: its bot gets no new time to place that stop.
pub(super) fn note_recovered(desk: &mut DeskMut<'_>) {
    let long_ago = desk.clock.now.minus_ms(UNCOVERED_MS_MAX);

    for key in Vec::from_iter(desk.trading.protection.stop_habits.keys().cloned()) {
        if !desk.trading.is_unread_since_recovery(&key.account, &key.symbol)
            && let Some(watch) = desk.trading.protection.watches.get_mut(&key)
        {
            watch.uncovered_since = watch.uncovered_since.map(|since| since.min(long_ago));
        }
    }
}

// The end of a strategy.

/// Keeps the positions of a strategy protected after it has left the desk, and its settings with it.
pub(super) fn note_departed_strategies(desk: &mut DeskMut<'_>, before: &Configuration) {
    if desk.clock.level < level::STAND_IN_STOPS {
        return;
    }

    for key in Vec::from_iter(desk.trading.position_keys().cloned()) {
        let former = key.holder.strategy().and_then(|id| before.strategy(id));
        if let Some(former) = former.filter(|_| desk.view().strategy_of(&key).is_none()) {
            change_watch(desk, &key, |watch| watch.was_protected = former.protect_positions);
        }
    }
}

// The return of cover.

/// Updates the watches after a position or one of its orders has changed.
pub(super) fn follow_watches(desk: &mut DeskMut<'_>, position: &PositionKey) {
    // A restored stop can cover any strategy in the symbol.
    let watched = PositionKey::rows_in(&desk.trading.protection.watches, &position.account, &position.symbol);
    let mut keys: Vec<_> = watched.map(|(key, _)| key.clone()).collect();

    // A position without a watch needs the update too, if it must have a stop or has an incident to end.
    let is_followed = requires_stop(desk.view(), position) || desk.trading.incidents.contains_key(position);
    if is_followed && !keys.contains(position) && desk.view().is_under_protection(&position.account) {
        keys.push(position.clone());
    }
    for key in &keys {
        update_watch(desk, key);
    }
}

/// Updates all watches, after a change of the desk.
pub(super) fn follow_all_watches(desk: &mut DeskMut<'_>) {
    // A lost stop must stay a problem when its position gets a new owner.
    for key in Vec::from_iter(desk.trading.protection.watches.keys().cloned()) {
        let holder = position_stops::current_holder(desk.view(), key.clone());
        let watches = &mut desk.trading.protection.watches;
        if let Some(watch) = watches.remove(&key) {
            watches.entry(holder).or_insert(watch);
        }
    }

    let required = desk.trading.counters.positions.keys().filter(|key| requires_stop(desk.view(), key));
    let keys: Vec<_> = required.chain(desk.trading.protection.watches.keys()).cloned().collect();
    for key in &keys {
        update_watch(desk, key);
    }
}

/// Drops from a position's watch what its present cover has settled, and times for how long a required
/// stop is missing.
fn update_watch(desk: &mut DeskMut<'_>, key: &PositionKey) {
    let stops = PositionStops::of(desk.view(), key);
    let is_covered = stops.is_covered_by(Counted::Confirmed);

    // A stop is replaced when the position has as much cover as before, or has shrunk by as much.
    let ended = desk.trading.protection.watches.get(key).and_then(|watch| watch.ended_stop);
    let is_replaced_by = |cover: Cover| {
        ended.is_some_and(|stop| {
            let missing = stop.covered.minus(cover.quantity).min(cover.uncovered.minus(stop.uncovered));
            desk.view().is_dust(key, missing)
        })
    };

    // A stand-in for another part of the position can be as large as a stop whose cancel is deferred.
    let is_beside_stand_in = |stop: OrderId| {
        let deferred = desk.orders.get(stop).filter(|it| position_stops::awaits_successor(desk.view(), it));
        deferred.is_some_and(|stop| {
            let mut others = stops.of_kind(StopKind::StopLoss);
            others.any(|other| position_stops::stands_in_beside(desk.view(), key, other, stop))
        })
    };
    let is_replaced = is_covered
        || ended.is_some_and(|stop| {
            is_replaced_by(stops.presumed_cover(stop.order)) && !is_beside_stand_in(stop.order)
        });

    // A strategy gets its share of the restored stops because of its ended stop. So the record must stay
    // until its own stops are enough.
    let kept = match ended {
        Some(stop) if is_replaced => {
            let own = stops.cover_without_share(Counted::Confirmed);
            let needs_share = !desk.view().is_dust(key, own.uncovered) && !is_replaced_by(own);
            needs_share.then_some(EndedStop { end: StopEnd::Moved, ..stop })
        }
        _ => ended,
    };
    if is_replaced {
        incidents::drop_stop_incidents(desk, key);
    }

    let lacks_required_stop = !is_covered
        && stop_habits::lacks_required_stop(desk.view(), key, &PositionStops::of(desk.view(), key));
    let now = desk.clock.now;
    change_watch(desk, key, |watch| {
        watch.ended_stop = watch.ended_stop.and(kept);
        watch.uncovered_since = lacks_required_stop.then(|| watch.uncovered_since.unwrap_or(now));
        if is_covered {
            watch.acknowledged = None;
            watch.unacknowledged_stops.clear();
        }
    });
}

/// Changes the watch of a position. One that is empty afterwards is dropped, and so is that of a closed
/// position.
pub(super) fn change_watch(desk: &mut DeskMut<'_>, key: &PositionKey, change: impl FnOnce(&mut Watch)) {
    let side = desk.risk().closing_side(key);
    let is_open = desk.view().is_under_protection(&key.account) && desk.view().is_closed_by(key, side);

    // A position that has changed its side is a new one, and begins with an empty watch.
    let watches = &mut desk.trading.protection.watches;
    let mut watch = watches.remove(key).filter(|watch| watch.side == side).unwrap_or(Watch::empty(side));
    change(&mut watch);

    if is_open && watch != Watch::empty(side) {
        watches.insert(key.clone(), watch);
    }
}
