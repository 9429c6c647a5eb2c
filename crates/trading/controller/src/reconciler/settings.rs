//! Compares the settings of a futures account with the desk: its position mode, and each symbol's leverage
//! and margin type.
//!
//! A difference is logged with both values, and limits its symbol or the whole account to reducing orders.
//! Nothing here changes a setting at the exchange: only an operator does. Settings that a take-over cannot
//! read count as a difference: they must not keep the account closed, or nothing could close its positions.

use std::collections::{BTreeMap, BTreeSet};

use domain::Symbol;
use domain::orders::report::Text;
use domain::trading::futures::books::FuturesEntry;
use venue::{ReadError, ReadKind, Settings};

use super::Reconciler;
use crate::budget::Priority;
use crate::limits::{COMPARE_INTERVAL_POLLING, SETTINGS_INTERVAL};

/// The differences of each symbol, in words for people. Those of the whole account have no symbol.
type Differences = BTreeMap<Option<Symbol>, Text>;

impl Reconciler<'_> {
    /// Compares the settings at the take-over, after each event that announces a change, and at an interval.
    /// Never returns.
    pub(super) async fn follow_settings(&self) {
        // The first read goes beside the subscription, and can miss a change just before it. So a second
        // follows once the exchange's queries must show that.
        self.prompts.settings.raise_after_lag();
        loop {
            self.read_until_done(
                || self.compare_settings(),
                |error| self.handle.faults.lock().settings = error,
            )
            .await;

            // The correction of a setting need not bring an event, so the reads are frequent while one
            // differs.
            let interval = if self.logged_differences().is_empty() {
                SETTINGS_INTERVAL
            } else {
                COMPARE_INTERVAL_POLLING
            };
            self.until_prompted(&self.prompts.settings, interval).await;
        }
    }

    /// Reads the settings once, and logs the differences that have changed. If the first read fails, it logs
    /// that as a difference, so that the account can open, and still returns the error.
    async fn compare_settings(&self) -> Result<(), ReadError> {
        let is_first = !self.progress.lock().has_settings;
        let reservation = self
            .reserve(&[ReadKind::Settings], if is_first { Priority::TakeOver } else { Priority::Urgent })?;
        let answer = self.query_uncounted(self.handle.adapter.settings()).await;
        drop(reservation);

        // Nothing is recorded before the first comparison has confirmed that the key belongs to this account.
        self.until_compared().await;
        let differences = match &answer {
            Ok(Some(settings)) => self.differences(settings),
            // The market has no settings.
            Ok(None) => Differences::new(),
            Err(error) if is_first => {
                let mut differences = self.logged_differences();
                differences
                    .entry(None)
                    .or_insert(Text::new(&format!("the settings cannot be read: {error}")));
                differences
            }
            Err(error) => return Err(error.clone()),
        };
        self.record_futures(self.changed_differences(&differences)).await?;

        self.progress.lock().has_settings = true;
        self.handle.wake();
        answer.map(drop)
    }

    /// Returns the differences from the desk, in the symbols that the account's strategies own.
    fn differences(&self, settings: &Settings) -> Differences {
        let configuration = self.configuration();
        let account = &self.handle.account;
        let Some(wanted) = configuration.account(account).and_then(|account| account.futures.as_ref()) else {
            return Differences::new();
        };

        let mut texts: BTreeMap<Option<Symbol>, Vec<String>> = BTreeMap::new();
        for difference in settings.differences(wanted, configuration.owned_symbols(account)) {
            texts.entry(difference.symbol().cloned()).or_default().push(difference.to_string());
        }
        texts.into_iter().map(|(symbol, texts)| (symbol, Text::new(&texts.join("; ")))).collect()
    }

    /// Returns the entries that make the logged differences equal to these.
    fn changed_differences(&self, differences: &Differences) -> Vec<FuturesEntry> {
        let logged = self.logged_differences();

        let mut entries = Vec::new();
        for symbol in BTreeSet::from_iter(logged.keys().chain(differences.keys())) {
            let difference = differences.get(symbol);
            if difference == logged.get(symbol) {
                continue;
            }

            if let Some(difference) = difference {
                tracing::warn!(account = %self.handle.account, %difference, "a setting differs from the desk: only reducing orders pass");
            }
            entries.push(FuturesEntry::SettingDifference(symbol.clone(), difference.cloned()));
        }
        entries
    }

    fn logged_differences(&self) -> Differences {
        let state = self.state();
        let books = state.trading().books().futures_of(&self.handle.account);
        books.map(|books| books.setting_differences.clone()).unwrap_or_default()
    }
}
