//! The table of routes, for REST and the WebSocket API. A route or a parameter that it does not list is refused, and never forwarded.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use venue::RawAnswer;

use crate::cluster::Deadline;
use crate::json::{self, Detail};
use crate::key::Proof;
use crate::params::Params;
use crate::place::Outcome;
use crate::placement::{Kind, Placement};
use crate::refusal::{Refusal, quoted, shortened};
use crate::relay::{ACCOUNT, COMMISSION};
use crate::wallet::{self, ACCOUNT_STATUS, KEY_PERMISSIONS, SYSTEM_STATUS, TRADING_STATUS, USER_ASSETS};
use crate::{Port, now_ms, oco, terms};

use self::Handling::{
    AllLists, AllOrders, Cancel, CancelAll, CancelList, KeyPermissions, ListenKey, OpenLists, OpenOrders,
    Place, PlaceList, PlaceOlderList, Public, Query, QueryList, Relay, RelayUnsigned, Replace, Rules, Test,
    Time, Trades, UserAssets,
};

/// Each route: HTTP method, path, method of the WebSocket API, handling, and parameters. Public routes take any parameter.
#[rustfmt::skip]
const ROUTES: &[Route] = &[
    Route("POST", "/api/v3/order", "order.place", Place, &[ORDER, SINGLE]),
    Route("POST", "/api/v3/order/test", "order.test", Test, &[ORDER, SINGLE, &["computeCommissionRates"]]),
    Route("POST", "/api/v3/order/cancelReplace", "order.cancelReplace", Replace, &[ORDER, SINGLE, REPLACED]),
    Route("DELETE", "/api/v3/order", "order.cancel", Cancel, &[SYMBOL, IDS, &["newClientOrderId"]]),
    Route("DELETE", "/api/v3/openOrders", "openOrders.cancelAll", CancelAll, &[SYMBOL]),
    Route("GET", "/api/v3/order", "order.status", Query, &[SYMBOL, IDS]),
    Route("GET", "/api/v3/openOrders", "openOrders.status", OpenOrders, &[SYMBOL]),
    Route("GET", "/api/v3/allOrders", "allOrders", AllOrders, &[SYMBOL, ROWS]),
    Route("GET", "/api/v3/myTrades", "myTrades", Trades, &[SYMBOL, ROWS, &["fromId"]]),
    Route("POST", "/api/v3/orderList/oco", "orderList.place.oco", PlaceList, &[LIST, &["aboveType", "belowType"], ABOVE, BELOW]),
    Route("POST", "/api/v3/order/oco", "orderList.place", PlaceOlderList, &[LIST, OLDER_LIMIT, OLDER_STOP]),
    Route("DELETE", "/api/v3/orderList", "orderList.cancel", CancelList, &[SYMBOL, &["orderListId", "listClientOrderId", "newClientOrderId"]]),
    Route("GET", "/api/v3/orderList", "orderList.status", QueryList, &[&["orderListId", "origClientOrderId"]]),
    Route("GET", "/api/v3/openOrderList", "openOrderLists.status", OpenLists, &[]),
    Route("GET", "/api/v3/allOrderList", "allOrderLists", AllLists, &[&["fromId", "startTime", "endTime", "limit"]]),
    Route("GET", ACCOUNT, "account.status", Relay, &[&["omitZeroBalances"]]),
    Route("GET", COMMISSION, "account.commission", Relay, &[SYMBOL]),
    Route("GET", "/api/v3/rateLimit/order", "account.rateLimits.orders", Relay, &[]),
    Route("GET", "/sapi/v1/asset/tradeFee", "", Relay, &[SYMBOL]),
    Route("GET", "/sapi/v1/capital/config/getall", "", Relay, &[]),
    Route("GET", ACCOUNT_STATUS, "", Relay, &[]),
    Route("GET", TRADING_STATUS, "", Relay, &[]),
    Route("GET", "/sapi/v1/margin/allPairs", "", RelayUnsigned, &[SYMBOL]),
    Route("GET", "/sapi/v1/margin/isolated/allPairs", "", RelayUnsigned, &[SYMBOL]),
    Route("GET", "/sapi/v1/spot/delist-schedule", "", RelayUnsigned, &[]),
    Route("GET", KEY_PERMISSIONS, "", KeyPermissions, &[]),
    Route("POST", USER_ASSETS, "", UserAssets, &[&["asset", "needBtcValuation"]]),
    Route("POST", "/api/v3/userDataStream", "userDataStream.start", ListenKey, &[]),
    Route("PUT", "/api/v3/userDataStream", "userDataStream.ping", ListenKey, &[&["listenKey"]]),
    Route("DELETE", "/api/v3/userDataStream", "userDataStream.stop", ListenKey, &[&["listenKey"]]),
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
    Route("GET", SYSTEM_STATUS, "", Public, &[]),
    // ccxt loads the markets of all products.
    Route("GET", "/fapi/v1/exchangeInfo", "", Public, &[]),
    Route("GET", "/dapi/v1/exchangeInfo", "", Public, &[]),
];

type Names = &'static [&'static str];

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

/// The parameters that concern only the hop from the bot to the port. Every route takes them, and none is forwarded.
const OF_TRANSPORT: Names = &["apiKey", "signature", "timestamp", "recvWindow", "returnRateLimits"];

/// A row of [`ROUTES`]. A route without a method in the WebSocket API has an empty one.
pub(crate) struct Route(&'static str, &'static str, &'static str, Handling, &'static [Names]);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Handling {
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
    /// The port answers with its own clock, because it checks the timestamps.
    Time,
    /// The port forwards the request to the exchange.
    Public,
    /// The port forwards the request, and puts the desk's rules into the answer.
    Rules,
}

/// The answer to a request that the port has not refused.
pub(crate) enum Reply {
    Json(Value),
    /// An answer of the exchange, which may be an error.
    Raw(RawAnswer),
    /// No answer, because the outcome of an order is unknown. Bots would take any error for a refusal.
    Nothing,
}

impl From<Value> for Reply {
    fn from(value: Value) -> Self {
        Self::Json(value)
    }
}

impl Route {
    /// Returns the route of a REST request, or the refusal of one that the table does not list.
    pub(crate) fn of_rest(method: &str, path: &str) -> Result<&'static Self, Refusal> {
        for route @ Route(route_method, route_path, ..) in ROUTES {
            if *route_method == method && *route_path == path {
                return Ok(route);
            }
        }

        let futures_prefixes = ["/fapi/", "/dapi/", "/papi/", "/ws-fapi/", "/fstream/"];
        let why = if futures_prefixes.iter().any(|prefix| path.starts_with(prefix)) {
            "the exchange port serves only Binance Spot"
        } else {
            "the exchange port has no such route"
        };
        Err(Refusal::unsupported(format_args!("{}: {why}", quoted(&format!("{method} {path}")))))
    }

    /// Returns the route of a method of the WebSocket API, or the refusal of one that the table does not list.
    pub(crate) fn of_socket(method: &str) -> Result<&'static Self, Refusal> {
        for route @ Route(_, _, socket_method, ..) in ROUTES {
            if *socket_method == method && !method.is_empty() {
                return Ok(route);
            }
        }
        Err(Refusal::unsupported(format_args!("{}: the exchange port has no such method", quoted(method))))
    }
}

/// Refuses a parameter that is neither listed nor one of the transport.
pub(crate) fn check_names(params: &Params, listed: &[Names]) -> Result<(), Refusal> {
    for (name, _) in own_parameters(params) {
        if name == terms::NO_FIELD || !listed.iter().any(|names| names.contains(&name)) {
            return Err(Refusal::unsupported(format_args!(
                "the exchange port does not take the parameter {}",
                quoted(name)
            )));
        }
    }
    Ok(())
}

/// Returns the names and values of the parameters, without those of the transport.
fn own_parameters(params: &Params) -> impl Iterator<Item = (&str, &str)> {
    let all = params.0.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    all.filter(|(name, _)| !OF_TRANSPORT.contains(name))
}

/// Returns the parameters that the leader sends to the exchange.
fn relayed(params: &Params) -> HashMap<String, String> {
    own_parameters(params).map(|(name, value)| (name.into(), value.into())).collect()
}

impl Port {
    /// Authenticates a request, and executes it.
    pub(crate) async fn handle(
        self: &Arc<Self>,
        route: &Route,
        params: &Params,
        proof: &Proof<'_>,
        accepts_gzip: bool,
    ) -> Result<Reply, Refusal> {
        let Route(_, path, _, handling, listed) = *route;
        let deadline = self.authenticate(route, params, proof)?;

        // The exchange itself checks the parameters of a forwarded request.
        if !matches!(handling, Public | Rules) {
            check_names(params, listed)?;
        }

        Ok(match handling {
            Place => self.answer_placement(Placement::parse(params, deadline)?, params).await?,
            Test => self.test_order(params, deadline).await?,
            Replace => self.replace(params, deadline).await?,
            Cancel => self.cancel(params, deadline).await?.into(),
            CancelAll => self.cancel_all(params, deadline).await?.into(),
            Query => self.query_order(params, deadline).await?.into(),
            OpenOrders => self.open_orders(params)?.into(),
            AllOrders => self.all_orders(params, deadline).await?.into(),
            Trades => self.trades(params, deadline).await?.into(),
            PlaceList => self.answer_placement(oco::parse(params, deadline)?, params).await?,
            PlaceOlderList => self.answer_placement(oco::parse_older(params, deadline)?, params).await?,
            CancelList => self.cancel_list(params, deadline).await?.into(),
            QueryList => self.query_list(params, deadline).await?.into(),
            OpenLists => self.open_lists().into(),
            AllLists => self.all_lists(params, deadline).await?.into(),
            Relay | RelayUnsigned => {
                wallet::or_empty(path, self.relay(path, relayed(params), deadline).await?)
            }
            KeyPermissions => self.key_permissions(deadline).await?,
            UserAssets => self.user_assets(relayed(params), deadline).await?,
            // The listen key lasts as long as the port, so a request to extend or close it does nothing.
            ListenKey if params.has("listenKey") => json!({}).into(),
            ListenKey => json!({"listenKey": self.key.listen_key}).into(),
            Time => json!({"serverTime": now_ms()}).into(),
            Public => {
                wallet::or_empty(path, self.exchange.read(path, own_parameters(params), accepts_gzip).await?)
            }
            Rules => Reply::Raw(self.exchange_info(path, own_parameters(params), accepts_gzip).await?),
        })
    }

    /// Checks what the route demands: nothing, the API key, or a signature. Returns the deadline of the request, which the
    /// `recvWindow` of a signed one can shorten.
    fn authenticate(&self, route: &Route, params: &Params, proof: &Proof<'_>) -> Result<Deadline, Refusal> {
        let Route(_, _, _, handling, _) = *route;
        match handling {
            Public | Rules | Time => {}
            ListenKey | RelayUnsigned => self.key.check_api_key(proof)?,
            _ => {
                let window_left_ms = self.key.check(proof, params, now_ms())?;
                return Ok(Deadline::within(Duration::from_millis(window_left_ms)));
            }
        }
        Ok(Deadline::from_now())
    }

    async fn answer_placement(
        self: &Arc<Self>,
        placement: Placement,
        params: &Params,
    ) -> Result<Reply, Refusal> {
        let default_detail = match placement.kind {
            Kind::List { .. } => Detail::Full,
            Kind::Order | Kind::Replacement(_) => Detail::of_type(placement.order.terms.kind),
        };
        let detail = Detail::parse(params, default_detail)?;

        match self.place(placement).await {
            Outcome::Accepted(group) => Ok(json::placed(&group, detail).into()),
            Outcome::Refused(refusal) | Outcome::Failed(_, refusal) => Err(refusal),
            Outcome::Unknown => Ok(Reply::Nothing),
        }
    }
}

/// Logs a refusal, with the route or the method that the bot has named, unless it is part of ordinary trading.
pub(crate) fn log(request: &str, refusal: &Refusal) {
    if !refusal.is_routine() {
        let Refusal { code, msg, cause, .. } = refusal;
        tracing::warn!(request = shortened(request), code, msg, cause, "refused a request of the bot");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manual_lists_every_route() {
        let manual = include_str!("../../../docs/exchange-port.md");
        for Route(_, path, method, _, parameters) in ROUTES {
            // For the many parameters of lists it refers to Binance.
            let parameters = if path.contains("List") || path.ends_with("/oco") { &[] } else { *parameters };
            let names = [&path.trim_start_matches("/api/v3/"), method];
            for name in
                names.into_iter().chain(parameters.iter().copied().flatten()).filter(|name| !name.is_empty())
            {
                assert!(manual.contains(&format!("{name}`")), "docs/exchange-port.md does not name {name}");
            }
        }
    }
}
