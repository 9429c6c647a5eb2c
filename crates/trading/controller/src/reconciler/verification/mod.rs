//! Verification: reads the exchange's lists again by time, compares them with the journal row by row, and
//! corrects what differs.
//!
//! It runs behind the fast path, and must never be in its way: it closes no symbol, and its queries yield to
//! all that an order waits for. A *pass* verifies one list up to the time that the exchange's queries must
//! show by now.
//!
//! | module | work |
//! |---|---|
//! | [`schedule`] | chooses the next pass |
//! | [`trades`] | the pass over the trades of a symbol |
//! | [`holders`] | finds the order and the holder of a trade that the journal lacks |
//! | [`income`] | the pass over the income of a futures account |
//! | [`transfers`] | the pass over the histories of a Spot wallet |
//!
//! A pass first gives each missing row to the fast path, which joins it with its order. It books only what
//! that has declined, so the two paths do not both book a row.

mod holders;
mod income;
mod schedule;
mod trades;
mod transfers;

use std::collections::BTreeSet;

use consensus::archive::JournalExtent;
use domain::desk::books;
use domain::trading::command::TradingAction;
use domain::trading::journal::comparison::Period;
use domain::trading::journal::progress::{Doubt, Progress};
use domain::trading::journal::{JournalAction, List, Movement, Verified};
use domain::{Serial, State};
use tokio::time::{Instant, sleep};
use venue::{ReadError, ReadKind};

use self::schedule::Pass;
pub(super) use self::schedule::Schedule;
use super::{Reconciler, local_error};
use crate::account::AccountHandle;
use crate::budget::{Priority, Reservation};
use crate::limits::{CLOCK_ERROR_MS, ROUND_PAUSE, VERIFICATION_LOAD_PERCENT};

/// The entries of a list around a period, at one moment of the state.
struct Journaled {
    read_at: Serial,
    movements: Vec<Movement>,
}

/// The loop that compares the journal of an account with the exchange's lists.
pub(super) struct Verifier<'a> {
    pub(super) reconciler: &'a Reconciler<'a>,
    pub(super) handle: &'a AccountHandle,
}

impl Verifier<'_> {
    /// Makes one pass after the other. Never returns.
    pub(super) async fn run(self) {
        self.reconciler.until_compared().await;

        loop {
            sleep(ROUND_PAUSE).await;
            self.begin_lists().await;

            while let Some(pass) = self.next_pass() {
                let Pass { list, is_urgent, .. } = &pass;
                tracing::debug!(account = %self.handle.account, %list, is_urgent, "verifying a list");

                let result = self.verify(&pass).await;
                self.end_pass(&pass, result);
            }
        }
    }

    /// Makes a pass. It leaves out the time of a lost history file, where it could book a row twice, and
    /// records a doubt about that.
    async fn verify(&self, pass: &Pass) -> Result<(), ReadError> {
        if pass.list == List::Wallet && !self.reconciler.is_futures {
            return self.verify_transfers(pass).await;
        }
        let Some((read_at, lost)) = self.lost_period(&pass.list, pass.period).await else {
            return self.verify_rows(pass).await;
        };

        let Period { from_ms, to_ms, .. } = pass.period;
        if from_ms < lost.from_ms {
            self.verify_rows(&pass.part(from_ms, lost.from_ms)).await?;
        }

        self.record_verified(pass.verified(lost, read_at, Some(doubt_about_lost(lost)))).await?;

        if lost.to_ms < to_ms {
            self.verify_rows(&pass.part(lost.to_ms, to_ms)).await?;
        }
        Ok(())
    }

    async fn verify_rows(&self, pass: &Pass) -> Result<(), ReadError> {
        match &pass.list {
            List::Trades(symbol) => self.verify_trades(symbol, pass).await,
            List::Wallet => self.verify_income(pass).await,
        }
    }

    /// Returns the part of a period that would need a lost history file, and the serial of the state.
    async fn lost_period(&self, list: &List, period: Period) -> Option<(Serial, Period)> {
        let (read_at, extent) = self.extent_for(list, period).ok()?;
        let lost =
            self.reconciler.controller.0.replica.archive().lost_period(&extent?, period.journaled()).await?;
        Some((read_at, period.part_that_needs(lost)))
    }

    /// Begins the verification of the lists that have none, as after an upgrade or in a new symbol. It begins
    /// after every trade that the log has, because those are in the sums without an entry.
    async fn begin_lists(&self) {
        let account = &self.handle.account;
        let is_due = {
            let state = self.reconciler.state();
            // Provisional opening balances take in every difference, and so also a trade that is missing.
            let is_confirmed = state.trading().balances.get(account).is_some_and(|it| !it.is_provisional);
            is_confirmed && !books::lists_to_begin(state.desk(), account).is_empty()
        };

        if let Some(now_ms) = self.handle.adapter.venue().now_ms().filter(|_| is_due) {
            // If this fails, the next round tries again.
            let _ = self
                .reconciler
                .record_journal(JournalAction::Begin { from_ms: now_ms + CLOCK_ERROR_MS })
                .await;
        }
    }

    /// Waits until a query of a pass may be sent. A routine pass takes its time, so that the passes of all
    /// accounts stay within their share of the rate limit.
    async fn until_room_for(&self, read: ReadKind<'_>, pass: &Pass) -> Result<Reservation<'_>, ReadError> {
        let exchange = self.handle.exchange();
        let accounts = self.reconciler.controller.accounts_at(exchange).len();
        let paced_until =
            Instant::now() + exchange.shortest_interval(&[read], accounts, VERIFICATION_LOAD_PERCENT);

        // A pass that an operator waits for must not wait behind the pauses of this one.
        while !pass.is_urgent && Instant::now() < paced_until && !self.has_urgent_pass() {
            sleep(ROUND_PAUSE).await;
        }

        loop {
            self.reconciler.may_query()?;
            if let Some(reservation) = exchange.reserve(&[read], Priority::Background) {
                return Ok(reservation);
            }
            sleep(ROUND_PAUSE).await;
        }
    }

    /// Reads the entries that the comparison of a period needs. Fails unless it gets all of them.
    async fn read_journaled(&self, list: &List, period: Period) -> Result<Journaled, ReadError> {
        let needed = period.journaled();
        let (read_at, extent) = self.extent_for(list, period)?;
        let Some(extent) = extent else { return Ok(Journaled { read_at, movements: Vec::new() }) };

        let list = Some(list.clone());
        let archive = self.reconciler.controller.0.replica.archive();
        let entries = archive
            .entries(&extent, &self.handle.account, needed, move |it| it.movement.list() == list)
            .await;
        let entries = entries.map_err(|error| local_error(error.to_string()))?;
        Ok(Journaled { read_at, movements: entries.into_iter().map(|(_, entry)| entry.movement).collect() })
    }

    /// Returns the serial of the state, and the extent of the journal if a list has entries near a period.
    /// Most symbols of a large desk are idle, and need no file.
    fn extent_for(&self, list: &List, period: Period) -> Result<(Serial, Option<JournalExtent>), ReadError> {
        let state = self.reconciler.state();
        let progress =
            self.reconciler.progress_of(&state, list).ok_or_else(|| local_error("the list was removed"))?;
        let has_entries = progress.latest_ms >= period.journaled().start;
        Ok((state.serial(), has_entries.then(|| JournalExtent::of(&state))))
    }

    /// Logs the result of a comparison. Fails if the period has got another entry since it was read.
    async fn record_verified(&self, verified: Verified) -> Result<(), ReadError> {
        let Verified { list, from_ms, to_ms, .. } = &verified;
        let entries = verified.trades.len() + verified.payments.len();
        if entries > 0 {
            let account = &self.handle.account;
            tracing::warn!(%account, %list, from_ms, to_ms, entries, "correcting the journal by the exchange's list");
        }

        let result = self.reconciler.record_journal(JournalAction::Verified(Box::new(verified))).await;
        // An unknown outcome may have booked them too.
        self.reconciler.progress.lock().schedule.has_corrections |= entries > 0;
        result
    }
}

impl Reconciler<'_> {
    fn progress_of<'a>(&self, state: &'a State, list: &List) -> Option<&'a Progress> {
        state.trading().journal.books.get(&self.handle.account)?.lists.get(list)
    }

    /// Proposes a command on the account's journal once. Fails unless the log has taken it.
    pub(super) async fn record_journal(&self, action: JournalAction) -> Result<(), ReadError> {
        let action = TradingAction::Journal { account: self.handle.account.clone(), action };
        if !self.controller.propose_trading(vec![action]).await {
            return Err(local_error("the log did not take a record of the account's journal"));
        }
        Ok(())
    }
}

impl Pass {
    /// Returns the result of a period that needs no correction. The period that ends the pass also ends the
    /// wait of an operator's run for the list.
    fn verified(&self, period: Period, read_at: Serial, doubt: Option<Doubt>) -> Verified {
        Verified {
            list: self.list.clone(),
            from_ms: period.from_ms,
            to_ms: period.to_ms,
            read_at,
            trades: Vec::new(),
            payments: Vec::new(),
            event_only: BTreeSet::new(),
            doubt,
            run: self.run.filter(|_| period.to_ms >= self.period.to_ms),
        }
    }

    /// Returns the doubt about a period; `None` if every entry is listed, and every row could be read. A row
    /// that cannot be read is most often a fault of one answer, so the pass fails a few times first.
    fn doubt(
        &self,
        period: Period,
        unlisted_ms: &[i64],
        has_unreadable: bool,
    ) -> Result<Option<Doubt>, ReadError> {
        if has_unreadable && !self.has_failed_often() {
            return Err(local_error("the exchange lists a row that cannot be read"));
        }

        let has_unlisted = !unlisted_ms.is_empty();
        let (from_ms, to_ms) = match (unlisted_ms.iter().min(), unlisted_ms.iter().max()) {
            // The time of such a row is not known either.
            _ if has_unreadable => (period.proven().start, period.to_ms),
            (Some(first_ms), Some(last_ms)) => (*first_ms, last_ms + 1),
            _ => return Ok(None),
        };
        Ok(Some(Doubt { has_unlisted, has_unreadable, ..doubt_about(from_ms, to_ms) }))
    }
}

fn doubt_about_lost(period: Period) -> Doubt {
    Doubt { has_lost: true, ..doubt_about(period.proven().start, period.to_ms) }
}

/// Returns a doubt without its cause. The log gives it its id.
fn doubt_about(from_ms: i64, to_ms: i64) -> Doubt {
    Doubt { id: Serial(0), from_ms, to_ms, has_unlisted: false, has_unreadable: false, has_lost: false }
}
