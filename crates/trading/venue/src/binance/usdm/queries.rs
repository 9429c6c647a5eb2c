//! The [`Queries`] of an account at USD-M futures, with the lists of open orders and the lookup of orders by
//! their ids.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::time::Duration;

use domain::orders::report::Report;
use domain::{AccountNumber, Symbol, VenueOrderId};
use futures_util::future::{BoxFuture, try_join, try_join_all};

use super::account::Account;
use super::errors::{NO_SUCH_ORDER, NO_SUCH_SYMBOL};
use super::history::{CLOSED_ORDER_MEMORY, UNFILLED_ORDER_MEMORY};
use super::market_data::read_rules;
use super::order::{ORDER, OrderMessage};
use super::stop::{STOP, StopMessage};
use super::trades::TRADES;
use super::weight::SINGLE_LOOKUPS_MAX;
use crate::binance::absence::{ENGINE_DELAY_MS, READ_LAG_MS};
use crate::binance::row::{self, Row};
use crate::binance::search::OrderPaths;
use crate::exchange::ReadError;
use crate::limits::PAGE_ROWS;
use crate::queries::{
    Holdings, IncomePage, OpenOrders, OrderLookup, OrderQuery, Queries, Read, Resolution, SymbolRules,
    Trades, TradesFrom, WalletHistory,
};
use crate::settings::Settings;

const OPEN_ORDERS: &str = "/fapi/v1/openOrders";
const ALL_ORDERS: &str = "/fapi/v1/allOrders";
pub(super) const OPEN_STOPS: &str = "/fapi/v1/openAlgoOrders";
const ORDER_COUNT: &str = "/fapi/v1/rateLimit/order";

pub(super) const PATHS: OrderPaths = OrderPaths {
    order: ORDER,
    open_orders: OPEN_ORDERS,
    all_orders: ALL_ORDERS,
    trades: TRADES,
    not_found: &[NO_SUCH_ORDER[0], NO_SUCH_ORDER[1], NO_SUCH_SYMBOL],
};

impl Queries for Account {
    fn holdings(&self) -> Read<'_, Holdings> {
        Box::pin(self.read_holdings())
    }

    fn former_number<'a>(&'a self, number: &'a AccountNumber) -> Read<'a, Option<AccountNumber>> {
        Box::pin(async move { self.read_former_alias(number).await.map(Some) })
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

    /// Returns nothing: transfers are income.
    fn wallet_history(&self, _: i64) -> BoxFuture<'_, WalletHistory> {
        Box::pin(ready(WalletHistory::default()))
    }

    fn income(&self, from_ms: i64) -> Read<'_, IncomePage> {
        Box::pin(self.read_income(from_ms))
    }

    fn settings(&self) -> Read<'_, Option<Settings>> {
        Box::pin(async { self.read_settings().await.map(Some) })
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

    fn order_memory(&self, has_fills: bool) -> Option<Duration> {
        Some(if has_fills { CLOSED_ORDER_MEMORY } else { UNFILLED_ORDER_MEMORY })
    }
}

impl Account {
    /// Reports the open stops and orders of all symbols.
    async fn list_open_orders(&self) -> Result<OpenOrders, ReadError> {
        // A stop that triggers between the two answers can be in neither. The caller looks up every order
        // that a list lacks.
        let session = &self.session;
        let (stops, orders): (Vec<Row>, Vec<Row>) =
            try_join(session.read(OPEN_STOPS, Vec::new()), session.read(OPEN_ORDERS, Vec::new())).await?;

        let mut open = OpenOrders::default();
        open.add(&stops, |stop: StopMessage| stop.reports(&session.id));
        open.add(&orders, |order: OrderMessage| order.reports(&session.id));
        Ok(open)
    }

    /// Returns the status of some of these orders and stops. The caller must ask again for the others.
    async fn look_up(&self, symbol: &Symbol, ids: &BTreeSet<VenueOrderId>) -> Result<OrderLookup, ReadError> {
        let in_page = self.look_up_in_page(symbol, ids).await?;
        if !in_page.is_empty() {
            return Ok(in_page);
        }

        // The ids are few, or the page has none of them. Only a query for the order itself shows that it does
        // not exist.
        let first_ids = ids.iter().take(SINGLE_LOOKUPS_MAX);
        let found = try_join_all(first_ids.clone().map(|id| self.look_up_one(symbol, id))).await?;
        Ok(first_ids.cloned().zip(found).collect())
    }

    /// Looks many orders up in the page that begins at the oldest of them. The page may cover only the last 7
    /// days, so an order that it lacks can still exist.
    async fn look_up_in_page(
        &self,
        symbol: &Symbol,
        ids: &BTreeSet<VenueOrderId>,
    ) -> Result<OrderLookup, ReadError> {
        // The id of a stop is no plain number, and is left out. A few orders weigh less one by one than as a
        // page.
        let numbers: BTreeSet<u64> = ids.iter().filter_map(|id| id.as_str().parse().ok()).collect();
        let Some(oldest) = numbers.first().filter(|_| numbers.len() > SINGLE_LOOKUPS_MAX) else {
            return Ok(OrderLookup::new());
        };

        let parameters = vec![
            ("symbol", symbol.to_string()),
            ("orderId", oldest.to_string()),
            ("limit", PAGE_ROWS.to_string()),
        ];
        let page: Option<Vec<Row>> = self.session.find(ALL_ORDERS, parameters, &[NO_SUCH_SYMBOL]).await?;
        let by_order = row::convert(&page.unwrap_or_default(), ALL_ORDERS, |order: OrderMessage| {
            order.reports(&self.session.id)
        });

        let mut found = OrderLookup::new();
        for reports in by_order {
            if let Some(id) = reports[0].venue_order_id.clone().filter(|id| ids.contains(id)) {
                found.insert(id, reports);
            }
        }
        Ok(found)
    }

    /// Reports one order or stop. An id that is no number, or a row that cannot be parsed, counts as not
    /// found.
    async fn look_up_one(&self, symbol: &Symbol, id: &VenueOrderId) -> Result<Vec<Report>, ReadError> {
        if let Some(number) = id.as_stop() {
            return self.look_up_stop(symbol, number).await;
        }

        let Ok(number) = id.as_str().parse() else { return Ok(Vec::new()) };
        let row = self.session.order(&PATHS, symbol, number).await?;
        let order = row.and_then(|row| row.parse::<OrderMessage>().ok());
        Ok(order.and_then(|order| order.reports(&self.session.id).ok()).unwrap_or_default())
    }

    /// Reports a stop, and the order that it has triggered.
    pub(super) async fn look_up_stop(&self, symbol: &Symbol, number: &str) -> Result<Vec<Report>, ReadError> {
        let parameters = vec![("symbol", symbol.to_string()), ("algoId", number.to_owned())];
        let row: Option<Row> = self.session.find(STOP, parameters, PATHS.not_found).await?;
        let stop = row.and_then(|row| row.parse::<StopMessage>().ok());

        // Binance numbers stops by symbol, and may ignore the symbol of the query. A stop of another one
        // counts as not found.
        let Some(stop) = stop.filter(|stop| stop.symbol == symbol.as_str()) else { return Ok(Vec::new()) };
        let Ok(mut reports) = stop.reports(&self.session.id) else { return Ok(Vec::new()) };

        if let Some(order) = self.triggered_order(symbol, &stop).await? {
            reports.extend(order.reports(&self.session.id).unwrap_or_default());
        }
        Ok(reports)
    }
}
