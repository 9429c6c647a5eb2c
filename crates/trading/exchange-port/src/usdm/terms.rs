//! The terms of an order or a stop, parsed from a request. An option that the log cannot keep is refused by
//! name.

use tenure_client::v1::{OrderType, PositionSide, TimeInForce, WorkingType};

use super::ccxt;
use super::query::Family;
use crate::cluster::Deadline;
use crate::key::random_order_id;
use crate::params::{IdFormat, Params};
use crate::placement::{Kind, Placement, Requested};
use crate::refusal::Refusal;
use crate::terms::{Terms, amount, not_required, self_trade_prevention, side, word};

const ID_FORMAT: IdFormat = IdFormat { punctuation: b".:/-_", pattern: r"^[\.A-Z\:/a-z0-9_-]{1,36}$" };

/// Binance's word for each order type. A limit order with the time in force `GTX` is a `LimitMaker`.
const TYPES: [(&str, OrderType); 7] = [
    ("LIMIT", OrderType::Limit),
    ("LIMIT", OrderType::LimitMaker),
    ("MARKET", OrderType::Market),
    ("STOP", OrderType::StopLossLimit),
    ("STOP_MARKET", OrderType::StopLoss),
    ("TAKE_PROFIT", OrderType::TakeProfitLimit),
    ("TAKE_PROFIT_MARKET", OrderType::TakeProfit),
];

/// The only kind of algo order.
pub(super) const ALGO_TYPE: &str = "CONDITIONAL";

/// Parses a request for a new order or stop. Fails with Binance's error for the first parameter that is
/// missing, invalid or not allowed.
pub(super) fn placement(family: Family, params: &Params, deadline: Deadline) -> Result<Placement, Refusal> {
    ccxt::check_repeated(family, params)?;

    let (terms, kind, client_id_name) = match family {
        Family::Orders => (order(params)?, Kind::Order, "newClientOrderId"),
        Family::Stops => (stop(params)?, Kind::Stop, "clientAlgoId"),
    };

    let client_id =
        params.client_order_id(client_id_name, &ID_FORMAT)?.map_or_else(random_order_id, str::to_owned);
    Ok(Placement { order: Requested { client_id, terms }, kind, deadline })
}

/// Returns Binance's word for an order type. An external order of a type that the log lacks counts as a
/// market order.
pub(super) fn type_word(kind: OrderType) -> &'static str {
    TYPES.iter().find(|(_, listed)| *listed == kind).map_or("MARKET", |(word, _)| word)
}

/// Refuses a price that follows the book: the desk's limits need the price before the order is sent.
pub(super) fn check_price_match(params: &Params) -> Result<(), Refusal> {
    match params.text("priceMatch")? {
        None | Some("NONE") => Ok(()),
        Some(_) => Err(Refusal::unsupported("priceMatch must be NONE; send a price")),
    }
}

/// Parses the terms of a limit or market order.
fn order(params: &Params) -> Result<Terms, Refusal> {
    let kind = order_type(params)?;
    if !matches!(kind, OrderType::Limit | OrderType::Market) {
        let msg =
            "Order type not supported for this endpoint. Please use the Algo Order API endpoints instead.";
        return Err(Refusal::new(-4120, msg));
    }

    // Libraries send the defaults of a stop's options with every order, so only other values are refused.
    // `amount` refuses its parameter if the last argument is false, and else requires it.
    amount(params, "stopPrice", false)?;
    if working_type(params)? != WorkingType::ContractPrice {
        return Err(not_required("workingType"));
    }
    if params.flag("closePosition")? {
        return Err(not_required("closePosition"));
    }

    // The log has a post-only order (`GTX`) as a type of its own, without a time in force.
    let (kind, time_in_force) = match kind {
        OrderType::Market if params.has("timeInForce") => return Err(not_required("timeInForce")),
        OrderType::Market => (kind, TimeInForce::Unspecified),
        _ => match params.required("timeInForce")? {
            "GTX" => (OrderType::LimitMaker, TimeInForce::Unspecified),
            word => (kind, time_in_force(word, "orders")?),
        },
    };

    Ok(Terms {
        kind,
        time_in_force,
        quantity: amount(params, "quantity", true)?.unwrap_or_default(),
        price: amount(params, "price", kind != OrderType::Market)?,
        ..shared_terms(params)?
    })
}

/// Parses the terms of a stop or a take-profit order.
fn stop(params: &Params) -> Result<Terms, Refusal> {
    if params.required("algoType")? != ALGO_TYPE {
        return Err(Refusal::invalid("algoType"));
    }

    let kind = order_type(params)?;
    let has_price = match kind {
        OrderType::StopLossLimit | OrderType::TakeProfitLimit => true,
        OrderType::StopLoss | OrderType::TakeProfit => false,
        _ => return Err(invalid_type()),
    };

    let time_in_force = match params.text("timeInForce")?.unwrap_or("GTC") {
        word if has_price => time_in_force(word, "stops")?,
        "GTC" => TimeInForce::Unspecified,
        _ => return Err(Refusal::unsupported("timeInForce of a stop without a price must be GTC")),
    };

    // Only a stop that triggers a market order can close the whole position. It then has no quantity.
    let close_position = params.flag("closePosition")?;
    if close_position && has_price {
        return Err(not_required("closePosition"));
    }

    Ok(Terms {
        kind,
        time_in_force,
        quantity: amount(params, "quantity", !close_position)?.unwrap_or_default(),
        price: amount(params, "price", has_price)?,
        stop_price: amount(params, "triggerPrice", true)?,
        working_type: working_type(params)?,
        close_position,
        ..shared_terms(params)?
    })
}

/// Parses the parameters that orders and stops have alike.
fn shared_terms(params: &Params) -> Result<Terms, Refusal> {
    check_price_match(params)?;
    if params.flag("priceProtect")? {
        return Err(Refusal::unsupported("priceProtect must be false"));
    }

    // Both answers have the same fields.
    if !matches!(params.text("newOrderRespType")?, None | Some("ACK" | "RESULT")) {
        return Err(Refusal::invalid("newOrderRespType"));
    }

    Ok(Terms {
        symbol: params.required("symbol")?.to_owned(),
        side: side(params)?,
        position_side: position_side(params)?,
        reduce_only: params.flag("reduceOnly")?,
        self_trade_prevention: self_trade_prevention(params)?,
        ..Terms::default()
    })
}

/// Parses the order type. `LIMIT` gives a plain limit order: only its time in force can make it post-only.
fn order_type(params: &Params) -> Result<OrderType, Refusal> {
    let word = params.required("type")?;
    if word == "TRAILING_STOP_MARKET" {
        return Err(Refusal::unsupported("the exchange port does not take the type TRAILING_STOP_MARKET"));
    }
    TYPES.iter().find(|(listed, _)| *listed == word).map(|(_, kind)| *kind).ok_or_else(invalid_type)
}

/// Parses the time in force of a price. `subject` names the orders in a refusal.
fn time_in_force(word: &str, subject: &str) -> Result<TimeInForce, Refusal> {
    match word {
        "GTC" => Ok(TimeInForce::Gtc),
        "IOC" => Ok(TimeInForce::Ioc),
        "FOK" => Ok(TimeInForce::Fok),
        "GTX" | "GTD" | "GTE_GTC" | "RPI" => Err(Refusal::unsupported(format_args!(
            "the exchange port does not take {subject} with timeInForce {word}"
        ))),
        _ => Err(Refusal::new(-1115, "Invalid timeInForce.")),
    }
}

/// Parses the position side of hedge mode. The default is that of one-way mode.
fn position_side(params: &Params) -> Result<PositionSide, Refusal> {
    if !params.has("positionSide") {
        return Ok(PositionSide::Both);
    }
    word(params, "positionSide", "POSITION_SIDE", PositionSide::from_str_name)?
        .ok_or_else(|| Refusal::invalid("positionSide"))
}

/// Parses the price that triggers a stop. The default is the contract's last price, as at Binance.
fn working_type(params: &Params) -> Result<WorkingType, Refusal> {
    if !params.has("workingType") {
        return Ok(WorkingType::ContractPrice);
    }
    word(params, "workingType", "WORKING_TYPE", WorkingType::from_str_name)?
        .ok_or_else(|| Refusal::invalid("workingType"))
}

fn invalid_type() -> Refusal {
    Refusal::new(-1116, "Invalid orderType.")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses a sale of BTCUSDT with these further parameters.
    fn parse(family: Family, query: &str) -> Result<Terms, Refusal> {
        let params = Params::of_rest(&format!("symbol=BTCUSDT&side=SELL&{query}"), "").unwrap();
        Ok(placement(family, &params, Deadline::from_now())?.order.terms)
    }

    #[test]
    fn post_only_order_is_limit_maker() {
        let query = "type=LIMIT&timeInForce=GTX&quantity=1&price=2&reduceOnly=True&newClientOrderId=a.b:c/d";
        let terms = parse(Family::Orders, query).unwrap();
        assert_eq!((terms.kind, terms.time_in_force), (OrderType::LimitMaker, TimeInForce::Unspecified));
        assert_eq!((terms.position_side, terms.reduce_only), (PositionSide::Both, true));
    }

    #[test]
    fn repeated_parameter_needs_its_translation() {
        let stop = "algoType=CONDITIONAL&type=STOP_MARKET&quantity=1&stopLossPrice=2&hedged=false";
        assert_eq!(
            parse(Family::Stops, &format!("{stop}&triggerPrice=2")).unwrap().stop_price,
            Some(2.into())
        );

        for (family, query, missing) in [
            (Family::Stops, stop, "triggerPrice"),
            (Family::Orders, "type=MARKET&quantity=1&clientOrderId=a", "newClientOrderId"),
        ] {
            let refusal = parse(family, query).unwrap_err();
            assert!(refusal.code == -1020 && refusal.msg.ends_with(missing), "{query}: {refusal:?}");
        }
    }

    /// A quantity beside `closePosition` gets -1106, "sent when not required".
    #[test]
    fn closing_stop_has_no_quantity() {
        let query =
            "algoType=CONDITIONAL&type=STOP_MARKET&triggerPrice=2&closePosition=true&positionSide=LONG";
        let terms = parse(Family::Stops, query).unwrap();
        assert!(terms.close_position && terms.quantity.is_zero());
        assert_eq!((terms.kind, terms.position_side), (OrderType::StopLoss, PositionSide::Long));
        assert_eq!(parse(Family::Stops, &format!("{query}&quantity=1")).unwrap_err().code, -1106);
    }

    /// Each row has the parameters, Binance's error code, and a word that the message must contain.
    #[test]
    fn order_with_other_options_is_refused() {
        for (query, code, text) in [
            ("type=STOP_MARKET&stopPrice=2", -4120, "Algo Order"),
            ("type=LIMIT&price=2&timeInForce=GTD", -1020, "GTD"),
            ("type=LIMIT&timeInForce=GTC", -1102, "price"),
            ("type=MARKET&priceMatch=QUEUE", -1020, "priceMatch"),
            ("type=MARKET&closePosition=true", -1106, "closePosition"),
            ("type=MARKET&workingType=MARK_PRICE", -1106, "workingType"),
            ("type=MARKET&positionSide=UNSPECIFIED", -1130, "positionSide"),
        ] {
            let refusal = parse(Family::Orders, &format!("quantity=1&{query}")).unwrap_err();
            assert!(refusal.code == code && refusal.msg.contains(text), "{query}: {refusal:?}");
        }
    }

    /// Each row has the parameters, Binance's error code, and a word that the message must contain.
    #[test]
    fn stop_with_other_options_is_refused() {
        for (query, code, text) in [
            ("type=MARKET", -1116, "orderType"),
            ("type=TRAILING_STOP_MARKET", -1020, "TRAILING_STOP_MARKET"),
            ("type=STOP&price=2&timeInForce=GTX", -1020, "GTX"),
            ("type=STOP_MARKET&timeInForce=IOC", -1020, "timeInForce"),
            ("type=STOP_MARKET&priceProtect=TRUE", -1020, "priceProtect"),
        ] {
            let query = format!("algoType=CONDITIONAL&quantity=1&triggerPrice=2&{query}");
            let refusal = parse(Family::Stops, &query).unwrap_err();
            assert!(refusal.code == code && refusal.msg.contains(text), "{query}: {refusal:?}");
        }
    }
}
