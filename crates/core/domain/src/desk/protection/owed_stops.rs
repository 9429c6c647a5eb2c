//! Keeps the [`OwedStop`] of a position: the cover that the cluster owes, because it has kept the bot from
//! placing it.
//!
//! Suppose that a bot adds to its position under a kill switch. It tries once to cancel its stop and to place
//! a larger one, and the cancel is refused. The added coins would then have no stop, even after the release.
//! So the cluster notes the terms of the bot's stop, and the leader places a *stand-in stop* for those coins.

use std::collections::BTreeSet;

use super::{
    Counted, LostStop, PositionStops, lost_stop, lost_stops, position_stops, safety_stops, stop_habits,
    watches,
};
use crate::desk::{DeskMut, DeskView};
use crate::limits::{ORDERS_BEFORE_LATE_ENTRY_MAX, STAND_IN_WAIT_MS, UNCOVERED_MS_MAX};
use crate::orders::order::Sender;
use crate::orders::table::Row;
use crate::orders::{Intent, Order, OrderId, Reason, Side, Status, StopKind};
use crate::trading::flatten::LiftedStop;
use crate::trading::protection::{OwedStop, StopEnd, StopTerms};
use crate::trading::strategy::Strategy;
use crate::trading::{CheckContext, Holder, Market, Overlap, PositionKey, Total};
use crate::{Key, LeaseName, LogTime, TraderId, level};

// The beginning of a debt.

/// Follows the refusal of a bot's cancel. For a list, either leg stands for the stop.
pub(super) fn note_refused_cancel(desk: &mut DeskMut<'_>, order: &Order, reasons: &[Reason]) {
    // Such a cancel would fail without the cluster too, or is not that of the position's bot.
    let is_futile = |reason: &Reason| {
        reason.is_about_lease() || matches!(reason, Reason::NotInState | Reason::NotPermitted(_))
    };
    let Some(stop) = desk.orders.get(desk.orders.stop_leg_of(order)) else { return };

    if !reasons.iter().any(is_futile)
        && let Some(key) = position_stops::position_behind(desk.view(), stop)
    {
        owe(desk, &key, None);
    }
}

/// Follows a stop or an exit that the cluster has refused: after the cancel of a stop, together with it, or
/// while an obstacle lasts. A first stop that is refused for its own terms leaves no debt.
pub(super) fn note_refused_order(
    desk: &mut DeskMut<'_>,
    intent: &Intent,
    overlap: Overlap,
    reasons: &[Reason],
) {
    let key = PositionKey::of(intent);
    if !desk.view().is_closed_by(&key, intent.side) {
        return;
    }

    // A bot that has lost its lease must not choose the terms.
    let is_valid = !reasons.iter().any(Reason::is_about_lease) && intent.faults().is_empty();
    let asked = (is_valid && intent.order_type.is_stop_loss()).then(|| StopTerms::of(intent));

    // A trailing take-profit has no terms for a stand-in, but it can replace a stop that has them.
    let is_stop = asked.is_some() || (is_valid && intent.options.trailing_delta_bps.is_some());
    let moves_stop = is_stop && matches!(overlap, Overlap::Both | Overlap::Greater { .. });
    let meets_obstacle = asked.as_ref().is_some_and(|terms| is_obstructed(desk, &key, &terms.trader));

    // The exchange would have taken a stop that exceeds the own coins, so those are owed theirs.
    let is_too_large = reasons.iter().any(|reason| matches!(reason, Reason::LongOnly { .. }));
    let exceeds_own_coins = asked.is_some() && is_too_large && desk.risk().sells_only_own_coins(&key);
    if moves_stop || meets_obstacle || exceeds_own_coins || canceled_by_bot(desk.view(), &key).is_some() {
        owe(desk, &key, asked);
    }
}

/// Follows an order that has changed. The last check before its sending can have refused it.
pub(super) fn note_unsent_order(desk: &mut DeskMut<'_>, order: &Order) {
    if let Some(intent) = order.intent().filter(|_| order.venue.withheld.is_some() && !order.is_closing) {
        note_refused_order(desk, intent, Overlap::None, &[]);
    }
}

/// Follows an order that has closed. After a stop that the exchange has not taken, the bot's next one is due
/// again: alone it would retry, and an obstacle can keep it from that.
pub(super) fn note_failed_stop(desk: &mut DeskMut<'_>, order: &Order) {
    let key = order.position_key();
    let has_failed = matches!(order.end_at_venue(), Some(Status::Rejected | Status::NeverPlaced));

    if has_failed && order.may_be_stop_loss() && !order.is_closing && can_be_owed(desk.view(), &key) {
        // If it was the position's first stop, no other order shows what the bot wants.
        let terms = order.intent().filter(|_| order.is_stop_loss()).map(StopTerms::of);
        watches::change_watch(desk, &key, |watch| watch.failed_stop = terms);
        expect_next_stop_of_known_terms(desk, &key);
    }
}

/// Follows an order that has closed. A bot that has canceled a resized stop believes in more coins than it is
/// shown, and may then send neither a stop nor an exit.
pub(super) fn note_canceled_resized_stop(desk: &mut DeskMut<'_>, order: &Order) {
    let key = order.position_key();
    if order.is_closing && order.former_id().is_some() && canceled_by_bot(desk.view(), &key) == Some(order.id)
    {
        owe(desk, &key, None);
    }
}

/// Follows the fills of an entry, after which its bot must enlarge its stop.
pub(super) fn note_fills(desk: &mut DeskMut<'_>, before: &Order, order: &Order) {
    // The position grows with the trades, and a report of the filled quantity can come before them.
    let booked = |order: &Order| order.venue.filled().saturating_minus(order.venue.missing());
    if booked(order) <= booked(before) || order.strategy().is_none() {
        return;
    }

    let key = position_stops::current_holder(desk.view(), order.position_key());
    if !can_be_owed(desk.view(), &key) || order.side() != Some(desk.risk().closing_side(&key).opposite()) {
        return;
    }
    expect_next_stop_of_known_terms(desk, &key);

    if let Some(terms) = terms_of_overtaking_stop(desk, &key, order) {
        owe(desk, &key, Some(terms));
    }

    // The bot of the entry can place no stop for a position that has moved to another strategy.
    if key != order.position_key() {
        owe(desk, &key, None);
    }
}

/// Returns the terms of a stop that has traded after an entry, but was booked before it. The log can learn of
/// both only while it catches up, and the bot has then had no chance to enlarge that stop.
fn terms_of_overtaking_stop(desk: &DeskMut<'_>, key: &PositionKey, entry: &Order) -> Option<StopTerms> {
    let view = desk.view();
    let has_habit = view.trading.protection.stop_habits.contains_key(key);
    if !has_habit || last_terms(view, key).is_some() || !is_obstructed(desk, key, &entry.intent()?.trader) {
        return None;
    }

    let traded_ms = |order: &Order| order.venue.fills.iter().filter_map(|(_, fill)| fill.venue_ms).max();
    let entered_ms = traded_ms(entry)?;
    let has_overtaken = |stop: &&Row| {
        stop.is_stop_loss()
            && stop.position_key() == *key
            && stop.side() != entry.side()
            && stop.venue.filled().is_positive()
            && traded_ms(stop).or(stop.venue.venue_ms) >= Some(entered_ms)
    };
    let stop =
        view.orders.changed_since(LogTime::ZERO).take(ORDERS_BEFORE_LATE_ENTRY_MAX).find(has_overtaken)?;
    view.intent_of(stop).map(|intent| StopTerms::of(&intent))
}

/// Follows an order that has closed. An exit that is canceled frees coins, which need a stop again.
pub(super) fn note_canceled_exit(desk: &mut DeskMut<'_>, order: &Order) {
    let key = order.position_key();
    let is_canceled_exit = order.end_at_venue() == Some(Status::Canceled)
        && !order.is_stop()
        && order.side().is_some_and(|side| desk.view().is_closed_by(&key, side));

    if is_canceled_exit && can_be_owed(desk.view(), &key) {
        owe_if_obstructed(desk, &key);
    }
}

/// Follows an authorised order. If it is a stop, the bot has had its turn, also if it covers only a part.
pub(super) fn note_authorized(desk: &mut DeskMut<'_>, order: OrderId) {
    let stop = desk.orders.get(order).filter(|order| order.may_be_stop_loss());
    let Some(key) = stop.map(|stop| stop.position_key()) else { return };

    if desk.trading.protection.watches.contains_key(&key) {
        watches::change_watch(desk, &key, |watch| (watch.next_stop_due_at, watch.failed_stop) = (None, None));
    }
}

/// Follows a command that may have begun an obstacle. A bot that was about to place its next stop may now be
/// stuck with a refusal in another symbol, and never ask for it.
pub(super) fn note_obstacles(desk: &mut DeskMut<'_>) {
    for key in positions_expecting_stop(desk.view()) {
        owe_if_obstructed(desk, &key);
    }
}

/// Follows leases that have expired, or whose holders have failed. The standby has had to wait for the lease,
/// and must still start, so the cluster places the stops that were due.
pub(super) fn note_failed_bots(desk: &mut DeskMut<'_>, leases: &BTreeSet<Key>, silent_ms: u64) {
    let wants_stops_without_bot = |strategy: &Strategy| {
        leases.contains(&strategy.lease.key())
            && (strategy.keep_stops || strategy.cancel_after_lease_loss_ms.is_none())
    };

    // A bot that was dead has not let the time for its stop pass.
    let silent_ms = if desk.clock.level >= level::STOPS_DUE_UNTIL_RENEWAL { silent_ms } else { 0 };
    for key in positions_expecting_stop_within(desk.view(), UNCOVERED_MS_MAX + silent_ms) {
        if desk.view().strategy_of(&key).is_some_and(wants_stops_without_bot) {
            owe(desk, &key, None);
        }
    }
}

/// Follows a read that the exchange port has refused. Its bot backs off, maybe between the cancel of a stop
/// and the next one.
pub(super) fn note_held_back_bot(desk: &mut DeskMut<'_>, lease: &LeaseName) {
    for key in positions_expecting_stop(desk.view()) {
        if desk.view().is_traded_under(&key, lease) {
            owe(desk, &key, None);
        }
    }
}

/// Follows the assignment of trades by hand. A stop that the cluster has placed until then leaves out the
/// coins in doubt, which can turn out to be there after all.
pub(super) fn note_assigned(desk: &mut DeskMut<'_>, source: &PositionKey) {
    if source.holder != Holder::ByHand || !desk.trading.keeps_doubts(source, desk.clock.level) {
        return;
    }

    for (id, LiftedStop { position, .. }) in desk.trading.switches.lifted_stops.clone() {
        let own = desk.orders.get(id).filter(|stop| stop.is_closing && stop.is_stop_loss());
        let terms = own.and_then(|stop| stop.intent()).map(StopTerms::of);
        if terms.is_some() && position.held_by(Holder::ByHand) == *source {
            owe(desk, &position, terms);
        }
    }
}

/// Follows the release of a restore's kill switch. A position can have grown beyond its stop while the
/// cluster was down.
pub(super) fn note_recovered(desk: &mut DeskMut<'_>) {
    for key in Vec::from_iter(desk.trading.protection.stop_habits.keys().cloned()) {
        // A stop that has ended, or that the market has passed, is left to its bot and stays a problem.
        let is_unexplained = matches!(lost_stop(desk.view(), &key), None | Some(LostStop::Missing));
        if is_unexplained && stop_habits::requires_stop(desk.view(), &key) {
            owe(desk, &key, None);
        }
    }
}

/// Follows the leader's decision that a position needs a stop with these terms, or with `None` no safety
/// stop.
pub(super) fn note_decision(desk: &mut DeskMut<'_>, key: &PositionKey, terms: Option<StopTerms>) {
    match terms {
        Some(terms) if owed_stop(desk.view(), key).is_none() => {
            let owed = OwedStop { terms, since: desk.clock.now, attempts: 0 };
            watches::change_watch(desk, key, |watch| watch.owed_stop = Some(owed));
            review(desk, key);
        }
        None if owed_stop(desk.view(), key).is_some_and(|owed| owed.terms.is_safety()) => forget(desk, key),
        _ => {}
    }
}

/// Returns whether a bot can still mean to place the stop that has become due at this time.
pub(super) fn is_due_recently(desk: DeskView<'_>, due_at: LogTime) -> bool {
    desk.clock.now < due_at.plus_ms(UNCOVERED_MS_MAX)
}

/// Returns the positions that a change of the desk has moved while their next stop was due.
pub(super) fn moved_before_their_stop(desk: DeskView<'_>) -> Vec<PositionKey> {
    let moved =
        |key: PositionKey| Some(position_stops::current_holder(desk, key.clone())).filter(|it| *it != key);
    positions_expecting_stop(desk).into_iter().filter_map(moved).collect()
}

/// Follows such positions. Their former bot cannot place that stop, and the new one does not know of it.
pub(super) fn note_moved_positions(desk: &mut DeskMut<'_>, positions: &[PositionKey]) {
    for key in positions {
        owe(desk, key, None);
    }
}

/// Returns the positions whose next stop is due. A bot that has let [`UNCOVERED_MS_MAX`] pass wanted none.
fn positions_expecting_stop(desk: DeskView<'_>) -> Vec<PositionKey> {
    positions_expecting_stop_within(desk, UNCOVERED_MS_MAX)
}

fn positions_expecting_stop_within(desk: DeskView<'_>, time_ms: u64) -> Vec<PositionKey> {
    let is_recent = |due_at: LogTime| desk.clock.now < due_at.plus_ms(time_ms);
    let watches = desk.trading.protection.watches.iter();
    let expecting = watches.filter(|(_, watch)| watch.next_stop_due_at.is_some_and(is_recent));
    expecting.map(|(key, _)| key.clone()).collect()
}

/// Expects a stop from a bot that has had one, and owes it at once if an obstacle lasts.
fn expect_next_stop_of_known_terms(desk: &mut DeskMut<'_>, key: &PositionKey) {
    if last_terms(desk.view(), key).is_some() {
        expect_next_stop(desk, key);
        owe_if_obstructed(desk, key);
    }
}

fn expect_next_stop(desk: &mut DeskMut<'_>, key: &PositionKey) {
    let now = desk.clock.now;
    watches::change_watch(desk, key, |watch| watch.next_stop_due_at = Some(now));
}

fn owe_if_obstructed(desk: &mut DeskMut<'_>, key: &PositionKey) {
    if last_terms(desk.view(), key).is_some_and(|terms| is_obstructed(desk, key, &terms.trader)) {
        owe(desk, key, None);
    }
}

/// Returns whether an obstacle keeps the bot of a trader from managing its position.
fn is_obstructed(desk: &DeskMut<'_>, key: &PositionKey, trader: &TraderId) -> bool {
    let wall_ms = desk.clock.wall_ms().unwrap_or_default();
    let request = CheckContext::new(desk.present(), Sender::Cluster, None, wall_ms);
    !desk.risk().obstacles_to_exit(key, Some(trader), &request).is_empty()
}

/// Records a debt, if a part of the position has no stop although its bot has wanted one. `asked` has the
/// terms of a stop that was just refused.
fn owe(desk: &mut DeskMut<'_>, key: &PositionKey, asked: Option<StopTerms>) {
    let view = desk.view();
    if !can_be_owed(view, key) || !lacks_cover(view, key) {
        return;
    }

    let earlier = owed_stop(view, key).cloned();
    let known = || earlier.as_ref().map(|owed| owed.terms.clone()).or_else(|| last_terms(view, key));
    let Some(terms) = asked.or_else(known) else { return };

    // A bot that retries must neither hide the problem nor reset the backoff.
    let (since, attempts) = earlier.map_or((desk.clock.now, 0), |owed| (owed.since, owed.attempts));
    let owed = OwedStop { terms, since, attempts };
    watches::change_watch(desk, key, |watch| watch.owed_stop = Some(owed));
}

/// Returns whether a position is protected, and no operator has decided that it goes without a stop.
pub(super) fn can_be_owed(desk: DeskView<'_>, key: &PositionKey) -> bool {
    if desk.clock.level < level::STAND_IN_STOPS || key.holder.strategy().is_none() || !desk.protects(key) {
        return false;
    }

    let is_given_up = desk.trading.protection.watches.get(key).is_some_and(|watch| {
        watch.acknowledged.is_some() || watch.ended_stop.is_some_and(|stop| stop.end == StopEnd::ByOperator)
    });

    let switches = &desk.trading.switches;
    let market = desk.trading.configuration.market_of(&key.account);
    let is_strict = |subject| {
        // A flatten admits no stop either, but it can fail or be taken back.
        let is_flatten = switches.mass_cancels.get(&subject).is_some_and(|it| it.flatten.is_some());
        switches.kills.contains_key(&subject)
            && (switches.is_recovering || !(is_flatten || switches.admits_stops(&subject, market)))
    };
    !is_given_up && !desk.risk().subjects_of(key, None).any(is_strict)
}

/// Returns the terms of the last stop that the bot has sent for a position; `None` if that still awaits its
/// activation, because the bot then wants no cover yet.
pub(super) fn last_terms(desk: DeskView<'_>, key: &PositionKey) -> Option<StopTerms> {
    let canceled = canceled_by_bot(desk, key).and_then(|id| desk.orders.get(id));
    let candidates = open_stops(desk, key).into_iter().chain(canceled);

    // A stop by hand has no intent.
    let with_intent = candidates.filter_map(|stop| Some((stop, desk.intent_of(stop)?)));
    match with_intent.max_by_key(|(stop, _)| stop.id) {
        Some((last, intent)) => last.is_stop_loss().then(|| StopTerms::of(&intent)),
        None => desk.trading.protection.watches.get(key)?.failed_stop.clone(),
    }
}

fn open_stops<'a>(desk: DeskView<'a>, key: &'a PositionKey) -> Vec<&'a Row> {
    let stops = PositionStops::of(desk, key);
    stops.of_kind(StopKind::StopLoss).chain(stops.of_kind(StopKind::Unactivated)).collect()
}

/// Returns the stop that a position's bot has canceled, and not replaced yet.
fn canceled_by_bot(desk: DeskView<'_>, key: &PositionKey) -> Option<OrderId> {
    let ended = desk.trading.protection.watches.get(key)?.ended_stop?;
    matches!(ended.end, StopEnd::ByBot | StopEnd::NotReplaced | StopEnd::Passed).then_some(ended.order)
}

// Its size.

pub(crate) fn owed_stop<'a>(desk: DeskView<'a>, key: &PositionKey) -> Option<&'a OwedStop> {
    desk.trading.protection.watches.get(key)?.owed_stop.as_ref()
}

pub(crate) fn owing_positions(desk: DeskView<'_>) -> impl Iterator<Item = &PositionKey> {
    let watches = desk.trading.protection.watches.iter();
    watches.filter(|(_, watch)| watch.owed_stop.is_some()).map(|(key, _)| key)
}

/// Returns whether the bot has just canceled a stop, and its next order is still to come. A stand-in would
/// only be in that order's way.
pub(crate) fn awaits_bot(desk: DeskView<'_>, key: &PositionKey, now: LogTime) -> bool {
    let ended = desk.trading.protection.watches.get(key).and_then(|watch| watch.ended_stop);
    let canceled =
        ended.filter(|stop| stop.end == StopEnd::ByBot).and_then(|stop| desk.orders.get(stop.order));
    canceled.is_some_and(|stop| now < stop.updated_at.plus_ms(STAND_IN_WAIT_MS))
}

/// Returns the part of a position that has no stop, not even an unconfirmed one, and that can have one. On
/// Spot the coins of an open sale cannot, and the bot does not know those of its earlier trades.
pub(crate) fn owed_quantity(desk: DeskView<'_>, key: &PositionKey) -> Total {
    let stops = PositionStops::of(desk, key);

    // A stop that awaits its activation is no cover, but it is all that its bot wants for that part.
    let unactivated = stops.of_kind(StopKind::Unactivated).filter_map(|stop| stop.open_quantity());
    let without_stop = stops.cover_by(Counted::All).uncovered.minus(unactivated.map(Total::from).sum());

    match (desk.trading.configuration.market_of(&key.account), desk.risk().closing_side(key)) {
        (Market::Spot, Side::Sell) => {
            let unsold = desk.risk().certainly_held(key).plus(desk.trading.offered_doubt(key));
            without_stop.min(unsold).minus(desk.trading.remainder(key))
        }
        _ => without_stop,
    }
}

/// Returns a Spot stop-limit that the market has passed. It gives no cover, and locks the coins that a
/// stand-in would need.
pub(crate) fn passed_spot_stop(desk: DeskView<'_>, key: &PositionKey) -> Option<OrderId> {
    if desk.clock.level < level::REINSTATED_STOPS_FOLLOW_MARKET {
        return None;
    }
    // A stop that offers coins in doubt could not return for those.
    if desk.is_in_doubt(key) && desk.risk().certainly_held(key) < Total::ZERO {
        return None;
    }

    let is_passed = |stop: &&Row| {
        (stop.market, stop.side()) == (Market::Spot, Some(Side::Sell))
            && desk.orders.is_resting(stop)
            && !desk.has_firm_cancel(stop)
            && lost_stops::is_lost_to_market(desk, key, stop)
    };
    let stops = PositionStops::of(desk, key);
    stops.of_kind(StopKind::StopLoss).find(is_passed).map(|stop| stop.id)
}

/// Returns whether a stand-in stop is needed, or can be once the outcomes of the position's exits are known.
fn lacks_cover(desk: DeskView<'_>, key: &PositionKey) -> bool {
    if PositionStops::of(desk, key).is_covered_by(Counted::Confirmed) {
        return false;
    }

    let side = desk.risk().closing_side(key);
    let is_undecided = |order: &&Row| {
        let is_exit = order.position_key() == *key && order.side() == Some(side);
        let is_ending = !order.cancels.is_empty() || position_stops::has_ended_with_other_leg(desk, order);
        is_exit && (is_ending || !desk.orders.is_resting(order))
    };
    !desk.is_dust(key, owed_quantity(desk, key))
        || passed_spot_stop(desk, key).is_some()
        || desk.orders.open_in(&key.account, &key.symbol).iter().any(is_undecided)
}

// Its end.

pub(super) fn count_attempt(desk: &mut DeskMut<'_>, key: &PositionKey) {
    let watch = desk.trading.protection.watches.get_mut(key);
    if let Some(owed) = watch.and_then(|watch| watch.owed_stop.as_mut()) {
        owed.attempts += 1;
    }
}

/// Follows the cancel of a stop. A bot's precedes its next stop. After an operator's the position is meant to
/// have none.
pub(super) fn note_cancel(desk: &mut DeskMut<'_>, order: &Order, end: StopEnd) {
    let key = order.position_key();
    match end {
        _ if !order.may_be_stop_loss() => {}
        StopEnd::ByBot if safety_stops::is_safety_stop(order) => {}
        StopEnd::ByBot if can_be_owed(desk.view(), &key) => expect_next_stop(desk, &key),
        StopEnd::ByOperator => forget(desk, &key),
        _ => {}
    }
}

/// Ends a debt that no longer holds. A later stop of the bot does not end it by itself: a bot with a stop for
/// each lot has still lost the one that was refused.
pub(super) fn review(desk: &mut DeskMut<'_>, key: &PositionKey) {
    let view = desk.view();
    let is_unpaid = |owed| lacks_cover(view, key) || awaits_renewal(view, key, owed);
    if owed_stop(view, key).is_some_and(|owed| !(can_be_owed(view, key) && is_unpaid(owed))) {
        forget(desk, key);
    }
}

/// Returns whether a debt is for a safety stop that must move, and the venue has shown none since.
fn awaits_renewal(desk: DeskView<'_>, key: &PositionKey, owed: &OwedStop) -> bool {
    if !owed.terms.is_safety() {
        return false;
    }

    let stops = safety_stops::lone_safety_stops(desk, key);
    let is_new =
        |stop: &&Row| stop.venue.is_alive() && stop.authorization.is_some_and(|it| it.at >= owed.since);
    !stops.is_empty() && !stops.iter().any(is_new)
}

pub(super) fn review_all(desk: &mut DeskMut<'_>) {
    for key in Vec::from_iter(owing_positions(desk.view()).cloned()) {
        review(desk, &key);
    }
}

/// Ends all debts after a restore, because the lost part of the log may have paid them.
pub(super) fn forget_all(desk: &mut DeskMut<'_>) {
    for key in Vec::from_iter(desk.trading.protection.watches.keys().cloned()) {
        forget(desk, &key);
    }
}

fn forget(desk: &mut DeskMut<'_>, key: &PositionKey) {
    let watch = desk.trading.protection.watches.get(key);
    if watch.is_some_and(|watch| watch.owed_stop.is_some() || watch.next_stop_due_at.is_some()) {
        watches::change_watch(desk, key, |watch| {
            (watch.owed_stop, watch.next_stop_due_at, watch.failed_stop) = (None, None, None);
        });
    }
}
