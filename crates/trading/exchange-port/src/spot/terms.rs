//! The terms of an order, parsed from a request. The order type decides which parameters are required, and
//! which are refused.

use rust_decimal::Decimal;
use tenure_client::v1::{OrderType, PositionSide, TimeInForce};

use crate::cluster::Deadline;
use crate::key::random_order_id;
use crate::params::{IdFormat, Params, overflowed};
use crate::placement::{Kind, Placement, Requested};
use crate::refusal::Refusal;
use crate::terms::{Terms, amount, not_required, self_trade_prevention, side, word};

/// Binance reserves the strategy types below this one.
const STRATEGY_TYPE_MIN: i32 = 1_000_000;

pub(super) const ID_FORMAT: IdFormat = IdFormat { punctuation: b"-_", pattern: "^[a-zA-Z0-9-_]{1,36}$" };

pub(super) const SINGLE: Fields = Fields {
    client_id: "newClientOrderId",
    price: "price",
    stop_price: "stopPrice",
    trailing_delta: "trailingDelta",
    time_in_force: "timeInForce",
    strategy_id: "strategyId",
    strategy_type: "strategyType",
};

/// The names of the parameters of one order. Each leg of a list has its own.
pub(super) struct Fields {
    pub(super) client_id: &'static str,
    pub(super) price: &'static str,
    pub(super) stop_price: &'static str,
    pub(super) trailing_delta: &'static str,
    pub(super) time_in_force: &'static str,
    pub(super) strategy_id: &'static str,
    pub(super) strategy_type: &'static str,
}

impl Fields {
    pub(super) const fn names(&self) -> [&'static str; 7] {
        let Self { client_id, price, stop_price, trailing_delta, time_in_force, strategy_id, strategy_type } =
            *self;
        [client_id, price, stop_price, trailing_delta, time_in_force, strategy_id, strategy_type]
    }
}

/// Parses a request for a single order.
pub(super) fn placement(params: &Params, deadline: Deadline) -> Result<Placement, Refusal> {
    let order = requested(params, order_type(params, "type")?, &SINGLE)?;
    Ok(Placement { order, kind: Kind::Order, deadline })
}

/// Parses one order of a request.
pub(super) fn requested(params: &Params, kind: OrderType, fields: &Fields) -> Result<Requested, Refusal> {
    let terms = parse(params, kind, fields)?;
    let client_id =
        params.client_order_id(fields.client_id, &ID_FORMAT)?.map_or_else(random_order_id, str::to_owned);
    Ok(Requested { client_id, terms })
}

/// Parses the terms of a new order. Fails with Binance's error for the first parameter that is missing,
/// invalid or not allowed.
fn parse(params: &Params, kind: OrderType, fields: &Fields) -> Result<Terms, Refusal> {
    use OrderType::{Limit, LimitMaker, StopLossLimit, TakeProfitLimit};

    let symbol = params.required("symbol")?.to_owned();
    let side = side(params)?;

    let is_by_quote = is_by_quote(params, kind)?;
    // `amount` requires a parameter if its last argument is true, and refuses it otherwise.
    let quote_quantity = amount(params, "quoteOrderQty", is_by_quote)?;
    let quantity = amount(params, "quantity", !is_by_quote)?.unwrap_or_default();

    let needs_time_in_force = matches!(kind, Limit | StopLossLimit | TakeProfitLimit);
    let time_in_force = time_in_force(params, fields.time_in_force, needs_time_in_force)?;

    let needs_price = needs_time_in_force || kind == LimitMaker;
    let price = amount(params, fields.price, needs_price)?;
    let (stop_price, trailing_delta_bps) = trigger(params, kind, fields)?;

    Ok(Terms {
        symbol,
        side,
        kind,
        time_in_force,
        quantity,
        quote_quantity,
        price,
        stop_price,
        trailing_delta_bps,
        self_trade_prevention: self_trade_prevention(params)?,
        strategy_id: params.number(fields.strategy_id)?.map(u64::cast_signed),
        strategy_type: strategy_type(params, fields.strategy_type)?,
        position_side: PositionSide::Both,
        ..Terms::default()
    })
}

/// Parses the order type in the parameter `name`.
pub(super) fn order_type(params: &Params, name: &str) -> Result<OrderType, Refusal> {
    word(params, name, "ORDER_TYPE", OrderType::from_str_name)?
        .ok_or(Refusal::new(-1116, "Invalid orderType."))
}

/// Whether an order names an amount of the quote asset instead of a quantity. Only a market order can, and it
/// must name exactly one.
fn is_by_quote(params: &Params, kind: OrderType) -> Result<bool, Refusal> {
    if kind != OrderType::Market {
        return Ok(false);
    }

    match (params.has("quantity"), params.has("quoteOrderQty")) {
        (true, true) => Err(Refusal::new(-1128, "Combination of optional parameters invalid.")),
        (false, false) => Err(Refusal::missing_either("quantity", "quoteOrderQty")),
        (_, has_quote) => Ok(has_quote),
    }
}

/// Parses the time in force, which is either required or refused.
fn time_in_force(params: &Params, name: &str, is_required: bool) -> Result<TimeInForce, Refusal> {
    if is_required {
        word(params, name, "TIME_IN_FORCE", TimeInForce::from_str_name)?
            .ok_or(Refusal::new(-1115, "Invalid timeInForce."))
    } else if params.has(name) {
        Err(not_required(name))
    } else {
        Ok(TimeInForce::Unspecified)
    }
}

/// Parses the stop price and the trailing delta. A stop or take-profit order needs at least one, and other
/// types take neither.
fn trigger(
    params: &Params,
    kind: OrderType,
    fields: &Fields,
) -> Result<(Option<Decimal>, Option<u32>), Refusal> {
    let needs_trigger = !matches!(kind, OrderType::Limit | OrderType::LimitMaker | OrderType::Market);
    // `amount` either requires a parameter or refuses it. The stop price is optional here, so it is required
    // only if it was sent.
    let stop_price = amount(params, fields.stop_price, needs_trigger && params.has(fields.stop_price))?;

    match params.number(fields.trailing_delta)? {
        Some(_) if !needs_trigger => Err(not_required(fields.trailing_delta)),
        Some(delta) => {
            let delta_bps = delta.try_into().map_err(|_| Refusal::filter("TRAILING_DELTA"))?;
            Ok((stop_price, Some(delta_bps)))
        }
        None if needs_trigger && stop_price.is_none() => {
            Err(Refusal::missing_either(fields.stop_price, fields.trailing_delta))
        }
        None => Ok((stop_price, None)),
    }
}

/// Parses an optional label of the bot, which Binance calls the strategy type.
fn strategy_type(params: &Params, name: &str) -> Result<Option<i32>, Refusal> {
    let Some(number) = params.number(name)? else { return Ok(None) };
    match i32::try_from(number) {
        Ok(strategy_type @ STRATEGY_TYPE_MIN..) => Ok(Some(strategy_type)),
        Ok(_) => Err(Refusal::new(-1134, format!("`strategyType` was less than {STRATEGY_TYPE_MIN}."))),
        Err(_) => Err(overflowed(name)),
    }
}
