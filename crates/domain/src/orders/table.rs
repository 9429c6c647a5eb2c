//! Table of the orders in memory, with an index for each way to find one. Only `state/orders.rs` changes orders in it.
//!
//! `State` reads the table for each request and report, and the API for each list. `state/orders.rs` refuses orders beyond the
//! limit, so the table is never full. A second order with the same key panics, which ends the process.
//!
//! Invariants of [`Orders`]:
//! * Every order is in its indexes as long as it is in the table, and no longer.
//! * An idempotency key belongs to one order or to one tombstone, never to both.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use crate::change_tracker::ChangeTracker;
use crate::digest::{Hasher, Sum};
use crate::orders::by_account::{AccountOrders, SymbolOrders};
use crate::orders::id::OrderId;
use crate::orders::order::Order;
use crate::orders::status::{self, Status};
use crate::orders::tombstone::{StrategyKey, Tombstone, Tombstones};
use crate::{AccountId, LogTime, Serial, Symbol, VenueOrderId};

/// Order in the table, shared with readers in the background.
pub type Row = Arc<Order>;

/// Part of an order's status that depends neither on the term nor on the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stage {
    /// Terminal status; `None` while the order is not closed.
    pub end: Option<Status>,
    /// No more reports are expected.
    pub is_settled: bool,
}

impl Stage {
    pub fn of(order: &Order) -> Self {
        Self { end: status::end(order, &order.evidence()), is_settled: order.settled_at.is_some() }
    }
}

/// Name of an order at its venue.
pub type VenueName = (AccountId, Symbol, VenueOrderId);

/// All orders in memory, and the tombstones of archived ones.
#[derive(Clone, Debug, Default)]
pub struct Orders {
    rows: BTreeMap<OrderId, Row>,
    by_key: BTreeMap<StrategyKey, OrderId>,
    by_venue_order_id: BTreeSet<(VenueName, OrderId)>,
    by_revision: BTreeSet<(Serial, OrderId)>,
    by_settled: BTreeSet<(LogTime, OrderId)>,
    by_stage: BTreeMap<Stage, BTreeMap<OrderId, Row>>,
    by_hold: BTreeSet<(LogTime, OrderId)>,
    by_account: BTreeMap<AccountId, AccountOrders>,
    sum: Sum,
    pub(crate) touched: ChangeTracker<OrderId>,
    pub(crate) tombstones: Tombstones,
}

impl Orders {
    pub fn get(&self, id: OrderId) -> Option<&Row> {
        self.rows.get(&id)
    }

    /// Returns the orders by id, which is the order in which they were recorded.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Row> {
        self.rows.values()
    }

    /// Returns the orders with lower ids and a wanted stage, the newest first.
    pub fn before(&self, id: OrderId, wanted: impl Fn(Stage) -> bool) -> impl Iterator<Item = &Row> {
        let wanted = self.by_stage.iter().filter(|(stage, _)| wanted(**stage));
        let mut ways: Vec<_> = wanted.map(|(_, rows)| rows.range(..id).rev().peekable()).collect();
        std::iter::from_fn(move || {
            let newest = ways.iter_mut().map(|rows| rows.peek().map(|(id, _)| **id)).enumerate();
            let (at, _) = newest.max_by_key(|(_, id)| *id)?;
            ways[at].next().map(|(_, row)| row)
        })
    }

    /// Returns the orders that changed after a serial, in the order of their last changes.
    pub fn changed_after(&self, serial: Serial) -> impl Iterator<Item = &Row> {
        let after = (Bound::Excluded((serial, OrderId(Serial(u64::MAX)))), Bound::Unbounded);
        self.by_revision.range(after).filter_map(|(_, id)| self.rows.get(id))
    }

    /// Returns the orders that changed at or after a log time, the last change first.
    pub fn changed_since(&self, time: LogTime) -> impl Iterator<Item = &Row> {
        let rows = self.by_revision.iter().rev().filter_map(|(_, id)| self.rows.get(id));
        rows.take_while(move |row| row.updated_at >= time)
    }

    /// Returns the orders of an account that are unresolved, that wait for the venue's answer, or that are being canceled.
    pub fn pending(&self, account: &AccountId) -> impl Iterator<Item = &Row> {
        self.by_account.get(account).into_iter().flat_map(|it| &it.pending).filter_map(|id| self.rows.get(id))
    }

    /// Returns the symbols in which an account has orders in memory.
    pub fn symbols_in_use(&self, account: &AccountId) -> impl Iterator<Item = (&Symbol, &SymbolOrders)> {
        self.by_account.get(account).into_iter().flat_map(|it| &it.symbols)
    }

    /// Returns the orders in a symbol of an account that the venue has shown, and not closed.
    pub fn resting(&self, account: &AccountId, symbol: &Symbol) -> impl Iterator<Item = &Row> + use<'_> {
        let symbol = self.by_account.get(account).and_then(|it| it.symbols.get(symbol));
        symbol.into_iter().flat_map(|it| &it.resting).filter_map(|id| self.rows.get(id))
    }

    /// Returns the orders in a symbol of an account that the venue may still fill, the oldest first.
    pub fn open_in(&self, account: &AccountId, symbol: &Symbol) -> Vec<&Row> {
        let unanswered =
            self.pending(account).filter(|row| row.symbol() == symbol && row.end_at_venue().is_none());
        let by_id: BTreeMap<_, _> =
            self.resting(account, symbol).chain(unanswered).map(|row| (row.id, row)).collect();
        by_id.into_values().collect()
    }

    /// Returns whether the venue has shown an order, and not closed it.
    pub fn is_resting(&self, order: &Order) -> bool {
        let symbol = self.by_account.get(order.account()).and_then(|it| it.symbols.get(order.symbol()));
        symbol.is_some_and(|it| it.resting.contains(&order.id))
    }

    pub fn by_key(&self, key: &StrategyKey) -> Option<&Row> {
        self.rows.get(self.by_key.get(key)?)
    }

    /// Returns an order by its name at the venue. If two orders claim the same name, returns the older one: no snapshot holds
    /// which of them claimed it first.
    pub fn by_venue_order_id(&self, name: &VenueName) -> Option<&Row> {
        self.claiming(name).next()
    }

    /// Returns all orders with this name at the venue, the oldest first. A venue that was reset uses names again.
    pub fn claiming(&self, name: &VenueName) -> impl Iterator<Item = &Row> + use<'_> {
        let [first, last] = [0, u64::MAX].map(|serial| (name.clone(), OrderId(Serial(serial))));
        self.by_venue_order_id.range(first..=last).filter_map(|(_, id)| self.rows.get(id))
    }

    /// Returns the tombstone of an archived order by its key.
    pub fn tombstone(&self, key: &StrategyKey) -> Option<&Tombstone> {
        self.tombstones.get(key)
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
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
        if let Some(before) = self.rows.remove(&row.id) {
            self.unlink(&before);
        }
        self.link(&row);
        self.rows.insert(row.id, row);
    }

    pub(crate) fn remove(&mut self, id: OrderId) -> Option<Row> {
        let row = self.rows.remove(&id)?;
        self.unlink(&row);
        Some(row)
    }

    fn link(&mut self, order: &Row) {
        self.touched.note(&order.id);
        self.sum.add(order.digest().0);
        self.by_revision.insert((order.revision, order.id));
        self.by_settled.extend(order.settled_at.map(|at| (at, order.id)));
        self.by_stage.entry(Stage::of(order)).or_default().insert(order.id, order.clone());
        self.by_account.entry(order.account().clone()).or_default().add(order);
        self.by_hold.extend(order.held_until.map(|until| (until, order.id)));
        if let Some(key) = order.strategy_key() {
            let before = self.by_key.insert(key, order.id);
            assert!(before.is_none(), "a key belongs to one order");
        }
        for name in venue_names(order) {
            self.by_venue_order_id.insert((name, order.id));
        }
    }

    fn unlink(&mut self, order: &Order) {
        self.touched.note(&order.id);
        self.sum.remove(order.digest().0);
        self.by_revision.remove(&(order.revision, order.id));
        order.settled_at.map(|at| self.by_settled.remove(&(at, order.id)));
        self.by_stage.get_mut(&Stage::of(order)).map(|rows| rows.remove(&order.id));
        self.by_account.entry(order.account().clone()).or_default().remove(order);
        order.held_until.map(|until| self.by_hold.remove(&(until, order.id)));
        if let Some(key) = order.strategy_key() {
            self.by_key.remove(&key);
        }
        for name in venue_names(order) {
            self.by_venue_order_id.remove(&(name, order.id));
        }
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        // A state without orders keeps the digest that it had before orders existed.
        if self.is_empty() && self.tombstones.len() == 0 && self.tombstones.watermarks.is_empty() {
            return;
        }
        hasher.bytes(b"orders").u64(self.rows.len() as u64).u128(self.sum.get());
        self.tombstones.feed(hasher);
    }
}

fn venue_names(order: &Order) -> impl Iterator<Item = VenueName> {
    let ids = order.venue.venue_order_ids.union(&order.hints.venue_order_ids);
    ids.map(|id| (order.account().clone(), order.symbol().clone(), id.clone()))
}
