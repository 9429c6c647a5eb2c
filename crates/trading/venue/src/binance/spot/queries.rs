//! The [`Queries`] of an account at Binance Spot: balances, open orders, and pages of trades and of orders.
//!
//! Trades are read from a cursor, which on Spot is the id of the last trade that the caller has. A failed
//! read returns [`ReadError`] and loses nothing, because the caller starts again at the same cursor. A cursor
//! must never skip a trade that the caller asked for, except one that cannot be parsed. The page counts
//! those, so that the caller can read their time again.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::time::Duration;

use domain::orders::report::Report;
use domain::{AccountNumber, Symbol, VenueOrderId};
use futures_util::future::{BoxFuture, try_join_all};

use super::account::{Account, ORDER};
use super::errors::{ARCHIVED, NO_SUCH_ORDER, NO_SUCH_SYMBOL};
use super::message::{AccountMessage, OrderMessage, TradeMessage, plant_misnaming};
use super::symbols::read_rules;
use super::weight::SINGLE_LOOKUPS_MAX;
use crate::binance::absence::{ENGINE_DELAY_MS, READ_LAG_MS};
use crate::binance::message::{InvalidMessage, parse};
use crate::binance::row::{self, Row};
use crate::binance::search::OrderPaths;
use crate::binance::transport::invalid_answer;
use crate::exchange::ReadError;
use crate::limits::PAGE_ROWS;
use crate::queries::{
    Holdings, IncomePage, OpenOrders, OrderLookup, OrderQuery, Queries, Read, Resolution, SymbolRules,
    Trades, TradesFrom, WalletHistory,
};
use crate::settings::Settings;

const ACCOUNT: &str = "/api/v3/account";
const OPEN_ORDERS: &str = "/api/v3/openOrders";
const ALL_ORDERS: &str = "/api/v3/allOrders";
pub(super) const TRADES: &str = "/api/v3/myTrades";
const ORDER_COUNT: &str = "/api/v3/rateLimit/order";

pub(super) const PATHS: OrderPaths = OrderPaths {
    order: ORDER,
    open_orders: OPEN_ORDERS,
    all_orders: ALL_ORDERS,
    trades: TRADES,
    not_found: &[NO_SUCH_ORDER, ARCHIVED, NO_SUCH_SYMBOL[0], NO_SUCH_SYMBOL[1]],
};

impl Queries for Account {
    fn holdings(&self) -> Read<'_, Holdings> {
        Box::pin(async {
            let account: AccountMessage = self.session.read(ACCOUNT, Vec::new()).await?;
            account.holdings().map_err(|InvalidMessage| invalid_answer("invalid account number"))
        })
    }

    fn former_number<'a>(&'a self, _: &'a AccountNumber) -> Read<'a, Option<AccountNumber>> {
        Box::pin(ready(Ok(None)))
    }

    fn open_orders(&self) -> Read<'_, OpenOrders> {
        Box::pin(self.list_open_orders())
    }

    fn trades<'a>(&'a self, symbol: &'a Symbol, from: &'a TradesFrom) -> Read<'a, Option<Trades>> {
        Box::pin(self.read_trades(symbol, from))
    }

    fn orders<'a>(&'a self, symbol: &'a Symbol, ids: &'a BTreeSet<VenueOrderId>) -> Read<'a, OrderLookup> {
        Box::pin(self.look_up(symbol, ids))
    }

    fn resolve<'a>(&'a self, query: &'a OrderQuery) -> Read<'a, Resolution> {
        Box::pin(self.resolve_order(query))
    }

    fn symbol_rules<'a>(&'a self, symbols: &'a BTreeSet<Symbol>) -> Read<'a, BTreeMap<Symbol, SymbolRules>> {
        Box::pin(read_rules(&self.session.transport, symbols))
    }

    fn wallet_history(&self, since_ms: i64) -> BoxFuture<'_, WalletHistory> {
        Box::pin(self.read_wallet(since_ms))
    }

    /// Returns an empty page: only futures have a list of income.
    fn income(&self, from_ms: i64) -> Read<'_, IncomePage> {
        Box::pin(ready(Ok(IncomePage {
            income: Vec::new(),
            unreadable: 0,
            read_to_ms: from_ms,
            next_ms: None,
        })))
    }

    fn settings(&self) -> Read<'_, Option<Settings>> {
        Box::pin(ready(Ok(None)))
    }

    fn learn_order_limits(&self) -> Read<'_, ()> {
        Box::pin(self.session.read_order_limits(ORDER_COUNT))
    }

    fn read_lag(&self) -> Duration {
        Duration::from_millis(READ_LAG_MS.cast_unsigned())
    }

    fn engine_delay(&self) -> Duration {
        Duration::from_millis(ENGINE_DELAY_MS.cast_unsigned())
    }

    /// Returns `None`: no Spot order vanishes from the queries at the moment when it closes.
    fn order_memory(&self, _: bool) -> Option<Duration> {
        None
    }
}

impl Account {
    /// Reports the open orders of all symbols.
    async fn list_open_orders(&self) -> Result<OpenOrders, ReadError> {
        let rows: Vec<Row> = self.session.read(OPEN_ORDERS, Vec::new()).await?;

        let mut open = OpenOrders::default();
        open.add(&rows, |order: OrderMessage| order.reports(&self.session.id));
        plant_misnaming(&mut open.reports);
        Ok(open)
    }

    /// Reads one page of trades, oldest first; `None` if Binance does not know the symbol.
    async fn read_trades(&self, symbol: &Symbol, from: &TradesFrom) -> Result<Option<Trades>, ReadError> {
        let invalid = |InvalidMessage| invalid_answer("invalid trade id");

        // `start` selects the page, and trades before `since_ms` are left out of the result. Without a cursor
        // the newest page is read first: it gives a cursor even if all its trades are too old.
        let (mut start, since_ms) = match from {
            TradesFrom::After(cursor) => {
                // `fromId` includes its id, so the page begins one later. 0 is also the cursor of an account
                // without trades.
                let last_id: u64 = parse(cursor.as_str()).map_err(invalid)?;
                (Some(("fromId", last_id.saturating_add(1).to_string())), i64::MIN)
            }
            TradesFrom::Time(since_ms) => (None, *since_ms),
            TradesFrom::Now => (None, i64::MAX),
        };
        let Some(mut page) = self.page(TRADES, symbol, start.clone()).await? else {
            return Ok(None);
        };

        // If the newest page is full and even its oldest trade is wanted, earlier ones may be too. Then start
        // at the time.
        let oldest_ms = page.iter().find_map(|row| row.field::<i64>("time"));
        if start.is_none() && page.len() >= PAGE_ROWS && oldest_ms >= Some(since_ms) {
            start = Some(("startTime", since_ms.to_string()));
            let Some(earlier) = self.page(TRADES, symbol, start.clone()).await? else { return Ok(None) };
            page = earlier;
        }

        // A row without a time can be of any.
        let mut wanted = page.clone();
        wanted
            .retain(|row| *from != TradesFrom::Now && row.field("time").is_none_or(|ms: i64| ms >= since_ms));
        let trades = row::convert(&wanted, TRADES, |trade: TradeMessage| trade.trade());
        let unreadable = wanted.len() - trades.len();

        // An empty page leaves the start as it is, except "now", which must become a fixed cursor.
        let last_id = match row::last_id(&page, "id") {
            Some(last_id) => Some(last_id),
            None if page.is_empty() && *from == TradesFrom::Now => Some(0),
            None => None,
        };
        let read_to = last_id.map(|id| parse(&id.to_string())).transpose().map_err(invalid)?;

        // Nothing follows the newest page, even if it is full.
        let has_more = start.is_some() && page.len() >= PAGE_ROWS && read_to.is_some();
        Ok(Some(Trades { trades, unreadable, read_to, has_more, lost: None }))
    }

    /// Returns the status of orders. An id that is left out of the result was not looked up, and the caller
    /// must ask for it again.
    async fn look_up(&self, symbol: &Symbol, ids: &BTreeSet<VenueOrderId>) -> Result<OrderLookup, ReadError> {
        let numbers: BTreeSet<u64> = ids.iter().filter_map(order_number).collect();
        let (rows, covered_to) = self.fetch_orders(symbol, &numbers).await?;
        let messages = row::convert(&rows, ALL_ORDERS, Ok::<OrderMessage, _>);
        let orders: BTreeMap<u64, OrderMessage> =
            messages.into_iter().map(|order| (order.order_id, order)).collect();

        let mut statuses = OrderLookup::new();
        for id in ids {
            // An order beyond the page that was read can still exist, so it gets no answer.
            let number = order_number(id);
            if number.is_some_and(|number| number > covered_to) {
                continue;
            }

            // An id that is no number, or an order that cannot be parsed, counts as not found.
            let order = number.and_then(|number| orders.get(&number));
            let status = order.and_then(|order| self.status_report(order));
            statuses.insert(id.clone(), Vec::from_iter(status));
        }
        Ok(statuses)
    }

    /// Queries a few orders one by one, and more by the page that begins at the oldest of them, which has
    /// less request weight. Also returns the highest order number that the result covers; `u64::MAX` if it
    /// covers all.
    async fn fetch_orders(
        &self,
        symbol: &Symbol,
        numbers: &BTreeSet<u64>,
    ) -> Result<(Vec<Row>, u64), ReadError> {
        if let Some(oldest) = numbers.first()
            && numbers.len() > SINGLE_LOOKUPS_MAX
        {
            let page = self.page(ALL_ORDERS, symbol, Some(("orderId", oldest.to_string()))).await?;
            let page = page.unwrap_or_default();

            // A full page proves nothing about later orders. It covers at least the oldest, so that each call
            // makes progress.
            let last_id = row::last_id(&page, "orderId").unwrap_or_default();
            let covered_to = if page.len() >= PAGE_ROWS { last_id.max(*oldest) } else { u64::MAX };
            return Ok((page, covered_to));
        }

        let found = try_join_all(numbers.iter().map(|id| self.session.order(&PATHS, symbol, *id))).await?;
        Ok((found.into_iter().flatten().collect(), u64::MAX))
    }

    /// Returns the first report of an order, which is its status; `None` if the order cannot be parsed.
    fn status_report(&self, order: &OrderMessage) -> Option<Report> {
        order.reports(&self.session.id).ok()?.into_iter().next()
    }

    /// Reads a page of a list, without `start` the newest; `None` if Binance does not know the symbol.
    async fn page(
        &self,
        path: &str,
        symbol: &Symbol,
        start: Option<(&'static str, String)>,
    ) -> Result<Option<Vec<Row>>, ReadError> {
        let mut parameters = vec![("symbol", symbol.to_string()), ("limit", PAGE_ROWS.to_string())];
        parameters.extend(start);
        self.session.find(path, parameters, &NO_SUCH_SYMBOL).await
    }
}

/// Returns Binance's number of an order. Unlike the text of the id, it sorts by age.
fn order_number(id: &VenueOrderId) -> Option<u64> {
    id.as_str().parse().ok()
}
