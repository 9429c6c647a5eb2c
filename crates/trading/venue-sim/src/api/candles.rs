//! The endpoint `klines`: candles from 30 days before the start of the exchange on.
//!
//! An unknown symbol or interval is refused. Intervals without trades have flat candles.

use serde_json::{Value, json};

use super::trading::symbol;
use crate::amount::show;
use crate::candle::{Candle, Candles, Interval};
use crate::limits::{CANDLES_BEFORE_START_MS, ROWS_DEFAULT, ROWS_MAX};
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

pub(crate) fn candles(venue: &Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    rows(venue, request, &symbol(venue, request)?, venue.candles(request.product))
}

/// Returns the candles of a symbol that a request selects by interval, time range and limit, oldest first.
pub(super) fn rows(
    venue: &Venue,
    request: &RequestContext<'_>,
    symbol: &str,
    candles: &Candles,
) -> Result<Value, Refusal> {
    let interval = Interval::parse(request.params.need("interval")?).ok_or_else(Refusal::bad_interval)?;
    let limit = request.params.limit(ROWS_DEFAULT, ROWS_MAX)?;

    // The following times are starts of candles, and `span_ms` is the distance between the first and the last
    // of a full answer.
    let oldest_ms = interval.begin(venue.begun_ms() - CANDLES_BEFORE_START_MS);
    let last_ms =
        request.params.time_ms("endTime")?.map_or(venue.now_ms(), |to_ms| to_ms.min(venue.now_ms()));
    let last_ms = interval.begin(last_ms);
    let span_ms = interval.length_ms * (i64::try_from(limit).unwrap_or(i64::MAX) - 1);

    // With a start time the oldest candles are returned, otherwise the newest.
    let (first_ms, last_ms) = match request.params.time_ms("startTime")? {
        Some(from_ms) => {
            // Rounds up to the first candle that starts at or after `from_ms`.
            let first_ms = interval.begin(from_ms.max(oldest_ms) + interval.length_ms - 1).max(oldest_ms);
            (first_ms, last_ms.min(first_ms + span_ms))
        }
        None => ((last_ms - span_ms).max(oldest_ms), last_ms),
    };

    let opening =
        venue.engine(request.product).symbol(symbol).map(|symbol| symbol.opening_price).unwrap_or_default();
    let begins =
        (0..).map(|index| first_ms + index * interval.length_ms).take_while(|at_ms| *at_ms <= last_ms);
    Ok(begins
        .map(|begin_ms| row(begin_ms, interval, &candles.at(symbol, begin_ms, interval, opening)))
        .collect())
}

/// Formats a candle as Binance's array. The seventh element is its last millisecond, and the last one is
/// unused.
fn row(begin_ms: i64, interval: Interval, candle: &Candle) -> Value {
    json!([
        begin_ms,
        show(candle.open),
        show(candle.high),
        show(candle.low),
        show(candle.close),
        show(candle.volume),
        begin_ms + interval.length_ms - 1,
        show(candle.quote_volume),
        candle.trades,
        show(candle.taker_volume),
        show(candle.taker_quote_volume),
        "0",
    ])
}
