//! Parses a new spot order from the parameters of a request: a single order, or one leg of a list.
//!
//! The required and the forbidden parameters depend on the type of the order. The rules are the same for a
//! leg; only the names of its parameters differ.

use rust_decimal::Decimal;

use super::symbols::self_trade_rules;
use super::trading::symbol;
use crate::engine::{NewOrder, OrderType, SelfTradePrevention, Side, Terms, TimeInForce};
use crate::params::Params;
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

/// Minimum strategy type. Lower ones are reserved for the exchange.
const STRATEGY_TYPE_MIN: i64 = 1_000_000;

/// The names of the parameters that belong to one order of a request.
pub(super) struct FieldNames {
    client_order_id: &'static str,
    pub(super) price: &'static str,
    stop_price: &'static str,
    trailing_delta: &'static str,
    pub(super) time_in_force: &'static str,
    strategy_id: &'static str,
    strategy_type: &'static str,
    iceberg: &'static str,
    pegs: &'static [&'static str],
}

/// The name of a parameter that an order does not have. No endpoint reads it, so no accepted request contains
/// it.
const NONE: &str = "";

/// A single order.
const ORDER: FieldNames = FieldNames {
    client_order_id: "newClientOrderId",
    price: "price",
    stop_price: "stopPrice",
    trailing_delta: "trailingDelta",
    time_in_force: "timeInForce",
    strategy_id: "strategyId",
    strategy_type: "strategyType",
    iceberg: "icebergQty",
    pegs: &["pegPriceType", "pegOffsetType", "pegOffsetValue"],
};

/// The upper leg of `orderList/oco`.
pub(super) const ABOVE: FieldNames = FieldNames {
    client_order_id: "aboveClientOrderId",
    price: "abovePrice",
    stop_price: "aboveStopPrice",
    trailing_delta: "aboveTrailingDelta",
    time_in_force: "aboveTimeInForce",
    strategy_id: "aboveStrategyId",
    strategy_type: "aboveStrategyType",
    iceberg: "aboveIcebergQty",
    pegs: &["abovePegPriceType", "abovePegOffsetType", "abovePegOffsetValue"],
};

/// The lower leg of `orderList/oco`.
pub(super) const BELOW: FieldNames = FieldNames {
    client_order_id: "belowClientOrderId",
    price: "belowPrice",
    stop_price: "belowStopPrice",
    trailing_delta: "belowTrailingDelta",
    time_in_force: "belowTimeInForce",
    strategy_id: "belowStrategyId",
    strategy_type: "belowStrategyType",
    iceberg: "belowIcebergQty",
    pegs: &["belowPegPriceType", "belowPegOffsetType", "belowPegOffsetValue"],
};

/// The limit leg of `order/oco`.
pub(super) const LIMIT: FieldNames = FieldNames {
    client_order_id: "limitClientOrderId",
    price: "price",
    stop_price: NONE,
    trailing_delta: NONE,
    time_in_force: NONE,
    strategy_id: "limitStrategyId",
    strategy_type: "limitStrategyType",
    iceberg: "limitIcebergQty",
    pegs: &[],
};

/// The stop leg of `order/oco`.
pub(super) const STOP: FieldNames = FieldNames {
    client_order_id: "stopClientOrderId",
    price: "stopLimitPrice",
    stop_price: "stopPrice",
    trailing_delta: "trailingDelta",
    time_in_force: "stopLimitTimeInForce",
    strategy_id: "stopStrategyId",
    strategy_type: "stopStrategyType",
    iceberg: "stopIcebergQty",
    pegs: &[],
};

impl FieldNames {
    /// Returns whether a parameter belongs to this order.
    pub(super) fn contains(&self, name: &str) -> bool {
        let names = [
            self.client_order_id,
            self.price,
            self.stop_price,
            self.trailing_delta,
            self.time_in_force,
            self.strategy_id,
            self.strategy_type,
            self.iceberg,
        ];
        name != NONE && (names.contains(&name) || self.pegs.contains(&name))
    }
}

/// Parses the order of a request that places a single one.
pub(super) fn new_order(venue: &mut Venue, request: &RequestContext<'_>) -> Result<NewOrder, Refusal> {
    let basis = OrderBasis::of(venue, request)?;
    let order_type = OrderType::parse(request.params.need("type")?).ok_or_else(Refusal::bad_order_type)?;
    basis.order(venue, request.params, order_type, &ORDER)
}

/// The fields that all orders of a request share.
pub(super) struct OrderBasis {
    account: &'static str,
    symbol: String,
    pub(super) side: Side,
}

impl OrderBasis {
    /// Reads the account, the symbol and the side of a request.
    pub(super) fn of(venue: &Venue, request: &RequestContext<'_>) -> Result<OrderBasis, Refusal> {
        let symbol = symbol(venue, request)?;
        let side = Side::parse(request.params.need("side")?).ok_or_else(Refusal::bad_side)?;
        Ok(OrderBasis { account: request.account(), symbol, side })
    }

    /// Parses the order whose parameters have these names.
    pub(super) fn order(
        &self,
        venue: &mut Venue,
        params: &Params,
        order_type: OrderType,
        names: &FieldNames,
    ) -> Result<NewOrder, Refusal> {
        refuse_unsupported(params, names)?;
        let (quantity, quote_quantity) = quantities(params, order_type)?;
        let client_order_id =
            params.client_order_id(names.client_order_id)?.unwrap_or_else(|| venue.draw_client_order_id());
        let time_in_force = time_in_force(params, names.time_in_force, order_type)?;
        let price = if_wanted(params, names.price, order_type.has_price())?;
        let (stop_price, trailing_delta) = trigger(params, names, order_type)?;
        Ok(NewOrder {
            account: self.account.into(),
            symbol: self.symbol.clone(),
            client_order_id,
            side: self.side,
            order_type,
            time_in_force,
            price,
            quantity,
            quote_quantity,
            stop_price,
            self_trade_prevention: self_trade_prevention(venue, params)?,
            strategy_id: params.number(names.strategy_id)?,
            strategy_type: strategy_type(params, names.strategy_type)?,
            terms: Terms { trailing_delta, ..Terms::default() },
        })
    }
}

/// Refuses iceberg and pegged orders, as Binance does on a symbol that does not allow them.
fn refuse_unsupported(params: &Params, names: &FieldNames) -> Result<(), Refusal> {
    if params.raw(names.iceberg).is_some() {
        return Err(Refusal::new(400, -2010, "Iceberg orders are not supported for this symbol."));
    }
    if names.pegs.iter().any(|name| params.raw(name).is_some()) {
        return Err(Refusal::new(400, -2010, "Pegged orders are not supported for this symbol."));
    }
    Ok(())
}

/// Parses the time in force, which the order type either requires or forbids. Without one it is GTC. Only
/// futures have GTX.
fn time_in_force(params: &Params, name: &str, order_type: OrderType) -> Result<TimeInForce, Refusal> {
    if !order_type.has_time_in_force() {
        return match params.raw(name) {
            Some(_) => Err(Refusal::not_required(name)),
            None => Ok(TimeInForce::Gtc),
        };
    }
    let known = TimeInForce::parse(params.need(name)?);
    let is_of_spot =
        |known: &TimeInForce| matches!(known, TimeInForce::Gtc | TimeInForce::Ioc | TimeInForce::Fok);
    known.filter(is_of_spot).ok_or_else(Refusal::bad_time_in_force)
}

/// Returns the stop price and the trailing delta. A stop needs at least one of them; other types have
/// neither.
fn trigger(
    params: &Params,
    names: &FieldNames,
    order_type: OrderType,
) -> Result<(Decimal, Option<i64>), Refusal> {
    let has_stop_price = params.raw(names.stop_price).is_some();
    // A trailing stop needs no stop price. An order that is no stop must not have one.
    let stop_price = if_wanted(params, names.stop_price, order_type.has_stop() && has_stop_price)?;
    let trailing_delta = params.number(names.trailing_delta)?;
    match (order_type.has_stop(), trailing_delta) {
        (false, Some(_)) => Err(Refusal::not_required(names.trailing_delta)),
        (true, None) if !has_stop_price => {
            Err(Refusal::missing_either(names.stop_price, names.trailing_delta))
        }
        _ => Ok((stop_price, trailing_delta)),
    }
}

/// Parses an amount that is required if `is_wanted`, and forbidden otherwise. A required one must be above
/// zero; an absent one is returned as zero.
fn if_wanted(params: &Params, name: &str, is_wanted: bool) -> Result<Decimal, Refusal> {
    match (params.amount(name)?, is_wanted) {
        (Some(amount), true) if amount.is_zero() => Err(Refusal::message(format!("Invalid {name}."))),
        (Some(amount), true) => Ok(amount),
        (None, true) => Err(Refusal::missing(name)),
        (Some(_), false) => Err(Refusal::not_required(name)),
        (None, false) => Ok(Decimal::ZERO),
    }
}

/// Returns the quantity in the base asset and, for a market order, the amount in the quote asset. One of them
/// is zero.
fn quantities(params: &Params, order_type: OrderType) -> Result<(Decimal, Decimal), Refusal> {
    let by_quote = params.raw("quoteOrderQty").is_some();
    let by_base = params.raw("quantity").is_some();
    if order_type != OrderType::Market {
        // Refuses `quoteOrderQty`, which only a market order can have.
        if_wanted(params, "quoteOrderQty", false)?;
        return Ok((if_wanted(params, "quantity", true)?, Decimal::ZERO));
    }
    match (by_base, by_quote) {
        (true, true) => Err(Refusal::bad_combination()),
        (false, false) => Err(Refusal::missing_either("quantity", "quoteOrderQty")),
        (true, false) => Ok((if_wanted(params, "quantity", true)?, Decimal::ZERO)),
        (false, true) => Ok((Decimal::ZERO, if_wanted(params, "quoteOrderQty", true)?)),
    }
}

/// Returns the self-trade prevention of the order, by default that of its symbol.
fn self_trade_prevention(venue: &Venue, params: &Params) -> Result<SelfTradePrevention, Refusal> {
    let rules = self_trade_rules(venue);
    let Some(word) = params.text("selfTradePreventionMode")? else { return Ok(rules.default) };
    let mode = match word {
        // Binance has this mode for trade groups, which the engine does not have.
        "TRANSFER" => None,
        _ => Some(
            SelfTradePrevention::parse(word).ok_or_else(|| Refusal::invalid("selfTradePreventionMode"))?,
        ),
    };

    let allowed = mode.filter(|mode| rules.allowed.contains(mode));
    let not_allowed = "This symbol does not allow the specified self-trade prevention mode.";
    allowed.ok_or_else(|| Refusal::message(not_allowed))
}

fn strategy_type(params: &Params, name: &str) -> Result<Option<i64>, Refusal> {
    let strategy_type = params.number(name)?;
    if strategy_type.is_some_and(|strategy_type| strategy_type < STRATEGY_TYPE_MIN) {
        return Err(Refusal::new(400, -1134, "`strategyType` was less than 1000000."));
    }
    Ok(strategy_type)
}
