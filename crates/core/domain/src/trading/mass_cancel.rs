//! Mass cancel: the progress of a kill switch that also cancels the open orders of its scope.
//!
//! ```text
//! engaged ──no order of the scope is being sent──▶ drained ──all are closed──▶ canceled
//! ```
//!
//! The leader logs the stages. A mass cancel is never `canceled` while it has an open order, and it ends with
//! the release of the kill switch. Protective stops stay, unless the operator asks for them too. On futures a
//! [`Flatten`] keeps them until it has closed their positions, and on Spot it cancels each right before its
//! sale.

use std::collections::{BTreeMap, BTreeSet};

use crate::AccountId;
use crate::digest::Hasher;
use crate::orders::id::OrderId;
use crate::orders::status::Status;
use crate::trading::flatten::Flatten;
use crate::trading::venue::Market;
use crate::words::words;

/// A *mass cancel* cancels all open orders in the scope of a kill switch, or of a strategy that has lost its
/// lease. This is the progress of that of a kill switch: the orders that are left, and how the others were
/// closed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MassCancel {
    pub stage: Stage,
    /// Orders that the venue may still fill, by account. No set is empty.
    pub open: BTreeMap<AccountId, BTreeSet<OrderId>>,
    /// Orders that were canceled or have expired, perhaps after a partial fill.
    pub canceled: u64,
    pub filled: u64,
    /// Orders that were not sent, were rejected, or are proven absent.
    pub never_placed: u64,
    /// Whether the latest command keeps the protective stops of spot accounts. Never set below feature
    /// level 7.
    pub keeps_stops: bool,
    /// Whether the latest command cancels the protective stops of futures accounts too.
    pub cancels_all_stops: bool,
    /// The *kept stops*: protective stops that the mass cancel leaves at the venue, as long as they fit their
    /// positions. The stop leg of an OCO list keeps the whole list.
    pub kept_stops: BTreeSet<OrderId>,
    /// Number of protective stops among the orders to cancel.
    pub canceled_stops: u64,
    /// Set if the kill switch also closes positions.
    pub flatten: Option<Flatten>,
}

/// The protective stops that a mass cancel takes along.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopChoice {
    Keep,
    /// All that a command can ask for below feature level 9.
    CancelOnSpot,
    CancelAll,
}

impl StopChoice {
    /// Returns the choice that two flags of a command or a record stand for.
    pub(crate) fn of(keep_stops: bool, all_stops: bool) -> Self {
        match (keep_stops, all_stops) {
            (true, _) => Self::Keep,
            (false, false) => Self::CancelOnSpot,
            (false, true) => Self::CancelAll,
        }
    }

    /// Returns whether the protective stops on a market are canceled.
    pub(crate) fn cancels_on(self, market: Market) -> bool {
        match self {
            Self::Keep => false,
            Self::CancelOnSpot => market == Market::Spot,
            Self::CancelAll => true,
        }
    }
}

/// Stage of a mass cancel, in the order in which they are reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    #[default]
    Engaged = 0,
    Drained = 1,
    Canceled = 2,
}

words! {
    Stage {
        Engaged => "engaged",
        Drained => "drained",
        Canceled => "canceled",
    }
}

impl MassCancel {
    /// Returns whether nothing is left to cancel or to close.
    pub fn is_finished(&self) -> bool {
        self.stage == Stage::Canceled
            && self.flatten.as_ref().is_none_or(|flatten| flatten.pending.is_empty())
    }

    /// Returns whether the latest command cancels the protective stops on a market.
    pub(crate) fn cancels_stops_on(&self, market: Market) -> bool {
        StopChoice::of(self.keeps_stops, self.cancels_all_stops).cancels_on(market)
    }

    /// Returns whether an order is among those that are left to cancel.
    pub fn contains(&self, account: &AccountId, order: OrderId) -> bool {
        self.open.get(account).is_some_and(|open| open.contains(&order))
    }

    /// Records the state of an order of the scope. `end` is its terminal status at the venue; `None`: it may
    /// still be filled.
    pub(crate) fn note(&mut self, account: &AccountId, order: OrderId, end: Option<Status>) {
        // A kept stop is not being canceled, so it is in no count.
        if self.kept_stops.contains(&order) {
            if end.is_some() {
                self.kept_stops.remove(&order);
            }
            return;
        }

        // An open order takes a finished mass cancel back to the stage before.
        let Some(end) = end else {
            self.open.entry(account.clone()).or_default().insert(order);
            self.stage = self.stage.min(Stage::Drained);
            return;
        };

        // A closed order can change again, but counts only once.
        let was_open = self.open.get_mut(account).is_some_and(|open| open.remove(&order));
        if !was_open {
            return;
        }

        self.open.retain(|_, open| !open.is_empty());
        match end {
            Status::Canceled | Status::Expired => self.canceled += 1,
            Status::Filled => self.filled += 1,
            _ => self.never_placed += 1,
        }
    }

    /// Removes an order from those to cancel, without counting it.
    pub(crate) fn spare(&mut self, account: &AccountId, order: OrderId) {
        if self.open.get_mut(account).is_some_and(|open| open.remove(&order)) {
            self.open.retain(|_, open| !open.is_empty());
        }
    }

    /// Adds a kept stop to the orders to cancel.
    pub(crate) fn give_up_stop(&mut self, account: &AccountId, order: OrderId) {
        if self.kept_stops.remove(&order) {
            self.canceled_stops += 1;
            self.note(account, order, None);
        }
    }

    /// Enters a later stage, the last one only without open orders. Returns whether it did.
    pub(crate) fn advance(&mut self, stage: Stage) -> bool {
        let advances = stage > self.stage && (stage != Stage::Canceled || self.open.is_empty());
        if advances {
            self.stage = stage;
        }
        advances
    }

    /// Adds every field to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self {
            stage,
            open,
            canceled,
            filled,
            never_placed,
            keeps_stops,
            cancels_all_stops,
            kept_stops,
            canceled_stops,
            flatten,
        } = self;
        hasher.u64(*stage as u64).u64(*canceled).u64(*filled).u64(*never_placed).u64(open.len() as u64);
        for (account, orders) in open {
            hasher.bytes(account.as_str().as_bytes()).u64(orders.len() as u64);
            for order in orders {
                hasher.u64(order.0.0);
            }
        }

        // A mass cancel from before these fields existed keeps its digest.
        if !kept_stops.is_empty() || *canceled_stops > 0 {
            hasher.bytes(b"stops").u64(*canceled_stops).u64(kept_stops.len() as u64);
            for order in kept_stops {
                hasher.u64(order.0.0);
            }
        }
        if *keeps_stops {
            hasher.bytes(b"keeps stops");
        }
        if *cancels_all_stops {
            hasher.bytes(b"cancels all stops");
        }
        if let Some(flatten) = flatten {
            flatten.feed(hasher);
        }
    }
}
