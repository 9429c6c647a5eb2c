//! Ids of the external orders that have traded and gone to the history, so that their fills are not booked
//! again.
//!
//! Such an order can get its fills as events, and be archived before the trades of its symbol are read. A
//! report about it would then look like a new external order.
//!
//! A full store evicts the order that traded first. A symbol's *watermark* is the latest time at which one of
//! its evicted orders has traded, and an unknown order that is no newer counts as archived. So a fill never
//! counts twice. A fill that old which the log has missed stays a finding of the comparison.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::limits::{ARCHIVED_EXTERNAL_MAX, TRADE_TIME_SKEW_MS_MAX};
use crate::orders::order::Order;
use crate::orders::report::Report;
use crate::orders::table::VenueName;
use crate::{AccountId, Symbol};

/// Times are by the venue's clock, in milliseconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchivedExternal {
    /// Time of the last report about each order, for the [`ARCHIVED_EXTERNAL_MAX`] newest.
    pub closed_ms: BTreeMap<VenueName, i64>,
    pub watermarks_ms: BTreeMap<(AccountId, Symbol), i64>,
}

impl ArchivedExternal {
    /// Records an external order that goes to the history. One without a fill moves no position.
    pub(super) fn record(&mut self, order: &Order) {
        let fill_times = order.venue.fills.iter().filter_map(|(_, fill)| fill.venue_ms);
        let closed_ms = fill_times.chain(order.venue.venue_ms).max();
        let Some(closed_ms) = closed_ms.filter(|_| order.venue.filled_ever().is_positive()) else { return };

        for id in order.venue.venue_order_ids.iter() {
            let name = (order.account().clone(), order.symbol().clone(), id.clone());
            keep_latest(&mut self.closed_ms, name, closed_ms);
        }
        while self.closed_ms.len() > ARCHIVED_EXTERNAL_MAX {
            self.evict_oldest();
        }
    }

    fn evict_oldest(&mut self) {
        let oldest = self.closed_ms.iter().min_by_key(|(_, closed_ms)| **closed_ms);
        let Some((name, closed_ms)) = oldest.map(|(name, closed_ms)| (name.clone(), *closed_ms)) else {
            return;
        };
        self.closed_ms.remove(&name);

        let (account, symbol, _) = name;
        keep_latest(&mut self.watermarks_ms, (account, symbol), closed_ms);
    }

    /// Returns whether a report about an order that is not in memory is taken for one about an archived
    /// order.
    pub(crate) fn accounts_for(&self, report: &Report) -> bool {
        let trade_times = report.trades().iter().filter_map(|(_, fill)| fill.venue_ms);
        let reported_ms = trade_times.chain(report.venue_ms).max();
        let is_later_than =
            |closed_ms: &i64| reported_ms > Some(closed_ms.saturating_add(TRADE_TIME_SKEW_MS_MAX));

        // The id alone proves nothing: an exchange that was reset uses its ids again.
        for id in report.venue_order_ids() {
            let name = (report.account.clone(), report.symbol.clone(), id.clone());
            if self.closed_ms.get(&name).is_some_and(|closed_ms| !is_later_than(closed_ms)) {
                return true;
            }
        }

        let watermark_ms = self.watermarks_ms.get(&(report.account.clone(), report.symbol.clone()));
        reported_ms.is_some() && watermark_ms.is_some_and(|closed_ms| !is_later_than(closed_ms))
    }

    /// Keeps only the records of the accounts that `stays` accepts.
    pub(crate) fn retain_accounts(&mut self, stays: impl Fn(&AccountId) -> bool) {
        self.closed_ms.retain(|(account, _, _), _| stays(account));
        self.watermarks_ms.retain(|(account, _), _| stays(account));
    }

    /// Adds all records to the digest, the hash by which nodes compare their states.
    pub(super) fn feed(&self, hasher: &mut Hasher) {
        let Self { closed_ms, watermarks_ms } = self;
        for ((account, symbol, id), closed_ms) in closed_ms {
            hasher.bytes(b"archived external").bytes(account.as_str().as_bytes());
            hasher.bytes(symbol.as_str().as_bytes()).bytes(id.as_str().as_bytes());
            hasher.u64(closed_ms.cast_unsigned());
        }
        for ((account, symbol), watermark_ms) in watermarks_ms {
            hasher.bytes(b"external watermark").bytes(account.as_str().as_bytes());
            hasher.bytes(symbol.as_str().as_bytes()).u64(watermark_ms.cast_unsigned());
        }
    }
}

fn keep_latest<K: Ord>(times: &mut BTreeMap<K, i64>, key: K, time_ms: i64) {
    let kept_ms = times.entry(key).or_insert(time_ms);
    *kept_ms = time_ms.max(*kept_ms);
}
