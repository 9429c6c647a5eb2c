//! The parameters of a new futures order or algo order.
//!
//! The required and the forbidden parameters depend on the order's type. The first wrong one is refused with
//! Binance's code.

use rust_decimal::Decimal;

use super::super::trading::symbol;
use super::wire;
use crate::engine::{
    NewOrder, OrderType, PositionSide, SelfTradePrevention, Side, Terms, TimeInForce, WorkingType,
};
use crate::limits::CLIENT_ID_LENGTH_MAX;
use crate::params::Params;
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

/// The parameters whose names differ between an order and an algo order.
pub(super) struct Names {
    client_id: &'static str,
    stop_price: &'static str,
}

pub(super) const OF_ORDER: Names = Names { client_id: "newClientOrderId", stop_price: "stopPrice" };
pub(super) const OF_ALGO_ORDER: Names = Names { client_id: "clientAlgoId", stop_price: "triggerPrice" };

/// Parses a new order or algo order. A request without a client id gets a generated one.
pub(super) fn new_order(
    venue: &mut Venue,
    request: &RequestContext<'_>,
    names: &Names,
) -> Result<NewOrder, Refusal> {
    let params = request.params;
    let symbol = symbol(venue, request)?;
    let side = side(params)?;
    let order_type = wire::order_type(params.need("type")?).ok_or_else(Refusal::bad_order_type)?;
    refuse_unsupported(params)?;
    let terms = terms(params, side, order_type)?;
    Ok(NewOrder {
        account: request.account().into(),
        symbol,
        client_order_id: client_id(params, names.client_id)?.unwrap_or_else(|| venue.draw_client_order_id()),
        side,
        order_type,
        time_in_force: time_in_force(params, order_type)?,
        price: price(params, order_type.has_price())?,
        quantity: quantity(params, !terms.close_position)?,
        quote_quantity: Decimal::ZERO,
        stop_price: amount(
            params,
            names.stop_price,
            order_type.has_stop(),
            (-4006, "Stop price less than zero."),
        )?,
        self_trade_prevention: self_trade_prevention(params)?,
        strategy_id: None,
        strategy_type: None,
        terms,
    })
}

pub(super) fn side(params: &Params) -> Result<Side, Refusal> {
    Side::parse(params.need("side")?).ok_or_else(Refusal::bad_side)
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

/// Refuses the parameters of features that this exchange lacks: price matching, trailing stops and
/// good-till-date.
pub(super) fn refuse_unsupported(params: &Params) -> Result<(), Refusal> {
    if params.raw("priceMatch").is_some_and(|mode| mode != "NONE") {
        return Err(Refusal::invalid("priceMatch"));
    }
    let unsupported = ["activationPrice", "activatePrice", "callbackRate", "goodTillDate"];
    match unsupported.into_iter().find(|name| params.raw(name).is_some()) {
        Some(name) => Err(Refusal::not_required(name)),
        None => Ok(()),
    }
}

/// Parses the fields that only futures orders have: position side, `closePosition`, `reduceOnly` and the
/// trigger's price type.
fn terms(params: &Params, side: Side, order_type: OrderType) -> Result<Terms, Refusal> {
    let position_side = match params.text("positionSide")? {
        None => PositionSide::Both,
        Some(word) => {
            PositionSide::parse(word).ok_or_else(|| Refusal::new(400, -4060, "Invalid position side."))?
        }
    };
    let is_hedged = position_side != PositionSide::Both;
    let closes_hedged = position_side.is_closed_by(side);

    // `closePosition` is only for a stop without a limit price and without a quantity. In hedge mode it must
    // be on the closing side.
    let close_position = params.flag("closePosition")?.unwrap_or(false);
    if close_position {
        if !order_type.has_stop() || order_type.has_price() || (is_hedged && !closes_hedged) {
            let of_type = wire::word(order_type);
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
        trailing_delta: None,
        position_side,
    })
}

/// Returns the time in force. It is required for a limit order, forbidden for a market order and optional for
/// a stop.
fn time_in_force(params: &Params, order_type: OrderType) -> Result<TimeInForce, Refusal> {
    let word = match (params.text("timeInForce")?, order_type) {
        (Some(_), OrderType::Market) => return Err(Refusal::not_required("timeInForce")),
        (None, OrderType::Limit) => return Err(Refusal::missing("timeInForce")),
        (None, _) => return Ok(TimeInForce::Gtc),
        (Some(word), _) => word,
    };
    let known = TimeInForce::parse(word).ok_or_else(Refusal::bad_time_in_force)?;
    // A stop without a limit price places a market order, so its time in force is checked and then ignored.
    Ok(if order_type.has_price() { known } else { TimeInForce::Gtc })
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
