//! Keeps the way out of a position open: finds the [`Waivers`] that its stops and exits have earned.
//!
//! The table in [`controls`](crate::trading::controls) says which control each waiver passes.

use super::{Counted, PositionStops, allowance, position_stops};
use crate::desk::DeskView;
use crate::level;
use crate::limits::ADMITTED_STOP_DISTANCE_BPS_MIN;
use crate::orders::table::Row;
use crate::orders::{Intent, Order, OrderId, PositionSide, Side, Status, StopKind, TermAndTime, TimeInForce};
use crate::trading::check::Checked;
use crate::trading::exit::closed_by;
use crate::trading::protection::StopEnd;
use crate::trading::{CheckContext, Holder, Market, Overlap, PositionKey, Total, Waivers};

/// Runs the check of a new order, and once more with its waivers if that fails. Most orders pass, and pay
/// nothing for them. `replaced` is the order that it replaces.
pub(crate) fn check_with_waivers(
    desk: DeskView<'_>,
    (intent, overlap): (&Intent, Overlap),
    replaced: Option<&Order>,
    request: &CheckContext<'_>,
    check: impl Fn(&CheckContext<'_>) -> Checked,
) -> Checked {
    check(request).or_else(|reasons| {
        let mut waivers = waivers(desk, intent, None, request);

        // Only an additional stop passes a switch. A replacement would take the old one away first.
        waivers.missing_stop &= overlap == Overlap::None;

        // The replacement of a standing stop uses up no pass, so one could admit it for ever.
        let replaces_stop = replaced.is_some_and(|old| position_stops::is_standing_stop(desk, old));
        if !replaces_stop && allowance::pass_for(desk, intent).is_some() {
            waivers.allowance = true;
            waivers.successor = true;
        }

        if waivers == Waivers::default() {
            Err(reasons)
        } else {
            check(&CheckContext { waivers, ..*request })
        }
    })
}

/// Returns the waivers that an order has even without a pass. `id` is set
/// once the order is authorised.
pub(crate) fn waivers(
    desk: DeskView<'_>,
    intent: &Intent,
    id: Option<OrderId>,
    request: &CheckContext<'_>,
) -> Waivers {
    let key = PositionKey::of(intent);
    if !desk.protects(&key) {
        return Waivers::default();
    }

    let present = TermAndTime { term: request.term, now: request.now };
    Waivers {
        missing_stop: is_resting_stop(desk, intent, request.wall_ms)
            && fits_uncovered_part(desk, &key, intent, id),
        // A strategy sends one exit at a time to a failing venue. An authorised one has had its turn.
        only_exit: id.is_some() || !has_exit_in_flight(desk, intent, present),
        allowance: allowance::allowance_wait_ms(desk, &intent.strategy) == 0,
        protected: true,
        // After a restore the bot may have canceled a restored stop, whose position is not its own yet.
        successor: lacks_successor(desk, &key, intent.side)
            || lacks_successor(desk, &key.held_by(Holder::Restored), intent.side),
        no_stop: reverses_without_stop(desk, intent),
    }
}

/// Returns whether an order could reverse a futures position, and no stop on its side is open. A stop that is
/// being canceled can still be filled, so it counts, as does one whose terms are unknown.
pub(crate) fn reverses_without_stop(desk: DeskView<'_>, intent: &Intent) -> bool {
    let is_stop = |order: &&Row| {
        order.stop_kind().is_some_and(|kind| kind != StopKind::TakeProfit)
            && order.side() == Some(intent.side)
            && !super::is_safety_stop(order)
    };
    desk.clock.level >= level::REVERSALS_WITHOUT_STOPS
        && desk.risk().limits_reversals(intent)
        && !desk.orders.open_in(&intent.account, &intent.symbol).iter().any(is_stop)
}

/// Returns whether a position's stop on this side has ended or is being canceled, and other stops do not
/// cover the position, not even unconfirmed ones.
fn lacks_successor(desk: DeskView<'_>, key: &PositionKey, side: Side) -> bool {
    let watch = desk.trading.protection.watches.get(key).filter(|watch| watch.side == side);
    let ended = watch.and_then(|watch| watch.ended_stop);

    ended.is_some_and(|stop| stop.end != StopEnd::Moved)
        && !PositionStops::of(desk, key).is_covered_by(Counted::All)
}

/// Returns whether an authorised order may be sent although failed requests have opened the venue's
/// circuit breaker.
pub fn passes_failed_breaker(desk: DeskView<'_>, order: &Order) -> bool {
    // The cluster has made such an order itself, for a flatten. Its Spot sale must wait: the stop is
    // canceled first, and would be gone if the sale then failed.
    if order.is_closing {
        return order.market == Market::Linear || order.is_stop();
    }
    desk.protects(&order.position_key()) && is_exit(desk, order)
}

/// Returns whether an authorised order is an exit. The open orders already contain it, so it adds no
/// quantity.
fn is_exit(desk: DeskView<'_>, authorized: &Order) -> bool {
    authorized.intent().is_some_and(|intent| desk.risk().classify(intent, Total::ZERO).is_exit())
}

/// Returns whether an order is a plain stop-loss that is too far from the market to trade at once.
fn is_resting_stop(desk: DeskView<'_>, intent: &Intent, wall_ms: i64) -> bool {
    // A plain stop is in no OCO list, and is good till canceled.
    let is_plain = intent.order_type.is_stop_loss()
        && intent.options.list_name.is_none()
        && intent.time_in_force.is_none_or(|time_in_force| time_in_force == TimeInForce::Gtc);

    let market = desk.trading.market_price(&intent.account, &intent.symbol, wall_ms);
    let Some((market, trigger)) = market.zip(intent.trigger_price(market)) else { return false };

    // The distance is positive on the side where the stop rests: below the market for a sale. A stop that
    // is too near would be a sale in disguise.
    let distance = closed_by(intent.side, Total::from(market).minus(trigger.into()));
    is_plain
        && market.basis_points(ADMITTED_STOP_DISTANCE_BPS_MIN).is_some_and(|least| distance >= least.into())
}

/// Returns whether a stop is for the part of a position that no other stop covers, not even an
/// unconfirmed one. `id` is that of the stop itself, once it is authorised.
fn fits_uncovered_part(desk: DeskView<'_>, key: &PositionKey, stop: &Intent, id: Option<OrderId>) -> bool {
    let cover = PositionStops::of(desk, key).cover_by(id.map_or(Counted::All, Counted::AllExcept));
    if !desk.is_closed_by(key, stop.side) || desk.is_dust(key, cover.uncovered) {
        return false;
    }

    // A Spot stop is an exit only if it fits, with its fees. The venue cuts a futures stop to the
    // position. So the first one can have any size, and only a further one must fit.
    let is_spot = desk.trading.configuration.market_of(&key.account) == Market::Spot;
    is_spot || cover.quantity.is_zero() || Total::from(stop.quantity) <= cover.uncovered
}

/// Returns whether the order's strategy has an exit on this account that still waits for the venue's
/// answer.
fn has_exit_in_flight(desk: DeskView<'_>, intent: &Intent, present: TermAndTime) -> bool {
    desk.orders.pending(&intent.account).any(|order| {
        order.strategy() == Some(&intent.strategy)
            && order.status(present) == Status::Submitting
            && is_exit(desk, order)
    })
}

/// Returns whether an order closes a one-way futures position or a part of it, and only lacks
/// `reduce_only` to be an exit.
pub(crate) fn can_be_made_reducing(desk: DeskView<'_>, intent: &Intent) -> bool {
    let is_one_way = desk.trading.configuration.market_of(&intent.account) == Market::Linear
        && intent.options.position_side == PositionSide::Both;
    if !is_one_way || intent.is_reducing(Market::Linear) || !desk.acts_for(&intent.account) {
        return false;
    }

    // This is below zero if the order is on the side that would enlarge the position.
    let position = closed_by(intent.side, desk.trading.held(&PositionKey::of(intent)));
    intent.quantity.is_positive() && Total::from(intent.quantity) <= position
}
