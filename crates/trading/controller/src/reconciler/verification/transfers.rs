//! The pass over the histories of a Spot wallet. It reads all seven days each time, because their entries
//! appear early and late.
//!
//! An entry that can concern another wallet, such as a conversion, is booked only if it explains a difference
//! or an accepted finding exactly, alone or with its neighbours in time. Any other is booked also if the
//! totals agree, as when a deposit and a withdrawal cancel each other.

use std::collections::{BTreeMap, BTreeSet};

use domain::limits::TRANSFERS_KEPT;
use domain::trading::Total;
use domain::trading::balance::{BalanceEntry, Balances, Transfer};
use domain::trading::journal::comparison::Period;
use domain::trading::journal::entry::BalanceChange;
use domain::trading::journal::{Books, List, Movement, Verified};
use domain::{Asset, Serial};
use planted::Bug;
use venue::{ReadError, WalletEntry};

use super::Verifier;
use super::pairing::{explain_by, explain_difference, pair, transfer_of, with_distinct_times};
use super::schedule::Pass;
use super::steps::doubt_about_lost;
use crate::limits::{WALLET_ENTRY_DELAY_MS_MAX, WALLET_HISTORY_AGE_MAX};
use crate::reconciler::local_error;
use crate::reconciler::wallet::Wanted;

/// The histories of a wallet beside the log at one moment.
struct Histories<'a> {
    entries: &'a [WalletEntry],
    since_ms: i64,
    period: Period,
    logged: &'a Balances,
    books: &'a Books,
    differences: &'a BTreeMap<Asset, Wanted>,
}

impl Verifier<'_> {
    pub(super) async fn verify_transfers(&self, pass: &Pass) -> Result<(), ReadError> {
        let differences = self.reconciler.progress.lock().schedule.searches.begin_read();
        let result = self.compare_histories(pass, &differences).await;
        self.reconciler.progress.lock().schedule.searches.end_read(&differences, result.is_err());
        result
    }

    async fn compare_histories(
        &self,
        pass: &Pass,
        differences: &BTreeMap<Asset, Wanted>,
    ) -> Result<(), ReadError> {
        let period = Period { from_ms: pass.period.begun_ms, ..pass.period };
        let listed = Period { from_ms: period.to_ms - WALLET_HISTORY_AGE_MAX.as_millis() as i64, ..period };

        // A transfer in a lost history file would be booked again, so the pass begins after that.
        let lost = self.lost_transfers(listed).await?;
        let since_ms = lost.map_or(listed.from_ms, |lost| lost.to_ms);
        let doubt =
            lost.map(|lost| doubt_about_lost(Period { to_ms: since_ms + WALLET_ENTRY_DELAY_MS_MAX, ..lost }));

        let history = self.handle.adapter.wallet_history(since_ms).await;
        if let Some(cause) = history.failure {
            return Err(local_error(cause));
        }

        // A period is verified only by a comparison that finds nothing to book.
        loop {
            let (read_at, mut logged, books) = self.logged_wallet()?;
            let newest = logged.transfers.clone();
            logged
                .transfers
                .extend(self.older_transfers(&newest, Period { from_ms: since_ms, ..period }).await?);

            let histories = Histories {
                entries: &history.entries,
                since_ms,
                period,
                logged: &logged,
                books: &books,
                differences,
            };
            let missed = histories.missed()?;
            if missed.is_empty() || planted::is_active(Bug::TransfersUnverified) {
                let event_only = histories.event_only().intersection(&newest).cloned().collect();
                let verified = Verified { event_only, ..pass.verified(period, read_at, doubt) };
                return self.record_verified(verified).await;
            }
            self.book_transfers(missed).await?;
        }
    }

    /// Returns the serial of the state, and the balances and the books of the account at that moment.
    fn logged_wallet(&self) -> Result<(Serial, Balances, Books), ReadError> {
        let state = self.reconciler.state();
        let (trading, account) = (state.trading(), &self.handle.account);
        let (logged, books) = trading
            .books()
            .balances_of(account)
            .zip(trading.books().journal_of(account))
            .ok_or_else(|| local_error("the account was removed"))?;
        Ok((state.serial(), logged.clone(), books.clone()))
    }

    /// Returns the part of a period whose transfers are in a lost history file.
    async fn lost_transfers(&self, period: Period) -> Result<Option<Period>, ReadError> {
        let (_, logged, _) = self.logged_wallet()?;
        let Some(older) = part_before(&logged.transfers, period) else { return Ok(None) };
        Ok(self.lost_period(&List::Wallet, older).await.map(|(_, lost)| lost))
    }

    /// Returns the transfers of a period that only the journal has, because the state keeps just the
    /// `newest`.
    async fn older_transfers(
        &self,
        newest: &BTreeSet<Transfer>,
        period: Period,
    ) -> Result<Vec<Transfer>, ReadError> {
        let Some(older) = part_before(newest, period) else { return Ok(Vec::new()) };

        let journaled = self.read_journaled(&List::Wallet, older).await?;
        let transfers = journaled.movements.into_iter().filter_map(|movement| match movement {
            Movement::Balance(BalanceChange { venue_ms, asset, amount, .. }) => {
                Some(Transfer { venue_ms, asset, amount })
            }
            _ => None,
        });
        Ok(transfers.collect())
    }

    async fn book_transfers(&self, transfers: Vec<Transfer>) -> Result<(), ReadError> {
        let account = &self.handle.account;
        tracing::warn!(%account, transfers = transfers.len(), "booking transfers from the wallet's histories");

        // Their events can still arrive, and must not book them again.
        let now_ms = self.handle.adapter.venue().now_ms().unwrap_or_default();
        transfers.iter().for_each(|transfer| self.reconciler.progress.lock().booked.note(transfer, now_ms));

        let result = self
            .reconciler
            .record_balances(transfers.into_iter().map(BalanceEntry::Transfer).collect())
            .await;
        self.reconciler.progress.lock().schedule.has_corrections = true;
        result
    }
}

/// Returns the part of a period that can have transfers which the state has dropped for the `newest`.
fn part_before(newest: &BTreeSet<Transfer>, period: Period) -> Option<Period> {
    let oldest_kept = newest.first().filter(|_| newest.len() >= TRANSFERS_KEPT)?;
    (oldest_kept.venue_ms > period.from_ms).then_some(Period { to_ms: oldest_kept.venue_ms, ..period })
}

impl Histories<'_> {
    /// Returns transfers that the log lacks. Fails if their amounts are not certain yet.
    fn missed(&self) -> Result<Vec<Transfer>, ReadError> {
        let assets = BTreeSet::from_iter(self.entries.iter().map(|entry| &entry.transfer.asset));

        // The event of an earlier entry can lie before the histories, where it is not paired.
        let paired_from_ms = self.since_ms + WALLET_ENTRY_DELAY_MS_MAX;
        let verified = self.period.begun_ms..self.period.to_ms;

        let mut missed = Vec::new();
        for asset in assets.into_iter().filter(|asset| self.logged.has_room_for(asset)) {
            let mut unlogged = pair(self.entries, self.since_ms, asset, self.logged).unlogged;
            unlogged.retain(|entry| entry.transfer.venue_ms >= paired_from_ms);
            let wanted = self.differences.get(asset);
            let explained =
                wanted.and_then(|wanted| explain_difference(asset, wanted, &unlogged, self.logged));

            unlogged.retain(|entry| verified.contains(&entry.transfer.venue_ms));
            match explained.or_else(|| self.in_suspense(asset, &unlogged)) {
                Some(transfers) => missed.extend(transfers),
                None => missed.extend(self.certain(asset, unlogged)?),
            }
        }
        Ok(missed)
    }

    /// Returns the entries that explain an accepted finding exactly. They can be of any history.
    fn in_suspense(&self, asset: &Asset, unlogged: &[&WalletEntry]) -> Option<Vec<Transfer>> {
        let accepted = &self.books.accepted_balances;
        let covered =
            unlogged.iter().copied().filter(|entry| accepted.covers(asset, entry.transfer.venue_ms));
        explain_by(&Vec::from_iter(covered), &[accepted.open(asset)].into(), self.logged)
    }

    /// Returns the entries that have changed this wallet for certain, whatever its balance says.
    fn certain(&self, asset: &Asset, mut unlogged: Vec<&WalletEntry>) -> Result<Vec<Transfer>, ReadError> {
        unlogged.retain(|entry| entry.certain_since_ms >= Some(self.period.begun_ms));
        let reading = |are_fees_separate| {
            Vec::from_iter(unlogged.iter().map(|entry| transfer_of(entry, are_fees_separate)))
        };
        let (with_fees, without_fees) = (reading(true), reading(false));

        // Only the balance shows whether the amounts contain their fees.
        if with_fees != without_fees && !self.is_compared_after(asset, &with_fees) {
            return Err(local_error(format!(
                "a withdrawal of {asset} waits for the comparison of the balances"
            )));
        }
        let finding = self.logged.findings.get(asset).map(|finding| finding.difference.amount());
        let sum: Total = without_fees.iter().map(|transfer| transfer.amount).sum();

        let transfers = if sum == finding.unwrap_or_default() { without_fees } else { with_fees };
        Ok(with_distinct_times(&transfers, self.logged))
    }

    /// Returns whether the balance of an asset was compared after these transfers, with a result.
    fn is_compared_after(&self, asset: &Asset, transfers: &[Transfer]) -> bool {
        self.books.compared.as_ref().is_some_and(|compared| {
            !compared.pending_assets.contains(asset)
                && transfers.iter().all(|transfer| transfer.venue_ms < compared.venue_ms)
        })
    }

    /// Returns the logged transfers that are in no history. One that is older than the histories keeps its
    /// mark.
    fn event_only(&self) -> BTreeSet<Transfer> {
        let transfers = &self.logged.transfers;
        let judged = self.since_ms + WALLET_ENTRY_DELAY_MS_MAX..self.period.to_ms;

        let older = self.books.event_only.intersection(transfers).filter(|it| it.venue_ms < judged.start);
        let assets = BTreeSet::from_iter(transfers.iter().map(|transfer| &transfer.asset));
        let unlisted = assets
            .into_iter()
            .flat_map(|asset| pair(self.entries, self.since_ms, asset, self.logged).unlisted);
        older.chain(unlisted.filter(|transfer| judged.contains(&transfer.venue_ms))).cloned().collect()
    }
}
