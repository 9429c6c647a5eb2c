//! The last step of the proof that an order was never placed: a search of the open orders, the recent orders
//! and the trades.
//!
//! "Not found" alone must never make an order absent: it would be forgotten while it can still fill. A row
//! that cannot be parsed and could be the order prevents the proof.

use std::collections::BTreeSet;

use domain::Symbol;
use domain::orders::id::ClientOrderId;

use super::absence;
use super::row::{self, Row};
use super::session::{Parameters, Session};
use super::shared_lists::Need;
use super::transport::invalid_answer;
use crate::exchange::ReadError;
use crate::limits::{PAGE_ROWS, PAGES_MAX};
use crate::queries::{AbsenceProof, OrderQuery, ReadKind, Resolution};

/// How long before the deadline of an order its first trade can be: the longest window that Binance accepts.
const WINDOW_MS_MAX: i64 = 60_000;

/// Pause before the lists are searched again, after a row has prevented the proof.
const INCONCLUSIVE_PAUSE_MS: i64 = 10_000;

/// The paths at which a market has its orders.
pub(super) struct OrderPaths {
    pub(super) order: &'static str,
    pub(super) open_orders: &'static str,
    pub(super) all_orders: &'static str,
    pub(super) trades: &'static str,
    /// The error codes by which `order` answers that it has none.
    pub(super) not_found: &'static [i64],
}

/// The id by which a list is paged: its field in a row, and the parameter that begins a page at it.
#[derive(Clone, Copy)]
pub(super) struct Paging {
    pub(super) field: &'static str,
    pub(super) parameter: &'static str,
}

const BY_ORDER: Paging = Paging { field: "orderId", parameter: "orderId" };
pub(super) const BY_TRADE: Paging = Paging { field: "id", parameter: "fromId" };

/// A search of lists for one client order id.
pub(super) struct Search<'a> {
    session: &'a Session,
    query: &'a OrderQuery,
    /// The order cannot have been placed before this time.
    since_ms: i64,
    /// A list that was requested at this time or later must have the order, if it exists.
    shown_ms: i64,
    /// A row that could be the order, or a trade of it.
    doubtful: Option<Row>,
}

impl<'a> Search<'a> {
    pub(super) fn new(session: &'a Session, query: &'a OrderQuery, proof: AbsenceProof) -> Self {
        let since_ms = query.deadline_ms.unwrap_or_default().saturating_sub(WINDOW_MS_MAX);
        Self { session, query, since_ms, shown_ms: absence::second_query_ms(proof), doubtful: None }
    }

    /// Searches the open orders, the recent orders and the orders of recent trades. Returns the row of the
    /// wanted order; `None` if no list has it. [`Self::conclude`] then decides whether that proves its
    /// absence.
    pub(super) async fn in_orders(&mut self, paths: &OrderPaths) -> Result<Option<Row>, ReadError> {
        let open = self.open(paths.open_orders).await?;
        if let Some(row) = self.find(open, "clientOrderId") {
            return Ok(Some(row));
        }

        let recent = self.recent(paths.all_orders, BY_ORDER).await?;
        let mut checked_order_ids: BTreeSet<u64> =
            recent.iter().filter_map(|row| row.field("orderId")).collect();
        if let Some(row) = self.find(recent, "clientOrderId") {
            return Ok(Some(row));
        }

        // A trade has no client order id, so its order must be queried unless it was in the list. That leaves
        // orders that were placed earlier, and any that the list does not show yet.
        for trade in self.recent(paths.trades, BY_TRADE).await? {
            let order = match trade.field("orderId") {
                // This order was in the list, or an earlier trade has led to it.
                Some(id) if !checked_order_ids.insert(id) => continue,
                Some(id) => self.session.order(paths, &self.query.order.symbol, id).await?,
                None => None,
            };

            // A trade whose order cannot be read could be a trade of the wanted order.
            let Some(order) = order else {
                self.doubtful = Some(trade);
                continue;
            };
            if let Some(row) = self.find([order], "clientOrderId") {
                return Ok(Some(row));
            }
        }
        Ok(None)
    }

    /// Reads a list of the symbol that has no pages.
    pub(super) async fn open(&self, path: &str) -> Result<Vec<Row>, ReadError> {
        self.shared(path, i64::MIN, self.session.read(path, self.of_symbol())).await
    }

    /// Reads a list of the symbol from the earliest time of the order on.
    pub(super) async fn recent(&self, path: &str, paging: Paging) -> Result<Vec<Row>, ReadError> {
        let read =
            self.session.list(path, self.of_symbol(), ("startTime", self.since_ms.to_string()), paging);
        self.shared(path, self.since_ms, read).await
    }

    async fn shared(
        &self,
        path: &str,
        since_ms: i64,
        read: impl Future<Output = Result<Vec<Row>, ReadError>>,
    ) -> Result<Vec<Row>, ReadError> {
        let now_ms = self.session.now_ms()?;
        let need =
            Need { symbol: &self.query.order.symbol, path, since_ms, asked_from_ms: self.shown_ms, now_ms };
        self.session.shared_lists.get(need, read).await
    }

    /// Returns the row among `orders` whose `id_field` has the wanted client order id.
    ///
    /// A row without that field could be the wanted order, unless it is too old. It is kept as doubtful,
    /// which prevents the proof of absence.
    pub(super) fn find(&mut self, orders: impl IntoIterator<Item = Row>, id_field: &str) -> Option<Row> {
        for order in orders {
            // Only the id is parsed, so that other fields of a foreign order cannot prevent the proof.
            match order.field::<String>(id_field).filter(|id| !id.is_empty()) {
                Some(id) if ClientOrderId::parse(&id) == self.query.order.client_order_id => {
                    return Some(order);
                }
                Some(_) => {}
                // The row has no id, but was created before the wanted order can have been. A time of 0 shows
                // nothing.
                None if order.field("time").is_some_and(|time_ms| (1..self.since_ms).contains(&time_ms)) => {}
                None => self.doubtful = Some(order),
            }
        }
        None
    }

    /// Ends a search that found nothing. The order is absent only if no row could be it.
    pub(super) fn conclude(self, proof: AbsenceProof) -> Resolution {
        let Some(row) = self.doubtful else { return Resolution::Absent(proof) };
        tracing::warn!(
            account = %self.session.id, %row,
            "cannot prove that an order was never placed: this row could be of it; check it at the exchange, then run `tenure reconcile resolve`"
        );
        absence::not_yet(INCONCLUSIVE_PAUSE_MS, self.query.not_found_ms)
    }

    /// Returns the parameter that restricts a list to the symbol of the wanted order.
    fn of_symbol(&self) -> Parameters {
        vec![("symbol", self.query.order.symbol.to_string())]
    }
}

impl Session {
    /// Estimates the weight of a query by the market's `cost`. A proof of absence whose lists another proof
    /// has read weighs as much as any query of an order.
    pub(super) fn cost(&self, kind: ReadKind<'_>, cost: impl Fn(ReadKind<'_>) -> u32) -> u32 {
        match kind {
            ReadKind::Order(query)
                if self.now_ms().is_ok_and(|ms| self.shared_lists.has(&query.order.symbol, ms)) =>
            {
                cost(ReadKind::Order(&OrderQuery { not_found_ms: None, ..query.clone() }))
            }
            _ => cost(kind),
        }
    }

    /// Queries one order by its number; `None` if Binance does not have it, or does not know the symbol.
    pub(super) async fn order(
        &self,
        paths: &OrderPaths,
        symbol: &Symbol,
        id: u64,
    ) -> Result<Option<Row>, ReadError> {
        let parameters = vec![("symbol", symbol.to_string()), ("orderId", id.to_string())];
        self.find(paths.order, parameters, paths.not_found).await
    }

    /// Reads a list from its oldest row on, over all its pages. `first` is the parameter that sets the start.
    pub(super) async fn list(
        &self,
        path: &str,
        filter: Parameters,
        first: (&'static str, String),
        paging: Paging,
    ) -> Result<Vec<Row>, ReadError> {
        let mut rows = Vec::new();
        let mut start = first;

        for _ in 0..PAGES_MAX {
            let mut parameters = filter.clone();
            parameters.extend([start, ("limit", PAGE_ROWS.to_string())]);
            let page: Vec<Row> = self.read(path, parameters).await?;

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

/// Returns whether the exchange has answered with another order than the one that was asked for. An exchange
/// that was reset gives the ids of forgotten orders to new ones.
pub(super) fn is_another_order(
    created_ms: Option<i64>,
    client_order_id: Option<ClientOrderId>,
    query: &OrderQuery,
) -> bool {
    // An order cannot have been created after the exchange reported on it.
    if let (Some(created_ms), Some(seen_ms)) = (created_ms, query.seen_ms)
        && created_ms > seen_ms
    {
        return true;
    }

    match (client_order_id, query.order.client_order_id) {
        (Some(found), Some(wanted)) => found != wanted,
        _ => false,
    }
}
