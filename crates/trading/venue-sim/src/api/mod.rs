//! The endpoints of the exchange, over REST and WebSocket: one table, with a handler for each operation.
//!
//! A handler checks the parameters and either answers, or returns an [`EngineStep`] for requests that change
//! orders. That split lets a fault delay the engine after the checks.

mod account;
mod candles;
mod endpoints;
mod event_filter;
pub(crate) mod futures;
mod history;
mod lists;
mod market;
mod order_fields;
mod query;
mod session;
mod symbols;
mod trading;
mod wallet;
pub(crate) mod wire;

pub(crate) use account::order_limits;
pub(crate) use endpoints::{Endpoint, FUTURES_PATH, Operation, Security, by_method, by_path, is_path};
pub(crate) use event_filter::EventFilter;
pub(crate) use futures::Act;
pub(crate) use market::levels;

use serde_json::{Value, json};

use crate::engine::{Fill, Order, Product};
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

/// The engine's part of a request whose parameters and filters have been checked. Returns the answer.
pub(crate) type EngineStep = Box<dyn FnOnce(&mut Venue) -> Result<Value, Refusal> + Send>;

/// The result of all checks before the engine.
pub(crate) enum Handled {
    Answered(Json),
    /// The request changes orders, and the engine has not seen it yet.
    ForEngine(EngineStep),
}

/// A successful answer.
pub(crate) enum Json {
    Tree(Value),
    /// A page of trades. Its tree would hold up all other requests several times as long.
    Text(String),
}

impl Json {
    pub(crate) fn into_tree(self) -> Value {
        match self {
            Json::Tree(tree) => tree,
            Json::Text(text) => serde_json::from_str(&text).expect("the exchange has written it"),
        }
    }

    pub(crate) fn into_text(self) -> String {
        match self {
            Json::Tree(tree) => wire::text(&tree),
            Json::Text(text) => text,
        }
    }
}

impl Handled {
    /// Runs the engine's part at once and returns the answer.
    pub(crate) fn finish(self, venue: &mut Venue) -> Result<Json, Refusal> {
        match self {
            Handled::Answered(answer) => Ok(answer),
            Handled::ForEngine(step) => step(venue).map(Json::Tree),
        }
    }
}

/// Runs the handler of an authenticated request. Returns its answer or, if it changes orders, the step that
/// the engine has yet to execute.
pub(crate) fn run(
    venue: &mut Venue,
    operation: Operation,
    request: &RequestContext<'_>,
) -> Result<Handled, Refusal> {
    let answer = match operation {
        Operation::Ping => Ok(json!({})),
        Operation::Time => Ok(json!({"serverTime": venue.now_ms()})),
        Operation::Simulator => Ok(json!({"simulator": true})),
        Operation::ExchangeInfo => symbols::exchange_info(venue, request),
        Operation::Depth => market::depth(venue, request),
        Operation::Trades => market::trades(venue, request),
        Operation::OldTrades => market::old_trades(venue, request),
        Operation::AggregateTrades => market::aggregate_trades(venue, request),
        Operation::Candles => candles::candles(venue, request),
        Operation::AveragePrice => market::average_price(venue, request),
        Operation::TickerPrice => market::ticker_price(venue, request),
        Operation::TickerBook => market::ticker_book(venue, request),
        Operation::TickerDay => market::ticker_day(venue, request),
        Operation::PlaceOrder => return trading::place(venue, request).map(Handled::ForEngine),
        Operation::TestOrder => trading::test(venue, request),
        Operation::CancelOrder => return trading::cancel(venue, request).map(Handled::ForEngine),
        Operation::CancelReplace => return trading::cancel_replace(venue, request).map(Handled::ForEngine),
        Operation::CancelOpenOrders => return trading::cancel_all(venue, request).map(Handled::ForEngine),
        Operation::PlaceList => return lists::place(venue, request).map(Handled::ForEngine),
        Operation::PlaceOlderList => return lists::place_older(venue, request).map(Handled::ForEngine),
        Operation::CancelList => return lists::cancel(venue, request).map(Handled::ForEngine),
        Operation::QueryList => query::list(venue, request),
        Operation::OpenLists => Ok(query::open_lists(venue, request)),
        Operation::AllLists => query::all_lists(venue, request),
        Operation::QueryOrder => query::order(venue, request),
        Operation::OpenOrders => query::open_orders(venue, request, wire::order),
        Operation::AllOrders => query::all_orders(venue, request),
        Operation::MyTrades => return query::my_trades(venue, request).map(Handled::Answered),
        Operation::MyAllocations => query::my_allocations(venue, request),
        Operation::Account => account::status(venue, request),
        Operation::OrderCount => account::order_count(venue, request),
        Operation::Commission => account::commission(venue, request),
        Operation::SystemStatus => Ok(wallet::system_status(venue)),
        Operation::Coins => Ok(wallet::coins(venue, request)),
        Operation::TradeFees => wallet::trade_fees(venue, request),
        Operation::UserAssets => wallet::user_assets(venue, request),
        Operation::KeyPermissions => Ok(wallet::key_permissions(venue, request)),
        Operation::AccountStatus => Ok(json!({"data": "Normal"})),
        Operation::TradingStatus => Ok(wallet::trading_status()),
        Operation::DelistSchedule => Ok(wallet::delist_schedule(venue)),
        Operation::Deposits => history::deposits(venue, request),
        Operation::Withdrawals => history::withdrawals(venue, request),
        Operation::DustLog => history::dust_log(venue, request),
        Operation::Transfers => history::transfers(venue, request),
        Operation::Converts => history::converts(venue, request),
        Operation::Dividends => history::dividends(venue, request),
        Operation::NoMarginPairs => Ok(json!([])),
        Operation::NoCoinFutures => Ok(
            json!({"timezone": "UTC", "serverTime": venue.now_ms(), "rateLimits": [], "exchangeFilters": [], "symbols": []}),
        ),
        Operation::Logon => session::logon(venue, request),
        Operation::Logout => session::logout(venue, request),
        Operation::SessionStatus => session::status(venue, request),
        Operation::Subscriptions => session::subscriptions(venue, request),
        Operation::Subscribe => session::subscribe(venue, request),
        Operation::SubscribeBySignature => session::subscribe_by_signature(venue, request),
        Operation::Unsubscribe => session::unsubscribe(venue, request),
        Operation::Futures(act) => return futures::run(venue, act, request),
    };
    answer.map(Json::Tree).map(Handled::Answered)
}

/// Formats an order as a query returns it.
pub(crate) fn shown_order(product: Product, order: &Order) -> Value {
    match product {
        Product::Spot => wire::order(order),
        Product::Futures => futures::order(order),
    }
}

/// Formats a fill as a query returns it.
pub(crate) fn shown_fill(product: Product, fill: &Fill) -> Value {
    match product {
        Product::Spot => wire::fill(fill),
        Product::Futures => futures::fill(fill),
    }
}

/// Adds fields to an object.
pub(crate) fn extend(value: &mut Value, fields: Value) {
    if let (Value::Object(value), Value::Object(fields)) = (value, fields) {
        value.extend(fields);
    }
}
