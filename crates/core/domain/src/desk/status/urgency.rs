//! Finds the commands that a bot needs to protect or close its position. A node that lacks memory or disk
//! space lets them use its reserve.

use crate::desk::{DeskView, protection};
use crate::orders::command::{Authority, Cancel, OrderAction, Submit};
use crate::trading::{Overlap, PositionKey};
use crate::{Action, LeaseName};

/// Returns whether a command is an order that the pre-trade check would take for an exit.
pub fn submits_exit(desk: DeskView<'_>, action: &Action) -> bool {
    let Action::Order(action) = action else { return false };
    let Some(intent) = action.submit().map(|submit| &submit.intent) else { return false };

    let replaced = match &**action {
        OrderAction::Replace(replace) => desk.orders.get(replace.cancel),
        _ => None,
    };
    let overlap = replaced.and_then(|old| desk.conditional_overlap(old, intent)).unwrap_or(Overlap::None);
    let class = desk.risk().classify(intent, overlap.added_quantity(intent.quantity.into()));
    class.is_exit() || protection::can_be_made_reducing(desk, intent)
}

/// Returns whether a command is a stop-loss against an open position. Its quantity can exceed the
/// position, which makes it no exit.
pub fn submits_stop(desk: DeskView<'_>, action: &Action) -> bool {
    let Action::Order(action) = action else { return false };
    action.submit().is_some_and(|Submit { intent, .. }| {
        intent.order_type.is_stop_loss() && desk.is_closed_by(&PositionKey::of(intent), intent.side)
    })
}

/// Returns whether a command acquires the lease of a strategy, without which nobody can place its orders.
pub fn starts_bot(desk: DeskView<'_>, action: &Action) -> bool {
    let Action::Acquire { key, .. } = action else { return false };
    desk.trading.configuration.strategies().any(|strategy| strategy.lease.key() == *key)
}

/// Returns whether a command writes the state of a lease that the desk names.
pub fn saves_bot_state(desk: DeskView<'_>, action: &Action) -> bool {
    action.state_write().is_some_and(|write| desk.is_desk_lease(&write.lease))
}

/// Returns the lease of the bot that submits or cancels an order, or saves its state.
pub fn desk_lease_behind<'a>(desk: DeskView<'a>, action: &'a Action) -> Option<&'a LeaseName> {
    let Action::Order(action) = action else {
        return action.state_write().filter(|_| saves_bot_state(desk, action)).map(|write| &write.lease);
    };

    let strategy = match &**action {
        OrderAction::Cancel(cancel) => desk.orders.get(cancel.order)?.strategy()?,
        _ => &action.submit()?.intent.strategy,
    };
    Some(&desk.trading.configuration.strategy(strategy)?.lease)
}

/// Returns whether a command is a bot's cancel of a stop that its position needs.
pub fn uncovers_position(desk: DeskView<'_>, action: &Action) -> bool {
    let Action::Order(action) = action else { return false };
    let OrderAction::Cancel(Cancel { order, by: Authority::Lease { .. }, .. }) = &**action else {
        return false;
    };
    desk.orders.get(*order).is_some_and(|order| protection::gives_needed_cover(desk, order))
}
