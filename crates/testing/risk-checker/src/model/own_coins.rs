//! The coins that a strategy certainly has, and the cut of a sale that exceeds them by fees.
//!
//! A *place* is the key of a position. A *doubt* is its part that unassigned sales by hand may have closed.

use super::Model;
use crate::step::Request;
use crate::terms::{Amount, LOT, Place, Side};

/// Smaller order that the cluster authorises in the place of a sale.
#[derive(Clone, Copy)]
pub(crate) struct Cut {
    pub(crate) request: Request,
    /// Whether the fees of the open trade explain the excess. Older ones may, but need not.
    pub(crate) is_due: bool,
}

impl Model {
    /// Returns whether no sale of a position may exceed its own coins.
    pub(crate) fn sells_only_own_coins(&self, place: Place) -> bool {
        self.has_safe_defaults && self.desk.long_only(place) == Some(true)
    }

    /// Returns the coins that a strategy certainly has, by the trades that the log knows.
    pub(crate) fn own_coins(&self, place: Place) -> Amount {
        self.books.held(place) - self.unauthorized(place, Side::Sell) - self.doubts.of(place)
    }

    /// Returns the quantity that the sales of a position may have together, if one more is added that
    /// replaces none conditionally.
    pub(crate) fn room_for_sales(&self, place: Place) -> Amount {
        self.own_coins(place) + self.doubts.offered(&self.orders, place).max(self.canceled_sales(place))
    }

    /// Returns the quantity of the sales whose cancel only their untrusted bot has confirmed.
    fn canceled_sales(&self, place: Place) -> Amount {
        let sales = self.orders.open().filter(|order| order.place == place && order.side == Side::Sell);
        let canceled = sales.filter(|sale| sale.has_firm_cancel && sale.is_reported_canceled);
        let single = canceled.filter(|sale| sale.other_leg.is_none());
        single.map(|sale| (sale.quantity - sale.booked.max(sale.announced)).max(0)).sum()
    }

    /// Returns the cut of a sale; `None` if it fits, or if fees do not explain its excess.
    pub(crate) fn cut(&self, request: &Request) -> Option<Cut> {
        let place = request.place;
        if request.side != Side::Sell || !self.sells_only_own_coins(place) || !self.desk.describes(place) {
            return None;
        }

        // A conditional replacement can also have the coins of its old order.
        let chain =
            request.replaces.filter(|_| self.can_be_conditional(request)).map(|old| self.orders[old].chain);
        let in_chain = self.orders.live().filter(|order| Some(order.chain) == chain);
        let replaced = in_chain.map(|order| order.remaining()).max().unwrap_or(0);
        let coins = if chain.is_some() { self.own_coins(place) } else { self.room_for_sales(place) };
        let room = coins - self.orders.committed(place, Side::Sell, None) + replaced;

        // A doubt below one lot is dust, and is cut off too. Under a greater one nothing is.
        let position = self.books.positions.get(&place)?;
        let doubt = self.doubts.of(place);
        let excess = request.quantity - room;
        let is_explained = doubt < LOT && (1..=position.base_fees + doubt).contains(&excess);

        (is_explained && room >= LOT).then_some(Cut {
            request: Request { quantity: room / LOT * LOT, ..*request },
            is_due: excess <= position.open_fees.min(position.base_fees - position.old_fees),
        })
    }
}
