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
//! | [`steps`] | the steps that all passes share |
//! | [`trades`] | the pass over the trades of a symbol |
//! | [`holders`] | finds the order and the holder of a trade that the journal lacks |
//! | [`income`] | the pass over the income of a futures account |
//! | [`transfers`] | the pass over the histories of a Spot wallet |
//! | [`pairing`] | matches the entries of those histories with logged transfers and with differences |
//!
//! A pass first gives each missing row to the fast path, which joins it with its order. It books only what
//! that has declined, so the two paths do not both book a row.

mod holders;
mod income;
mod pairing;
mod schedule;
mod steps;
mod trades;
mod transfers;

use domain::desk::books;
use domain::trading::journal::comparison::Period;
use domain::trading::journal::{JournalAction, List};
use tokio::time::sleep;
use venue::ReadError;

use self::schedule::Pass;
pub(super) use self::schedule::Schedule;
use self::steps::doubt_about_lost;
use super::Reconciler;
use crate::account::AccountHandle;
use crate::limits::{CLOCK_ERROR_MS, ROUND_PAUSE};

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

    /// Begins the verification of the lists that have none, as after an upgrade or in a new symbol. It begins
    /// after every trade that the log has, because those are in the sums without an entry.
    async fn begin_lists(&self) {
        let account = &self.handle.account;
        let is_due = {
            let state = self.reconciler.state();
            // Provisional opening balances take in every difference, and so also a trade that is missing.
            let is_confirmed =
                state.trading().books().balances_of(account).is_some_and(|it| !it.is_provisional);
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
}
