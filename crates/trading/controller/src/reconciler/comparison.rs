//! Compares an account's open orders, balances and positions with the log, and marks the symbols that differ,
//! so that their trades are read.
//!
//! Two queries answer for all symbols, so a take-over costs only what has changed.
//!
//! A comparison never moves a cursor of trades. With the key of another account it must record nothing, and
//! the account stays closed.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::time::Duration;

use domain::desk::books;
use domain::orders::id::OrderId;
use domain::orders::report::Report;
use domain::trading::journal::JournalAction;
use domain::trading::journal::progress::Compared;
use domain::trading::venue::Venue;
use domain::trading::{BlockCause, LedgerEntry, TradingBlock};
use domain::{AccountNumber, ListName, Serial, Symbol};
use futures_util::future::join;
use planted::Bug;
use tokio::time::{Instant, sleep};
use venue::{OpenOrders, ReadError, ReadKind, Signal};

use super::balances::{Mismatches, Verdicts};
use super::inquiry::needs_operator;
use super::judgement::Verdict;
use super::statement::Statement;
use super::symbols::SymbolState;
use super::{Reconciler, Stream, backoff, local_error};
use crate::budget::Priority;
use crate::identity::Identity;
use crate::limits::{
    COMPARE_INTERVAL, COMPARE_INTERVAL_IN_DOUBT, COMPARE_INTERVAL_POLLING, COMPARISON_LOAD_PERCENT,
    POLL_INTERVAL, POLL_LOAD_PERCENT, REPORTS_PER_STEP_MAX, RETRY_PAUSE_MAX, SUBSCRIBE_WAIT,
};

const QUERIES: [ReadKind<'static>; 2] = [ReadKind::Holdings, ReadKind::OpenOrders];

/// Reason for a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trigger {
    /// The take-over begins, or events may have been missed.
    Gap,
    /// The read lag has passed since a gap: the reads then may not have shown its last trades.
    AfterLag,
    /// The interval has passed, or the desk has changed.
    Routine,
}

impl Reconciler<'_> {
    /// Compares at the take-over, and then at each [`Trigger`]. Never returns.
    pub(super) async fn keep_comparing(&self) {
        self.until_prepared().await;

        let mut rounds = self.handle.rounds();
        let mut mismatches = Mismatches::default();
        let mut trigger = Trigger::Gap;
        let mut lag_ends_at = None;
        loop {
            let revision = self.configuration().revision();
            trigger = self.compare_until_done(trigger, &mut mismatches).await;
            let compared_at = Instant::now();

            // Each gap is followed by a second comparison, once the read lag has passed.
            match trigger {
                Trigger::Gap => lag_ends_at = Some(compared_at + self.handle.adapter.read_lag()),
                Trigger::AfterLag => lag_ends_at = None,
                Trigger::Routine => {}
            }

            trigger = loop {
                rounds.next().await;
                if self.progress.lock().has_gap {
                    break Trigger::Gap;
                }
                if lag_ends_at.is_some_and(|end| Instant::now() >= end) {
                    break Trigger::AfterLag;
                }
                if compared_at.elapsed() >= self.interval(&mismatches)
                    || self.configuration().revision() != revision
                    || self.is_awaited(compared_at)
                {
                    break Trigger::Routine;
                }
            };

            // The new desk may want another leverage or mode, so the settings are compared again too.
            if self.configuration().revision() != revision {
                self.prompts.settings.raise();
            }
        }
    }

    /// Returns whether the next comparison should not wait for its interval: the verification has corrected
    /// the books, an operator's run waits for it, or the log has none since the feature level was raised.
    fn is_awaited(&self, compared_at: Instant) -> bool {
        if compared_at.elapsed() < COMPARE_INTERVAL_IN_DOUBT.max(self.shortest_interval()) {
            return false;
        }

        let has_corrections = self.progress.lock().schedule.has_corrections;
        let is_first = self
            .state()
            .trading()
            .books()
            .journal_of(&self.handle.account)
            .is_some_and(|it| it.compared.is_none());
        has_corrections || is_first || self.run_to_end().is_some()
    }

    /// Waits briefly for the event stream: a comparison before the subscription must be repeated after it.
    async fn until_prepared(&self) {
        let mut rounds = self.handle.rounds();
        let subscribed = async {
            while self.progress.lock().stream == Stream::Subscribing {
                rounds.next().await;
            }
        };
        // The wait for the stream counts only from the moment when requests may be sent.
        let timed_out = async {
            self.until_may_query().await;
            sleep(SUBSCRIBE_WAIT).await;
        };

        // The handshakes of new connections take as long as the probe and the subscription together, so they
        // run concurrently.
        tokio::select! {
            biased;
            _ = join(self.handle.adapter.open_connections(), subscribed) => {}
            () = timed_out => {}
        }
    }

    /// Returns the time from one comparison to the next routine one.
    fn interval(&self, mismatches: &Mismatches) -> Duration {
        // Many orders with an unknown outcome get the shortest interval: one comparison weighs less than a
        // query for each. Without events, only a comparison finds an order that has closed unfilled. A
        // mismatch needs another comparison soon, and so does an old order that one list has lacked.
        let has_events = self.progress.lock().stream == Stream::Up;
        let mut interval = if self.has_many_unknown_orders() {
            COMPARE_INTERVAL_IN_DOUBT
        } else if has_events && mismatches.is_empty() && !self.awaits_second_list() {
            COMPARE_INTERVAL
        } else {
            COMPARE_INTERVAL_POLLING
        };

        // A mismatch is lost with its leader, so it is judged as soon as its symbols are read.
        if self.can_judge(mismatches) {
            interval = Duration::ZERO;
        }

        interval.max(self.shortest_interval())
    }

    /// Returns the interval at which the comparisons of all accounts together leave room in the rate limit.
    fn shortest_interval(&self) -> Duration {
        let exchange = self.handle.exchange();
        let accounts = self.controller.accounts_at(exchange).len();
        exchange.shortest_interval(&QUERIES, accounts, COMPARISON_LOAD_PERCENT)
    }

    /// Repeats a comparison until it succeeds. Returns its trigger, which is a gap if there was one by then.
    async fn compare_until_done(&self, mut trigger: Trigger, mismatches: &mut Mismatches) -> Trigger {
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

            // The flag is cleared before the queries, so that a gap during them causes another comparison.
            if take(&mut self.progress.lock().has_gap) {
                trigger = Trigger::Gap;
            }

            let result = self.compare(trigger, mismatches).await;
            drop(reservation);
            self.handle.faults.lock().comparison = result.as_ref().err().map(ToString::to_string);
            self.handle.wake();

            let Err(error) = result else { return trigger };
            tracing::warn!(account = %self.handle.account, %error, "cannot compare the account with the exchange");
            self.note_obstacle(&error);

            // A refused key is retried slowly: a refused request weighs as much as an answered one.
            pause = if error.signal == Signal::Unauthorized {
                COMPARE_INTERVAL
            } else {
                backoff(pause, RETRY_PAUSE_MAX)
            };
            sleep(pause).await;

            if error.signal == Signal::Failing {
                self.until_holdings_are_answered(priority).await;
            }
        }
    }

    /// Waits for the end of an outage with the lightest query of a comparison. Whole ones would use up the
    /// minute's weight, and the circuit breaker could not close before the next minute.
    async fn until_holdings_are_answered(&self, priority: Priority) {
        let exchange = self.handle.exchange();
        let accounts = self.controller.accounts_at(exchange).len();
        let interval = exchange.shortest_interval(&[ReadKind::Holdings], accounts, POLL_LOAD_PERCENT);

        while let Ok(reservation) = self.reserve(&[ReadKind::Holdings], priority) {
            let answer = self.query_counted(self.handle.adapter.holdings()).await;
            drop(reservation);

            if !answer.is_err_and(|error| error.signal == Signal::Failing) {
                return;
            }
            sleep(interval.clamp(POLL_INTERVAL, RETRY_PAUSE_MAX)).await;
        }
    }

    /// Keeps an error as the reason why the take-over has not finished.
    fn note_obstacle(&self, error: &ReadError) {
        let cause = if error.signal == Signal::Unauthorized { BlockCause::Key } else { BlockCause::TakeOver };
        self.progress.lock().obstacle = Some(TradingBlock::new(cause, &error.message));
    }

    /// Makes one comparison: queries balances and open orders, records what is new, and marks the symbols to
    /// read.
    async fn compare(&self, trigger: Trigger, mismatches: &mut Mismatches) -> Result<(), ReadError> {
        let adapter = &self.handle.adapter;

        // The balances describe some moment around the query. Trades have the exchange's time, and changes of
        // the log have its own.
        let asked_ms =
            adapter.venue().now_ms().ok_or_else(|| local_error("the exchange's clock was not measured"))?;
        let asked_at = self.controller.term_and_time(self.term).now;

        let asked_wall_ms = self.controller.0.replica.wall_ms();
        let ends_run = self.run_to_end();

        // Taken before the queries, so that an order that is placed during them cannot seem to be missing.
        let resting = self.resting_orders();
        let listed_from = Instant::now();

        let (holdings, listed) =
            join(self.query_counted(adapter.holdings()), self.query_counted(adapter.open_orders())).await;
        let mut holdings = holdings?;
        let OpenOrders { reports: listed, unreadable } = listed?;

        // Nothing is recorded before this check: the answers could be those of another account.
        let number = holdings.number.clone();
        let former = self.check_account_number(&number).await?;

        let configuration = self.configuration();
        let venue =
            configuration.venue(self.handle.venue()).ok_or_else(|| local_error("the venue was removed"))?;
        let answered_ms = adapter.venue().now_ms().unwrap_or(asked_ms);
        let margins = holdings.margins.take();
        let not_listed = take(&mut holdings.not_listed);
        self.handle.faults.lock().unreadable_rows = [holdings.unreadable.clone(), unreadable].concat();
        let statement = Statement::new((asked_ms, asked_at), answered_ms, adapter.read_lag(), holdings);

        let verdicts = self.compare_balances(venue, statement, &listed, mismatches).await?;
        let differing = self.compare_orders(resting, listed, listed_from).await?;
        self.mark_symbols(trigger, venue, &differing, &verdicts);

        // No symbol waits for the margin figures.
        self.handle.wake();
        self.record_margins(margins).await?;
        self.record_comparison(venue, (asked_ms, asked_wall_ms), mismatches, not_listed, ends_run).await?;

        if let Some(former) = former
            && self.may_renumber(mismatches)
        {
            tracing::info!(account = %self.handle.account, %former, %number, "replacing the account's number");
            self.record_ledger(LedgerEntry::Renumber { former, number }).await?;
        }
        Ok(())
    }

    /// Logs when the totals were compared, and which of them are still in doubt. The report agrees only on
    /// that.
    async fn record_comparison(
        &self,
        venue: &Venue,
        (venue_ms, wall_ms): (i64, i64),
        mismatches: &Mismatches,
        not_listed: BTreeSet<ListName>,
        ends_run: Option<Serial>,
    ) -> Result<(), ReadError> {
        if !self.state().trading().books().journals().contains_key(&self.handle.account) {
            return Ok(());
        }

        let valid_ms = 2 * COMPARE_INTERVAL.max(self.shortest_interval()).as_millis() as u64;
        let (pending_assets, pending_symbols) = mismatches.names(venue);
        let compared = Compared { venue_ms, wall_ms, valid_ms, pending_assets, pending_symbols, not_listed };
        self.record_journal(JournalAction::Compared { compared, ends_run }).await
    }

    /// Returns the account's orders that are open at the exchange, according to the log.
    fn resting_orders(&self) -> Vec<OrderId> {
        let state = self.state();
        let symbols = state.orders().symbols_in_use(&self.handle.account);
        symbols.flat_map(|(_, orders)| &orders.resting).copied().collect()
    }

    /// Fails unless the key belongs to the account that was traded on before. The first call for an account
    /// logs its number. Returns the logged number if that is a former one.
    async fn check_account_number(&self, number: &AccountNumber) -> Result<Option<AccountNumber>, ReadError> {
        // The log does not keep a number that another account has just got, so a new one is checked again.
        loop {
            let identity = self.controller.identify(self.handle, &*self.handle.adapter, number).await?;
            self.handle.faults.lock().has_foreign_key = matches!(identity, Identity::Foreign(_));
            match identity {
                Identity::Logged => return Ok(None),
                Identity::Former(former) => return Ok(Some(former)),
                Identity::Foreign(message) => {
                    return Err(ReadError { message, signal: Signal::Unauthorized });
                }
                Identity::New(first) => self.record_ledger(LedgerEntry::Number(first)).await?,
            }
        }
    }

    /// Returns whether the key's number may replace a former one. A former number can fit the key of another
    /// account too, which must not be bound for good. So the balances and positions must agree with the log.
    fn may_renumber(&self, mismatches: &Mismatches) -> bool {
        let state = self.state();
        let balances = state.trading().books().balances_of(&self.handle.account);
        let has_no_finding = balances.is_some_and(|balances| balances.findings.is_empty());
        mismatches.is_empty() && has_no_finding
    }

    /// Records the `listed` orders, and notes the `resting` ones that are missing. The list was requested at
    /// `asked_at`. Returns the symbols whose orders differ.
    async fn compare_orders(
        &self,
        resting: Vec<OrderId>,
        listed: Vec<Report>,
        asked_at: Instant,
    ) -> Result<BTreeSet<Symbol>, ReadError> {
        let open = self.reported_orders(&listed);
        let mut unlisted = BTreeSet::from_iter(resting.into_iter().filter(|id| !open.contains(id)));

        // A new report marks its symbol only in the take-over. While the account trades, a list often
        // overtakes the answer to a new order.
        let new_reports = self.controller.new_reports(listed);
        let is_first = self.progress.lock().compared_at.is_none();
        let mut differing = BTreeSet::new();
        if is_first {
            differing.extend(new_reports.iter().map(|report| report.symbol.clone()));
        }
        self.record(new_reports).await?;

        if is_first && planted::is_active(Bug::OpenedUnseen) {
            unlisted.clear();
        }
        self.note_missing_orders(&unlisted, asked_at);
        self.progress.lock().unlisted = unlisted;

        // An order that has left the book, or whose outcome is unknown, may have trades that the log lacks.
        // After the take-over, it marks its symbol only if the exchange has shown it and no operator is
        // needed: the queries of single orders handle the others.
        for order in [self.unlisted_orders(), self.unresolved_orders()].concat() {
            if is_first || (order.venue.is_alive() && !needs_operator(&order)) {
                differing.insert(order.symbol().clone());
            }
        }
        Ok(differing)
    }

    /// Returns the orders in the log that these reports are about.
    pub(super) fn reported_orders(&self, reports: &[Report]) -> BTreeSet<OrderId> {
        // The state is locked for one chunk at a time, because Raft waits for the lock.
        let mut orders = BTreeSet::new();
        for chunk in reports.chunks(REPORTS_PER_STEP_MAX) {
            let state = self.state();
            orders.extend(
                chunk
                    .iter()
                    .filter_map(|report| books::find_reported(state.desk(), report))
                    .map(|order| order.id),
            );
        }
        orders
    }

    /// Decides for each symbol whether its trades must be read, and how urgently. `differing` has those whose
    /// orders differ.
    fn mark_symbols(
        &self,
        trigger: Trigger,
        venue: &Venue,
        differing: &BTreeSet<Symbol>,
        verdicts: &Verdicts,
    ) {
        let logged = self.logged_blocks();
        let in_use = self.symbols_in_use();

        // A symbol that has left the desk is followed for as long as it has orders in memory.
        let mut progress = self.progress.lock();
        progress
            .symbols
            .retain(|symbol, _| venue.symbols.contains_key(symbol) || in_use.contains_key(symbol));

        for symbol in BTreeSet::from_iter(venue.symbols.keys().chain(in_use.keys())) {
            // If the orders are as logged, and so is what a trade would have changed, the symbol opens
            // without a read.
            let holding = match venue.symbols.get(symbol) {
                Some(instrument) => verdicts.of_symbol(symbol, instrument),
                None => Verdict::Missing,
            };
            let orders_differ = differing.contains(symbol);
            let is_as_logged =
                !orders_differ && (holding == Verdict::AsLogged || planted::is_active(Bug::OpenedUnseen));
            let state = progress
                .symbols
                .entry(symbol.clone())
                .or_insert_with(|| SymbolState::new(is_as_logged, logged.symbols.get(symbol)));

            // Only a read moves the cursor past the fills that came as events, so new fills ask for one.
            // `last_used` and `last_traded` are the serials of the last change of any order, and of one with
            // fills.
            let (last_used, last_traded) = in_use.get(symbol).copied().unwrap_or_default();
            let has_new_fills = trigger != Trigger::Gap && last_traded > state.last_traded;
            state.last_used = last_used;
            state.last_traded = last_traded;

            // A symbol whose log may well lack trades is read soon. One that is probably complete is read in
            // the background, and no order waits for that.
            let is_in_use = in_use.contains_key(symbol);
            if orders_differ || state.is_unread() || (holding == Verdict::Changed && trigger == Trigger::Gap)
            {
                state.request_read(if is_in_use { Priority::Urgent } else { Priority::Routine });
            } else if holding == Verdict::Changed
                || verdicts.to_read.contains(symbol)
                || has_new_fills
                || (is_in_use && trigger == Trigger::AfterLag)
            {
                state.request_read(Priority::Background);
            }
        }

        progress.compared_at.get_or_insert_with(Instant::now);
    }

    /// Returns the symbols that have orders in memory, with the serials of the last change of any order, and
    /// of one with fills.
    fn symbols_in_use(&self) -> BTreeMap<Symbol, (Serial, Serial)> {
        let state = self.state();
        let in_use = state.orders().symbols_in_use(&self.handle.account);
        in_use.map(|(symbol, orders)| (symbol.clone(), (orders.changed, orders.traded))).collect()
    }
}
