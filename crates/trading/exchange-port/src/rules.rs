//! `exchangeInfo`: the exchange's rules of each symbol, tightened by those of the desk. Binance calls such a
//! rule a *filter*.
//!
//! A bot rounds prices and quantities by this answer. Its order must pass the desk and then the exchange, so
//! the answer has the stricter of each rule. It never loosens one, and an answer that needs no change is
//! passed on as it is.
//!
//! A bot with a dynamic pair list chooses among the symbols that are listed as trading. So only the *offered*
//! ones keep that status.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;

use bytes::Bytes;
use flate2::read::GzDecoder;
use rust_decimal::Decimal;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};
use tenure_client::v1::Instrument;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use venue::RawAnswer;
use venue::limits::DOWNLOAD_BYTES_MAX;

use crate::Port;
use crate::cluster::Deadline;
use crate::desk::Desk;
use crate::dialect::Dialect;
use crate::limits::DESK_WAIT;
use crate::order::decimal;
use crate::refusal::Refusal;

/// The digits after the point in a filter that the port adds, as Binance Spot writes them.
const DIGITS: usize = 8;

/// The asset in which Binance takes fees if the account's owner has chosen so.
const FEE_ASSET: &str = "BNB";

impl Port {
    /// Forwards a request for `exchangeInfo`, and puts the desk's rules into the answer.
    pub(crate) async fn exchange_info<'a>(
        &self,
        path: &str,
        parameters: impl Iterator<Item = (&'a str, &'a str)>,
        accepts_gzip: bool,
    ) -> Result<RawAnswer, Refusal> {
        let read = self.exchange.read(path, parameters, accepts_gzip);
        let (answer, desk, in_use) = tokio::join!(read, self.current_desk(), self.symbols_in_use());
        let answer = answer?;
        let offered = offered_symbols(&desk, in_use);

        // The rules of all symbols take many megabytes, and this thread also serves the bot's orders.
        let original = answer.clone();
        let dialect = self.dialect;
        Ok(match spawn_blocking(move || tightened_body(&original, &desk, &offered, dialect)).await {
            Ok(Some(body)) => RawAnswer { body, is_gzip: false, ..answer },
            // Nothing needs a change, or the task has panicked. The exchange's own rules are then passed on.
            Ok(None) | Err(_) => answer,
        })
    }

    /// Returns the symbols in which the strategy has an open order or a position. Market data needs no
    /// quorum, so without an answer only the orders count.
    async fn symbols_in_use(&self) -> BTreeSet<String> {
        let mut symbols = BTreeSet::from_iter(self.view.unclosed().iter().map(|it| it.terms.symbol.clone()));
        if let Ok(Ok(positions)) = timeout(DESK_WAIT, self.own_positions(Deadline::from_now())).await {
            let open = positions.into_iter().filter(|position| !decimal(&position.quantity).is_zero());
            symbols.extend(open.map(|position| position.symbol));
        }
        symbols
    }
}

/// Returns the symbols that a bot needs: those that its strategy may trade or still uses, and those that
/// price their fees.
fn offered_symbols(desk: &Desk, mut in_use: BTreeSet<String>) -> BTreeSet<String> {
    in_use.extend(desk.symbols.iter().cloned());
    let instruments = in_use.iter().filter_map(|symbol| desk.rules.get(symbol));
    let of_fees = BTreeSet::from_iter(instruments.map(|it| format!("{FEE_ASSET}{}", it.quote)));
    &in_use | &of_fees
}

/// Returns the JSON of an answer with the desk's rules; `None` if they change nothing, or if the answer lists
/// no symbols.
fn tightened_body(
    answer: &RawAnswer,
    desk: &Desk,
    offered: &BTreeSet<String>,
    dialect: &Dialect,
) -> Option<Bytes> {
    #[derive(Deserialize)]
    struct Named {
        symbol: String,
        #[serde(default)]
        status: String,
    }

    // Only the desk's symbols are parsed in full.
    let body = if answer.is_gzip { decompress(&answer.body)? } else { answer.body.clone() };
    let mut info: BTreeMap<String, &RawValue> = serde_json::from_slice(&body).ok()?;
    let mut symbols: Vec<Box<RawValue>> = serde_json::from_str(info.get("symbols")?.get()).ok()?;

    let mut has_changed = false;
    for listed in &mut symbols {
        let Named { symbol, status } = serde_json::from_str(listed.get()).ok()?;
        if status == "TRADING" && !offered.contains(&symbol) {
            *listed = with_status(listed, dialect.idle_status).ok()?;
            has_changed = true;
        }

        let Some(instrument) = desk.rules.get(&symbol) else { continue };

        let original: Value = serde_json::from_str(listed.get()).ok()?;
        let mut tightened = original.clone();
        (dialect.tighten)(&mut tightened, instrument);
        if tightened != original {
            *listed = to_raw_value(&tightened).ok()?;
            has_changed = true;
        }
    }
    if !has_changed {
        return None;
    }

    let symbols = to_raw_value(&symbols).ok()?;
    info.insert("symbols".into(), &symbols);
    serde_json::to_vec(&info).ok().map(Bytes::from)
}

/// Returns a symbol of the answer with another status.
fn with_status(listed: &RawValue, status: &str) -> serde_json::Result<Box<RawValue>> {
    let status = to_raw_value(status)?;
    let mut fields: BTreeMap<String, &RawValue> = serde_json::from_str(listed.get())?;
    fields.insert("status".into(), &status);
    to_raw_value(&fields)
}

/// Decompresses a gzip body. One beyond the limit is cut off, and then fails to parse as JSON.
fn decompress(body: &[u8]) -> Option<Bytes> {
    let mut plain = Vec::new();
    GzDecoder::new(body).take(DOWNLOAD_BYTES_MAX as u64).read_to_end(&mut plain).ok()?;
    Some(plain.into())
}

/// Tightens a filter of prices or of quantities. All dialects have these.
pub(crate) fn tighten_filter(filter: &mut Value, desk: &Instrument) {
    match filter["filterType"].as_str() {
        Some("PRICE_FILTER") => {
            // The desk has no minimum price, so its minimum is zero.
            tighten_increment(filter, ["tickSize", "minPrice"], decimal(&desk.tick), Decimal::ZERO);
        }
        Some("LOT_SIZE") => tighten_quantities(filter, desk),
        _ => {}
    }
}

/// Tightens the step, the minimum and the maximum of a filter of quantities.
pub(crate) fn tighten_quantities(filter: &mut Value, desk: &Instrument) {
    tighten_increment(filter, ["stepSize", "minQty"], decimal(&desk.step), decimal(&desk.quantity_min));
    set_number(filter, "maxQty", number_in(filter, "maxQty").min(decimal(&desk.quantity_max)));
}

/// Raises a number of a filter to a minimum of the desk.
pub(crate) fn raise(filter: &mut Value, field: &str, desk_min: Decimal) {
    set_number(filter, field, number_in(filter, field).max(desk_min));
}

/// Sets a tick or a step that fits both the exchange and the desk, and a minimum that is the least multiple
/// of it which passes both minimums. `fields` names the increment and the minimum in the filter.
fn tighten_increment(filter: &mut Value, fields: [&str; 2], desk_increment: Decimal, desk_min: Decimal) {
    let [increment_field, min_field] = fields;
    let Some(increment) = least_common_multiple(number_in(filter, increment_field), desk_increment) else {
        return;
    };
    set_number(filter, increment_field, increment);

    let min = number_in(filter, min_field).max(desk_min);
    if let Some(increments) = min.checked_div(increment) {
        set_number(filter, min_field, increments.ceil().saturating_mul(increment));
    }
}

/// Returns the least increment that is a multiple of both; `None` if it overflows. The exchange's is zero if
/// it has no such rule.
fn least_common_multiple(exchange: Decimal, desk: Decimal) -> Option<Decimal> {
    if exchange.is_zero() {
        return Some(desk);
    }

    // Euclid's algorithm leaves the greatest common divisor.
    let mut divisor = exchange;
    let mut rest = desk;
    while !rest.is_zero() {
        (divisor, rest) = (rest, divisor.checked_rem(rest)?);
    }
    exchange.checked_div(divisor)?.checked_mul(desk)
}

/// Returns a number of a filter; zero if it is missing.
fn number_in(filter: &Value, field: &str) -> Decimal {
    decimal(filter[field].as_str().unwrap_or_default())
}

/// Sets a number of a filter. If it does not change, the exchange's text stays.
///
/// It keeps the exchange's digits after the point, because bots take those of the tick and the step for the
/// symbol's precision.
fn set_number(filter: &mut Value, field: &str, number: Decimal) {
    if number_in(filter, field) != number {
        let present = filter[field].as_str().map_or(DIGITS, |text| decimal(text).scale() as usize);
        let digits = present.max(number.normalize().scale() as usize);
        filter[field] = format!("{number:.digits$}").into();
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use serde_json::json;
    use tenure_client::v1::OrderType;

    use super::*;
    use crate::{spot, usdm};

    /// Returns a symbol as the exchange lists it.
    fn listed(symbol: &str) -> Value {
        json!({"symbol": symbol, "orderTypes": ["LIMIT", "MARKET"], "filters": [
            {"filterType": "PRICE_FILTER", "minPrice": "0.02000000", "tickSize": "0.02000000"},
            {"filterType": "LOT_SIZE", "minQty": "0.00100000", "maxQty": "900.00000000", "stepSize": "0.00100000"},
        ]})
    }

    /// Returns the exchange's answer with two such symbols, of which the desk has only BTCUSDT.
    fn answer() -> RawAnswer {
        let info = json!({"timezone": "UTC", "symbols": [listed("BTCUSDT"), listed("ETHUSDT")]});
        RawAnswer { status: 200, body: info.to_string().into(), ..RawAnswer::default() }
    }

    /// Returns a desk whose BTCUSDT allows more than the exchange in every rule, but for `change`.
    fn rules(change: impl FnOnce(&mut Instrument)) -> Desk {
        let mut desk = Instrument {
            tick: "0.01".into(),
            step: "0.0001".into(),
            quantity_min: "0.0001".into(),
            quantity_max: "9000".into(),
            notional_min: "0".into(),
            order_types: [OrderType::Limit, OrderType::Market, OrderType::StopLoss].map(Into::into).into(),
            ..Instrument::default()
        };
        change(&mut desk);
        Desk { rules: [("BTCUSDT".to_owned(), desk)].into(), ..Desk::default() }
    }

    fn with_rules(answer: &RawAnswer, desk: &Desk, dialect: &Dialect) -> Option<Bytes> {
        tightened_body(answer, desk, &BTreeSet::new(), dialect)
    }

    /// The strategy may trade BTCUSDT and LTCUSDT, of which the exchange has halted the second. It still has
    /// a position in ETHUSDT.
    #[test]
    fn only_needed_symbols_are_trading() {
        let symbols = ["BTCUSDT", "ETHUSDT", "BNBUSDT", "BNBBTC", "SOLUSDT", "LTCUSDT"].map(|symbol| {
            json!({"symbol": symbol, "status": if symbol == "LTCUSDT" { "HALT" } else { "TRADING" }})
        });
        let answer = RawAnswer { body: json!({"symbols": symbols}).to_string().into(), ..answer() };
        let may_trade = ["BTCUSDT", "LTCUSDT"].map(String::from).into();
        let desk = Desk { symbols: may_trade, ..rules(|desk| desk.quote = "USDT".into()) };
        let offered = offered_symbols(&desk, ["ETHUSDT".into()].into());

        for (dialect, idle) in [(&spot::DIALECT, "BREAK"), (&usdm::DIALECT, "PENDING_TRADING")] {
            let body = tightened_body(&answer, &desk, &offered, dialect).unwrap();
            let info: Value = serde_json::from_slice(&body).unwrap();
            let statuses = Vec::from_iter(info["symbols"].as_array().unwrap().iter().map(|it| &it["status"]));
            assert_eq!(statuses, ["TRADING", "TRADING", "TRADING", idle, idle, "HALT"]);
        }
    }

    #[test]
    fn looser_desk_changes_nothing() {
        assert_eq!(with_rules(&answer(), &rules(|_| ()), &spot::DIALECT), None);
    }

    #[test]
    fn error_is_passed_on() {
        let refusal = RawAnswer { status: 400, body: r#"{"code": -1121}"#.into(), ..RawAnswer::default() };
        assert_eq!(with_rules(&refusal, &rules(|desk| desk.tick = "1".into()), &spot::DIALECT), None);
    }

    /// Futures have their own words for order types, and fewer digits. The tightened rules must keep both.
    #[test]
    fn futures_keep_words_and_precision() {
        let symbol = |types: &[&str], times: &[&str], [tick, step, min, max, notional]: [&str; 5]| {
            json!({"symbol": "BTCUSDT", "orderTypes": types, "timeInForce": times, "filters": [
                {"filterType": "PRICE_FILTER", "minPrice": "1.00", "tickSize": tick},
                {"filterType": "MARKET_LOT_SIZE", "minQty": min, "maxQty": max, "stepSize": step},
                {"filterType": "MIN_NOTIONAL", "notional": notional},
            ]})
        };
        let types = ["LIMIT", "STOP", "STOP_MARKET", "TRAILING_STOP_MARKET"];
        let listed = symbol(&types, &["GTC", "GTX", "GTD", "RPI"], ["0.10", "0.001", "0.001", "120", "5"]);
        let answer = RawAnswer { body: json!({"symbols": [listed]}).to_string().into(), ..answer() };
        let rules = rules(|desk| {
            desk.tick = "0.5".into();
            desk.step = "0.01".into();
            desk.quantity_max = "2".into();
            desk.notional_min = "20".into();
        });

        let info: Value =
            serde_json::from_slice(&with_rules(&answer, &rules, &usdm::DIALECT).unwrap()).unwrap();
        let types = ["LIMIT", "STOP_MARKET", "TRAILING_STOP_MARKET"];
        let tightened = symbol(&types, &["GTC", "GTD"], ["0.50", "0.010", "0.010", "2", "20"]);
        assert_eq!(info["symbols"][0], tightened);
    }

    /// The ticks 0.02 and 0.05 give 0.10, their least common multiple. The minimum quantity 0.015 is rounded
    /// up to a whole step. A compressed answer gives the same result.
    #[test]
    fn stricter_rules_are_published() {
        let rules = rules(|desk| {
            desk.tick = "0.05".into();
            desk.step = "0.01".into();
            desk.quantity_min = "0.015".into();
            desk.quantity_max = "2".into();
            desk.notional_min = "20".into();
            desk.order_types = vec![OrderType::Limit.into()];
        });
        let tightened = json!({"symbol": "BTCUSDT", "orderTypes": ["LIMIT"], "filters": [
            {"filterType": "PRICE_FILTER", "minPrice": "0.10000000", "tickSize": "0.10000000"},
            {"filterType": "LOT_SIZE", "minQty": "0.02000000", "maxQty": "2.00000000", "stepSize": "0.01000000"},
            {"filterType": "MIN_NOTIONAL", "minNotional": "20.00000000", "applyToMarket": false, "avgPriceMins": 0},
        ]});

        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(&answer().body).unwrap();
        let compressed = RawAnswer { body: gzip.finish().unwrap().into(), is_gzip: true, ..answer() };

        for answer in [answer(), compressed] {
            let info: Value =
                serde_json::from_slice(&with_rules(&answer, &rules, &spot::DIALECT).unwrap()).unwrap();
            assert_eq!(info, json!({"timezone": "UTC", "symbols": [tightened, listed("ETHUSDT")]}));
        }
    }
}
