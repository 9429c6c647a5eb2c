//! Pairs the entries of a wallet's histories with logged transfers, and finds those that add up to an amount.
//!
//! Events and histories share no id, and differ in their times. So amounts are all there is to go by.

use std::collections::BTreeSet;

use domain::Asset;
use domain::limits::TRANSFERS_KEPT;
use domain::trading::Total;
use domain::trading::balance::{Balances, Transfer};
use venue::WalletEntry;

use crate::limits::WALLET_HISTORY_AGE_MAX_ADJUSTED;
use crate::reconciler::wallet::Wanted;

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

/// Returns the transfers of the `unlogged` entries that explain a difference.
pub(super) fn explain_difference(
    asset: &Asset,
    wanted: &Wanted,
    unlogged: &[&WalletEntry],
    logged: &Balances,
) -> Option<Vec<Transfer>> {
    if logged.of(asset).transfers != wanted.transferred {
        return None;
    }

    let from_ms = earliest_bookable_ms(asset, wanted.since_ms, logged);
    let bookable = unlogged.iter().copied().filter(|entry| entry.transfer.venue_ms >= from_ms);
    explain_by(&Vec::from_iter(bookable), &wanted.amounts, logged)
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
        let entries = Vec::from_iter(entries);
        let asset = "BTC".parse().unwrap();
        let amounts = [amount.parse().unwrap()].into();
        let wanted = Wanted { amounts, since_ms: 3_600_000, seen_ms: 0, transferred: Total::ZERO };
        explain_difference(&asset, &wanted, &pair(&entries, 0, &asset, logged).unlogged, logged)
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
    fn difference_from_before_a_transfer_is_not_explained() {
        let booked = Balance { transfers: "5".parse().unwrap(), ..Balance::default() };
        let logged = Balances { assets: [("BTC".parse().unwrap(), booked)].into(), ..Balances::default() };
        assert_eq!(explain(&[(100, "5", "0")], &logged, "5"), None);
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
}
