//! The advice that sells, closes, or starts a bot. An operator who follows it must never close a position
//! twice, or act against a program that manages it outside the cluster.
//!
//! The cluster keeps its own exits within a position, but not beside a *foreign* order: one that was placed
//! by hand, or that a renamed strategy has left on Spot. So every `next` that closes a position asks here
//! first.

use domain::State;
use domain::desk::protection;
use domain::orders::OrderId;
use domain::orders::order::Order;
use domain::trading::{Market, PositionKey};

use super::{cancels, named};

/// Returns an action with the flatten of a strategy, or else the advice to check a foreign order first.
pub(crate) fn with_flatten(state: &State, strategy: &str, action: &str) -> String {
    let check = check_first(state, |key| is_of_strategy(key, strategy), action);
    check.unwrap_or_else(|| format!("{action}: {}", cancels::flatten(state, strategy)))
}

/// Returns the same, but the command without an action before it.
pub(crate) fn flatten(state: &State, strategy: &str) -> String {
    let check = check_first(state, |key| is_of_strategy(key, strategy), "close anything");
    check.unwrap_or_else(|| cancels::flatten(state, strategy))
}

/// Returns the advice to check a foreign order before an action, if an open position in the scope has one.
pub(super) fn check_first(
    state: &State,
    is_in_scope: impl Fn(&PositionKey) -> bool,
    action: &str,
) -> Option<String> {
    let trading = state.trading();
    for position in trading.position_keys() {
        if is_in_scope(position)
            && !state.desk().is_dust(position, trading.held(position).absolute())
            && let Some(order) = foreign_order(state, position)
        {
            return Some(format!(
                "check order {order} before you {action}: it is not from the bot of {}, so it may already close \
                 that position, or another program may manage it; see docs/going-live.md#leave-again",
                named(position)
            ));
        }
    }
    None
}

/// Returns advice for a strategy whose lease is free, behind the one condition that the log cannot check: a
/// bot that has left the cluster shows only with its first order.
pub(crate) fn unless_bot_has_left(advice: &str) -> String {
    format!("if its bot has left the cluster, remove standbys_min from the desk file; otherwise {advice}")
}

fn is_of_strategy(position: &PositionKey, strategy: &str) -> bool {
    position.holder.strategy().is_some_and(|id| id.as_str() == strategy)
}

/// Returns the oldest open foreign order of a position.
fn foreign_order(state: &State, position: &PositionKey) -> Option<OrderId> {
    let is_foreign = |order: &Order| match order.market {
        // A purchase by hand says nothing about the strategy's coins.
        Market::Spot if order.is_by_hand() => {
            order.side() == Some(state.desk().risk().closing_side(position))
        }
        Market::Spot => {
            order.position_key() != *position
                && protection::position_behind(state.desk(), order).as_ref() == Some(position)
        }
        // The account has one position, which every order moves. A liquidation is the exchange's own order.
        Market::Linear => {
            order.is_by_hand() && order.forced().is_none() && order.position_side() == position.position_side
        }
    };

    let open = state.orders().open_in(&position.account, &position.symbol);
    open.into_iter().find(|order| is_foreign(order)).map(|order| order.id)
}
