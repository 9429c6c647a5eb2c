//! Table of the orders in memory, with an index for each kind of query, and the tombstones of archived
//! orders.
//!
//! A settled order is later archived, and leaves a tombstone with its idempotency key.
//!
//! The table has no limit of its own: the caller refuses orders beyond it. A row is never changed in place,
//! only replaced.
//!
//! Invariants of [`Orders`]:
//! * Every order is in its indexes as long as it is in the table, and no longer.
//! * An idempotency key belongs to one order or to one tombstone, never to both. A second order with the same
//!   key panics.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use crate::change_tracker::ChangeTracker;
use crate::digest::{Hasher, Sum};
use crate::limits::SETTLED_ORDERS_MAX;
use crate::orders::by_account::{AccountOrders, SymbolOrders};
use crate::orders::id::OrderId;
use crate::orders::name_index::NameIndex;
use crate::orders::order::Order;
use crate::orders::status::{self, Status};
use crate::orders::tombstone::{StrategyKey, Tombstone, Tombstones};
use crate::{AccountId, Digest, LogTime, OrderKey, Serial, StrategyId, Symbol, VenueOrderId};

/// Order in the table, shared with readers in the background.
pub type Row = Arc<Order>;

/// An order's *stage* is the part of its status that depends neither on the term nor on the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stage {
    /// Terminal status; `None` while the order is not closed.
    pub end: Option<Status>,
    /// No more reports are expected.
    pub is_settled: bool,
}

impl Stage {
    /// Returns the stage that clients are shown, by the reports of the venue and of bots.
    pub fn of(order: &Order) -> Self {
        Self { end: status::end(order, &order.evidence()), is_settled: order.settled_at.is_some() }
    }
}

/// Name of an order at its venue.
pub type VenueName = (AccountId, Symbol, VenueOrderId);

/// Row with the values that were computed at its insertion, and that its removal needs again.
#[derive(Clone, Debug)]
struct Slot {
    row: Row,
    digest: Digest,
    stage: Stage,
}

/// All orders in memory, and the tombstones of archived ones.
#[derive(Clone, Debug, Default)]
pub struct Orders {
    rows: BTreeMap<OrderId, Slot>,
    by_key: NameIndex<StrategyId, OrderKey>,
    by_venue_order_id: NameIndex<(AccountId, Symbol), VenueOrderId>,
    /// All orders, by the serial of their last change.
    by_revision: BTreeSet<(Serial, OrderId)>,
    /// Settled orders, by the time since which they are settled.
    by_settled: BTreeSet<(LogTime, OrderId)>,
    by_stage: BTreeMap<Stage, BTreeMap<OrderId, Row>>,
    /// Held orders, by the time at which they are denied.
    by_hold: BTreeSet<(LogTime, OrderId)>,
    by_account: BTreeMap<AccountId, AccountOrders>,
    /// Sum of the digests of all orders, so that the digest of the table reads none of them.
    sum: Sum,
    /// Orders that were inserted, changed or removed since the changes were last taken.
    pub(crate) touched: ChangeTracker<OrderId>,
    /// Size of the largest order that was removed since then.
    pub(crate) removed_bytes_max: usize,
    pub(crate) tombstones: Tombstones,
}

impl Orders {
    pub fn get(&self, id: OrderId) -> Option<&Row> {
        self.rows.get(&id).map(|slot| &slot.row)
    }

    /// Returns the orders by id, which is the order in which they were recorded.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Row> {
        self.rows.values().map(|slot| &slot.row)
    }

    /// Returns the orders with lower ids than `id` and a wanted stage, the newest first. Orders of other
    /// stages are not read.
    pub fn before(&self, id: OrderId, wanted: impl Fn(Stage) -> bool) -> impl Iterator<Item = &Row> {
        let mut cursors = Vec::new();
        for (stage, rows) in &self.by_stage {
            if wanted(*stage) {
                cursors.push(rows.range(..id).rev().peekable());
            }
        }

        // Merges the stages: each step advances the cursor with the greatest next id. An exhausted one has
        // `None`, the least.
        std::iter::from_fn(move || {
            let next_ids = cursors.iter_mut().map(|cursor| cursor.peek().map(|(id, _)| **id));
            let (newest, _) = next_ids.enumerate().max_by_key(|(_, id)| *id)?;
            cursors[newest].next().map(|(_, row)| row)
        })
    }

    /// Returns the orders that changed after a serial, in the order of their last changes.
    pub fn changed_after(&self, serial: Serial) -> impl Iterator<Item = &Row> {
        // The greatest id excludes every order that changed under `serial` itself.
        let after = (Bound::Excluded((serial, OrderId(Serial(u64::MAX)))), Bound::Unbounded);
        self.by_revision.range(after).filter_map(|(_, id)| self.get(*id))
    }

    /// Returns the orders that changed at or after a log time, the last change first.
    pub fn changed_since(&self, time: LogTime) -> impl Iterator<Item = &Row> {
        // Log time never falls from one serial to the next, so the first older order ends the search.
        let rows = self.by_revision.iter().rev().filter_map(|(_, id)| self.get(*id));
        rows.take_while(move |row| row.updated_at >= time)
    }

    /// Returns the orders of an account that are unresolved, that wait for the venue's answer, or that are
    /// being canceled or amended.
    pub fn pending(&self, account: &AccountId) -> impl Iterator<Item = &Row> {
        let ids = self.by_account.get(account).into_iter().flat_map(|orders| &orders.pending);
        ids.filter_map(|id| self.get(*id))
    }

    /// Returns the symbols in which an account has orders in memory.
    pub fn symbols_in_use(&self, account: &AccountId) -> impl Iterator<Item = (&Symbol, &SymbolOrders)> {
        self.by_account.get(account).into_iter().flat_map(|orders| &orders.symbols)
    }

    /// Returns the orders in a symbol of an account that the venue has shown, and not closed.
    pub fn resting(&self, account: &AccountId, symbol: &Symbol) -> impl Iterator<Item = &Row> + use<'_> {
        let ids = self.symbol_orders(account, symbol).into_iter().flat_map(|orders| &orders.resting);
        ids.filter_map(|id| self.get(*id))
    }

    /// Returns the resting orders of an account that this cluster placed after the backup from which it was
    /// restored, and that no strategy has adopted.
    pub fn restored<'a>(&'a self, account: &'a AccountId) -> impl Iterator<Item = &'a Row> {
        let resting = self.symbols_in_use(account).flat_map(move |(symbol, _)| self.resting(account, symbol));
        resting.filter(|row| row.is_restored())
    }

    /// Returns the orders in a symbol of an account that the venue may still fill, the oldest first.
    pub fn open_in(&self, account: &AccountId, symbol: &Symbol) -> Vec<&Row> {
        let unanswered =
            self.pending(account).filter(|row| row.symbol() == symbol && row.end_at_venue().is_none());

        // An order can be both resting and pending. The map lists it once, and sorts by age.
        let by_id: BTreeMap<_, _> =
            self.resting(account, symbol).chain(unanswered).map(|row| (row.id, row)).collect();
        by_id.into_values().collect()
    }

    /// Returns the stop leg of an order's OCO list, or the order's own id if it is in none. The legs of an
    /// external list are linked only by the venue's id of the list.
    pub fn stop_leg_of(&self, order: &Order) -> OrderId {
        let Some(list) = order.list() else { return order.stop_leg() };

        // An external list without a resting stop-loss order has no stop leg, so the order stands for itself.
        let mut resting = self.resting(order.account(), order.symbol());
        let stop_leg = resting.find(|leg| leg.list() == Some(list) && leg.is_stop_loss());
        stop_leg.map_or(order.id, |stop| stop.id)
    }

    /// Returns the resting legs of an external order's list; none if it is in no list.
    pub fn legs_of<'a>(&'a self, order: &'a Order) -> impl Iterator<Item = &'a Row> {
        let resting = self.resting(order.account(), order.symbol());
        resting.filter(move |leg| leg.list().is_some() && leg.list() == order.list())
    }

    /// Returns whether an order is *resting*: the venue has shown it, and not closed it.
    pub fn is_resting(&self, order: &Order) -> bool {
        self.symbol_orders(order.account(), order.symbol())
            .is_some_and(|orders| orders.resting.contains(&order.id))
    }

    /// Returns the index of an account's orders in one symbol.
    fn symbol_orders(&self, account: &AccountId, symbol: &Symbol) -> Option<&SymbolOrders> {
        self.by_account.get(account)?.symbols.get(symbol)
    }

    /// Returns an order in memory by its idempotency key.
    pub fn by_key(&self, (strategy, key): &StrategyKey) -> Option<&Row> {
        self.get(self.by_key.get(strategy, key).next()?)
    }

    /// Returns an order by its name at the venue. If two orders claim the same name, returns the older one:
    /// no snapshot holds which of them claimed it first.
    pub fn by_venue_order_id(&self, name: &VenueName) -> Option<&Row> {
        self.claiming(name).next()
    }

    /// Returns all orders with this name at the venue, the oldest first. A venue that was reset uses names
    /// again.
    pub fn claiming(&self, name: &VenueName) -> impl Iterator<Item = &Row> + use<'_> {
        let (account, symbol, venue_id) = name;
        let ids = self.by_venue_order_id.get(&(account.clone(), symbol.clone()), venue_id);
        ids.filter_map(|id| self.get(id))
    }

    /// Returns the tombstone of an archived order by its key.
    pub fn tombstone(&self, key: &StrategyKey) -> Option<Tombstone> {
        self.tombstones.get(key)
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the time up to which settled orders may have gone to the history before their day was over,
    /// because the memory is full of them; `None` while it has room.
    pub fn archived_early_until(&self) -> Option<LogTime> {
        let (oldest_since, _) = self.first_settled()?;
        (self.settled_count() >= SETTLED_ORDERS_MAX).then_some(oldest_since)
    }

    pub fn settled_count(&self) -> usize {
        self.by_settled.len()
    }

    pub fn tombstone_count(&self) -> usize {
        self.tombstones.len()
    }

    /// Returns the held order that must be denied next, and when.
    pub(crate) fn next_hold_end(&self) -> Option<(LogTime, OrderId)> {
        self.by_hold.first().copied()
    }

    /// Returns the order that has been settled longest, and since when.
    pub(crate) fn first_settled(&self) -> Option<(LogTime, OrderId)> {
        self.by_settled.first().copied()
    }

    /// Inserts a new order, or replaces one that has changed.
    pub(crate) fn put(&mut self, row: Row) {
        let id = row.id;
        let after = Slot { digest: row.digest(), stage: Stage::of(&row), row };
        let before = self.rows.insert(id, after.clone());
        self.update_indexes(id, before.as_ref(), Some(&after));
    }

    /// Removes an order from the table and its indexes. It leaves no tombstone: the caller adds that.
    pub(crate) fn remove(&mut self, id: OrderId) -> Option<Row> {
        let before = self.rows.remove(&id)?;
        self.update_indexes(id, Some(&before), None);
        self.removed_bytes_max = self.removed_bytes_max.max(before.row.bytes());
        Some(before.row)
    }

    /// Replaces one version of an order by the next in the digest and in every index. A version is `None` if
    /// it is not in the table.
    fn update_indexes(&mut self, id: OrderId, before: Option<&Slot>, after: Option<&Slot>) {
        self.touched.note(&id);

        if let Some(Slot { row, digest, stage }) = before {
            self.sum.remove(digest.0);
            self.by_account.entry(row.account().clone()).or_default().remove(row);

            // Within one stage, the insertion below replaces the row.
            if after.is_none_or(|after| after.stage != *stage)
                && let Some(rows) = self.by_stage.get_mut(stage)
            {
                rows.remove(&id);
            }
        }
        if let Some(Slot { row, digest, stage }) = after {
            self.sum.add(digest.0);
            self.by_account.entry(row.account().clone()).or_default().add(row);
            self.by_stage.entry(*stage).or_default().insert(id, row.clone());
        }

        let versions = [before, after].map(|slot| slot.map(|slot| &*slot.row));
        move_in_index(&mut self.by_revision, id, versions.map(|order| Some(order?.revision)));
        move_in_index(&mut self.by_settled, id, versions.map(|order| order?.settled_at));
        move_in_index(&mut self.by_hold, id, versions.map(|order| order?.held_until));
        self.update_names(id, versions);
    }

    /// Updates the indexes of an order's key and of its names at the venue. They are the most costly to
    /// search, and few changes of an order affect them.
    fn update_names<'a>(&mut self, id: OrderId, [before, after]: [Option<&'a Order>; 2]) {
        let old_key = before.and_then(Order::strategy_key);
        let new_key = after.and_then(Order::strategy_key);
        if old_key != new_key {
            if let Some((strategy, key)) = old_key {
                self.by_key.remove(&strategy, key, id);
            }
            if let Some((strategy, key)) = new_key {
                assert!(self.by_key.get(&strategy, &key).next().is_none(), "a key belongs to one order");
                self.by_key.insert(strategy, key, id);
            }
        }

        let names = |order: Option<&'a Order>| order.into_iter().flat_map(venue_names);
        if names(before).ne(names(after)) {
            for (account, symbol, venue_id) in names(before) {
                self.by_venue_order_id.remove(&(account, symbol), venue_id, id);
            }
            for (account, symbol, venue_id) in names(after) {
                self.by_venue_order_id.insert((account, symbol), venue_id, id);
            }
        }
    }

    /// Adds the orders and the tombstones to the digest of the state.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        // A state without orders keeps the digest that it had before orders existed.
        if self.is_empty() && self.tombstones.len() == 0 && self.tombstones.watermarks.is_empty() {
            return;
        }

        hasher.bytes(b"orders").u64(self.rows.len() as u64).u128(self.sum.get());
        self.tombstones.feed(hasher);
    }
}

/// Moves an order in an index from its old key to its new one. A key is `None` if the index does not list
/// that version of the order.
fn move_in_index<K: Ord>(index: &mut BTreeSet<(K, OrderId)>, id: OrderId, [old, new]: [Option<K>; 2]) {
    if old == new {
        return;
    }

    if let Some(key) = old {
        index.remove(&(key, id));
    }
    if let Some(key) = new {
        index.insert((key, id));
    }
}

/// Returns every name that the venue or a bot has reported for the order; twice if both have.
fn venue_names(order: &Order) -> impl Iterator<Item = VenueName> {
    let ids = order.venue.venue_order_ids.iter().chain(order.hints.venue_order_ids.iter());
    ids.map(|id| (order.account().clone(), order.symbol().clone(), id.clone()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::orders::external::External;
    use crate::orders::order::Origin;

    /// Returns a version of one of three orders. Its fields have few values, so a change often keeps some.
    fn any_order() -> impl Strategy<Value = Order> {
        let any_time = || prop::option::of((0..2_u64).prop_map(LogTime::from_ms));
        let fields = (0..3_u64, 0..2_u64, any_time(), any_time(), any::<bool>());

        fields.prop_map(|(id, revision, settled_at, held_until, is_canceled)| {
            let external = External::new("a".parse().unwrap(), "BTCUSDT".parse().unwrap());
            let mut order = Order::new(OrderId(Serial(id)), Origin::External(external.into()), LogTime::ZERO);
            order.venue.ends.canceled = is_canceled;
            Order { revision: Serial(revision), settled_at, held_until, ..order }
        })
    }

    /// Checks the digest and the indexes of a table against its rows.
    fn check_indexes(orders: &Orders) {
        let sum = orders.iter().map(|row| row.digest().0).fold(0, u128::wrapping_add);
        assert_eq!(orders.sum.get(), sum);

        let by_revision: BTreeSet<_> = orders.iter().map(|row| (row.revision, row.id)).collect();
        let by_settled: BTreeSet<_> =
            orders.iter().filter_map(|row| Some((row.settled_at?, row.id))).collect();
        let by_hold: BTreeSet<_> = orders.iter().filter_map(|row| Some((row.held_until?, row.id))).collect();
        assert_eq!(orders.by_revision, by_revision);
        assert_eq!(orders.by_settled, by_settled);
        assert_eq!(orders.by_hold, by_hold);

        for (stage, rows) in &orders.by_stage {
            assert!(rows.values().eq(orders.iter().filter(|row| Stage::of(row) == *stage)), "{stage:?}");
        }
        assert_eq!(orders.by_stage.values().map(BTreeMap::len).sum::<usize>(), orders.len());
    }

    proptest! {
        #[test]
        fn indexes_follow_every_change(
            changes in prop::collection::vec((any_order(), prop::bool::weighted(0.2)), 1..20),
        ) {
            let mut orders = Orders::default();
            for (order, is_removal) in changes {
                if is_removal {
                    orders.remove(order.id);
                } else {
                    orders.put(order.into());
                }
                check_indexes(&orders);
            }
        }
    }
}
