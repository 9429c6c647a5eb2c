//! A kill switch that closes positions: its refusals, the list of orders for its confirmation, and its progress.
//!
//! The list is a forecast from the log. The leader decides on each order after the cancels, by what the exchange shows then.

use domain::orders::Side;
use domain::trading::account::AccountMode;
use domain::trading::flatten::{Flatten, Rest};
use domain::trading::venue::{Instrument, Market};
use domain::trading::{PositionKey, Subject, Total};
use domain::{AccountId, State, level};
use tonic::Status;
use wire::reason::flatten_level_too_low;
use wire::v1;

use crate::limits::NOT_CANCELED_LISTED_MAX;
use crate::order::enums::{position_side_to_wire, side_to_wire};
use crate::refusal::Reason;

const DIRECT: &str = "the account is direct, so only its bot can close it";

/// Refuses a kill switch that could not close the positions of its scope. To engage it without that would look like a success.
pub(super) fn check(state: &State, subject: &Subject, keep_stops: bool) -> Result<(), Status> {
    let refuse =
        |why: &str| Err(Reason::Invalid.status(format!("flatten: {why}; the kill switch is NOT engaged")));
    if keep_stops {
        return refuse("cannot keep stops, because a stop without its position could open a new one");
    }
    if matches!(subject, Subject::Trader(_)) {
        return refuse("a trader has no positions, so name a strategy, an account or a symbol");
    }
    if state.level() < level::FUTURES {
        return Err(flatten_level_too_low());
    }
    Ok(())
}

/// Returns the market orders that would close the positions of a scope, and what they would leave.
pub(super) fn plan(state: &State, subject: &Subject) -> Result<v1::PlanFlattenResponse, Status> {
    // An empty list for a misspelled name would look like a flat desk.
    let keys = state.positions_to_flatten(subject);
    if keys.is_empty() && !state.trading().configuration.has_subject(subject) {
        return Err(Reason::UnknownName.status(format!("the desk has no {subject}")));
    }

    let mut plan = v1::PlanFlattenResponse::default();
    for key in keys {
        let held = state.trading().quantity(&key);
        let (closed, cause) = closable(state, &key, held);

        if !closed.is_zero() {
            plan.orders.push(closing_order(&key, closed));
        }
        if closed != held {
            plan.left.push(left(&key, held.minus(closed), cause));
        }
    }
    Ok(plan)
}

/// Returns the part of a position that a market order would close, and the cause of any rest.
fn closable(state: &State, key: &PositionKey, held: Total) -> (Total, &'static str) {
    if is_direct(state, &key.account) {
        return (Total::ZERO, DIRECT);
    }
    let Some(instrument) = state.trading().configuration.instrument_of(&key.account, &key.symbol) else {
        return (Total::ZERO, "the desk no longer has the symbol");
    };

    // The exchange waives its minimum for an order that it knows to reduce.
    if instrument.market == Market::Linear {
        return (held, "");
    }
    if held < Total::ZERO {
        return (Total::ZERO, "a short position on Spot is not bought back");
    }

    // The open sales are canceled first.
    let sellable = state.flattenable(key).plus(state.exposures().own(key).sell).min(held);
    let rounded = Total::from(sellable.decimal().rounded_down_to(instrument.step));
    let cause = if sellable < held {
        "sales by hand have taken it"
    } else {
        "it is below the exchange's minimum or step"
    };
    (if is_too_small(state, key, instrument, rounded) { Total::ZERO } else { rounded }, cause)
}

fn is_too_small(state: &State, key: &PositionKey, instrument: &Instrument, quantity: Total) -> bool {
    let price = state.trading().account_price(&key.account, &key.symbol, state.wall_ms().unwrap_or_default());
    let notional = price.map(|market| quantity.times(market.price).times(instrument.contract_size));
    quantity < instrument.quantity_min.into()
        || notional.is_some_and(|notional| notional < instrument.notional_min.into())
}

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

pub(super) fn progress(state: &State, subject: &Subject, flatten: &Flatten) -> v1::Flatten {
    let rests = flatten
        .rests
        .iter()
        .flat_map(|(account, rests)| rests.iter().map(move |rest| rest_to_wire(account, rest)));
    let direct = state.positions_to_flatten(subject).into_iter().filter(|key| is_direct(state, &key.account));
    let direct = direct.map(|key| left(&key, state.trading().quantity(&key), DIRECT));

    v1::Flatten {
        pending_accounts: flatten.pending.iter().map(ToString::to_string).collect(),
        orders: flatten.orders,
        rests: rests.take(NOT_CANCELED_LISTED_MAX).collect(),
        direct: direct.take(NOT_CANCELED_LISTED_MAX).collect(),
    }
}

fn is_direct(state: &State, account: &AccountId) -> bool {
    state.trading().configuration.account(account).is_some_and(|account| account.mode == AccountMode::Direct)
}

fn left(key: &PositionKey, quantity: Total, cause: &str) -> v1::LeftPosition {
    v1::LeftPosition {
        account: key.account.to_string(),
        symbol: key.symbol.to_string(),
        position_side: position_side_to_wire(key.position_side).into(),
        quantity: quantity.to_string(),
        cause: cause.into(),
    }
}

fn rest_to_wire(
    account: &AccountId,
    Rest { symbol, position_side, quantity, cause, kind: _ }: &Rest,
) -> v1::LeftPosition {
    v1::LeftPosition {
        account: account.to_string(),
        symbol: symbol.to_string(),
        position_side: position_side_to_wire(*position_side).into(),
        quantity: quantity.to_string(),
        cause: cause.as_str().into(),
    }
}
