//! Learns from a bot's own orders whether its positions must have a stop.
//!
//! A bot that protected its last trade and not the present one has probably failed. A bot that has gone
//! through a whole trade without a stop does not want one.

use super::{Counted, PositionStops, is_safety_stop};
use crate::desk::{DeskMut, DeskView};
use crate::level;
use crate::orders::Order;
use crate::trading::PositionKey;
use crate::trading::protection::StopHabit;

/// Returns whether a position is watched for a missing stop.
pub(super) fn requires_stop(desk: DeskView<'_>, key: &PositionKey) -> bool {
    let has_habit = || desk.trading.protection.stop_habits.contains_key(key);
    desk.strategy_of(key).is_some_and(|strategy| strategy.stop_required.unwrap_or_else(has_habit))
}

/// Returns whether a position that is not fully covered lacks a stop that it must have. Unless the desk asks
/// for stops, any stop shows that its bot has done what it wanted. So does a resting exit, unless the bot is
/// still trying to place a stop.
pub(super) fn lacks_required_stop(desk: DeskView<'_>, key: &PositionKey, stops: &PositionStops<'_>) -> bool {
    if !requires_stop(desk, key) {
        return false;
    }
    if desk.strategy_of(key).is_some_and(|strategy| strategy.stop_required.is_some()) {
        return true;
    }

    let side = desk.risk().closing_side(key);
    let is_exit = |order: &Order| order.side() == Some(side) && order.position_key() == *key;
    let has_exit = || desk.orders.resting(&key.account, &key.symbol).any(|order| is_exit(order));
    let tries_stop = || {
        let has_failed = desk.trading.protection.watches.get(key).is_some_and(|it| it.failed_stop.is_some());
        has_failed || !stops.cover_by(Counted::All).quantity.is_zero()
    };
    is_open(desk, key) && stops.cover().quantity.is_zero() && (!has_exit() || tries_stop())
}

/// Follows an order that has changed. A stop against its position shows the habit.
pub(super) fn note_stop(desk: &mut DeskMut<'_>, order: &Order) {
    if desk.clock.level < level::SAFE_DEFAULTS || !order.may_be_stop_loss() || order.end_at_venue().is_some()
    {
        return;
    }

    if let Some(key) =
        super::position_behind(desk.view(), order).filter(|key| key.holder.strategy().is_some())
        && !is_safety_stop(order)
    {
        let habit = StopHabit { side: Some(desk.risk().closing_side(&key)), has_had_stop: true };
        desk.trading.protection.stop_habits.insert(key, habit);
    }
}

/// Learns the habits from the stops that rest when the cluster reaches [`level::SAFE_DEFAULTS`].
pub(super) fn note_resting_stops(desk: &mut DeskMut<'_>) {
    for stop in Vec::from_iter(desk.orders.iter().filter(|order| order.may_be_stop_loss()).cloned()) {
        note_stop(desk, &stop);
    }
}

/// Follows a position that may have opened, closed or changed its side.
pub(super) fn follow_position(desk: &mut DeskMut<'_>, key: &PositionKey) {
    let Some(&habit) = desk.trading.protection.stop_habits.get(key) else { return };
    let side = is_open(desk.view(), key).then(|| desk.risk().closing_side(key));
    if side == habit.side {
        return;
    }

    let habits = &mut desk.trading.protection.stop_habits;
    if habit.side.is_some() && !habit.has_had_stop {
        habits.remove(key);
    } else {
        habits.insert(key.clone(), StopHabit { side, has_had_stop: false });
    }
}

/// Returns whether a position is open for its bot, which does not know the remainders of earlier trades.
fn is_open(desk: DeskView<'_>, key: &PositionKey) -> bool {
    !desk.is_dust(key, desk.trading.open_trade(key).absolute())
}
