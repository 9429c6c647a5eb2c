//! The wallet endpoints that trading clients call.
//!
//! These endpoints change nothing. The histories are in [`history`](super::history).

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::history::plain;
use super::symbols::requested_symbols;
use crate::amount::{add, show};
use crate::engine::{Balance, Product, Symbol};
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

pub(crate) fn system_status(venue: &Venue) -> Value {
    if venue.is_in_maintenance() {
        json!({"status": 1, "msg": "system maintenance"})
    } else {
        json!({"status": 0, "msg": "normal"})
    }
}

/// Returns every asset, without networks, because nothing can be withdrawn.
pub(crate) fn coins(venue: &mut Venue, request: &RequestContext<'_>) -> Value {
    let symbols = venue.engine(Product::Spot).symbols();
    let assets: BTreeSet<String> =
        symbols.flat_map(|(symbol, _)| [symbol.base.clone(), symbol.quote.clone()]).collect();
    let holdings = venue.memory(Product::Spot).holdings(request.account()).cloned().unwrap_or_default();
    let coin = |asset: &String| {
        let balance = holdings.balances.get(asset).copied().unwrap_or_default();
        json!({
            "coin": asset,
            "name": asset,
            "depositAllEnable": false,
            "withdrawAllEnable": false,
            "free": show(balance.free),
            "locked": show(balance.locked),
            "freeze": "0",
            "ipoable": "0",
            "ipoing": "0",
            "storage": "0",
            "withdrawing": "0",
            "isLegalMoney": false,
            "trading": true,
            "networkList": [],
        })
    };
    assets.iter().map(coin).collect()
}

/// Returns the commission rates of all symbols, or of the requested one.
pub(crate) fn trade_fees(venue: &Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let wanted = requested_symbols(venue, request)?;
    let rates = venue.engine(Product::Spot).commission();
    let fees = |symbol: &Symbol| {
        json!({
            "symbol": symbol.name,
            "makerCommission": show(rates.maker),
            "takerCommission": show(rates.taker),
        })
    };
    let symbols = venue.engine(Product::Spot).symbols().map(|(symbol, _)| symbol);
    Ok(symbols
        .filter(|symbol| wanted.as_ref().is_none_or(|names| names.contains(&symbol.name)))
        .map(fees)
        .collect())
}

/// Returns the balances that are not zero. Their value in BTC is not computed.
pub(crate) fn user_assets(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let row = |(asset, balance): (&String, &Balance)| {
        json!({
            "asset": asset,
            "free": plain(balance.free),
            "locked": plain(balance.locked),
            "freeze": "0",
            "withdrawing": "0",
            "ipoable": "0",
            "btcValuation": "0",
        })
    };

    let wanted = request.params.text("asset")?;
    let holdings = venue.memory(Product::Spot).holdings(request.account());
    let balances = holdings.into_iter().flat_map(|holdings| &holdings.balances);
    let held = balances.filter(|(asset, balance)| {
        wanted.is_none_or(|wanted| wanted == *asset) && !add(balance.free, balance.locked).is_zero()
    });
    Ok(held.map(row).collect())
}

/// Returns the permissions of the request's API key.
pub(crate) fn key_permissions(venue: &Venue, request: &RequestContext<'_>) -> Value {
    let key = request.known_key();
    json!({
        // Binance allows withdrawals only with a key that is restricted to IP addresses.
        "ipRestrict": key.may_withdraw,
        "createTime": venue.begun_ms(),
        "enableReading": true,
        "enableWithdrawals": key.may_withdraw,
        "enableInternalTransfer": false,
        "enableMargin": false,
        "enableFutures": key.may_trade(),
        "permitsUniversalTransfer": false,
        "enableVanillaOptions": false,
        "enableFixApiTrade": false,
        "enableFixReadOnly": false,
        "enableSpotAndMarginTrading": key.may_trade(),
        "enablePortfolioMarginTrading": false,
    })
}

/// Returns the status of an account that Binance's trading rules have not locked.
pub(crate) fn trading_status() -> Value {
    json!({"data": {
        "isLocked": false,
        "plannedRecoverTime": 0,
        "triggerCondition": {"GCR": 150, "IFER": 150, "UFR": 300},
        "updateTime": 0,
    }})
}

/// Returns the announced delistings, one row for each time.
pub(crate) fn delist_schedule(venue: &Venue) -> Value {
    let mut by_time: BTreeMap<i64, Vec<&String>> = BTreeMap::new();
    for (symbol, at_ms) in venue.delist_schedule() {
        by_time.entry(*at_ms).or_default().push(symbol);
    }
    by_time.iter().map(|(at_ms, symbols)| json!({"delistTime": at_ms, "symbols": symbols})).collect()
}
