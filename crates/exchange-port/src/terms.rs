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
    pub(crate) fn parse(params: &Params) -> Result<Self, Refusal> {
        use OrderType::{Limit, LimitMaker, Market, StopLossLimit, TakeProfitLimit};
        let symbol = params.required("symbol")?.to_owned();
        let side =
            word(params, "side", "SIDE", Side::from_str_name)?.ok_or(Refusal::new(-1117, "Invalid side."))?;
        let kind = word(params, "type", "ORDER_TYPE", OrderType::from_str_name)?
            .ok_or(Refusal::new(-1116, "Invalid orderType."))?;
        let is_by_quote = match (kind, params.has("quantity"), params.has("quoteOrderQty")) {
            (Market, true, true) => {
                return Err(Refusal::new(-1128, "Combination of optional parameters invalid."));
            }
            (Market, false, false) => return Err(Refusal::missing_either("quantity", "quoteOrderQty")),
            (kind, _, has_quote) => kind == Market && has_quote,
        };
        let quote_quantity = amount(params, "quoteOrderQty", is_by_quote)?;
        let quantity = amount(params, "quantity", !is_by_quote)?.unwrap_or_default();
        let has_time_in_force = matches!(kind, Limit | StopLossLimit | TakeProfitLimit);
        let time_in_force = match (has_time_in_force, params.has("timeInForce")) {
            (true, _) => word(params, "timeInForce", "TIME_IN_FORCE", TimeInForce::from_str_name)?
                .ok_or(Refusal::new(-1115, "Invalid timeInForce."))?,
            (false, true) => return Err(not_required("timeInForce")),
            (false, false) => TimeInForce::Unspecified,
        };
        let price = amount(params, "price", has_time_in_force || kind == LimitMaker)?;
        let stop_price = amount(params, "stopPrice", !matches!(kind, Limit | LimitMaker | Market))?;
        Ok(Self { symbol, side, kind, time_in_force, quantity, quote_quantity, price, stop_price })
    }

    /// Whether the exchange closes the order before it answers.
    pub(crate) fn is_immediate(&self) -> bool {
        let expires = matches!(self.time_in_force, TimeInForce::Ioc | TimeInForce::Fok);
        self.kind == OrderType::Market || (self.kind == OrderType::Limit && expires)
    }

    /// Returns Binance's words for side, type and time in force. It shows GTC for types that have none.
    pub(crate) fn words(&self) -> (&'static str, &'static str, &'static str) {
        let time_in_force = self.time_in_force.max(TimeInForce::Gtc).as_str_name();
        (
            self.side.as_str_name().trim_start_matches("SIDE_"),
            self.kind.as_str_name().trim_start_matches("ORDER_TYPE_"),
            time_in_force.trim_start_matches("TIME_IN_FORCE_"),
        )
    }
}

/// Parses a required word. The API of the cluster has Binance's words, behind a prefix.
fn word<T>(
    params: &Params,
    name: &str,
    prefix: &str,
    parse: fn(&str) -> Option<T>,
) -> Result<Option<T>, Refusal> {
    let word = params.required(name)?;
    Ok(parse(&format!("{prefix}_{word}")).filter(|_| word != "UNSPECIFIED"))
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
