//! The wallet endpoints that trading clients call.
//!
//! These endpoints change nothing. Only `tradeFee` can be refused, for an unknown symbol.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::symbols::named;
use crate::amount::show;
use crate::engine::{Product, Symbol};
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
pub(crate) fn coins(venue: &mut Venue, visitor: &RequestContext<'_>) -> Value {
    let symbols = venue.engine(Product::Spot).symbols();
    let assets: BTreeSet<String> =
        symbols.flat_map(|(symbol, _)| [symbol.base.clone(), symbol.quote.clone()]).collect();
    let holdings = venue.memory(Product::Spot).holdings(visitor.account()).cloned().unwrap_or_default();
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
pub(crate) fn trade_fees(venue: &Venue, visitor: &RequestContext<'_>) -> Result<Value, Refusal> {
    let wanted = named(venue, visitor)?;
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
