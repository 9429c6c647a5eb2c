//! The terms of an order or a stop, parsed from a request. An option that the log cannot keep is refused by
//! name.

use rust_decimal::Decimal;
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

/// Binance's type of a trailing stop. The log has it as a stop-loss with a trailing delta, or as a
/// take-profit if it waits for an activation price.
pub(super) const TRAILING_TYPE: &str = "TRAILING_STOP_MARKET";

/// Binance's code for a `callbackRate` that is out of range.
pub(super) const INVALID_CALLBACK_RATE: i64 = -2007;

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
    // `priceProtect` has no effect without a trigger, and passes as at Binance.
    // `amount` refuses its parameter if the last argument is false, and else requires it.
    amount(params, "stopPrice", false)?;
    if working_type(params)? != WorkingType::ContractPrice {
        return Err(not_required("workingType"));
    }
    if params.flag("closePosition")? {
        return Err(not_required("closePosition"));
    }
    params.flag("priceProtect")?;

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

    // `GTD` and `GTE_GTC` limit the life of the stop itself, so a stop without a price can have them too.
    let word = params.text("timeInForce")?.unwrap_or("GTC");
    let time_in_force = match word {
        "GTE_GTC" if has_price => TimeInForce::Gtc,
        _ if has_price => time_in_force(word, "stops")?,
        "GTC" | "GTD" | "GTE_GTC" => TimeInForce::Unspecified,
        _ => {
            return Err(Refusal::unsupported(
                "timeInForce of a stop without a price must be GTC, GTD or GTE_GTC",
            ));
        }
    };

    // Only a fixed stop that triggers a market order can close the whole position. It then has no quantity.
    let (stop_price, trailing_delta_bps) = trigger(params)?;
    let close_position = params.flag("closePosition")?;
    if close_position && (has_price || trailing_delta_bps.is_some()) {
        return Err(not_required("closePosition"));
    }

    Ok(Terms {
        kind,
        time_in_force,
        quantity: amount(params, "quantity", !close_position)?.unwrap_or_default(),
        price: amount(params, "price", has_price)?,
        stop_price,
        trailing_delta_bps,
        working_type: working_type(params)?,
        close_position,
        price_protect: params.flag("priceProtect")?,
        expires_with_position: word == "GTE_GTC" && !close_position,
        ..shared_terms(params)?
    })
}

/// Parses the parameters that orders and stops have alike.
fn shared_terms(params: &Params) -> Result<Terms, Refusal> {
    check_price_match(params)?;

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
        expires_at_ms: good_till_ms(params)?,
        ..Terms::default()
    })
}

/// Parses the order type. `LIMIT` gives a plain limit order: only its time in force can make it post-only.
fn order_type(params: &Params) -> Result<OrderType, Refusal> {
    let word = params.required("type")?;
    if word == TRAILING_TYPE {
        return Ok(if params.has("activatePrice") { OrderType::TakeProfit } else { OrderType::StopLoss });
    }
    TYPES.iter().find(|(listed, _)| *listed == word).map(|(_, kind)| *kind).ok_or_else(invalid_type)
}

/// Parses the time in force of a price. `subject` names the orders in a refusal. The log has `GTD` as `GTC`
/// with an expiry.
fn time_in_force(word: &str, subject: &str) -> Result<TimeInForce, Refusal> {
    match word {
        "GTC" | "GTD" => Ok(TimeInForce::Gtc),
        "IOC" => Ok(TimeInForce::Ioc),
        "FOK" => Ok(TimeInForce::Fok),
        "GTX" | "GTE_GTC" | "RPI" => Err(Refusal::unsupported(format_args!(
            "the exchange port does not take {subject} with timeInForce {word}"
        ))),
        _ => Err(Refusal::new(-1115, "Invalid timeInForce.")),
    }
}

/// Parses `goodTillDate`, which exactly the orders with `GTD` have. Binance drops its milliseconds.
fn good_till_ms(params: &Params) -> Result<Option<i64>, Refusal> {
    let is_dated = params.text("timeInForce")? == Some("GTD");
    match (params.number("goodTillDate")?, is_dated) {
        (Some(time_ms), true) => Ok(Some((time_ms - time_ms % 1_000).cast_signed())),
        (None, true) => Err(Refusal::missing("goodTillDate")),
        (Some(_), false) => Err(not_required("goodTillDate")),
        (None, false) => Ok(None),
    }
}

/// Parses the stop price and the trailing delta of a stop. The stop price of a trailing stop is its
/// activation price, which is optional.
fn trigger(params: &Params) -> Result<(Option<Decimal>, Option<u32>), Refusal> {
    let is_trailing = params.required("type")? == TRAILING_TYPE;

    // `amount` requires a parameter if its last argument is true, and refuses it otherwise.
    let trigger_price = amount(params, "triggerPrice", !is_trailing)?;
    let activation_price = amount(params, "activatePrice", is_trailing && params.has("activatePrice"))?;
    let delta_bps = match (params.amount("callbackRate")?, is_trailing) {
        (Some(percent), true) => Some(callback_rate_bps(percent)?),
        (None, true) => return Err(Refusal::missing("callbackRate")),
        (Some(_), false) => return Err(not_required("callbackRate")),
        (None, false) => None,
    };
    Ok((trigger_price.or(activation_price), delta_bps))
}

/// Converts a `callbackRate` from percent to whole basis points. The cluster checks its range.
fn callback_rate_bps(percent: Decimal) -> Result<u32, Refusal> {
    let bps = percent.saturating_mul(Decimal::ONE_HUNDRED);
    let whole = u32::try_from(bps).ok().filter(|whole| *whole > 0 && bps.fract().is_zero());
    whole.ok_or_else(|| Refusal::new(INVALID_CALLBACK_RATE, "Invalid callBack rate."))
}

/// Parses the position side of hedge mode. The default is that of one-way mode.
pub(super) fn position_side(params: &Params) -> Result<PositionSide, Refusal> {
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

    #[test]
    fn activation_price_makes_a_take_profit() {
        let trailing = |more: &str| {
            let query = format!("algoType=CONDITIONAL&type=TRAILING_STOP_MARKET&quantity=1&{more}");
            let terms = parse(Family::Stops, &query).map_err(|refusal| refusal.code);
            terms.map(|terms| (terms.kind, terms.stop_price, terms.trailing_delta_bps))
        };

        assert_eq!(trailing("callbackRate=0.25"), Ok((OrderType::StopLoss, None, Some(25))));
        let waiting = (OrderType::TakeProfit, Some(Decimal::from(3)), Some(200));
        assert_eq!(trailing("callbackRate=2&activatePrice=3"), Ok(waiting));
        for (more, code) in
            [("callbackRate=0", -2007), ("callbackRate=0.125", -2007), ("activatePrice=3", -1102)]
        {
            assert_eq!(trailing(more), Err(code), "{more}");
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
            ("type=TRAILING_STOP_MARKET", -4120, "Algo Order"),
            ("type=LIMIT&price=2&timeInForce=GTE_GTC", -1020, "GTE_GTC"),
            ("type=LIMIT&price=2&timeInForce=GTD", -1102, "goodTillDate"),
            ("type=LIMIT&price=2&timeInForce=GTC&goodTillDate=1000", -1106, "goodTillDate"),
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
            ("type=TRAILING_STOP_MARKET&callbackRate=1", -1106, "triggerPrice"),
            ("type=STOP_MARKET&callbackRate=1", -1106, "callbackRate"),
            ("type=STOP_MARKET&activatePrice=3", -1106, "activatePrice"),
            ("type=STOP&price=2&timeInForce=GTX", -1020, "GTX"),
            ("type=STOP_MARKET&timeInForce=IOC", -1020, "timeInForce"),
            ("type=STOP_MARKET&priceProtect=maybe", -1130, "priceProtect"),
        ] {
            let query = format!("algoType=CONDITIONAL&quantity=1&triggerPrice=2&{query}");
            let refusal = parse(Family::Stops, &query).unwrap_err();
            assert!(refusal.code == code && refusal.msg.contains(text), "{query}: {refusal:?}");
        }
    }
}
