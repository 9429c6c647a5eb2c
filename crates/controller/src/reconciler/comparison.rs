//! Compares an account's open orders and balances with the log, and marks the symbols that differ.
//!
//! Two queries answer for all symbols, so a take-over costs what has changed. A comparison never moves a cursor of trades. With
//! the key of another account nothing is recorded, and the account stays closed.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::time::Duration;

use domain::limits::BASELINE_ASSETS_MAX;
use domain::orders::id::OrderId;
use domain::orders::report::Report;
use domain::trading::venue::Venue;
use domain::trading::{Baseline, Closure, ClosureCause, LedgerEntry, Total};
use domain::{AccountNumber, Asset, Decimal, Symbol, level};
use futures_util::future::join;
use planted::Bug;
use tokio::time::{Instant, sleep, timeout};
use venue::{Holdings, ReadError, ReadKind, Signal};

use super::balances::{Balance, Balances, Remainders};
use super::inquiry::needs_person;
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
        self.until_subscribed().await;
        let mut rounds = self.handle.rounds();
        let mut balances = Balances::default();
        let mut occasion = Occasion::Gap;
        let mut lag_ends = None;
        loop {
            let revision = self.configuration().revision();
            occasion = self.compare_until_done(occasion, &mut balances).await;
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
                } else if compared.elapsed() >= self.interval() || self.configuration().revision() != revision
                {
                    break Occasion::Routine;
                }
            };
        }
    }

    /// Waits briefly for the event stream: a comparison before the subscription must be repeated after it.
    async fn until_subscribed(&self) {
        self.until_may_ask().await;
        let mut rounds = self.handle.rounds();
        let subscribed = async {
            while self.progress.lock().stream == Stream::Subscribing {
                rounds.next().await;
            }
        };
        let _ = timeout(SUBSCRIBE_WAIT, subscribed).await;
    }

    fn interval(&self) -> Duration {
        let has_events = self.progress.lock().stream == Stream::Up;
        let least = match (self.has_many_unknown_orders(), has_events) {
            (true, _) => COMPARE_INTERVAL_IN_DOUBT,
            (false, true) => COMPARE_INTERVAL,
            (false, false) => COMPARE_INTERVAL_POLLING,
        };
        least.max(self.handle.site.shortest_interval(&QUERIES))
    }

    /// Repeats a comparison until it succeeds. Returns its occasion, which is a gap if there was one by then.
    async fn compare_until_done(&self, mut occasion: Occasion, balances: &mut Balances) -> Occasion {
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
            let compared = self.compare(occasion, balances).await;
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
        let cause =
            if error.signal == Signal::Unauthorized { ClosureCause::Key } else { ClosureCause::TakeOver };
        self.progress.lock().obstacle = Some(Closure::new(cause, &error.message));
    }

    async fn compare(&self, occasion: Occasion, balances: &mut Balances) -> Result<(), ReadError> {
        let exchange = &self.handle.exchange;
        let asked_ms = exchange.now_ms().ok_or_else(|| own_error("the exchange's clock was not measured"))?;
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
        let (Holdings { number, balances: held }, listed) = (holdings?, listed?);
        self.identify(number).await?;
        let configuration = self.configuration();
        let venue =
            configuration.venue(&self.handle.site.venue).ok_or_else(|| own_error("the venue was removed"))?;
        let remainders = self.remainders(venue, held);
        if self.progress.lock().compared_at.is_none() {
            balances.baseline = self.first_baseline(&remainders);
        }
        let by_asset = self.compare_balances(venue, &remainders, balances);
        self.record_baseline(asked_ms, &balances.baseline).await?;
        let differing = self.compare_orders(resting, listed).await?;
        self.mark_symbols(occasion, venue, &differing, &by_asset);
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

    /// Returns each balance less the logged positions in the asset.
    fn remainders(&self, venue: &Venue, balances: BTreeMap<Asset, Decimal>) -> Remainders {
        let mut remainders: Remainders =
            balances.into_iter().map(|(asset, it)| (asset, Total::from(it))).collect();
        let state = self.state();
        for (key, position) in
            state.trading().counters.positions.iter().filter(|(key, _)| key.account == self.handle.account)
        {
            if let Some(remainder) =
                venue.symbols.get(&key.symbol).and_then(|it| remainders.get_mut(&it.base))
            {
                *remainder = remainder.minus(*position);
            }
        }
        remainders
    }

    /// Returns the logged baseline. For an account that has never opened, it is the present one: earlier trades do not count.
    fn first_baseline(&self, remainders: &Remainders) -> Remainders {
        let ledger = self.state().trading().ledgers.0.get(&self.handle.account).cloned().unwrap_or_default();
        match &ledger.baseline {
            Some(baseline) => baseline.assets.clone(),
            None if ledger.read_to.is_empty() && self.has_level(level::CLOSURES) => remainders.clone(),
            None => Remainders::new(),
        }
    }

    fn compare_balances<'a>(
        &self,
        venue: &'a Venue,
        remainders: &Remainders,
        balances: &mut Balances,
    ) -> BTreeMap<&'a Asset, Balance> {
        let progress = self.progress.lock();
        let mut oldest_reads: BTreeMap<&Asset, Option<Instant>> = BTreeMap::new();
        for (symbol, instrument) in &venue.symbols {
            let read_at = progress.symbols.get(symbol).and_then(|it| it.read_at);
            oldest_reads
                .entry(&instrument.base)
                .and_modify(|oldest| *oldest = read_at.min(*oldest))
                .or_insert(read_at);
        }
        let read_lag = self.handle.exchange.read_lag();
        let compare = |(asset, read_at)| {
            (asset, balances.compare(asset, remainders.get(asset).copied(), read_at, read_lag))
        };
        oldest_reads.into_iter().map(compare).collect()
    }

    /// Logs the assets whose baseline has changed. The first entry also fixes the time from which trades count.
    async fn record_baseline(&self, opened_ms: i64, baseline: &Remainders) -> Result<(), ReadError> {
        let logged = self.state().trading().ledgers.baseline(&self.handle.account).cloned();
        let changed = baseline
            .iter()
            .filter(|(asset, value)| logged.as_ref().and_then(|it| it.assets.get(*asset)) != Some(value));
        let assets: Remainders =
            changed.take(BASELINE_ASSETS_MAX).map(|(asset, value)| (asset.clone(), *value)).collect();
        if !self.has_level(level::CLOSURES) || (logged.is_some() && assets.is_empty()) {
            return Ok(());
        }
        self.record_ledger(LedgerEntry::Baseline(Baseline { opened_ms, assets })).await
    }

    fn mark_symbols(
        &self,
        occasion: Occasion,
        venue: &Venue,
        differing: &BTreeSet<Symbol>,
        balances: &BTreeMap<&Asset, Balance>,
    ) {
        let logged = self.logged_closures();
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
            let balance = venue.symbols.get(symbol).map_or(Balance::Missing, |it| balances[&it.base]);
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
                || has_new_fills
                || (is_in_use && occasion == Occasion::AfterLag)
            {
                state.want(Priority::Background);
            }
        }
        progress.compared_at.get_or_insert_with(Instant::now);
    }
}
