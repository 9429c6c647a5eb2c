//! Resolves one order: finds it with all its fills, or proves that it was never placed.
//!
//! The order itself is queried first. "Not found" alone must never make an order absent: it would be forgotten while it can still
//! fill. So the answer must hold until Binance can no longer accept or hide the order, and then the open orders, the recent orders
//! and the trades are searched too. An *allocation* is a fill from Binance's smart order routing.

use std::collections::BTreeSet;

use domain::Decimal;
use domain::orders::report::Report;
use serde::de::DeserializeOwned;

use super::absence::{self, Absence};
use super::account::{Account, ORDER};
use super::message::{InvalidMessage, OrderMessage, TradeMessage};
use super::queries::{ALL_ORDERS, ARCHIVED, NO_SUCH_ORDER, OPEN_ORDERS, TRADES, is_refused_with};
use super::symbols::NO_SUCH_SYMBOL;
use super::transport::{invalid_answer, parse_reply};
use crate::exchange::{ReadError, Signal};
use crate::limits::{PAGE_ROWS, PAGES_MAX};
use crate::queries::{AbsenceProof, OrderQuery, Resolution};

const ALLOCATIONS: &str = "/api/v3/myAllocations";

/// How long before the deadline of an order its first trade can be: the longest window that Binance accepts.
const WINDOW_MS_MAX: i64 = 60_000;

impl Account {
    /// Finds out what became of an order. See [`Queries::resolve`](crate::Queries::resolve).
    pub(super) async fn resolve_order(&self, query: &OrderQuery) -> Result<Resolution, ReadError> {
        let parameters = || self.lookup_query(&query.order);
        let reply = self.transport.get(ORDER, &parameters, Some(&self.key)).await?;

        // A "not found" holds for the start of the request at least. The order may have appeared since.
        let answered_ms = self.transport.clock.now_ms().unwrap_or_default();
        let asked_ms = reply.sent_ms(answered_ms);

        if is_refused_with(&reply, &[ARCHIVED]) || is_refused_with(&reply, &NO_SUCH_SYMBOL) {
            return Ok(Resolution::BeyondMemory);
        }
        if is_refused_with(&reply, &[NO_SUCH_ORDER]) {
            return match absence::judge(query, asked_ms) {
                Absence::Unproven { ask_after_ms, not_found_ms } => {
                    Ok(absence::not_yet(ask_after_ms, not_found_ms))
                }
                Absence::Proven(proof) => self.confirm_absence(query, proof).await,
            };
        }

        let message: OrderMessage = parse_reply(&reply)?;
        if is_another_order(&message, query) {
            return Ok(Resolution::BeyondMemory);
        }
        self.report_order(&message, query.known_fills).await.map(Resolution::Found)
    }

    /// Reports an order with its fills. Queries the fills only if more is filled than the quantity `known_fills`.
    async fn report_order(
        &self,
        message: &OrderMessage,
        known_fills: Decimal,
    ) -> Result<Vec<Report>, ReadError> {
        let invalid = |InvalidMessage| invalid_answer("invalid order");
        let mut reports = message.reports(&self.id).map_err(invalid)?;
        if message.executed().map_err(invalid)? <= known_fills {
            return Ok(reports);
        }

        let of_order = [("symbol", reports[0].symbol.to_string()), ("orderId", message.order_id.to_string())];
        let list_fills = |path, from| self.list(path, &of_order, (from, "0".into()), from, TradeMessage::id);
        let mut trades = list_fills(TRADES, "fromId").await?;

        // The fills of an order from smart order routing can be in a list of their own.
        if message.used_sor {
            match list_fills(ALLOCATIONS, "fromAllocationId").await {
                Ok(allocations) => trades.extend(allocations),
                // Not every host has this path. The fills stay missing, and the order is reported without them.
                Err(ReadError { signal: Signal::Failing, .. }) => {}
                Err(error) => return Err(error),
            }
        }

        reports.extend(message.trades(&self.id, &trades).map_err(invalid)?);
        Ok(reports)
    }

    /// Returns the order as absent only if no list has it either.
    async fn confirm_absence(
        &self,
        query: &OrderQuery,
        proof: AbsenceProof,
    ) -> Result<Resolution, ReadError> {
        match self.search_lists(query).await? {
            Some(message) => self.report_order(&message, query.known_fills).await.map(Resolution::Found),
            None => Ok(Resolution::Absent(proof)),
        }
    }

    /// Searches the open orders, the recent orders and the orders of recent trades for the client order id.
    async fn search_lists(&self, query: &OrderQuery) -> Result<Option<OrderMessage>, ReadError> {
        let is_wanted = |message: &OrderMessage| message.client_order_id() == query.order.client_order_id;
        let of_symbol = [("symbol", query.order.symbol.to_string())];

        let open: Vec<OrderMessage> = parse_reply(&self.get(OPEN_ORDERS, of_symbol.to_vec()).await?)?;
        if let Some(message) = open.into_iter().find(is_wanted) {
            return Ok(Some(message));
        }

        // The order cannot have been placed before its window began.
        let since_ms = query.deadline_ms.unwrap_or_default().saturating_sub(WINDOW_MS_MAX);
        let since = || ("startTime", since_ms.to_string());
        let order_id = |message: &OrderMessage| message.order_id;
        let recent = self.list(ALL_ORDERS, &of_symbol, since(), "orderId", order_id).await?;
        let listed: BTreeSet<u64> = recent.iter().map(order_id).collect();
        if let Some(message) = recent.into_iter().find(is_wanted) {
            return Ok(Some(message));
        }

        // A trade has no client order id, so its order must be queried unless it was in the list. That leaves orders that were
        // placed earlier, and any that the list does not show yet.
        let trades = self.list(TRADES, &of_symbol, since(), "fromId", TradeMessage::id).await?;
        let traded: BTreeSet<u64> = trades.iter().map(|trade| trade.order_id).collect();
        for id in traded.difference(&listed) {
            let parameters = [&of_symbol[..], &[("orderId", id.to_string())]].concat();
            let message: OrderMessage = parse_reply(&self.get(ORDER, parameters).await?)?;
            if is_wanted(&message) {
                return Ok(Some(message));
            }
        }
        Ok(None)
    }

    /// Reads a list from its oldest row on, over all its pages. `first` is the parameter that sets the start. Each further page
    /// starts at the id after the last one, in the parameter `next`.
    async fn list<T: DeserializeOwned>(
        &self,
        path: &str,
        filter: &[(&str, String)],
        first: (&str, String),
        next: &str,
        id: impl Fn(&T) -> u64,
    ) -> Result<Vec<T>, ReadError> {
        let mut rows = Vec::new();
        let mut start = first;

        for _ in 0..PAGES_MAX {
            let mut parameters = filter.to_vec();
            parameters.extend([start, ("limit", PAGE_ROWS.to_string())]);
            let page: Vec<T> = parse_reply(&self.get(path, parameters).await?)?;

            // Only a full page can have a successor.
            let is_full = page.len() >= PAGE_ROWS;
            rows.extend(page);
            match rows.last() {
                Some(last) if is_full => start = (next, id(last).saturating_add(1).to_string()),
                _ => return Ok(rows),
            }
        }

        // A partial list could make an order look absent.
        Err(invalid_answer(&format!("{path} has more than {PAGES_MAX} pages")))
    }
}

/// Returns whether the exchange has answered with another order than the one that was asked for. An exchange that was reset gives
/// the ids of forgotten orders to new ones.
fn is_another_order(message: &OrderMessage, query: &OrderQuery) -> bool {
    // An order cannot have been created after the exchange reported on it.
    if let (Some(created_ms), Some(seen_ms)) = (message.created_ms, query.seen_ms)
        && created_ms > seen_ms
    {
        return true;
    }

    match (message.client_order_id(), query.order.client_order_id) {
        (Some(found), Some(wanted)) => found != wanted,
        _ => false,
    }
}
