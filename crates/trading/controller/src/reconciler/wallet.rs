//! Explains a difference of a balance by the wallet's histories: deposits, withdrawals, transfers between
//! wallets, conversions and rewards whose events were missed.
//!
//! Events and histories share no id, and differ in their times. So an entry is booked only if the log has no
//! transfer of its amount, and if it explains the difference exactly, alone or with its neighbours in time.
//! The [`verification`](super::verification) books the entries that make no difference of their own.

use std::collections::BTreeSet;

use domain::Asset;
use domain::limits::TRANSFERS_KEPT;
use domain::trading::Total;
use domain::trading::balance::{Balances, Transfer};
use tokio::time::Instant;
use venue::WalletEntry;

use super::Reconciler;
use crate::limits::{
    WALLET_EVENT_SKEW_MS_MAX, WALLET_HISTORY_AGE_MAX, WALLET_HISTORY_AGE_MAX_ADJUSTED, WALLET_INTERVAL,
    WALLET_PAUSE, WALLET_TIMEOUT,
};

/// The histories of an account, as this leader has last read them.
#[derive(Default)]
pub(super) struct Wallet {
    /// The oldest first.
    entries: Vec<WalletEntry>,
    /// Exchange's time at which the histories begin.
    since_ms: i64,
    /// Start of the last read.
    attempted_at: Option<Instant>,
    /// Start of the last read that had all histories.
    read_at: Option<Instant>,
}

/// Transfers that were booked from the histories, each with the exchange's time at the booking. Their events
/// can still arrive.
#[derive(Default)]
pub(super) struct BookedTransfers(Vec<Transfer>);

impl Reconciler<'_> {
    /// Reads the histories up to the exchange's time `now_ms`. A failure concerns neither the account nor the
    /// circuit breaker.
    ///
    /// The history of a futures wallet is its income. Its rows have ids, so they are booked at once.
    pub(super) async fn read_wallet(&self, wallet: &mut Wallet, now_ms: i64) {
        let began = Instant::now();
        let since_ms = now_ms - WALLET_HISTORY_AGE_MAX.as_millis() as i64;
        let mut history = self.handle.adapter.wallet_history(since_ms).await;
        if self.is_futures
            && let Err(error) = self.read_income().await
        {
            history.failure = Some(error.message);
        }

        wallet.entries = history.entries;
        wallet.since_ms = since_ms;
        wallet.attempted_at = Some(began);
        match history.failure {
            None => wallet.read_at = Some(began),
            Some(cause) => {
                tracing::warn!(account = %self.handle.account, cause, "cannot read the wallet's histories")
            }
        }
    }
}

impl Wallet {
    /// Returns whether the wallet's rate limit has room for a read.
    pub(super) fn may_read(&self) -> bool {
        self.attempted_at.is_none_or(|attempted_at| attempted_at.elapsed() >= WALLET_PAUSE)
    }

    /// Returns whether the histories should be read again for the open findings.
    pub(super) fn is_stale(&self) -> bool {
        self.attempted_at.is_none_or(|attempted_at| attempted_at.elapsed() >= WALLET_INTERVAL)
    }

    /// Returns whether a difference must wait for a read that begins after `visible_at`. It waits no longer
    /// once an attempt has begun [`WALLET_TIMEOUT`] after that.
    pub(super) fn is_awaited_since(&self, visible_at: Instant) -> bool {
        let is_read = self.read_at >= Some(visible_at);
        let has_failed_for_long = self.attempted_at >= Some(visible_at + WALLET_TIMEOUT);
        !is_read && !has_failed_for_long
    }

    /// Returns transfers that the log lacks, and whose sum is one of `amounts`. The asset began to differ at
    /// `differs_since_ms`.
    pub(super) fn explain(
        &self,
        asset: &Asset,
        amounts: &BTreeSet<Total>,
        differs_since_ms: i64,
        logged: &Balances,
    ) -> Option<Vec<Transfer>> {
        let from_ms = earliest_bookable_ms(asset, differs_since_ms, logged);
        let mut unlogged = pair(&self.entries, self.since_ms, asset, logged).unlogged;
        unlogged.retain(|entry| entry.transfer.venue_ms >= from_ms);
        explain_by(&unlogged, amounts, logged)
    }
}

/// The entries and the logged transfers of an asset that have no partner on the other side.
pub(super) struct Unpaired<'a> {
    pub(super) unlogged: Vec<&'a WalletEntry>,
    pub(super) unlisted: Vec<&'a Transfer>,
}

/// Pairs the logged transfers of an asset with the `entries` of the histories, which begin at `since_ms`.
/// Each transfer takes the nearest entry of its amount, with or without the fee.
pub(super) fn pair<'a>(
    entries: &'a [WalletEntry],
    since_ms: i64,
    asset: &Asset,
    logged: &'a Balances,
) -> Unpaired<'a> {
    let mut unlogged = Vec::from_iter(entries.iter().filter(|entry| entry.transfer.asset == *asset));
    let mut unlisted = Vec::new();

    for transfer in logged.transfers.iter().filter(|it| it.asset == *asset && it.venue_ms >= since_ms) {
        let equal = unlogged.iter().enumerate().filter(|(_, entry)| {
            [entry.transfer.amount, entry.transfer.amount.minus(entry.fee)].contains(&transfer.amount)
        });
        match equal.min_by_key(|(_, entry)| entry.transfer.venue_ms.abs_diff(transfer.venue_ms)) {
            Some((index, _)) => _ = unlogged.remove(index),
            None => unlisted.push(transfer),
        }
    }
    Unpaired { unlogged, unlisted }
}

/// Returns the transfers of neighbouring entries whose sum is one of `amounts`.
pub(super) fn explain_by(
    entries: &[&WalletEntry],
    amounts: &BTreeSet<Total>,
    logged: &Balances,
) -> Option<Vec<Transfer>> {
    // The amount of an entry may or may not include its fee, so both readings are tried.
    [true, false].into_iter().find_map(|are_fees_separate| {
        let transfers = Vec::from_iter(entries.iter().map(|entry| transfer_of(entry, are_fees_separate)));
        Some(with_distinct_times(neighbours_with_sum(&transfers, amounts)?, logged))
    })
}

/// Returns the time before which an entry may be in the log's sums, although the log lists no transfer for
/// it.
fn earliest_bookable_ms(asset: &Asset, differs_since_ms: i64, logged: &Balances) -> i64 {
    let mut from_ms = logged.opened_ms;

    // The log lists only the newest transfers. If its list is full, an older entry may be booked and no
    // longer listed.
    if logged.transfers.len() >= TRANSFERS_KEPT
        && let Some(oldest) = logged.transfers.first()
    {
        from_ms = from_ms.max(oldest.venue_ms.saturating_add(1));
    }

    // Adjustments are findings that an operator has accepted. Their amount may contain older entries.
    if !logged.of(asset).adjustments.is_zero() {
        from_ms = from_ms.max(differs_since_ms - WALLET_HISTORY_AGE_MAX_ADJUSTED.as_millis() as i64);
    }
    from_ms
}

/// Returns the change of the balance by an entry. A separate fee is taken in addition to its amount.
pub(super) fn transfer_of(entry: &WalletEntry, is_fee_separate: bool) -> Transfer {
    let fee = if is_fee_separate { entry.fee } else { Total::ZERO };
    Transfer { amount: entry.transfer.amount.minus(fee), ..entry.transfer.clone() }
}

/// Returns the latest consecutive transfers whose sum is one of `amounts`. The events of one outage are
/// missed together.
fn neighbours_with_sum<'a>(transfers: &'a [Transfer], amounts: &BTreeSet<Total>) -> Option<&'a [Transfer]> {
    for last in (0..transfers.len()).rev() {
        let mut sum = Total::ZERO;
        for first in (0..=last).rev().take(TRANSFERS_KEPT) {
            sum = sum.plus(transfers[first].amount);
            if !sum.is_zero() && amounts.contains(&sum) {
                return Some(&transfers[first..=last]);
            }
        }
    }
    None
}

/// Moves equal transfers apart by a millisecond: the log would count them once, and a history can have whole
/// seconds.
pub(super) fn with_distinct_times(transfers: &[Transfer], logged: &Balances) -> Vec<Transfer> {
    let mut distinct = Vec::new();
    for mut transfer in transfers.iter().cloned() {
        while logged.transfers.contains(&transfer) || distinct.contains(&transfer) {
            transfer.venue_ms = transfer.venue_ms.wrapping_add(1);
        }
        distinct.push(transfer);
    }
    distinct
}

impl BookedTransfers {
    /// Notes a transfer that is booked at the exchange's time `now_ms`.
    pub(super) fn note(&mut self, transfer: &Transfer, now_ms: i64) {
        if self.0.len() >= TRANSFERS_KEPT {
            self.0.remove(0);
        }
        self.0.push(Transfer { venue_ms: now_ms, ..transfer.clone() });
    }

    /// Notes the transfers that the log has at a take-over, as far as their events can still arrive. The log
    /// does not say which of them an earlier leader has booked from the histories. If an event of the same
    /// amount is then passed over, the comparison of balances books its entry.
    pub(super) fn taken_over(logged: &Balances) -> Self {
        let until_ms = |transfer: &Transfer| transfer.venue_ms.saturating_add(WALLET_EVENT_SKEW_MS_MAX);
        Self(logged.transfers.iter().map(|it| Transfer { venue_ms: until_ms(it), ..it.clone() }).collect())
    }

    /// Returns whether an event is that of a booked transfer. Each transfer has one event.
    pub(super) fn claim(&mut self, event: &Transfer) -> bool {
        let index = self.0.iter().position(|booked| {
            booked.asset == event.asset && booked.amount == event.amount && event.venue_ms <= booked.venue_ms
        });
        index.map(|index| self.0.remove(index)).is_some()
    }
}

#[cfg(test)]
mod tests {
    use domain::trading::balance::Balance;

    use super::*;

    fn transfer(venue_ms: i64, amount: &str) -> Transfer {
        Transfer { venue_ms, asset: "BTC".parse().unwrap(), amount: amount.parse().unwrap() }
    }

    /// Explains a difference that began after an hour, by entries with a time, an amount and a fee.
    fn explain(entries: &[(i64, &str, &str)], logged: &Balances, amount: &str) -> Option<Vec<Transfer>> {
        let entries = entries.iter().map(|(venue_ms, amount, fee)| WalletEntry {
            transfer: transfer(*venue_ms, amount),
            fee: fee.parse().unwrap(),
            certain_since_ms: None,
        });
        let wallet = Wallet { entries: entries.collect(), ..Wallet::default() };
        wallet.explain(&"BTC".parse().unwrap(), &[amount.parse().unwrap()].into(), 3_600_000, logged)
    }

    #[test]
    fn only_exact_sums_explain() {
        let entries = [(1, "5", "0"), (2, "-2", "0.1"), (3, "7", "0")];
        let explained = |amount| explain(&entries, &Balances::default(), amount);
        assert_eq!(explained("-2.1"), Some(vec![transfer(2, "-2.1")]));
        assert_eq!(explained("-2"), Some(vec![transfer(2, "-2")]));
        assert_eq!(explained("4.9"), Some(vec![transfer(2, "-2.1"), transfer(3, "7")]));
        assert_eq!(explained("7.00000001"), None);
    }

    #[test]
    fn logged_transfer_explains_nothing_again() {
        let logged = Balances { transfers: [transfer(950, "5")].into(), ..Balances::default() };
        assert_eq!(explain(&[(900, "5", "0")], &logged, "5"), None);
        assert_eq!(
            explain(&[(100, "5", "0"), (900, "5", "0")], &logged, "5"),
            Some(vec![transfer(100, "5")])
        );
    }

    #[test]
    fn equal_entries_get_distinct_times() {
        let explained = explain(&[(1_000, "-1", "0"); 2], &Balances::default(), "-2");
        assert_eq!(explained, Some(vec![transfer(1_000, "-1"), transfer(1_001, "-1")]));
    }

    #[test]
    fn entries_within_the_sums_are_skipped() {
        let adjusted = Balance { adjustments: "5".parse().unwrap(), ..Balance::default() };
        let full = (0..TRANSFERS_KEPT as i64).map(|index| transfer(500 + index, "1")).collect();
        // The first entry that counts is at the opening, just after the oldest transfer of a full list, or 10
        // minutes before the difference of an asset with an accepted finding.
        for (logged, from_ms) in [
            (Balances { opened_ms: 70, ..Balances::default() }, 70),
            (Balances { transfers: full, ..Balances::default() }, 501),
            (
                Balances { assets: [("BTC".parse().unwrap(), adjusted)].into(), ..Balances::default() },
                3_000_000,
            ),
        ] {
            assert_eq!(explain(&[(from_ms - 1, "5", "0")], &logged, "5"), None, "{from_ms}");
            assert!(explain(&[(from_ms, "5", "0")], &logged, "5").is_some(), "{from_ms}");
        }
    }

    #[test]
    fn late_event_is_claimed_once() {
        let mut booked = BookedTransfers::default();
        booked.note(&transfer(100, "5"), 20_000);
        assert!(!booked.claim(&transfer(20_001, "5")), "a later deposit");
        assert!(booked.claim(&transfer(140, "5")));
        assert!(!booked.claim(&transfer(150, "5")));
    }

    #[test]
    fn late_event_is_claimed_by_the_next_leader() {
        let logged = Balances { transfers: [transfer(1_000, "5")].into(), ..Balances::default() };
        let mut booked = BookedTransfers::taken_over(&logged);
        assert!(!booked.claim(&transfer(1_001 + WALLET_EVENT_SKEW_MS_MAX, "5")), "a later deposit");
        assert!(booked.claim(&transfer(1_000 + WALLET_EVENT_SKEW_MS_MAX, "5")));
    }
}
