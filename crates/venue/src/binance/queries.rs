//! The [`Queries`] of an account at Binance Spot: balances, open orders, and pages of trades and of orders.
//!
//! The controller reconciles with them. A failed read returns [`ReadError`] and loses nothing, because the caller starts again at
//! the same cursor.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use domain::orders::report::Report;
use domain::{Symbol, VenueOrderId};
use futures_util::future::try_join_all;
use serde_json::value::RawValue;

use super::absence::READ_LAG_MS;
use super::account::{Account, ORDER};
use super::message::{AccountMessage, InvalidMessage, OrderMessage, TradeMessage, misname, parse};
use super::refusal::Refusal;
use super::symbols::NO_SUCH_SYMBOL;
use super::transport::{invalid_answer, read};
use super::weight::SINGLE_LOOKUPS_MAX;
use crate::exchange::ReadError;
use crate::limits::PAGE_ROWS;
use crate::pool::Reply;
use crate::queries::{
    Holdings, OrderLookup, OrderQuery, Queries, Read, Resolution, SymbolRules, Trades, TradesFrom,
};

const ACCOUNT: &str = "/api/v3/account";
pub(super) const OPEN_ORDERS: &str = "/api/v3/openOrders";
pub(super) const ALL_ORDERS: &str = "/api/v3/allOrders";
pub(super) const TRADES: &str = "/api/v3/myTrades";

/// "Order does not exist."
pub(super) const NO_SUCH_ORDER: i64 = -2013;

/// "Order was canceled or expired with no executed qty over 90 days ago and has been archived."
pub(super) const ARCHIVED: i64 = -2026;

impl Queries for Account {
    fn holdings(&self) -> Read<'_, Holdings> {
        Box::pin(async {
            let account: AccountMessage = read(&self.ask(ACCOUNT, Vec::new()).await?)?;
            account.holdings().map_err(|InvalidMessage| invalid_answer("invalid account number"))
        })
    }

    fn open_orders(&self) -> Read<'_, Vec<Report>> {
        Box::pin(self.list_open_orders())
    }

    fn trades<'a>(&'a self, symbol: &'a Symbol, from: &'a TradesFrom) -> Read<'a, Option<Trades>> {
        Box::pin(self.read_trades(symbol, from))
    }

    fn orders<'a>(&'a self, symbol: &'a Symbol, ids: &'a BTreeSet<VenueOrderId>) -> Read<'a, OrderLookup> {
        Box::pin(self.look_up(symbol, ids))
    }

    fn resolve<'a>(&'a self, question: &'a OrderQuery) -> Read<'a, Resolution> {
        Box::pin(self.find(question))
    }

    fn symbol_rules<'a>(&'a self, symbols: &'a BTreeSet<Symbol>) -> Read<'a, BTreeMap<Symbol, SymbolRules>> {
        Box::pin(self.transport.symbol_rules(symbols))
    }

    fn read_lag(&self) -> Duration {
        Duration::from_millis(READ_LAG_MS.cast_unsigned())
    }
}

impl Account {
    async fn list_open_orders(&self) -> Result<Vec<Report>, ReadError> {
        let open: Vec<Box<RawValue>> = read(&self.ask(OPEN_ORDERS, Vec::new()).await?)?;
        let mut reports = Vec::new();
        for order in open {
            let message = serde_json::from_str::<OrderMessage>(order.get()).map_err(|_| InvalidMessage);
            match message.and_then(|message| message.reports(&self.id)) {
                Ok(of_order) => reports.extend(of_order),
                // People also trade on the account, with order types and symbols that this program does not know. One such order
                // must not hide the others.
                Err(InvalidMessage) => {
                    tracing::warn!(account = %self.id, %order, "skipped an open order that cannot be parsed");
                }
            }
        }
        misname(&mut reports);
        Ok(reports)
    }

    async fn read_trades(&self, symbol: &Symbol, from: &TradesFrom) -> Result<Option<Trades>, ReadError> {
        let wrong = |InvalidMessage| invalid_answer("invalid trade");
        // Without a cursor the newest trades come first: they give a cursor even if all of them are too old.
        let (mut start, since_ms) = match from {
            TradesFrom::After(cursor) => {
                // 0 is also the cursor of an account without trades.
                let last: u64 = parse(cursor.as_str()).map_err(wrong)?;
                (Some(("fromId", last.saturating_add(1).to_string())), i64::MIN)
            }
            TradesFrom::Time(since_ms) => (None, *since_ms),
            TradesFrom::Now => (None, i64::MAX),
        };
        let mut page: Option<Vec<TradeMessage>> = self.page(TRADES, symbol, start.clone()).await?;
        let has_older = |page: &Vec<TradeMessage>| page.len() >= PAGE_ROWS && page[0].time >= since_ms;
        if start.is_none() && page.as_ref().is_some_and(has_older) {
            start = Some(("startTime", since_ms.to_string()));
            page = self.page(TRADES, symbol, start.clone()).await?;
        }
        let Some(page) = page else { return Ok(None) };
        let last = page.last().map(TradeMessage::id).or((*from == TradesFrom::Now).then_some(0));
        let wanted = page.iter().filter(|trade| trade.time >= since_ms);
        Ok(Some(Trades {
            trades: wanted.map(TradeMessage::trade).collect::<Result<_, _>>().map_err(wrong)?,
            read_to: last.map(|id| parse(&id.to_string())).transpose().map_err(wrong)?,
            has_more: start.is_some() && page.len() >= PAGE_ROWS,
        }))
    }

    /// Queries a few orders one by one, and more by the page that begins at the oldest of them.
    async fn look_up(&self, symbol: &Symbol, ids: &BTreeSet<VenueOrderId>) -> Result<OrderLookup, ReadError> {
        let number = |id: &VenueOrderId| id.as_str().parse::<u64>().ok();
        let numbers: BTreeSet<u64> = ids.iter().filter_map(number).collect();
        let (orders, covered_to) = match numbers.first() {
            Some(first) if numbers.len() > SINGLE_LOOKUPS_MAX => {
                let page = self.page(ALL_ORDERS, symbol, Some(("orderId", first.to_string()))).await?;
                let page: Vec<OrderMessage> = page.unwrap_or_default();
                let last = page.last().filter(|_| page.len() >= PAGE_ROWS);
                let covered_to = last.map_or(u64::MAX, |last| last.order_id.max(*first));
                (page, covered_to)
            }
            _ => {
                let found = try_join_all(numbers.iter().map(|id| self.order(symbol, *id))).await?;
                (found.into_iter().flatten().collect(), u64::MAX)
            }
        };
        let orders: BTreeMap<u64, OrderMessage> = orders.into_iter().map(|it| (it.order_id, it)).collect();
        let status = |id| orders.get(&number(id)?)?.reports(&self.id).ok()?.into_iter().next();
        let covered = ids.iter().filter(|id| number(id) <= Some(covered_to));
        Ok(covered.map(|id| (id.clone(), status(id))).collect())
    }

    async fn order(&self, symbol: &Symbol, id: u64) -> Result<Option<OrderMessage>, ReadError> {
        let reply =
            self.ask(ORDER, vec![("symbol", symbol.to_string()), ("orderId", id.to_string())]).await?;
        let is_missing =
            is_refused_with(&reply, &[NO_SUCH_ORDER, ARCHIVED]) || is_refused_with(&reply, &NO_SUCH_SYMBOL);
        (!is_missing).then(|| read(&reply)).transpose()
    }

    /// Reads a page of a list, without `start` the newest; `None` if Binance does not know the symbol.
    async fn page<T: serde::de::DeserializeOwned>(
        &self,
        path: &str,
        symbol: &Symbol,
        start: Option<(&str, String)>,
    ) -> Result<Option<Vec<T>>, ReadError> {
        let mut parameters = vec![("symbol", symbol.to_string()), ("limit", PAGE_ROWS.to_string())];
        parameters.extend(start);
        let reply = self.ask(path, parameters).await?;
        (!is_refused_with(&reply, &NO_SUCH_SYMBOL)).then(|| read(&reply)).transpose()
    }
}

pub(super) fn is_refused_with(reply: &Reply, codes: &[i64]) -> bool {
    Refusal::of(reply).is_some_and(|refusal| codes.iter().any(|code| refusal.has_code(*code)))
}
