//! The two peculiarities of the library ccxt: repeated parameters, and the refusals that it understands.
//!
//! Over the WebSocket API, ccxt sends its own parameters beside their translation into Binance's. Binance
//! ignores them. The port takes one only with its translation, so that no wish of a bot is dropped.
//!
//! ccxt knows the codes of futures only at Binance's own URLs, and takes them for temporary errors at any
//! other. Freqtrade would then repeat a stop that the market has passed, and never make its emergency exit.
//! ccxt knows some of Spot's codes and messages everywhere.

use super::query::Family;
use crate::params::Params;
use crate::refusal::{Refusal, quoted};
use crate::routes::Names;

/// The parameters that ccxt repeats: in a query or an amendment, in any new order, and in a stop.
pub(super) const REPEATED_ID: Names = &["clientOrderId"];
pub(super) const REPEATED_IN_ORDER: Names = &["clientOrderId", "hedged", "postOnly"];
pub(super) const REPEATED_IN_STOP: Names = &[
    "newClientOrderId",
    "stopPrice",
    "stopLossPrice",
    "takeProfitPrice",
    "trailingPercent",
    "trailingTriggerPrice",
    "activationPrice",
];

/// Binance's parameters of a new order or stop, each with those from which ccxt makes it.
const ORDER_TRANSLATIONS: [(&str, Names); 3] =
    [("newClientOrderId", &["clientOrderId"]), ("positionSide", &["hedged"]), ("timeInForce", &["postOnly"])];
const STOP_TRANSLATIONS: [(&str, Names); 6] = [
    ("clientAlgoId", &["clientOrderId", "newClientOrderId"]),
    ("positionSide", &["hedged"]),
    ("timeInForce", &["postOnly"]),
    ("triggerPrice", &["stopPrice", "stopLossPrice", "takeProfitPrice"]),
    ("callbackRate", &["trailingPercent"]),
    ("activatePrice", &["trailingTriggerPrice", "activationPrice"]),
];

const WOULD_TRIGGER: i64 = -2021;
const INSUFFICIENT_FUNDS: [i64; 3] = [-2018, -2019, -2024];

/// The codes that ccxt takes for an invalid order at Binance, and one for which it does so everywhere.
const INVALID_ORDER: [i64; 9] = [-2022, -2026, -4116, -4120, -4136, -4164, -5021, -5022, -5047];
const INVALID_ORDER_ANYWHERE: i64 = -2010;

/// The same for an order that is rejected at present: too many orders, a limit of the position, or a price
/// outside its band.
const REJECTED: [i64; 4] = [-2025, -2027, -2028, -4131];
const REJECTED_ANYWHERE: i64 = -1004;

/// Refuses a new order or stop that has one of ccxt's parameters without its translation.
pub(super) fn check_repeated(family: Family, params: &Params) -> Result<(), Refusal> {
    let translations: &[(&str, Names)] = match family {
        Family::Orders => &ORDER_TRANSLATIONS,
        Family::Stops => &STOP_TRANSLATIONS,
    };

    // A flag that is off asks for nothing, and has no translation.
    let is_set = |name: &str| params.0.get(name).is_some_and(|value| !value.eq_ignore_ascii_case("false"));
    for &(translation, names) in translations {
        if let Some(name) = names.iter().copied().find(|&name| is_set(name))
            && !params.has(translation)
        {
            return Err(Refusal::unsupported(format_args!(
                "the exchange port does not take the parameter {} without {translation}",
                quoted(name)
            )));
        }
    }
    Ok(())
}

/// Returns a refusal for which ccxt raises the error that it would at Binance. ccxt compares the message
/// before the code.
pub(super) fn translate(refusal: Refusal) -> Refusal {
    let with_own_code = format!("{}: {}", refusal.code, refusal.msg);
    let (code, msg) = match refusal.code {
        WOULD_TRIGGER => (WOULD_TRIGGER, "Order would trigger immediately.".into()),
        code if INSUFFICIENT_FUNDS.contains(&code) => {
            (code, "Account has insufficient balance for requested action.".into())
        }
        code if INVALID_ORDER.contains(&code) => (INVALID_ORDER_ANYWHERE, with_own_code),
        code if REJECTED.contains(&code) => (REJECTED_ANYWHERE, with_own_code),
        _ => return refusal,
    };
    Refusal { code, msg, ..refusal }
}
