//! The terms of an order, parsed from a request. The order type decides which parameters are required, and which are refused.

use rust_decimal::Decimal;
use tenure_client::v1::{OrderType, Side, TimeInForce};

use crate::params::Params;
use crate::refusal::Refusal;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Terms {
    pub(crate) symbol: String,
    pub(crate) side: Side,
    pub(crate) kind: OrderType,
    pub(crate) time_in_force: TimeInForce,
    /// Zero if there is a `quote_quantity`.
    pub(crate) quantity: Decimal,
    /// The amount that a market order is to spend or to receive. The log knows only quantities.
    pub(crate) quote_quantity: Option<Decimal>,
    pub(crate) price: Option<Decimal>,
    pub(crate) stop_price: Option<Decimal>,
}

impl Terms {
    /// Parses the terms of a new order. Fails with Binance's error for the first parameter that is missing, invalid or not allowed.
    pub(crate) fn parse(params: &Params) -> Result<Self, Refusal> {
        use OrderType::{Limit, LimitMaker, Market, StopLossLimit, TakeProfitLimit};

        let symbol = params.required("symbol")?.to_owned();
        let side =
            word(params, "side", "SIDE", Side::from_str_name)?.ok_or(Refusal::new(-1117, "Invalid side."))?;
        let kind = word(params, "type", "ORDER_TYPE", OrderType::from_str_name)?
            .ok_or(Refusal::new(-1116, "Invalid orderType."))?;

        let is_by_quote = is_by_quote(params, kind)?;
        let quote_quantity = amount(params, "quoteOrderQty", is_by_quote)?;
        let quantity = amount(params, "quantity", !is_by_quote)?.unwrap_or_default();

        let needs_time_in_force = matches!(kind, Limit | StopLossLimit | TakeProfitLimit);
        let time_in_force = time_in_force(params, needs_time_in_force)?;

        let needs_price = needs_time_in_force || kind == LimitMaker;
        let price = amount(params, "price", needs_price)?;

        let needs_stop_price = !matches!(kind, Limit | LimitMaker | Market);
        let stop_price = amount(params, "stopPrice", needs_stop_price)?;

        Ok(Self { symbol, side, kind, time_in_force, quantity, quote_quantity, price, stop_price })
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
fn time_in_force(params: &Params, is_required: bool) -> Result<TimeInForce, Refusal> {
    if is_required {
        word(params, "timeInForce", "TIME_IN_FORCE", TimeInForce::from_str_name)?
            .ok_or(Refusal::new(-1115, "Invalid timeInForce."))
    } else if params.has("timeInForce") {
        Err(not_required("timeInForce"))
    } else {
        Ok(TimeInForce::Unspecified)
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
