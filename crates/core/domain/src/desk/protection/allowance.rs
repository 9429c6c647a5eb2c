//! The *allowance*: a small rate of its own, for the exits of a strategy that exceed its message rates.
//!
//! If a bot's cancel of a stop has passed, no rate may refuse its successor. So each such cancel leaves a
//! [`SuccessorPass`], which admits one stop and one exit before it even if the allowance has no room. The
//! allowance is then in debt, and the strategy's stops stay until that is paid off: a bot that keeps moving
//! many stops gets no more orders in the long run than one that moves a single stop.
//!
//! Only a further stop of its own strategy ends a pass. The replacement of a standing stop is the
//! successor of that stop, so it must neither use up a pass nor be admitted by one.

use super::{position_stops, watches};
use crate::desk::{DeskMut, DeskView};
use crate::limits::{EXIT_ALLOWANCE_ORDERS, EXIT_ALLOWANCE_WINDOW_MS};
use crate::orders::{Intent, Order, OrderId};
use crate::trading::limits::MessageRate;
use crate::trading::protection::SuccessorPass;
use crate::trading::{Holder, Market, PositionKey};
use crate::{LeaseName, StrategyId};

const EXIT_ALLOWANCE: MessageRate =
    MessageRate { count: EXIT_ALLOWANCE_ORDERS, per_ms: EXIT_ALLOWANCE_WINDOW_MS };

/// Returns the time until a strategy's allowance has room for one more exit.
pub(super) fn allowance_wait_ms(desk: DeskView<'_>, strategy: &StrategyId) -> u64 {
    let clock = desk.trading.protection.exit_clocks.get(strategy).copied().unwrap_or_default();
    EXIT_ALLOWANCE.wait_ms_with_debt(clock, desk.clock.now)
}

/// Counts an order that is about to be authorised against its strategy's allowance, if no message rate
/// has room for it.
pub(super) fn use_allowance(desk: &mut DeskMut<'_>, order: &Order) {
    let Some(intent) = order.intent().filter(|_| !order.is_closing) else { return };
    if !desk.view().protects(&order.position_key()) {
        return;
    }

    if !desk.risk().check_message_rate(intent, 1, desk.clock.now).is_empty() {
        let clock = desk.trading.protection.exit_clocks.entry(intent.strategy.clone()).or_default();
        *clock = EXIT_ALLOWANCE.count_with_debt(*clock, desk.clock.now);
    }
}

/// Grants a pass for the successor of a stop that the holder of a lease is about to cancel, if a protected
/// position needs that stop. For a list, either leg stands for the stop.
pub(super) fn grant_pass(desk: &mut DeskMut<'_>, order: &Order, lease: &LeaseName) {
    let Some(key) = position_stops::position_needing(desk.view(), order) else { return };

    // A repeated cancel renews the pass, because a successor that came too early can have used it.
    // But it adds none beside that of a later stop, or each move of the stop would leave one more.
    let stop = desk.orders.stop_leg_of(order);
    let is_repeated = desk.view().has_firm_cancel(order);
    for position in positions_of_successor(desk.view(), &key, lease) {
        watches::change_watch(desk, &position, |watch| {
            if !is_repeated || watch.passes.is_empty() || watch.passes.contains_key(&stop) {
                watch.passes.insert(stop, SuccessorPass::StopAndExit);
            }
        });
    }
}

/// Ends the pass of a stop that is replaced by another. It has one if a sale was to replace it
/// before, and has failed.
pub(super) fn end_pass(desk: &mut DeskMut<'_>, order: &Order) {
    let key = order.position_key();
    let stop = desk.orders.stop_leg_of(order);
    let watch = desk.trading.protection.watches.get(&key);
    if watch.is_some_and(|watch| watch.passes.contains_key(&stop)) {
        watches::change_watch(desk, &key, |watch| {
            watch.passes.remove(&stop);
        });
    }
}

/// Returns the protected positions for which the holder of a lease can place the successor of a stop.
/// `key` is the position behind that stop.
pub(super) fn positions_of_successor(
    desk: DeskView<'_>,
    key: &PositionKey,
    lease: &LeaseName,
) -> Vec<PositionKey> {
    if key.holder != Holder::Restored {
        return Vec::from_iter(desk.protects(key).then(|| key.clone()));
    }

    // A cancel names no strategy, so a restored stop can be that of any strategy under the lease.
    let risk = desk.risk();
    let is_of_bot = |own: &&PositionKey| {
        desk.is_traded_under(own, lease)
            && desk.protects(own)
            && risk.closing_side(own) == risk.closing_side(key)
    };
    risk.strategies_beside(key).filter(is_of_bot).cloned().collect()
}

/// Returns the canceled stop whose pass an order would use; `None` if it has none.
pub(super) fn pass_for(desk: DeskView<'_>, intent: &Intent) -> Option<OrderId> {
    // A plain take-profit takes the place of no stop, and bots often place it first.
    let is_plain = intent.options.list_name.is_none() && intent.options.trailing_delta_bps.is_none();
    let watches = &desk.trading.protection.watches;
    if watches.is_empty() || (is_plain && intent.order_type.is_take_profit()) {
        return None;
    }

    let key = PositionKey::of(intent);
    let watch = watches.get(&key).filter(|watch| watch.side == intent.side && desk.protects(&key))?;

    let is_stop = places_stop(desk, intent);
    let mut passes = watch.passes.iter();
    let found = passes.find(|(_, pass)| is_stop || **pass == SuccessorPass::StopAndExit);
    found.map(|(stop, _)| *stop)
}

/// Lets an order that was just authorised use its pass. For a list, `id` is the stop leg.
pub(super) fn use_pass(desk: &mut DeskMut<'_>, id: OrderId) {
    let Some(intent) = desk.orders.get(id).and_then(|order| order.intent()) else { return };
    let Some(stop) = pass_for(desk.view(), intent) else { return };

    // An exit can rest, fail or close only a part, so the position still needs its stop afterwards.
    let key = PositionKey::of(intent);
    let is_stop = places_stop(desk.view(), intent);
    watches::change_watch(desk, &key, |watch| {
        if is_stop {
            watch.passes.remove(&stop);
        } else {
            watch.passes.insert(stop, SuccessorPass::Stop);
        }
    });
}

/// Returns whether a new order can be a stop-loss once it rests, or is a leg of a list, which has one.
pub(super) fn places_stop(desk: DeskView<'_>, intent: &Intent) -> bool {
    let trails_on_futures = intent.options.trailing_delta_bps.is_some()
        && desk.trading.configuration.market_of(&intent.account) == Market::Linear;
    intent.order_type.is_stop_loss() || trails_on_futures || intent.options.list_name.is_some()
}
