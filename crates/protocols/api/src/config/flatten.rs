//! A kill switch that closes positions: its refusals, the list of orders for its confirmation, and its
//! progress.
//!
//! The list is a forecast from the log. The leader decides on each order after the cancels, by what the
//! exchange shows then.
//!
//! `Market::Linear` is futures.

use std::collections::{BTreeMap, BTreeSet};

use domain::desk::kill_switch;
use domain::orders::id::OrderId;
use domain::orders::order::TermAndTime;
use domain::orders::{OrderType, Side, Status as OrderStatus};
use domain::trading::account::AccountMode;
use domain::trading::flatten::{Flatten, Residual};
use domain::trading::venue::Market;
use domain::trading::{PositionKey, Subject, Total};
use domain::{AccountId, State};
use tonic::Status;
use wire::reason::Cause;
use wire::v1;

use crate::limits::NOT_CANCELED_LISTED_MAX;
use crate::order::enums::{position_side_to_wire, side_to_wire};
use crate::refusal::Reason;

const DIRECT: &str = "the account is direct, so only its bot can close it";
const REMOVED: &str = "the desk no longer has the account";
const DUST: &str = "dust, below the exchange's minimum or step";

/// Refuses a kill switch that could not close the positions of its scope. To engage it without that would
/// look like a success.
pub(super) fn check(state: &State, subject: &Subject, keep_stops: bool) -> Result<(), Status> {
    let refuse =
        |why: &str| Err(Reason::Invalid.status(format!("flatten: {why}; the kill switch is NOT engaged")));
    if keep_stops {
        return refuse("cannot keep stops, because a stop without its position could open a new one");
    }
    if matches!(subject, Subject::Trader(_)) {
        return refuse("a trader has no positions, so name a strategy, an account or a symbol");
    }
    if !state.level().is_served() {
        return refuse("needs `tenure upgrade finish` first");
    }
    Ok(())
}

/// Returns the market orders that would close the positions of a scope, and what they would leave.
pub(super) fn plan(
    state: &State,
    subject: &Subject,
    present: TermAndTime,
) -> Result<v1::PlanFlattenResponse, Status> {
    // An empty list for a misspelled name would look like a flat desk.
    let keys = kill_switch::positions_to_flatten(state.desk(), subject);
    if keys.is_empty() && !state.trading().configuration.has_subject(subject) {
        return Err(Reason::UnknownName.status(format!("the desk has no {subject}")));
    }

    // An order can depend on those before it, because the account's position limits all sales together.
    let mut plan = v1::PlanFlattenResponse::default();
    let stops = kill_switch::protective_stops_in(state.desk(), subject);
    let mut planned = BTreeMap::new();
    for key in keys {
        let held = state.trading().held(&key);
        let (closed, cause) = closable(state, subject, &key, &stops, &planned);

        if closed != held {
            plan.left.push(left(&key, held.minus(closed), cause));
        }
        if !closed.is_zero() {
            plan.orders.push(closing_order(&key, closed));
            planned.insert(key, closed);
        }
    }

    let obstacles: BTreeSet<_> = planned.keys().flat_map(|key| obstacles(state, key, present)).collect();
    plan.warnings = overshoots(state, subject);
    plan.warnings.extend(obstacles);
    Ok(plan)
}

/// Returns the part of a position that a market order would close, and the cause of any residual position.
///
/// `stops` are the protective stops of the scope, and `planned` the orders for earlier positions.
fn closable(
    state: &State,
    subject: &Subject,
    key: &PositionKey,
    stops: &BTreeSet<OrderId>,
    planned: &BTreeMap<PositionKey, Total>,
) -> (Total, &'static str) {
    let configuration = &state.trading().configuration;
    let held = state.trading().held(key);
    match configuration.account(&key.account) {
        None => return (Total::ZERO, REMOVED),
        Some(account) if account.mode == AccountMode::Direct => return (Total::ZERO, DIRECT),
        // The exchange waives its minimum for an order that it knows to reduce.
        Some(account) if account.market() == Market::Linear => return (held, ""),
        Some(_) => {}
    }

    let Some(instrument) = configuration.instrument_of(&key.account, &key.symbol) else {
        return (Total::ZERO, "the desk no longer has the symbol");
    };
    let is_dust = |quantity: Total| state.desk().is_dust(key, quantity.absolute());

    // On Spot a flatten only sells: at most what the position has free, and what the account's position
    // allows.
    let own = kill_switch::forecast_sale(state.desk(), key, stops.iter().copied()).min(held);
    let account_limit = kill_switch::sale_limit(state.desk(), subject, key, planned);
    let sellable = account_limit.map_or(own, |limit| limit.min(own)).max(Total::ZERO);

    // The exchange takes only multiples of the step, and nothing below its minimum.
    let rounded = Total::from(sellable.decimal().rounded_down_to(instrument.step));
    let closed = if is_dust(rounded) { Total::ZERO } else { rounded };

    let cause = if is_dust(held.minus(closed)) {
        DUST
    } else if held < Total::ZERO {
        "a short position on Spot is not bought back"
    } else if sellable < own {
        "short positions on the account offset it"
    } else {
        "sales by hand have taken it, or restored orders lock it"
    };
    (closed, cause)
}

/// Describes everything in the log that would delay the order for a position.
fn obstacles(state: &State, key: &PositionKey, present: TermAndTime) -> Vec<String> {
    let PositionKey { account, symbol, .. } = key;
    let mut causes: Vec<_> = kill_switch::obstacles_to_closing(state.desk(), key, OrderType::Market, present)
        .iter()
        .map(ToString::to_string)
        .collect();

    let mut open = state.orders().open_in(account, symbol).into_iter();
    let unknown = open.find(|order| {
        order.status(present) == OrderStatus::SubmitUnknown
            && kill_switch::delays_closing(state.desk(), order)
    });
    causes.extend(unknown.map(|order| format!("the outcome of order {} is unknown", order.id)));

    causes
        .iter()
        .map(|cause| format!("{symbol} on account {account} cannot be closed now: {cause}"))
        .collect()
}

/// Warns of each order that takes its account further from zero. Only the flatten of one strategy sends such
/// orders.
pub(super) fn overshoots(state: &State, subject: &Subject) -> Vec<String> {
    if !matches!(subject, Subject::Strategy(_)) {
        return Vec::new();
    }

    let stops = kill_switch::protective_stops_in(state.desk(), subject);
    // No order depends on an earlier one here: the flatten of one strategy ignores the account's position.
    let closed = |key: &PositionKey| closable(state, subject, key, &stops, &BTreeMap::new()).0;
    kill_switch::positions_to_flatten(state.desk(), subject)
        .iter()
        .filter_map(|key| overshoot(state, key, closed(key)))
        .collect()
}

/// Returns a warning if closing this much of a position takes the sum of all holders further from zero.
fn overshoot(state: &State, key: &PositionKey, closed: Total) -> Option<String> {
    let PositionKey { account, symbol, .. } = key;
    let holders = PositionKey::rows_in(state.trading().figures().positions(), account, symbol);
    let before: Total = holders
        .filter(|(other, _)| other.position_side == key.position_side)
        .map(|(other, _)| state.trading().held(other))
        .sum();
    let after = before.minus(closed);

    (after.absolute() > before.absolute()).then(|| {
        format!("this takes account {account} further from zero, from {before} to {after} {symbol}, because other positions offset this one")
    })
}

/// Returns the order that closes a position, which is negative if it is short.
fn closing_order(key: &PositionKey, position: Total) -> v1::PlannedClose {
    let (side, quantity) =
        if position < Total::ZERO { (Side::Buy, position.negated()) } else { (Side::Sell, position) };
    v1::PlannedClose {
        account: key.account.to_string(),
        strategy: key.holder.strategy().map(ToString::to_string).unwrap_or_default(),
        symbol: key.symbol.to_string(),
        position_side: position_side_to_wire(key.position_side).into(),
        side: side_to_wire(side).into(),
        quantity: quantity.to_string(),
    }
}

/// Converts the progress of a flatten, with the residual positions and those that only a bot can close.
pub(super) fn progress(state: &State, subject: &Subject, flatten: &Flatten) -> v1::Flatten {
    let rests = flatten
        .residuals
        .iter()
        .flat_map(|(account, rests)| rests.iter().map(move |rest| rest_to_wire(account, rest)));

    let positions = kill_switch::positions_to_flatten(state.desk(), subject);
    let direct = positions.iter().filter(|key| state.trading().configuration.is_direct(&key.account));
    let direct = direct.map(|key| left(key, state.trading().held(key), DIRECT));

    // No leader reports the residual positions of an account that has left the desk.
    let removed = positions.iter().filter(|key| {
        state.trading().configuration.account(&key.account).is_none()
            && !flatten.residuals.contains_key(&key.account)
    });
    let rests = rests.chain(removed.map(|key| left(key, state.trading().held(key), REMOVED)));

    let booking = positions.iter().filter(|key| awaits_closing_fills(state, key)).map(|key| &key.account);
    let pending = BTreeSet::from_iter(flatten.pending.iter().chain(booking));

    v1::Flatten {
        pending_accounts: pending.into_iter().map(ToString::to_string).collect(),
        orders: flatten.orders,
        rests: rests.take(NOT_CANCELED_LISTED_MAX).collect(),
        direct: direct.take(NOT_CANCELED_LISTED_MAX).collect(),
    }
}

/// Returns whether the exchange has filled a closing order whose trades are not booked yet. Until they are,
/// the books show the position, and its stops stay.
fn awaits_closing_fills(state: &State, key: &PositionKey) -> bool {
    state.orders().pending(&key.account).filter(|order| *order.symbol() == key.symbol).any(|order| {
        let flags = order.flags();
        order.is_closing && !order.is_stop() && flags.fills_pending && !flags.quarantined && !flags.forgotten
    })
}

/// Converts a quantity that a flatten leaves open.
fn left(key: &PositionKey, quantity: Total, cause: &str) -> v1::LeftPosition {
    v1::LeftPosition {
        account: key.account.to_string(),
        symbol: key.symbol.to_string(),
        position_side: position_side_to_wire(key.position_side).into(),
        quantity: quantity.to_string(),
        cause: cause.into(),
        cause_code: cause_code(cause),
    }
}

fn rest_to_wire(
    account: &AccountId,
    Residual { symbol, position_side, quantity, cause, kind: _ }: &Residual,
) -> v1::LeftPosition {
    v1::LeftPosition {
        account: account.to_string(),
        symbol: symbol.to_string(),
        position_side: position_side_to_wire(*position_side).into(),
        quantity: quantity.to_string(),
        cause: cause.as_str().into(),
        cause_code: cause_code(cause.as_str()),
    }
}

/// Returns the code for the cause of a residual position. The log keeps only its text, and a forecast uses
/// the same words.
fn cause_code(cause: &str) -> String {
    let beginnings = [("dust", Cause::Dust), ("no strategy", Cause::NoStrategy)];
    let known = beginnings.into_iter().find(|(beginning, _)| cause.starts_with(beginning));
    known.map_or("", |(_, known)| known.name()).into()
}
