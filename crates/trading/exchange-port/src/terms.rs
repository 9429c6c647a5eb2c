//! The terms of an order, and the parameters that all dialects parse alike.

use rust_decimal::Decimal;
use tenure_client::v1::{self, OrderType, PositionSide, SelfTradePrevention, Side, TimeInForce, WorkingType};

use crate::order::decimal;
use crate::params::Params;
use crate::refusal::Refusal;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Terms {
    pub(crate) symbol: String,
    pub(crate) side: Side,
    pub(crate) kind: OrderType,
    pub(crate) time_in_force: TimeInForce,
    /// In a request it is zero if there is a `quote_quantity`. It is always zero with `close_position`.
    pub(crate) quantity: Decimal,
    /// The amount that a market order is to spend or to receive.
    pub(crate) quote_quantity: Option<Decimal>,
    pub(crate) price: Option<Decimal>,
    pub(crate) stop_price: Option<Decimal>,
    /// The distance, in basis points, at which a stop follows the best price since its start.
    pub(crate) trailing_delta_bps: Option<u32>,
    pub(crate) self_trade_prevention: SelfTradePrevention,
    /// Binance's `strategyId` and `strategyType`: labels of the bot, which have nothing to do with the desk's
    /// strategies.
    pub(crate) strategy_id: Option<i64>,
    pub(crate) strategy_type: Option<i32>,
    /// `Both`, except on futures in hedge mode.
    pub(crate) position_side: PositionSide,
    pub(crate) reduce_only: bool,
    /// The price that triggers a stop on futures.
    pub(crate) working_type: WorkingType,
    /// Whether a stop closes the whole position, whatever its size is at the trigger.
    pub(crate) close_position: bool,
    /// Whether a stop on futures waits while the last price and the mark price are far apart.
    pub(crate) price_protect: bool,
    /// Whether a stop on futures expires with its position. One with `close_position` always does, and never
    /// has this flag.
    pub(crate) expires_with_position: bool,
    /// The time at which an order on futures expires.
    pub(crate) expires_at_ms: Option<i64>,
}

impl Terms {
    /// Returns the terms of an order of the cluster's API.
    pub(crate) fn from_api(order: &v1::Order) -> Self {
        Self {
            symbol: order.symbol.clone(),
            side: order.side(),
            kind: order.r#type(),
            time_in_force: order.time_in_force(),
            quantity: decimal(&order.quantity),
            quote_quantity: order.quote_quantity.as_deref().map(decimal),
            price: order.price.as_deref().map(decimal),
            stop_price: order.stop_price.as_deref().map(decimal),
            trailing_delta_bps: order.trailing_delta_bps,
            self_trade_prevention: order.self_trade_prevention(),
            strategy_id: order.venue_strategy_id,
            strategy_type: order.venue_strategy_type,
            // An unspecified side becomes `Both`: only `Unspecified` sorts before that.
            position_side: order.position_side().max(PositionSide::Both),
            reduce_only: order.reduce_only,
            working_type: order.working_type(),
            close_position: order.close_position,
            price_protect: order.price_protect,
            expires_with_position: order.expires_with_position && !order.close_position,
            expires_at_ms: order.expires_at_ms,
        }
    }

    /// Returns the terms of an order of the log as a request has them: one by quote quantity names no
    /// quantity.
    pub(crate) fn as_requested(&self) -> Self {
        let quantity = if self.quote_quantity.is_some() { Decimal::ZERO } else { self.quantity };
        Self { quantity, ..self.clone() }
    }

    /// Whether the order enters the book only when the market triggers it.
    pub(crate) fn has_trigger(&self) -> bool {
        self.stop_price.is_some() || self.trailing_delta_bps.is_some()
    }

    /// Whether the exchange closes the order before it answers.
    pub(crate) fn is_immediate(&self) -> bool {
        let expires = matches!(self.time_in_force, TimeInForce::Ioc | TimeInForce::Fok);
        self.kind == OrderType::Market || (self.kind == OrderType::Limit && expires)
    }

    /// Returns Binance's words for side, type and time in force. It shows GTC for types that have none.
    pub(crate) fn words(&self) -> (&'static str, &'static str, &'static str) {
        // An unspecified time in force becomes GTC: only `Unspecified` sorts before that.
        let time_in_force = self.time_in_force.max(TimeInForce::Gtc).as_str_name();
        (
            self.side.as_str_name().trim_start_matches("SIDE_"),
            self.kind.as_str_name().trim_start_matches("ORDER_TYPE_"),
            time_in_force.trim_start_matches("TIME_IN_FORCE_"),
        )
    }

    /// Returns Binance's word for the self-trade prevention. An order that names none gets Binance's default.
    pub(crate) fn self_trade_word(&self) -> &'static str {
        match self.self_trade_prevention {
            SelfTradePrevention::Unspecified => "EXPIRE_MAKER",
            mode => mode.as_str_name().trim_start_matches("SELF_TRADE_PREVENTION_"),
        }
    }
}

pub(crate) fn side(params: &Params) -> Result<Side, Refusal> {
    word(params, "side", "SIDE", Side::from_str_name)?.ok_or(Refusal::new(-1117, "Invalid side."))
}

/// Parses the optional mode that decides what happens if the order would trade with one of the same account.
pub(crate) fn self_trade_prevention(params: &Params) -> Result<SelfTradePrevention, Refusal> {
    let name = "selfTradePreventionMode";
    if params.text(name)?.is_none() {
        return Ok(SelfTradePrevention::Unspecified);
    }
    word(params, name, "SELF_TRADE_PREVENTION", SelfTradePrevention::from_str_name)?
        .ok_or(Refusal::invalid(name))
}

/// Parses a required parameter as an enum of the cluster's API, which has Binance's words behind a prefix.
/// `None` for any other word.
pub(crate) fn word<T>(
    params: &Params,
    name: &str,
    prefix: &str,
    parse: fn(&str) -> Option<T>,
) -> Result<Option<T>, Refusal> {
    let word = params.required(name)?;

    // Every protobuf enum has this value, and Binance does not.
    if word == "UNSPECIFIED" {
        return Ok(None);
    }
    Ok(parse(&format!("{prefix}_{word}")))
}

/// Parses a price or a quantity. If `is_required`, it must be there and above zero; otherwise it must be
/// missing.
pub(crate) fn amount(params: &Params, name: &str, is_required: bool) -> Result<Option<Decimal>, Refusal> {
    match (params.amount(name)?, is_required) {
        (Some(amount), true) if amount.is_zero() => Err(Refusal::new(-1013, format!("Invalid {name}."))),
        (Some(_), false) => Err(not_required(name)),
        (None, true) => Err(Refusal::missing(name)),
        (amount, _) => Ok(amount),
    }
}

/// Returns Binance's error for a parameter that this type of order does not take.
pub(crate) fn not_required(name: &str) -> Refusal {
    Refusal::new(-1106, format!("Parameter '{name}' sent when not required."))
}
