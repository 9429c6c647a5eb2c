//! Compares an account's open orders and balances with the log, and marks the symbols that differ.
//!
//! Two queries answer for all symbols, so a take-over costs what has changed. A comparison never moves a cursor of trades. With
//! the key of another account nothing is recorded, and the account stays closed.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::time::Duration;

use domain::orders::id::OrderId;
use domain::orders::report::Report;
use domain::trading::venue::{Instrument, Venue};
use domain::trading::{BlockCause, LedgerEntry, TradingBlock};
use domain::{AccountNumber, Symbol, level};
use futures_util::future::join;
use planted::Bug;
use tokio::time::{Instant, sleep};
use venue::{ReadError, ReadKind, Signal};

use super::balances::{Balance, Suspects, Verdicts};
use super::inquiry::needs_person;
use super::statement::Statement;
use super::symbols::SymbolState;
use super::{Reconciler, Stream, backoff, own_error};
use crate::budget::Priority;
use crate::limits::{
    COMPARE_INTERVAL, COMPARE_INTERVAL_IN_DOUBT, COMPARE_INTERVAL_POLLING, REPORTS_PER_STEP_MAX,
    RETRY_PAUSE_MAX, SUBSCRIBE_WAIT,
};

const QUERIES: [ReadKind<'static>; 2] = [ReadKind::Holdings, ReadKind::OpenOrders];

/// Reason for a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Occasion {
    /// The take-over begins, or events may have been missed.
    Gap,
    /// The read lag has passed since a gap: the reads then may not have shown its last trades.
    AfterLag,
    Routine,
}

impl Reconciler<'_> {
    pub(super) async fn keep_comparing(&self) {
        self.until_prepared().await;
        let mut rounds = self.handle.rounds();
        let mut suspects = Suspects::default();
        let mut occasion = Occasion::Gap;
        let mut lag_ends = None;
        loop {
            let revision = self.configuration().revision();
            occasion = self.compare_until_done(occasion, &mut suspects).await;
            let compared = Instant::now();
            match occasion {
                Occasion::Gap => lag_ends = Some(compared + self.handle.exchange.read_lag()),
                Occasion::AfterLag => lag_ends = None,
                Occasion::Routine => {}
            }
            occasion = loop {
                rounds.next().await;
                let has_gap = self.progress.lock().has_gap;
                if has_gap {
                    break Occasion::Gap;
                } else if lag_ends.is_some_and(|at| Instant::now() >= at) {
                    break Occasion::AfterLag;
                } else if compared.elapsed() >= self.interval(&suspects)
                    || self.configuration().revision() != revision
                {
                    break Occasion::Routine;
                }
            };
        }
    }

    /// Waits briefly for the event stream: a comparison before the subscription must be repeated after it. The handshakes of new
    /// connections take as long as the probe and the subscription together, and run beside them.
    async fn until_prepared(&self) {
        let mut rounds = self.handle.rounds();
        let subscribed = async {
            while self.progress.lock().stream == Stream::Subscribing {
                rounds.next().await;
            }
        };
        let given_up = async {
            self.until_may_ask().await;
            sleep(SUBSCRIBE_WAIT).await;
        };
        tokio::select! {
            biased;
            _ = join(self.handle.exchange.open_connections(), subscribed) => {}
            () = given_up => {}
        }
    }

    fn interval(&self, suspects: &Suspects) -> Duration {
        let has_events = self.progress.lock().stream == Stream::Up;
        let least = match (self.has_many_unknown_orders(), has_events && suspects.is_empty()) {
            (true, _) => COMPARE_INTERVAL_IN_DOUBT,
            (false, true) => COMPARE_INTERVAL,
            (false, false) => COMPARE_INTERVAL_POLLING,
        };
        // A suspicion ends with its leader, so a suspect is judged as soon as its symbols are read.
        let least = if self.can_judge(suspects) { Duration::ZERO } else { least };
        least.max(self.handle.site.shortest_interval(&QUERIES))
    }

    /// Repeats a comparison until it succeeds. Returns its occasion, which is a gap if there was one by then.
    async fn compare_until_done(&self, mut occasion: Occasion, suspects: &mut Suspects) -> Occasion {
        let mut rounds = self.handle.rounds();
        let is_first = self.progress.lock().compared_at.is_none();
        let priority = if is_first { Priority::TakeOver } else { Priority::Comparison };
        let mut pause = Duration::ZERO;
        loop {
            let reservation = match self.reserve(&QUERIES, priority) {
                Ok(reservation) => reservation,
                Err(error) => {
                    self.note_obstacle(&error);
                    rounds.next().await;
                    continue;
                }
            };
            if take(&mut self.progress.lock().has_gap) {
                occasion = Occasion::Gap;
            }
            let compared = self.compare(occasion, suspects).await;
            drop(reservation);
            self.handle.faults.lock().comparison = compared.as_ref().err().map(ToString::to_string);
            self.handle.wake();
            let Err(error) = compared else { return occasion };
            tracing::warn!(account = %self.handle.account, %error, "cannot compare the account with the exchange");
            self.note_obstacle(&error);
            // A refused request weighs as much as an answered one.
            pause = if error.signal == Signal::Unauthorized {
                COMPARE_INTERVAL
            } else {
                backoff(pause, RETRY_PAUSE_MAX)
            };
            sleep(pause).await;
        }
    }

    fn note_obstacle(&self, error: &ReadError) {
        let cause = if error.signal == Signal::Unauthorized { BlockCause::Key } else { BlockCause::TakeOver };
        self.progress.lock().obstacle = Some(TradingBlock::new(cause, &error.message));
    }

    async fn compare(&self, occasion: Occasion, suspects: &mut Suspects) -> Result<(), ReadError> {
        let exchange = &self.handle.exchange;
        let asked_ms = exchange.now_ms().ok_or_else(|| own_error("the exchange's clock was not measured"))?;
        let asked = (asked_ms, self.controller.present(self.term).now);
        // Taken before the queries, so that an order that is placed during them cannot seem to be missing.
        let resting: Vec<OrderId> = {
            let state = self.state();
            state
                .orders()
                .symbols_in_use(&self.handle.account)
                .flat_map(|(_, it)| &it.resting)
                .copied()
                .collect()
        };
        let (holdings, listed) =
            join(self.ask_counted(exchange.holdings()), self.ask_counted(exchange.open_orders())).await;
        let (holdings, listed) = (holdings?, listed?);
        self.identify(holdings.number.clone()).await?;
        let configuration = self.configuration();
        let venue =
            configuration.venue(&self.handle.site.venue).ok_or_else(|| own_error("the venue was removed"))?;
        let statement =
            Statement::new(asked, exchange.now_ms().unwrap_or(asked_ms), exchange.read_lag(), holdings);
        let verdicts = self.compare_balances(venue, statement, suspects).await?;
        let differing = self.compare_orders(resting, listed).await?;
        self.mark_symbols(occasion, venue, &differing, &verdicts);
        Ok(())
    }

    /// Fails unless the key belongs to the account that was traded on before.
    async fn identify(&self, number: AccountNumber) -> Result<(), ReadError> {
        if !self.has_level(level::LEDGERS) {
            return Ok(());
        }
        let known = || self.state().trading().ledgers.number(&self.handle.account).cloned();
        if known().is_none() {
            self.record_ledger(LedgerEntry::Number(number.clone())).await?;
        }
        let message = match known() {
            Some(known) if known == number => return Ok(()),
            Some(known) => format!("the key belongs to account {number} of the exchange, and not to {known}"),
            None => format!(
                "the key belongs to account {number} of the exchange, which the desk has under another name"
            ),
        };
        Err(ReadError { message, signal: Signal::Unauthorized })
    }

    /// Records the listed orders, and notes the resting ones that are missing. Returns the symbols whose orders differ.
    async fn compare_orders(
        &self,
        resting: Vec<OrderId>,
        listed: Vec<Report>,
    ) -> Result<BTreeSet<Symbol>, ReadError> {
        let mut unlisted = BTreeSet::from_iter(resting);
        for part in listed.chunks(REPORTS_PER_STEP_MAX) {
            let state = self.state();
            for order in part.iter().filter_map(|report| state.find_reported(report)) {
                unlisted.remove(&order.id);
            }
        }
        let news = self.controller.news(listed);
        let is_first = self.progress.lock().compared_at.is_none();
        // While the account trades, a list often overtakes the answer to a new order.
        let mut differing: BTreeSet<Symbol> =
            news.iter().filter(|_| is_first).map(|it| it.symbol.clone()).collect();
        self.record(news).await?;
        if is_first && planted::is_active(Bug::OpenedUnseen) {
            unlisted.clear();
        }
        self.progress.lock().unlisted = unlisted;
        let orders = [self.unlisted_orders(), self.unresolved_orders()].concat();
        let may_have_trades =
            orders.iter().filter(|it| is_first || (it.venue.is_alive() && !needs_person(it)));
        differing.extend(may_have_trades.map(|order| order.symbol().clone()));
        Ok(differing)
    }

    fn mark_symbols(
        &self,
        occasion: Occasion,
        venue: &Venue,
        differing: &BTreeSet<Symbol>,
        verdicts: &Verdicts,
    ) {
        let logged = self.logged_blocks();
        let in_use: BTreeMap<Symbol, _> = {
            let state = self.state();
            let in_use = state.orders().symbols_in_use(&self.handle.account);
            in_use.map(|(symbol, it)| (symbol.clone(), (it.changed, it.traded))).collect()
        };
        let mut progress = self.progress.lock();
        progress
            .symbols
            .retain(|symbol, _| venue.symbols.contains_key(symbol) || in_use.contains_key(symbol));
        for symbol in BTreeSet::from_iter(venue.symbols.keys().chain(in_use.keys())) {
            let instrument = venue.symbols.get(symbol).filter(|it| is_named_after(symbol, it));
            let balance = instrument.map_or(Balance::Missing, |it| verdicts.of(&it.base));
            let (is_in_use, differs) = (in_use.contains_key(symbol), differing.contains(symbol));
            let is_as_logged =
                !differs && (balance == Balance::AsLogged || planted::is_active(Bug::OpenedUnseen));
            let first = || SymbolState::new(is_as_logged, logged.symbols.get(symbol));
            let state = progress.symbols.entry(symbol.clone()).or_insert_with(first);
            let (used, traded) = in_use.get(symbol).copied().unwrap_or_default();
            // Only a read moves the cursor past the fills that came as events.
            let has_new_fills = occasion != Occasion::Gap && traded > state.traded;
            (state.used, state.traded) = (used, traded);
            if differs || state.is_unread() || (balance == Balance::Changed && occasion == Occasion::Gap) {
                state.want(if is_in_use { Priority::Urgent } else { Priority::Routine });
            } else if balance == Balance::Changed
                || verdicts.to_read.contains(symbol)
                || has_new_fills
                || (is_in_use && occasion == Occasion::AfterLag)
            {
                state.want(Priority::Background);
            }
        }
        progress.compared_at.get_or_insert_with(Instant::now);
    }
}

/// Returns whether a symbol's name confirms its base asset. With a mistyped one, an unchanged balance proves nothing.
fn is_named_after(symbol: &Symbol, instrument: &Instrument) -> bool {
    symbol.as_str().strip_prefix(instrument.base.as_str()) == Some(instrument.quote.as_str())
}
