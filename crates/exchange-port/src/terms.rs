//! The terms of an order, parsed from a request. The order type decides which parameters are required, and which are refused.

use rust_decimal::Decimal;
use tenure_client::v1::{OrderType, SelfTradePrevention, Side, TimeInForce};

use crate::params::{Params, overflowed};
use crate::refusal::Refusal;

/// Binance reserves the strategy types below this one.
const STRATEGY_TYPE_MIN: i32 = 1_000_000;

/// The name of a parameter that an order does not have. The table of routes refuses it, so no request has it.
pub(crate) const NO_FIELD: &str = "";

pub(crate) const SINGLE: Fields = Fields {
    client_id: "newClientOrderId",
    price: "price",
    stop_price: "stopPrice",
    trailing_delta: "trailingDelta",
    time_in_force: "timeInForce",
    strategy_id: "strategyId",
    strategy_type: "strategyType",
};

/// The names of the parameters of one order. Each leg of a list has its own.
pub(crate) struct Fields {
    pub(crate) client_id: &'static str,
    pub(crate) price: &'static str,
    pub(crate) stop_price: &'static str,
    pub(crate) trailing_delta: &'static str,
    pub(crate) time_in_force: &'static str,
    pub(crate) strategy_id: &'static str,
    pub(crate) strategy_type: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Terms {
    pub(crate) symbol: String,
    pub(crate) side: Side,
    pub(crate) kind: OrderType,
    pub(crate) time_in_force: TimeInForce,
    /// In a request it is zero if there is a `quote_quantity`.
    pub(crate) quantity: Decimal,
    /// The amount that a market order is to spend or to receive.
    pub(crate) quote_quantity: Option<Decimal>,
    pub(crate) price: Option<Decimal>,
    pub(crate) stop_price: Option<Decimal>,
    /// The distance, in basis points, at which a stop follows the best price since its start.
    pub(crate) trailing_delta_bps: Option<u32>,
    pub(crate) self_trade_prevention: SelfTradePrevention,
    /// Binance's `strategyId` and `strategyType`: labels of the bot, which have nothing to do with the desk's strategies.
    pub(crate) strategy_id: Option<i64>,
    pub(crate) strategy_type: Option<i32>,
}

impl Fields {
    pub(crate) const fn names(&self) -> [&'static str; 7] {
        let Self { client_id, price, stop_price, trailing_delta, time_in_force, strategy_id, strategy_type } =
            *self;
        [client_id, price, stop_price, trailing_delta, time_in_force, strategy_id, strategy_type]
    }
}

impl Terms {
    /// Parses the terms of a new order. Fails with Binance's error for the first parameter that is missing, invalid or not allowed.
    pub(crate) fn parse(params: &Params, kind: OrderType, fields: &Fields) -> Result<Self, Refusal> {
        use OrderType::{Limit, LimitMaker, StopLossLimit, TakeProfitLimit};

        let symbol = params.required("symbol")?.to_owned();
        let side = side(params)?;

        let is_by_quote = is_by_quote(params, kind)?;
        let quote_quantity = amount(params, "quoteOrderQty", is_by_quote)?;
        let quantity = amount(params, "quantity", !is_by_quote)?.unwrap_or_default();

        let needs_time_in_force = matches!(kind, Limit | StopLossLimit | TakeProfitLimit);
        let time_in_force = time_in_force(params, fields.time_in_force, needs_time_in_force)?;

        let needs_price = needs_time_in_force || kind == LimitMaker;
        let price = amount(params, fields.price, needs_price)?;
        let (stop_price, trailing_delta_bps) = trigger(params, kind, fields)?;

        Ok(Self {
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
        })
    }

    /// Returns the terms of an order of the log as a request has them: one by quote quantity names no quantity.
    pub(crate) fn as_requested(&self) -> Self {
        let quantity = if self.quote_quantity.is_some() { Decimal::ZERO } else { self.quantity };
        Self { quantity, ..self.clone() }
    }

    /// Returns the first parameter of a single order that a cluster takes only from feature level 6 on.
    pub(crate) fn first_option(&self) -> Option<&'static str> {
        let options = [
            (SINGLE.trailing_delta, self.trailing_delta_bps.is_some()),
            ("selfTradePreventionMode", self.self_trade_prevention != SelfTradePrevention::Unspecified),
            (SINGLE.strategy_id, self.strategy_id.is_some()),
            (SINGLE.strategy_type, self.strategy_type.is_some()),
        ];
        options.into_iter().find_map(|(name, is_set)| is_set.then_some(name))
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
        // Only `Unspecified` sorts before GTC.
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

/// Parses the order type in the parameter `name`.
pub(crate) fn order_type(params: &Params, name: &str) -> Result<OrderType, Refusal> {
    word(params, name, "ORDER_TYPE", OrderType::from_str_name)?
        .ok_or(Refusal::new(-1116, "Invalid orderType."))
}

/// Whether an order names an amount of the quote asset instead of a quantity. Only a market order can, and it must name exactly one.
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

/// Parses the stop price and the trailing delta. A stop or take-profit order needs at least one, and other types take neither.
fn trigger(
    params: &Params,
    kind: OrderType,
    fields: &Fields,
) -> Result<(Option<Decimal>, Option<u32>), Refusal> {
    let needs_trigger = !matches!(kind, OrderType::Limit | OrderType::LimitMaker | OrderType::Market);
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

fn self_trade_prevention(params: &Params) -> Result<SelfTradePrevention, Refusal> {
    let name = "selfTradePreventionMode";
    if params.text(name)?.is_none() {
        return Ok(SelfTradePrevention::Unspecified);
    }
    word(params, name, "SELF_TRADE_PREVENTION", SelfTradePrevention::from_str_name)?
        .ok_or(Refusal::invalid(name))
}

fn strategy_type(params: &Params, name: &str) -> Result<Option<i32>, Refusal> {
    let Some(number) = params.number(name)? else { return Ok(None) };
    match i32::try_from(number) {
        Ok(strategy_type @ STRATEGY_TYPE_MIN..) => Ok(Some(strategy_type)),
        Ok(_) => Err(Refusal::new(-1134, format!("`strategyType` was less than {STRATEGY_TYPE_MIN}."))),
        Err(_) => Err(overflowed(name)),
    }
}

/// Parses a required parameter as an enum of the cluster's API, which has Binance's words behind a prefix. `None` for any other word.
fn word<T>(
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

/// Parses an amount that is either required or refused.
fn amount(params: &Params, name: &str, is_required: bool) -> Result<Option<Decimal>, Refusal> {
    match (params.amount(name)?, is_required) {
        (Some(amount), true) if amount.is_zero() => Err(Refusal::new(-1013, format!("Invalid {name}."))),
        (Some(_), false) => Err(not_required(name)),
        (None, true) => Err(Refusal::missing(name)),
        (amount, _) => Ok(amount),
    }
}

fn not_required(name: &str) -> Refusal {
    Refusal::new(-1106, format!("Parameter '{name}' sent when not required."))
}
