//! The messages of the futures market streams, field by field as in Binance's own SDK.
//!
//! Trades, best quotes and changes of the book are sent when they happen. The other streams repeat the
//! current state, which [`snapshots`] returns. All amounts have eight decimal places, because clients take
//! the precision from them.

use serde_json::{Value, json};

use super::super::levels;
use super::super::market::day_ticker;
use super::market::next_funding_ms;
use crate::amount::show;
use crate::candle::Interval;
use crate::engine::{Depth, Engine, Product, Symbol, Trade};
use crate::venue::{DepthChange, Venue};

/// Formats a message of the stream `@trade`.
pub(crate) fn trade_message(trade: &Trade, now_ms: i64) -> Value {
    json!({
        "e": "trade",
        "E": now_ms,
        "T": trade.at_ms,
        "s": trade.symbol,
        "t": trade.id,
        "p": show(trade.price),
        "q": show(trade.quantity),
        "X": "MARKET",
        "m": trade.is_buyer_maker,
    })
}

/// Formats a message of the stream `@aggTrade`. Each trade is an aggregate of its own.
pub(crate) fn aggregate_message(trade: &Trade, now_ms: i64) -> Value {
    json!({
        "e": "aggTrade",
        "E": now_ms,
        "s": trade.symbol,
        "a": trade.id,
        "p": show(trade.price),
        "q": show(trade.quantity),
        "nq": show(trade.quantity),
        "f": trade.id,
        "l": trade.id,
        "T": trade.at_ms,
        "m": trade.is_buyer_maker,
        "st": USD_M,
    })
}

/// The contract type: margined in USDT, not in coins.
const USD_M: u8 = 1;

/// Formats a message of the stream `@bookTicker`.
pub(crate) fn quote_message(symbol: &str, depth: &Depth, now_ms: i64) -> Value {
    let ((bid, bid_quantity), (ask, ask_quantity)) = (depth.best_bid(), depth.best_ask());
    json!({
        "e": "bookTicker",
        "u": depth.update_id,
        "E": now_ms,
        "T": now_ms,
        "s": symbol,
        "ps": symbol,
        "b": show(bid),
        "B": show(bid_quantity),
        "a": show(ask),
        "A": show(ask_quantity),
        "st": USD_M,
    })
}

/// Formats a message of the stream `@depth`.
pub(crate) fn depth_message(change: &DepthChange<'_>, now_ms: i64) -> Value {
    json!({
        "e": "depthUpdate",
        "E": now_ms,
        "T": now_ms,
        "s": change.symbol,
        "ps": change.symbol,
        "U": change.before + 1,
        "u": change.changes.update_id,
        "pu": change.before,
        "b": levels(&change.changes.bids),
        "a": levels(&change.changes.asks),
        "st": USD_M,
    })
}

/// Returns the messages of a stream that repeats the current state, such as `btcusdt@markPrice@1s`; none for
/// any other stream. `previous_ms` is the time of its last messages.
pub(crate) fn snapshots(venue: &Venue, stream: &str, previous_ms: i64) -> Vec<Value> {
    let engine = venue.engine(Product::Futures);
    let mut parts = stream.split('@');
    let (subject, kind) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());

    // A stream such as `!markPrice@arr` has one message, with a row for every symbol.
    if let (Some(kind), "arr") = (subject.strip_prefix('!'), kind) {
        let all: Vec<Value> = engine.symbols().filter_map(|(symbol, _)| state(venue, symbol, kind)).collect();
        return if all.is_empty() { all } else { vec![Value::Array(all)] };
    }

    // A continuous stream names a pair, whose perpetual contract has the same name.
    let name = subject.strip_suffix("_perpetual").unwrap_or(subject);
    let Some(symbol) = engine.symbol(&name.to_uppercase()) else { return Vec::new() };
    if let Some(interval) = kind.strip_prefix("continuousKline_") {
        return candles(venue, symbol, interval, previous_ms).iter().map(as_continuous).collect();
    }
    match kind.strip_prefix("kline_") {
        Some(interval) => candles(venue, symbol, interval, previous_ms),
        None => state(venue, symbol, kind).into_iter().collect(),
    }
}

/// Turns a message of `@kline_` into one of `@continuousKline_`, which names a pair instead of a symbol.
fn as_continuous(message: &Value) -> Value {
    let mut candle = message["k"].clone();
    let pair = candle.as_object_mut().and_then(|fields| fields.remove("s"));
    json!({"e": "continuous_kline", "E": message["E"], "ps": pair, "ct": "PERPETUAL", "k": candle})
}

/// Returns the current message of a symbol's stream of this kind; `None` for a kind that repeats no state.
fn state(venue: &Venue, symbol: &Symbol, kind: &str) -> Option<Value> {
    let (engine, now_ms) = (venue.engine(Product::Futures), venue.now_ms());
    match kind {
        "markPrice" => Some(mark_message(venue, &symbol.name)),
        "ticker" => Some(ticker_message(engine, &symbol.name, now_ms, "24hrTicker", &TICKER)),
        "miniTicker" => {
            Some(ticker_message(engine, &symbol.name, now_ms, "24hrMiniTicker", &TICKER[..MINI_FIELDS]))
        }
        "depth5" | "depth10" | "depth20" => {
            let changes = engine.depth(&symbol.name, kind.strip_prefix("depth")?.parse().ok()?)?;
            // The best levels are sent in the format of a change, as if one update had set them all.
            let before = changes.update_id.saturating_sub(1);
            Some(depth_message(&DepthChange { symbol: &symbol.name, before, changes: &changes }, now_ms))
        }
        _ => None,
    }
}

/// Formats a message of the stream `@markPrice`. The index price and the settlement price are the mark price
/// too.
fn mark_message(venue: &Venue, symbol: &str) -> Value {
    let price = show(venue.engine(Product::Futures).mark_price(symbol).unwrap_or_default());
    json!({
        "e": "markPriceUpdate",
        "E": venue.now_ms(),
        "s": symbol,
        "p": price,
        "ap": price,
        "i": price,
        "P": price,
        "r": show(venue.futures_rules().funding_rate),
        "T": next_funding_ms(venue.now_ms()),
        "st": USD_M,
    })
}

/// The fields of `@ticker`, with their names in the REST answer. `@miniTicker` has the first [`MINI_FIELDS`].
const TICKER: [(&str, &str); 15] = [
    ("c", "lastPrice"),
    ("o", "openPrice"),
    ("h", "highPrice"),
    ("l", "lowPrice"),
    ("v", "volume"),
    ("q", "quoteVolume"),
    ("p", "priceChange"),
    ("P", "priceChangePercent"),
    ("w", "weightedAvgPrice"),
    ("Q", "lastQty"),
    ("O", "openTime"),
    ("C", "closeTime"),
    ("F", "firstId"),
    ("L", "lastId"),
    ("n", "count"),
];
const MINI_FIELDS: usize = 6;

/// Formats the 24-hour ticker as an event of type `kind`. `fields` pairs each name in the event with its name
/// in the REST answer.
fn ticker_message(engine: &Engine, symbol: &str, now_ms: i64, kind: &str, fields: &[(&str, &str)]) -> Value {
    let ticker = day_ticker(engine, symbol, now_ms);
    let mut message = json!({"e": kind, "E": now_ms, "s": symbol});
    for (short, long) in fields {
        message[*short] = ticker[*long].clone();
    }
    message
}

/// Returns the messages of the stream `@kline_` with the interval `word`: the current candle, preceded by the
/// one before if that has closed since `previous_ms`.
fn candles(venue: &Venue, symbol: &Symbol, word: &str, previous_ms: i64) -> Vec<Value> {
    let Some(interval) = Interval::parse(word) else { return Vec::new() };
    let current_ms = interval.begin(venue.now_ms());
    let message = |begin_ms: i64| {
        let candle =
            venue.candles(Product::Futures).at(&symbol.name, begin_ms, interval, symbol.opening_price);
        json!({"e": "kline", "E": venue.now_ms(), "s": symbol.name, "k": {
            "t": begin_ms,
            "T": begin_ms + interval.length_ms - 1,
            "s": symbol.name,
            "i": word,
            // The ids of the first and the last trade, which are not stored.
            "f": -1,
            "L": -1,
            "o": show(candle.open),
            "c": show(candle.close),
            "h": show(candle.high),
            "l": show(candle.low),
            "v": show(candle.volume),
            "n": candle.trades,
            "x": begin_ms < current_ms,
            "q": show(candle.quote_volume),
            "V": show(candle.taker_volume),
            "Q": show(candle.taker_quote_volume),
            "B": "0",
        }})
    };

    let closed_ms = (previous_ms < current_ms).then_some(current_ms - interval.length_ms);
    closed_ms.into_iter().chain([current_ms]).map(message).collect()
}
