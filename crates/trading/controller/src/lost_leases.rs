//! Finds the orders of strategies whose lease has been lost for their `cancel_after_lease_loss_ms`.
//!
//! The log times each loss. A new leader waits the whole delay again, so that a failover cancels nothing:
//! bots could not reach the cluster during it.
//!
//! The stops that count as protective are the oldest against a position that together do not exceed it. On
//! futures every reducing stop counts.

use std::collections::{BTreeMap, BTreeSet};

use domain::desk::bots;
use domain::desk::protection::{self, PositionStops};
use domain::orders::order::Order;
use domain::trading::strategy::Strategy;
use domain::trading::{Market, PositionKey};
use domain::{AccountId, LogTime, State, StrategyId};

/// Lost leases of one account's strategies, as this leader sees them.
#[derive(Default)]
pub(crate) struct LostLeases {
    leading_since: Option<LogTime>,
    by_strategy: BTreeMap<StrategyId, LostLease>,
}

struct LostLease {
    since: LogTime,
    /// Whether the start of its cancels was announced, by a warning and an audit record.
    is_announced: bool,
}

impl LostLeases {
    /// Returns the resting orders of an account that must be canceled now.
    pub(crate) fn abandoned_orders<'a>(
        &mut self,
        state: &'a State,
        account: &AccountId,
        now: LogTime,
    ) -> Vec<&'a Order> {
        let due = self.due_strategies(state, account, now);
        if due.is_empty() {
            return Vec::new();
        }

        // Only positions with open orders, because a lease can be free for days.
        let mut orders = Vec::new();
        for position in state.desk().exposures.positions().filter(|position| position.account == *account) {
            let holder = position.holder.strategy();
            if let Some(strategy) = due.iter().find(|strategy| holder == Some(&strategy.id)) {
                orders.extend(orders_to_cancel(state, strategy, position, now));
            }
        }
        orders
    }

    /// Updates the lost leases from the state, and returns the strategies whose delay has passed.
    fn due_strategies<'a>(
        &mut self,
        state: &'a State,
        account: &AccountId,
        now: LogTime,
    ) -> Vec<&'a Strategy> {
        let leading_since = *self.leading_since.get_or_insert(now);

        // Only leases that are still lost are put back.
        let mut before = std::mem::take(&mut self.by_strategy);

        let mut due = Vec::new();
        for strategy in state.trading().configuration.strategies() {
            if !strategy.accounts.contains(account) {
                continue;
            }

            // A loss without a timer in the log counts from the round that first sees it.
            let timer = state.trading().controls().lease_loss(&strategy.id);
            let is_lost = match timer {
                Some(timer) => timer.grant.is_none(),
                None => bots::has_lost_lease(state.desk(), strategy),
            };
            if !is_lost {
                continue;
            }

            let mut lost =
                before.remove(&strategy.id).unwrap_or(LostLease { since: now, is_announced: false });
            // The delay begins at the loss, but not before this node began to lead.
            if let Some(timer) = timer {
                lost.since = timer.since.max(leading_since);
            }
            if has_delay_passed(strategy, lost.since, now) {
                due.push(strategy);
            }
            self.by_strategy.insert(strategy.id.clone(), lost);
        }
        due
    }

    /// Marks the loss of a strategy's lease as announced. Returns true only the first time for each loss.
    pub(crate) fn mark_announced(&mut self, strategy: &StrategyId) -> bool {
        let Some(lost) = self.by_strategy.get_mut(strategy) else { return false };
        !std::mem::replace(&mut lost.is_announced, true)
    }
}

/// Returns the orders to cancel in one position. An order that is younger than the delay is spared: its bot
/// may be back in a moment. Protective stops stay on futures or with `keep_stops`. Reducing stops, the
/// cluster's own closing orders, and protective orders after a restore always stay.
fn orders_to_cancel<'a>(
    state: &'a State,
    strategy: &Strategy,
    position: &PositionKey,
    now: LogTime,
) -> Vec<&'a Order> {
    let is_futures = state.trading().configuration.market_of(&position.account) == Market::Linear;
    let kept = if strategy.keep_stops || is_futures {
        PositionStops::of(state.desk(), position).kept()
    } else {
        BTreeSet::new()
    };
    let is_old =
        |order: &Order| order.answerable_since().is_some_and(|since| has_delay_passed(strategy, since, now));

    let resting = state.orders().resting(&position.account, &position.symbol).map(|row| &**row);
    let is_kept = |order: &Order| {
        kept.contains(&state.orders().stop_leg_of(order))
            || is_reducing_stop(order)
            || order.is_closing
            || state.desk().is_spared_by_recovery(order)
    };
    resting.filter(|order| order.position_key() == *position && is_old(order) && !is_kept(order)).collect()
}

/// Returns whether an order is a stop that the exchange lets only reduce. It always stays: it protects a
/// leveraged position.
fn is_reducing_stop(order: &Order) -> bool {
    order.is_stop() && order.is_reducing()
}

/// Returns the number of a strategy's reducing stops on an account.
pub(crate) fn count_kept_stops(state: &State, account: &AccountId, strategy: &StrategyId) -> usize {
    let orders = state.orders();
    let resting = orders.symbols_in_use(account).flat_map(|(symbol, _)| orders.resting(account, symbol));
    resting.filter(|order| is_reducing_stop(order) && order.acting_strategy() == Some(strategy)).count()
}

/// Returns whether the strategy's `cancel_after_lease_loss_ms` has passed; never if it has none.
fn has_delay_passed(strategy: &Strategy, since: LogTime, now: LogTime) -> bool {
    strategy.cancel_after_lease_loss_ms.is_some_and(|delay_ms| since.plus_ms(delay_ms) <= now)
}

/// Returns the number of protective stops among the orders of a strategy.
pub(crate) fn count_stops(state: &State, strategy: &StrategyId, orders: &[&Order]) -> usize {
    let stops = orders
        .iter()
        .filter(|order| order.is_stop() && order.position_key().holder.strategy() == Some(strategy));
    stops.filter(|order| protection::is_protective_stop(state.desk(), order)).count()
}
