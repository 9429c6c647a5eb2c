//! The order book of one market: bids and asks in price-time priority.
//!
//! It contains only active orders: pending stops stay outside until they trigger. The book records each
//! change of a level, from which the depth stream is built.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rust_decimal::Decimal;

use super::order::{Order, Side};

/// The ids of the resting orders at each price. The market stores the orders themselves.
#[derive(Clone, Debug, Default)]
pub(crate) struct Book {
    bids: BTreeMap<Decimal, VecDeque<u64>>,
    asks: BTreeMap<Decimal, VecDeque<u64>>,
    /// Levels that have changed since the last [`Book::take_changed`].
    changed: BTreeSet<(Side, Decimal)>,
    /// Increases by one with every change.
    update_id: u64,
}

impl Book {
    /// Adds an order behind all others at its price.
    pub(crate) fn insert(&mut self, order: &Order) {
        self.side_mut(order.side).entry(order.price).or_default().push_back(order.id);
        self.touch(order);
    }

    /// Removes an order from its price level. Does nothing for an order that is not in the book, such as a
    /// pending stop.
    pub(crate) fn remove(&mut self, order: &Order) {
        let side = self.side_mut(order.side);
        let Some(level) = side.get_mut(&order.price) else { return };

        let count_before = level.len();
        level.retain(|id| *id != order.id);
        let was_in_book = level.len() < count_before;

        if level.is_empty() {
            side.remove(&order.price);
        }
        if was_in_book {
            self.touch(order);
        }
    }

    /// Records a change of the quantity at the order's price.
    pub(crate) fn touch(&mut self, order: &Order) {
        self.changed.insert((order.side, order.price));
        self.update_id += 1;
    }

    /// Returns the price levels of a side, best price first.
    pub(crate) fn levels(&self, side: Side) -> Box<dyn Iterator<Item = (Decimal, &VecDeque<u64>)> + '_> {
        match side {
            Side::Buy => Box::new(self.bids.iter().rev().map(|(price, ids)| (*price, ids))),
            Side::Sell => Box::new(self.asks.iter().map(|(price, ids)| (*price, ids))),
        }
    }

    pub(crate) fn best(&self, side: Side) -> Option<Decimal> {
        self.levels(side).next().map(|(price, _)| price)
    }

    pub(crate) fn update_id(&self) -> u64 {
        self.update_id
    }

    /// Continues with update ids above `until`.
    pub(crate) fn skip_ids(&mut self, until: u64) {
        self.update_id = until;
    }

    /// Returns the levels that have changed since the last call.
    pub(crate) fn take_changed(&mut self) -> BTreeSet<(Side, Decimal)> {
        std::mem::take(&mut self.changed)
    }

    /// Returns the ids of the orders at a price, in time priority.
    pub(crate) fn ids_at(&self, side: Side, price: Decimal) -> impl Iterator<Item = u64> + '_ {
        let side = match side {
            Side::Buy => &self.bids,
            Side::Sell => &self.asks,
        };
        side.get(&price).into_iter().flatten().copied()
    }

    fn side_mut(&mut self, side: Side) -> &mut BTreeMap<Decimal, VecDeque<u64>> {
        match side {
            Side::Buy => &mut self.bids,
            Side::Sell => &mut self.asks,
        }
    }
}
