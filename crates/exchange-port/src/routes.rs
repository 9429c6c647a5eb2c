//! The table of routes, for REST and the WebSocket API. A route or a parameter that it does not list is refused, and never forwarded.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use venue::RawAnswer;

use crate::cluster::Deadline;
use crate::json::{self, Detail};
use crate::key::Proof;
use crate::params::Params;
use crate::place::{Outcome, Placement};
use crate::refusal::{Refusal, quoted, shortened};
use crate::relay::ACCOUNT;
use crate::{Port, now_ms};

use self::Handling::{
    AllOrders, Cancel, CancelAll, ListenKey, OpenOrders, Place, Public, Query, Relay, Replace, Rules, Time,
    Trades,
};

/// Each route: HTTP method, path, method of the WebSocket API, handling, and parameters. Public routes take any parameter.
#[rustfmt::skip]
const ROUTES: &[Route] = &[
    Route("POST", "/api/v3/order", "order.place", Place, &[ORDER]),
    Route("POST", "/api/v3/order/cancelReplace", "order.cancelReplace", Replace, &[ORDER, REPLACED]),
    Route("DELETE", "/api/v3/order", "order.cancel", Cancel, &[SYMBOL, IDS, &["newClientOrderId"]]),
    Route("DELETE", "/api/v3/openOrders", "openOrders.cancelAll", CancelAll, &[SYMBOL]),
    Route("GET", "/api/v3/order", "order.status", Query, &[SYMBOL, IDS]),
    Route("GET", "/api/v3/openOrders", "openOrders.status", OpenOrders, &[SYMBOL]),
    Route("GET", "/api/v3/allOrders", "allOrders", AllOrders, &[SYMBOL, ROWS]),
    Route("GET", "/api/v3/myTrades", "myTrades", Trades, &[SYMBOL, ROWS, &["fromId"]]),
    Route("GET", ACCOUNT, "account.status", Relay, &[&["omitZeroBalances"]]),
    Route("GET", "/api/v3/account/commission", "account.commission", Relay, &[SYMBOL]),
    Route("GET", "/api/v3/rateLimit/order", "account.rateLimits.orders", Relay, &[]),
    Route("GET", "/sapi/v1/asset/tradeFee", "", Relay, &[SYMBOL]),
    Route("GET", "/sapi/v1/capital/config/getall", "", Relay, &[]),
    Route("GET", "/sapi/v1/margin/allPairs", "", Relay, &[SYMBOL]),
    Route("GET", "/sapi/v1/margin/isolated/allPairs", "", Relay, &[SYMBOL]),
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
    Route("GET", "/sapi/v1/system/status", "", Public, &[]),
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
const ORDER: Names = &[
    "symbol",
    "side",
    "type",
    "timeInForce",
    "quantity",
    "quoteOrderQty",
    "price",
    "stopPrice",
    "newClientOrderId",
    "newOrderRespType",
];

/// The parameters that concern only the way from the bot to the port.
const OF_TRANSPORT: Names = &["apiKey", "signature", "timestamp", "recvWindow", "returnRateLimits"];

pub(crate) struct Route(&'static str, &'static str, &'static str, Handling, &'static [Names]);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Handling {
    Place,
    Replace,
    Cancel,
    CancelAll,
    Query,
    OpenOrders,
    AllOrders,
    Trades,
    /// The leader signs the request.
    Relay,
    ListenKey,
    /// The port answers with its own clock, because it checks the timestamps.
    Time,
    /// The port forwards the request to the exchange.
    Public,
    /// The port forwards the request, and puts the desk's rules into the answer.
    Rules,
}

pub(crate) enum Reply {
    Json(Value),
    /// An answer of the exchange, which may be an error.
    Raw(RawAnswer),
    /// The outcome of an order is unknown. Bots would take any error for a refusal.
    Nothing,
}

impl From<Value> for Reply {
    fn from(value: Value) -> Self {
        Self::Json(value)
    }
}

impl Route {
    pub(crate) fn of_rest(method: &str, path: &str) -> Result<&'static Self, Refusal> {
        let route = ROUTES.iter().find(|route| (route.0, route.1) == (method, path));
        let is_futures =
            ["/fapi/", "/dapi/", "/papi/", "/ws-fapi/", "/fstream/"].iter().any(|it| path.starts_with(it));
        let why = if is_futures {
            "the exchange port serves only Binance Spot"
        } else {
            "the exchange port has no such route"
        };
        route.ok_or_else(|| {
            Refusal::unsupported(format_args!("{}: {why}", quoted(&format!("{method} {path}"))))
        })
    }

    pub(crate) fn of_socket(method: &str) -> Result<&'static Self, Refusal> {
        let route = ROUTES.iter().find(|route| route.2 == method && !method.is_empty());
        route.ok_or_else(|| {
            Refusal::unsupported(format_args!("{}: the exchange port has no such method", quoted(method)))
        })
    }
}

/// Refuses a parameter that is neither listed nor one of the transport.
pub(crate) fn check_names(params: &Params, listed: &[Names]) -> Result<(), Refusal> {
    match own_parameters(params).find(|(name, _)| !listed.iter().any(|names| names.contains(name))) {
        Some((name, _)) => Err(Refusal::unsupported(format_args!(
            "the exchange port does not take the parameter {}",
            quoted(name)
        ))),
        None => Ok(()),
    }
}

fn own_parameters(params: &Params) -> impl Iterator<Item = (&str, &str)> {
    params.0.iter().map(|(name, value)| (&**name, &**value)).filter(|(name, _)| !OF_TRANSPORT.contains(name))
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
        let deadline = match handling {
            Public | Rules | Time => Deadline::from_now(),
            ListenKey => self.key.check_api_key(proof).map(|()| Deadline::from_now())?,
            // ccxt sends the margin pairs with the API key alone, as Binance allows.
            Relay if path.starts_with("/sapi/v1/margin/") => {
                self.key.check_api_key(proof).map(|()| Deadline::from_now())?
            }
            _ => Deadline::within(Duration::from_millis(self.key.check(proof, params, now_ms())?)),
        };
        if !matches!(handling, Public | Rules) {
            check_names(params, listed)?;
        }
        Ok(match handling {
            Place => {
                let placement = Placement::parse(params, deadline)?;
                let detail = Detail::parse(params, placement.terms.kind)?;
                match self.place(placement).await {
                    Outcome::Accepted(order) => json::placed(&order, detail).into(),
                    Outcome::Refused(refusal) | Outcome::Failed(refusal) => return Err(refusal),
                    Outcome::Unknown => Reply::Nothing,
                }
            }
            Replace => self.replace(params, deadline).await?,
            Cancel => self.cancel(params, deadline).await?.into(),
            CancelAll => self.cancel_all(params, deadline).await?.into(),
            Query => self.query_order(params, deadline).await?.into(),
            OpenOrders => self.open_orders(params)?.into(),
            AllOrders => self.all_orders(params, deadline).await?.into(),
            Trades => self.trades(params, deadline).await?.into(),
            Relay => {
                let parameters =
                    own_parameters(params).map(|(name, value)| (name.into(), value.into())).collect();
                Reply::Raw(self.relay(path, parameters, deadline).await?)
            }
            ListenKey if params.has("listenKey") => json!({}).into(),
            ListenKey => json!({"listenKey": self.key.listen_key}).into(),
            Time => json!({"serverTime": now_ms()}).into(),
            Public => Reply::Raw(self.exchange.read(path, own_parameters(params), accepts_gzip).await?),
            Rules => Reply::Raw(self.exchange_info(path, own_parameters(params), accepts_gzip).await?),
        })
    }
}

/// Logs a refusal, with the route or the method that the bot has named.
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
            let names = [&path.trim_start_matches("/api/v3/"), method];
            for name in
                names.into_iter().chain(parameters.iter().copied().flatten()).filter(|name| !name.is_empty())
            {
                assert!(manual.contains(&format!("{name}`")), "docs/exchange-port.md does not name {name}");
            }
        }
    }
}
