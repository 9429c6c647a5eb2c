//! The progress of a [`Flatten`], and the checks of its closing orders.
//!
//! The leader chooses their quantities, and `apply` checks each again, so that one from a leader with an old
//! view is refused. On a spot market nothing else keeps a sale within the position, so it must never exceed
//! what the strategy certainly holds.

use super::{kept_stops, residuals, sale, scope};
use crate::desk::{DeskMut, DeskView};
use crate::limits::FLATTEN_ROUNDS_MAX;
use crate::orders::order::Sender;
use crate::orders::reason::{Fault, Field};
use crate::orders::{Intent, Order, OrderType, Reason, Side, TermAndTime};
use crate::trading::account::{Account, AccountMode};
use crate::trading::command::TradingAnswer;
use crate::trading::flatten::{Flatten, Residual};
use crate::trading::mass_cancel::{MassCancel, Stage};
use crate::trading::{CheckContext, Market, PositionKey, Subject, SwitchResult, Total, Trading};
use crate::{AccountId, Audit, Decimal, Refusal, level};

// Progress.

/// Returns the progress of a flatten that has just begun.
pub(super) fn new_flatten(desk: DeskView<'_>, subject: &Subject) -> Flatten {
    let configuration = &desk.trading.configuration;

    // A position outlasts the permission to trade it, so its account is covered in any case.
    let positions = if desk.clock.level >= level::PROTECTION {
        scope::positions_to_flatten(desk, subject)
    } else {
        Vec::new()
    };

    let is_in_scope = |account: &&Account| {
        let has_position = positions.iter().any(|key| key.account == account.id);
        account.mode == AccountMode::Gateway
            && (has_position || scope::covers_account(configuration, subject, account))
    };

    let pending = configuration.accounts().filter(is_in_scope).map(|account| account.id.clone()).collect();
    Flatten { pending, ..Flatten::default() }
}

/// Counts a closing order that has passed its checks, and records its round.
pub(crate) fn count_closing_order(
    desk: &mut DeskMut<'_>,
    subject: &Subject,
    position: PositionKey,
    round: u32,
) {
    let mass_cancel = desk.trading.switches.mass_cancels.get_mut(subject);
    let flatten =
        mass_cancel.and_then(|mass_cancel| mass_cancel.flatten.as_mut()).expect("it was just checked");
    flatten.rounds.insert(position, round);
    flatten.orders += 1;
}

/// Makes the running flattens send no more closing orders for a position, by setting its round to the
/// last.
pub(super) fn use_up_rounds(desk: &mut DeskMut<'_>, key: &PositionKey) {
    let subjects: Vec<_> = flattens_of(desk.view(), key).cloned().collect();
    for (subject, mass_cancel) in &mut desk.trading.switches.mass_cancels {
        if let Some(flatten) = mass_cancel.flatten.as_mut().filter(|_| subjects.contains(subject)) {
            flatten.rounds.insert(key.clone(), FLATTEN_ROUNDS_MAX);
        }
    }
}

/// Ends the flatten of an account. Its kept stops are canceled now, except those that still have a
/// position to protect. Answers [`TradingAnswer::Stale`] unless the account's flatten is still running.
pub(crate) fn end_flatten(
    desk: &mut DeskMut<'_>,
    (subject, account): (&Subject, AccountId),
    residuals: Vec<Residual>,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    audit.check()?;
    let mut still_open = scope::positions_beyond(desk.view(), subject, &account);
    let Some(mass_cancel) = desk.trading.switches.mass_cancels.get_mut(subject) else {
        return Ok(TradingAnswer::Stale);
    };
    let Some(flatten) = mass_cancel.flatten.as_mut().filter(|flatten| flatten.pending.contains(&account))
    else {
        return Ok(TradingAnswer::Stale);
    };

    // Open positions are those outside the scope, and the residuals.
    still_open.extend(residuals.iter().map(|residual| (residual.symbol.clone(), residual.position_side)));
    flatten.pending.remove(&account);
    if !residuals.is_empty() {
        flatten.residuals.insert(account.clone(), residuals);
    }

    for id in mass_cancel.kept_stops.clone() {
        let stop = desk.orders.get(id).expect("a kept stop is open");

        // A spot stop is given up as soon as it fits no position, so one that is still kept has its
        // position.
        let has_position = stop.market == Market::Spot && desk.clock.level >= level::PROTECTION
            || still_open.contains(&(stop.symbol().clone(), stop.position_side()));
        if *stop.account() == account && !has_position {
            kept_stops::give_up_stop(mass_cancel, desk.orders, id);
        }
    }

    desk.audit(audit)?;
    Ok(TradingAnswer::Switched(SwitchResult::Changed))
}

/// Ends the flatten of each account for which the cluster no longer sends orders. Nothing else would ever
/// end it.
pub(crate) fn drop_unconfigured_flattens(desk: &mut DeskMut<'_>) {
    let Trading { configuration, switches, .. } = &mut **desk.trading;
    let is_gateway = |id: &AccountId| {
        configuration.account(id).is_some_and(|account| account.mode == AccountMode::Gateway)
    };

    for flatten in switches.mass_cancels.values_mut().filter_map(|mass_cancel| mass_cancel.flatten.as_mut()) {
        flatten.pending.retain(is_gateway);
    }
}

/// Returns the number of rounds that a position has had.
pub fn flatten_rounds(desk: DeskView<'_>, subject: &Subject, key: &PositionKey) -> u32 {
    desk.trading
        .switches
        .flatten_of(subject)
        .and_then(|flatten| flatten.rounds.get(key).copied())
        .unwrap_or(0)
}

/// Returns the scopes of the flattens that are still closing a position.
pub fn flattens_of<'a>(desk: DeskView<'a>, key: &PositionKey) -> impl Iterator<Item = &'a Subject> {
    desk.trading.switches.mass_cancels.keys().filter(move |subject| is_flattening(desk, subject, key))
}

/// Returns whether the flatten of a scope covers a position, and still runs on its account or retries its
/// residual.
fn is_flattening(desk: DeskView<'_>, subject: &Subject, key: &PositionKey) -> bool {
    let is_under_way = |flatten: &Flatten| {
        flatten.pending.contains(&key.account) || flatten.retried_residual_of(key).is_some()
    };
    desk.trading.switches.flatten_of(subject).is_some_and(is_under_way)
        && scope::covers_position(desk, subject, key)
}

// Checks.

/// Returns the reasons why a position cannot get a closing order now.
pub fn reasons_against_closing(
    desk: DeskView<'_>,
    subject: &Subject,
    key: &PositionKey,
    present: TermAndTime,
) -> Vec<Reason> {
    let mass_cancel = desk.trading.switches.mass_cancels.get(subject);
    let Some(mass_cancel) = mass_cancel.filter(|_| is_flattening(desk, subject, key)) else {
        return vec![Reason::NotPermitted(Field::Order)];
    };

    let mut reasons = check_venue_of(desk, key, OrderType::Market, present);
    reasons.extend(awaits_cancels(desk, mass_cancel, key).then_some(Reason::NotInState));
    reasons.extend(desk.disagreement());
    reasons
}

/// Returns the reasons why the cluster can send no order of its own for a position, whichever flatten
/// asks for it.
pub fn obstacles_to_closing(
    desk: DeskView<'_>,
    key: &PositionKey,
    order_type: OrderType,
    present: TermAndTime,
) -> Vec<Reason> {
    let mut reasons = check_venue_of(desk, key, order_type, present);
    reasons.extend(desk.disagreement());
    reasons
}

/// Returns the reasons of the desk against any closing order of this type for a position. It checks a
/// sample order without a quantity.
fn check_venue_of(
    desk: DeskView<'_>,
    key: &PositionKey,
    order_type: OrderType,
    present: TermAndTime,
) -> Vec<Reason> {
    // This check needs neither a lease nor a wall time, so `None` and 0 stand for them.
    match desk.closing_intent(key, desk.risk().closing_side(key), Decimal::ZERO, 0) {
        Some(intent) => desk
            .risk()
            .close(&Intent { order_type, ..intent }, &CheckContext::new(present, Sender::Cluster, None, 0)),
        None => vec![Reason::NotPermitted(Field::Order)],
    }
}

/// Returns the reasons against an authorised closing order that have come up since, such as the release
/// of its kill switch.
pub(crate) fn reasons_against_closing_order(
    desk: DeskView<'_>,
    order: &Order,
    intent: &Intent,
    present: TermAndTime,
) -> Vec<Reason> {
    let key = order.position_key();

    // A stop that is placed again protects what is left, also when no flatten runs any more.
    if order.is_stop() {
        return obstacles_to_closing(desk, &key, intent.order_type, present);
    }

    // The open orders already contain the order, so it adds nothing. One flatten that allows it is
    // enough, and `None` sorts first.
    let faults = flattens_of(desk, &key).map(|subject| check_reduces(desk, subject, intent, Total::ZERO));
    let Some(fault) = faults.min_by_key(Option::is_some) else {
        return vec![Reason::NotPermitted(Field::Order)];
    };

    let request = CheckContext::new(present, Sender::Cluster, None, 0);
    let mut reasons = desk.risk().close(intent, &request);
    reasons.extend(fault);
    reasons.extend(desk.disagreement());
    reasons
}

/// Returns a reason unless a closing order can only make its position smaller. `added` is the part of its
/// quantity that the open orders do not contain yet.
pub(crate) fn check_reduces(
    desk: DeskView<'_>,
    subject: &Subject,
    intent: &Intent,
    added: Total,
) -> Option<Reason> {
    let key = PositionKey::of(intent);
    let reduces = match desk.trading.configuration.market_of(&intent.account) {
        Market::Spot => {
            // The venue would sell any coins of the account, so only this check keeps the sale within the
            // position. `unlocked` are its coins that no open sale needs. `sale_limit` keeps the whole
            // account from going short; the empty map means that no other sale is planned.
            intent.side == Side::Sell
                && added <= sale::unlocked(desk, &key)
                && sale::sale_limit(desk, subject, &key, &[].into()).is_none_or(|limit| added <= limit)
        }
        Market::Linear => {
            // The venue keeps a reducing order within the position. A retry must also stay within the
            // residual, so that it closes nothing that was opened later.
            let is_retry = desk
                .trading
                .switches
                .flatten_of(subject)
                .is_some_and(|flatten| flatten.retried_residual_of(&key).is_some());
            intent.is_reducing(Market::Linear)
                && (!is_retry || added <= residuals::retry_room(desk, subject, &key, intent.side))
        }
    };
    (!reduces).then_some(Reason::Invalid(Field::ReduceOnly, Fault::WouldNotReduce))
}

/// Returns whether a position must wait for the cancels in its symbol.
fn awaits_cancels(desk: DeskView<'_>, mass_cancel: &MassCancel, key: &PositionKey) -> bool {
    let mut to_cancel =
        mass_cancel.open.get(&key.account).into_iter().flatten().filter_map(|id| desk.orders.get(*id));
    // In the stage `Engaged` an order of the scope can still be on its way to the venue.
    mass_cancel.stage == Stage::Engaged && awaits_unknown_orders(desk, &key.account)
        || to_cancel.any(|order| *order.symbol() == key.symbol && delays_closing(desk, order))
}

/// Returns whether closing orders wait for the cancel of an open order. One that the venue has forgotten
/// needs an operator, and must not keep the position open.
pub fn delays_closing(desk: DeskView<'_>, order: &Order) -> bool {
    !order.flags().forgotten
        && (desk.orders.is_resting(order) || awaits_unknown_orders(desk, order.account()))
}

/// Returns whether the closing orders of an account wait for orders that the venue has not shown. On
/// futures they do not: a reducing order cannot reverse a position, and a later round closes what an
/// unknown order adds.
fn awaits_unknown_orders(desk: DeskView<'_>, account: &AccountId) -> bool {
    desk.clock.level < level::PROTECTION || desk.trading.configuration.market_of(account) == Market::Spot
}
