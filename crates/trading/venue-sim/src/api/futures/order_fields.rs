//! The parameters of a new futures order or algo order.
//!
//! The required and the forbidden parameters depend on the order's type. The first wrong one is refused with
//! Binance's code.

use rust_decimal::Decimal;

use super::super::trading::symbol;
use super::wire::{self, TRAILING_STOP};
use crate::amount::mul;
use crate::engine::{
    NewOrder, OrderType, PositionSide, SelfTradePrevention, Side, Terms, TimeInForce, WorkingType,
};
use crate::limits::{
    CALLBACK_RATE_BPS_MAX, CALLBACK_RATE_BPS_MIN, CLIENT_ID_LENGTH_MAX, GOOD_TILL_AHEAD_MS_MIN,
    GOOD_TILL_MS_MAX,
};
use crate::params::Params;
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

/// The parameters whose names differ between an order and an algo order.
pub(super) struct Names {
    client_id: &'static str,
    stop_price: &'static str,
    /// Whether the order can be a trailing stop, and can have `GTE_GTC`.
    is_algo: bool,
}

pub(super) const OF_ORDER: Names =
    Names { client_id: "newClientOrderId", stop_price: "stopPrice", is_algo: false };
pub(super) const OF_ALGO_ORDER: Names =
    Names { client_id: "clientAlgoId", stop_price: "triggerPrice", is_algo: true };

/// Parses a new order or algo order. A request without a client id gets a generated one.
pub(super) fn new_order(
    venue: &mut Venue,
    request: &RequestContext<'_>,
    names: &Names,
) -> Result<NewOrder, Refusal> {
    let params = request.params;
    let symbol = symbol(venue, request)?;
    let side = side(params)?;
    refuse_price_match(params)?;

    // The activation price of a trailing stop is reached as the price of a take-profit is.
    let word = params.need("type")?;
    let is_trailing = names.is_algo && word == TRAILING_STOP;
    let order_type = if is_trailing { Some(OrderType::TakeProfit) } else { wire::order_type(word) };
    let order_type = order_type.ok_or_else(Refusal::bad_order_type)?;

    let time_in_force = time_in_force(params, names, order_type)?;
    let terms = Terms {
        trailing_delta: callback_rate_bps(params, is_trailing)?,
        good_till_ms: good_till_ms(params, time_in_force, venue.now_ms())?,
        ..terms(params, side, word)?
    };
    Ok(NewOrder {
        account: request.account().into(),
        symbol,
        client_order_id: client_id(params, names.client_id)?.unwrap_or_else(|| venue.draw_client_order_id()),
        side,
        order_type,
        time_in_force,
        price: price(params, order_type.has_price())?,
        quantity: quantity(params, !terms.close_position)?,
        quote_quantity: Decimal::ZERO,
        stop_price: stop_price(params, names, order_type, is_trailing)?,
        self_trade_prevention: self_trade_prevention(params)?,
        strategy_id: None,
        strategy_type: None,
        terms,
    })
}

pub(super) fn side(params: &Params) -> Result<Side, Refusal> {
    Side::parse(params.need("side")?).ok_or_else(Refusal::bad_side)
}

/// Parses `positionSide`, which is `BOTH` by default.
pub(super) fn position_side(params: &Params) -> Result<PositionSide, Refusal> {
    let Some(word) = params.text("positionSide")? else { return Ok(PositionSide::Both) };
    PositionSide::parse(word).ok_or_else(|| Refusal::new(400, -4060, "Invalid position side."))
}

/// Parses `price`. It is required if `is_wanted`, and otherwise forbidden and returned as zero.
pub(super) fn price(params: &Params, is_wanted: bool) -> Result<Decimal, Refusal> {
    amount(params, "price", is_wanted, (-4001, "Price less than 0."))
}

pub(super) fn quantity(params: &Params, is_wanted: bool) -> Result<Decimal, Refusal> {
    amount(params, "quantity", is_wanted, (-4003, "Quantity less than or equal to zero."))
}

/// Returns a client id. Unlike on spot, it can have dots, colons and slashes.
fn client_id(params: &Params, name: &str) -> Result<Option<String>, Refusal> {
    let Some(text) = params.text(name)? else { return Ok(None) };
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b".:/_-".contains(&byte);
    if text.len() > CLIENT_ID_LENGTH_MAX || !text.bytes().all(is_legal) {
        return Err(Refusal::new(400, -4015, "Client order id is not valid."));
    }
    Ok(Some(text.to_owned()))
}

/// Refuses price matching, which this exchange lacks.
pub(super) fn refuse_price_match(params: &Params) -> Result<(), Refusal> {
    if params.raw("priceMatch").is_some_and(|mode| mode != "NONE") {
        return Err(Refusal::invalid("priceMatch"));
    }
    Ok(())
}

/// Parses the fields that only futures orders have: position side, `closePosition`, `reduceOnly` and the
/// trigger's price type. `of_type` is the parameter `type`.
fn terms(params: &Params, side: Side, of_type: &str) -> Result<Terms, Refusal> {
    let position_side = position_side(params)?;
    let is_hedged = position_side != PositionSide::Both;
    let closes_hedged = position_side.is_closed_by(side);

    // `closePosition` is only for a fixed stop without a limit price and without a quantity. In hedge mode it
    // must be on the closing side.
    let close_position = params.flag("closePosition")?.unwrap_or(false);
    if close_position {
        if !matches!(of_type, "STOP_MARKET" | "TAKE_PROFIT_MARKET") || (is_hedged && !closes_hedged) {
            let msg = format!("Target strategy invalid for orderType {of_type},closePosition true");
            return Err(Refusal::new(400, -4136, msg));
        }
        if params.raw("quantity").is_some() {
            return Err(Refusal::new(400, -4137, "Quantity must be zero with closePosition equals true"));
        }
    }

    // With `closePosition` and in hedge mode, the other parameters already decide whether the order reduces.
    let reduce_only = params.flag("reduceOnly")?;
    if reduce_only.is_some() && (close_position || is_hedged) {
        return Err(Refusal::not_required("reduceOnly"));
    }

    let working_type = match params.text("workingType")? {
        None => WorkingType::ContractPrice,
        Some(word) => WorkingType::parse(word).ok_or_else(|| Refusal::invalid("workingType"))?,
    };
    Ok(Terms {
        reduce_only: reduce_only.unwrap_or(closes_hedged),
        close_position,
        working_type,
        price_protect: params.flag("priceProtect")?.unwrap_or(false),
        position_side,
        ..Terms::default()
    })
}

/// Returns the time in force. It is required for a limit order, forbidden for a market order and optional for
/// a stop.
fn time_in_force(params: &Params, names: &Names, order_type: OrderType) -> Result<TimeInForce, Refusal> {
    let word = match (params.text("timeInForce")?, order_type) {
        (Some(_), OrderType::Market) => return Err(Refusal::not_required("timeInForce")),
        (None, OrderType::Limit) => return Err(Refusal::missing("timeInForce")),
        (None, _) => return Ok(TimeInForce::Gtc),
        (Some(word), _) => word,
    };
    let known = TimeInForce::parse(word).filter(|known| names.is_algo || *known != TimeInForce::GteGtc);
    let known = known.ok_or_else(Refusal::bad_time_in_force)?;

    // A stop without a limit price places a market order, so only the lifetime of the stop itself counts.
    let is_lifetime = matches!(known, TimeInForce::Gtd | TimeInForce::GteGtc);
    Ok(if order_type.has_price() || is_lifetime { known } else { TimeInForce::Gtc })
}

/// Parses `goodTillDate`, which exactly the orders with `GTD` have. Its milliseconds are dropped.
fn good_till_ms(params: &Params, time_in_force: TimeInForce, now_ms: i64) -> Result<Option<i64>, Refusal> {
    let until_ms = match (params.number("goodTillDate")?, time_in_force == TimeInForce::Gtd) {
        (Some(until_ms), true) => until_ms - until_ms % 1000,
        (Some(_), false) => return Err(Refusal::not_required("goodTillDate")),
        (None, true) => return Err(Refusal::missing("goodTillDate")),
        (None, false) => return Ok(None),
    };

    if until_ms <= now_ms + GOOD_TILL_AHEAD_MS_MIN || until_ms >= GOOD_TILL_MS_MAX {
        let msg = "The goodTillDate timestamp must be greater than the current time plus 600 seconds and \
                   smaller than 253402300799000 (UTC 9999-12-31 23:59:59)";
        return Err(Refusal::new(400, -5040, msg));
    }
    Ok(Some(until_ms))
}

/// Parses `callbackRate`, a percentage, into basis points. Refuses the parameters of a trailing stop in any
/// other order.
fn callback_rate_bps(params: &Params, is_trailing: bool) -> Result<Option<i64>, Refusal> {
    if !is_trailing {
        let of_trailing = ["activationPrice", "activatePrice", "callbackRate"];
        return match of_trailing.into_iter().find(|name| params.raw(name).is_some()) {
            Some(name) => Err(Refusal::not_required(name)),
            None => Ok(None),
        };
    }

    let percent = params.amount("callbackRate")?.ok_or_else(|| Refusal::missing("callbackRate"))?;
    let bps = mul(percent, Decimal::ONE_HUNDRED);
    let whole = i64::try_from(bps).ok().filter(|_| bps.fract().is_zero());
    let valid = whole.filter(|bps| (CALLBACK_RATE_BPS_MIN..=CALLBACK_RATE_BPS_MAX).contains(bps));
    valid.map(Some).ok_or_else(|| Refusal::new(400, -2007, "Invalid callBack rate."))
}

/// Parses the trigger price of a stop. A trailing stop has none, but can have an activation price instead.
fn stop_price(
    params: &Params,
    names: &Names,
    order_type: OrderType,
    is_trailing: bool,
) -> Result<Decimal, Refusal> {
    let zero = (-4006, "Stop price less than zero.");
    let trigger_price = amount(params, names.stop_price, order_type.has_stop() && !is_trailing, zero)?;
    if params.raw("activatePrice").is_some() {
        amount(params, "activatePrice", is_trailing, zero)
    } else {
        Ok(trigger_price)
    }
}

/// Returns an amount that is either required or forbidden. `zero` is the code and the message of the refusal
/// of an amount of zero.
fn amount(params: &Params, name: &str, is_wanted: bool, zero: (i64, &str)) -> Result<Decimal, Refusal> {
    match (params.amount(name)?, is_wanted) {
        (Some(amount), true) if amount.is_zero() => Err(Refusal::new(400, zero.0, zero.1)),
        (Some(amount), true) => Ok(amount),
        (None, true) => Err(Refusal::missing(name)),
        (Some(_), false) => Err(Refusal::not_required(name)),
        (None, false) => Ok(Decimal::ZERO),
    }
}

/// Returns the self-trade prevention mode, by default `EXPIRE_MAKER`. Futures have no `DECREMENT`.
fn self_trade_prevention(params: &Params) -> Result<SelfTradePrevention, Refusal> {
    match params.text("selfTradePreventionMode")? {
        None => Ok(SelfTradePrevention::ExpireMaker),
        Some(word) => {
            let mode =
                SelfTradePrevention::parse(word).filter(|mode| *mode != SelfTradePrevention::Decrement);
            mode.ok_or_else(|| Refusal::invalid("selfTradePreventionMode"))
        }
    }
}
