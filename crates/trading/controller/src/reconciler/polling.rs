//! Polls for the fills of an account that gets no events.
//!
//! A comparison weighs too much to repeat it every few seconds, and so do the trades of many symbols. But one
//! query has all balances or positions, and a fill changes that of its symbol. So a poll asks for those, and
//! has the trades read only in the symbols that differ from the log. Its weight does not grow with the number
//! of symbols or orders.
//!
//! A poll must never record anything itself. What it cannot see is left to the comparisons: orders that close
//! without a fill, symbols without open orders, and fills that offset each other exactly. The stops of
//! positions have [a poll of their own](super::stop_polling).

use std::collections::BTreeSet;
use std::time::Duration;

use domain::Symbol;
use domain::orders::PositionSide;
use domain::trading::Total;
use tokio::time::{Instant, sleep_until};
use venue::{Holdings, ReadError, ReadKind};

use super::Reconciler;
use super::positions::position_findings;
use crate::account::AccountHandle;
use crate::budget::Priority;
use crate::limits::{POLL_INTERVAL, POLL_LOAD_PERCENT};

/// The loop that looks for fills while an account gets no events.
pub(super) struct FillPoller<'a> {
    pub(super) reconciler: &'a Reconciler<'a>,
    pub(super) handle: &'a AccountHandle,
}

impl FillPoller<'_> {
    /// Polls whenever the account lacks events. Never returns.
    pub(super) async fn run(self) {
        self.reconciler.until_compared().await;
        loop {
            let began = Instant::now();
            if self.handle.lacks_events() {
                // A poll that fails is followed by the next, and the comparisons report what lasts.
                let _ = self.poll().await;
            }
            sleep_until(began + self.poll_interval()).await;
        }
    }

    /// Returns the interval at which the polls of all accounts together leave room in the rate limit.
    fn poll_interval(&self) -> Duration {
        let exchange = self.handle.exchange();
        let polled = self
            .reconciler
            .controller
            .accounts_at(exchange)
            .iter()
            .filter(|handle| handle.lacks_events())
            .count();
        POLL_INTERVAL.max(exchange.shortest_interval(&[ReadKind::Holdings], polled, POLL_LOAD_PERCENT))
    }

    /// Requests a read of each symbol that may have new fills.
    async fn poll(&self) -> Result<(), ReadError> {
        let adapter = &self.handle.adapter;
        let mut symbols = self.symbols_with_open_orders();

        // The trades of very few symbols weigh no more than the holdings, and show every fill.
        let weight_of_trades = symbols.len() * adapter.cost(ReadKind::Trades) as usize;
        if weight_of_trades > adapter.cost(ReadKind::Holdings) as usize {
            let _reservation = self.reconciler.reserve(&[ReadKind::Holdings], Priority::Routine)?;
            let holdings = self.reconciler.query_uncounted(adapter.holdings()).await?;
            symbols.retain(|symbol| {
                if self.reconciler.is_futures {
                    self.position_differs(symbol, &holdings)
                } else {
                    self.base_balance_differs(symbol, &holdings)
                }
            });
        }

        for symbol in &symbols {
            if let Some(state) = self.reconciler.progress.lock().symbols.get_mut(symbol) {
                state.request_read(Priority::Routine);
            }
        }
        self.handle.wake();
        Ok(())
    }

    /// Returns the symbols in which an order rests at the exchange, or may do so.
    fn symbols_with_open_orders(&self) -> BTreeSet<Symbol> {
        let state = self.reconciler.state();
        let account = &self.handle.account;

        let mut symbols = BTreeSet::new();
        for (symbol, orders) in state.orders().symbols_in_use(account) {
            if !orders.resting.is_empty() {
                symbols.insert(symbol.clone());
            }
        }
        symbols.extend(state.orders().pending(account).map(|order| order.symbol().clone()));
        symbols
    }

    /// Returns whether a position in a symbol differs from the log by anything but its finding.
    fn position_differs(&self, symbol: &Symbol, holdings: &Holdings) -> bool {
        let state = self.reconciler.state();
        let account = &self.handle.account;
        let findings = position_findings(state.trading(), account);

        [PositionSide::Both, PositionSide::Long, PositionSide::Short].into_iter().any(|side| {
            let name = (symbol.clone(), side);
            let known = findings.get(&name).map_or(Total::ZERO, |finding| finding.amount());
            let shown = holdings.positions.get(&name).map_or(Total::ZERO, |shown| shown.quantity.into());
            state.trading().account_position(account, symbol, side).plus(known) != shown
        })
    }

    /// Returns whether the balance of a symbol's base asset differs from the log by anything but its finding.
    /// An unknown balance does not: its symbol would be read at every poll.
    fn base_balance_differs(&self, symbol: &Symbol, holdings: &Holdings) -> bool {
        let state = self.reconciler.state();
        let trading = state.trading();
        let Some(instrument) = trading.configuration.instrument(self.handle.venue(), symbol) else {
            return false;
        };
        let base = &instrument.base;
        let Some((logged, shown)) =
            trading.books().balances_of(&self.handle.account).zip(holdings.balances.get(base))
        else {
            return false;
        };

        let known = logged.findings.get(base).map_or(Total::ZERO, |finding| finding.difference.amount());
        logged.of(base).expected().plus(known) != Total::from(*shown)
    }
}
