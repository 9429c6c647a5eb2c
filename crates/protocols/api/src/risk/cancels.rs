//! The advice that cancels orders. An operator who follows it must never take the only stop from anything
//! that the account holds.
//!
//! That is more than the positions of strategies. A bot that has left the cluster still relies on its last
//! stop, and the log cannot tell its coins from the other holdings. So every `next` that names a cancel or a
//! flatten of a strategy asks here first.

use domain::State;
use domain::desk::{bots, protection};
use domain::orders::order::Order;
use domain::orders::{OrderId, Side};
use domain::trading::{Market, PositionKey, Total};

use super::named;

/// Returns the stop that the cancel of an order would end, if no advice may name that cancel. For a list,
/// either leg stands for the stop.
pub(crate) fn needed_stop<'a>(state: &'a State, order: &Order) -> Option<&'a Order> {
    let stop: &Order = state.orders().get(state.orders().stop_leg_of(order))?;
    let is_needed = match protection::position_behind(state.desk(), stop) {
        Some(_) => protection::gives_needed_cover(state.desk(), stop),
        None => protects_account(state, stop),
    };
    is_needed.then_some(stop)
}

/// Returns the order whose cancel advice may name, given one that is no needed stop.
///
/// Each of two stops can be spare only because of the other. So all problems about the spare stops of one
/// position name the oldest, and the next is judged anew once that is gone.
pub(crate) fn first_spare(state: &State, order: &Order) -> OrderId {
    let Some(position) = position_behind(state, order) else { return order.id };

    // The bot of the position knows its other stops, and no problem names those.
    let is_unwanted = |other: &Order| {
        let holder = other.position_key().holder;
        let is_inherited = holder.strategy().is_some() && holder != position.holder;
        other.id == order.id
            || is_inherited
            || bots::unclaimed_orders(state.desk()).any(|(id, _)| id == other.id)
    };

    for other in state.orders().open_in(order.account(), order.symbol()) {
        let is_of_position = position_behind(state, other).as_ref() == Some(&position);
        if is_of_position && is_unwanted(other) && needed_stop(state, other).is_none() {
            return other.id;
        }
    }
    order.id
}

/// Returns the position that a stop protects. For a list, either leg stands for the stop.
fn position_behind(state: &State, order: &Order) -> Option<PositionKey> {
    protection::position_behind(state.desk(), state.orders().get(state.orders().stop_leg_of(order))?)
}

/// Returns whether a stop limits the loss of something that the account holds, whichever holder has it.
fn protects_account(state: &State, stop: &Order) -> bool {
    if !stop.may_be_stop_loss() {
        return false;
    }

    // A sale on Spot locks its coins. So the account has them, and no other stop can sell them.
    if stop.market == Market::Spot {
        return stop.side() != Some(Side::Buy);
    }

    let trading = state.trading();
    let rows = PositionKey::rows_in(trading.figures().positions(), stop.account(), stop.symbol());
    let holders = rows.map(|(key, _)| key).filter(|key| key.position_side == stop.position_side());
    let position: Total = holders.map(|key| trading.quantity(key)).sum();

    let opening_side = if position < Total::ZERO { Side::Sell } else { Side::Buy };
    !position.is_zero() && stop.side() != Some(opening_side)
}

/// Returns the advice for a needed stop of a name that the desk no longer has.
pub(super) fn leave(state: &State, stop: &Order) -> String {
    let id = stop.id;
    match protection::position_behind(state.desk(), stop) {
        Some(position) => format!(
            "leave stop {id}: it protects {}; to replace it, see docs/protection.md#a-renamed-strategy",
            named(&position)
        ),
        None => format!(
            "leave stop {id}: it protects what the account holds in {}, and this problem ends with it",
            stop.symbol()
        ),
    }
}

/// Returns the command that cancels one order without a lease.
pub(crate) fn forced(order: OrderId) -> String {
    format!("tenure order cancel {order} --force --reason WHY")
}

/// Returns the command that closes the positions of a strategy, unless that would cancel a stop and leave its
/// coins.
pub(super) fn flatten(state: &State, strategy: &str) -> String {
    let configuration = &state.trading().configuration;
    let settings = configuration.strategies().find(|it| it.id.as_str() == strategy);
    if settings.is_some_and(|it| it.accounts.iter().all(|account| configuration.is_direct(account))) {
        return "trade at the exchange, because the cluster sends no orders for a direct account".into();
    }

    let is_flat = |key: &&PositionKey| state.desk().is_dust(key, state.trading().held(key).absolute());
    let mut orders =
        with_open_orders(state, strategy).filter(is_flat).flat_map(|key| open_orders(state, key));

    match orders.find_map(|order| needed_stop(state, order)) {
        Some(stop) => {
            format!("trade by hand, because a flatten would cancel stop {} and not sell its coins", stop.id)
        }
        None => format!("tenure kill-switch engage --scope strategy:{strategy} --flatten"),
    }
}

/// Returns whether a strategy has an open stop in any symbol, on any account.
pub(super) fn has_stop(state: &State, strategy: &str) -> bool {
    with_open_orders(state, strategy).any(|key| open_orders(state, key).into_iter().any(Order::is_stop))
}

/// Returns the open orders of a position, the oldest first.
pub(super) fn open_orders<'a>(state: &'a State, position: &PositionKey) -> Vec<&'a Order> {
    let in_symbol = state.orders().open_in(&position.account, &position.symbol);
    in_symbol.into_iter().map(|row| &**row).filter(|order| order.position_key() == *position).collect()
}

/// Returns the positions of a strategy that have open orders.
fn with_open_orders<'a>(state: &'a State, strategy: &'a str) -> impl Iterator<Item = &'a PositionKey> {
    let is_own = move |key: &&PositionKey| key.holder.strategy().is_some_and(|id| id.as_str() == strategy);
    state.desk().exposures.positions().filter(is_own)
}
