//! The table of endpoints: REST path, WebSocket method, security, request weight and parameters of each.
//!
//! The exchange refuses a request with a parameter that its endpoint does not read, as Binance does.

mod futures;
mod spot;

use super::futures::Act;
use super::order_fields::{ABOVE, BELOW, LIMIT, STOP};
use crate::engine::Product;
use crate::params::Params;

/// Prefix of all futures paths.
pub(crate) const FUTURES_PATH: &str = "/fapi/";

/// The operation of an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Ping,
    Time,
    Simulator,
    ExchangeInfo,
    Depth,
    Trades,
    OldTrades,
    AggregateTrades,
    Candles,
    AveragePrice,
    TickerPrice,
    TickerBook,
    TickerDay,
    PlaceOrder,
    TestOrder,
    CancelOrder,
    CancelReplace,
    CancelOpenOrders,
    PlaceList,
    PlaceOlderList,
    CancelList,
    QueryList,
    OpenLists,
    AllLists,
    QueryOrder,
    OpenOrders,
    AllOrders,
    MyTrades,
    MyAllocations,
    Account,
    OrderCount,
    Commission,
    SystemStatus,
    Coins,
    TradeFees,
    UserAssets,
    KeyPermissions,
    AccountStatus,
    TradingStatus,
    DelistSchedule,
    Deposits,
    Withdrawals,
    DustLog,
    Transfers,
    Converts,
    Dividends,
    NoMarginPairs,
    NoCoinFutures,
    Logon,
    Logout,
    SessionStatus,
    Subscriptions,
    Subscribe,
    SubscribeBySignature,
    Unsubscribe,
    Futures(Act),
}

impl Operation {
    /// Returns whether the operation changes orders. The ledger records each such request.
    pub(crate) fn is_of_orders(self) -> bool {
        // On spot, these are exactly the operations that have weight only if they are refused.
        self.weighs_only_if_refused() || matches!(self, Operation::Futures(act) if act.is_of_orders())
    }

    /// Returns whether a read-only key is refused.
    pub(crate) fn needs_trade_permission(self) -> bool {
        self.is_of_orders()
            || self == Operation::TestOrder
            || matches!(self, Operation::Futures(act) if act.is_closed_to_readers())
    }

    /// Returns whether the operation reads one of the wallet's histories.
    pub(crate) fn reads_history(self) -> bool {
        matches!(
            self,
            Operation::Deposits
                | Operation::Withdrawals
                | Operation::DustLog
                | Operation::Transfers
                | Operation::Converts
                | Operation::Dividends
        )
    }

    /// Returns whether only a refused request has weight (change log of Binance Spot, 2026-03-27).
    pub(crate) fn weighs_only_if_refused(self) -> bool {
        matches!(
            self,
            Operation::PlaceOrder
                | Operation::CancelOrder
                | Operation::CancelReplace
                | Operation::CancelOpenOrders
                | Operation::PlaceList
                | Operation::PlaceOlderList
                | Operation::CancelList
        )
    }

    /// Returns whether the answer reports the order counts.
    pub(crate) fn counts_orders(self) -> bool {
        matches!(
            self,
            Operation::PlaceOrder
                | Operation::CancelReplace
                | Operation::PlaceList
                | Operation::PlaceOlderList
        ) || matches!(self, Operation::Futures(act) if act.counts_orders())
    }

    /// Returns whether the operation works during maintenance.
    pub(crate) fn is_of_status(self) -> bool {
        matches!(
            self,
            Operation::Ping
                | Operation::Time
                | Operation::Simulator
                | Operation::SystemStatus
                | Operation::Futures(Act::Ping | Act::Time)
        )
    }
}

/// The authentication that an endpoint requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Security {
    Public,
    /// Requires an API key.
    Keyed,
    /// Requires an API key, a timestamp and a signature; after a session logon only the timestamp.
    Signed,
    /// Requires a WebSocket session. The operation checks what else it needs.
    Session,
}

/// An endpoint.
pub(crate) struct Endpoint {
    pub(crate) operation: Operation,
    /// HTTP method and path.
    pub(crate) rest: Option<(&'static str, &'static str)>,
    /// The method of the WebSocket API.
    pub(crate) ws: Option<&'static str>,
    pub(crate) security: Security,
    weight: u32,
    parameters: &'static [&'static str],
}

const REPLACE: &[&str] = &[
    "cancelReplaceMode",
    "cancelNewClientOrderId",
    "cancelOrigClientOrderId",
    "cancelOrderId",
    "cancelRestrictions",
    "orderRateLimitExceededMode",
];
/// Parameters that every request may have.
const COMMON: &[&str] = &["timestamp", "recvWindow", "signature", "apiKey", "returnRateLimits"];

/// Creates a row of the table of endpoints.
const fn row(
    operation: Operation,
    rest: Option<(&'static str, &'static str)>,
    ws: Option<&'static str>,
    security: Security,
    weight: u32,
    parameters: &'static [&'static str],
) -> Endpoint {
    Endpoint { operation, rest, ws, security, weight, parameters }
}

const fn get(path: &'static str) -> Option<(&'static str, &'static str)> {
    Some(("GET", path))
}

/// Returns all endpoints.
fn all_endpoints() -> impl Iterator<Item = &'static Endpoint> {
    spot::ENDPOINTS.iter().chain(futures::ENDPOINTS)
}

/// Returns the endpoint for an HTTP method and path.
pub(crate) fn by_path(method: &str, path: &str) -> Option<&'static Endpoint> {
    all_endpoints().find(|endpoint| endpoint.rest == Some((method, path)))
}

/// Returns whether the path exists with any method.
pub(crate) fn is_path(path: &str) -> bool {
    all_endpoints().any(|endpoint| endpoint.rest.is_some_and(|(_, known_path)| known_path == path))
}

/// Returns the endpoint for a method of a product's WebSocket API, with or without the version prefix.
pub(crate) fn by_method(product: Product, method: &str) -> Option<&'static Endpoint> {
    // Futures share the methods of a session with spot.
    if product == Product::Futures && !matches!(method, "session.logon" | "session.logout" | "session.status")
    {
        let method = method.strip_prefix("v1/").unwrap_or(method);
        let (_, http_method, path) = futures::METHODS.iter().find(|(name, ..)| *name == method)?;
        return by_path(http_method, path);
    }

    let method = method.strip_prefix("v3/").unwrap_or(method);
    all_endpoints().find(|endpoint| endpoint.ws == Some(method))
}

impl Endpoint {
    /// Returns what a request costs of the address's rate limit. The weight may depend on the parameters.
    pub(crate) fn weight(&self, params: &Params) -> u32 {
        let has = |name| params.raw(name).is_some();
        match self.operation {
            Operation::OpenOrders if !has("symbol") => 80,
            Operation::MyTrades if has("orderId") => 5,
            Operation::TickerPrice | Operation::TickerBook if !has("symbol") => 4,
            Operation::TickerDay if !has("symbol") => 80,
            Operation::Futures(act) => act.weight(params).unwrap_or(self.weight),
            Operation::Depth => match params.raw("limit").and_then(|limit| limit.parse().ok()) {
                None | Some(0..=100_u64) => 5,
                Some(101..=500) => 25,
                Some(501..=1000) => 50,
                Some(_) => 250,
            },
            _ => self.weight,
        }
    }

    /// Returns whether the endpoint reads this parameter.
    pub(crate) fn reads(&self, name: &str) -> bool {
        // Some operations read more than their row lists. `ABOVE`, `BELOW`, `LIMIT` and `STOP` have the
        // parameters of one leg of an OCO list each.
        let is_of_operation = match self.operation {
            Operation::CancelReplace => REPLACE.contains(&name),
            Operation::TestOrder => name == "computeCommissionRates",
            Operation::PlaceList => {
                matches!(name, "aboveType" | "belowType") || ABOVE.contains(name) || BELOW.contains(name)
            }
            Operation::PlaceOlderList => LIMIT.contains(name) || STOP.contains(name),
            _ => false,
        };
        is_of_operation || self.parameters.contains(&name) || COMMON.contains(&name)
    }
}
