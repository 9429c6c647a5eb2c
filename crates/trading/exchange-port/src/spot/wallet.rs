//! Reads of the wallet, which is Binance's name for the routes below `/sapi`.
//!
//! The test network and the demo mode have no wallet, and answer 404. Bots skip these reads only in a test
//! mode of their own, which is off behind the port. So the port answers in the place of such a host, and only
//! then.

use std::collections::HashMap;

use rust_decimal::Decimal;
use serde_json::{Value, json};
use venue::RawAnswer;

use super::routes::ACCOUNT;
use crate::Port;
use crate::cluster::Deadline;
use crate::json::parsed;
use crate::order::decimal;
use crate::refusal::{Refusal, UNSUPPORTED};
use crate::routes::Reply;

pub(super) const SYSTEM_STATUS: &str = "/sapi/v1/system/status";
pub(super) const ACCOUNT_STATUS: &str = "/sapi/v1/account/status";
pub(super) const TRADING_STATUS: &str = "/sapi/v1/account/apiTradingStatus";
pub(super) const KEY_PERMISSIONS: &str = "/sapi/v1/account/apiRestrictions";
pub(super) const ALL_COINS: &str = "/sapi/v1/capital/config/getall";
pub(super) const USER_ASSETS: &str = "/sapi/v3/asset/getUserAsset";

const NOT_FOUND: u16 = 404;

/// Passes the exchange's answer to a read on. If the host lacks the wallet or futures, and answers 404,
/// returns a made-up answer instead: a normal status, or an empty list.
pub(super) fn or_empty(path: &str, answer: RawAnswer) -> Reply {
    // Every host has the routes of spot.
    if path.starts_with("/api/") || answer.status != NOT_FOUND {
        return Reply::Raw(answer);
    }

    Reply::Json(match path {
        SYSTEM_STATUS => json!({"status": 0, "msg": "normal"}),
        ACCOUNT_STATUS => json!({"data": "Normal"}),
        TRADING_STATUS => {
            json!({"data": {"isLocked": false, "plannedRecoverTime": 0, "triggerCondition": {}, "updateTime": 0}})
        }
        // ccxt loads the markets of all products.
        _ if path.ends_with("/exchangeInfo") => {
            json!({"rateLimits": [], "exchangeFilters": [], "symbols": []})
        }
        _ => json!([]),
    })
}

/// Answers `apiRestrictions` for the port's key. It can read, and trade if the cluster's key can. It can do
/// nothing else.
pub(super) async fn key_permissions(port: &Port, deadline: Deadline) -> Result<Reply, Refusal> {
    let can_trade = match port.relay(KEY_PERMISSIONS, HashMap::new(), deadline).await {
        Ok(answer) if answer.status != NOT_FOUND => match parsed(&answer) {
            Some(permissions) => permissions["enableSpotAndMarginTrading"] == true,
            None => return Ok(Reply::Raw(answer)),
        },
        Err(refusal) if refusal.code != UNSUPPORTED => return Err(refusal),
        // A host without a wallet cannot show the permissions. The key of a gateway account is made to trade.
        Ok(_) | Err(_) => true,
    };

    Ok(Reply::Json(json!({
        // The port listens only on the loopback address.
        "ipRestrict": true,
        "createTime": port.key.created_ms,
        "enableReading": true,
        "enableSpotAndMarginTrading": can_trade,
        "enableWithdrawals": false,
        "enableInternalTransfer": false,
        "permitsUniversalTransfer": false,
        "enableMargin": false,
        "enableFutures": false,
        "enableVanillaOptions": false,
        "enablePortfolioMarginTrading": false,
        "enableFixApiTrade": false,
        "enableFixReadOnly": false,
    })))
}

/// Answers `getUserAsset`. A host without a wallet still has balances, so they are then taken from the
/// account.
pub(super) async fn user_assets(
    port: &Port,
    parameters: HashMap<String, String>,
    deadline: Deadline,
) -> Result<Reply, Refusal> {
    let asset = parameters.get("asset").cloned();
    let answer = port.relay(USER_ASSETS, parameters, deadline).await?;
    if answer.status != NOT_FOUND {
        return Ok(Reply::Raw(answer));
    }

    let answer = port.relay(ACCOUNT, HashMap::new(), deadline).await?;
    Ok(match parsed(&answer) {
        Some(account) => Reply::Json(assets_of(&account, asset.as_deref())),
        None => Reply::Raw(answer),
    })
}

/// Returns the balances of an account that are above zero, of one asset or of all, as rows of `getUserAsset`.
fn assets_of(account: &Value, asset: Option<&str>) -> Value {
    let mut rows = Vec::new();
    for balance in account["balances"].as_array().into_iter().flatten() {
        let amount = |field: &str| decimal(balance[field].as_str().unwrap_or_default());
        let is_held = amount("free") > Decimal::ZERO || amount("locked") > Decimal::ZERO;

        if is_held && asset.is_none_or(|asset| balance["asset"] == asset) {
            rows.push(json!({
                "asset": balance["asset"], "free": balance["free"], "locked": balance["locked"],
                "freeze": "0", "withdrawing": "0", "ipoable": "0", "btcValuation": "0",
            }));
        }
    }
    rows.into()
}
