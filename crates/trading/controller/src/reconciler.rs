//! Reconciliation of one account in one term: brings the log and the exchange into agreement, opens the
//! account symbol by symbol, and keeps comparing.
//!
//! The *take-over* is the first part of that work, in each term and with each new API key: the leader learns
//! what happened at the exchange before it lets the account trade. A symbol must never open before the log
//! has its fills.
//!
//! A reconciler consists of loops that run concurrently and share their [`Progress`], so that a slow query
//! delays nothing but its own symbol:
//!
//! | loop | work |
//! |---|---|
//! | [`listener`] | records the events of the exchange |
//! | [`polling`] | finds the symbols with new fills while the account gets no events |
//! | [`stop_polling`] | finds the stops that have ended without an event |
//! | [`comparison`] | compares open orders, [`balances`] and [`positions`] with the log, marks the [`symbols`] that differ, has the [`wallet`] searched, and logs findings |
//! | [`trades`] | reads the marked symbols by pages, and sweeps the idle ones |
//! | [`verification`] | compares the journal with the exchange's lists, and corrects it |
//! | [`inquiry`] | queries single orders that are still unresolved, or have [`vanished`] |
//! | [`income`], [`settings`], [`margins`] | read these parts of a futures account, also when events give [`prompts`] |
//! | [`key`] | checks that the API key may trade |
//! | [`order_limits`] | queries the account's limits of orders once it has reached one |
//! | [`probing`] | tells the circuit breaker of a direct account whether the exchange answers |
//! | [`opening`] | logs which symbols are blocked and why, and opens the account |

mod balances;
mod comparison;
mod income;
mod inquiry;
mod judgement;
mod key;
mod listener;
mod margins;
mod opening;
mod order_limits;
mod polling;
mod positions;
mod probing;
mod prompts;
mod settings;
mod statement;
mod stop_polling;
mod symbols;
mod trades;
mod vanished;
mod verification;
mod wallet;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use domain::orders::id::OrderId;
use domain::orders::order::Order;
use domain::orders::report::Report;
use domain::trading::breaker::venue_failures::Call;
use domain::trading::command::TradingAction;
use domain::trading::futures::books::FuturesEntry;
use domain::trading::venue::Market;
use domain::trading::{Configuration, LedgerEntry, TradingBlock};
use domain::{Serial, State};
use parking_lot::{Mutex, RwLockReadGuard};
use tokio::time::{Instant, sleep, timeout};
use venue::queries::Read;
use venue::{Holdings, Purpose, ReadError, ReadKind, Signal};

pub(crate) use self::inquiry::needs_operator;
use self::opening::Opener;
use self::polling::FillPoller;
use self::prompts::Prompts;
use self::stop_polling::StopPoller;
use self::symbols::Symbols;
use self::vanished::MissingOrder;
use self::verification::{Schedule, Verifier};
use self::wallet::BookedTransfers;
use crate::account::AccountHandle;
use crate::budget::{Priority, Reservation};
use crate::controller::Controller;
use crate::flatten::Flattener;
use crate::limits::{RETRY_PAUSE, ROUND_PAUSE, TAKE_OVER_PAUSE};
use crate::needs::Needs;
use crate::stand_ins::StandIns;

pub(crate) struct Reconciler<'a> {
    controller: &'a Controller,
    handle: &'a AccountHandle,
    /// False for a watched direct account, whose bots send their own orders. Nothing is blocked there, and
    /// its queries do not count for the circuit breaker of the venue.
    is_gateway: bool,
    /// Whether it is a futures account, which has positions, income and settings at the exchange.
    is_futures: bool,
    term: u64,
    /// Serial at which the take-over began. An order that is authorised later blocks nothing.
    take_over_serial: Serial,
    /// Lock it before the state, never while the state is locked.
    progress: Mutex<Progress>,
    prompts: Prompts,
}

#[derive(Default)]
struct Progress {
    stream: Stream,
    /// Whether there was a *gap* since the last comparison began: a time in which events may have been
    /// missed.
    has_gap: bool,
    /// End of the first comparison. Nothing else is read or recorded before, because it also confirms the
    /// account of the key.
    compared_at: Option<Instant>,
    /// Reason why the first comparison has failed so far.
    obstacle: Option<TradingBlock>,
    symbols: Symbols,
    /// The *unlisted* orders: they rest in the log, but the exchange's last list of open orders did not have
    /// them, or they may have left the book since.
    unlisted: BTreeSet<OrderId>,
    /// Orders from before the take-over that were queried at the exchange, whatever the answer.
    queried: BTreeSet<OrderId>,
    booked: BookedTransfers,
    /// Unlisted orders that are so old that the exchange may have dropped them.
    missing: BTreeMap<OrderId, MissingOrder>,
    /// Whether the log has the result of a comparison of the settings. A futures account does not open
    /// before.
    has_settings: bool,
    /// Exchange's time from which the log must keep single rows of income, because a mismatch is judged by
    /// them.
    income_needed_from_ms: Option<i64>,
    schedule: Schedule,
}

/// State of the account's event stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stream {
    #[default]
    Subscribing,
    Up,
    /// Not connected, or silent.
    Down,
}

impl Controller {
    /// Reconciles an account until this future is dropped. The take-over begins anew after a change of its
    /// mode or key.
    pub(crate) async fn reconcile(&self, handle: &AccountHandle, term: u64) {
        loop {
            handle.begin_take_over();
            if !self.follows(handle) {
                sleep(ROUND_PAUSE).await;
                continue;
            }

            let take_over_serial = self.0.replica.local().serial();
            let is_gateway = self.sends_for(handle);
            let is_futures = handle.adapter.market() != Market::Spot;
            let logged = self
                .0
                .replica
                .local()
                .trading()
                .books()
                .balances_of(&handle.account)
                .map(BookedTransfers::taken_over);
            let reconciler = &Reconciler {
                controller: self,
                handle,
                is_gateway,
                is_futures,
                term,
                take_over_serial,
                progress: Mutex::new(Progress { booked: logged.unwrap_or_default(), ..Progress::default() }),
                prompts: Prompts::new(handle.adapter.read_lag()),
            };

            // A loop returns only if the take-over must begin anew. That drops the other loops, and their
            // progress.
            tokio::select! {
                biased;
                () = handle.until_key_replaced() => {}
                () = reconciler.watch_key(), if is_gateway => {}
                () = reconciler.follow_order_limits(), if is_gateway => {}
                () = reconciler.listen(), if !handle.is_bridged() => {}
                () = reconciler.keep_comparing() => {}
                () = FillPoller { reconciler, handle }.run() => {}
                () = StopPoller { reconciler, handle }.run(), if is_gateway => {}
                () = reconciler.read_symbols() => {}
                () = reconciler.inquire() => {}
                () = reconciler.follow_settings(), if is_futures => {}
                () = reconciler.follow_income(), if is_futures => {}
                () = reconciler.follow_margins(), if is_futures => {}
                () = Opener { reconciler, handle }.run(), if is_gateway => {}
                () = Flattener { controller: self, handle, term, reconciler }.run(), if is_gateway => {}
                () = self.keep_reinstating(handle, term), if is_gateway && !is_futures => {}
                () = StandIns { controller: self, handle, term }.run(), if is_gateway => {}
                () = Needs { controller: self, handle, term }.run(), if is_gateway => {}
                () = Verifier { reconciler, handle }.run() => {}
                () = reconciler.keep_probing(), if !is_gateway => {}
                () = reconciler.until_unwatched(), if !is_gateway => {}
            }
        }
    }
}

impl Reconciler<'_> {
    /// Locks the state. Raft cannot apply entries until the guard is dropped, and a second guard can deadlock
    /// with it.
    fn state(&self) -> RwLockReadGuard<'_, State> {
        self.controller.0.replica.local()
    }

    fn configuration(&self) -> Arc<Configuration> {
        self.state().trading().configuration.clone()
    }

    /// Fails if the circuit breaker holds queries back, or if this leader has not measured the exchange's
    /// clock yet.
    fn may_query(&self) -> Result<(), ReadError> {
        let exchange = self.handle.exchange();
        exchange.admit(Purpose::Query).map_err(|reason| local_error(reason.0))?;

        if !exchange.is_clock_measured(self.term) {
            return Err(local_error("the exchange has not answered this leader yet"));
        }
        Ok(())
    }

    async fn until_may_query(&self) {
        let mut rounds = self.handle.rounds();
        while self.may_query().is_err() {
            // An answered probe wakes the account. The end of a pause does not, so it is polled.
            let _ = timeout(TAKE_OVER_PAUSE, rounds.next()).await;
        }
    }

    /// Waits until the desk no longer has this account as a watched direct account.
    async fn until_unwatched(&self) {
        while self.controller.follows(self.handle) && !self.controller.sends_for(self.handle) {
            sleep(ROUND_PAUSE).await;
        }
    }

    /// Waits until the first comparison has succeeded.
    async fn until_compared(&self) {
        let mut rounds = self.handle.rounds();
        while self.progress.lock().compared_at.is_none() {
            rounds.next().await;
        }
    }

    /// Reserves the request weight of queries, or returns the reason why they must wait.
    fn reserve(&self, reads: &[ReadKind<'_>], priority: Priority) -> Result<Reservation<'_>, ReadError> {
        self.may_query()?;
        let reserved = self.handle.exchange().reserve(reads, priority);
        reserved
            .ok_or_else(|| local_error("waiting for request weight: the exchange's rate limit has no room"))
    }

    /// Reads the balances and positions, before every query that can wait.
    pub(crate) async fn read_holdings(&self) -> Result<Holdings, ReadError> {
        let _reservation = self.reserve(&[ReadKind::Holdings], Priority::TakeOver)?;
        self.query_counted(self.handle.adapter.holdings()).await
    }

    /// Awaits a query, and counts its result for the circuit breaker.
    async fn query_counted<T>(&self, query: Read<'_, T>) -> Result<T, ReadError> {
        let answer = query.await;
        let signal = match &answer {
            Ok(_) => Signal::Healthy,
            Err(error) => error.signal,
        };

        if self.is_gateway {
            self.controller.record_health(self.handle, Call::Query, signal);
        }
        answer
    }

    /// Awaits a query whose failure may concern only its symbol or its key, and must not stop the whole
    /// exchange.
    async fn query_uncounted<T>(&self, query: Read<'_, T>) -> Result<T, ReadError> {
        query.await.inspect_err(|error| self.handle.observe(error.signal, &error.message))
    }

    /// Records reports of the exchange. Fails unless the log has all of them.
    async fn record(&self, reports: Vec<Report>) -> Result<(), ReadError> {
        if !self.controller.record(reports).await {
            return Err(local_error("the log has no room for a report of the exchange"));
        }
        Ok(())
    }

    /// Records the account's number at the exchange, or the trade up to which a symbol was read.
    async fn record_ledger(&self, entry: LedgerEntry) -> Result<(), ReadError> {
        let action = TradingAction::RecordLedger { account: self.handle.account.clone(), entry };
        if !self.controller.propose_trading(vec![action]).await {
            return Err(local_error("the log did not take the account's ledger"));
        }
        Ok(())
    }

    /// Proposes entries for the books of a futures account once. Fails unless the log has taken all of them.
    async fn record_futures(&self, entries: Vec<FuturesEntry>) -> Result<(), ReadError> {
        let account = &self.handle.account;
        let actions =
            entries.into_iter().map(|entry| TradingAction::RecordFutures { account: account.clone(), entry });
        if !self.controller.propose_trading(actions.collect()).await {
            return Err(local_error("the log did not take the books of the futures account"));
        }
        Ok(())
    }

    /// Returns whether an order was authorised before the take-over. One without an authorisation counts as
    /// such.
    fn predates_take_over(&self, order: &Order) -> bool {
        order.authorization.is_none_or(|authorization| authorization.serial <= self.take_over_serial)
    }

    /// Returns whether every query must show by now what happened at this time of the exchange. An unknown
    /// time counts as long ago, but no time does while the exchange's clock is unknown.
    fn is_past_read_lag(&self, venue_ms: Option<i64>) -> bool {
        let lag_ms = self.handle.adapter.read_lag().as_millis() as u64;
        // `None` sorts before every time, which gives both rules for unknown times.
        let visible_ms = venue_ms.map(|ms| ms.saturating_add_unsigned(lag_ms));
        visible_ms < self.handle.adapter.venue().now_ms()
    }
}

/// Returns an error of this node, which says nothing about the health of the exchange.
fn local_error(message: impl Into<String>) -> ReadError {
    ReadError { message: message.into(), signal: Signal::None }
}

/// Returns the pause that follows `pause` in an exponential backoff from zero.
pub(crate) fn backoff(pause: Duration, longest: Duration) -> Duration {
    (pause * 2).clamp(RETRY_PAUSE, longest)
}
