//! Resolves one order: finds it with all its fills, or proves that it was never placed.
//!
//! The order itself is queried first. "Not found" must hold until Binance can no longer accept or hide the
//! order, and then the lists are searched too.

use super::account::{Account, ORDER};
use super::errors::{ARCHIVED, NO_SUCH_ORDER, NO_SUCH_SYMBOL};
use super::message::{OrderMessage, TradeMessage};
use super::queries::{PATHS, TRADES};
use crate::binance::absence::{self, Absence};
use crate::binance::message::{InvalidMessage, fill_reports};
use crate::binance::refusal::is_refused_with;
use crate::binance::row::{self, Row};
use crate::binance::search::{BY_TRADE, Paging, Search, is_another_order};
use crate::binance::session::identify;
use crate::exchange::{ReadError, Signal};
use crate::queries::{AbsenceProof, OrderQuery, Resolution};

const ALLOCATIONS: &str = "/api/v3/myAllocations";

const BY_ALLOCATION: Paging = Paging { field: "allocationId", parameter: "fromAllocationId" };

impl Account {
    /// Finds out what became of an order. See [`Queries::resolve`](crate::Queries::resolve).
    pub(super) async fn resolve_order(&self, query: &OrderQuery) -> Result<Resolution, ReadError> {
        let reply = self.session.get(ORDER, identify(&query.order)?).await?;

        // A "not found" holds for the start of the request at least. The order may have appeared since.
        let answered_ms = self.session.transport.clock.now_ms().unwrap_or_default();
        let asked_ms = reply.sent_ms(answered_ms);

        // Binance no longer keeps the order or its symbol, so no query can show what became of it.
        if is_refused_with(&reply, &[ARCHIVED]) || is_refused_with(&reply, &NO_SUCH_SYMBOL) {
            return Ok(Resolution::BeyondMemory);
        }

        // One "not found" proves nothing: the order can still arrive, or the query can lag.
        if is_refused_with(&reply, &[NO_SUCH_ORDER]) {
            return match absence::judge(query, asked_ms) {
                Absence::Unproven { ask_after_ms, not_found_ms } => {
                    Ok(absence::not_yet(ask_after_ms, not_found_ms))
                }
                Absence::Proven(proof) => self.confirm_absence(query, proof).await,
            };
        }

        self.report_order(&self.session.transport.parse(&reply)?, query).await
    }

    /// Reports the order in `row`, and queries its fills if more is filled than the caller knows. Returns
    /// [`Resolution::BeyondMemory`] if the exchange was reset and has given the id to another order.
    async fn report_order(&self, row: &Row, query: &OrderQuery) -> Result<Resolution, ReadError> {
        let invalid = |InvalidMessage| row.unreadable();
        let message: OrderMessage = row.parse().map_err(invalid)?;
        if is_another_order(message.created_ms, message.client_order_id(), query) {
            return Ok(Resolution::BeyondMemory);
        }

        let mut reports = message.reports(&self.session.id).map_err(invalid)?;
        if message.executed().map_err(invalid)? <= query.known_fills {
            return Ok(Resolution::Found(reports));
        }

        // The id 0 starts a list at the first fill of the order.
        let of_order = [("symbol", reports[0].symbol.to_string()), ("orderId", message.order_id.to_string())];
        let list_fills = |path, paging: Paging| {
            self.session.list(path, of_order.to_vec(), (paging.parameter, "0".into()), paging)
        };
        let mut trades = list_fills(TRADES, BY_TRADE).await?;

        // The fills of an order from smart order routing can be in a list of their own.
        if message.used_sor {
            match list_fills(ALLOCATIONS, BY_ALLOCATION).await {
                Ok(allocations) => trades.extend(allocations),
                // Not every host has this path. The fills stay missing, and the order is reported without
                // them.
                Err(ReadError { signal: Signal::Failing, .. }) => {}
                Err(error) => return Err(error),
            }
        }

        let fills = row::convert(&trades, TRADES, |trade: TradeMessage| trade.fill());
        reports.extend(fill_reports(&reports[0], fills));
        Ok(Resolution::Found(reports))
    }

    /// Returns the order as absent only if no list has it either.
    async fn confirm_absence(
        &self,
        query: &OrderQuery,
        proof: AbsenceProof,
    ) -> Result<Resolution, ReadError> {
        let mut search = Search::new(&self.session, query, proof);
        match search.in_orders(&PATHS).await? {
            Some(row) => self.report_order(&row, query).await,
            None => Ok(search.conclude(proof)),
        }
    }
}
