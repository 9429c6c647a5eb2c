//! The table of the routes of futures, and the function that answers each.

use std::sync::Arc;

use serde_json::json;

use self::Handling::{
    AddMargin, All, Amend, AmendBatch, Cancel, CancelAll, CancelBatch, CloseListenKey, Empty, Forced,
    ListenKey, Open, Place, PlaceBatch, Query, QueryOpen, Relay, RelayOwnPart, SetAssetMode, SetLeverage,
    SetMarginType, SetPositionMode, Test, Trades,
};
use super::query::Family::{self, Orders, Stops};
use super::{account, amend, batch, cancel, ccxt, json, margin, place, query, settings};
use crate::Port;
use crate::refusal::Refusal;
use crate::routes::Handling::{Public, Rules, Time, Usdm};
use crate::routes::{Names, Reply, Request, Route, Security, relayed};

/// This version also lists the positions that are zero.
pub(super) const ACCOUNT: &str = "/fapi/v2/account";
pub(super) const POSITION_MARGIN: &str = "/fapi/v1/positionMargin";
pub(super) const SYMBOL_CONFIG: &str = "/fapi/v1/symbolConfig";

#[rustfmt::skip]
pub(super) const ROUTES: &[Route] = &[
    Route("POST", "/fapi/v1/order", "order.place", Usdm(Place(Orders)), NEW_ORDER),
    Route("POST", "/fapi/v1/order/test", "", Usdm(Test), NEW_ORDER),
    Route("PUT", "/fapi/v1/order", "order.modify", Usdm(Amend), AMENDMENT),
    Route("DELETE", "/fapi/v1/order", "order.cancel", Usdm(Cancel(Orders)), &[SYMBOL, IDS]),
    Route("DELETE", "/fapi/v1/allOpenOrders", "", Usdm(CancelAll(Orders)), &[SYMBOL]),
    Route("POST", "/fapi/v1/batchOrders", "", Usdm(PlaceBatch), &[&["batchOrders"]]),
    Route("PUT", "/fapi/v1/batchOrders", "", Usdm(AmendBatch), &[&["batchOrders"]]),
    Route("DELETE", "/fapi/v1/batchOrders", "", Usdm(CancelBatch), &[SYMBOL, &batch::ID_LISTS, &batch::CLIENT_ID_LISTS]),
    Route("GET", "/fapi/v1/order", "order.status", Usdm(Query(Orders)), &[SYMBOL, IDS, ccxt::REPEATED_ID]),
    Route("GET", "/fapi/v1/openOrder", "", Usdm(QueryOpen), &[SYMBOL, IDS]),
    Route("GET", "/fapi/v1/openOrders", "", Usdm(Open(Orders)), &[SYMBOL]),
    Route("GET", "/fapi/v1/allOrders", "", Usdm(All(Orders)), &[SYMBOL, ROWS, &["orderId"]]),
    Route("GET", "/fapi/v1/userTrades", "", Usdm(Trades), &[SYMBOL, ROWS, &["orderId", "fromId"]]),
    Route("GET", "/fapi/v1/forceOrders", "", Usdm(Forced), &[SYMBOL, ROWS, &["autoCloseType"]]),

    Route("POST", "/fapi/v1/algoOrder", "algoOrder.place", Usdm(Place(Stops)), &[TERMS, STOP, ccxt::REPEATED_IN_ORDER, ccxt::REPEATED_IN_STOP]),
    Route("DELETE", "/fapi/v1/algoOrder", "algoOrder.cancel", Usdm(Cancel(Stops)), &[SYMBOL, STOP_IDS]),
    Route("DELETE", "/fapi/v1/algoOpenOrders", "", Usdm(CancelAll(Stops)), &[SYMBOL]),
    Route("GET", "/fapi/v1/algoOrder", "", Usdm(Query(Stops)), &[SYMBOL, STOP_IDS]),
    Route("GET", "/fapi/v1/openAlgoOrders", "", Usdm(Open(Stops)), &[SYMBOL, &["algoType", "algoId"]]),
    Route("GET", "/fapi/v1/allAlgoOrders", "", Usdm(All(Stops)), &[SYMBOL, ROWS, &["algoId"]]),

    Route("GET", ACCOUNT, "account.status", Usdm(RelayOwnPart), &[]),
    Route("GET", "/fapi/v3/account", "v2/account.status", Usdm(RelayOwnPart), &[]),
    Route("GET", "/fapi/v2/positionRisk", "account.position", Usdm(RelayOwnPart), &[SYMBOL]),
    Route("GET", "/fapi/v3/positionRisk", "v2/account.position", Usdm(RelayOwnPart), &[SYMBOL]),
    Route("GET", "/fapi/v1/adlQuantile", "", Usdm(RelayOwnPart), &[SYMBOL]),
    Route("GET", "/fapi/v1/income", "", Usdm(RelayOwnPart), &[SYMBOL, ROWS, &["incomeType", "page"]]),
    Route("GET", "/fapi/v1/positionMargin/history", "", Usdm(RelayOwnPart), &[SYMBOL, ROWS, &["type"]]),
    Route("GET", "/fapi/v2/balance", "account.balance", Usdm(Relay), &[]),
    Route("GET", "/fapi/v3/balance", "v2/account.balance", Usdm(Relay), &[]),
    Route("GET", "/fapi/v1/accountConfig", "", Usdm(Relay), &[]),
    Route("GET", SYMBOL_CONFIG, "", Usdm(Relay), &[SYMBOL]),
    Route("GET", "/fapi/v1/positionSide/dual", "", Usdm(Relay), &[]),
    Route("GET", "/fapi/v1/multiAssetsMargin", "", Usdm(Relay), &[]),
    Route("GET", "/fapi/v1/leverageBracket", "", Usdm(Relay), &[SYMBOL]),
    Route("GET", "/fapi/v1/commissionRate", "", Usdm(Relay), &[SYMBOL]),
    Route("GET", "/fapi/v1/rateLimit/order", "", Usdm(Relay), &[]),
    Route("GET", "/fapi/v1/apiTradingStatus", "", Usdm(Relay), &[SYMBOL]),
    Route("GET", "/fapi/v1/feeBurn", "", Usdm(Relay), &[]),

    Route("POST", "/fapi/v1/leverage", "", Usdm(SetLeverage), &[SYMBOL, &["leverage"]]),
    Route("POST", "/fapi/v1/marginType", "", Usdm(SetMarginType), &[SYMBOL, &["marginType"]]),
    Route("POST", "/fapi/v1/positionSide/dual", "", Usdm(SetPositionMode), &[&["dualSidePosition"]]),
    Route("POST", "/fapi/v1/multiAssetsMargin", "", Usdm(SetAssetMode), &[&["multiAssetsMargin"]]),
    Route("POST", POSITION_MARGIN, "", Usdm(AddMargin), &[SYMBOL, &["positionSide", "amount", "type"]]),

    Route("POST", "/fapi/v1/listenKey", "userDataStream.start", Usdm(ListenKey), &[]),
    Route("PUT", "/fapi/v1/listenKey", "userDataStream.ping", Usdm(ListenKey), &[&["listenKey"]]),
    Route("DELETE", "/fapi/v1/listenKey", "userDataStream.stop", Usdm(CloseListenKey), &[&["listenKey"]]),

    Route("GET", "/fapi/v1/time", "time", Time, &[]),
    Route("GET", "/fapi/v1/exchangeInfo", "", Rules, &[]),
    Route("GET", "/fapi/v1/ping", "ping", Public, &[]),
    Route("GET", "/fapi/v1/depth", "depth", Public, &[]),
    Route("GET", "/fapi/v1/rpiDepth", "", Public, &[]),
    Route("GET", "/fapi/v1/trades", "", Public, &[]),
    Route("GET", "/fapi/v1/aggTrades", "", Public, &[]),
    Route("GET", "/fapi/v1/klines", "", Public, &[]),
    Route("GET", "/fapi/v1/continuousKlines", "", Public, &[]),
    Route("GET", "/fapi/v1/indexPriceKlines", "", Public, &[]),
    Route("GET", "/fapi/v1/markPriceKlines", "", Public, &[]),
    Route("GET", "/fapi/v1/premiumIndexKlines", "", Public, &[]),
    Route("GET", "/fapi/v1/lvtKlines", "", Public, &[]),
    Route("GET", "/fapi/v1/premiumIndex", "", Public, &[]),
    Route("GET", "/fapi/v1/fundingRate", "", Public, &[]),
    Route("GET", "/fapi/v1/fundingInfo", "", Public, &[]),
    Route("GET", "/fapi/v1/openInterest", "", Public, &[]),
    Route("GET", "/fapi/v1/indexInfo", "", Public, &[]),
    Route("GET", "/fapi/v1/assetIndex", "", Public, &[]),
    Route("GET", "/fapi/v1/constituents", "", Public, &[]),
    Route("GET", "/fapi/v1/insuranceBalance", "", Public, &[]),
    Route("GET", "/fapi/v1/symbolAdlRisk", "", Public, &[]),
    Route("GET", "/fapi/v1/tradingSchedule", "", Public, &[]),
    Route("GET", "/fapi/v1/convert/exchangeInfo", "", Public, &[]),
    Route("GET", "/futures/data/openInterestHist", "", Public, &[]),
    Route("GET", "/futures/data/topLongShortAccountRatio", "", Public, &[]),
    Route("GET", "/futures/data/topLongShortPositionRatio", "", Public, &[]),
    Route("GET", "/futures/data/globalLongShortAccountRatio", "", Public, &[]),
    Route("GET", "/futures/data/takerlongshortRatio", "", Public, &[]),
    Route("GET", "/futures/data/basis", "", Public, &[]),
    Route("GET", "/futures/data/delivery-price", "", Public, &[]),
    Route("GET", "/fapi/v1/ticker/24hr", "", Public, &[]),
    Route("GET", "/fapi/v1/ticker/price", "", Public, &[]),
    Route("GET", "/fapi/v2/ticker/price", "ticker.price", Public, &[]),
    Route("GET", "/fapi/v1/ticker/bookTicker", "ticker.book", Public, &[]),

    // Libraries test their connection on Spot, and ccxt loads the symbols and the assets of all markets.
    Route("GET", "/api/v3/ping", "", Public, &[]),
    Route("GET", "/sapi/v1/system/status", "", Public, &[]),
    Route("GET", "/api/v3/time", "", Time, &[]),
    Route("GET", "/api/v3/exchangeInfo", "", Public, &[]),
    Route("GET", "/dapi/v1/exchangeInfo", "", Public, &[]),
    Route("GET", "/sapi/v1/capital/config/getall", "", Usdm(Empty), &[]),
    Route("GET", "/sapi/v1/margin/allPairs", "", Usdm(Empty), &[SYMBOL]),
    Route("GET", "/sapi/v1/margin/isolated/allPairs", "", Usdm(Empty), &[SYMBOL]),
];

/// The parameters of a new order and of an amendment, also in a batch.
pub(super) const NEW_ORDER: &[Names] = &[TERMS, &["newClientOrderId", "stopPrice"], ccxt::REPEATED_IN_ORDER];
pub(super) const AMENDMENT: &[Names] =
    &[SYMBOL, IDS, &["side", "quantity", "price", "priceMatch", "modifyId", "reduceOnly"], ccxt::REPEATED_ID];

const SYMBOL: Names = &["symbol"];
const IDS: Names = &["orderId", "origClientOrderId"];
const STOP_IDS: Names = &["algoId", "clientAlgoId"];
const ROWS: Names = &["startTime", "endTime", "limit"];
const STOP: Names = &["algoType", "clientAlgoId", "triggerPrice", "callbackRate", "activatePrice"];
const TERMS: Names = &[
    "symbol",
    "side",
    "positionSide",
    "type",
    "timeInForce",
    "goodTillDate",
    "quantity",
    "price",
    "reduceOnly",
    "closePosition",
    "workingType",
    "priceMatch",
    "priceProtect",
    "selfTradePreventionMode",
    "newOrderRespType",
];

/// The action with which the port answers a route.
#[derive(Clone, Copy)]
pub(crate) enum Handling {
    Place(Family),
    PlaceBatch,
    Test,
    Amend,
    AmendBatch,
    Cancel(Family),
    CancelAll(Family),
    CancelBatch,
    Query(Family),
    QueryOpen,
    Open(Family),
    All(Family),
    Trades,
    Forced,
    /// The leader signs the request.
    Relay,
    /// The same, and the answer keeps only the rows of the strategy's symbols.
    RelayOwnPart,
    SetLeverage,
    SetMarginType,
    SetPositionMode,
    SetAssetMode,
    AddMargin,
    ListenKey,
    CloseListenKey,
    /// A read of the Spot wallet, which a futures account lacks. The answer is an empty list.
    Empty,
}

impl Handling {
    /// Returns the proof that the route demands of the bot.
    pub(crate) fn security(self) -> Security {
        match self {
            ListenKey | CloseListenKey | Empty => Security::ApiKey,
            _ => Security::Signature,
        }
    }

    /// Executes a request that has passed the checks of its route.
    pub(crate) async fn answer(self, port: &Arc<Port>, request: &Request<'_>) -> Result<Reply, Refusal> {
        let Request { path, params, deadline, .. } = *request;
        Ok(match self {
            Place(family) => place::place(port, family, params, deadline).await?,
            PlaceBatch => batch::place(port, params, deadline).await?,
            Test => place::test(port, params, deadline).await?.into(),
            Amend => amend::amend(port, params, deadline).await?.into(),
            AmendBatch => batch::amend(port, params, deadline).await?.into(),
            Cancel(family) => cancel::cancel(port, family, params, deadline).await?.into(),
            CancelAll(family) => cancel::cancel_all(port, family, params, deadline).await?.into(),
            CancelBatch => batch::cancel(port, params, deadline).await?.into(),
            Query(family) => query::one(port, family, params, deadline).await?.into(),
            QueryOpen => query::one_open(port, params, deadline).await?.into(),
            Open(family) => query::open(port, family, params)?.into(),
            All(family) => query::all(port, family, params, deadline).await?.into(),
            Trades => port.trades(params, json::trade, deadline).await?.into(),
            Forced => query::forced(port, params, deadline).await?.into(),
            Relay => Reply::Raw(port.relay(path, relayed(params), deadline).await?),
            RelayOwnPart => account::relay_own_part(port, request).await?,
            SetLeverage => settings::set_leverage(port, params, deadline).await?,
            SetMarginType => settings::set_margin_type(&*port.current_desk().await, params)?,
            SetPositionMode => settings::set_position_mode(&*port.current_desk().await, params)?,
            SetAssetMode => settings::set_asset_mode(params)?,
            AddMargin => margin::add(port, params, deadline).await?.into(),
            // The listen key lasts as long as the port, so a request to extend or close it does nothing.
            ListenKey => json!({"listenKey": port.key.listen_key}).into(),
            CloseListenKey => json!({}).into(),
            Empty => json!([]).into(),
        })
    }
}
