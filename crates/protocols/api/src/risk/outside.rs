//! The advice that sells, closes, or starts a bot. An operator who follows it must never close a position
//! twice, or act against a program that manages it outside the cluster.
//!
//! The cluster keeps its own exits within a position, but not beside a *foreign* order: one that was placed
//! by hand, or that a renamed strategy has left on Spot. Nor can it close anything while the exchange is
//! unreachable: a flatten would wait, and then sell at a price that the operator has never seen. So every
//! `next` that closes a position asks here first.

use domain::State;
use domain::desk::protection;
use domain::orders::OrderId;
use domain::orders::order::Order;
use domain::trading::breaker::Phase;
use domain::trading::strategy::Strategy;
use domain::trading::{Market, PositionKey};

use super::{cancels, named};

/// Returns an action with the flatten of a strategy, or else the advice of [`check_first`].
pub(crate) fn with_flatten(state: &State, strategy: &str, action: &str) -> String {
    let check = check_first(state, |key| is_of_strategy(key, strategy), action);
    check.unwrap_or_else(|| format!("{action}: {}", cancels::flatten(state, strategy)))
}

/// Returns the same, but the command without an action before it.
pub(crate) fn flatten(state: &State, strategy: &str) -> String {
    let check = check_first(state, |key| is_of_strategy(key, strategy), "close anything");
    check.unwrap_or_else(|| cancels::flatten(state, strategy))
}

/// Returns the advice that must replace an action which closes the positions of a scope: to wait for their
/// exchange, or to check a foreign order.
pub(super) fn check_first(
    state: &State,
    is_in_scope: impl Fn(&PositionKey) -> bool,
    action: &str,
) -> Option<String> {
    if let Some(advice) = wait_for_exchange(state, &is_in_scope) {
        return Some(advice);
    }

    open_positions(state, is_in_scope).find_map(|position| {
        let order = foreign_order(state, position)?;
        Some(format!(
            "check order {order} before you {action}: it is not from the bot of {}, so it may already close that \
             position, or another program may manage it; see docs/going-live.md#leave-again",
            named(position)
        ))
    })
}

/// Returns the advice to wait, if an open position in the scope is at an exchange that fails or has banned
/// the nodes.
pub(super) fn wait_for_exchange(state: &State, is_in_scope: impl Fn(&PositionKey) -> bool) -> Option<String> {
    let trading = state.trading();
    open_positions(state, is_in_scope).find_map(|position| {
        let venue = &trading.configuration.account(&position.account)?.venue;
        let is_down = matches!(trading.controls().breaker(venue)?.phase, Phase::Open | Phase::Banned);
        is_down.then(|| {
            format!(
                "wait until {venue} takes orders again, and keep the bot running; if the position cannot wait, \
                 close it on the exchange's own site"
            )
        })
    })
}

fn open_positions(
    state: &State,
    is_in_scope: impl Fn(&PositionKey) -> bool,
) -> impl Iterator<Item = &PositionKey> {
    let is_open = |key: &PositionKey| !state.desk().is_dust(key, state.trading().held(key).absolute());
    state.trading().position_keys().filter(move |key| is_in_scope(key) && is_open(key))
}

/// Returns advice for a strategy whose lease is free, behind the one condition that the log cannot check: a
/// bot that has left the cluster shows only with its first order.
pub(crate) fn unless_bot_has_left(strategy: &Strategy, advice: &str) -> String {
    // Without the setting, a bot is missed until a holder has released the lease.
    let release = format!("run `tenure lease exec {} -- true`", strategy.lease);
    let remove = if strategy.standbys_min > 0 { "remove standbys_min from the desk file, and " } else { "" };
    format!("if its bot has left the cluster, {remove}{release}; otherwise {advice}")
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
