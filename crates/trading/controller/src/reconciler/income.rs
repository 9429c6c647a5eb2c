//! Reads the income of a futures account: funding, liquidation fees, transfers, and whatever else changes its
//! wallet without a trade.
//!
//! Each row has an id, so the log counts it once, however often it is read. The log also has the time before
//! which it has all rows. That time must never move before they are logged.

use domain::trading::futures::books::FuturesEntry;
use domain::trading::futures::income::{Income, IncomeLog};
use domain::trading::journal::List;
use venue::{IncomePage, ReadError, ReadKind};

use super::{Reconciler, local_error};
use crate::budget::Priority;
use crate::limits::{INCOME_INTERVAL, INCOME_OVERLAP};

impl Reconciler<'_> {
    /// Reads the income after each event that announces some, and at an interval. Never returns.
    pub(super) async fn follow_income(&self) {
        self.until_compared().await;

        // No order waits for the income of the time without a leader, so one read is enough, once the
        // exchange's queries must show it.
        self.prompts.income.raise_after_lag();
        loop {
            self.until_prompted(&self.prompts.income, INCOME_INTERVAL).await;
            self.read_until_done(|| self.read_income(), |error| self.handle.faults.lock().income = error)
                .await;
        }
    }

    /// Reads and records the income that the log may lack, page by page.
    pub(super) async fn read_income(&self) -> Result<(), ReadError> {
        let mut from_ms = self.unread_income_from_ms()?;
        loop {
            let reservation = self.reserve(&[ReadKind::Income], Priority::Comparison)?;
            let page = self.query_uncounted(self.handle.adapter.income(from_ms)).await?;
            let IncomePage { income, unreadable, read_to_ms, next_ms } = page;
            drop(reservation);

            if unreadable > 0 {
                self.request_verification(List::Wallet);
            }
            self.record_futures(self.new_income(income)).await?;
            self.record_income_read_to(read_to_ms).await?;

            match next_ms {
                Some(next_ms) => from_ms = next_ms,
                None => return Ok(()),
            }
        }
    }

    /// Returns the start of the unread income. The opening balances contain all that is older than they are.
    fn unread_income_from_ms(&self) -> Result<i64, ReadError> {
        let state = self.state();
        let account = &self.handle.account;
        let balances = state
            .trading()
            .books()
            .balances_of(account)
            .ok_or_else(|| local_error("the account was removed"))?;
        let read_to_ms =
            state.trading().books().futures_of(account).map_or(0, |books| books.income.read_to_ms);
        Ok(read_to_ms.max(balances.opened_ms))
    }

    /// Returns an entry for each row that the log lacks.
    pub(super) fn new_income(&self, rows: Vec<Income>) -> Vec<FuturesEntry> {
        let state = self.state();
        let mut log = state
            .trading()
            .books()
            .futures_of(&self.handle.account)
            .map(|it| it.income.clone())
            .unwrap_or_default();
        drop(state);

        let mut entries = Vec::new();
        for row in rows {
            let row = with_own_id(row, &log);
            if log.is_news(&row) {
                log.recent.insert(row.id.clone(), row.clone());
                entries.push(FuturesEntry::Income(row));
            }
        }
        entries
    }

    /// Logs that all income before a time is recorded. The log then drops the single rows. So the logged time
    /// stays an overlap behind `complete_to_ms`, and before any row that the comparison of balances still
    /// needs.
    async fn record_income_read_to(&self, complete_to_ms: i64) -> Result<(), ReadError> {
        let needed_from_ms = self.progress.lock().income_needed_from_ms.unwrap_or(i64::MAX);
        let read_to_ms = needed_from_ms.min(complete_to_ms - INCOME_OVERLAP.as_millis() as i64);
        if read_to_ms <= self.unread_income_from_ms()? {
            return Ok(());
        }
        self.record_futures(vec![FuturesEntry::IncomeReadTo(read_to_ms)]).await
    }
}

/// Adds its amount to the id of a row if the log has another row under that id. The funding of both legs of a
/// hedge can have one id, and the log would take the second for a copy.
fn with_own_id(row: Income, log: &IncomeLog) -> Income {
    let is_taken = log.recent.get(&row.id).is_some_and(|known| known.amount != row.amount);
    match format!("{}:{}", row.id, row.amount).parse() {
        Ok(id) if is_taken => Income { id, ..row },
        _ => row,
    }
}
