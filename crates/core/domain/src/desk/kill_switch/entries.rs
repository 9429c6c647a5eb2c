//! Finds the open orders that `tenure stop` cancels: those that would open or enlarge a position.
//!
//! Suppose that a grid holds 1 BTC, bids at 99, and offers 0.5 each at 101, 102 and 103. The bid and the
//! offer at 103 are entries. The other two offers fit against the position, and stay.
//!
//! Nothing is stored, and the leader asks again in each round. So an offer goes as soon as a stop has closed
//! the position that it was for.

use std::collections::{BTreeMap, BTreeSet};

use super::{kept_stops, scope};
use crate::desk::{DeskView, protection};
use crate::orders::table::Row;
use crate::orders::{Order, OrderId, Side};
use crate::trading::{Holder, Market, PositionKey, Subject, Total};

/// Returns the open entries of a scope, also those on direct accounts, which the cluster cannot cancel.
pub fn entries_in<'a>(desk: DeskView<'a>, subject: &Subject) -> Vec<&'a Row> {
    let open = scope::unsettled_in(desk, subject).filter(|order| order.end_at_venue().is_none());
    let positions: BTreeSet<_> = open.map(|order| order.position_key()).collect();
    positions.iter().flat_map(|position| entries_of(desk, subject, position)).collect()
}

/// Returns the orders that the cluster must cancel for a suspension.
pub fn suspended_entries(desk: DeskView<'_>) -> impl Iterator<Item = &Row> {
    scopes_without_entries(desk).flat_map(move |subject| due_among(desk, subject, &entries_in(desk, subject)))
}

/// Returns whether an order is among the [`suspended_entries`].
pub fn is_suspended_entry(desk: DeskView<'_>, order: &Order) -> bool {
    scopes_without_entries(desk).any(|subject| {
        let entries = entries_of(desk, subject, &order.position_key());
        due_among(desk, subject, &entries).iter().any(|entry| entry.id == order.id)
    })
}

/// Returns the entries that the cluster can cancel now.
///
/// A stop-loss looks like an entry for as long as the log lacks the fill that it protects. So it waits for
/// the entries on the other side, until they are closed and their fills are booked. Of two stops on opposite
/// sides the older one goes first.
fn due_among<'a>(desk: DeskView<'a>, subject: &Subject, entries: &[&'a Row]) -> Vec<&'a Row> {
    let stop_of = |order: &Order| {
        desk.orders.get(desk.orders.stop_leg_of(order)).filter(|stop| stop.may_be_stop_loss())
    };
    let is_unbooked = |order: &&Row| order.end_at_venue().is_some() && !order.filled_quantity().is_zero();

    let must_wait = |stop: &Row| {
        let goes_first = |entry: &&Row| stop_of(entry).is_none_or(|other| other.id < stop.id);
        let unbooked = scope::unsettled_in(desk, subject).filter(is_unbooked);
        let mut awaited = entries.iter().copied().filter(goes_first).chain(unbooked);
        awaited.any(|other| other.side() != stop.side() && other.position_key() == stop.position_key())
    };

    let due = entries.iter().copied().filter(|entry| !stop_of(entry).is_some_and(must_wait));
    due.filter(|entry| desk.is_gateway_order(entry)).collect()
}

fn scopes_without_entries(desk: DeskView<'_>) -> impl Iterator<Item = &Subject> {
    let suspensions = desk.trading.switches.suspensions.iter();
    suspensions.filter(|(_, suspension)| suspension.cancels_entries).map(|(subject, _)| subject)
}

/// Returns the orders of a position that are in a scope, and neither protective stops nor exits.
fn entries_of<'a>(desk: DeskView<'a>, subject: &Subject, position: &PositionKey) -> Vec<&'a Row> {
    let mut open = desk.orders.open_in(&position.account, &position.symbol);
    open.retain(|order| order.position_key() == *position && !order.is_by_hand());

    let kept_stops = kept_stops::stops_to_keep(desk, subject, position);
    let stays_anyway = |order: &Order| {
        // The venue keeps a reducing futures order from opening a position. An order with unknown terms is
        // judged once a query has shown them.
        order.is_closing
            || (order.market == Market::Linear && order.is_reducing())
            || order.side().is_none()
            || kept_stops.contains(&desk.orders.stop_leg_of(order))
            || protection::gives_needed_cover(desk, order)
            || may_protect_unassigned(desk, order)
            || !scope::covers(&desk.trading.configuration, subject, order)
    };

    // `false` sorts first. An order that its bot is canceling must not displace the next one.
    open.sort_by_key(|order| (!stays_anyway(order), desk.has_firm_cancel(order), fill_priority(order)));

    let mut room = Room::of(desk, position);
    let mut entries = Vec::new();
    for order in open {
        if stays_anyway(order) || room.admits(order) {
            room.take(order);
        } else {
            entries.push(order);
        }
    }
    entries
}

/// Returns whether an order is, or is in a list with, a stop-loss for trades that no strategy has been given.
fn may_protect_unassigned(desk: DeskView<'_>, order: &Order) -> bool {
    let stop = desk.orders.get(desk.orders.stop_leg_of(order)).filter(|stop| stop.may_be_stop_loss());
    let Some(side) = stop.and_then(|stop| stop.side()) else { return false };

    let unassigned = [Holder::ByHand, Holder::Restored].map(|holder| order.position_key().held_by(holder));
    unassigned.iter().any(|key| desk.is_tradable(key) && desk.is_closed_by(key, side))
}

/// Returns a key by which the orders on one side sort as the market would fill them. An order without a limit
/// comes first.
fn fill_priority(order: &Order) -> Option<Total> {
    let price = Total::from(order.size()?.price);
    Some(if order.side() == Some(Side::Buy) { price.negated() } else { price })
}

/// The quantity that the orders against a position can have together.
///
/// The market either falls to the stop-losses or rises to the targets, so each kind has the whole position.
struct Room {
    side: Side,
    quantity: Total,
    /// The quantities that are taken: by whether the order is a stop-loss, then by the first of its
    /// alternatives. The venue fills only one of those, so they count with the greatest.
    taken: BTreeMap<bool, BTreeMap<OrderId, Total>>,
}

impl Room {
    fn of(desk: DeskView<'_>, position: &PositionKey) -> Self {
        let side = desk.risk().closing_side(position);

        // After a restore the log may still lack the trades that an exit is for.
        let is_unread = desk.trading.is_unread_since_recovery(&position.account, &position.symbol);
        let quantity = if is_unread { Total::TOO_LARGE } else { desk.risk().protectable(position, side) };
        Self { side, quantity, taken: BTreeMap::new() }
    }

    fn admits(&self, order: &Order) -> bool {
        let (group, remaining) = claim_of(order);
        let taken = self.taken.get(&order.may_be_stop_loss()).into_iter().flatten();
        let by_others: Total = taken.filter(|(other, _)| **other != group).map(|(_, taken)| *taken).sum();

        order.side() == Some(self.side)
            && self.quantity > Total::ZERO
            && by_others.plus(remaining) <= self.quantity
    }

    fn take(&mut self, order: &Order) {
        if order.side() == Some(self.side) {
            let (group, remaining) = claim_of(order);
            let taken = self.taken.entry(order.may_be_stop_loss()).or_default().entry(group).or_default();
            *taken = remaining.max(*taken);
        }
    }
}

/// Returns the first of an order's alternatives, and the quantity that the order can still fill.
fn claim_of(order: &Order) -> (OrderId, Total) {
    let remaining = order.exposure().map_or(Total::ZERO, |exposure| exposure.remaining.into());
    (order.first_alternative().unwrap_or(order.id), remaining)
}
