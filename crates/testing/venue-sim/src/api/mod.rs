//! The endpoints of the exchange, over REST and WebSocket: one table, with a handler for each operation.
//!
//! A handler checks the parameters and either answers, or returns an [`EngineStep`] for requests that change orders. That split
//! lets a fault delay the engine after the checks.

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
    Answered(Value),
    /// The request changes orders, and the engine has not seen it yet.
    ForEngine(EngineStep),
}

impl Handled {
    /// Runs the engine's part at once and returns the answer.
    pub(crate) fn finish(self, venue: &mut Venue) -> Result<Value, Refusal> {
        match self {
            Handled::Answered(value) => Ok(value),
            Handled::ForEngine(step) => step(venue),
        }
    }
}

/// Handles an accepted request up to the engine.
pub(crate) fn run(
    venue: &mut Venue,
    operation: Operation,
    visitor: &RequestContext<'_>,
) -> Result<Handled, Refusal> {
    let answer = match operation {
        Operation::Ping => Ok(json!({})),
        Operation::Time => Ok(json!({"serverTime": venue.now_ms()})),
        Operation::Simulator => Ok(json!({"simulator": true})),
        Operation::ExchangeInfo => symbols::exchange_info(venue, visitor),
        Operation::Depth => market::depth(venue, visitor),
        Operation::Trades => market::trades(venue, visitor),
        Operation::OldTrades => market::old_trades(venue, visitor),
        Operation::AggregateTrades => market::aggregate_trades(venue, visitor),
        Operation::Candles => candles::candles(venue, visitor),
        Operation::AveragePrice => market::average_price(venue, visitor),
        Operation::TickerPrice => market::ticker_price(venue, visitor),
        Operation::TickerBook => market::ticker_book(venue, visitor),
        Operation::TickerDay => market::ticker_day(venue, visitor),
        Operation::PlaceOrder => return trading::place(venue, visitor).map(Handled::ForEngine),
        Operation::TestOrder => trading::test(venue, visitor),
        Operation::CancelOrder => return trading::cancel(venue, visitor).map(Handled::ForEngine),
        Operation::CancelReplace => return trading::cancel_replace(venue, visitor).map(Handled::ForEngine),
        Operation::CancelOpenOrders => return trading::cancel_all(venue, visitor).map(Handled::ForEngine),
        Operation::PlaceList => return lists::place(venue, visitor).map(Handled::ForEngine),
        Operation::PlaceOlderList => return lists::place_older(venue, visitor).map(Handled::ForEngine),
        Operation::CancelList => return lists::cancel(venue, visitor).map(Handled::ForEngine),
        Operation::QueryList => query::list(venue, visitor),
        Operation::OpenLists => Ok(query::open_lists(venue, visitor)),
        Operation::AllLists => query::all_lists(venue, visitor),
        Operation::QueryOrder => query::order(venue, visitor),
        Operation::OpenOrders => query::open_orders(venue, visitor, wire::order),
        Operation::AllOrders => query::all_orders(venue, visitor),
        Operation::MyTrades => query::my_trades(venue, visitor),
        Operation::MyAllocations => query::my_allocations(venue, visitor),
        Operation::Account => account::status(venue, visitor),
        Operation::OrderCount => account::order_count(venue, visitor),
        Operation::Commission => account::commission(venue, visitor),
        Operation::SystemStatus => Ok(wallet::system_status(venue)),
        Operation::Coins => Ok(wallet::coins(venue, visitor)),
        Operation::TradeFees => wallet::trade_fees(venue, visitor),
        Operation::UserAssets => wallet::user_assets(venue, visitor),
        Operation::KeyPermissions => Ok(wallet::key_permissions(venue, visitor)),
        Operation::AccountStatus => Ok(json!({"data": "Normal"})),
        Operation::TradingStatus => Ok(wallet::trading_status()),
        Operation::DelistSchedule => Ok(wallet::delist_schedule(venue)),
        Operation::Deposits => history::deposits(venue, visitor),
        Operation::Withdrawals => history::withdrawals(venue, visitor),
        Operation::DustLog => history::dust_log(venue, visitor),
        Operation::NoMarginPairs => Ok(json!([])),
        Operation::NoCoinFutures => Ok(
            json!({"timezone": "UTC", "serverTime": venue.now_ms(), "rateLimits": [], "exchangeFilters": [], "symbols": []}),
        ),
        Operation::Logon => session::logon(venue, visitor),
        Operation::Logout => session::logout(venue, visitor),
        Operation::SessionStatus => session::status(venue, visitor),
        Operation::Subscriptions => session::subscriptions(venue, visitor),
        Operation::Subscribe => session::subscribe(venue, visitor),
        Operation::SubscribeBySignature => session::subscribe_by_signature(venue, visitor),
        Operation::Unsubscribe => session::unsubscribe(venue, visitor),
        Operation::Futures(act) => return futures::run(venue, act, visitor),
    };
    answer.map(Handled::Answered)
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
