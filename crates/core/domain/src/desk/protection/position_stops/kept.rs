//! The stops that stay when the cluster cancels the other orders of a position, for a kill switch or a lost
//! lease.
//!
//! A stop that stays must not sell much more than the position, so the choice is made again whenever the
//! position shrinks. On futures the venue enforces that, so every reducing stop is kept.
//!
//! The cluster must never cancel, under kept stops, an order that may be a protective stop because its terms
//! are not known yet. Such a stop stays, and is judged when they arrive.

use std::collections::{BTreeMap, BTreeSet};

use super::PositionStops;
use crate::desk::DeskView;
use crate::desk::protection::position_stops;
use crate::level;
use crate::orders::table::Row;
use crate::orders::{Order, OrderId, StopKind};
use crate::trading::{Market, PositionKey, Total};

impl PositionStops<'_> {
    /// Returns the oldest stops against the position that together do not exceed it, if all its other orders
    /// are canceled. A take-profit limits no loss, so it gets only what the stop-loss orders leave. An OCO
    /// list is in it with its stop leg.
    pub fn kept(&self) -> BTreeSet<OrderId> {
        self.kept_among(|_| true)
    }

    /// Returns the same for a cancel whose scope has only some orders of the position. The others stay, and
    /// use up the position first.
    pub(crate) fn kept_among(&self, is_in_scope: impl Fn(&Order) -> bool) -> BTreeSet<OrderId> {
        let Self { desk, key, .. } = *self;
        let mut open = self.open.clone();
        open.retain(|order| order.position_key() == *key && !position_stops::is_leaving(desk, order));

        // A stop cannot be judged before a query has shown its terms. At earlier levels the log never gets
        // them.
        let awaits_terms = |order: &&Row| {
            desk.clock.level >= level::PROTECTION && order.stop_kind() == Some(StopKind::Unknown)
        };
        let (unknown, open): (Vec<_>, Vec<_>) = open.into_iter().partition(awaits_terms);

        // Many futures bots omit `reduce_only`. With `protect_positions` such a stop stays as long as it
        // fits, as on Spot.
        let is_protected = desk.protects(key);
        let must_fit = |order: &&Row| order.market == Market::Spot || is_protected && !order.is_reducing();
        let (to_fit, futures): (Vec<_>, Vec<_>) = open.into_iter().partition(must_fit);
        let reducing =
            futures.into_iter().filter(|order| order.is_stop() && order.is_reducing() && is_in_scope(order));

        // The position can have moved to another strategy, and left its stops behind.
        let position =
            if is_protected { position_stops::current_holder(desk, key.clone()) } else { key.clone() };
        let mut stops = stops_within_position(desk, &position, to_fit, &is_in_scope);
        stops.extend(reducing.map(|order| order.id));
        stops.extend(unknown.into_iter().filter(|order| is_in_scope(order)).map(|order| order.id));
        stops
    }
}

/// Returns the stops in scope among the `open` orders of a position that together do not exceed it.
fn stops_within_position(
    desk: DeskView<'_>,
    key: &PositionKey,
    mut open: Vec<&Row>,
    is_in_scope: impl Fn(&Order) -> bool,
) -> BTreeSet<OrderId> {
    let side = desk.risk().closing_side(key);
    // The quantity that the stops can have together: the position, with an allowance for its fees.
    let protectable = desk.risk().protectable(key, side);
    open.retain(|order| order.side() == Some(side));

    // A list counts with its stop leg. That is the greater one until it trades, and then the venue ends
    // the target.
    let open_ids: BTreeSet<_> = open.iter().map(|order| order.id).collect();
    open.retain(|order| {
        let stop_leg = desk.orders.stop_leg_of(order);
        stop_leg == order.id || !open_ids.contains(&stop_leg)
    });

    // `false` sorts first: the orders that stay anyway, then stop-losses, then take-profits that may
    // trail by now, then the others. A stop that the venue has not confirmed may never have arrived, so
    // it must not displace one that has.
    open.sort_by_key(|order| {
        let rank = match order.stop_kind() {
            Some(StopKind::StopLoss | StopKind::Unknown) | None => 0,
            Some(StopKind::Unactivated) => 1,
            Some(StopKind::TakeProfit) => 2,
        };
        (is_in_scope(order), rank, !order.venue.is_alive())
    });

    // Each order takes its part of the position in turn. `committed` is the part that is taken.
    let mut stops = BTreeSet::new();
    let mut committed = Total::ZERO;
    let mut by_alternatives = BTreeMap::new();
    for order in open {
        let Some(exposure) = order.exposure().filter(|_| !order.is_by_hand()) else { continue };

        // A stop that is being moved counts once, and both its orders stay: either may be the one at the
        // venue.
        let counted: &mut Total =
            by_alternatives.entry(order.first_alternative().unwrap_or(order.id)).or_default();
        let added = Total::from(exposure.remaining).minus(*counted).max(Total::ZERO);

        if is_in_scope(order) {
            let fits = protectable > Total::ZERO && committed.plus(added) <= protectable;

            // A position that has shrunk keeps its only stop, as long as that would leave it nearer to
            // zero. It does if the stop is less than twice the position.
            let is_only_stop = order.may_be_stop_loss() && committed.is_zero() && desk.protects(key);
            let is_better_than_none = is_only_stop && added < protectable.plus(protectable);
            if !order.is_stop() || !(fits || is_better_than_none) {
                continue;
            }
            stops.insert(order.id);
        }
        committed = committed.plus(added);
        *counted = counted.plus(added);
    }
    stops
}
