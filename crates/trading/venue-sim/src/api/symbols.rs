//! The endpoint `exchangeInfo`: symbols, filters and rate limits.
//!
//! Other endpoints read their parameters `symbol` and `symbols` with [`requested_symbols`]. An unknown symbol
//! is refused with -1121.

use serde_json::{Value, json};

use crate::amount::show;
use crate::engine::{OrderType, Product, Range, SelfTradePrevention, Symbol, SymbolStatus};
use crate::limits::{AVERAGE_MINUTES, OPEN_LISTS_MAX, TRAILING_DELTA_MAX, TRAILING_DELTA_MIN};
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

const ORDER_TYPES: [OrderType; 7] = [
    OrderType::Limit,
    OrderType::LimitMaker,
    OrderType::Market,
    OrderType::StopLoss,
    OrderType::StopLossLimit,
    OrderType::TakeProfit,
    OrderType::TakeProfitLimit,
];

/// The self-trade prevention of spot symbols.
pub(super) struct SelfTradeRules {
    /// The mode of an order that does not set one.
    pub(super) default: SelfTradePrevention,
    pub(super) allowed: &'static [SelfTradePrevention],
}

/// The rules of live symbols.
const SELF_TRADES_PREVENTED: SelfTradeRules = SelfTradeRules {
    default: SelfTradePrevention::ExpireMaker,
    allowed: &[
        SelfTradePrevention::ExpireTaker,
        SelfTradePrevention::ExpireMaker,
        SelfTradePrevention::ExpireBoth,
        SelfTradePrevention::Decrement,
    ],
};

/// The rules for tests whose account trades with itself.
const SELF_TRADES_ALLOWED: SelfTradeRules = SelfTradeRules {
    default: SelfTradePrevention::None,
    allowed: &[
        SelfTradePrevention::None,
        SelfTradePrevention::ExpireTaker,
        SelfTradePrevention::ExpireMaker,
        SelfTradePrevention::ExpireBoth,
        SelfTradePrevention::Decrement,
    ],
};

pub(super) fn self_trade_rules(venue: &Venue) -> &'static SelfTradeRules {
    if venue.allows_self_trades() { &SELF_TRADES_ALLOWED } else { &SELF_TRADES_PREVENTED }
}

/// Returns the rate limits, and the rules of the symbols that a request selects by name or by status, but not
/// both.
pub(crate) fn exchange_info(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let wanted = requested_symbols(venue, request)?;
    let status = match request.params.text("symbolStatus")? {
        Some(word) => {
            let no_such = || Refusal::new(400, -1122, "Invalid symbolStatus.");
            Some(SymbolStatus::parse(word).ok_or_else(no_such)?)
        }
        None => None,
    };
    if status.is_some() && wanted.is_some() {
        return Err(Refusal::bad_combination());
    }

    let symbols = venue.engine(request.product).symbols().filter(|(symbol, symbol_status)| {
        let is_named = wanted.as_ref().is_none_or(|names| names.contains(&symbol.name));
        is_named && status.is_none_or(|status| status == *symbol_status)
    });
    let mut symbols: Vec<Value> = symbols.map(|(symbol, status)| rules(venue, symbol, status)).collect();
    if request.params.flag("showPermissionSets")? == Some(false) {
        for symbol in &mut symbols {
            symbol["permissionSets"] = json!([]);
        }
    }

    let mut info = json!({
        "timezone": "UTC",
        "serverTime": venue.now_ms(),
        "rateLimits": rate_limits(venue, request.product),
        "exchangeFilters": [],
    });
    // `json!` would copy the rules of all symbols.
    info["symbols"] = Value::Array(symbols);
    Ok(info)
}

/// Returns the symbols of the parameters `symbol` or `symbols`; `None` if neither was sent. Refuses an
/// unknown symbol.
pub(crate) fn requested_symbols(
    venue: &Venue,
    request: &RequestContext<'_>,
) -> Result<Option<Vec<String>>, Refusal> {
    let names: Vec<String> = match (request.params.text("symbol")?, request.params.text("symbols")?) {
        (Some(_), Some(_)) => return Err(Refusal::bad_combination()),
        (None, None) => return Ok(None),
        (Some(name), None) => vec![name.into()],
        (None, Some(list)) => serde_json::from_str(list).map_err(|_| {
            Refusal::illegal("symbols", r#"^\["[A-Z0-9-_.]{1,20}"(,"[A-Z0-9-_.]{1,20}"){0,}\]$"#)
        })?,
    };
    if names.iter().any(|name| venue.engine(request.product).symbol(name).is_none()) {
        return Err(Refusal::bad_symbol());
    }
    Ok(Some(names))
}

/// Formats the rate limits of a product: request weight, raw requests if they are limited, and orders.
pub(crate) fn rate_limits(venue: &Venue, product: Product) -> Vec<Value> {
    let limits = venue.allowance(product);
    let mut rows = vec![json!({
        "rateLimitType": "REQUEST_WEIGHT",
        "interval": "MINUTE",
        "intervalNum": 1,
        "limit": limits.weight_per_minute,
    })];
    rows.extend(limits.raw_requests_per_5_minutes.map(|limit| {
        json!({"rateLimitType": "RAW_REQUESTS", "interval": "MINUTE", "intervalNum": 5, "limit": limit})
    }));
    rows.extend(limits.orders().iter().map(|(interval, limit)| {
        json!({
            "rateLimitType": "ORDERS",
            "interval": interval.unit,
            "intervalNum": interval.number,
            "limit": limit,
        })
    }));
    rows
}

/// Formats one symbol of `exchangeInfo`.
fn rules(venue: &Venue, symbol: &Symbol, status: SymbolStatus) -> Value {
    let prevention = self_trade_rules(venue);
    json!({
        "symbol": symbol.name,
        "status": status.as_str(),
        "baseAsset": symbol.base,
        "baseAssetPrecision": 8,
        "quoteAsset": symbol.quote,
        "quotePrecision": 8,
        "quoteAssetPrecision": 8,
        "baseCommissionPrecision": 8,
        "quoteCommissionPrecision": 8,
        "orderTypes": ORDER_TYPES.map(OrderType::as_str),
        "icebergAllowed": false,
        "ocoAllowed": true,
        "otoAllowed": false,
        "opoAllowed": false,
        "quoteOrderQtyMarketAllowed": true,
        "allowTrailingStop": true,
        "cancelReplaceAllowed": true,
        "amendAllowed": false,
        "pegInstructionsAllowed": false,
        "isSpotTradingAllowed": true,
        "isMarginTradingAllowed": false,
        "filters": filters(symbol),
        "permissions": [],
        "permissionSets": [["SPOT"]],
        "defaultSelfTradePreventionMode": prevention.default.as_str(),
        "allowedSelfTradePreventionModes":
            prevention.allowed.iter().map(|mode| mode.as_str()).collect::<Vec<_>>(),
    })
}

/// Formats the limits on a symbol's orders, which Binance calls filters.
fn filters(symbol: &Symbol) -> Value {
    let lot = |filter: &str, range: &Range| {
        json!({
            "filterType": filter,
            "minQty": show(range.min),
            "maxQty": show(range.max),
            "stepSize": show(range.step),
        })
    };
    let percent = &symbol.percent;
    json!([
        {
            "filterType": "PRICE_FILTER",
            "minPrice": show(symbol.price.min),
            "maxPrice": show(symbol.price.max),
            "tickSize": show(symbol.price.step),
        },
        lot("LOT_SIZE", &symbol.lot),
        lot("MARKET_LOT_SIZE", &symbol.market_lot),
        {
            "filterType": "TRAILING_DELTA",
            "minTrailingAboveDelta": TRAILING_DELTA_MIN,
            "maxTrailingAboveDelta": TRAILING_DELTA_MAX,
            "minTrailingBelowDelta": TRAILING_DELTA_MIN,
            "maxTrailingBelowDelta": TRAILING_DELTA_MAX,
        },
        {
            "filterType": "PERCENT_PRICE_BY_SIDE",
            "bidMultiplierUp": percent.bid_up.to_string(),
            "bidMultiplierDown": percent.bid_down.to_string(),
            "askMultiplierUp": percent.ask_up.to_string(),
            "askMultiplierDown": percent.ask_down.to_string(),
            "avgPriceMins": AVERAGE_MINUTES,
        },
        {
            "filterType": "NOTIONAL",
            "minNotional": show(symbol.notional_min),
            "applyMinToMarket": true,
            "maxNotional": show(symbol.notional_max),
            "applyMaxToMarket": false,
            "avgPriceMins": AVERAGE_MINUTES,
        },
        {"filterType": "MAX_NUM_ORDERS", "maxNumOrders": symbol.orders_max},
        {"filterType": "MAX_NUM_ORDER_LISTS", "maxNumOrderLists": OPEN_LISTS_MAX},
        {"filterType": "MAX_NUM_ALGO_ORDERS", "maxNumAlgoOrders": symbol.algo_orders_max},
    ])
}
