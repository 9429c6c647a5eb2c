//! Public market data of futures: the answers of spot, with the fields that differ.
//!
//! The handlers build on those of spot. A refusal there is the answer here too.

use rust_decimal::Decimal;
use serde_json::{Value, json};

use super::super::query::limited;
use super::super::symbols::requested_symbols;
use super::super::trading::symbol;
use super::super::{candles, market};
use super::wire::plain;
use crate::amount::show;
use crate::candle::Interval;
use crate::engine::{Product, Symbol};
use crate::limits::{CANDLES_BEFORE_START_MS, FUNDING_INTERVAL_MS, FUNDING_ROWS_DEFAULT, ROWS_MAX};
use crate::rate;
use crate::refusal::Refusal;
use crate::venue::{Funding, RequestContext, Venue};

pub(super) fn depth(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let now_ms = venue.now_ms();
    Ok(with_fields_changed(market::depth(venue, request)?, &[], &json!({"E": now_ms, "T": now_ms})))
}

pub(super) fn trades(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    Ok(as_trades(market::trades(venue, request)?))
}

pub(super) fn old_trades(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    Ok(as_trades(market::old_trades(venue, request)?))
}

/// Marks trades as normal ones. Retail price improvement (RPI) does not exist here.
fn as_trades(trades: Value) -> Value {
    with_fields_changed(trades, &["isBestMatch"], &json!({"isRPITrade": false}))
}

/// Returns spot's aggregate trades with the field `nq` of futures, and without `M`.
pub(super) fn aggregate_trades(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let mut trades = market::aggregate_trades(venue, request)?;
    for trade in trades.as_array_mut().into_iter().flatten() {
        // The quantity without retail price improvement.
        trade["nq"] = trade["q"].clone();
    }
    Ok(with_fields_changed(trades, &["M"], &json!({})))
}

pub(super) fn ticker_price(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let now_ms = venue.now_ms();
    Ok(with_fields_changed(market::ticker_price(venue, request)?, &[], &json!({"time": now_ms})))
}

pub(super) fn ticker_book(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let now_ms = venue.now_ms();
    Ok(with_fields_changed(market::ticker_book(venue, request)?, &[], &json!({"time": now_ms})))
}

pub(super) fn ticker_day(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let of_spot = ["prevClosePrice", "bidPrice", "bidQty", "askPrice", "askQty"];
    Ok(with_fields_changed(market::ticker_day(venue, request)?, &of_spot, &json!({})))
}

/// Returns the mark price, which is also the index price, and the next funding.
pub(super) fn mark_price(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let now_ms = venue.now_ms();
    market::each(venue, request, |engine, symbol| {
        let price = show(engine.mark_price(symbol).unwrap_or_default());
        json!({
            "symbol": symbol,
            "markPrice": price,
            "indexPrice": price,
            "estimatedSettlePrice": price,
            "lastFundingRate": show(venue.futures_rules().funding_rate),
            "interestRate": "0.00000000",
            "nextFundingTime": next_funding_ms(now_ms),
            "time": now_ms,
        })
    })
}

/// Returns the first regular funding time after `now_ms`.
pub(crate) fn next_funding_ms(now_ms: i64) -> i64 {
    rate::next(now_ms, FUNDING_INTERVAL_MS)
}

pub(super) fn mark_candles(venue: &Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    candles::rows(venue, request, &symbol(venue, request)?, &venue.segment(Product::Futures).mark_candles)
}

/// Returns the candles of a pair's index price, which is the mark price of its perpetual contract.
pub(super) fn index_candles(venue: &Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    candles::rows(venue, request, perpetual(venue, request)?, &venue.segment(Product::Futures).mark_candles)
}

/// Returns the candles of a pair's perpetual contract. Other types of contract are refused.
pub(super) fn continuous_candles(venue: &Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    if request.params.need("contractType")? != "PERPETUAL" {
        return Err(Refusal::invalid("contractType"));
    }
    candles::rows(venue, request, perpetual(venue, request)?, venue.candles(Product::Futures))
}

/// Returns the perpetual contract of the parameter `pair`, which has the same name.
fn perpetual<'a>(venue: &'a Venue, request: &RequestContext<'_>) -> Result<&'a str, Refusal> {
    let listed = venue.engine(Product::Futures).symbol(request.params.need("pair")?);
    listed.map(|contract| contract.name.as_str()).ok_or_else(|| Refusal::invalid("pair"))
}

pub(super) fn open_interest(venue: &Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, request)?;
    let quantity = venue.engine(Product::Futures).open_interest(&symbol);
    Ok(json!({"openInterest": plain(quantity), "symbol": symbol, "time": venue.now_ms()}))
}

/// Returns the history of funding, from 30 days before the start of the exchange on.
pub(super) fn funding_rates(venue: &Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let params = request.params;
    let names = requested_symbols(venue, request)?;
    let (from_ms, to_ms) = (params.time_ms("startTime")?, params.time_ms("endTime")?);
    let limit = params.limit(FUNDING_ROWS_DEFAULT, ROWS_MAX)?;

    let symbols = venue.engine(Product::Futures).symbols().map(|(symbol, _)| symbol);
    let symbols = symbols.filter(|symbol| names.as_ref().is_none_or(|names| names.contains(&symbol.name)));
    let mut fundings: Vec<Funding> = symbols.flat_map(|symbol| fundings(venue, symbol)).collect();
    fundings.retain(|funding| (from_ms.unwrap_or(0)..=to_ms.unwrap_or(i64::MAX)).contains(&funding.at_ms));
    fundings.sort_by_key(|funding| funding.at_ms);

    let row = |funding: Funding| {
        json!({
            "symbol": funding.symbol,
            "fundingTime": funding.at_ms,
            "fundingRate": show(funding.rate),
            "markPrice": show(funding.mark),
            "rateType": if funding.is_special { "Special" } else { "Regular" },
        })
    };
    Ok(limited(fundings.into_iter(), limit, from_ms.is_some()).into_iter().map(row).collect())
}

/// Returns the fundings that were paid on a symbol, and one with a rate of zero for every other funding time.
fn fundings(venue: &Venue, symbol: &Symbol) -> Vec<Funding> {
    let mut fundings: Vec<Funding> =
        venue.fundings().filter(|paid| paid.symbol == symbol.name).cloned().collect();

    let marks = &venue.segment(Product::Futures).mark_candles;
    let mut at_ms = next_funding_ms(venue.begun_ms() - CANDLES_BEFORE_START_MS);
    while at_ms <= venue.now_ms() {
        if fundings.iter().all(|paid| paid.is_special || paid.at_ms != at_ms) {
            let mark = marks.at(&symbol.name, at_ms, Interval::MINUTE, symbol.opening_price).open;
            fundings.push(Funding {
                symbol: symbol.name.clone(),
                at_ms,
                rate: Decimal::ZERO,
                mark,
                is_special: false,
            });
        }
        at_ms += FUNDING_INTERVAL_MS;
    }
    fundings
}

/// Removes the fields `without` and adds those of `with`, in an object or in each object of a list.
fn with_fields_changed(mut value: Value, without: &[&str], with: &Value) -> Value {
    let change = |row: &mut Value| {
        let (Some(row), Some(with)) = (row.as_object_mut(), with.as_object()) else { return };
        row.retain(|name, _| !without.contains(&name.as_str()));
        row.extend(with.clone());
    };
    match &mut value {
        Value::Array(rows) => rows.iter_mut().for_each(change),
        row => change(row),
    }
    value
}
