//! The sale with which a flatten closes a spot position: its quantity, and the stops that lock its coins.
//!
//! Unless the flatten is that of one strategy, a sale must never take the account's position below zero.
//! Example: one strategy is long 5, and another is short 2. The flatten sells 3, because the other 2 would
//! come from the holdings.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::desk::DeskView;
use crate::level;
use crate::orders::{Order, OrderId, Side};
use crate::trading::exit::excess_max;
use crate::trading::{Holder, PositionKey, Subject, Total};

/// Limits on the sale of one position.
#[derive(Clone, Debug)]
pub struct FlattenSale {
    /// Quantity that the strategy can sell while all stops stay.
    pub unlocked: Total,
    /// Quantity that it can sell once the `stops` are canceled.
    pub held: Total,
    /// Stops that lock the difference, each with the position that it protects.
    pub stops: BTreeMap<OrderId, PositionKey>,
}

/// Returns what a flatten may sell of a spot position: what the strategy holds after fees, less its open
/// and unknown sales, the sales that nobody has assigned, and the coins that have left through another
/// symbol.
pub fn flatten_sale(desk: DeskView<'_>, subject: &Subject, key: &PositionKey) -> FlattenSale {
    let mass_cancel = desk.trading.switches.mass_cancels.get(subject);
    let kept = mass_cancel.into_iter().flat_map(|mass_cancel| &mass_cancel.kept_stops);
    sale_beside_stops(desk, key, kept.copied())
}

/// Returns the quantity that a flatten would find to sell, if it began now and canceled the open sales.
pub fn forecast_sale(
    desk: DeskView<'_>,
    key: &PositionKey,
    protective_stops: impl Iterator<Item = OrderId>,
) -> Total {
    // The strategy's own stops are among its open sales, which are added back below.
    let is_restored = |id: &OrderId| desk.orders.get(*id).is_some_and(|stop| stop.is_restored());
    let sale = sale_beside_stops(desk, key, protective_stops.filter(is_restored));
    sale.held.plus(desk.exposures.own(key).sell).max(Total::ZERO)
}

/// Returns the limits on the sale of a position, given the stops that the kill switch has `kept`.
fn sale_beside_stops(
    desk: DeskView<'_>,
    key: &PositionKey,
    kept: impl Iterator<Item = OrderId>,
) -> FlattenSale {
    let mut kept: Vec<&Order> = kept.filter_map(|id| desk.orders.get(id)).map(|row| &**row).collect();
    kept.retain(|stop| stop.side() == Some(Side::Sell) && !stop.flags().forgotten);
    let held_by =
        |holder: PositionKey| kept.iter().copied().filter(move |stop| stop.position_key() == holder);

    // The stops that can lock this position's coins are the restored ones and its own.
    let mut stops = assign_restored_stops(desk, key, held_by(key.held_by(Holder::Restored)).collect());
    stops.extend(held_by(key.clone()).map(|stop| (stop.id, key.clone())));

    // A stop that is being moved is two orders, of which the venue fills at most one. Only the greater
    // one counts.
    let mut locked = BTreeMap::new();
    for stop in kept.iter().filter(|stop| stops.contains_key(&stop.id)) {
        let greatest: &mut Total = locked.entry(stop.first_alternative().unwrap_or(stop.id)).or_default();
        *greatest = open_quantity(stop).max(*greatest);
    }

    let unlocked = unlocked(desk, key);
    let held = unlocked.plus(locked.into_values().sum()).min(desk.trading.held(key));
    FlattenSale { unlocked, held, stops }
}

/// Returns the restored stops in a symbol that fit a strategy's position, under which they could be
/// placed again. The others protect restored trades, which no flatten closes.
fn assign_restored_stops(
    desk: DeskView<'_>,
    key: &PositionKey,
    mut stops: Vec<&Order>,
) -> BTreeMap<OrderId, PositionKey> {
    // A stop can have the size of its position with an allowance for fees, less the strategy's own open
    // sales.
    let mut room_by_holder = BTreeMap::new();
    for (holder, _) in PositionKey::rows_in(&desk.trading.counters.positions, &key.account, &key.symbol) {
        let held = desk.trading.held(holder);
        if holder.holder != Holder::ByHand {
            // The open sales of the restored holder include the stops that are being assigned.
            let selling = holder.holder.strategy().map_or(Total::ZERO, |_| desk.exposures.own(holder).sell);
            room_by_holder.insert(holder, held.plus(excess_max(held)).minus(selling));
        }
    }

    // Best fit: the greatest stop first, each to the holder with the least room that is enough.
    stops.sort_by_key(|stop| Reverse(open_quantity(stop)));
    let mut assigned = BTreeMap::new();
    for stop in stops {
        let fitting = room_by_holder.iter_mut().filter(|(_, room)| **room >= open_quantity(stop));
        let Some((holder, room)) = fitting.min_by_key(|(_, room)| **room) else { continue };

        *room = room.minus(open_quantity(stop));
        if holder.holder.strategy().is_some() {
            assigned.insert(stop.id, (*holder).clone());
        }
    }
    assigned
}

/// Returns the coins of a spot position that no open sale needs. Below zero, the open sales exceed the
/// position.
pub(crate) fn unlocked(desk: DeskView<'_>, key: &PositionKey) -> Total {
    let held = desk.risk().certainly_held(key);
    if desk.clock.level < level::PROTECTION {
        return held;
    }

    // `certainly_held` has subtracted all open restored sales. They take the coins of restored trades
    // first, so that part is added back.
    let restored = key.held_by(Holder::Restored);
    held.plus(desk.exposures.own(&restored).sell.min(desk.trading.quantity(&restored)).max(Total::ZERO))
}

/// Returns the limit that the account's position sets for a sale; `None` if the flatten of this scope has
/// none. `planned` has the sales that the leader has chosen, and that are no open orders yet.
pub fn sale_limit(
    desk: DeskView<'_>,
    subject: &Subject,
    key: &PositionKey,
    planned: &BTreeMap<PositionKey, Total>,
) -> Option<Total> {
    let is_limited = desk.clock.level >= level::PROTECTION && !matches!(subject, Subject::Strategy(_));
    is_limited.then(|| net_position(desk, key, planned))
}

/// Returns the account's position after the open and the `planned` sales of flattens: that in the symbol,
/// or that in all symbols of its coin if it is smaller.
fn net_position(desk: DeskView<'_>, key: &PositionKey, planned: &BTreeMap<PositionKey, Total>) -> Total {
    let coin = desk.trading.base_of(key);
    let mut in_symbol = Total::ZERO;
    let mut elsewhere = Total::ZERO;

    for other in desk.trading.position_keys().filter(|other| other.account == key.account) {
        let left = || {
            let selling = closing_quantity(desk, other).plus(planned.get(other).copied().unwrap_or_default());
            desk.trading.held(other).minus(selling)
        };

        if other.symbol == key.symbol {
            in_symbol = in_symbol.plus(left());
        } else if other.holder != Holder::ByHand && desk.trading.base_of(other) == coin {
            elsewhere = elsewhere.plus(left());
        }
    }

    // A short position in another symbol of the coin has sold some of these coins. A long one there adds
    // nothing.
    in_symbol.plus(elsewhere.min(Total::ZERO))
}

/// Returns the quantity of a position's open closing orders.
pub(super) fn closing_quantity(desk: DeskView<'_>, key: &PositionKey) -> Total {
    let open = desk.orders.open_in(&key.account, &key.symbol).into_iter();
    let closing = open.filter(|order| order.is_closing && !order.is_stop() && order.position_key() == *key);
    closing.map(|order| open_quantity(order)).sum()
}

fn open_quantity(order: &Order) -> Total {
    order.open_quantity().unwrap_or_default().into()
}
