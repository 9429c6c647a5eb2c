//! Resolves one order: finds it with all its fills, or proves that it was never placed.
//!
//! The order itself is queried first. "Not found" alone must never make an order absent: it would be forgotten while it can still
//! fill. So the answer must hold until Binance can no longer accept or hide the order, and then the open orders, the recent orders
//! and the trades are searched too. A row that cannot be parsed and could be the order prevents the proof.
//!
//! An *allocation* is a fill from Binance's smart order routing.

use std::collections::BTreeSet;

use domain::Symbol;
use domain::orders::id::ClientOrderId;

use super::absence::{self, Absence};
use super::account::{Account, ORDER};
use super::message::{InvalidMessage, OrderMessage, TradeMessage};
use super::queries::{ALL_ORDERS, ARCHIVED, NO_SUCH_ORDER, OPEN_ORDERS, TRADES, is_refused_with};
use super::row::{self, Row};
use super::symbols::NO_SUCH_SYMBOL;
use super::transport::{invalid_answer, parse_reply};
use crate::exchange::{ReadError, Signal};
use crate::limits::{PAGE_ROWS, PAGES_MAX};
use crate::queries::{AbsenceProof, OrderQuery, Resolution};

const ALLOCATIONS: &str = "/api/v3/myAllocations";

/// How long before the deadline of an order its first trade can be: the longest window that Binance accepts.
const WINDOW_MS_MAX: i64 = 60_000;

/// Pause before the lists are searched again, after a row has prevented the proof.
const INCONCLUSIVE_PAUSE_MS: i64 = 10_000;

/// The id by which a list is paged: its field in a row, and the parameter that begins a page at it.
#[derive(Clone, Copy)]
struct Paging {
    field: &'static str,
    parameter: &'static str,
}

const BY_ORDER: Paging = Paging { field: "orderId", parameter: "orderId" };
const BY_TRADE: Paging = Paging { field: "id", parameter: "fromId" };
const BY_ALLOCATION: Paging = Paging { field: "allocationId", parameter: "fromAllocationId" };

/// A search of lists for one client order id.
struct Search {
    wanted: Option<ClientOrderId>,
    /// The order cannot have been placed before this time.
    since_ms: i64,
    /// A row that could be the order, or a trade of it.
    doubtful: Option<Row>,
}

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

        self.report_order(&parse_reply(&reply)?, query).await
    }

    /// Reports an order with its fills. Queries the fills only if more is filled than the query knows.
    async fn report_order(&self, row: &Row, query: &OrderQuery) -> Result<Resolution, ReadError> {
        let invalid = |InvalidMessage| row.unreadable();
        let message: OrderMessage = row.parse().map_err(invalid)?;
        if is_another_order(&message, query) {
            return Ok(Resolution::BeyondMemory);
        }

        let mut reports = message.reports(&self.id).map_err(invalid)?;
        if message.executed().map_err(invalid)? <= query.known_fills {
            return Ok(Resolution::Found(reports));
        }

        let of_order = [("symbol", reports[0].symbol.to_string()), ("orderId", message.order_id.to_string())];
        let list_fills =
            |path, paging: Paging| self.list(path, &of_order, (paging.parameter, "0".into()), paging);
        let mut trades = list_fills(TRADES, BY_TRADE).await?;

        // The fills of an order from smart order routing can be in a list of their own.
        if message.used_sor {
            match list_fills(ALLOCATIONS, BY_ALLOCATION).await {
                Ok(allocations) => trades.extend(allocations),
                // Not every host has this path. The fills stay missing, and the order is reported without them.
                Err(ReadError { signal: Signal::Failing, .. }) => {}
                Err(error) => return Err(error),
            }
        }

        let fills = row::convert(&trades, TRADES, |trade: TradeMessage| trade.fill());
        reports.extend(message.fill_reports(&self.id, fills).map_err(invalid)?);
        Ok(Resolution::Found(reports))
    }

    /// Returns the order as absent only if no list has it either, and no row could be it.
    async fn confirm_absence(
        &self,
        query: &OrderQuery,
        proof: AbsenceProof,
    ) -> Result<Resolution, ReadError> {
        let since_ms = query.deadline_ms.unwrap_or_default().saturating_sub(WINDOW_MS_MAX);
        let mut search = Search { wanted: query.order.client_order_id, since_ms, doubtful: None };
        if let Some(row) = self.search_lists(&query.order.symbol, &mut search).await? {
            return self.report_order(&row, query).await;
        }

        let Some(row) = search.doubtful else { return Ok(Resolution::Absent(proof)) };
        tracing::warn!(
            account = %self.id, %row,
            "cannot prove that an order was never placed: this row could be of it; check it at the exchange, then run `tenure reconcile resolve`"
        );
        Ok(absence::not_yet(INCONCLUSIVE_PAUSE_MS, query.not_found_ms))
    }

    /// Searches the open orders, the recent orders and the orders of recent trades. Returns the row of the wanted order.
    async fn search_lists(&self, symbol: &Symbol, search: &mut Search) -> Result<Option<Row>, ReadError> {
        let of_symbol = [("symbol", symbol.to_string())];

        let open: Vec<Row> = parse_reply(&self.get(OPEN_ORDERS, of_symbol.to_vec()).await?)?;
        if let Some(row) = search.find(open) {
            return Ok(Some(row));
        }

        let since = ("startTime", search.since_ms.to_string());
        let recent = self.list(ALL_ORDERS, &of_symbol, since.clone(), BY_ORDER).await?;
        let mut seen: BTreeSet<u64> = recent.iter().filter_map(|row| row.field("orderId")).collect();
        if let Some(row) = search.find(recent) {
            return Ok(Some(row));
        }

        // A trade has no client order id, so its order must be queried unless it was in the list. That leaves orders that were
        // placed earlier, and any that the list does not show yet.
        for trade in self.list(TRADES, &of_symbol, since, BY_TRADE).await? {
            let order = match trade.field("orderId") {
                Some(id) if !seen.insert(id) => continue,
                Some(id) => self.order(symbol, id).await?,
                None => None,
            };
            let Some(order) = order else {
                search.doubtful = Some(trade);
                continue;
            };
            if let Some(row) = search.find([order]) {
                return Ok(Some(row));
            }
        }
        Ok(None)
    }

    /// Reads a list from its oldest row on, over all its pages. `first` is the parameter that sets the start.
    async fn list(
        &self,
        path: &str,
        filter: &[(&str, String)],
        first: (&str, String),
        paging: Paging,
    ) -> Result<Vec<Row>, ReadError> {
        let mut rows = Vec::new();
        let mut start = first;

        for _ in 0..PAGES_MAX {
            let mut parameters = filter.to_vec();
            parameters.extend([start, ("limit", PAGE_ROWS.to_string())]);
            let page: Vec<Row> = parse_reply(&self.get(path, parameters).await?)?;

            // Only a full page can have a successor.
            if page.len() < PAGE_ROWS {
                rows.extend(page);
                return Ok(rows);
            }

            let last_id = row::last_id(&page, paging.field).ok_or_else(|| page[0].unreadable())?;
            start = (paging.parameter, last_id.saturating_add(1).to_string());
            rows.extend(page);
        }

        // A partial list could make an order look absent.
        Err(invalid_answer(&format!("{path} has more than {PAGES_MAX} pages")))
    }
}

impl Search {
    /// Returns the wanted order among these. Reads only the client order id of the others, and notes one that has none.
    fn find(&mut self, orders: impl IntoIterator<Item = Row>) -> Option<Row> {
        for order in orders {
            match order.field::<String>("clientOrderId").filter(|id| !id.is_empty()) {
                Some(id) if ClientOrderId::parse(&id) == self.wanted => return Some(order),
                Some(_) => {}
                None if order.field("time").is_some_and(|time_ms| (1..self.since_ms).contains(&time_ms)) => {}
                None => self.doubtful = Some(order),
            }
        }
        None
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
