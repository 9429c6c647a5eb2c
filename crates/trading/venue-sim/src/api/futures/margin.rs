//! Endpoints that change the margin of an isolated position, and list those changes.
//!
//! A refused request moves nothing. The history reads the lagging database view.

use serde_json::{Value, json};

use super::super::query::limited;
use super::super::trading::symbol;
use super::order_fields::position_side;
use super::refusal::of_order;
use super::wire::plain;
use crate::amount::show;
use crate::engine::{FuturesCommand, MARGIN_ASSET, MarginChange, Product};
use crate::limits::{MARGIN_HISTORY_MS_MAX, ROWS_DEFAULT, ROWS_MAX};
use crate::params::Params;
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

/// The `type` of a change that adds margin.
const ADD: i64 = 1;
/// The `type` of a change that takes margin back.
const REDUCE: i64 = 2;

/// Adds margin to an isolated position, or takes some back.
pub(super) fn change(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let params = request.params;
    let kind = kind(params)?.ok_or_else(|| Refusal::missing("type"))?;
    let amount = params.amount("amount")?.ok_or_else(|| Refusal::missing("amount"))?;
    if amount.is_zero() {
        return Err(Refusal::new(400, -4055, "Amount must be positive."));
    }

    let change = MarginChange {
        account: request.account().into(),
        symbol: symbol(venue, request)?,
        position_side: position_side(params)?,
        amount: if kind == ADD { amount } else { -amount },
        at_ms: venue.now_ms(),
    };
    venue.futures_command(FuturesCommand::ChangeMargin(change)).map_err(of_order)?;

    // Unlike all other amounts, this one is a JSON number.
    let number: f64 = plain(amount).parse().expect("an amount is a number");
    Ok(json!({"amount": number, "code": 200, "msg": "Successfully modify position margin.", "type": kind}))
}

/// Lists the account's changes on a symbol within the last 30 days, oldest first.
pub(super) fn history(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let params = request.params;
    let symbol = symbol(venue, request)?;
    let kind = kind(params)?;
    let limit = params.limit(ROWS_DEFAULT, ROWS_MAX)?;

    let now_ms = venue.now_ms();
    let from_ms = params.time_ms("startTime")?;
    let to_ms = params.time_ms("endTime")?.unwrap_or(now_ms);
    if from_ms.is_some_and(|from_ms| to_ms - from_ms > MARGIN_HISTORY_MS_MAX) {
        return Err(Refusal::new(400, -4165, "Maximum time interval is 30 days"));
    }
    let times_ms = from_ms.unwrap_or(0).max(now_ms - MARGIN_HISTORY_MS_MAX)..=to_ms;

    let listed = venue.database(Product::Futures).margin_changes().filter(|change| {
        let is_named = change.symbol == symbol && kind.is_none_or(|kind| kind == kind_of(change));
        change.account == request.account() && is_named && times_ms.contains(&change.at_ms)
    });
    Ok(limited(listed, limit, from_ms.is_some()).into_iter().map(margin_change).collect())
}

/// Formats a change as the history returns it.
pub(crate) fn margin_change(change: &MarginChange) -> Value {
    json!({
        "symbol": change.symbol,
        "type": kind_of(change),
        "deltaType": "USER_ADJUST",
        "amount": show(change.amount.abs()),
        "asset": MARGIN_ASSET,
        "time": change.at_ms,
        "positionSide": change.position_side.as_str(),
    })
}

/// Parses the parameter `type`; `None` if it was not sent.
fn kind(params: &Params) -> Result<Option<i64>, Refusal> {
    match params.number("type")? {
        kind @ (None | Some(ADD | REDUCE)) => Ok(kind),
        Some(_) => Err(Refusal::invalid("type")),
    }
}

fn kind_of(change: &MarginChange) -> i64 {
    if change.amount.is_sign_positive() { ADD } else { REDUCE }
}
