//! Mass cancel: the progress of a kill switch that also cancels the open orders of its scope.
//!
//! ```text
//! engaged ──no order of the scope is being sent──▶ drained ──all are closed──▶ canceled
//! ```
//!
//! `state/mass_cancel.rs` keeps the orders and counts, and the elected node logs the stages (`controller/src/mass_cancel.rs`). It
//! ends with the release of the kill switch. Nothing can fail here.

use std::collections::{BTreeMap, BTreeSet};

use crate::AccountId;
use crate::digest::Hasher;
use crate::orders::id::OrderId;
use crate::orders::status::Status;
use crate::words::words;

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
    /// Protective stops that stay, as long as they fit their positions.
    pub kept_stops: BTreeSet<OrderId>,
    /// Number of protective stops among the orders to cancel.
    pub canceled_stops: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    #[default]
    Engaged,
    Drained,
    Canceled,
}

words! {
    Stage {
        Engaged => "engaged",
        Drained => "drained",
        Canceled => "canceled",
    }
}

impl MassCancel {
    pub fn contains(&self, account: &AccountId, order: OrderId) -> bool {
        self.open.get(account).is_some_and(|open| open.contains(&order))
    }

    /// Notes an order of the scope with its terminal status at the venue, or without one.
    pub(crate) fn note(&mut self, account: &AccountId, order: OrderId, end: Option<Status>) {
        if self.kept_stops.contains(&order) {
            self.kept_stops.retain(|kept| *kept != order || end.is_none());
            return;
        }

        let Some(end) = end else {
            self.open.entry(account.clone()).or_default().insert(order);
            self.stage = self.stage.min(Stage::Drained);
            return;
        };
        if self.open.get_mut(account).is_some_and(|open| open.remove(&order)) {
            self.open.retain(|_, open| !open.is_empty());
            *match end {
                Status::Canceled | Status::Expired => &mut self.canceled,
                Status::Filled => &mut self.filled,
                _ => &mut self.never_placed,
            } += 1;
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

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { stage, open, canceled, filled, never_placed, kept_stops, canceled_stops } = self;
        hasher.u64(*stage as u64).u64(*canceled).u64(*filled).u64(*never_placed).u64(open.len() as u64);
        for (account, orders) in open {
            hasher.bytes(account.as_str().as_bytes()).u64(orders.len() as u64);
            orders.iter().for_each(|order| _ = hasher.u64(order.0.0));
        }

        // A mass cancel from before these fields existed keeps its digest.
        if !kept_stops.is_empty() || *canceled_stops > 0 {
            hasher.bytes(b"stops").u64(*canceled_stops).u64(kept_stops.len() as u64);
            kept_stops.iter().for_each(|order| _ = hasher.u64(order.0.0));
        }
    }
}
