//! Reads symbols, several at once: all trades after the logged cursor, and the orders that have left the book.
//!
//! Events and the list of open orders miss an order that is placed by hand and filled at once. The ids of trades only grow, so
//! the log records up to which trade it has all of them. Only a page whose trades are all in the log moves that cursor.

use std::collections::{BTreeMap, BTreeSet};

use domain::limits::TRADES_PER_REPORT_MAX;
use domain::orders::report::{Fact, OrderName, Report, ReportSource, Terms};
use domain::trading::LedgerEntry;
use domain::{Symbol, VenueOrderId, level};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::Instant;
use venue::{OrderLookup, ReadError, ReadKind, Trade, Trades, TradesFrom};

use super::symbols::{self, Listing};
use super::{Reconciler, own_error};
use crate::budget::{Priority, Reservation};
use crate::limits::{SWEEP_PAUSE, SYMBOL_READS_MAX};

impl Reconciler<'_> {
    pub(super) async fn read_symbols(&self) {
        let mut rounds = self.handle.rounds();
        let mut reads = FuturesUnordered::new();
        let sweep_pause = SWEEP_PAUSE * self.handle.site.accounts.len() as u32;
        let mut swept = Instant::now();
        loop {
            if swept.elapsed() >= sweep_pause {
                swept = Instant::now();
                let turn = self.handle.exchange.now_ms().unwrap_or_default() / sweep_pause.as_millis() as i64;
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

    /// Returns at most `count` symbols that are due and for which the rate limit has room.
    fn begin_reads(&self, count: usize) -> Vec<(Symbol, Reservation<'_>)> {
        let mut progress = self.progress.lock();
        let mut due = symbols::due(&mut progress.symbols).into_iter().peekable();
        let mut begun = Vec::new();
        while let Some((priority, symbol, state)) = due.peek_mut().filter(|_| begun.len() < count) {
            match self.reserve(&[ReadKind::Trades], *priority) {
                Ok(reservation) => {
                    state.begin_read();
                    begun.push(((*symbol).clone(), reservation));
                    due.next();
                }
                Err(error) => {
                    let unexplained = due.by_ref().filter(|(.., state)| state.obstacle.is_empty());
                    unexplained.for_each(|(.., state)| state.obstacle = error.message.clone());
                }
            }
        }
        begun
    }

    fn end_read(&self, symbol: &Symbol, result: Result<Listing, ReadError>) {
        let mut progress = self.progress.lock();
        let Some(state) = progress.symbols.get_mut(symbol) else { return };
        if let Some(error) = result.as_ref().err().filter(|error| error.message != state.obstacle) {
            tracing::warn!(account = %self.handle.account, %symbol, %error, "cannot read the trades of a symbol");
        }
        state.end_read(result);
        self.handle.wake();
    }

    /// Reads a symbol. Its further queries are urgent: to give up midway would waste the weight of the first.
    async fn read_symbol<'a>(
        &'a self,
        symbol: &Symbol,
        mut reservation: Reservation<'a>,
    ) -> Result<Listing, ReadError> {
        while let Some(from) = self.cursor(symbol) {
            let page = self.ask(self.handle.exchange.trades(symbol, &from)).await?;
            drop(reservation);
            let Some(Trades { trades, read_to, has_more }) = page else { return Ok(Listing::Unknown) };
            self.record_trades(symbol, trades).await?;
            if let Some(trade) = read_to {
                self.record_ledger(LedgerEntry::ReadTo { symbol: symbol.clone(), trade }).await?;
            }
            if !has_more {
                break;
            }
            reservation = self.reserve(&[ReadKind::Trades], Priority::Urgent)?;
        }
        Ok(Listing::Known)
    }

    /// Returns the start of the unread trades; `None` if the feature level has no cursor for the symbol.
    fn cursor(&self, symbol: &Symbol) -> Option<TradesFrom> {
        let state = self.state();
        let (account, trading) = (&self.handle.account, state.trading());
        let is_of_desk = trading.configuration.instrument(&self.handle.site.venue, symbol).is_some();
        let needed = if is_of_desk { level::LEDGERS } else { level::CURSORS_OF_ALL_SYMBOLS };
        let after = trading.ledgers.read_to(account, symbol).cloned().map(TradesFrom::After);
        let opened = trading.balances.get(account).map(|it| TradesFrom::Time(it.opened_ms));
        (state.level() >= needed).then(|| after.or(opened).unwrap_or(TradesFrom::Now))
    }

    /// Records trades, and the status of the symbol's unlisted orders.
    ///
    /// An order that is known only by its trades is looked up first. Without the name under which it was placed, its trades
    /// might count twice: for an external order, and for an order of the cluster.
    async fn record_trades(&self, symbol: &Symbol, trades: Vec<Trade>) -> Result<(), ReadError> {
        let mut by_order: BTreeMap<VenueOrderId, Vec<Trade>> = BTreeMap::new();
        for trade in trades {
            by_order.entry(trade.key.venue_order_id.clone()).or_default().push(trade);
        }
        let unlisted = self.unlisted_orders().into_iter().filter(|order| order.symbol() == symbol);
        let unlisted: BTreeMap<_, _> =
            unlisted.filter_map(|it| Some((it.venue.venue_order_ids.first()?.clone(), it))).collect();
        let unknown: BTreeSet<VenueOrderId> =
            by_order.keys().filter(|id| !self.knows(symbol, id)).cloned().collect();
        let found = self.look_up(symbol, unknown.iter().chain(unlisted.keys()).cloned().collect()).await?;
        let status = |id| found.get(id).and_then(Option::as_ref);

        let mut reports: Vec<Report> = found.values().flatten().cloned().collect();
        let mut result = Ok(());
        for (id, trades) in &by_order {
            match (unknown.contains(id), status(id)) {
                (false, _) => {
                    reports.extend(self.trade_reports(symbol, OrderName::Venue(id.clone()), trades))
                }
                (true, Some(status)) => {
                    reports.extend(self.trade_reports(symbol, status.order.clone(), trades))
                }
                (true, None) => match self.orphan_reports(symbol, id, trades) {
                    Ok(orphan) => reports.extend(orphan),
                    Err(error) => result = Err(error),
                },
            }
        }
        let gone = unlisted.iter().filter(|(id, _)| status(id).is_none() && !by_order.contains_key(*id));
        reports.extend(gone.filter_map(|(_, order)| self.forgotten(order)));
        self.record(reports).await.and(result)
    }

    fn knows(&self, symbol: &Symbol, order: &VenueOrderId) -> bool {
        let name = (self.handle.account.clone(), symbol.clone(), order.clone());
        self.state().orders().claiming(&name).count() == 1
    }

    async fn look_up(
        &self,
        symbol: &Symbol,
        mut ids: BTreeSet<VenueOrderId>,
    ) -> Result<OrderLookup, ReadError> {
        let mut found = OrderLookup::new();
        while !ids.is_empty() {
            let _reservation = self.reserve(&[ReadKind::Orders(ids.len())], Priority::Urgent)?;
            found.extend(self.ask(self.handle.exchange.orders(symbol, &ids)).await?);
            ids.retain(|id| !found.contains_key(id));
        }
        Ok(found)
    }

    /// Reports the trades of an order that the exchange does not find as those of an external order. Fails while the order can
    /// still appear, or can be one of the cluster.
    fn orphan_reports(
        &self,
        symbol: &Symbol,
        id: &VenueOrderId,
        trades: &[Trade],
    ) -> Result<Vec<Report>, ReadError> {
        let may_be_ours = self
            .state()
            .orders()
            .pending(&self.handle.account)
            .any(|it| it.symbol() == symbol && !it.venue.is_alive());
        let is_overdue = self.is_past_read_lag(trades[0].fill.venue_ms);
        let Some(side) = trades[0].side.filter(|_| is_overdue && !may_be_ours) else {
            return Err(own_error(format!(
                "the exchange lists trades of its order {id}, but does not find the order"
            )));
        };
        let terms = Terms { side, order_type: None, time_in_force: None, quantity: None, price: None };
        let reports = self.trade_reports(symbol, OrderName::Venue(id.clone()), trades).into_iter();
        Ok(reports.map(|report| Report { terms: Some(terms.clone()), ..report }).collect())
    }

    fn trade_reports(&self, symbol: &Symbol, order: OrderName, trades: &[Trade]) -> Vec<Report> {
        let report = |trades: &[Trade]| Report {
            account: self.handle.account.clone(),
            symbol: symbol.clone(),
            order: order.clone(),
            by: ReportSource::Venue,
            venue_ms: None,
            venue_order_id: Some(trades[0].key.venue_order_id.clone()),
            terms: None,
            fact: Fact::Trades(trades.iter().map(|it| (it.key.clone(), it.fill.clone())).collect()),
        };
        trades.chunks(TRADES_PER_REPORT_MAX).map(report).collect()
    }
}
