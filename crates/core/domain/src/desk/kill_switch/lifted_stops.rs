//! Keeps the record of each [`LiftedStop`] for as long as the cluster is responsible for that stop.
//!
//! `is_closing` marks the orders that the cluster has made itself, so a stop with it is a reinstated one, or
//! a stand-in. After a restore the log cannot tell such a stop from one of the bot, so an adopted stop from
//! the lost part of the log has a record too.

use super::flatten;
use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, DeskView, bots};
use crate::limits::REINSTATEMENTS_MAX;
use crate::orders::table::Row;
use crate::orders::{Order, OrderId, OrderType, Reason, Side, Status, TermAndTime};
use crate::trading::flatten::LiftedStop;
use crate::trading::protection::StopEnd;
use crate::trading::{Market, PositionKey, Total};
use crate::{Serial, level};

/// Returns the lifted and the reinstated stops of a position.
pub fn lifted_stops_of<'a>(desk: DeskView<'a>, key: &PositionKey) -> Vec<(&'a Row, &'a LiftedStop)> {
    let of_position = desk.trading.switches.lifted_stops.iter().filter(|(_, lifted)| lifted.position == *key);
    of_position.filter_map(|(id, lifted)| Some((desk.orders.get(*id)?, lifted))).collect()
}

/// Returns the stops that must be canceled before a strategy's order is sent, each with the serial of its
/// cancel.
pub fn stops_giving_way(desk: DeskView<'_>, order: &Order) -> Vec<(OrderId, Serial)> {
    if desk.trading.switches.lifted_stops.is_empty() || order.is_closing || order.side() != Some(Side::Sell) {
        return Vec::new();
    }

    let Some(authorized) = order.authorization.map(|authorization| authorization.serial) else {
        return Vec::new();
    };

    let lifted = lifted_stops_of(desk, &order.position_key()).into_iter();
    let open = lifted.filter(|(stop, _)| stop.end_at_venue().is_none());
    let cancels = open.filter_map(|(stop, lifted)| Some((stop, lifted.cancel?)));
    cancels
        .filter(|(stop, cancel)| gives_way(desk, stop, *cancel, authorized))
        .map(|(stop, cancel)| (stop.id, cancel))
        .collect()
}

/// Returns a stop that was to give way to a sale, but has sold coins that this sale counts on. It can have
/// been filled before its cancel was even sent, and then has no record any more. `replaced` is the order that
/// the sale replaces, whose cancel is still to come.
pub fn stop_that_sold_first(desk: DeskView<'_>, sale: &Order, replaced: Option<OrderId>) -> Option<OrderId> {
    let authorization = sale.authorization.filter(|_| sale.market == Market::Spot && !sale.is_closing)?;
    if sale.side() != Some(Side::Sell) || desk.risk().certainly_held(&sale.position_key()) >= Total::ZERO {
        return None;
    }

    let has_sold = |stop: &&Row| {
        stop.cancels.last().is_some_and(|cancel| gives_way(desk, stop, *cancel, authorization.serial))
            && (stop.account(), stop.symbol(), stop.side()) == (sale.account(), sale.symbol(), sale.side())
            && replaced.is_none_or(|id| id != stop.id && Some(id) != stop.other_leg())
            && stop.filled_quantity().is_positive()
    };
    desk.orders.changed_since(authorization.at).find(has_sold).map(|stop| stop.id)
}

/// Returns whether the cancel of a stop makes way for the sale that was `authorized` under a serial.
fn gives_way(desk: DeskView<'_>, stop: &Order, cancel: Serial, authorized: Serial) -> bool {
    // An unclaimed stop can have been claimed since the sale has lifted it. So a cancel under the sale's own
    // serial always counts, and a later one only while the bot does not know the stop.
    cancel == authorized || (cancel > authorized && is_unknown_to_bot(desk, stop))
}

/// Returns the reasons why a position cannot get its stop back now.
pub fn reasons_against_reinstating(
    desk: DeskView<'_>,
    key: &PositionKey,
    present: TermAndTime,
) -> Vec<Reason> {
    // Until a Spot sale has its outcome, it is unknown what the stop must cover.
    let is_undecided = |order: &&Row| {
        let is_market = order.intent().is_some_and(|intent| intent.order_type == OrderType::Market);
        order.position_key() == *key
            && order.market == Market::Spot
            && order.side() == Some(Side::Sell)
            && order.authorization.is_some()
            && !order.flags().forgotten
            && (is_market || !desk.orders.is_resting(order))
    };

    let mut reasons = flatten::obstacles_to_closing(desk, key, OrderType::StopLoss, present);
    let is_selling = desk.orders.open_in(&key.account, &key.symbol).iter().any(is_undecided);
    reasons.extend(is_selling.then_some(Reason::NotInState));
    reasons
}

/// Records that the cancel under the present serial lifts a stop of this position.
pub(crate) fn note_lifted(desk: &mut DeskMut<'_>, stop: OrderId, position: PositionKey) {
    let lifted = LiftedStop { position, cancel: Some(desk.clock.serial), attempts: 0 };
    desk.trading.switches.lifted_stops.insert(stop, lifted);
}

/// Makes the cluster responsible for the adopted stops of a position that can be stand-ins. The strategy can
/// get the stop before the position, or after it.
pub(crate) fn note_adopted_stops(desk: &mut DeskMut<'_>, key: &PositionKey) {
    let view = desk.view();
    let resting = view.orders.resting(&key.account, &key.symbol);
    let adopted = resting.filter(|stop| is_adopted_from_lost_log(view, stop) && stop.list().is_none());

    let with_position = |stop: &Row| Some((stop.id, protection::position_behind(view, stop)?));
    let protected = adopted
        .filter_map(with_position)
        .filter(|(_, position)| view.protects(position) && view.acts_for(&position.account));

    for (id, position) in Vec::from_iter(protected) {
        let record = LiftedStop { position, cancel: None, attempts: 0 };
        desk.trading.switches.lifted_stops.entry(id).or_insert(record);
    }
}

/// Makes the cluster responsible again for a Spot stop of its own whose cancel was taken back. Its bot would
/// not cancel it for an exit.
pub(crate) fn note_kept_stop(desk: &mut DeskMut<'_>, id: OrderId) {
    let view = desk.view();
    let is_own = |stop: &&Row| stop.market == Market::Spot && may_be_of_cluster(view, stop);
    let stop = view.orders.get(id).filter(is_own).filter(|stop| stop.cancels.is_empty());

    if let Some(position) = stop.and_then(|stop| protection::position_behind(view, stop))
        && desk.clock.level >= level::SAFE_DEFAULTS
    {
        let record = LiftedStop { position, cancel: None, attempts: 0 };
        desk.trading.switches.lifted_stops.entry(id).or_insert(record);
    }
}

/// Returns whether the cluster has placed a stop by itself, or may have done so in a lost part of the log.
pub(crate) fn may_be_of_cluster(desk: DeskView<'_>, stop: &Order) -> bool {
    stop.is_closing || is_adopted_from_lost_log(desk, stop)
}

fn is_adopted_from_lost_log(desk: DeskView<'_>, stop: &Order) -> bool {
    desk.clock.level >= level::STAND_IN_STOPS && stop.is_adopted() && stop.restored_id().is_some()
}

pub(crate) fn forget_lifted_stop(desk: &mut DeskMut<'_>, stop: OrderId) {
    desk.trading.switches.lifted_stops.remove(&stop);
}

/// Drops the record of a stop that will not be placed again. If it has ended, its position has lost it. If it
/// is still open, the cancel that was to lift it becomes firm.
pub(super) fn abandon_lifted_stop(desk: &mut DeskMut<'_>, id: OrderId) {
    let Some(lifted) = desk.trading.switches.lifted_stops.remove(&id) else { return };
    let Some(stop) = desk.orders.get(id).cloned() else { return };

    if stop.end_at_venue().is_some() {
        if desk.clock.level >= level::LIFTED_STOPS_GET_LOST {
            protection::on(desk, Event::LiftAbandoned(&lifted.position));
        }
    } else if lifted.cancel.is_some() && desk.clock.level >= level::SAFE_DEFAULTS {
        protection::on(desk, Event::Canceling { order: &stop, end: StopEnd::ByCluster, is_first: true });
    }
}

/// Drops the records in a position's symbol for which the cluster is no longer responsible. Once the
/// venue shows a reinstated stop, the running flattens send no more orders for its position.
pub(crate) fn follow_lifted_stops(desk: &mut DeskMut<'_>, changed: &PositionKey) {
    let lifted_stops = desk.trading.switches.lifted_stops.iter();
    let in_symbol = lifted_stops.filter(|(_, lifted)| lifted.position.symbol == changed.symbol);
    let in_symbol: Vec<_> = in_symbol.map(|(id, lifted)| (*id, lifted.clone())).collect();

    for (id, lifted) in in_symbol {
        let Some(stop) = desk.orders.get(id).filter(|stop| is_still_lifted(desk.view(), stop, &lifted))
        else {
            match lifted.attempts {
                REINSTATEMENTS_MAX.. => abandon_lifted_stop(desk, id),
                _ => forget_lifted_stop(desk, id),
            }
            continue;
        };

        // Only a reinstated or resized stop has attempts. They are reset, so that this runs once.
        if lifted.attempts > 0 && stop.venue.is_alive() {
            // A resized one is a replacement, and no sign that a sale has failed.
            if stop.first_alternative().is_none() {
                flatten::use_up_rounds(desk, &lifted.position);
            }
            desk.trading.switches.lifted_stops.insert(id, LiftedStop { attempts: 0, ..lifted });
        }
    }
}

/// Returns whether the cluster is still responsible for a stop.
/// It is while the stop is open, or has ended and must be placed again.
fn is_still_lifted(desk: DeskView<'_>, stop: &Order, lifted: &LiftedStop) -> bool {
    // A later cancel is the decision of a bot or an operator.
    if stop.cancels.last() != lifted.cancel.as_ref() {
        return false;
    }
    let Some(end) = stop.end_at_venue() else { return true };

    // A lifted stop must come back unless it was filled. A reinstated one is tried again only if the
    // venue never showed it. A stand-in has no attempts, because its debt brings the next one.
    let is_missing = match lifted.cancel {
        Some(_) => end != Status::Filled,
        None => !stop.venue.is_alive() && (1..REINSTATEMENTS_MAX).contains(&lifted.attempts),
    };

    // The strategy's next stop replaces a reinstated one, whatever its size.
    let key = &lifted.position;
    let is_successor = |order: &Row| {
        order.id > stop.id
            && order.is_stop()
            && !order.is_closing
            && order.side() == stop.side()
            && order.position_key() == *key
    };
    let is_replaced =
        is_unknown_to_bot(desk, stop) && desk.orders.resting(&key.account, &key.symbol).any(is_successor);
    is_missing && !is_replaced && desk.is_closed_by(key, Side::Sell)
}

/// Returns whether a flatten has placed a stop, a restore has lost the id under which its bot knew it, that
/// bot has ended before it saved the stop, or it has another strategy's name by now.
fn is_unknown_to_bot(desk: DeskView<'_>, stop: &Order) -> bool {
    let key = stop.position_key();
    let is_inherited =
        || desk.risk().sells_only_own_coins(&key) && protection::current_holder(desk, key.clone()) != key;
    may_be_of_cluster(desk, stop) || stop.is_restored() || bots::is_unclaimed(desk, stop.id) || is_inherited()
}
