//! Stores the new version of an order, and keeps the books, protection and the kill switches in step with it.
//!
//! Every order changes in [`put_order_with`], so that every sum over orders matches them. The order of its
//! steps decides the replicated state, and must stay.

use super::room;
use crate::activity::Activity;
use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, bots, journal, kill_switch};
use crate::orders::table::Row;
use crate::orders::{Fill, FillKey, Order, OrderId, TermAndTime};
use crate::trading::execution::ExecutionChange;
use crate::trading::{PositionKey, Total};
use crate::{TermClock, level};

/// Inserts or changes an order whose fills stay as they are.
pub(crate) fn put_order(desk: &mut DeskMut<'_>, after: Order) {
    put_order_with(desk, after, &[]);
}

/// Inserts or changes an order, to which `trades` were added. Every change of an order goes through here.
pub(crate) fn put_order_with(desk: &mut DeskMut<'_>, mut after: Order, trades: &[(FillKey, Fill)]) {
    let before = desk.orders.get(after.id).cloned();
    let wall_ms = |clock: TermClock| clock.wall_zero.wall_ms(after.updated_at);
    after.updated_ms = after.updated_ms.or_else(|| desk.clock.term_clock.map(wall_ms));

    // The price that activates a trailing stop can be logged before the report that confirms the stop.
    after.is_activated |= protection::reaches_activation(desk.view(), &after);

    // Replace the order's part in the sums of the open orders.
    match &before {
        Some(before) => desk.exposures.replace_order(before, &after),
        None => {
            room::take_from_reserves(desk, &after);
            desk.exposures.add_order(&after);
        }
    }

    // Book the new fills. The mass cancels come before the table, because they compare the order with its
    // stored version.
    let position_before = desk.trail.is_observed().then(|| desk.trading.quantity(&after.position_key()));
    let changes = ExecutionChange::between(before.as_deref(), &after, trades, desk.clock.level);
    let receiver = journal::count_fills(desk, before.as_deref(), &after, changes);
    kill_switch::note_in_mass_cancels(desk, &after);

    let after = Row::new(after);
    // `None` unless the caller wants log lines about this command.
    if let Some(position_before) = position_before {
        note_order(desk, before.as_deref(), &after, position_before);
    }
    desk.orders.put(after.clone());

    // The remaining records are computed from the table, which has the new version now.
    protection::on(desk, Event::OrderChanged { before: before.as_deref(), order: &after });
    if desk.clock.level >= level::RISK_RULES {
        follow_order(desk, &after);
    }
    if let Some(position) = receiver {
        follow_position(desk, &position);
    }
}

/// Updates the records that depend on an order or on its position, after the order has changed.
fn follow_order(desk: &mut DeskMut<'_>, order: &Order) {
    let position = order.position_key();
    if order.settled_at.is_some() {
        desk.trading.reserves.release(&position.owner(), order.id);
    }

    let has_failed = order.end_at_venue().is_some() && !order.venue.is_alive();
    if has_failed {
        keep_replaced_order(desk, order);
        keep_replaced_stop(desk, order);
    }
    bots::follow_unsaved(desk, order);
    follow_position(desk, &position);
}

/// Updates the records that depend on a position, after it may have changed.
pub(crate) fn follow_position(desk: &mut DeskMut<'_>, position: &PositionKey) {
    protection::on(desk, Event::PositionChanged(position));
    kill_switch::follow_lifted_stops(desk, position);
    kill_switch::judge_kept_stops(desk, &position.account, &position.symbol);
}

/// Drops the cancels of an open order, so that they are not repeated. The venue reports one that it has
/// carried out. The cluster becomes responsible again for a stop of its own.
pub(crate) fn take_back_cancels(desk: &mut DeskMut<'_>, id: OrderId) {
    let Some(order) = desk.orders.get(id).filter(|order| order.end_at_venue().is_none()) else { return };
    if !order.cancels.is_empty() {
        let mut order = (**order).clone();
        order.cancels.clear();
        order.changed(desk.clock.serial, desk.clock.now);
        put_order(desk, order);
    }
    kill_switch::note_kept_stop(desk, id);
}

/// Takes back the cancel of an order whose conditional replacement was never placed. If the venue has
/// canceled the order all the same, its reports will say so.
fn keep_replaced_order(desk: &mut DeskMut<'_>, replacement: &Order) {
    let Some(old) = replacement.chain.as_ref().and_then(|chain| desk.orders.get(chain.replaces?)) else {
        return;
    };

    // The cancel of a leg is that of its list.
    for id in std::iter::once(old.id).chain(old.other_leg()) {
        // Its serial is the id of the replacement, because one command has authorised both.
        let is_canceling =
            |leg: &&Row| leg.end_at_venue().is_none() && leg.cancels.contains(&replacement.id.0);
        let Some(mut leg) = desk.orders.get(id).filter(is_canceling).map(|row| (**row).clone()) else {
            continue;
        };

        leg.cancels.retain(|cancel| *cancel != replacement.id.0);
        leg.changed(desk.clock.serial, desk.clock.now);
        put_order(desk, leg);
        kill_switch::note_kept_stop(desk, id);
    }
}

/// Takes back the cancel of a stop whose replacement was never placed, if its position depends on it. Its bot
/// has asked to move the stop, so a cancel that succeeded later would leave the position bare.
fn keep_replaced_stop(desk: &mut DeskMut<'_>, replacement: &Order) {
    if desk.clock.level < level::STOPS_OUTLAST_REPLACEMENTS {
        return;
    }

    let mut replaced = desk.orders.open_in(replacement.account(), replacement.symbol());
    replaced.retain(|order| {
        order.cancels.contains(&replacement.id.0) && protection::awaits_successor(desk.view(), order)
    });
    for id in Vec::from_iter(replaced.iter().map(|order| order.id)) {
        take_back_cancels(desk, id);
    }
}

/// Records an activity if an order is new or has another status than `before`, and one if its position is
/// no longer `position_before`.
fn note_order(desk: &mut DeskMut<'_>, before: Option<&Order>, order: &Row, position_before: Total) {
    // In the term of its authorisation: only a report, not an election, changes an order here.
    let term = order.authorization.map_or(0, |authorization| authorization.term);
    let present = TermAndTime { term, now: desk.clock.now };
    let status = order.status(present);
    if before.is_none_or(|before| before.status(present) != status) {
        let client_order_id = desk.view().client_order_id(order);
        let is_new = before.is_none();
        desk.trail.note(Activity::Order { order: order.clone(), client_order_id, status, is_new });
    }

    let key = order.position_key();
    let quantity = desk.trading.quantity(&key);
    if quantity != position_before {
        let change = quantity.minus(position_before);
        desk.trail.note(Activity::Position { key, order: order.id, change, quantity });
    }
}
