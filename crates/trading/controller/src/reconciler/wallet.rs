//! The facts about a Spot wallet that the loops of a reconciler share: the differences that its histories may
//! explain, and the transfers that were booked from them.
//!
//! Only the [`verification`](super::verification) reads the histories and books their entries. The comparison
//! of balances tells it what to look for.

use std::collections::{BTreeMap, BTreeSet};

use domain::Asset;
use domain::limits::TRANSFERS_KEPT;
use domain::trading::Total;
use domain::trading::balance::{Balances, Transfer};
use tokio::time::Instant;

use crate::limits::{WALLET_EVENT_SKEW_MS_MAX, WALLET_INTERVAL, WALLET_PAUSE, WALLET_TIMEOUT};

/// A *search* looks in the wallet's histories for the entries that explain the difference of one asset.
#[derive(Clone, Default)]
pub(super) struct Searches {
    assets: BTreeMap<Asset, Search>,
    /// Start of the last read of the histories.
    read_at: Option<Instant>,
}

#[derive(Clone)]
struct Search {
    wanted: Wanted,
    began: Instant,
    ended: Option<Instant>,
}

/// A difference that no trade explains.
#[derive(Clone)]
pub(super) struct Wanted {
    /// The amounts that it can have.
    pub(super) amounts: BTreeSet<Total>,
    /// Exchange's time at which the asset began to differ.
    pub(super) since_ms: i64,
    /// Exchange's time of the statement that showed it.
    pub(super) seen_ms: i64,
    /// Sum of the asset's logged transfers. The amounts hold only until another one is booked.
    pub(super) transferred: Total,
}

/// Transfers that were booked from the histories, each with the exchange's time at the booking. Their events
/// can still arrive.
#[derive(Default)]
pub(super) struct BookedTransfers(Vec<Transfer>);

impl Searches {
    /// Begins the search for a difference, unless it has one.
    pub(super) fn add(&mut self, asset: Asset, wanted: Wanted) {
        let search = match self.find(&asset, &wanted) {
            Some(known) => Search { wanted, ..*known },
            None => Search { wanted, began: Instant::now(), ended: None },
        };
        self.assets.insert(asset, search);
    }

    /// Adds these differences, and drops the searches for all others.
    pub(super) fn set(&mut self, differences: BTreeMap<Asset, Wanted>) {
        self.assets.retain(|asset, _| differences.contains_key(asset));
        for (asset, wanted) in differences {
            self.add(asset, wanted);
        }
    }

    pub(super) fn has_waiting(&self) -> bool {
        self.assets.values().any(|search| search.ended.is_none())
    }

    pub(super) fn has_ended(&self, asset: &Asset, wanted: &Wanted) -> bool {
        self.find(asset, wanted).is_some_and(|search| search.ended.is_some())
    }

    pub(super) fn is_waiting(&self, asset: &Asset) -> bool {
        self.assets.get(asset).is_some_and(|search| search.ended.is_none())
    }

    /// Returns whether the histories should be read now. An entry can appear late, so a difference that stays
    /// is searched again.
    pub(super) fn needs_read(&self) -> bool {
        let is_due = |search: &Search| search.ended.is_none_or(|ended| ended.elapsed() >= WALLET_INTERVAL);
        self.read_at.is_none_or(|read_at| read_at.elapsed() >= WALLET_PAUSE)
            && self.assets.values().any(is_due)
    }

    /// Notes that a read of the histories begins, and returns the differences for which it is new enough.
    pub(super) fn begin_read(&mut self) -> BTreeMap<Asset, Wanted> {
        self.read_at = Some(Instant::now());
        self.assets.iter().map(|(asset, search)| (asset.clone(), search.wanted.clone())).collect()
    }

    /// Ends the searches that a read has served. A wallet that keeps failing must not hide a difference, so a
    /// failure ends those that had waited for [`WALLET_TIMEOUT`].
    pub(super) fn end_read(&mut self, served: &BTreeMap<Asset, Wanted>, has_failed: bool) {
        for (asset, search) in &mut self.assets {
            let is_served = served.get(asset).is_some_and(|wanted| wanted.is_same(&search.wanted));
            if is_served && (!has_failed || self.read_at >= Some(search.began + WALLET_TIMEOUT)) {
                search.ended = Some(Instant::now());
            }
        }
    }

    fn find(&self, asset: &Asset, wanted: &Wanted) -> Option<&Search> {
        self.assets.get(asset).filter(|search| search.wanted.is_same(wanted))
    }
}

impl Wanted {
    fn is_same(&self, other: &Self) -> bool {
        (self.seen_ms, self.transferred) == (other.seen_ms, other.transferred)
    }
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
    use super::*;

    fn transfer(venue_ms: i64, amount: &str) -> Transfer {
        Transfer { venue_ms, asset: "BTC".parse().unwrap(), amount: amount.parse().unwrap() }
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
