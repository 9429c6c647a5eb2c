//! Endpoints for leverage, margin type, position mode, commission rates and listen keys.
//!
//! The position mode and the margin type cannot change while there are open orders or positions. A refused
//! request changes nothing.

use serde_json::{Value, json};

use super::super::symbols::requested_symbols;
use super::super::trading::symbol;
use super::refusal::{of_assets_mode, of_leverage, of_margin_type, of_order, of_position_mode};
use crate::amount::show;
use crate::engine::{Command, FuturesCommand, LEVERAGE_MAX, MarginType, Modes, Positions, Rejection, Symbol};
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

/// Maximum notional of a position, above that of any possible order.
pub(super) const NOTIONAL_MAX: &str = "1000000000";

/// Sets the account's leverage on a symbol. Refuses a value outside of 1 to [`LEVERAGE_MAX`].
pub(super) fn set_leverage(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, request)?;
    let wanted = request.params.number("leverage")?.ok_or_else(|| Refusal::missing("leverage"))?;
    let known = u32::try_from(wanted).ok().filter(|leverage| (1..=LEVERAGE_MAX).contains(leverage));
    let not_valid = || Refusal::new(400, -4028, format!("Leverage {wanted} is not valid"));
    let leverage = known.ok_or_else(not_valid)?;

    let account = request.account().into();
    let command = Command::SetLeverage { account, symbol: symbol.clone(), leverage };
    venue.command(request.product, command).map_err(of_leverage)?;
    Ok(json!({"symbol": symbol, "leverage": leverage, "maxNotionalValue": NOTIONAL_MAX}))
}

pub(super) fn set_margin_type(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, request)?;
    let word = request.params.need("marginType")?;
    let margin_type = MarginType::parse(word).ok_or_else(|| Refusal::invalid("marginType"))?;
    let command = FuturesCommand::SetMarginType { account: request.account().into(), symbol, margin_type };
    venue.futures_command(command).map_err(of_margin_type)?;
    Ok(success())
}

/// Switches the account between hedge mode, with a long and a short position in each contract, and one-way
/// mode.
pub(super) fn set_position_mode(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let hedge_mode =
        request.params.flag("dualSidePosition")?.ok_or_else(|| Refusal::missing("dualSidePosition"))?;
    let modes = Modes { hedge_mode, ..modes(venue, request) };
    let command = FuturesCommand::SetModes { account: request.account().into(), modes };
    venue.futures_command(command).map_err(of_position_mode)?;
    Ok(success())
}

/// Switches the account's multi-assets mode. An account in Credits Trading Mode cannot leave it.
pub(super) fn set_assets_mode(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let wanted = request.params.flag("multiAssetsMargin")?;
    let multi_assets = wanted.ok_or_else(|| Refusal::missing("multiAssetsMargin"))?;
    let modes = Modes { multi_assets, ..modes(venue, request) };
    let command = FuturesCommand::SetModes { account: request.account().into(), modes };
    venue.futures_command(command).map_err(of_assets_mode)?;
    Ok(success())
}

/// Switches the payment of fees in BNB on or off. Succeeds also if that changes nothing.
pub(super) fn set_fee_burn(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let fee_burn = request.params.flag("feeBurn")?.ok_or_else(|| Refusal::missing("feeBurn"))?;
    let modes = Modes { fee_burn, ..modes(venue, request) };
    match venue.futures_command(FuturesCommand::SetModes { account: request.account().into(), modes }) {
        Ok(_) | Err(Rejection::NoChange) => Ok(success()),
        Err(rejection) => Err(of_order(rejection)),
    }
}

fn success() -> Value {
    json!({"code": 200, "msg": "success"})
}

pub(super) fn modes(venue: &Venue, request: &RequestContext<'_>) -> Modes {
    venue.engine(request.product).modes(request.account())
}

pub(super) fn account_config(venue: &Venue, request: &RequestContext<'_>) -> Value {
    let modes = modes(venue, request);
    json!({
        "feeTier": 0,
        "canTrade": true,
        "canDeposit": true,
        "canWithdraw": true,
        "dualSidePosition": modes.hedge_mode,
        "updateTime": 0,
        "multiAssetsMargin": modes.multi_assets,
        "tradeGroupId": -1,
    })
}

pub(super) fn symbol_config(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    each(venue, request, |symbol, positions| {
        json!({
            "symbol": symbol.name,
            "marginType": positions.margin_type.as_str(),
            "isAutoAddMargin": false,
            "leverage": positions.leverage,
            "maxNotionalValue": NOTIONAL_MAX,
        })
    })
}

/// Returns a single leverage bracket, which applies to positions of any size.
pub(super) fn brackets(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    each(venue, request, |symbol, _| {
        json!({
            "symbol": symbol.name,
            "brackets": [{
                "bracket": 1,
                "initialLeverage": LEVERAGE_MAX,
                "notionalCap": 1_000_000_000,
                "notionalFloor": 0,
                "maintMarginRatio": 0.004,
                "cum": 0.0,
            }],
        })
    })
}

/// Returns a row for each symbol, or for the requested one.
fn each(
    venue: &mut Venue,
    request: &RequestContext<'_>,
    row: impl Fn(&Symbol, &Positions) -> Value,
) -> Result<Value, Refusal> {
    let wanted = requested_symbols(venue, request)?;
    let held = venue.memory(request.product).holdings(request.account()).cloned().unwrap_or_default();
    let symbols = venue.engine(request.product).symbols().map(|(symbol, _)| symbol);
    let symbols = symbols.filter(|symbol| wanted.as_ref().is_none_or(|names| names.contains(&symbol.name)));
    Ok(symbols
        .map(|symbol| row(symbol, &held.positions.get(&symbol.name).copied().unwrap_or_default()))
        .collect())
}

pub(super) fn commission(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, request)?;
    let rates = venue.engine(request.product).commission();
    Ok(json!({
        "symbol": symbol,
        "makerCommissionRate": rates.maker.to_string(),
        "takerCommissionRate": rates.taker.to_string(),
        "rpiCommissionRate": show(rates.maker),
    }))
}

/// Returns the account's listen key, which names its user data stream. Creates the key or renews it.
pub(super) fn start_stream(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let now_ms = venue.now_ms();
    Ok(json!({"listenKey": venue.listen_keys().start(request.account(), now_ms)}))
}

/// Renews the account's listen key. Refuses the request if there is none.
pub(super) fn keep_stream(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let now_ms = venue.now_ms();
    let renewed = venue.listen_keys().renew(request.account(), now_ms);
    let key = renewed.ok_or_else(|| Refusal::new(400, -1125, "This listenKey does not exist."))?;
    Ok(json!({"listenKey": key}))
}

pub(super) fn end_stream(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    venue.listen_keys().end(request.account());
    Ok(json!({}))
}
