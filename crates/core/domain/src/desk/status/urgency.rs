//! Finds the commands that a bot needs to protect or close its position. A node that lacks memory or disk
//! space lets them use its reserve.

use crate::desk::{DeskView, protection};
use crate::orders::Intent;
use crate::orders::command::{Authority, Cancel, OrderAction, Submit};
use crate::trading::PositionKey;
use crate::{Action, LeaseName};

/// Returns whether a command places or amends an order against a position.
pub(crate) fn trades_against_position(desk: DeskView<'_>, action: &Action) -> bool {
    let Action::Order(action) = action else { return false };
    let intent = match &**action {
        OrderAction::Amend(amend) => desk.orders.get(amend.order).and_then(|order| order.intent()),
        _ => action.submit().map(|submit| &submit.intent),
    };
    intent.is_some_and(|intent| is_against_position(desk, intent))
}

/// Returns whether an order makes a position smaller at first. It can be too large for an exit, because a bot
/// that has canceled its stop may err about its quantity. The pre-trade check must then see the order, or
/// nothing replaces that stop.
pub fn is_against_position(desk: DeskView<'_>, intent: &Intent) -> bool {
    desk.is_closed_by(&PositionKey::of(intent), intent.side)
        || desk.risk().classify(intent, intent.quantity.into()).is_exit()
}

/// Returns whether a command is a stop-loss against an open position. Its quantity can exceed the
/// position, which makes it no exit.
pub(crate) fn submits_stop(desk: DeskView<'_>, action: &Action) -> bool {
    let Action::Order(action) = action else { return false };
    action.submit().is_some_and(|Submit { intent, .. }| {
        intent.order_type.is_stop_loss() && desk.is_closed_by(&PositionKey::of(intent), intent.side)
    })
}

/// Returns whether a command writes the state of a lease that the desk names.
pub(crate) fn saves_bot_state(desk: DeskView<'_>, action: &Action) -> bool {
    action.state_write().is_some_and(|write| desk.is_desk_lease(&write.lease))
}

/// Returns the lease of the bot that submits, amends or cancels an order, or saves its state.
pub(crate) fn desk_lease_behind<'a>(desk: DeskView<'a>, action: &'a Action) -> Option<&'a LeaseName> {
    let Action::Order(action) = action else {
        return action.state_write().filter(|_| saves_bot_state(desk, action)).map(|write| &write.lease);
    };

    let strategy = match &**action {
        OrderAction::Cancel(cancel) => desk.orders.get(cancel.order)?.strategy()?,
        OrderAction::Amend(amend) => desk.orders.get(amend.order)?.strategy()?,
        _ => &action.submit()?.intent.strategy,
    };
    Some(&desk.trading.configuration.strategy(strategy)?.lease)
}

/// Returns whether a command is a bot's cancel of a stop that its position needs.
pub(crate) fn uncovers_position(desk: DeskView<'_>, action: &Action) -> bool {
    let Action::Order(action) = action else { return false };
    let OrderAction::Cancel(Cancel { order, by: Authority::Lease { .. }, .. }) = &**action else {
        return false;
    };
    desk.orders.get(*order).is_some_and(|order| protection::gives_needed_cover(desk, order))
}
