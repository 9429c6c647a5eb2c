//! The rules of a symbol: the desk's in `exchangeInfo`, and the error for an order that breaks one.

use serde_json::{Value, json};
use tenure_client::v1::{Denial, Instrument};

use crate::order::decimal;
use crate::refusal::{PERMANENT, Refusal};
use crate::rules::{raise, tighten_filter};

/// Tightens the order types and filters of one symbol, so that an order which meets them also passes the
/// desk.
pub(super) fn tighten(symbol: &mut Value, desk: &Instrument) {
    if let Some(Value::Array(types)) = symbol.get_mut("orderTypes") {
        let allowed = desk.order_types().map(|kind| kind.as_str_name().trim_start_matches("ORDER_TYPE_"));
        let allowed: Vec<Value> = allowed.map(Value::from).collect();
        types.retain(|kind| allowed.contains(kind));
    }

    let Some(Value::Array(filters)) = symbol.get_mut("filters") else { return };
    let notional_min = decimal(&desk.notional_min);
    let mut has_notional = false;
    for filter in filters.iter_mut() {
        tighten_filter(filter, desk);
        if matches!(filter["filterType"].as_str(), Some("NOTIONAL" | "MIN_NOTIONAL")) {
            raise(filter, "minNotional", notional_min);
            has_notional = true;
        }
    }

    // The exchange has no minimum, so the desk's is added. The desk checks the notional only of orders with a
    // price.
    if !has_notional && !notional_min.is_zero() {
        let mut filter = json!({"filterType": "MIN_NOTIONAL", "applyToMarket": false, "avgPriceMins": 0});
        raise(&mut filter, "minNotional", notional_min);
        filters.push(filter);
    }
}

/// Returns Binance's error for an order whose field breaks a rule of its symbol.
pub(super) fn broken_rule(field: &str, _: &Denial) -> Option<Refusal> {
    Some(match field {
        "prices" => Refusal::new(PERMANENT, "The relationship of the prices for the orders is not correct."),
        "price" | "stop_price" => Refusal::filter("PRICE_FILTER"),
        "quantity" => Refusal::filter("LOT_SIZE"),
        "notional" => Refusal::filter("NOTIONAL"),
        "trailing_delta_bps" => Refusal::filter("TRAILING_DELTA"),
        _ => return None,
    })
}
