//! Resolves one order or stop: finds it with its fills, or proves that it was never placed.
//!
//! A stop is searched among stops and among orders, because its triggered order can outlast it. Binance
//! forgets an unfilled order 3 days after its creation, so from then on "not found" must never prove
//! anything.
//!
//! [`Resolution::BeyondMemory`] means that no query can decide, so an operator must.

use domain::orders::report::Report;
use domain::{Decimal, Symbol};

use super::account::Account;
use super::errors::{NO_SUCH_ORDER, NO_SUCH_SYMBOL};
use super::history::UNFILLED_ORDER_MEMORY;
use super::order::{ORDER, OrderMessage};
use super::queries::{OPEN_STOPS, PATHS};
use super::stop::{STOP, StopMessage, identify_stop};
use crate::binance::absence::{self, Absence, READ_LAG_MS};
use crate::binance::message::{InvalidMessage, fill_reports};
use crate::binance::refusal::is_refused_with;
use crate::binance::row::Row;
use crate::binance::search::{Paging, Search, is_another_order};
use crate::binance::session::{Parameters, identify};
use crate::exchange::ReadError;
use crate::queries::{AbsenceProof, OrderQuery, Resolution};

const ALL_STOPS: &str = "/fapi/v1/allAlgoOrders";

const BY_STOP: Paging = Paging { field: "algoId", parameter: "algoId" };

/// The answer to the query for one order or one stop.
enum Lookup {
    Found(Row),
    /// It holds for this time of the exchange at least: the start of the request.
    NotFound {
        asked_ms: i64,
    },
    UnknownSymbol,
}

impl Account {
    /// Finds out what became of an order. See [`Queries::resolve`](crate::Queries::resolve).
    pub(super) async fn resolve_order(&self, query: &OrderQuery) -> Result<Resolution, ReadError> {
        let order = &query.order;

        // A stop is queried among the stops first, unless the id of its triggered order is known.
        if order.is_stop && order.venue_order_id.is_none() {
            match self.query_one(STOP, identify_stop(order)?).await? {
                Lookup::Found(row) => return self.report_stop(&row, query).await,
                Lookup::UnknownSymbol => return Ok(Resolution::BeyondMemory),
                // Only a client order id leads to the triggered order.
                Lookup::NotFound { asked_ms } if order.client_order_id.is_none() => {
                    return self.judge_absence(query, asked_ms).await;
                }
                // The stop may have triggered, so the orders are queried next.
                Lookup::NotFound { .. } => {}
            }
        }

        match self.query_one(ORDER, identify(order)?).await? {
            Lookup::Found(row) => self.report_order(&row, query).await,
            Lookup::UnknownSymbol => Ok(Resolution::BeyondMemory),
            Lookup::NotFound { asked_ms } => self.judge_absence(query, asked_ms).await,
        }
    }

    /// Queries the order or the stop that `parameters` name.
    async fn query_one(&self, path: &str, parameters: Parameters) -> Result<Lookup, ReadError> {
        let reply = self.session.get(path, parameters).await?;
        if is_refused_with(&reply, &[NO_SUCH_SYMBOL]) {
            return Ok(Lookup::UnknownSymbol);
        }
        if is_refused_with(&reply, &NO_SUCH_ORDER) {
            return Ok(Lookup::NotFound { asked_ms: reply.sent_ms(self.session.now_ms()?) });
        }
        self.session.transport.parse(&reply).map(Lookup::Found)
    }

    /// Decides what a "not found" at `asked_ms` proves: nothing yet, that the order was never placed, or that
    /// it is too old for a proof. The last search of the lists can still find the order.
    async fn judge_absence(&self, query: &OrderQuery, asked_ms: i64) -> Result<Resolution, ReadError> {
        // The exchange may have had the order, and have forgotten it.
        let memory_ms = UNFILLED_ORDER_MEMORY.as_millis() as i64;
        if query.deadline_ms.is_some_and(|deadline_ms| asked_ms.saturating_sub(deadline_ms) >= memory_ms) {
            return Ok(Resolution::BeyondMemory);
        }

        match absence::judge(query, asked_ms) {
            Absence::Unproven { ask_after_ms, not_found_ms } => {
                Ok(absence::not_yet(ask_after_ms, not_found_ms))
            }
            Absence::Proven(proof) => self.confirm_absence(query, proof).await,
        }
    }

    /// Returns the order as absent only if no list has it either.
    async fn confirm_absence(
        &self,
        query: &OrderQuery,
        proof: AbsenceProof,
    ) -> Result<Resolution, ReadError> {
        let mut search = Search::new(&self.session, query, proof);

        if query.order.is_stop {
            let mut stops = search.open(OPEN_STOPS).await?;
            stops.extend(search.recent(ALL_STOPS, BY_STOP).await?);
            if let Some(row) = search.find(stops, "clientAlgoId") {
                return self.report_stop(&row, query).await;
            }
        }

        match search.in_orders(&PATHS).await? {
            Some(row) => self.report_order(&row, query).await,
            None => Ok(search.conclude(proof)),
        }
    }

    /// Reports an order with its fills. Returns [`Resolution::BeyondMemory`] if the exchange was reset, and
    /// has given the id to another order.
    async fn report_order(&self, row: &Row, query: &OrderQuery) -> Result<Resolution, ReadError> {
        let order: OrderMessage = row.parse().map_err(|InvalidMessage| row.unreadable())?;

        // A triggered order is created after the last report on its stop, so its time of creation would make
        // it seem another order. Its client order id is enough to identify it.
        let is_triggered = query.order.is_stop && query.order.client_order_id.is_some();
        if is_another_order(order.created_ms.filter(|_| !is_triggered), order.client_order_id(), query) {
            return Ok(Resolution::BeyondMemory);
        }

        let reports = order.reports(&self.session.id).map_err(|InvalidMessage| row.unreadable())?;
        self.with_fills(&order, reports, query.known_fills).await.map(Resolution::Found)
    }

    /// Reports a stop, and its triggered order with its fills. Returns [`Resolution::BeyondMemory`] if the
    /// row is that of another stop, and [`Resolution::TriggeredOrderLost`] if the triggered order is gone or
    /// has another client order id.
    async fn report_stop(&self, row: &Row, query: &OrderQuery) -> Result<Resolution, ReadError> {
        let invalid = |InvalidMessage| row.unreadable();
        let symbol = &query.order.symbol;
        let stop: StopMessage = row.parse().map_err(invalid)?;

        // An exchange that was reset gives the numbers of forgotten stops to new ones, which only the time of
        // creation shows. A stop with a client order id is queried by that, and needs no such check.
        let created_ms = stop.created_ms.filter(|_| query.order.client_order_id.is_none());
        if stop.symbol != symbol.as_str() || is_another_order(created_ms, stop.client_order_id(), query) {
            return Ok(Resolution::BeyondMemory);
        }

        let mut reports = stop.reports(&self.session.id).map_err(invalid)?;
        let asked_ms = self.session.now_ms()?;
        let Some(order) = self.triggered_order(symbol, &stop).await? else {
            // If the triggered order is still missing after the lag of queries, the exchange has forgotten
            // it. The stop protects nothing any more, so it must not stay open in the log without an
            // operator's attention.
            let has_lag_passed =
                stop.updated_ms.is_some_and(|updated_ms| asked_ms.saturating_sub(updated_ms) > READ_LAG_MS);
            if stop.has_triggered() && has_lag_passed {
                return Ok(Resolution::TriggeredOrderLost(reports));
            }
            return Ok(Resolution::Found(reports));
        };

        // With another client order id, its events have entered the log as an external order. To report it as
        // the stop too would count its fills twice.
        if order.client_order_id != stop.client_algo_id {
            tracing::warn!(
                account = %self.session.id, %row,
                "the order that this stop has triggered has another client order id, and counts as external; if the stop stays open, run `tenure reconcile resolve` for it"
            );
            return Ok(Resolution::TriggeredOrderLost(reports));
        }

        let of_order = order.reports(&self.session.id).map_err(invalid)?;
        reports.extend(self.with_fills(&order, of_order, query.known_fills).await?);
        Ok(Resolution::Found(reports))
    }

    /// Queries the order that a stop has triggered; `None` if there is none, or the query does not show it
    /// yet.
    pub(super) async fn triggered_order(
        &self,
        symbol: &Symbol,
        stop: &StopMessage,
    ) -> Result<Option<OrderMessage>, ReadError> {
        if !stop.has_triggered() {
            return Ok(None);
        }

        // Other programs can use a client id twice, so only that of a cluster names the order.
        let id = match (stop.triggered_order_id(), stop.client_order_id()) {
            (Some(number), _) => ("orderId", number.to_string()),
            (None, Some(client)) => ("origClientOrderId", client.to_string()),
            (None, None) => return Ok(None),
        };

        let row: Option<Row> =
            self.session.find(ORDER, vec![("symbol", symbol.to_string()), id], PATHS.not_found).await?;
        row.map(|row| row.parse().map_err(|InvalidMessage| row.unreadable())).transpose()
    }

    /// Adds the fills of an order to its reports, if more is filled than the caller knows.
    async fn with_fills(
        &self,
        order: &OrderMessage,
        mut reports: Vec<Report>,
        known_fills: Decimal,
    ) -> Result<Vec<Report>, ReadError> {
        if order.executed().is_ok_and(|executed| executed > known_fills) {
            let trades = self.trades_of_order(&reports[0].symbol, order.order_id).await?;
            let fills = trades.into_iter().map(|trade| (trade.key, trade.fill)).collect();
            reports.extend(fill_reports(&reports[0], fills));
        }
        Ok(reports)
    }
}
