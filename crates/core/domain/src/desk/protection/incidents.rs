//! Records the [`Incidents`] of positions, and drops them when their cause is gone. Below feature level 6
//! there are none.

use crate::desk::{DeskMut, DeskView};
use crate::level;
use crate::limits::FAILED_EXITS_SHOWN_MS;
use crate::orders::reason::{Limit, LimitScope};
use crate::orders::{Intent, Order, OrderId, Reason};
use crate::trading::exposure::update_or_remove;
use crate::trading::incident::{ExcessSales, FailedStop, Incidents};
use crate::trading::{Class, LimitKey, Overlap, PositionKey, Total};

/// Records that an order was refused, if it is an exit.
pub(super) fn note_refused_exit(
    desk: &mut DeskMut<'_>,
    intent: &Intent,
    overlap: Overlap,
    reasons: &[Reason],
) {
    // A request of a fenced bot, or an invalid one, would not have passed with any limits. A rate limit
    // is no risk control, and is recognised by its wait time.
    let is_valid = reasons.iter().all(|reason| reason.is_risk_control() || reason.retry_ms().is_some());
    if is_valid && let Some(limit) = limit_against_exit(desk.view(), intent, overlap, reasons) {
        change_incidents(desk, PositionKey::of(intent), |incidents| incidents.refused_exit = Some(limit));
    }
}

/// Records that `long_only` has refused a stop or a sale. A bot that keeps trying has missed the end of its
/// trade, as after a flatten. No watch can show that, because the position may be closed.
pub(super) fn note_excess_sale(desk: &mut DeskMut<'_>, intent: &Intent, reasons: &[Reason]) {
    let is_excess = reasons.iter().any(|reason| matches!(reason, Reason::LongOnly { .. }));
    let is_fenced = reasons.iter().any(Reason::is_about_lease);
    if !is_excess || is_fenced || desk.clock.level < level::STAND_IN_STOPS {
        return;
    }

    // The refusal continues the series of recent ones, or begins a new series.
    let now = desk.clock.now;
    change_incidents(desk, PositionKey::of(intent), |incidents| {
        let recent =
            incidents.excess_sales.filter(|sales| now < sales.last_at.plus_ms(FAILED_EXITS_SHOWN_MS));
        let first_at = recent.map_or(now, |sales| sales.first_at);
        incidents.excess_sales = Some(ExcessSales { first_at, last_at: now });
    });
}

/// Returns the first limit among the reasons that an order would pass without `limit_exits = true`.
pub(crate) fn limit_against_exit(
    desk: DeskView<'_>,
    intent: &Intent,
    overlap: Overlap,
    reasons: &[Reason],
) -> Option<(Limit, LimitScope)> {
    let limit = reasons.iter().find_map(|reason| match reason {
        Reason::Limit { limit, scope, .. } if limit.is_size_limit() => Some((*limit, *scope)),
        Reason::NoReferencePrice => notional_limit_on_exits(desk, intent),
        _ => None,
    })?;

    let class = desk.risk().classify(intent, overlap.added_quantity(intent.quantity.into()));
    class.is_exit().then_some(limit)
}

/// Returns the first limit on notionals that applies to the order even as an exit. Such a limit needs a
/// price, and so explains the reason `NoReferencePrice`.
fn notional_limit_on_exits(desk: DeskView<'_>, intent: &Intent) -> Option<(Limit, LimitScope)> {
    LimitKey::all(&intent.account, Some(&intent.strategy), &intent.symbol).find_map(|key| {
        let limits = desk.trading.configuration.limits(&key)?;
        let limit = if limits.notional_max.is_some() { Limit::Notional } else { Limit::DailyNotional };
        (limits.has_notional() && limits.limits_exits()).then_some((limit, key.scope()))
    })
}

/// Records that the cluster cancels a stop against a position.
pub(super) fn note_canceled_stop(desk: &mut DeskMut<'_>, order: &Order) {
    let key = order.position_key();
    if order.is_stop()
        && order.side() == Some(desk.risk().closing_side(&key))
        && desk.view().is_tradable(&key)
    {
        change_incidents(desk, key, |incidents| incidents.canceled_stop = Some(order.id));
    }
}

/// Records that the venue has refused the order of a stop at its trigger.
pub(super) fn note_failed_stop(desk: &mut DeskMut<'_>, order: OrderId) {
    let stop = desk.orders.get(order).expect("the order was just reported");
    let key = stop.position_key();

    // A stop that was left behind by a closed position always fails, and nobody misses it.
    if stop.is_reducing() && !desk.view().is_tradable(&key) {
        return;
    }

    let failed = FailedStop { order, at: desk.clock.now, is_protective: stop.is_reducing() };
    change_incidents(desk, key, |incidents| incidents.failed_stop = Some(failed));
}

/// Drops the incidents that a newly authorised order ends.
pub(super) fn note_authorized(desk: &mut DeskMut<'_>, order: OrderId) {
    let intent =
        desk.orders.get(order).and_then(|order| order.intent()).expect("the order was just authorised");
    let key = PositionKey::of(intent);
    if !desk.trading.incidents.contains_key(&key) {
        return;
    }

    // The open orders already contain the order, so it adds no quantity.
    let class = desk.risk().classify(intent, Total::ZERO);

    // A stand-in does not show that the bot has corrected its quantity.
    let is_of_cluster = desk.orders.get(order).is_some_and(|order| order.is_closing);
    let ends_excess = class.is_exit() && !(is_of_cluster && desk.risk().sells_only_own_coins(&key));

    // Under protection a new stop counts only once the exchange has confirmed it.
    let replaces_stop = class == Class::ProtectiveStop && !desk.view().is_under_protection(&key.account);
    change_incidents(desk, key, |incidents| {
        incidents.refused_exit = incidents.refused_exit.filter(|_| !class.is_exit());
        incidents.excess_sales = incidents.excess_sales.filter(|_| !ends_excess);
        incidents.canceled_stop = incidents.canceled_stop.filter(|_| !replaces_stop);
        incidents.failed_stop = incidents.failed_stop.filter(|_| !replaces_stop);
    });
}

/// Drops the incidents that say that a position lacks its stop.
pub(super) fn drop_stop_incidents(desk: &mut DeskMut<'_>, key: &PositionKey) {
    change_incidents(desk, key.clone(), |incidents| {
        incidents.canceled_stop = None;
        incidents.failed_stop = incidents.failed_stop.filter(|failed| !failed.is_protective);
    });
}

/// Drops the incidents of a position that is closed by now, so that they do not return with the next one.
pub(super) fn note_position(desk: &mut DeskMut<'_>, key: &PositionKey) {
    if desk.trading.incidents.contains_key(key) && !desk.view().is_tradable(key) {
        change_incidents(desk, key.clone(), |incidents| incidents.refused_exit = None);
        drop_stop_incidents(desk, key);
    }
}

/// Changes the incidents of a position. A record that is empty afterwards is removed.
pub(super) fn change_incidents(
    desk: &mut DeskMut<'_>,
    key: PositionKey,
    change: impl FnOnce(&mut Incidents),
) {
    if desk.clock.level >= level::RISK_RULES {
        update_or_remove(&mut desk.trading.incidents, key, |mut incidents| {
            change(&mut incidents);
            incidents
        });
    }
}
