//! Ids of this cluster's orders that have gone to the history, so that no later epoch books their fills
//! again.
//!
//! The venue can list a trade long after its order was archived: the fill has come as an event, and the
//! trades of its symbol could not be read. If a restore has begun a new epoch since, the order looks like one
//! that the restore has lost. But a restore loses only the end of the log, and ids grow with the log. So the
//! log has every order of an epoch up to the last archived one, however many trades are unread.
//!
//! An order that was held at the restore is the exception: the lost part of the log may have authorised it.
//! Its fills must never be dropped.

use std::collections::{BTreeMap, BTreeSet};

use crate::Epoch;
use crate::digest::Hasher;
use crate::limits::ARCHIVED_HOLDS_MAX;
use crate::orders::archived_external::ArchivedExternal;
use crate::orders::id::{ClientOrderId, OrderId};
use crate::orders::order::Order;

/// Summary of the archived orders. It is empty below feature level 7.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchivedOrders {
    /// Greatest id of each epoch among the orders that the venue has had.
    pub last_ids: BTreeMap<Epoch, OrderId>,
    /// Orders that have outlasted their epoch without an authorisation, the [`ARCHIVED_HOLDS_MAX`] newest.
    pub holds: BTreeSet<OrderId>,
    /// Orders that were not submitted here, and so are known only by the venue's ids.
    pub external: ArchivedExternal,
}

impl ArchivedOrders {
    /// Records an order that goes to the history in the epoch `present`.
    pub(crate) fn record(&mut self, order: &Order, present: Epoch) {
        if order.is_external() {
            self.external.record(order);
        } else {
            self.record_submitted(order, present);
        }
    }

    fn record_submitted(&mut self, order: &Order, present: Epoch) {
        // A recovery can keep an order that was never committed, and lose a committed one with a lower id.
        if order.venue.is_alive() {
            let last_id = self.last_ids.entry(order.epoch).or_insert(order.id);
            *last_id = order.id.max(*last_id);
        }

        // If the venue has shown the order all the same, it has its fills.
        if order.epoch != present && order.authorization.is_none() && !order.venue.is_alive() {
            self.holds.insert(order.id);
        }
        if self.holds.len() > ARCHIVED_HOLDS_MAX {
            self.holds.pop_first();
        }
    }

    /// Returns whether no restore can have lost an order of this cluster: it is in memory, or in the history
    /// with all its fills.
    pub(crate) fn accounts_for(&self, client: ClientOrderId) -> bool {
        let is_in_log = self.last_ids.get(&client.epoch).is_some_and(|last_id| client.order <= *last_id);
        is_in_log && !self.holds.contains(&client.order)
    }

    /// Adds all records to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { last_ids, holds, external } = self;
        for (epoch, id) in last_ids {
            hasher.bytes(b"last archived").u64(epoch.get().into()).u64(id.0.0);
        }
        for id in holds {
            hasher.bytes(b"archived hold").u64(id.0.0);
        }
        external.feed(hasher);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::orders::external::External;
    use crate::orders::order::Origin;
    use crate::{LogTime, Serial};

    #[test]
    fn only_the_newest_holds_are_kept() {
        let mut archived = ArchivedOrders::default();
        for serial in 0..=ARCHIVED_HOLDS_MAX as u64 {
            let external = External::new("a".parse().unwrap(), "BTCUSDT".parse().unwrap());
            let order = Order::new(OrderId(Serial(serial)), Origin::External(external.into()), LogTime::ZERO);
            archived.record_submitted(&order, Epoch::MAX);
        }

        assert_eq!(archived.holds.len(), ARCHIVED_HOLDS_MAX);
        assert_eq!(archived.holds.first(), Some(&OrderId(Serial(1))));
    }
}
