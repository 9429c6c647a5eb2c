//! Refusals in the form that Freqtrade's ccxt understands behind the port.
//!
//! ccxt knows the codes of futures only at Binance's own URLs, and takes them for temporary errors at any
//! other. Freqtrade would then repeat a stop that the market has passed, and never make its emergency exit.
//! ccxt knows some of Spot's codes and messages everywhere.

use crate::refusal::Refusal;

const WOULD_TRIGGER: i64 = -2021;
const INSUFFICIENT_FUNDS: [i64; 3] = [-2018, -2019, -2024];

/// The codes that ccxt takes for an invalid order at Binance, and one for which it does so everywhere.
const INVALID_ORDER: [i64; 9] = [-2022, -2026, -4116, -4120, -4136, -4164, -5021, -5022, -5047];
const INVALID_ORDER_ANYWHERE: i64 = -2010;

/// The same for an order that is rejected at present: too many orders, a limit of the position, or a price
/// outside its band.
const REJECTED: [i64; 4] = [-2025, -2027, -2028, -4131];
const REJECTED_ANYWHERE: i64 = -1004;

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
