//! Spot stops that make room for a sale. A stop locks its coins, so it must be canceled before they can be
//! sold.
//!
//! ```text
//! kept ──the sale can be sent──▶ lifted ──the position remains──▶ reinstated
//!                                   ▲──the strategy's next stop or exit──┘
//! ```
//!
//! The cancel that lifts a stop must never be repeated without a new check: by then the sale may be
//! impossible.

use super::{authorization, cancel, stand_in};
use crate::desk::protection::{self, PositionStops};
use crate::desk::{DeskMut, DeskView, bots, kill_switch, order_store};
use crate::limits::FLATTEN_ROUNDS_MAX;
use crate::orders::command::{OrderAnswer, StopStep};
use crate::orders::options::Options;
use crate::orders::reason::Field;
use crate::orders::table::Row;
use crate::orders::{Intent, Order, OrderId, Reason, Side, StopKind};
use crate::trading::flatten::LiftedStop;
use crate::trading::protection::{StopEnd, StopTerms};
use crate::trading::{Holder, Market, Overlap, PositionKey, Subject, Total};
use crate::{Answer, Refusal, level};

// For the sale of a flatten.

/// Applies the leader's next step for a stop: lifts it for the flatten of `lift_for`, or without that
/// reinstates it.
pub(crate) fn step_stop(desk: &mut DeskMut<'_>, step: StopStep) -> Result<Answer, Refusal> {
    let StopStep { stop, position, lift_for, wall_ms } = step;
    let wall_ms = wall_ms.ok_or(Refusal::WallClock)?;
    let Some(stop) = desk.orders.get(stop).cloned() else {
        kill_switch::forget_lifted_stop(desk, stop);
        return Ok(Answer::order_refused(vec![Reason::Unknown(Field::Order)]));
    };

    let answer = match lift_for {
        Some(subject) => lift_for_sale(desk, &stop, (&subject, &position), wall_ms),
        None => reinstate(desk, &stop, &position, wall_ms),
    };
    Ok(answer.map_or_else(Answer::order_refused, |answer| Answer::Order(Box::new(answer))))
}

/// Authorises one cancel of a stop, if the flatten could send the position's sale now.
fn lift_for_sale(
    desk: &mut DeskMut<'_>,
    stop: &Order,
    (subject, key): (&Subject, &PositionKey),
    wall_ms: i64,
) -> Result<OrderAnswer, Vec<Reason>> {
    // `sale.held` can be sold once the stops are canceled, and `sale.unlocked` while they stay. A
    // restored stop can protect another position than `key`.
    let mut sale = kill_switch::flatten_sale(desk.view(), subject, key);
    let protected = sale.stops.remove(&stop.id).ok_or_else(|| vec![Reason::NotPermitted(Field::Order)])?;
    // The limit keeps the whole account from going short. The empty map means that no other sale is
    // planned.
    let quantity = kill_switch::sale_limit(desk.view(), subject, key, &[].into())
        .map_or(sale.held, |limit| limit.min(sale.held));

    // A stop is lifted only if the sale needs its coins, and the flatten has a round left to sell them.
    let mut reasons = kill_switch::reasons_against_closing(desk.view(), subject, key, desk.present());
    let is_needed = quantity > sale.unlocked.max(Total::ZERO);
    if !is_needed
        || !desk.orders.is_resting(stop)
        || kill_switch::flatten_rounds(desk.view(), subject, key) >= FLATTEN_ROUNDS_MAX
    {
        reasons.push(Reason::NotInState);
    }
    if !reasons.is_empty() {
        return Err(reasons);
    }

    kill_switch::note_lifted(desk, stop.id, protected);
    cancel::cancel_with_other_leg(desk, stop.clone(), StopEnd::ByCluster);
    Ok(OrderAnswer::Canceling {
        order: stop.id,
        attempt: desk.clock.serial,
        signing: desk.view().signing(stop, wall_ms),
    })
}

/// Places a lifted stop again, for what is left of its position. One whose cancel has failed stays as it
/// is. The answer is `Existing` then, and also if no new stop can be made.
fn reinstate(
    desk: &mut DeskMut<'_>,
    stop: &Order,
    key: &PositionKey,
    wall_ms: i64,
) -> Result<OrderAnswer, Vec<Reason>> {
    let lifted = desk.trading.switches.lifted_stops.get(&stop.id).filter(|lifted| lifted.position == *key);
    let attempts = lifted.ok_or_else(|| vec![Reason::NotPermitted(Field::Order)])?.attempts;
    let reasons = kill_switch::reasons_against_reinstating(desk.view(), key, desk.present());
    if !reasons.is_empty() {
        return Err(reasons);
    }

    if stop.end_at_venue().is_none() {
        leave_in_place(desk, stop);
        return Ok(OrderAnswer::Existing { order: stop.id });
    }

    kill_switch::forget_lifted_stop(desk, stop.id);
    let Some(intent) = reinstated_intent(desk.view(), stop, key, wall_ms) else {
        return Ok(OrderAnswer::Existing { order: stop.id });
    };

    // The new order takes over the record. Its id is the serial of this command.
    let reinstated = LiftedStop { position: key.clone(), cancel: None, attempts: attempts + 1 };
    desk.trading.switches.lifted_stops.insert(OrderId(desk.clock.serial), reinstated);
    Ok(authorization::authorize_closing(desk, intent, wall_ms))
}

/// Takes back the cancel of a lifted stop that is still open. A reinstated one keeps its record, so that
/// it gives way later.
fn leave_in_place(desk: &mut DeskMut<'_>, stop: &Order) {
    if kill_switch::may_be_of_cluster(desk.view(), stop) {
        desk.trading.switches.lifted_stops.entry(stop.id).and_modify(|lifted| lifted.cancel = None);
    } else {
        kill_switch::forget_lifted_stop(desk, stop.id);
    }

    for leg in std::iter::once(stop.id).chain(stop.other_leg()) {
        order_store::take_back_cancels(desk, leg);
    }
}

/// Ends every lift after a restore, because the lost part of the log may have its sale.
pub(crate) fn end_lifts(desk: &mut DeskMut<'_>) {
    for id in desk.trading.switches.lifted_stops.clone().into_keys() {
        match desk.orders.get(id).filter(|stop| desk.orders.is_resting(stop)).cloned() {
            Some(stop) => leave_in_place(desk, &stop),
            None => kill_switch::forget_lifted_stop(desk, id),
        }
    }
}

/// Returns the order that replaces a lifted stop; `None` if too little is left to protect.
fn reinstated_intent(desk: DeskView<'_>, stop: &Order, key: &PositionKey, wall_ms: i64) -> Option<Intent> {
    // The new stop is for the part that the old one has not sold, as far as the coins are still there.
    let unfilled = stop.quantity(&stop.venue)?.saturating_minus(stop.filled_quantity());
    let mut quantity = unfilled.min(kill_switch::unlocked(desk, key).max(Total::ZERO).decimal());
    if let Some(instrument) = desk.trading.configuration.instrument_of(&key.account, &key.symbol) {
        quantity = quantity.rounded_down_to(instrument.step);
    }
    if desk.is_dust(key, quantity.into()) {
        return None;
    }

    // Copy the terms of the old stop, without its OCO list. A restored stop has no intent, only the terms
    // that the venue has reported.
    let sale = desk.closing_intent(key, Side::Sell, quantity, wall_ms)?;
    let mut intent = match stop.intent() {
        Some(original) => Intent {
            // A switch on the bot's trader must keep the bot from canceling this stop too.
            trader: if desk.clock.level >= level::STAND_IN_STOPS { &original.trader } else { &sale.trader }
                .clone(),
            order_type: original.order_type,
            time_in_force: original.time_in_force,
            price: original.price,
            stop_price: original.stop_price,
            options: original.options.for_copy(),
            ..sale
        },
        None => {
            let (_, terms) = stop.venue.terms.as_ref()?;
            Intent {
                order_type: terms.order_type?,
                // Only a stop with a limit price may have one.
                time_in_force: terms.time_in_force.filter(|_| terms.price.is_some()),
                price: terms.price,
                stop_price: terms.conditions.stop_price,
                options: Options {
                    trailing_delta_bps: terms.conditions.trailing_delta_bps,
                    ..Options::default()
                },
                ..sale
            }
        }
    };

    // The market can have passed the stop while it was lifted.
    if desk.clock.level >= level::REINSTATED_STOPS_FOLLOW_MARKET && intent.order_type.is_stop_loss() {
        let StopTerms { stop_price, price, .. } =
            stand_in::away_from_market(desk, key, StopTerms::of(&intent), wall_ms);
        (intent.stop_price, intent.price) = (stop_price, price);
    }

    // A stop with an invalid field, or whose key is taken, is not placed either.
    (intent.faults().is_empty() && desk.order_with_key(&intent).is_none()).then_some(intent)
}

// For the sale of a bot.

/// Runs `submit` for a strategy's order. If the order is an exit that needs the coins of stops that its
/// bot does not know, it is checked without them, and its authorisation lifts them. The bot would never
/// cancel them.
pub(super) fn submit_past_stops(
    desk: &mut DeskMut<'_>,
    (key, stops): (&PositionKey, Vec<Row>),
    submit: impl FnOnce(&mut DeskMut<'_>) -> OrderAnswer,
) -> OrderAnswer {
    // The sums of the open orders lack the stops only during the check. The stops count until the venue
    // has canceled them.
    for stop in &stops {
        desk.exposures.remove_order(stop);
    }
    let answer = submit(desk);
    for stop in &stops {
        desk.exposures.add_order(stop);
    }

    if matches!(answer, OrderAnswer::Authorized { .. } | OrderAnswer::Replacing { .. }) {
        for stop in stops {
            kill_switch::note_lifted(desk, stop.id, key.clone());
            // The bot's own order takes the stop's place, so this counts as the bot's cancel.
            cancel::cancel_with_other_leg(desk, (*stop).clone(), StopEnd::ByBot);
        }
    }
    answer
}

/// Returns the stops that must be lifted for a bot's new sale: the reinstated, restored and unclaimed
/// ones, if the sale is an exit only without them. Otherwise returns none. `replaced` is the order whose
/// coins the sale takes over anyway.
pub(super) fn stops_in_the_way(desk: DeskView<'_>, intent: &Intent, replaced: Option<&Order>) -> Vec<Row> {
    if intent.side != Side::Sell || (replaced.is_some() && desk.clock.level < level::STAND_IN_STOPS) {
        return Vec::new();
    }

    let key = PositionKey::of(intent);
    let inherited = inherited_stops_of(desk, &key);
    let mut stops = stops_unknown_to_bot(desk, &key, replaced);
    stops.retain(|stop| inherited.iter().all(|other| other.id != stop.id));
    stops.extend(inherited.iter().cloned());
    if stops.is_empty() {
        return stops;
    }

    let taken_over = replaced.filter(|old| old.side() == Some(Side::Sell)).and_then(Order::open_quantity);
    let needed = Total::from(intent.quantity).minus(taken_over.map_or(Total::ZERO, Total::from));

    // The sums of the strategy's open orders lack the inherited stops.
    let needed = needed.plus(locked_by(&inherited));

    let risk = desk.risk();
    let room = risk.sells_only_own_coins(&key).then(|| risk.room_for_sale(&key, Overlap::None));
    let fits = |freed| {
        let added = needed.minus(freed);
        risk.classify(intent, added).is_exit() && room.is_none_or(|room| added <= room)
    };
    if fits(locked_by(&stops)) && !fits(Total::ZERO) { stops } else { Vec::new() }
}

/// Returns the stops of a position that its bot would never cancel, because it does not know them.
pub(super) fn stops_unknown_to_bot(
    desk: DeskView<'_>,
    key: &PositionKey,
    replaced: Option<&Order>,
) -> Vec<Row> {
    let mut stops: Vec<Row> =
        kill_switch::lifted_stops_of(desk, key).into_iter().map(|(stop, _)| stop.clone()).collect();
    stops.retain(|stop| {
        let is_open = stop.end_at_venue().is_none();
        kill_switch::may_be_of_cluster(desk, stop) && is_open && desk.is_gateway_order(stop)
    });

    // A safety stop has no record while the exchange replaces it.
    if !stops.is_empty() {
        let mut renewed = protection::lone_safety_stops(desk, key);
        renewed.retain(|stop| stops.iter().all(|listed| listed.id != stop.id));
        stops.extend(renewed.into_iter().cloned());
    }

    stops.extend(restored_stops_of(desk, key));
    stops.extend(unclaimed_stops_of(desk, key));
    stops.retain(|stop| replaced.is_none_or(|old| old.id != stop.id));
    stops
}

/// Returns the coins that these stops lock.
pub(super) fn locked_by<'a>(stops: impl IntoIterator<Item = &'a Row>) -> Total {
    stops.into_iter().filter_map(|stop| stop.open_quantity()).map(Total::from).sum()
}

/// Returns whether the successor of a bot can place its own stop while this unclaimed one is open. A
/// futures stop locks no coins, so it always can there.
pub fn leaves_room_for_successor(desk: DeskView<'_>, stop: &Order) -> bool {
    let giving_way = unclaimed_stops_of(desk, &stop.position_key());
    stop.market == Market::Linear || giving_way.iter().any(|other| other.id == stop.id)
}

fn can_lift(desk: DeskView<'_>, key: &PositionKey) -> bool {
    desk.protects(key) && desk.acts_for(&key.account)
}

/// Returns the stops that a position has *inherited*: they have stayed under the old name of its strategy.
fn inherited_stops_of(desk: DeskView<'_>, key: &PositionKey) -> Vec<Row> {
    let is_stranded = |other| desk.trading.configuration.missing_name(other).is_some();
    if !desk.exposures.positions_beside(key).any(is_stranded)
        || !can_lift(desk, key)
        || !desk.risk().sells_only_own_coins(key)
    {
        return Vec::new();
    }

    let stops = PositionStops::of(desk, key);
    let inherited = stops.of_kind(StopKind::StopLoss).filter(|stop| stop.position_key() != *key);
    inherited.filter(|stop| desk.orders.is_resting(stop)).cloned().collect()
}

/// Returns the restored stops that can only be those of a protected position.
fn restored_stops_of(desk: DeskView<'_>, key: &PositionKey) -> Vec<Row> {
    if desk.exposures.own(&key.held_by(Holder::Restored)).orders == 0 || !can_lift(desk, key) {
        return Vec::new();
    }
    PositionStops::of(desk, key).own_restored_stops()
}

/// Returns the plain Spot stops that an earlier bot has placed for a protected position, and has not
/// saved.
fn unclaimed_stops_of(desk: DeskView<'_>, key: &PositionKey) -> Vec<Row> {
    if bots::unclaimed_orders(desk).all(|(_, position)| position != key) || !can_lift(desk, key) {
        return Vec::new();
    }

    let stops = PositionStops::of(desk, key);
    let plain =
        stops.of_kind(StopKind::StopLoss).filter(|stop| stop.market == Market::Spot && stop.list().is_none());
    plain.filter(|stop| stop.venue.is_alive() && bots::is_unclaimed(desk, stop.id)).cloned().collect()
}
