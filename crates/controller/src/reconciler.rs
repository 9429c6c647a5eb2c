//! Reconciliation of one account in one term: brings the log and the exchange into agreement, opens the account symbol by
//! symbol, and keeps comparing.
//!
//! The controller starts one for each account when this node is elected. It consists of loops that run side by side and share
//! their [`Progress`], so that a slow query delays nothing but its own symbol:
//!
//! | loop | work |
//! |---|---|
//! | [`listener`] | records the events of the exchange |
//! | [`comparison`] | compares open orders and [`balances`] with the log, marks the [`symbols`] that differ, and logs findings |
//! | [`trades`] | reads the marked symbols by pages, and sweeps the idle ones |
//! | [`inquiry`] | asks about single orders that are still unresolved |
//! | [`key`] | checks that the API key may trade |
//! | [`opening`] | logs which symbols are closed and why, and opens the account |

mod balances;
mod comparison;
mod inquiry;
mod key;
mod listener;
mod opening;
mod statement;
mod symbols;
mod trades;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use domain::orders::id::OrderId;
use domain::orders::order::Order;
use domain::orders::report::Report;
use domain::trading::breaker::venue_failures::Call;
use domain::trading::command::TradingAction;
use domain::trading::{Configuration, LedgerEntry, TradingBlock};
use domain::{FeatureLevel, Serial, State};
use parking_lot::{Mutex, RwLockReadGuard};
use tokio::time::{Instant, sleep, timeout};
use venue::queries::Read;
use venue::{Purpose, ReadError, ReadKind, Signal};

use self::symbols::Symbols;
use crate::account::AccountHandle;
use crate::budget::{Priority, Reservation};
use crate::controller::Controller;
use crate::limits::{RETRY_PAUSE, ROUND_PAUSE, TAKE_OVER_PAUSE};

struct Reconciler<'a> {
    controller: &'a Controller,
    handle: &'a AccountHandle,
    /// False for a watched direct account. Nothing is closed there, and its queries do not count for the circuit breaker.
    is_gateway: bool,
    term: u64,
    /// Serial at which the take-over began. An order that is authorised later closes nothing.
    begun: Serial,
    /// Lock it before the state, never while the state is locked.
    progress: Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    stream: Stream,
    /// Whether events may have been missed since the last comparison began.
    has_gap: bool,
    /// End of the first comparison. Nothing else is read or recorded before, because it also confirms whose the key is.
    compared_at: Option<Instant>,
    /// Reason why the first comparison has failed so far.
    obstacle: Option<TradingBlock>,
    symbols: Symbols,
    /// Orders that rest in the log, and that the last list of open orders did not have.
    unlisted: BTreeSet<OrderId>,
    /// Orders from before the take-over about which the exchange was asked, whatever the answer.
    asked: BTreeSet<OrderId>,
}

/// State of the account's event stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stream {
    #[default]
    Subscribing,
    Up,
    Down,
}

impl Controller {
    /// Reconciles an account until this future is dropped. The take-over begins anew after a change of its mode or key.
    pub(crate) async fn reconcile(&self, handle: &AccountHandle, term: u64) {
        loop {
            handle.begin_take_over();
            if !self.follows(&handle.account, &handle.site.venue) {
                sleep(ROUND_PAUSE).await;
                continue;
            }
            let begun = self.0.replica.local().serial();
            let is_gateway = self.sends_for(&handle.account, &handle.site.venue);
            let reconciler =
                Reconciler { controller: self, handle, is_gateway, term, begun, progress: Mutex::default() };
            tokio::select! {
                biased;
                () = handle.until_key_replaced() => {}
                () = reconciler.watch_key(), if is_gateway => {}
                () = reconciler.listen() => {}
                () = reconciler.keep_comparing() => {}
                () = reconciler.read_symbols() => {}
                () = reconciler.inquire() => {}
                () = reconciler.keep_opening(), if is_gateway => {}
                () = reconciler.until_unwatched(), if !is_gateway => {}
            }
        }
    }
}

impl Reconciler<'_> {
    /// Locks the state. Raft cannot apply entries until the guard is dropped, and a second guard can deadlock with it.
    fn state(&self) -> RwLockReadGuard<'_, State> {
        self.controller.0.replica.local()
    }

    fn configuration(&self) -> Arc<Configuration> {
        self.state().trading().configuration.clone()
    }

    fn has_level(&self, level: FeatureLevel) -> bool {
        self.state().level() >= level
    }

    /// Returns the reason why the exchange must not be queried now.
    fn may_ask(&self) -> Result<(), ReadError> {
        let site = &self.handle.site;
        self.controller.admit(site, Purpose::Question).map_err(|why| own_error(why.0))?;
        site.is_timed(self.term)
            .then_some(())
            .ok_or_else(|| own_error("the exchange has not answered this leader yet"))
    }

    async fn until_may_ask(&self) {
        let mut rounds = self.handle.rounds();
        while self.may_ask().is_err() {
            let _ = timeout(TAKE_OVER_PAUSE, rounds.next()).await;
        }
    }

    async fn until_unwatched(&self) {
        let (account, venue) = (&self.handle.account, &self.handle.site.venue);
        while self.controller.follows(account, venue) && !self.controller.sends_for(account, venue) {
            sleep(ROUND_PAUSE).await;
        }
    }

    async fn until_compared(&self) {
        let mut rounds = self.handle.rounds();
        while self.progress.lock().compared_at.is_none() {
            rounds.next().await;
        }
    }

    /// Reserves the request weight of queries, or returns the reason why they must wait.
    fn reserve(&self, reads: &[ReadKind<'_>], priority: Priority) -> Result<Reservation<'_>, ReadError> {
        self.may_ask()?;
        let reserved = self.handle.site.reserve(reads, priority);
        reserved.ok_or_else(|| own_error("waiting for request weight: the exchange's rate limit has no room"))
    }

    /// Awaits a query, and counts its result for the circuit breaker.
    async fn ask_counted<T>(&self, query: Read<'_, T>) -> Result<T, ReadError> {
        let answer = query.await;
        let signal = answer.as_ref().map_or_else(|error| error.signal, |_| Signal::Healthy);
        if self.is_gateway {
            self.controller.record_health(self.handle, Call::Question, signal);
        }
        answer
    }

    /// Awaits a query whose failure may concern only its symbol or its key, and must not stop the whole exchange.
    async fn ask<T>(&self, query: Read<'_, T>) -> Result<T, ReadError> {
        query.await.inspect_err(|error| self.handle.observe(error.signal, &error.message))
    }

    async fn record(&self, reports: Vec<Report>) -> Result<(), ReadError> {
        let is_logged = self.controller.record(reports).await;
        is_logged.then_some(()).ok_or_else(|| own_error("the log has no room for a report of the exchange"))
    }

    async fn record_ledger(&self, entry: LedgerEntry) -> Result<(), ReadError> {
        let action = TradingAction::RecordLedger { account: self.handle.account.clone(), entry };
        let is_logged = self.controller.propose_trading(vec![action]).await;
        is_logged.then_some(()).ok_or_else(|| own_error("the log did not take the account's ledger"))
    }

    fn is_from_before(&self, order: &Order) -> bool {
        order.authorization.is_none_or(|it| it.serial <= self.begun)
    }

    /// Returns whether every query must show by now what happened at this time of the exchange.
    fn is_past_read_lag(&self, venue_ms: Option<i64>) -> bool {
        let lag_ms = self.handle.exchange.read_lag().as_millis() as u64;
        venue_ms.map(|ms| ms.saturating_add_unsigned(lag_ms)) < self.handle.exchange.now_ms()
    }
}

/// Returns an error that says nothing about the health of the exchange.
fn own_error(message: impl Into<String>) -> ReadError {
    ReadError { message: message.into(), signal: Signal::None }
}

/// Returns the pause that follows `pause` in an exponential backoff from zero.
fn backoff(pause: Duration, longest: Duration) -> Duration {
    (pause * 2).clamp(RETRY_PAUSE, longest)
}
