//! The table of Spot's routes, and the function that answers each.

use std::sync::Arc;

use serde_json::json;

use self::Handling::{
    AllLists, AllOrders, Cancel, CancelAll, CancelList, KeyPermissions, ListenKey, OpenLists, OpenOrders,
    Place, PlaceList, PlaceOlderList, PublicOrEmpty, Query, QueryList, Relay, RelayUnsigned, Replace, Test,
    Trades, UserAssets,
};
use super::wallet::{
    self, ACCOUNT_STATUS, ALL_COINS, KEY_PERMISSIONS, SYSTEM_STATUS, TRADING_STATUS, USER_ASSETS,
};
use super::{cancel, json, oco, place, query, terms};
use crate::Port;
use crate::refusal::Refusal;
use crate::routes::Handling::{Public, Rules, Spot, Time};
use crate::routes::{Names, Reply, Request, Route, Security, relayed};

pub(super) const ACCOUNT: &str = "/api/v3/account";
pub(super) const COMMISSION: &str = "/api/v3/account/commission";

#[rustfmt::skip]
pub(super) const ROUTES: &[Route] = &[
    Route("POST", "/api/v3/order", "order.place", Spot(Place), &[ORDER, SINGLE]),
    Route("POST", "/api/v3/order/test", "order.test", Spot(Test), &[ORDER, SINGLE, &["computeCommissionRates"]]),
    Route("POST", "/api/v3/order/cancelReplace", "order.cancelReplace", Spot(Replace), &[ORDER, SINGLE, REPLACED]),
    Route("DELETE", "/api/v3/order", "order.cancel", Spot(Cancel), &[SYMBOL, IDS, &["newClientOrderId"]]),
    Route("DELETE", "/api/v3/openOrders", "openOrders.cancelAll", Spot(CancelAll), &[SYMBOL]),
    Route("GET", "/api/v3/order", "order.status", Spot(Query), &[SYMBOL, IDS]),
    Route("GET", "/api/v3/openOrders", "openOrders.status", Spot(OpenOrders), &[SYMBOL]),
    Route("GET", "/api/v3/allOrders", "allOrders", Spot(AllOrders), &[SYMBOL, ROWS]),
    Route("GET", "/api/v3/myTrades", "myTrades", Spot(Trades), &[SYMBOL, ROWS, &["fromId"]]),
    Route("POST", "/api/v3/orderList/oco", "orderList.place.oco", Spot(PlaceList), &[LIST, &["aboveType", "belowType"], ABOVE, BELOW]),
    Route("POST", "/api/v3/order/oco", "orderList.place", Spot(PlaceOlderList), &[LIST, OLDER_LIMIT, OLDER_STOP]),
    Route("DELETE", "/api/v3/orderList", "orderList.cancel", Spot(CancelList), &[SYMBOL, &["orderListId", "listClientOrderId", "newClientOrderId"]]),
    Route("GET", "/api/v3/orderList", "orderList.status", Spot(QueryList), &[&["orderListId", "origClientOrderId"]]),
    Route("GET", "/api/v3/openOrderList", "openOrderLists.status", Spot(OpenLists), &[]),
    Route("GET", "/api/v3/allOrderList", "allOrderLists", Spot(AllLists), &[&["fromId", "startTime", "endTime", "limit"]]),
    Route("GET", ACCOUNT, "account.status", Spot(Relay), &[&["omitZeroBalances"]]),
    Route("GET", COMMISSION, "account.commission", Spot(Relay), &[SYMBOL]),
    Route("GET", "/api/v3/rateLimit/order", "account.rateLimits.orders", Spot(Relay), &[]),
    Route("GET", "/sapi/v1/asset/tradeFee", "", Spot(Relay), &[SYMBOL]),
    Route("GET", ALL_COINS, "", Spot(Relay), &[]),
    Route("GET", ACCOUNT_STATUS, "", Spot(Relay), &[]),
    Route("GET", TRADING_STATUS, "", Spot(Relay), &[]),
    Route("GET", "/sapi/v1/margin/allPairs", "", Spot(RelayUnsigned), &[SYMBOL]),
    Route("GET", "/sapi/v1/margin/isolated/allPairs", "", Spot(RelayUnsigned), &[SYMBOL]),
    Route("GET", "/sapi/v1/spot/delist-schedule", "", Spot(RelayUnsigned), &[]),
    Route("GET", KEY_PERMISSIONS, "", Spot(KeyPermissions), &[]),
    Route("POST", USER_ASSETS, "", Spot(UserAssets), &[&["asset", "needBtcValuation"]]),
    Route("POST", "/api/v3/userDataStream", "userDataStream.start", Spot(ListenKey), &[]),
    Route("PUT", "/api/v3/userDataStream", "userDataStream.ping", Spot(ListenKey), &[&["listenKey"]]),
    Route("DELETE", "/api/v3/userDataStream", "userDataStream.stop", Spot(ListenKey), &[&["listenKey"]]),
    Route("GET", "/api/v3/time", "time", Time, &[]),
    Route("GET", "/api/v3/ping", "ping", Public, &[]),
    Route("GET", "/api/v3/exchangeInfo", "exchangeInfo", Rules, &[]),
    Route("GET", "/api/v3/depth", "depth", Public, &[]),
    Route("GET", "/api/v3/trades", "trades.recent", Public, &[]),
    Route("GET", "/api/v3/historicalTrades", "trades.historical", Public, &[]),
    Route("GET", "/api/v3/aggTrades", "trades.aggregate", Public, &[]),
    Route("GET", "/api/v3/klines", "klines", Public, &[]),
    Route("GET", "/api/v3/uiKlines", "uiKlines", Public, &[]),
    Route("GET", "/api/v3/avgPrice", "avgPrice", Public, &[]),
    Route("GET", "/api/v3/ticker", "ticker", Public, &[]),
    Route("GET", "/api/v3/ticker/24hr", "ticker.24hr", Public, &[]),
    Route("GET", "/api/v3/ticker/tradingDay", "ticker.tradingDay", Public, &[]),
    Route("GET", "/api/v3/ticker/price", "ticker.price", Public, &[]),
    Route("GET", "/api/v3/ticker/bookTicker", "ticker.book", Public, &[]),
    Route("GET", SYSTEM_STATUS, "", Spot(PublicOrEmpty), &[]),
    // ccxt loads the markets of all products.
    Route("GET", "/fapi/v1/exchangeInfo", "", Spot(PublicOrEmpty), &[]),
    Route("GET", "/dapi/v1/exchangeInfo", "", Spot(PublicOrEmpty), &[]),
];

const SYMBOL: Names = &["symbol"];
const IDS: Names = &["orderId", "origClientOrderId"];
const ROWS: Names = &["orderId", "startTime", "endTime", "limit"];
const REPLACED: Names =
    &["cancelReplaceMode", "cancelOrderId", "cancelOrigClientOrderId", "cancelNewClientOrderId"];
const ORDER: Names =
    &["symbol", "side", "type", "quantity", "quoteOrderQty", "selfTradePreventionMode", "newOrderRespType"];
const LIST: Names =
    &["symbol", "side", "quantity", "listClientOrderId", "selfTradePreventionMode", "newOrderRespType"];
const SINGLE: Names = &terms::SINGLE.names();
const ABOVE: Names = &oco::ABOVE.names();
const BELOW: Names = &oco::BELOW.names();
const OLDER_LIMIT: Names = &oco::OLDER_LIMIT.names();
const OLDER_STOP: Names = &oco::OLDER_STOP.names();

/// The action with which the port answers a route.
#[derive(Clone, Copy)]
pub(crate) enum Handling {
    Place,
    Test,
    Replace,
    Cancel,
    CancelAll,
    Query,
    OpenOrders,
    AllOrders,
    Trades,
    PlaceList,
    PlaceOlderList,
    CancelList,
    QueryList,
    OpenLists,
    AllLists,
    /// The leader signs the request.
    Relay,
    /// The same, but the bot needs only its API key, as at Binance.
    RelayUnsigned,
    KeyPermissions,
    UserAssets,
    ListenKey,
    /// The port forwards the request, and answers itself if the host lacks the route.
    PublicOrEmpty,
}

impl Handling {
    /// Returns the proof that the route demands of the bot.
    pub(crate) fn security(self) -> Security {
        match self {
            PublicOrEmpty => Security::Forwarded,
            ListenKey | RelayUnsigned => Security::ApiKey,
            _ => Security::Signature,
        }
    }

    /// Executes a request that has passed the checks of its route.
    pub(crate) async fn answer(self, port: &Arc<Port>, request: &Request<'_>) -> Result<Reply, Refusal> {
        let Request { path, params, deadline, .. } = *request;
        Ok(match self {
            Place => place::place(port, terms::placement(params, deadline)?, params).await?,
            Test => place::test(port, params, deadline).await?,
            Replace => cancel::replace(port, params, deadline).await?,
            Cancel => cancel::cancel(port, params, deadline).await?.into(),
            CancelAll => cancel::cancel_all(port, params, deadline).await?.into(),
            Query => query::order(port, params, deadline).await?.into(),
            OpenOrders => query::open_orders(port, params)?.into(),
            AllOrders => query::all_orders(port, params, deadline).await?.into(),
            Trades => port.trades(params, json::trade, deadline).await?.into(),
            PlaceList => place::place(port, oco::parse(params, deadline)?, params).await?,
            PlaceOlderList => place::place(port, oco::parse_older(params, deadline)?, params).await?,
            CancelList => cancel::cancel_list(port, params, deadline).await?.into(),
            QueryList => query::list(port, params, deadline).await?.into(),
            OpenLists => query::open_lists(port).into(),
            AllLists => query::all_lists(port, params, deadline).await?.into(),
            Relay | RelayUnsigned => {
                let reply = wallet::or_empty(path, port.relay(path, relayed(params), deadline).await?);
                port.narrowed(path, reply, deadline).await?
            }
            KeyPermissions => wallet::key_permissions(port, deadline).await?,
            UserAssets => {
                let reply = wallet::user_assets(port, relayed(params), deadline).await?;
                port.narrowed(path, reply, deadline).await?
            }
            // The listen key lasts as long as the port, so a request to extend or close it does nothing.
            ListenKey if params.has("listenKey") => json!({}).into(),
            ListenKey => json!({"listenKey": port.key.listen_key}).into(),
            PublicOrEmpty => wallet::or_empty(path, port.forward(request).await?),
        })
    }
}
