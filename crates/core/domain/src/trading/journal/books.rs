//! [`Journal`]: the part of the journal that stays in the state. The entries themselves are in the history,
//! so its size does not depend on their number.

use std::collections::{BTreeMap, BTreeSet};

use super::acceptances::Acceptances;
use super::lot::Lot;
use super::progress::{Compared, Delay, List, Progress};
use super::spans::Spans;
use crate::limits::{DELAY_DAYS_MAX, SUSPENSE_RECORDS_MAX};
use crate::orders::OrderId;
use crate::trading::balance::Transfer;
use crate::trading::configuration::Day;
use crate::trading::exposure::update_or_remove;
use crate::trading::scope::PositionKey;
use crate::trading::total::Total;
use crate::{AccountId, Asset, Epoch, OrderKey, Serial};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Journal {
    /// The last number that was given to a row.
    pub last_number: u64,
    pub spans: Spans,
    /// Each account that has balances, from feature level 8 on.
    pub books: BTreeMap<AccountId, Books>,
    /// The latest adjustments of positions that had an idempotency key.
    pub adjustments: BTreeMap<OrderKey, KeyedAdjustment>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyedAdjustment {
    pub serial: Serial,
    /// Hash of its fields, which tells a retry from another adjustment under the same key.
    pub payload: u64,
}

/// The *books* of an account: the sums that only the journal needs, and its verification.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Books {
    /// Time of the opening rows. The journal has nothing of the time before.
    pub opened_ms: i64,
    /// The open positions.
    pub lots: BTreeMap<PositionKey, Lot>,
    /// Sum of the suspense rows of each asset. Never zero.
    pub suspense: BTreeMap<Asset, Total>,
    /// The latest accepted findings of balances and of positions.
    pub accepted_balances: Acceptances<Asset>,
    pub accepted_positions: Acceptances<PositionKey>,
    /// The cost that futures positions had left when they became flat. It stands for missing trades as an
    /// accepted finding does.
    pub dropped_costs: Acceptances<PositionKey>,
    /// The latest orders with a quantity that is booked without its fills, and that quantity. Never zero.
    pub stand_ins: BTreeMap<OrderId, Total>,
    /// Time of the last trade of each position that belongs to no strategy, until an operator assigns it.
    pub unassigned: BTreeMap<PositionKey, i64>,
    /// A list is missing until its verification has begun.
    pub lists: BTreeMap<List, Progress>,
    /// The latest time up to which all lists were ever verified, and after which the totals have agreed.
    pub final_ms: i64,
    /// The longest wait that has ended on each trading day.
    pub delays: BTreeMap<Day, Delay>,
    pub compared: Option<Compared>,
    /// Id of the run that an operator has asked for, until it has ended.
    pub run: Option<Serial>,
    /// The recent transfers that no history of the exchange lists.
    pub event_only: BTreeSet<Transfer>,
    /// Each restore or recovery since the opening, by the epoch that it has begun.
    pub restores: BTreeMap<Epoch, Restore>,
}

/// The books at a restore or a recovery. The lost cluster may have given statements that this one does not
/// know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restore {
    pub wall_ms: i64,
    /// Time up to which the backup was final.
    pub final_ms: i64,
    /// The last number of a row in the backup.
    pub last_number: u64,
}

impl Books {
    /// Adds a quantity that is booked in the place of an order's fills, or takes one back.
    pub(crate) fn note_stand_in(&mut self, order: OrderId, quantity: Total) {
        update_or_remove(&mut self.stand_ins, order, |sum| sum.plus(quantity));
        if self.stand_ins.len() > SUSPENSE_RECORDS_MAX {
            self.stand_ins.pop_first();
        }
    }

    /// Returns the time before which every list is verified; `None` until the verification has begun.
    pub fn verified_ms(&self) -> Option<i64> {
        self.lists.values().map(Progress::verified_ms).min()
    }

    /// Returns the lists whose verification has fallen behind. The last comparison gives the present time, so
    /// an exchange that cannot be reached is only that problem.
    pub fn overdue_lists(&self) -> impl Iterator<Item = (&List, &Progress)> {
        let now_ms = self.compared.as_ref().map_or(i64::MIN, |compared| compared.venue_ms);
        self.lists.iter().filter(move |(_, progress)| progress.is_overdue(now_ms))
    }

    /// Returns the wait of the oldest entry that is not verified by `now_ms`.
    pub fn present_delay(&self, now_ms: i64) -> Option<Delay> {
        let from_ms = self.lists.values().filter_map(|progress| progress.waiting_ms).min()?;
        Some(Delay { from_ms, to_ms: now_ms })
    }

    pub(crate) fn note_delay(&mut self, day: Day, delay: Delay) {
        let longest = self.delays.entry(day).or_insert(delay);
        if delay.length_ms() > longest.length_ms() {
            *longest = delay;
        }

        if self.delays.len() > DELAY_DAYS_MAX {
            self.delays.pop_first();
        }
    }

    /// Returns the number of lists for which an operator's run still waits.
    pub fn requested_lists(&self) -> usize {
        self.lists.values().filter(|progress| progress.is_requested).count()
    }
}
