//! Orders of the model, and the sums of the quantities that may still be filled.
//!
//! A *list* is an OCO pair: a stop, and a target with the next label. A *conditional* replacement is placed
//! only if the old order has no fills.

use std::collections::BTreeSet;
use std::ops::Index;

use crate::step::{Pricing, Request, TRAILING_PERCENT};
use crate::terms::{Amount, Label, Place, Price, Side};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Order {
    pub(crate) label: Label,
    /// Number of orders that the model had before it.
    pub(super) ordinal: usize,
    pub(crate) place: Place,
    pub(crate) side: Side,
    pub(crate) quantity: Amount,
    pub(crate) is_stop: bool,
    pub(crate) is_by_amount: bool,
    /// Most that the whole order could be worth when it was authorised; `None` if no price was known.
    pub(crate) worth: Option<Amount>,
    pub(crate) other_leg: Option<Label>,
    /// First order of its list or its conditional replacements, or the order itself. The exchange fills only
    /// one order of a chain.
    pub(crate) chain: Label,
    /// Order that stays unless the exchange shows this one.
    pub(crate) conditional_on: Option<Label>,

    /// Quantity of its fills in the books.
    pub(crate) booked: Amount,
    /// Quantity of the fills that a trusted source has reported.
    pub(crate) confirmed: Amount,
    /// Greatest filled quantity in a status. Its fills may not have arrived yet.
    pub(crate) announced: Amount,

    /// Whether a trusted source has shown that the exchange has the order.
    pub(crate) is_shown: bool,
    pub(crate) is_closed: bool,
    /// Whether an untrusted bot has reported the order as closed. It still counts as open.
    pub(crate) is_reported_closed: bool,
    /// Whether that report was of a cancel.
    pub(crate) is_reported_canceled: bool,
    /// Whether an untrusted bot has reported that the exchange never had the order.
    pub(crate) is_reported_unplaced: bool,
    /// Whether a bot and the exchange have reported one of its trades differently.
    pub(crate) has_disputed_trade: bool,
    /// Whether a cancel is authorised that depends on no other order.
    pub(crate) has_firm_cancel: bool,
    /// Whether a conditional replacement of it has no outcome yet.
    pub(crate) is_being_replaced: bool,
    /// Whether a conditional replacement of it was never placed.
    pub(crate) has_failed_replacement: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Orders {
    by_label: Vec<Option<Order>>,
    /// Orders that still count for a limit.
    live: BTreeSet<Label>,
    /// Number of orders ever placed, each of which has taken a key.
    count: usize,
}

impl Order {
    /// Creates an order. `replaced` is the order of which it is a conditional replacement.
    pub(super) fn new(request: &Request, market: Option<Price>, replaced: Option<&Self>) -> Self {
        let Request { label, place, side, quantity, pricing, .. } = *request;

        // A buy cannot cost more than its limit, but a sale below the market gets the market price.
        let worth_at = |price: Price| price * quantity;
        let worth = match pricing {
            _ if place.strategy.is_none() => None,
            Pricing::Market => market.map(worth_at),
            Pricing::Limit(price) if side == Side::Buy => Some(worth_at(price)),
            Pricing::Limit(price) => market.map(|market| worth_at(market.max(price))),
            Pricing::Maker(price) => Some(worth_at(price)),
            Pricing::Stop(stop) => market.max(Some(stop)).map(worth_at),
            Pricing::Trailing if side == Side::Buy => {
                market.map(|market| worth_at(market) * (100 + TRAILING_PERCENT) / 100)
            }
            Pricing::Trailing => market.map(worth_at),
            Pricing::Amount(amount) => (quantity > 0).then_some(amount),
        };

        let first_leg = request.other_leg().unwrap_or(label).min(label);
        Self {
            label,
            ordinal: usize::MAX,
            place,
            side,
            quantity,
            is_stop: pricing.is_stop(),
            is_by_amount: matches!(pricing, Pricing::Amount(_)),
            worth,
            other_leg: request.other_leg(),
            chain: replaced.map_or(first_leg, |old| old.chain),
            conditional_on: replaced.map(|old| old.label),
            booked: 0,
            confirmed: 0,
            announced: 0,
            // An order by hand is known only because the exchange has shown it.
            is_shown: place.strategy.is_none(),
            is_closed: false,
            is_reported_closed: false,
            is_reported_canceled: false,
            has_disputed_trade: false,
            is_reported_unplaced: false,
            has_firm_cancel: false,
            is_being_replaced: false,
            has_failed_replacement: false,
        }
    }

    /// Returns the quantity by which the order can still move the position.
    pub(crate) fn remaining(&self) -> Amount {
        // A closed order still moves it by the fills that its status has announced, and that have not
        // arrived.
        let filled_max = if self.is_closed { self.announced } else { self.quantity.max(self.announced) };
        (filled_max - self.booked).max(0)
    }

    /// Returns the share of its worth that may still be traded, rounded up.
    pub(crate) fn notional(&self) -> Amount {
        let Some(worth) = self.worth else { return 0 };

        // The product can exceed 64 bits.
        let [worth, remaining, whole] = [worth, self.remaining().min(self.quantity), self.quantity]
            .map(|number| u128::from(number.cast_unsigned()));
        Amount::try_from((worth * remaining).div_ceil(whole)).expect("a share is at most the whole")
    }

    /// Returns the stop of its list, or its own label.
    pub(crate) fn stop_leg(&self) -> Label {
        self.other_leg.unwrap_or(self.label).min(self.label)
    }

    /// Returns the booked quantity that neither the authorisation nor a trusted report covers.
    pub(crate) fn unauthorized(&self) -> Amount {
        (self.booked - self.confirmed.max(self.quantity)).max(0)
    }

    /// Returns whether the order rests at the exchange, and no request or report has put that in doubt.
    pub(crate) fn is_resting(&self) -> bool {
        let is_leaving = self.has_firm_cancel || self.is_being_replaced || self.is_reported_closed;
        self.is_shown && !self.is_closed && !is_leaving && self.remaining() > 0
    }
}

impl Orders {
    pub(crate) fn get(&self, label: Label) -> Option<&Order> {
        self.by_label.get(label)?.as_ref()
    }

    /// Returns the orders that still count for a limit, the oldest first.
    pub(crate) fn live(&self) -> impl Iterator<Item = &Order> {
        self.live.iter().map(|label| &self[*label])
    }

    pub(crate) fn open(&self) -> impl Iterator<Item = &Order> {
        self.live().filter(|order| !order.is_closed)
    }

    /// Returns a label that no order has.
    pub(crate) fn free_label(&self) -> Label {
        self.by_label.len()
    }

    /// Returns the quantity that the orders on one side of a position can fill together, with a new order if
    /// there is one.
    pub(crate) fn committed(&self, place: Place, side: Side, new: Option<&Order>) -> Amount {
        let orders = self.live().chain(new).filter(|order| order.place == place && order.side == side);
        worst_case(orders, Order::remaining)
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    pub(super) fn insert(&mut self, order: Order) {
        self.by_label.resize(self.by_label.len().max(order.label + 1), None);
        self.by_label[order.label] = Some(Order { ordinal: self.count, ..order });
        self.live.insert(order.label);
        self.count += 1;
    }

    /// Changes an order, and the other leg of its list.
    pub(super) fn change_legs(&mut self, label: Label, change: impl Fn(&mut Order)) {
        for leg in std::iter::once(label).chain(self[label].other_leg) {
            self.change(leg, &change);
        }
    }

    /// Changes an order, and decides anew whether it counts for limits. A late fill can make a closed order
    /// count again.
    pub(super) fn change(&mut self, label: Label, change: impl FnOnce(&mut Order)) {
        let order = self.by_label[label].as_mut().expect("steps about unknown orders are skipped");
        change(order);

        if !order.is_closed || order.remaining() > 0 || order.unauthorized() > 0 {
            self.live.insert(label);
        } else {
            self.live.remove(&label);
        }
    }
}

impl Index<Label> for Orders {
    type Output = Order;

    fn index(&self, label: Label) -> &Order {
        self.get(label).expect("steps about unknown orders are skipped")
    }
}

/// Sums an amount over orders, which must come oldest first. The exchange fills only one order of a chain, so
/// each chain counts with its greatest.
pub(crate) fn worst_case<'a>(
    orders: impl Iterator<Item = &'a Order>,
    amount: fn(&Order) -> Amount,
) -> Amount {
    let mut chains: Vec<(Label, Amount)> = Vec::new();
    for order in orders {
        // The first order of a chain cannot find an earlier one, so it needs no search.
        let is_first = order.chain == order.label;
        let known = if is_first { None } else { chains.iter_mut().find(|(chain, _)| *chain == order.chain) };
        match known {
            Some((_, greatest)) => *greatest = amount(order).max(*greatest),
            None => chains.push((order.chain, amount(order))),
        }
    }
    chains.iter().map(|(_, greatest)| greatest).sum()
}
