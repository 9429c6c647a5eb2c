//! Reads symbols, several at once: all trades after the logged cursor, and the orders that have left the
//! book.
//!
//! Events and the list of open orders miss an order that is placed by hand and filled at once. The ids of
//! trades only grow, so the log has a cursor for each symbol. The cursor must never move before every trade
//! of its page is in the log.

use std::collections::{BTreeMap, BTreeSet};

use domain::desk::books;
use domain::limits::TRADES_PER_REPORT_MAX;
use domain::orders::id::OrderId;
use domain::orders::identity::SeenTrade;
use domain::orders::order::Order;
use domain::orders::report::{Fact, OrderName, Report, ReportSource, Terms};
use domain::orders::table::Row;
use domain::trading::futures::books::FuturesEntry;
use domain::trading::journal::List;
use domain::trading::{LedgerEntry, Total};
use domain::{Symbol, VenueOrderId};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::task::yield_now;
use tokio::time::Instant;
use venue::{LostTrades, OrderLookup, ReadError, ReadKind, Trade, Trades, TradesFrom};

use super::symbols::{self, Listing};
use super::{Reconciler, local_error};
use crate::budget::{Priority, Reservation};
use crate::limits::{REPORTS_PER_STEP_MAX, SWEEP_PAUSE, SYMBOL_READS_MAX};

impl Reconciler<'_> {
    /// Reads the symbols that are due, and marks an idle one for the sweep at each interval. Never returns.
    pub(super) async fn read_symbols(&self) {
        let mut rounds = self.handle.rounds();
        let mut reads = FuturesUnordered::new();
        let mut swept_at = Instant::now();

        loop {
            // The accounts of an exchange share its rate limit, so together they sweep one symbol in each
            // `SWEEP_PAUSE`.
            let sweep_interval =
                SWEEP_PAUSE * self.controller.accounts_at(self.handle.exchange()).len() as u32;
            if swept_at.elapsed() >= sweep_interval {
                swept_at = Instant::now();
                // The turn comes from the exchange's clock, so that a new leader goes on where the last one
                // was.
                let turn = self.handle.adapter.venue().now_ms().unwrap_or_default()
                    / sweep_interval.as_millis() as i64;
                symbols::sweep(&mut self.progress.lock().symbols, turn as usize);
            }

            for (symbol, reservation) in self.begin_reads(SYMBOL_READS_MAX - reads.len()) {
                reads.push(async move { (self.read_symbol(&symbol, reservation).await, symbol) });
            }

            tokio::select! {
                biased;
                Some((result, symbol)) = reads.next() => self.end_read(&symbol, result),
                () = rounds.next() => {}
            }
        }
    }

    /// Marks at most `count` symbols as being read: those that are due, and for which the rate limit has
    /// room. Returns them.
    fn begin_reads(&self, count: usize) -> Vec<(Symbol, Reservation<'_>)> {
        let mut progress = self.progress.lock();
        let mut due = symbols::due(&mut progress.symbols).into_iter();

        let mut begun = Vec::new();
        while begun.len() < count
            && let Some((priority, symbol, state)) = due.next()
        {
            match self.reserve(&[ReadKind::Trades], priority) {
                Ok(reservation) => {
                    state.begin_read();
                    begun.push((symbol.clone(), reservation));
                }
                Err(error) => {
                    // No later symbol has a higher priority, so all of them wait for the same reason.
                    state.explain_delay(&error);
                    for (_, _, later) in due {
                        later.explain_delay(&error);
                    }
                    break;
                }
            }
        }
        begun
    }

    fn end_read(&self, symbol: &Symbol, result: Result<Listing, ReadError>) {
        let mut progress = self.progress.lock();
        let Some(state) = progress.symbols.get_mut(symbol) else { return };

        // A retry that fails with the same error is not worth another warning.
        if let Err(error) = &result
            && error.message != state.obstacle
        {
            tracing::warn!(account = %self.handle.account, %symbol, %error, "cannot read the trades of a symbol");
        }

        state.end_read(result);
        self.handle.wake();
    }

    /// Reads and records the trades of a symbol, page by page. `reservation` covers the first page. Returns
    /// whether the exchange knows the symbol.
    async fn read_symbol<'a>(
        &'a self,
        symbol: &Symbol,
        mut reservation: Reservation<'a>,
    ) -> Result<Listing, ReadError> {
        loop {
            let from = self.cursor(symbol);
            let page = self.query_uncounted(self.handle.adapter.trades(symbol, &from)).await?;
            drop(reservation);
            let Some(Trades { trades, unreadable, read_to, has_more, lost }) = page else {
                return Ok(Listing::Unknown);
            };

            // The cursor moves past such a row, so only a read by time finds it again.
            if unreadable > 0 {
                self.request_verification(List::Trades(symbol.clone()));
            }

            // The trades come before the cursor. After a failure between the two, the page is only read
            // again.
            self.record_trades(symbol, trades).await?;

            // A symbol without a cursor was not followed, so none of its old trades is lost.
            if let Some(LostTrades { from_ms, to_ms }) = lost.filter(|_| matches!(from, TradesFrom::After(_)))
            {
                self.record_futures(vec![FuturesEntry::TradesLost {
                    symbol: symbol.clone(),
                    from_ms,
                    to_ms,
                }])
                .await?;
            }
            if let Some(cursor) = read_to {
                self.record_ledger(LedgerEntry::ReadTo { symbol: symbol.clone(), cursor }).await?;
            }
            if !has_more {
                break;
            }

            // Further pages are urgent: to give up midway would waste the weight of the first.
            reservation = self.reserve(&[ReadKind::Trades], Priority::Urgent)?;
        }
        Ok(Listing::Known)
    }

    /// Has the trades of a symbol read soon.
    pub(crate) fn request_trades(&self, symbol: &Symbol) {
        if let Some(symbol) = self.progress.lock().symbols.get_mut(symbol) {
            symbol.request_read(Priority::Urgent);
        }
    }

    /// Returns the start of the unread trades.
    fn cursor(&self, symbol: &Symbol) -> TradesFrom {
        let state = self.state();
        let trading = state.trading();
        let account = &self.handle.account;

        if let Some(cursor) = trading.books().ledgers().read_to(account, symbol) {
            return TradesFrom::After(cursor.clone());
        }

        // A first read does not fetch years of history: the opening balances contain all earlier trades.
        match trading.books().balances_of(account) {
            Some(balances) => TradesFrom::Time(balances.opened_ms),
            None => TradesFrom::Now,
        }
    }

    /// Records trades, and the status of the symbol's unlisted orders. If the trades of one order cannot be
    /// recorded yet, it records the rest and fails.
    pub(super) async fn record_trades(&self, symbol: &Symbol, trades: Vec<Trade>) -> Result<(), ReadError> {
        let mut by_order: BTreeMap<VenueOrderId, Vec<Trade>> = BTreeMap::new();
        for trade in trades {
            by_order.entry(trade.key.venue_order_id.clone()).or_default().push(trade);
        }

        self.record_unlisted_stops(symbol).await?;

        // An order that is known only by its trades is looked up next. Without the name under which it was
        // placed, its trades might count twice: for an external order, and for an order of the cluster.
        let unlisted = self.unlisted_by_id(symbol, Order::venue_order_id);
        let mut known: BTreeMap<&VenueOrderId, OrderId> = by_order
            .iter()
            .filter_map(|(id, trades)| Some((id, self.only_order_of(symbol, id, trades)?)))
            .collect();
        let unknown = by_order.keys().filter(|id| !known.contains_key(id));
        let wanted = unknown.chain(unlisted.keys()).cloned().collect();
        let found = self.look_up(symbol, wanted).await?;
        let status_of = |id| found.get(id).and_then(|reports| reports.first());
        known.retain(|id, order| status_of(*id).is_none_or(|status| !self.is_about_another(status, *order)));

        // Trades are reported under the log's id of their order, or else under the name that the lookup has
        // found. Under the exchange's id, an order that was archived during this read would count twice.
        let mut reports: Vec<Report> = found.values().flatten().cloned().collect();
        let mut result = Ok(());
        for (id, trades) in &by_order {
            if let Some(order) = known.get(id) {
                reports.extend(self.trade_reports(symbol, OrderName::Id(*order), trades));
            } else if let Some(status) = status_of(id) {
                let of_trades = self.trade_reports(symbol, status.order.clone(), trades).into_iter();
                reports.extend(of_trades.map(|report| Report { created_ms: status.created_ms, ..report }));
            } else {
                match self.orphan_reports(symbol, id, trades) {
                    Ok(orphan) => reports.extend(orphan),
                    Err(error) => result = Err(error),
                }
            }
        }

        // The exchange may have forgotten an unlisted order for which it has neither a status nor new trades.
        for (id, order) in &unlisted {
            if status_of(id).is_none() && !by_order.contains_key(id) {
                reports.extend(self.not_found_report(order));
            }
        }

        let reports = self.drop_known_reports(reports).await;
        self.record(reports).await?;
        result
    }

    /// Returns the reports that the log lacks. A page of a busy symbol repeats a thousand fills that came as
    /// events, and new events must not wait until all of them are compared.
    async fn drop_known_reports(&self, reports: Vec<Report>) -> Vec<Report> {
        let mut remaining = reports.into_iter();
        let mut new_reports = Vec::new();
        loop {
            let step = remaining.by_ref().take(REPORTS_PER_STEP_MAX).collect();
            new_reports.extend(self.controller.new_reports(step));
            if remaining.as_slice().is_empty() {
                return new_reports;
            }
            yield_now().await;
        }
    }

    /// Queries and records the stops of a symbol that have left the list of open ones. One that has triggered
    /// has placed an order under another id, and the trades of that order must not be taken for those of an
    /// external one.
    async fn record_unlisted_stops(&self, symbol: &Symbol) -> Result<(), ReadError> {
        let stops = self.unlisted_by_id(symbol, untriggered_stop_id);
        let found = self.look_up(symbol, stops.into_keys().collect()).await?;
        self.record(found.into_values().flatten().collect()).await
    }

    /// Returns the unlisted orders of a symbol for which `id_of` has an id of the exchange, by these ids.
    fn unlisted_by_id(
        &self,
        symbol: &Symbol,
        id_of: fn(&Order) -> Option<VenueOrderId>,
    ) -> BTreeMap<VenueOrderId, Row> {
        let mut unlisted = BTreeMap::new();
        for order in self.unlisted_orders() {
            if order.symbol() == symbol
                && let Some(id) = id_of(&order)
            {
                unlisted.insert(id, order);
            }
        }
        unlisted
    }

    /// Returns the order in the log that has the order id of these trades. An exchange that was reset uses
    /// its ids again, so it is `None` if several have it, or if the trades do not fit the only one.
    fn only_order_of(&self, symbol: &Symbol, id: &VenueOrderId, trades: &[Trade]) -> Option<OrderId> {
        let name = (self.handle.account.clone(), symbol.clone(), id.clone());
        let state = self.state();
        let mut orders = state.orders().claiming(&name);
        let only = orders.next().filter(|_| orders.next().is_none())?;

        let is_contradicted = trades.iter().any(|Trade { key, side, fill, .. }| {
            only.contradicts_trade(SeenTrade {
                key,
                side: *side,
                quantity: fill.quantity,
                venue_ms: fill.venue_ms,
                is_bust: fill.is_bust,
            })
        });

        // An order that is closed, or that the exchange has forgotten, expects only the fills that its status
        // has counted.
        let new_trades = trades.iter().filter(|trade| only.venue.fills.get(&trade.key).is_none());
        let new_quantity: Total = new_trades.map(|trade| Total::from(trade.fill.quantity)).sum();
        let is_open = only.is_open() && !only.flags().forgotten;
        let has_room = is_open || new_quantity <= only.venue.missing().into();
        (has_room && !is_contradicted).then_some(only.id)
    }

    /// Returns whether a status shows that the exchange has given the id of an order in memory to a later
    /// one.
    fn is_about_another(&self, status: &Report, order: OrderId) -> bool {
        let state = self.state();
        let reported = books::find_reported(state.desk(), status).map(|reported| reported.id);
        state.orders().get(order).is_some() && reported != Some(order)
    }

    /// Queries the status of these orders. One query may answer only some of them.
    pub(super) async fn look_up(
        &self,
        symbol: &Symbol,
        mut ids: BTreeSet<VenueOrderId>,
    ) -> Result<OrderLookup, ReadError> {
        let mut found = OrderLookup::new();
        while !ids.is_empty() {
            let _reservation = self.reserve(&[ReadKind::Orders(ids.len())], Priority::Urgent)?;
            found.extend(self.query_uncounted(self.handle.adapter.orders(symbol, &ids)).await?);
            ids.retain(|id| !found.contains_key(id));
        }
        Ok(found)
    }

    /// Reports the trades of an order that the exchange does not find as those of an external order. Fails
    /// while the order can still appear, or can be one of the cluster.
    fn orphan_reports(
        &self,
        symbol: &Symbol,
        id: &VenueOrderId,
        trades: &[Trade],
    ) -> Result<Vec<Report>, ReadError> {
        // Any order of this symbol that the exchange has not shown yet could be the one, also the order of a
        // stop. An old stop that two lists of open orders have lacked can end only after this read, and so
        // must not hold it back.
        let stops = self.unlisted_by_id(symbol, untriggered_stop_id);
        let has_unlisted_stop = stops.values().any(|stop| self.second_list_at(stop).is_none());
        let may_be_ours = has_unlisted_stop
            || self
                .state()
                .orders()
                .pending(&self.handle.account)
                .any(|order| order.symbol() == symbol && !order.venue.is_alive());
        let is_overdue = self.is_past_read_lag(trades[0].fill.venue_ms);
        let is_external = is_overdue && !may_be_ours;
        // An external order needs a side, which a trade can lack.
        let (true, Some(side)) = (is_external, trades[0].side) else {
            return Err(local_error(format!(
                "the exchange lists trades of its order {id}, but does not find the order"
            )));
        };

        // The trades show only the side and the position side of the order. Its other terms stay unknown.
        let position_side = trades[0].position_side;
        let terms = Terms {
            side,
            position_side,
            order_type: None,
            time_in_force: None,
            quantity: None,
            price: None,
            conditions: Default::default(),
        };
        let mut reports = self.trade_reports(symbol, OrderName::Venue(id.clone()), trades);
        for report in &mut reports {
            report.terms = Some(terms.clone());
        }
        Ok(reports)
    }

    /// Splits the trades of one order into reports that the log accepts.
    fn trade_reports(&self, symbol: &Symbol, order: OrderName, trades: &[Trade]) -> Vec<Report> {
        let mut reports = Vec::new();
        for chunk in trades.chunks(TRADES_PER_REPORT_MAX) {
            reports.push(Report {
                account: self.handle.account.clone(),
                symbol: symbol.clone(),
                order: order.clone(),
                client_id: None,
                created_ms: None,
                by: ReportSource::Venue,
                venue_ms: None,
                venue_order_id: Some(chunk[0].key.venue_order_id.clone()),
                terms: None,
                fact: Fact::Trades(
                    chunk.iter().map(|trade| (trade.key.clone(), trade.fill.clone())).collect(),
                ),
            });
        }
        reports
    }
}

/// Returns the id of a stop for which the log has no triggered order.
fn untriggered_stop_id(order: &Order) -> Option<VenueOrderId> {
    order.venue_stop_id().filter(|_| order.venue_order_id().is_none())
}
