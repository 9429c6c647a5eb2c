//! Records whether the exits of a position keep failing, be it at the checks or at the exchange.

use super::{Counted, PositionStops, exits, watches};
use crate::desk::{DeskMut, DeskView};
use crate::level;
use crate::limits::FAILED_EXITS_SHOWN_MS;
use crate::orders::report::Text;
use crate::orders::{Intent, Order, OrderType, Reason, Status};
use crate::trading::protection::FailedExits;
use crate::trading::{Holder, Overlap, PositionKey, Total};

/// Records whether the change of an open order is the failure or the success of an exit.
pub(super) fn note_outcome(desk: &mut DeskMut<'_>, before: &Order, order: &Order) {
    // A flatten reports its own failures.
    let Some(intent) = order.intent().filter(|_| order.authorization.is_some() && !order.is_closing) else {
        return;
    };

    // A closed order is no longer among the open ones, so its quantity must be added to judge it as an
    // exit.
    let end = order.end_at_venue();
    if let Some(cause) = failure_of(order, intent, end) {
        let uncounted = if end.is_some() { intent.quantity.into() } else { Total::ZERO };
        note_failure(desk, intent, uncounted, Some(cause));
    } else if !desk.trading.protection.watches.is_empty() && has_succeeded(before, order, intent) {
        note_success(desk, intent);
    }
}

/// Records that the cluster has refused an order.
pub(super) fn note_refusal(desk: &mut DeskMut<'_>, intent: &Intent, overlap: Overlap, reasons: &[Reason]) {
    // The exits of a fenced bot must fail, so they get no cause and do not count. The refusal is still
    // noted: the lease can have expired between the cancel of a stop and the next stop.
    let has_lease = |reason: &&Reason| !reason.is_about_lease();

    // The message of a reason differs between builds, so only its name can be a part of the state.
    let name = reasons.first().filter(has_lease).map(|reason| reason.limit_name().unwrap_or(reason.code()));
    note_failure(desk, intent, overlap.added_quantity(intent.quantity.into()), name.map(Text::new));
}

/// Records that an order has failed, if it is against its position. `added` is the part of its quantity
/// that the open orders do not contain. Without a `cause` it does not count as a failed exit.
fn note_failure(desk: &mut DeskMut<'_>, intent: &Intent, added: Total, cause: Option<Text>) {
    watches::note_not_replaced(desk, intent);

    let key = PositionKey::of(intent);
    let Some(cause) = cause.filter(|_| is_needed_exit(desk.view(), &key, intent, added)) else { return };

    // The failure continues the series of recent ones, or begins a new series.
    let now = desk.clock.now;
    watches::change_watch(desk, &key, |watch| {
        let recent =
            watch.failed_exits.take().filter(|failed| now < failed.last_at.plus_ms(FAILED_EXITS_SHOWN_MS));
        let are_stops = intent.order_type.has_stop() && recent.as_ref().is_none_or(|failed| failed.are_stops);
        let first_at = recent.map_or(now, |failed| failed.first_at);
        watch.failed_exits = Some(FailedExits { first_at, last_at: now, are_stops, cause });
    });
}

/// Returns whether an order would make a position smaller, or give it a stop that it lacks.
fn is_needed_exit(desk: DeskView<'_>, key: &PositionKey, intent: &Intent, added: Total) -> bool {
    if !desk.is_under_protection(&key.account) || !desk.is_closed_by(key, intent.side) {
        return false;
    }

    // A restored order can hold the coins, so that the bot's own exit counts as an entry.
    let risk = desk.risk();
    let is_behind_restored = desk.exposures.own(&key.held_by(Holder::Restored)).orders > 0
        && added <= risk.closable(key, intent.side);
    let is_exit = risk.classify(intent, added).is_exit()
        || exits::can_be_made_reducing(desk, intent)
        || is_behind_restored
        || is_reversal(desk, intent);

    // A position that is covered needs no further stop.
    is_exit
        && !(intent.order_type.has_stop() && PositionStops::of(desk, key).is_covered_by(Counted::Confirmed))
}

/// Returns whether an order against a position is meant to end it at once, whatever its size. The bot may be
/// reversing, or may have missed a fill. Either way it stays in its position while that order fails.
fn is_reversal(desk: DeskView<'_>, intent: &Intent) -> bool {
    let risk = desk.risk();

    // What `long_only` refuses is a problem of its own, with better advice.
    let can_go_short = || !desk.trading.configuration.is_long_only(&PositionKey::of(intent));
    let is_watched = desk.clock.level >= level::REVERSALS_ARE_WATCHED && can_go_short();

    intent.order_type == OrderType::Market && (is_watched || risk.limits_reversals(intent))
}

/// Ends the series of failed exits. A stop ends only a series of stops: a bot whose sale fails places its
/// stop again before each retry.
fn note_success(desk: &mut DeskMut<'_>, intent: &Intent) {
    let watch = desk.trading.protection.watches.get_mut(&PositionKey::of(intent));
    if let Some(watch) = watch.filter(|watch| watch.side == intent.side)
        && (!intent.order_type.has_stop()
            || watch.failed_exits.as_ref().is_some_and(|failed| failed.are_stops))
    {
        watch.failed_exits = None;
    }
}

/// Returns why an authorised order has done nothing for its position, or may have; `None` if it has not
/// failed.
fn failure_of(order: &Order, intent: &Intent, end: Option<Status>) -> Option<Text> {
    let evidence = &order.venue;
    if evidence.is_alive() {
        let has_expired = end == Some(Status::Expired) && intent.order_type == OrderType::Market;
        return has_expired.then(|| Text::new(Status::Expired.as_str()));
    }

    // The venue has never shown the order. It has failed if it is closed, or if its outcome is unknown.
    let status = end.or((!evidence.unknown.is_empty()).then_some(Status::SubmitUnknown))?;
    let rejection =
        evidence.refused.as_ref().map(|rejection| format!("{} {}", rejection.code, rejection.message));
    let words = rejection.as_deref().or(evidence.withheld.as_ref().map(Text::as_str));
    Some(Text::new(words.unwrap_or(status.as_str()).trim()))
}

/// Returns whether the exchange has just taken an order. A market order can still expire, so only its fill
/// counts.
fn has_succeeded(before: &Order, order: &Order, intent: &Intent) -> bool {
    match intent.order_type {
        OrderType::Market => order.end_at_venue() == Some(Status::Filled),
        _ => order.venue.is_alive() && !before.venue.is_alive(),
    }
}
