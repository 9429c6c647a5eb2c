//! `exchangeInfo`: the exchange's rules of each symbol, tightened by those of the desk, which is the cluster's configuration of
//! trading. Binance calls such a rule a *filter*.
//!
//! A bot rounds prices and quantities by this answer. Its order must pass the desk and then the exchange, so the answer has the
//! stricter of each rule. It never loosens one, and an answer that needs no change is passed on as it is.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;

use bytes::Bytes;
use flate2::read::GzDecoder;
use rust_decimal::Decimal;
use serde::Deserialize;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};
use tenure_client::v1::{self, Instrument};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use venue::RawAnswer;
use venue::limits::DOWNLOAD_BYTES_MAX;

use crate::Port;
use crate::cluster::{Deadline, desk};
use crate::limits::RULES_WAIT;
use crate::order::decimal;
use crate::refusal::Refusal;

/// Binance writes each number of a filter with so many digits after the point.
const DIGITS: usize = 8;

/// The desk's rules at one venue, by symbol.
pub(crate) type Rules = Arc<BTreeMap<String, Instrument>>;

impl Port {
    /// Forwards a request for `exchangeInfo`, and puts the desk's rules into the answer.
    pub(crate) async fn exchange_info<'a>(
        &self,
        path: &str,
        parameters: impl Iterator<Item = (&'a str, &'a str)>,
        accepts_gzip: bool,
    ) -> Result<RawAnswer, Refusal> {
        let (answer, rules) =
            tokio::join!(self.exchange.read(path, parameters, accepts_gzip), self.current_rules());
        let answer = answer?;

        // The rules of all symbols take many megabytes, and this thread also serves the bot's orders.
        let original = answer.clone();
        Ok(match spawn_blocking(move || tightened_body(&original, &rules)).await {
            Ok(Some(body)) => RawAnswer { body, is_gzip: false, ..answer },
            Ok(None) | Err(_) => answer,
        })
    }

    /// Returns the desk's rules. Market data needs no quorum, so without an answer the last rules count.
    pub(crate) async fn current_rules(&self) -> Rules {
        if let Ok(Ok(desk)) = timeout(RULES_WAIT, desk(&self.client, Deadline::from_now())).await {
            *self.rules.lock() = of_venue(desk, &self.exchange.venue);
        }
        self.rules.lock().clone()
    }
}

/// Returns the desk's rules at one venue.
pub(crate) fn of_venue(desk: v1::Configuration, venue_id: &str) -> Rules {
    let instruments =
        desk.venues.into_iter().filter(|venue| venue.id == venue_id).flat_map(|venue| venue.symbols);
    Arc::new(instruments.map(|instrument| (instrument.symbol.clone(), instrument)).collect())
}

/// Returns the JSON of an answer with the desk's rules; `None` if they change nothing, or if the answer lists no symbols.
fn tightened_body(answer: &RawAnswer, rules: &Rules) -> Option<Bytes> {
    #[derive(Deserialize)]
    struct Named {
        symbol: String,
    }

    // Only the desk's symbols are parsed in full.
    let body = if answer.is_gzip { decompress(&answer.body)? } else { answer.body.clone() };
    let mut info: BTreeMap<String, &RawValue> = serde_json::from_slice(&body).ok()?;
    let mut symbols: Vec<Box<RawValue>> = serde_json::from_str(info.get("symbols")?.get()).ok()?;

    let mut has_changed = false;
    for listed in &mut symbols {
        let Named { symbol } = serde_json::from_str(listed.get()).ok()?;
        let Some(desk) = rules.get(&symbol) else { continue };

        let original: Value = serde_json::from_str(listed.get()).ok()?;
        let mut tightened = original.clone();
        tighten(&mut tightened, desk);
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

/// Decompresses a gzip body. One beyond the limit is cut off, and then fails to parse as JSON.
fn decompress(body: &[u8]) -> Option<Bytes> {
    let mut plain = Vec::new();
    GzDecoder::new(body).take(DOWNLOAD_BYTES_MAX as u64).read_to_end(&mut plain).ok()?;
    Some(plain.into())
}

/// Tightens the order types and filters of one symbol, so that an order which meets them also passes the desk.
fn tighten(symbol: &mut Value, desk: &Instrument) {
    if let Some(Value::Array(types)) = symbol.get_mut("orderTypes") {
        let allowed = desk.order_types().map(|kind| kind.as_str_name().trim_start_matches("ORDER_TYPE_"));
        let allowed: Vec<Value> = allowed.map(Value::from).collect();
        types.retain(|kind| allowed.contains(kind));
    }

    let Some(Value::Array(filters)) = symbol.get_mut("filters") else { return };
    let notional_min = decimal(&desk.notional_min);
    let mut has_notional = false;
    for filter in filters.iter_mut() {
        match filter["filterType"].as_str() {
            Some("PRICE_FILTER") => {
                tighten_increment(filter, ["tickSize", "minPrice"], decimal(&desk.tick), Decimal::ZERO);
            }
            Some("LOT_SIZE") => {
                let quantity_min = decimal(&desk.quantity_min);
                tighten_increment(filter, ["stepSize", "minQty"], decimal(&desk.step), quantity_min);
                set(filter, "maxQty", get(filter, "maxQty").min(decimal(&desk.quantity_max)));
            }
            Some("NOTIONAL" | "MIN_NOTIONAL") => {
                set(filter, "minNotional", get(filter, "minNotional").max(notional_min));
                has_notional = true;
            }
            _ => {}
        }
    }

    // The exchange has no minimum, so the desk's is added. The desk checks the notional only of orders with a price.
    if !has_notional && !notional_min.is_zero() {
        let mut filter = json!({"filterType": "MIN_NOTIONAL", "applyToMarket": false, "avgPriceMins": 0});
        set(&mut filter, "minNotional", notional_min);
        filters.push(filter);
    }
}

/// Sets a tick or a step that fits both sides, and the least multiple of it that passes both minimums.
fn tighten_increment(filter: &mut Value, fields: [&str; 2], desk_increment: Decimal, desk_min: Decimal) {
    let [increment_field, min_field] = fields;
    let Some(increment) = least_common_multiple(get(filter, increment_field), desk_increment) else { return };
    set(filter, increment_field, increment);

    let min = get(filter, min_field).max(desk_min);
    if let Some(increments) = min.checked_div(increment) {
        set(filter, min_field, increments.ceil().saturating_mul(increment));
    }
}

/// Returns the least increment that is a multiple of both; `None` if it overflows. The exchange's is zero if it has no such rule.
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
fn get(filter: &Value, field: &str) -> Decimal {
    decimal(filter[field].as_str().unwrap_or_default())
}

/// Sets a number of a filter. If it does not change, the exchange's text stays.
fn set(filter: &mut Value, field: &str, number: Decimal) {
    if get(filter, field) != number {
        let digits = DIGITS.max(number.normalize().scale() as usize);
        filter[field] = format!("{number:.digits$}").into();
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use tenure_client::v1::OrderType;

    use super::*;

    fn listed(symbol: &str) -> Value {
        json!({"symbol": symbol, "orderTypes": ["LIMIT", "MARKET"], "filters": [
            {"filterType": "PRICE_FILTER", "minPrice": "0.02000000", "tickSize": "0.02000000"},
            {"filterType": "LOT_SIZE", "minQty": "0.00100000", "maxQty": "900.00000000", "stepSize": "0.00100000"},
        ]})
    }

    fn answer() -> RawAnswer {
        let info = json!({"timezone": "UTC", "symbols": [listed("BTCUSDT"), listed("ETHUSDT")]});
        RawAnswer { status: 200, body: info.to_string().into(), ..RawAnswer::default() }
    }

    /// Returns a desk whose BTCUSDT allows more than the exchange in every rule, but for `change`.
    fn rules(change: impl FnOnce(&mut Instrument)) -> Rules {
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
        Arc::new([("BTCUSDT".to_owned(), desk)].into())
    }

    #[test]
    fn looser_desk_changes_nothing() {
        assert_eq!(tightened_body(&answer(), &rules(|_| ())), None);
    }

    #[test]
    fn error_is_passed_on() {
        let refusal = RawAnswer { status: 400, body: r#"{"code": -1121}"#.into(), ..RawAnswer::default() };
        assert_eq!(tightened_body(&refusal, &rules(|desk| desk.tick = "1".into())), None);
    }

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
            let info: Value = serde_json::from_slice(&tightened_body(&answer, &rules).unwrap()).unwrap();
            assert_eq!(info, json!({"timezone": "UTC", "symbols": [tightened, listed("ETHUSDT")]}));
        }
    }
}
