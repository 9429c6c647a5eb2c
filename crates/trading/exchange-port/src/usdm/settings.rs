//! Leverage, margin type and position mode. Bots set them at their start or before each order, but only an
//! operator changes them.
//!
//! A request for the value in the desk gets Binance's answer for a value that is set already. Any other is
//! refused. None is forwarded.

use std::collections::HashMap;
use std::fmt::Display;

use serde_json::{Value, json};
use tenure_client::v1::{MarginType, PositionMode};
use tokio::time::timeout;

use super::routes::SYMBOL_CONFIG;
use crate::Port;
use crate::cluster::Deadline;
use crate::desk::Desk;
use crate::json::parsed;
use crate::limits::DESK_WAIT;
use crate::params::Params;
use crate::refusal::{Refusal, SAME_MARGIN_TYPE, SAME_POSITION_MODE, quoted};
use crate::routes::Reply;

/// Binance's word for a notional without a limit.
const NO_LIMIT: &str = "INF";

/// Confirms the leverage that the desk has for the symbol, and refuses any other.
pub(super) async fn set_leverage(port: &Port, params: &Params, deadline: Deadline) -> Result<Reply, Refusal> {
    let symbol = params.required("symbol")?;
    let wanted = params.number("leverage")?.ok_or_else(|| Refusal::missing("leverage"))?;
    let (leverage, _) = margin_of(&*port.current_desk().await, symbol)?;
    if wanted != u64::from(leverage) {
        return Err(differs(format_args!("leverage of {symbol}"), wanted, leverage));
    }

    let notional_max = notional_max(port, symbol, deadline).await.unwrap_or_else(|| NO_LIMIT.into());
    Ok(json!({"symbol": symbol, "leverage": leverage, "maxNotionalValue": notional_max}).into())
}

/// Asks the exchange for the greatest position at the present leverage. Freqtrade sets the leverage between
/// the cancel of a stop and the next one, so this must neither wait long nor fail the request.
async fn notional_max(port: &Port, symbol: &str, deadline: Deadline) -> Option<Value> {
    let parameters = HashMap::from([("symbol".to_owned(), symbol.to_owned())]);
    let answer = timeout(DESK_WAIT, port.relay(SYMBOL_CONFIG, parameters, deadline)).await.ok()?.ok()?;
    parsed(&answer)?.get(0)?.get("maxNotionalValue").cloned()
}

/// Never succeeds: Binance answers with an error even if the margin type is set already.
pub(super) fn set_margin_type(desk: &Desk, params: &Params) -> Result<Reply, Refusal> {
    let symbol = params.required("symbol")?;
    let wanted = params.required("marginType")?.to_uppercase();
    if !matches!(wanted.as_str(), "ISOLATED" | "CROSSED") {
        return Err(Refusal::invalid("marginType"));
    }

    let (_, margin_type) = margin_of(desk, symbol)?;
    let present = if margin_type == MarginType::Isolated { "ISOLATED" } else { "CROSSED" };
    if wanted != present {
        return Err(differs(format_args!("marginType of {symbol}"), wanted, present));
    }
    Err(Refusal::new(SAME_MARGIN_TYPE, "No need to change margin type."))
}

/// Never succeeds: Binance answers with an error even if the position mode is set already.
pub(super) fn set_position_mode(desk: &Desk, params: &Params) -> Result<Reply, Refusal> {
    let wanted = required_flag(params, "dualSidePosition")?;
    let is_hedge_mode = desk.futures.position_mode() == PositionMode::Hedge;
    if wanted != is_hedge_mode {
        return Err(differs("dualSidePosition", wanted, is_hedge_mode));
    }
    Err(Refusal::new(SAME_POSITION_MODE, "No need to change position side."))
}

/// Never succeeds: multi-asset margin is not supported, and single-asset margin is set already.
pub(super) fn set_asset_mode(params: &Params) -> Result<Reply, Refusal> {
    if required_flag(params, "multiAssetsMargin")? {
        return Err(Refusal::unsupported("multiAssetsMargin must be false"));
    }
    Err(Refusal::new(
        -4171,
        "Adjusted asset Mode is currently set and does not need to be adjusted repeatedly.",
    ))
}

/// Returns the leverage and the margin type of one of the strategy's symbols.
pub(super) fn margin_of(desk: &Desk, symbol: &str) -> Result<(u32, MarginType), Refusal> {
    if !desk.symbols.contains(symbol) {
        let cause = format!("the desk file does not give {} to the strategy", quoted(symbol));
        return Err(Refusal { cause: Some(cause), ..Refusal::bad_symbol() });
    }

    // A symbol can have settings of its own. The cluster fills in all their fields, so none falls back to the
    // account's.
    Ok(match desk.futures.symbols.iter().find(|exception| exception.symbol == symbol) {
        Some(exception) => (exception.leverage(), exception.margin_type()),
        None => (desk.futures.leverage(), desk.futures.margin_type()),
    })
}

/// Parses a boolean that must be sent.
fn required_flag(params: &Params, name: &str) -> Result<bool, Refusal> {
    params.required(name)?;
    params.flag(name)
}

/// Returns the error for a bot that wants another value of a setting than the desk has.
fn differs(setting: impl Display, wanted: impl Display, present: impl Display) -> Refusal {
    Refusal::unsupported(format_args!(
        "{setting} is {present} in the desk file, not {wanted}; change the bot, or that file and then run `tenure venue configure`"
    ))
}
