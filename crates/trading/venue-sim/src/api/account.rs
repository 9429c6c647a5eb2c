//! Endpoints about an account: balances, commission rates and order counts.
//!
//! Other answers get their order counts here too. A malformed parameter or an unknown symbol is refused. No
//! request changes anything here.

use serde_json::{Value, json};

use super::trading::symbol;
use crate::amount::show;
use crate::engine::Product;
use crate::rate::OrderInterval;
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

/// Handles `GET /api/v3/account`: returns the balances from the lagging memory view, and the commission
/// rates.
pub(crate) fn status(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let omits_zero = request.params.flag("omitZeroBalances")?.unwrap_or(false);
    let rates = venue.engine(request.product).commission();
    let basis_points = |rate: rust_decimal::Decimal| {
        let points = crate::amount::mul(rate, rust_decimal::Decimal::from(10_000)).round();
        i64::try_from(points).unwrap_or_default()
    };

    // Every listed asset gets a row, also one that the account has never held.
    let mut holdings = venue.memory(request.product).holdings(request.account()).cloned().unwrap_or_default();
    for (symbol, _) in venue.engine(request.product).symbols() {
        for asset in [&symbol.base, &symbol.quote] {
            holdings.balances.entry(asset.clone()).or_default();
        }
    }
    let listed = holdings
        .balances
        .iter()
        .filter(|(_, balance)| !(omits_zero && balance.free.is_zero() && balance.locked.is_zero()));
    let balances: Vec<Value> = listed
        .map(|(asset, balance)| {
            json!({"asset": asset, "free": show(balance.free), "locked": show(balance.locked)})
        })
        .collect();

    Ok(json!({
        "makerCommission": basis_points(rates.maker),
        "takerCommission": basis_points(rates.taker),
        "buyerCommission": 0,
        "sellerCommission": 0,
        "commissionRates": {
            "maker": show(rates.maker),
            "taker": show(rates.taker),
            "buyer": "0.00000000",
            "seller": "0.00000000",
        },
        "canTrade": true,
        "canWithdraw": true,
        "canDeposit": true,
        "brokered": false,
        "requireSelfTradePrevention": false,
        "preventSor": false,
        "updateTime": holdings.updated_ms,
        "accountType": "SPOT",
        "balances": balances,
        "permissions": ["SPOT"],
        "uid": request.uid(),
    }))
}

pub(crate) fn order_count(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    Ok(Value::Array(order_limits(venue, request.product, request.account())))
}

/// Returns the order limit of each interval with its current count.
pub(crate) fn order_limits(venue: &mut Venue, product: Product, account: &str) -> Vec<Value> {
    let counts = venue.order_counts(product, account);
    let limits = venue.allowance(product).orders();
    let row = |((interval, limit), count): (&(OrderInterval, u32), u32)| {
        json!({
            "rateLimitType": "ORDERS",
            "interval": interval.unit,
            "intervalNum": interval.number,
            "limit": limit,
            "count": count,
        })
    };
    limits.iter().zip(counts).map(row).collect()
}

/// Handles `account/commission`. Only the standard rates exist here, so all others are zero.
pub(crate) fn commission(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, request)?;
    let rates = venue.engine(request.product).commission();
    let zero = "0.00000000";
    let zero_rates = json!({"maker": zero, "taker": zero, "buyer": zero, "seller": zero});
    Ok(json!({
        "symbol": symbol,
        "standardCommission": {
            "maker": show(rates.maker),
            "taker": show(rates.taker),
            "buyer": zero,
            "seller": zero,
        },
        "specialCommission": zero_rates,
        "taxCommission": zero_rates,
        "discount": no_discount(),
    }))
}

/// Returns the field `discount` of an account without a BNB discount.
pub(crate) fn no_discount() -> Value {
    json!({
        "enabledForAccount": false,
        "enabledForSymbol": false,
        "discountAsset": "BNB",
        "discount": "0.00000000",
    })
}
