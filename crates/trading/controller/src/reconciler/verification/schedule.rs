//! Chooses the next pass of the verification.
//!
//! | pass | when | pace |
//! |---|---|---|
//! | urgent | totals differ, a row could not be read, the cluster was restored, or an operator asks | at once |
//! | of a list in use | every 15 minutes | a tenth of the rate limit |
//! | of an idle list | once in each trading day, so that the day before becomes final | the same |
//!
//! The log has the progress, so the next leader goes on from there. Only the requests of this one are lost
//! with it, and their causes make them again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use domain::desk::books;
use domain::limits::TRADE_TIME_SKEW_MS_MAX;
use domain::trading::journal::comparison::Period;
use domain::trading::journal::progress::Progress;
use domain::trading::journal::{Books, List};
use domain::{Serial, State};
use tokio::time::Instant;
use venue::ReadError;

use super::Verifier;
use crate::limits::{
    CLOCK_ERROR_MS, RETRY_PAUSE_MAX, UNREADABLE_ATTEMPTS, VERIFY_AGAIN_MS, VERIFY_DOUBTS_MS,
    VERIFY_INTERVAL_MS, WALLET_PAUSE,
};
use crate::reconciler::judgement::Mismatch;
use crate::reconciler::wallet::Searches;
use crate::reconciler::{Reconciler, backoff};

/// This leader's plans for the verification of one account.
#[derive(Default)]
pub(in crate::reconciler) struct Schedule {
    requests: BTreeMap<List, Request>,
    /// End of the last urgent pass of each list.
    urgently_verified_ms: BTreeMap<List, i64>,
    /// An operator's run, and the exchange's time at which this leader has learned of it.
    run: Option<(Serial, i64)>,
    failures: BTreeMap<List, Failure>,
    has_requested_after_recovery: bool,
    /// Whether the verification has booked something since the last comparison of the totals began.
    pub(in crate::reconciler) has_corrections: bool,
    pub(in crate::reconciler) searches: Searches,
}

/// A period that must be verified soon.
#[derive(Clone, Copy)]
struct Request {
    from_ms: i64,
    to_ms: i64,
}

/// The failures in a row of one list's passes.
struct Failure {
    count: u32,
    pause: Duration,
    at: Instant,
    message: String,
}

/// One pass over a list.
pub(super) struct Pass {
    pub(super) list: List,
    pub(super) period: Period,
    pub(super) is_urgent: bool,
    /// The operator's run that it serves.
    pub(super) run: Option<Serial>,
    failures: u32,
}

impl Pass {
    /// Returns the pass over a part of its period. Only the last part serves the operator's run.
    pub(super) fn part(&self, from_ms: i64, to_ms: i64) -> Self {
        let period = Period { from_ms, to_ms, ..self.period };
        let run = self.run.filter(|_| to_ms >= self.period.to_ms);
        Self { list: self.list.clone(), period, run, ..*self }
    }

    pub(super) fn has_failed_often(&self) -> bool {
        self.failures + 1 >= UNREADABLE_ATTEMPTS
    }
}

impl Reconciler<'_> {
    /// Has a list verified up to now, and again from a while before.
    pub(in crate::reconciler) fn request_verification(&self, list: List) {
        if let Some(now_ms) = self.handle.adapter.venue().now_ms() {
            self.progress.lock().schedule.request(list, now_ms - VERIFY_AGAIN_MS, now_ms);
        }
    }

    /// Returns whether a mismatch waits for the verification of the lists that could explain it, and has
    /// those verified.
    pub(in crate::reconciler) fn awaits_verification(&self, mismatch: &Mismatch) -> bool {
        let mut lists = Vec::from_iter(mismatch.symbols.iter().cloned().map(List::Trades));
        // A Spot wallet has a low rate limit, so it is searched only if no trade explains the mismatch.
        lists.extend(self.is_futures.then_some(List::Wallet));

        let schedule = &mut self.progress.lock().schedule;
        let state = self.state();
        let to_ms = mismatch.statement.to_ms;
        lists.retain(|list| {
            let is_verified = schedule.urgently_verified_ms.get(list).is_some_and(|ms| *ms >= to_ms);
            !is_verified && self.progress_of(&state, list).is_some()
        });

        for list in &lists {
            schedule.request(list.clone(), mismatch.history.since_ms - VERIFY_AGAIN_MS, to_ms);
        }
        !lists.is_empty()
    }

    /// Returns the searches in the wallet's histories; `None` if no pass would serve them. A futures wallet
    /// needs none, because its rows have ids.
    pub(in crate::reconciler) fn searches(&self) -> Option<Searches> {
        let has_histories = !self.is_futures && self.progress_of(&self.state(), &List::Wallet).is_some();
        has_histories.then(|| self.progress.lock().schedule.searches.clone())
    }

    /// Returns the operator's run that only lacks a comparison of the totals.
    pub(in crate::reconciler) fn run_to_end(&self) -> Option<Serial> {
        let state = self.state();
        let account = &self.handle.account;
        let books = state.trading().books().journal_of(account)?;
        books.run.filter(|_| {
            books.requested_lists() == 0 && books::lists_to_begin(state.desk(), account).is_empty()
        })
    }
}

impl Verifier<'_> {
    pub(super) fn has_urgent_pass(&self) -> bool {
        self.next_pass().is_some_and(|pass| pass.is_urgent)
    }

    /// Returns the pass that is due: an urgent one first, and among equals that of the list that is furthest
    /// behind.
    pub(super) fn next_pass(&self) -> Option<Pass> {
        self.reconciler.may_query().ok()?;
        let now_ms = self.handle.adapter.venue().now_ms()?;
        let shown_ms = now_ms - self.handle.adapter.read_lag().as_millis() as i64 - CLOCK_ERROR_MS;

        let schedule = &mut self.reconciler.progress.lock().schedule;
        let state = self.reconciler.state();
        let books = state.trading().books().journal_of(&self.handle.account)?;
        let in_use = self.lists_in_use(&state);
        schedule.follow(&state, books, &in_use, now_ms);

        // The entries of a day's last seconds are proven only by a pass that reaches beyond them.
        let configuration = &state.trading().configuration;
        let day_began_ms = configuration.start_of(configuration.day_at(shown_ms - TRADE_TIME_SKEW_MS_MAX));
        let is_due = |list: &List, progress: &Progress| {
            let is_in_use = in_use.contains(list) || progress.waiting_ms.is_some();
            progress.to_ms < day_began_ms || is_in_use && progress.to_ms + VERIFY_INTERVAL_MS <= shown_ms
        };

        let lists = books.lists.iter().filter(|(list, progress)| {
            let is_pausing = schedule.failures.get(list).is_some_and(|it| it.at.elapsed() < it.pause);
            !is_pausing && progress.from_ms < shown_ms
        });
        let passes = lists.filter_map(|(list, progress)| {
            let pass = schedule.pass(list, progress, day_began_ms, shown_ms);
            (pass.is_urgent || is_due(list, progress)).then_some(pass)
        });
        passes.min_by_key(|pass| (!pass.is_urgent, pass.period.from_ms))
    }

    /// Ends the request that a pass has served, or pauses its list after a failure.
    pub(super) fn end_pass(&self, pass: &Pass, result: Result<(), ReadError>) {
        let Pass { list, period, .. } = pass;
        let schedule = &mut self.reconciler.progress.lock().schedule;
        match result {
            Ok(()) => {
                schedule.failures.remove(list);
                let is_served = |it: &Request| {
                    it.to_ms <= period.to_ms && it.from_ms.max(period.begun_ms) >= period.from_ms
                };
                if schedule.requests.get(list).is_some_and(is_served) {
                    schedule.requests.remove(list);
                    schedule.urgently_verified_ms.insert(list.clone(), period.to_ms);
                }
            }
            Err(error) => {
                // A retry that fails with the same error is not worth another warning.
                let earlier = schedule.failures.remove(list);
                if earlier.as_ref().is_none_or(|earlier| earlier.message != error.message) {
                    tracing::warn!(account = %self.handle.account, %list, %error, "cannot verify a list yet");
                }

                let pause = backoff(earlier.map_or(Duration::ZERO, |earlier| earlier.pause), RETRY_PAUSE_MAX);
                // The histories of a Spot wallet have a low rate limit of their own.
                let is_spot_wallet = *list == List::Wallet && !self.reconciler.is_futures;
                let pause = if is_spot_wallet { pause.max(WALLET_PAUSE) } else { pause };
                let failure =
                    Failure { count: pass.failures + 1, pause, at: Instant::now(), message: error.message };
                schedule.failures.insert(list.clone(), failure);
            }
        }

        let failure = schedule.failures.values().next().map(|failure| failure.message.clone());
        self.handle.faults.lock().verification = failure;
        self.handle.wake();
    }

    /// Returns the lists that can have new rows: the symbols with orders in memory, and the wallet.
    fn lists_in_use(&self, state: &State) -> BTreeSet<List> {
        let symbols = state.orders().symbols_in_use(&self.handle.account);
        symbols.map(|(symbol, _)| List::Trades(symbol.clone())).chain([List::Wallet]).collect()
    }
}

impl Schedule {
    /// Adds a request. One that waits already keeps its end, so that later ones cannot put it off.
    fn request(&mut self, list: List, from_ms: i64, to_ms: i64) {
        let request = self.requests.entry(list).or_insert(Request { from_ms, to_ms });
        request.from_ms = request.from_ms.min(from_ms);
    }

    /// Takes note of an operator's run, and of a restore or a recovery.
    fn follow(&mut self, state: &State, books: &Books, in_use: &BTreeSet<List>, now_ms: i64) {
        if self.run.map(|(id, _)| id) != books.run {
            self.run = books.run.map(|id| (id, now_ms));
        }

        if state.trading().controls().is_recovering() && !self.has_requested_after_recovery {
            self.has_requested_after_recovery = true;
            in_use.iter().for_each(|list| self.request(list.clone(), now_ms, now_ms));
        }
    }

    /// Returns the pass that a list would get now. The exchange shows all rows before `shown_ms`.
    fn pass(&self, list: &List, progress: &Progress, day_began_ms: i64, shown_ms: i64) -> Pass {
        let request = self.requests.get(list).filter(|request| request.to_ms <= shown_ms);
        let run = self.run.filter(|(_, asked_ms)| progress.is_requested && *asked_ms <= shown_ms);

        // A run reads the time of a doubt again, because the exchange may list its rows by now. So does the
        // first pass of a day, for a week.
        let doubted_ms = progress.verified_ms().min(progress.unread_ms.unwrap_or(i64::MAX));
        let is_daily_retry = progress.to_ms < day_began_ms && doubted_ms >= shown_ms - VERIFY_DOUBTS_MS;
        let verified_ms = if run.is_some() || is_daily_retry { doubted_ms } else { progress.to_ms };
        let from_ms = request.map_or(verified_ms, |request| request.from_ms.min(verified_ms));
        Pass {
            list: list.clone(),
            period: Period {
                begun_ms: progress.from_ms,
                from_ms: from_ms.clamp(progress.from_ms, shown_ms),
                to_ms: shown_ms,
            },
            is_urgent: request.is_some()
                || run.is_some()
                || *list == List::Wallet && self.searches.needs_read(),
            run: run.map(|(id, _)| id),
            failures: self.failures.get(list).map_or(0, |failure| failure.count),
        }
    }
}
