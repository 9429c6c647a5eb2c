//! Endpoints for leverage, margin type, position mode, commission rates and listen keys.
//!
//! The position mode and the margin type cannot change while there are open orders or positions. A refused request changes
//! nothing.

use serde_json::{Value, json};

use super::super::symbols::named;
use super::super::trading::symbol;
use super::refusal::{of_leverage, of_margin_type, of_position_mode};
use crate::amount::show;
use crate::engine::{Command, FuturesCommand, LEVERAGE_MAX, MarginType, Modes, Positions, Symbol};
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

/// Maximum notional of a position, above that of any possible order.
pub(super) const NOTIONAL_MAX: &str = "1000000000";

pub(super) fn set_leverage(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, visitor)?;
    let wanted = visitor.params.number("leverage")?.ok_or_else(|| Refusal::missing("leverage"))?;
    let known = u32::try_from(wanted).ok().filter(|leverage| (1..=LEVERAGE_MAX).contains(leverage));
    let not_valid = || Refusal::new(400, -4028, format!("Leverage {wanted} is not valid"));
    let leverage = known.ok_or_else(not_valid)?;
    let account = visitor.account().into();
    let command = Command::SetLeverage { account, symbol: symbol.clone(), leverage };
    venue.command(visitor.product, command).map_err(of_leverage)?;
    Ok(json!({"symbol": symbol, "leverage": leverage, "maxNotionalValue": NOTIONAL_MAX}))
}

pub(super) fn set_margin_type(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, visitor)?;
    let word = visitor.params.need("marginType")?;
    let margin_type = MarginType::parse(word).ok_or_else(|| Refusal::invalid("marginType"))?;
    let command = FuturesCommand::SetMarginType { account: visitor.account().into(), symbol, margin_type };
    venue.futures_command(command).map_err(of_margin_type)?;
    Ok(success())
}

pub(super) fn set_position_mode(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<Value, Refusal> {
    let hedge_mode =
        visitor.params.flag("dualSidePosition")?.ok_or_else(|| Refusal::missing("dualSidePosition"))?;
    let modes = Modes { hedge_mode, ..modes(venue, visitor) };
    let command = FuturesCommand::SetModes { account: visitor.account().into(), modes };
    venue.futures_command(command).map_err(of_position_mode)?;
    Ok(success())
}

pub(super) fn set_assets_mode(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<Value, Refusal> {
    let wanted = visitor.params.flag("multiAssetsMargin")?;
    let multi_assets = wanted.ok_or_else(|| Refusal::missing("multiAssetsMargin"))?;
    let modes = Modes { multi_assets, ..modes(venue, visitor) };
    let command = FuturesCommand::SetModes { account: visitor.account().into(), modes };
    let msg = "Adjusted asset mode is currently set and does not need to be adjusted repeatedly.";
    venue.futures_command(command).map_err(|_| Refusal::new(400, -4171, msg))?;
    Ok(success())
}

fn success() -> Value {
    json!({"code": 200, "msg": "success"})
}

pub(super) fn modes(venue: &Venue, visitor: &RequestContext<'_>) -> Modes {
    venue.engine(visitor.product).modes(visitor.account())
}

pub(super) fn account_config(venue: &Venue, visitor: &RequestContext<'_>) -> Value {
    let modes = modes(venue, visitor);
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

pub(super) fn symbol_config(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<Value, Refusal> {
    each(venue, visitor, |symbol, positions| {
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
pub(super) fn brackets(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<Value, Refusal> {
    each(venue, visitor, |symbol, _| {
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
    visitor: &RequestContext<'_>,
    row: impl Fn(&Symbol, &Positions) -> Value,
) -> Result<Value, Refusal> {
    let wanted = named(venue, visitor)?;
    let held = venue.memory(visitor.product).holdings(visitor.account()).cloned().unwrap_or_default();
    let symbols = venue.engine(visitor.product).symbols().map(|(symbol, _)| symbol);
    let symbols = symbols.filter(|symbol| wanted.as_ref().is_none_or(|names| names.contains(&symbol.name)));
    Ok(symbols
        .map(|symbol| row(symbol, &held.positions.get(&symbol.name).copied().unwrap_or_default()))
        .collect())
}

pub(super) fn commission(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, visitor)?;
    let rates = venue.engine(visitor.product).commission();
    Ok(json!({
        "symbol": symbol,
        "makerCommissionRate": rates.maker.to_string(),
        "takerCommissionRate": rates.taker.to_string(),
        "rpiCommissionRate": show(rates.maker),
    }))
}

pub(super) fn start_stream(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<Value, Refusal> {
    let now_ms = venue.now_ms();
    Ok(json!({"listenKey": venue.listen_keys().start(visitor.account(), now_ms)}))
}

pub(super) fn keep_stream(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<Value, Refusal> {
    let now_ms = venue.now_ms();
    let kept = venue.listen_keys().keep(visitor.account(), now_ms);
    let key = kept.ok_or_else(|| Refusal::new(400, -1125, "This listenKey does not exist."))?;
    Ok(json!({"listenKey": key}))
}

pub(super) fn end_stream(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<Value, Refusal> {
    venue.listen_keys().end(visitor.account());
    Ok(json!({}))
}
