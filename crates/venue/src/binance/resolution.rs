//! Resolves one order: finds it with all its fills, or proves that it was never placed.
//!
//! `queries.rs` calls it. It queries the order first. Before it calls an order absent (`absence.rs`), it also searches the open
//! orders, the recent orders and the trades.

use std::collections::BTreeSet;

use domain::Decimal;
use domain::orders::report::Report;
use serde::de::DeserializeOwned;

use super::absence::{self, Absence};
use super::account::{Account, ORDER};
use super::message::{InvalidMessage, OrderMessage, TradeMessage};
use super::queries::{ALL_ORDERS, ARCHIVED, NO_SUCH_ORDER, OPEN_ORDERS, TRADES, is_refused_with};
use super::symbols::NO_SUCH_SYMBOL;
use super::transport::{invalid_answer, read};
use crate::exchange::{OrderRef, ReadError, Signal};
use crate::limits::{PAGE_ROWS, PAGES_MAX};
use crate::queries::{AbsenceProof, OrderQuery, Resolution};

const ALLOCATIONS: &str = "/api/v3/myAllocations";

/// How long before the deadline of an order its first trade can be: the longest window that Binance accepts.
const WINDOW_MS_MAX: i64 = 60_000;

impl Account {
    pub(super) async fn find(&self, question: &OrderQuery) -> Result<Resolution, ReadError> {
        let ask = || self.query_of(&question.order);
        let reply = self.transport.ask(ORDER, &ask, Some(&self.key)).await?;
        let answered_ms = self.transport.clock.now_ms().unwrap_or_default();
        let asked_ms = answered_ms.saturating_sub_unsigned(reply.took.as_millis() as u64);
        if is_refused_with(&reply, &[ARCHIVED]) || is_refused_with(&reply, &NO_SUCH_SYMBOL) {
            return Ok(Resolution::BeyondMemory);
        }
        if is_refused_with(&reply, &[NO_SUCH_ORDER]) {
            return match absence::judge(question, asked_ms) {
                Absence::Unproven { ask_after_ms, not_found_ms } => {
                    Ok(absence::not_yet(ask_after_ms, not_found_ms))
                }
                Absence::Proven(proof) => self.search_order_lists(question, proof).await,
            };
        }
        let message: OrderMessage = read(&reply)?;
        let names = message.client_order_id().zip(question.order.client_order_id);
        let is_newer = message.created_ms.zip(question.seen_ms).is_some_and(|(created, seen)| created > seen);
        if is_newer || names.is_some_and(|(found, wanted)| found != wanted) {
            // An exchange that was reset gives the ids of forgotten orders to new ones.
            return Ok(Resolution::BeyondMemory);
        }
        self.report_order(&message, question.known_fills).await.map(Resolution::Found)
    }

    /// Reports an order with its fills. Queries the fills only if some are missing.
    async fn report_order(
        &self,
        message: &OrderMessage,
        known_fills: Decimal,
    ) -> Result<Vec<Report>, ReadError> {
        let wrong = |InvalidMessage| invalid_answer("invalid order");
        let mut reports = message.reports(&self.id).map_err(wrong)?;
        if message.executed().map_err(wrong)? > known_fills {
            let of_order =
                [("symbol", reports[0].symbol.to_string()), ("orderId", message.order_id.to_string())];
            let fills = |path, from| self.list(path, &of_order, (from, "0".into()), from, TradeMessage::id);
            let mut trades = fills(TRADES, "fromId").await?;
            if message.used_sor {
                match fills(ALLOCATIONS, "fromAllocationId").await {
                    Ok(allocations) => trades.extend(allocations),
                    // Not every host has this route. The fills stay missing, which says nothing about its health.
                    Err(ReadError { signal: Signal::Failing, .. }) => {}
                    Err(error) => return Err(error),
                }
            }
            reports.extend(message.trades(&self.id, &trades).map_err(wrong)?);
        }
        Ok(reports)
    }

    /// Searches the open orders, the recent orders and the orders of recent trades for the client order id. The order is absent
    /// only if none of them has it.
    async fn search_order_lists(
        &self,
        question: &OrderQuery,
        proof: AbsenceProof,
    ) -> Result<Resolution, ReadError> {
        let OrderRef { symbol, client_order_id, .. } = &question.order;
        let is_meant = |message: &&OrderMessage| message.client_order_id() == *client_order_id;
        let of_symbol = [("symbol", symbol.to_string())];
        let open: Vec<OrderMessage> = read(&self.ask(OPEN_ORDERS, of_symbol.to_vec()).await?)?;
        if let Some(message) = open.iter().find(is_meant) {
            return self.report_order(message, question.known_fills).await.map(Resolution::Found);
        }
        let since_ms = question.deadline_ms.unwrap_or_default().saturating_sub(WINDOW_MS_MAX);
        let since = || ("startTime", since_ms.to_string());
        let id = |message: &OrderMessage| message.order_id;
        let placed = self.list(ALL_ORDERS, &of_symbol, since(), "orderId", id).await?;
        if let Some(message) = placed.iter().find(is_meant) {
            return self.report_order(message, question.known_fills).await.map(Resolution::Found);
        }
        let trades = self.list(TRADES, &of_symbol, since(), "fromId", TradeMessage::id).await?;
        let placed: BTreeSet<u64> = placed.iter().map(|message| message.order_id).collect();
        // These are orders placed earlier, and any that the list of orders does not show yet.
        let others: BTreeSet<u64> = trades.iter().map(|trade| trade.order_id).collect();
        for id in others.difference(&placed) {
            let message: OrderMessage =
                read(&self.ask(ORDER, [&of_symbol[..], &[("orderId", id.to_string())]].concat()).await?)?;
            if is_meant(&&message) {
                return self.report_order(&message, question.known_fills).await.map(Resolution::Found);
            }
        }
        Ok(Resolution::Absent(proof))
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
        let (mut rows, mut from) = (Vec::new(), first);
        for _ in 0..PAGES_MAX {
            let mut parameters = filter.to_vec();
            parameters.extend([from, ("limit", PAGE_ROWS.to_string())]);
            let page: Vec<T> = read(&self.ask(path, parameters).await?)?;
            let is_last = page.len() < PAGE_ROWS;
            rows.extend(page);
            let Some(last) = rows.last().filter(|_| !is_last) else { return Ok(rows) };
            from = (next, id(last).saturating_add(1).to_string());
        }
        Err(invalid_answer(&format!("{path} has more than {PAGES_MAX} pages")))
    }
}
