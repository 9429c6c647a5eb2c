//! Unassigned sales by hand, and the part of each position that they put in *doubt*.
//!
//! A sale counts against the *exposed* coins, which a strategy held at its time, and a purchase by hand
//! offsets nothing. *Earlier* orders were authorised before it, and sell exposed coins. A *place* is the key
//! of a position.

use std::collections::{BTreeMap, BTreeSet};

use super::books::Books;
use super::orders::{Order, Orders, worst_case};
use crate::terms::{Amount, Place, Side};

#[derive(Clone, Debug, Default)]
pub(super) struct Doubts {
    /// Unassigned sales, by the place of the trades by hand.
    sales: BTreeMap<Place, Sales>,
    of_positions: BTreeMap<Place, Doubt>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Doubt {
    quantity: Amount,
    exposed: Amount,
}

#[derive(Clone, Copy, Debug, Default)]
struct Sales {
    quantity: Amount,
    /// Time of the last one at the exchange.
    last_ms: i64,
    /// Number of orders before the last one.
    earlier_orders: usize,
    /// Whether one of those has sold coins in doubt since.
    is_repeated: bool,
}

impl Doubts {
    pub(super) fn of(&self, place: Place) -> Amount {
        self.of_positions.get(&place).map_or(0, |doubt| doubt.quantity)
    }

    /// Returns the part of a doubt that earlier sales still offer, so that it leaves a later purchase alone.
    pub(super) fn offered(&self, orders: &Orders, place: Place) -> Amount {
        let Doubt { quantity, exposed } = self.of_positions.get(&place).copied().unwrap_or_default();
        let earlier = orders.open().filter(|order| order.place == place && self.is_earlier_sale(order));
        quantity - (exposed - worst_case(earlier, Order::remaining)).clamp(0, quantity)
    }

    /// Returns the sum of the unassigned sales in the symbol of a position.
    pub(super) fn sold_by_hand(&self, place: Place) -> Amount {
        self.sales.get(&place.by_hand()).map_or(0, |sales| sales.quantity)
    }

    /// Returns the places of the sales by hand whose coins an earlier order may have sold again.
    pub(super) fn repeated(&self) -> impl Iterator<Item = Place> {
        self.sales.iter().filter(|(_, sales)| sales.is_repeated).map(|(place, _)| *place)
    }

    /// Follows a sale by hand, which the books have already. `bought_later` returns the coins of a position
    /// that it cannot have taken.
    pub(super) fn sell_by_hand(
        &mut self,
        (books, orders): (&Books, &Orders),
        by_hand: Place,
        (sold, at_ms): (Amount, i64),
        bought_later: impl Fn(Place) -> Amount,
    ) {
        let sales = self.sales.entry(by_hand).or_default();
        let last_ms = sales.last_ms.max(at_ms);
        *sales = Sales { quantity: sales.quantity + sold, last_ms, earlier_orders: orders.count(), ..*sales };

        for place in self.positions_beside(books, by_hand) {
            let exposed = books.held(place);
            let quantity = (self.of(place) + sold).min(exposed - bought_later(place)).max(self.of(place));
            self.set(books, place, Doubt { quantity, exposed });
        }
    }

    /// Follows a fill of a strategy's sale, which the books have already.
    pub(super) fn sell(&mut self, books: &Books, order: &Order, sold: Amount) {
        if let Some(&doubt) = self.of_positions.get(&order.place).filter(|_| self.is_earlier_sale(order)) {
            self.set(books, order.place, Doubt { exposed: doubt.exposed - sold, ..doubt });

            let is_repeated = self.of(order.place) < doubt.quantity;
            self.sales.entry(order.place.by_hand()).and_modify(|sales| sales.is_repeated |= is_repeated);
        }
    }

    /// Follows a purchase of a strategy. Its report can arrive after that of a later sale by hand.
    pub(super) fn buy(&mut self, books: &Books, place: Place, quantity: Amount, at_ms: i64) {
        if self.sales.get(&place.by_hand()).is_some_and(|sales| at_ms < sales.last_ms) {
            self.change(books, place, quantity);
        }
    }

    /// Follows the assignment of trades by hand to a position, which the books have already.
    pub(super) fn assign(&mut self, books: &Books, place: Place, sold: Amount) {
        let by_hand = place.by_hand();
        self.change(books, place, -sold.max(0));

        let left = if books.position(by_hand) == 0 { 0 } else { self.sold_by_hand(place) - sold.max(0) };
        match self.sales.get_mut(&by_hand) {
            Some(sales) if left > 0 => sales.quantity = left,
            _ => _ = self.sales.remove(&by_hand),
        }
        for place in self.positions_beside(books, by_hand) {
            self.follow_position(books, place);
        }
    }

    /// Keeps a doubt within its position, so that a later purchase is free of it.
    pub(super) fn follow_position(&mut self, books: &Books, place: Place) {
        self.change(books, place, 0);
    }

    fn is_earlier_sale(&self, order: &Order) -> bool {
        let sales = self.sales.get(&order.place.by_hand());
        order.side == Side::Sell && sales.is_some_and(|sales| order.ordinal < sales.earlier_orders)
    }

    fn positions_beside(&self, books: &Books, by_hand: Place) -> BTreeSet<Place> {
        let known = books.positions.keys().chain(self.of_positions.keys());
        known.copied().filter(|place| place.by_hand() == by_hand && *place != by_hand).collect()
    }

    /// Adds exposed coins that are in doubt, or takes them away.
    fn change(&mut self, books: &Books, place: Place, change: Amount) {
        let Doubt { quantity, exposed } = self.of_positions.get(&place).copied().unwrap_or_default();
        self.set(books, place, Doubt { quantity: quantity + change, exposed: exposed + change });
    }

    fn set(&mut self, books: &Books, place: Place, doubt: Doubt) {
        let exposed = doubt.exposed.min(books.held(place));
        let quantity = doubt.quantity.min(exposed).min(self.sold_by_hand(place));
        if quantity > 0 && place.strategy.is_some() {
            self.of_positions.insert(place, Doubt { quantity, exposed });
        } else {
            self.of_positions.remove(&place);
        }
    }
}
