//! The endpoints of futures.
//!
//! Each row has the operation, HTTP method, path, security, request weight and parameters. A request without
//! a row is refused with -1020.

use super::Security::{Keyed, Public, Signed};
use super::{Act, Endpoint, Operation, Security, row};

const ORDER: &[&str] = &[
    "symbol",
    "side",
    "positionSide",
    "type",
    "timeInForce",
    "quantity",
    "reduceOnly",
    "price",
    "newClientOrderId",
    "stopPrice",
    "closePosition",
    "activationPrice",
    "callbackRate",
    "workingType",
    "priceProtect",
    "newOrderRespType",
    "priceMatch",
    "selfTradePreventionMode",
    "goodTillDate",
];
const ALGO_ORDER: &[&str] = &[
    "algoType",
    "symbol",
    "side",
    "positionSide",
    "type",
    "timeInForce",
    "quantity",
    "price",
    "triggerPrice",
    "workingType",
    "priceMatch",
    "closePosition",
    "priceProtect",
    "reduceOnly",
    "activatePrice",
    "callbackRate",
    "clientAlgoId",
    "newOrderRespType",
    "selfTradePreventionMode",
    "goodTillDate",
];
const AMENDMENT: &[&str] = &[
    "symbol",
    "orderId",
    "origClientOrderId",
    "side",
    "quantity",
    "price",
    "priceMatch",
    "modifyId",
    "reduceOnly",
];
/// Binance ignores the symbol, which ccxt sends.
const WHICH_ALGO: &[&str] = &["algoId", "clientAlgoId", "symbol"];
const ALGO_ROWS: &[&str] = &["symbol", "algoId", "startTime", "endTime", "limit"];
const INCOME: &[&str] = &["symbol", "incomeType", "startTime", "endTime", "page", "limit"];
const FUNDINGS: &[&str] = &["symbol", "startTime", "endTime", "limit"];
const WHICH: &[&str] = &["symbol", "orderId", "origClientOrderId"];
/// Binance also reads both lists in lower case, as ccxt sends them.
const WHICH_OF_SEVERAL: &[&str] =
    &["symbol", "orderIdList", "origClientOrderIdList", "orderidlist", "origclientorderidlist"];
const SYMBOL: &[&str] = &["symbol"];
const LISTED: &[&str] = &["symbol", "limit"];
const TRADES: &[&str] = &["symbol", "fromId", "startTime", "endTime", "limit"];
const CANDLES: &[&str] = &["symbol", "interval", "startTime", "endTime", "limit"];
const ROWS: &[&str] = &["symbol", "orderId", "startTime", "endTime", "fromId", "limit"];
const OF_PAIR: &[&str] = &["pair", "interval", "startTime", "endTime", "limit"];
const OF_CONTRACT: &[&str] = &["pair", "contractType", "interval", "startTime", "endTime", "limit"];
const FORCED: &[&str] = &["symbol", "autoCloseType", "startTime", "endTime", "limit"];
const MARGIN: &[&str] = &["symbol", "positionSide", "amount", "type"];
const MARGIN_ROWS: &[&str] = &["symbol", "type", "startTime", "endTime", "limit"];

/// The methods of the WebSocket API, each with the HTTP method and the path of the endpoint that it calls.
pub(super) const METHODS: &[(&str, &str, &str)] = &[
    ("depth", "GET", "/fapi/v1/depth"),
    ("ticker.price", "GET", "/fapi/v2/ticker/price"),
    ("ticker.book", "GET", "/fapi/v1/ticker/bookTicker"),
    ("order.place", "POST", "/fapi/v1/order"),
    ("order.modify", "PUT", "/fapi/v1/order"),
    ("order.cancel", "DELETE", "/fapi/v1/order"),
    ("order.status", "GET", "/fapi/v1/order"),
    ("algoOrder.place", "POST", "/fapi/v1/algoOrder"),
    ("algoOrder.cancel", "DELETE", "/fapi/v1/algoOrder"),
    ("account.status", "GET", "/fapi/v2/account"),
    ("v2/account.status", "GET", "/fapi/v3/account"),
    ("account.balance", "GET", "/fapi/v2/balance"),
    ("v2/account.balance", "GET", "/fapi/v3/balance"),
    ("account.position", "GET", "/fapi/v2/positionRisk"),
    ("v2/account.position", "GET", "/fapi/v3/positionRisk"),
    ("userDataStream.start", "POST", "/fapi/v1/listenKey"),
    ("userDataStream.ping", "PUT", "/fapi/v1/listenKey"),
    ("userDataStream.stop", "DELETE", "/fapi/v1/listenKey"),
];

/// Creates the row of a futures endpoint.
const fn rest(
    act: Act,
    method: &'static str,
    path: &'static str,
    security: Security,
    weight: u32,
    parameters: &'static [&'static str],
) -> Endpoint {
    row(Operation::Futures(act), Some((method, path)), None, security, weight, parameters)
}

pub(super) const ENDPOINTS: &[Endpoint] = &[
    rest(Act::Ping, "GET", "/fapi/v1/ping", Public, 1, &[]),
    rest(Act::Time, "GET", "/fapi/v1/time", Public, 1, &[]),
    rest(Act::ExchangeInfo, "GET", "/fapi/v1/exchangeInfo", Public, 1, &[]),
    rest(Act::Depth, "GET", "/fapi/v1/depth", Public, 5, LISTED),
    rest(Act::Trades, "GET", "/fapi/v1/trades", Public, 5, LISTED),
    rest(Act::OldTrades, "GET", "/fapi/v1/historicalTrades", Keyed, 20, TRADES),
    rest(Act::AggregateTrades, "GET", "/fapi/v1/aggTrades", Public, 20, TRADES),
    rest(Act::Candles, "GET", "/fapi/v1/klines", Public, 5, CANDLES),
    rest(Act::TickerPrice, "GET", "/fapi/v1/ticker/price", Public, 1, SYMBOL),
    rest(Act::TickerPrice, "GET", "/fapi/v2/ticker/price", Public, 1, SYMBOL),
    rest(Act::TickerBook, "GET", "/fapi/v1/ticker/bookTicker", Public, 2, SYMBOL),
    rest(Act::TickerDay, "GET", "/fapi/v1/ticker/24hr", Public, 1, SYMBOL),
    rest(Act::MarkPrice, "GET", "/fapi/v1/premiumIndex", Public, 1, SYMBOL),
    rest(Act::MarkCandles, "GET", "/fapi/v1/markPriceKlines", Public, 5, CANDLES),
    rest(Act::IndexCandles, "GET", "/fapi/v1/indexPriceKlines", Public, 5, OF_PAIR),
    rest(Act::ContinuousCandles, "GET", "/fapi/v1/continuousKlines", Public, 5, OF_CONTRACT),
    rest(Act::OpenInterest, "GET", "/fapi/v1/openInterest", Public, 1, SYMBOL),
    rest(Act::FundingRates, "GET", "/fapi/v1/fundingRate", Public, 1, FUNDINGS),
    rest(Act::FundingInfo, "GET", "/fapi/v1/fundingInfo", Public, 0, &[]),
    // These three count towards the order limits and have no request weight.
    rest(Act::PlaceOrder, "POST", "/fapi/v1/order", Signed, 0, ORDER),
    rest(Act::AmendOrder, "PUT", "/fapi/v1/order", Signed, 0, AMENDMENT),
    rest(Act::PlaceAlgoOrder, "POST", "/fapi/v1/algoOrder", Signed, 0, ALGO_ORDER),
    rest(Act::TestOrder, "POST", "/fapi/v1/order/test", Signed, 1, ORDER),
    rest(Act::PlaceBatch, "POST", "/fapi/v1/batchOrders", Signed, 5, &["batchOrders"]),
    rest(Act::CancelOrder, "DELETE", "/fapi/v1/order", Signed, 1, WHICH),
    rest(Act::CancelBatch, "DELETE", "/fapi/v1/batchOrders", Signed, 1, WHICH_OF_SEVERAL),
    rest(Act::CancelOpenOrders, "DELETE", "/fapi/v1/allOpenOrders", Signed, 1, SYMBOL),
    rest(Act::Countdown, "POST", "/fapi/v1/countdownCancelAll", Signed, 10, &["symbol", "countdownTime"]),
    rest(Act::QueryOrder, "GET", "/fapi/v1/order", Signed, 1, WHICH),
    rest(Act::QueryOpenOrder, "GET", "/fapi/v1/openOrder", Signed, 1, WHICH),
    rest(Act::OpenOrders, "GET", "/fapi/v1/openOrders", Signed, 1, SYMBOL),
    rest(Act::AllOrders, "GET", "/fapi/v1/allOrders", Signed, 5, ROWS),
    rest(Act::ForcedOrders, "GET", "/fapi/v1/forceOrders", Signed, 20, FORCED),
    rest(Act::UserTrades, "GET", "/fapi/v1/userTrades", Signed, 5, ROWS),
    rest(Act::CancelAlgoOrder, "DELETE", "/fapi/v1/algoOrder", Signed, 1, WHICH_ALGO),
    rest(Act::CancelAlgoOrders, "DELETE", "/fapi/v1/algoOpenOrders", Signed, 1, SYMBOL),
    rest(Act::QueryAlgoOrder, "GET", "/fapi/v1/algoOrder", Signed, 1, WHICH_ALGO),
    rest(Act::OpenAlgoOrders, "GET", "/fapi/v1/openAlgoOrders", Signed, 1, &["algoType", "symbol", "algoId"]),
    rest(Act::AllAlgoOrders, "GET", "/fapi/v1/allAlgoOrders", Signed, 5, ALGO_ROWS),
    rest(Act::Income, "GET", "/fapi/v1/income", Signed, 30, INCOME),
    rest(Act::AccountV2, "GET", "/fapi/v2/account", Signed, 5, &[]),
    rest(Act::AccountV3, "GET", "/fapi/v3/account", Signed, 5, &[]),
    rest(Act::BalanceV2, "GET", "/fapi/v2/balance", Signed, 5, &[]),
    rest(Act::BalanceV3, "GET", "/fapi/v3/balance", Signed, 5, &[]),
    rest(Act::PositionRiskV2, "GET", "/fapi/v2/positionRisk", Signed, 5, SYMBOL),
    rest(Act::PositionRiskV3, "GET", "/fapi/v3/positionRisk", Signed, 5, SYMBOL),
    rest(Act::SetLeverage, "POST", "/fapi/v1/leverage", Signed, 1, &["symbol", "leverage"]),
    rest(Act::SetMarginType, "POST", "/fapi/v1/marginType", Signed, 1, &["symbol", "marginType"]),
    rest(Act::ChangeMargin, "POST", "/fapi/v1/positionMargin", Signed, 1, MARGIN),
    rest(Act::MarginHistory, "GET", "/fapi/v1/positionMargin/history", Signed, 1, MARGIN_ROWS),
    rest(Act::FeeBurn, "GET", "/fapi/v1/feeBurn", Signed, 30, &[]),
    rest(Act::SetFeeBurn, "POST", "/fapi/v1/feeBurn", Signed, 1, &["feeBurn"]),
    rest(Act::PositionMode, "GET", "/fapi/v1/positionSide/dual", Signed, 30, &[]),
    rest(Act::SetPositionMode, "POST", "/fapi/v1/positionSide/dual", Signed, 1, &["dualSidePosition"]),
    rest(Act::AssetsMode, "GET", "/fapi/v1/multiAssetsMargin", Signed, 30, &[]),
    rest(Act::SetAssetsMode, "POST", "/fapi/v1/multiAssetsMargin", Signed, 1, &["multiAssetsMargin"]),
    rest(Act::AccountConfig, "GET", "/fapi/v1/accountConfig", Signed, 5, &[]),
    rest(Act::SymbolConfig, "GET", "/fapi/v1/symbolConfig", Signed, 5, SYMBOL),
    rest(Act::Brackets, "GET", "/fapi/v1/leverageBracket", Signed, 1, SYMBOL),
    rest(Act::Commission, "GET", "/fapi/v1/commissionRate", Signed, 20, SYMBOL),
    rest(Act::OrderCount, "GET", "/fapi/v1/rateLimit/order", Signed, 1, &[]),
    rest(Act::StartStream, "POST", "/fapi/v1/listenKey", Keyed, 1, &[]),
    rest(Act::KeepStream, "PUT", "/fapi/v1/listenKey", Keyed, 1, &["listenKey"]),
    rest(Act::EndStream, "DELETE", "/fapi/v1/listenKey", Keyed, 1, &["listenKey"]),
];
