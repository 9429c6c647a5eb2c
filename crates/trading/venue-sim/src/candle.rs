//! Candles (OHLCV): trades aggregated by minute, and combined into longer intervals on request.
//!
//! Each public trade is recorded here, for the `klines` endpoints. Example: trades at 10 and 14 in one
//! minute, at 8 in the next and at 9 two minutes later give a five-minute candle with open 10, high 14, low 8
//! and close 9. Beyond a week of minutes with trades the oldest are dropped.

use std::collections::BTreeMap;

use rust_decimal::Decimal;

use crate::amount::add;
use crate::engine::Trade;
use crate::limits::CANDLES_KEPT;

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;
/// The first Monday after 1970-01-01, which was a Thursday: weeks start on Monday.
const FIRST_MONDAY_MS: i64 = 4 * DAY_MS;

/// The trades of a symbol in one interval.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Candle {
    pub(crate) open: Decimal,
    pub(crate) high: Decimal,
    pub(crate) low: Decimal,
    pub(crate) close: Decimal,
    pub(crate) volume: Decimal,
    pub(crate) quote_volume: Decimal,
    /// The part of the volume that takers bought.
    pub(crate) taker_volume: Decimal,
    pub(crate) taker_quote_volume: Decimal,
    pub(crate) trades: u64,
}

/// A candle length, with the offset of the first candle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Interval {
    pub(crate) length_ms: i64,
    offset_ms: i64,
}

impl Interval {
    pub(crate) const MINUTE: Interval = Interval { length_ms: MINUTE_MS, offset_ms: 0 };

    /// Parses a Binance interval. Those of one second and of one month are not supported.
    pub(crate) fn parse(word: &str) -> Option<Interval> {
        let length_ms = match word {
            "1m" => MINUTE_MS,
            "3m" => 3 * MINUTE_MS,
            "5m" => 5 * MINUTE_MS,
            "15m" => 15 * MINUTE_MS,
            "30m" => 30 * MINUTE_MS,
            "1h" => HOUR_MS,
            "2h" => 2 * HOUR_MS,
            "4h" => 4 * HOUR_MS,
            "6h" => 6 * HOUR_MS,
            "8h" => 8 * HOUR_MS,
            "12h" => 12 * HOUR_MS,
            "1d" => DAY_MS,
            "3d" => 3 * DAY_MS,
            "1w" => 7 * DAY_MS,
            _ => return None,
        };
        Some(Interval { length_ms, offset_ms: if word == "1w" { FIRST_MONDAY_MS } else { 0 } })
    }

    /// Returns the start of the candle that contains `at_ms`.
    pub(crate) fn begin(self, at_ms: i64) -> i64 {
        at_ms - (at_ms - self.offset_ms).rem_euclid(self.length_ms)
    }
}

/// One-minute candles of each symbol, only for minutes with trades.
#[derive(Clone, Debug, Default)]
pub(crate) struct Candles(BTreeMap<String, BTreeMap<i64, Candle>>);

impl Candles {
    pub(crate) fn record(&mut self, trade: &Trade) {
        self.merge(&trade.symbol, trade.at_ms, Candle::of(trade));
    }

    /// Records a price without volume.
    pub(crate) fn record_price(&mut self, symbol: &str, at_ms: i64, price: Decimal) {
        self.merge(symbol, at_ms, Candle::flat(price));
    }

    /// Merges `next` into the symbol's candle for the minute of `at_ms`. Drops the oldest minute beyond the
    /// limit.
    fn merge(&mut self, symbol: &str, at_ms: i64, next: Candle) {
        let minutes = self.0.entry(symbol.into()).or_default();
        let minute = at_ms - at_ms.rem_euclid(MINUTE_MS);
        minutes.entry(minute).and_modify(|candle| candle.extend(&next)).or_insert(next);
        if minutes.len() > CANDLES_KEPT {
            minutes.pop_first();
        }
    }

    /// Returns the candle that starts at `begin_ms`. A candle without trades is flat at the last price before
    /// it, or at `opening` if there is none.
    pub(crate) fn at(&self, symbol: &str, begin_ms: i64, interval: Interval, opening: Decimal) -> Candle {
        let Some(minutes) = self.0.get(symbol) else { return Candle::flat(opening) };
        let mut within = minutes.range(begin_ms..begin_ms + interval.length_ms).map(|(_, candle)| candle);
        let Some(first) = within.next() else {
            let before = minutes.range(..begin_ms).next_back();
            return Candle::flat(before.map_or(opening, |(_, candle)| candle.close));
        };
        let mut candle = *first;
        within.for_each(|next| candle.extend(next));
        candle
    }
}

impl Candle {
    fn flat(price: Decimal) -> Candle {
        Candle { open: price, high: price, low: price, close: price, ..Candle::default() }
    }

    /// Returns the candle of a single trade.
    fn of(trade: &Trade) -> Candle {
        let taken = |amount| if trade.is_buyer_maker { Decimal::ZERO } else { amount };
        Candle {
            volume: trade.quantity,
            quote_volume: trade.quote,
            taker_volume: taken(trade.quantity),
            taker_quote_volume: taken(trade.quote),
            trades: 1,
            ..Candle::flat(trade.price)
        }
    }

    /// Merges the candle that follows directly.
    fn extend(&mut self, next: &Candle) {
        self.high = self.high.max(next.high);
        self.low = self.low.min(next.low);
        self.close = next.close;
        self.volume = add(self.volume, next.volume);
        self.quote_volume = add(self.quote_volume, next.quote_volume);
        self.taker_volume = add(self.taker_volume, next.taker_volume);
        self.taker_quote_volume = add(self.taker_quote_volume, next.taker_quote_volume);
        self.trades += next.trades;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trade(at_ms: i64, price: i64, is_buyer_maker: bool) -> Trade {
        let (price, quantity) = (Decimal::from(price), Decimal::TWO);
        let quote = price * quantity;
        Trade { id: 1, symbol: "S".into(), price, quantity, quote, at_ms, is_buyer_maker }
    }

    #[test]
    fn minutes_merge_and_gaps_are_flat() {
        let mut candles = Candles::default();
        for (at_ms, price, is_buyer_maker) in
            [(1_000, 10, false), (2_000, 14, true), (61_000, 8, false), (200_000, 9, false)]
        {
            candles.record(&trade(at_ms, price, is_buyer_maker));
        }

        // Returns "open high low close", the number of trades, and the volume that takers bought.
        let at = |begin_ms, word| {
            let interval = Interval::parse(word).unwrap();
            let candle = candles.at("S", begin_ms, interval, Decimal::ONE);
            let prices = [candle.open, candle.high, candle.low, candle.close];
            (prices.map(|price| price.to_string()).join(" "), candle.trades, candle.taker_volume.to_string())
        };
        assert_eq!(at(0, "1m"), ("10 14 10 14".into(), 2, "2".into()));
        assert_eq!(at(60_000, "1m"), ("8 8 8 8".into(), 1, "2".into()));
        assert_eq!(at(120_000, "1m"), ("8 8 8 8".into(), 0, "0".into()));
        assert_eq!(at(0, "5m"), ("10 14 8 9".into(), 4, "6".into()));
        assert_eq!(at(-60_000, "1m"), ("1 1 1 1".into(), 0, "0".into()));
    }

    #[test]
    fn weeks_start_on_monday() {
        // 2023-11-14 was a Tuesday.
        let week = Interval::parse("1w").unwrap();
        assert_eq!(week.begin(1_700_000_000_000), 1_699_833_600_000);
        assert_eq!(Interval::parse("1s"), None);
    }
}
