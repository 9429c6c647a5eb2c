//! *Stand-in stops*: the cluster's own stops, for a part of a position that it has kept the bot from
//! protecting.
//!
//! ```text
//! owed ──nothing holds it back──▶ placed ──its position is closed, or has other stops──▶ withdrawn
//! ```
//!
//! Once placed, a stand-in has the record of a reinstated stop, so on Spot it [gives way](super::lift) to its
//! bot's next stop or exit. The leader only asks for the next step of a position. The state decides what that
//! is, so a request from an old view does no harm.

use std::collections::BTreeSet;

use super::{authorization, cancel, resize, safety_stop};
use crate::desk::protection::{self, Counted, Event, PositionStops};
use crate::desk::{DeskMut, DeskView, kill_switch};
use crate::limits::{ADMITTED_STOP_DISTANCE_BPS_MIN, REINSTATEMENTS_MAX, STAND_INS_MAX};
use crate::orders::command::{OrderAnswer, StandIn};
use crate::orders::options::Options;
use crate::orders::table::Row;
use crate::orders::{Intent, Order, OrderId, OrderType, Reason, Side, TermAndTime, TimeInForce};
use crate::trading::exit::excess_max;
use crate::trading::flatten::LiftedStop;
use crate::trading::protection::{StopEnd, StopTerms};
use crate::trading::{Breaker, Market, PositionKey, Total};
use crate::{AccountId, Answer, Decimal, Refusal, level};

/// Name under which a stand-in is recorded, in the place of a bot's algorithm.
const ALGORITHM: &str = "stand-in";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StandInStep {
    /// Place a stand-in, after this many attempts.
    Place {
        attempts: u32,
    },
    /// Put the owed safety stop in the place of this stop.
    Renew {
        stop: OrderId,
        attempts: u32,
    },
    Withdraw(OrderId),
    /// Replace a stop that is greater than its position.
    Resize(OrderId),
}

/// Returns whether any step can be due. This is much cheaper than finding the steps.
pub fn may_need_stand_in_steps(desk: DeskView<'_>) -> bool {
    !desk.trading.protection.watches.is_empty()
        || !desk.trading.switches.lifted_stops.is_empty()
        || !desk.trading.protection.oversold.is_empty()
}

/// Returns the positions of an account for which a step is due.
pub fn due_stand_in_steps(
    desk: DeskView<'_>,
    account: &AccountId,
    present: TermAndTime,
) -> Vec<(PositionKey, StandInStep)> {
    let placed = desk.trading.switches.lifted_stops.values().map(|lifted| &lifted.position);
    let keys = protection::owing_positions(desk).chain(placed).chain(&desk.trading.protection.oversold);
    let keys = keys.filter(|key| key.account == *account);

    let with_step = |key: &PositionKey| Some((key.clone(), due_step(desk, key, present)?));
    BTreeSet::from_iter(keys).into_iter().filter_map(with_step).collect()
}

/// Records the leader's decision if it has made one, and takes the step that is due for a position.
pub(crate) fn step_stand_in(desk: &mut DeskMut<'_>, request: StandIn) -> Result<Answer, Refusal> {
    let StandIn { position, decision, wall_ms } = request;
    let wall_ms = wall_ms.ok_or(Refusal::WallClock)?;

    let is_declined = decision.as_ref().is_some_and(|decision| decision.terms.is_none());
    if let Some(decision) = decision {
        protection::on(desk, Event::Decided(&position, decision));
    }

    let answer = match due_step(desk.view(), &position, desk.present()) {
        _ if is_declined => cancel_safety_stop(desk, &position, wall_ms),
        Some(StandInStep::Place { .. }) => place(desk, &position, wall_ms),
        Some(StandInStep::Renew { stop, .. }) => safety_stop::renew(desk, &position, stop, wall_ms),
        Some(StandInStep::Withdraw(stop)) => withdraw(desk, &position, stop, wall_ms),
        Some(StandInStep::Resize(stop)) => resize::replace_by_smaller(desk, &position, stop, wall_ms)
            .or_else(|| withdraw(desk, &position, stop, wall_ms)),
        None => None,
    };
    Ok(Answer::Order(Box::new(answer.unwrap_or(OrderAnswer::Refused { reasons: vec![Reason::NotInState] }))))
}

fn due_step(desk: DeskView<'_>, key: &PositionKey, present: TermAndTime) -> Option<StandInStep> {
    // After a restore the positions in the log can be wrong.
    if desk.clock.level < level::STAND_IN_STOPS || desk.trading.switches.is_recovering {
        return None;
    }
    // On a direct account a debt only becomes a problem.
    if desk.trading.configuration.is_direct(&key.account) && desk.is_under_protection(&key.account) {
        return None;
    }

    if let Some(stop) = resize::oversized_stop(desk, key, present) {
        return Some(StandInStep::Resize(stop));
    }

    // A lifted stop returns by itself, for the coins that its sale leaves.
    let own_stops = kill_switch::lifted_stops_of(desk, key);
    if own_stops.iter().any(|(stop, lifted)| lifted.cancel.is_some() || stop.end_at_venue().is_some()) {
        return None;
    }

    // Of two safety stops the older has the outdated price.
    let surplus = || own_stops.iter().map(|(stop, _)| *stop).filter(|stop| is_surplus(desk, key, stop));
    if let Some(stop) =
        surplus().find(|stop| protection::is_safety_stop(stop)).or_else(|| surplus().next_back())
    {
        return Some(StandInStep::Withdraw(stop.id));
    }

    let owed = protection::owed_stop(desk, key)?;
    let can_pay = owed.attempts < REINSTATEMENTS_MAX
        && own_stops.len() < STAND_INS_MAX
        && !protection::awaits_bot(desk, key, present.now)
        && !is_held_back(desk, key, &owed.terms, present);

    if owed.terms.is_safety() {
        if safety_stop::is_being_renewed(desk, key) {
            return None;
        }
        if let Some(stop) = safety_stop::stop_to_renew(desk, key) {
            return can_pay.then_some(StandInStep::Renew { stop, attempts: owed.attempts });
        }
    }

    // The bot would have moved a passed stop with its next one. Once lifted, it returns below the market.
    let quantity = quantity_to_place(desk, key, protection::owed_quantity(desk, key));
    let step = match desk.is_dust(key, quantity.into()) {
        true => StandInStep::Withdraw(protection::passed_spot_stop(desk, key)?),
        false => StandInStep::Place { attempts: owed.attempts },
    };
    can_pay.then_some(step)
}

// Placing.

/// Returns whether a stand-in cannot be placed now. The debt stays, and becomes a problem.
fn is_held_back(desk: DeskView<'_>, key: &PositionKey, terms: &StopTerms, present: TermAndTime) -> bool {
    // An order in an outage gets an unknown outcome, and the next one would have to wait for its proof.
    let account = desk.trading.configuration.account(&key.account);
    let breaker = account.and_then(|account| desk.trading.breakers.get(&account.venue));

    // On Spot the cluster only sells: a purchase would take the account's coins further from zero.
    let is_short_on_spot = desk.trading.configuration.market_of(&key.account) == Market::Spot
        && desk.risk().closing_side(key) == Side::Buy;

    breaker.is_some_and(Breaker::is_outage)
        || is_short_on_spot
        || !desk.risk().admits_missing_stop(key, &terms.trader)
        || !kill_switch::reasons_against_reinstating(desk, key, present).is_empty()
}

fn quantity_to_place(desk: DeskView<'_>, key: &PositionKey, owed: Total) -> Decimal {
    let owed = owed.max(Total::ZERO).decimal();
    let instrument = desk.trading.configuration.instrument_of(&key.account, &key.symbol);
    instrument.map_or(Decimal::ZERO, |it| owed.min(it.quantity_max).rounded_down_to(it.step))
}

fn place(desk: &mut DeskMut<'_>, key: &PositionKey, wall_ms: i64) -> Option<OrderAnswer> {
    // An attempt that yields no valid order counts too, so that the leader backs off.
    let terms = protection::owed_stop(desk.view(), key)?.terms.clone();
    protection::on(desk, Event::PlacingStandIn(key));
    let owed = protection::owed_quantity(desk.view(), key);
    let intent = stand_in_intent(desk.view(), (key, owed), terms, wall_ms)?;

    // Its id is the serial of this command. The debt counts the attempts, so this record has none.
    let record = LiftedStop { position: key.clone(), cancel: None, attempts: 0 };
    desk.trading.switches.lifted_stops.insert(OrderId(desk.clock.serial), record);
    Some(authorization::authorize_closing(desk, intent, wall_ms))
}

/// Returns the stand-in for the `owed` part of a position.
pub(super) fn stand_in_intent(
    desk: DeskView<'_>,
    (key, owed): (&PositionKey, Total),
    terms: StopTerms,
    wall_ms: i64,
) -> Option<Intent> {
    let StopTerms { trader, stop_price, price, trailing_delta_bps, working_type } =
        away_from_market(desk, key, terms, wall_ms);

    let sale =
        desk.closing_intent(key, desk.risk().closing_side(key), quantity_to_place(desk, key, owed), wall_ms)?;
    let intent = Intent {
        algorithm: ALGORITHM.parse().ok()?,
        trader,
        order_type: if price.is_some() { OrderType::StopLossLimit } else { OrderType::StopLoss },
        time_in_force: price.map(|_| TimeInForce::Gtc),
        price,
        stop_price,
        options: Options { trailing_delta_bps, working_type, ..sale.options.clone() },
        ..sale
    };
    (intent.faults().is_empty() && desk.order_with_key(&intent).is_none()).then_some(intent)
}

/// Returns the trigger at the least distance from the market. A nearer stop would be a sale in disguise.
fn nearest_trigger(market: Decimal, side: Side, tick: Decimal) -> Option<Decimal> {
    let distance = market.basis_points(ADMITTED_STOP_DISTANCE_BPS_MIN)?;
    match side {
        Side::Sell => Some(market.minus(distance)?.rounded_down_to(tick)),
        Side::Buy => market.plus(distance)?.rounded_down_to(tick).plus(tick),
    }
}

/// Moves a stop that is too near the market, or that the market has passed, because the venue rejects one
/// that would trigger at once. Its limit keeps its distance from the trigger. Without a price it stays as it
/// is.
pub(crate) fn away_from_market(
    desk: DeskView<'_>,
    key: &PositionKey,
    terms: StopTerms,
    wall_ms: i64,
) -> StopTerms {
    let side = desk.risk().closing_side(key);
    let instrument = desk.trading.configuration.instrument_of(&key.account, &key.symbol);
    let market = desk.trading.market_price(&key.account, &key.symbol, wall_ms);
    let nearest = market.zip(instrument).and_then(|(market, it)| nearest_trigger(market, side, it.tick));

    let shift = terms.stop_price.zip(nearest).map_or(Decimal::ZERO, |(trigger, nearest)| {
        let moved = if side == Side::Sell { trigger.min(nearest) } else { trigger.max(nearest) };
        moved.saturating_minus(trigger)
    });

    StopTerms {
        stop_price: terms.stop_price.map(|trigger| trigger.saturating_plus(shift)),
        price: terms.price.map(|limit| limit.saturating_plus(shift)),
        trailing_delta_bps: terms
            .trailing_delta_bps
            .map(|bps| bps.max(ADMITTED_STOP_DISTANCE_BPS_MIN as u32)),
        ..terms
    }
}

// Withdrawing.

/// Returns whether a stop of the cluster protects nothing any more, or would sell more than its position. The
/// venue cuts a futures stop to the position, but would keep it for the next one.
fn is_surplus(desk: DeskView<'_>, key: &PositionKey, stop: &Order) -> bool {
    let Some(side) = stop.side().filter(|_| stop.is_stop_loss() && desk.orders.is_resting(stop)) else {
        return false;
    };

    // An adopted stop can be the bot's own, so it stays for as long as it has a position.
    if !stop.is_closing {
        return protection::position_behind(desk, stop).is_none();
    }

    // Like its bot's own stops, it follows a position that has moved to another strategy.
    let key = &protection::position_behind(desk, stop).unwrap_or_else(|| key.clone());
    let needed = PositionStops::of(desk, key).cover_by(Counted::ConfirmedExcept(stop.id)).uncovered;
    let greatest = needed.plus(excess_max(desk.trading.held(key)));
    let is_too_large =
        stop.market == Market::Spot && Total::from(stop.open_quantity().unwrap_or_default()) > greatest;

    !desk.is_closed_by(key, side) || desk.is_dust(key, needed) || is_too_large
}

fn withdraw(desk: &mut DeskMut<'_>, key: &PositionKey, id: OrderId, wall_ms: i64) -> Option<OrderAnswer> {
    let stop = desk.orders.get(id)?.clone();

    // A Spot stop is lifted, so it returns for the coins that are left. Any other cancel is firm.
    if stop.market == Market::Spot && desk.view().is_closed_by(key, Side::Sell) {
        kill_switch::note_lifted(desk, id, key.clone());
    } else {
        kill_switch::forget_lifted_stop(desk, id);
    }
    Some(cancel_own(desk, &stop, wall_ms))
}

/// Cancels a safety stop that its position no longer wants.
fn cancel_safety_stop(desk: &mut DeskMut<'_>, key: &PositionKey, wall_ms: i64) -> Option<OrderAnswer> {
    let view = desk.view();
    let stop = protection::lone_safety_stops(view, key)
        .into_iter()
        .find(|stop| view.orders.is_resting(stop))?
        .clone();

    kill_switch::forget_lifted_stop(desk, stop.id);
    Some(cancel_own(desk, &stop, wall_ms))
}

fn cancel_own(desk: &mut DeskMut<'_>, stop: &Row, wall_ms: i64) -> OrderAnswer {
    let signing = desk.view().signing(stop, wall_ms);

    // The leader places the next safety stop by itself, so the end of this one is no loss.
    let end = if protection::is_safety_stop(stop) { StopEnd::ByBot } else { StopEnd::ByCluster };
    cancel::cancel_with_other_leg(desk, (**stop).clone(), end);
    OrderAnswer::Canceling { order: stop.id, attempt: desk.clock.serial, signing }
}
