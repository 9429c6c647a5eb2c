//! Decides whether a bot may cancel a stop.
//!
//! Bots cancel their stop first, and then place its successor. If a kill switch refused that order, the
//! position would be left without a stop. So the cancel is refused if all of these hold:
//! 1. The position is protected, or a kill switch keeps its stops.
//! 2. Something would refuse the successor, or the bot has used up its [`allowance`] of exits beyond the
//!    message rates.
//! 3. The position [needs](PositionStops::needs) the stop.

use super::{PositionStops, allowance, doubts, position_stops};
use crate::LeaseName;
use crate::desk::DeskView;
use crate::orders::reason::Scope;
use crate::orders::{Order, Reason, Side};
use crate::trading::limits::MessageRate;
use crate::trading::{CheckContext, Holder, LimitKey, Market, Overlap, Phase, PositionKey, Total};

/// Returns the reasons why a bot must keep a stop for now. `lease` is that of the bot.
pub(crate) fn reasons_to_keep_stop(
    desk: DeskView<'_>,
    order: &Order,
    lease: &LeaseName,
    request: &CheckContext<'_>,
) -> Vec<Reason> {
    let Some(stop) = desk.orders.get(desk.orders.stop_leg_of(order)) else { return Vec::new() };
    let Some(key) = position_stops::position_behind(desk, stop) else { return Vec::new() };

    // The product never has the planted bug.
    if !is_guarded(desk, &key, stop) || planted::is_active(planted::Bug::LastStopCanceled) {
        return Vec::new();
    }

    let mut reasons = obstacles_to_successor(desk, &key, stop, request);

    // The cancel lets the successor pass the message rates. So each strategy that could place it must have
    // room in its allowance.
    let positions = allowance::positions_of_successor(desk, &key, lease);
    let mut rates = positions.iter().map(|position| rates_against_cancel(desk, position));
    reasons.extend(rates.find(|rates| !rates.is_empty()).unwrap_or_default());

    // A stop that the position does not need can go, whatever the obstacles.
    if !reasons.is_empty() && PositionStops::of(desk, &key).needs(stop) { reasons } else { Vec::new() }
}

/// Returns whether a bot can cancel the stop of a position, whatever would refuse its successor.
pub fn is_unguarded(desk: DeskView<'_>, stop: &Order) -> bool {
    position_stops::position_behind(desk, stop).is_some_and(|key| !is_guarded(desk, &key, stop))
}

/// Returns whether the rule holds for a stop: in a protected position, and under a kill switch that keeps
/// stops.
fn is_guarded(desk: DeskView<'_>, key: &PositionKey, stop: &Order) -> bool {
    let trader = stop.intent().map(|intent| &intent.trader);
    let keeps_stops = |subject| desk.trading.switches.keeps_stops(&subject);
    desk.protects(key) || desk.risk().subjects_of(key, trader).any(keeps_stops)
}

/// Returns the first kind of cause that would refuse the successor of a stop, from the most general to the
/// most particular.
fn obstacles_to_successor(
    desk: DeskView<'_>,
    key: &PositionKey,
    stop: &Order,
    request: &CheckContext<'_>,
) -> Vec<Reason> {
    let risk = desk.risk();
    let trader = stop.intent().map(|intent| &intent.trader);

    // A kill switch, a mode or a block that refuses a market exit, or a breaker that is not closed.
    let mut reasons = risk.obstacles_to_exit(key, trader, request);
    reasons.extend(desk.disagreement());

    // The log does not know the bot of a restored stop, so the switches of every possible one count.
    let has_unknown_bot =
        (stop.is_external() && !stop.is_by_hand()) || desk.stands_in_for_unknown_trader(stop);
    if reasons.is_empty() && has_unknown_bot {
        reasons = risk.switches_against_unknown_bot(key);

        // An adopted stop and its stand-in have a strategy, so only their trader is unknown.
        let is_on_trader = |reason: &Reason| {
            matches!(reason, Reason::Killed(Scope::Trader) | Reason::Mode(Scope::Trader, _))
        };
        reasons.retain(|reason| stop.is_restored() || is_on_trader(reason));
    }

    // The position can have moved to another strategy, and the stop's own bot can place nothing for it.
    if reasons.is_empty() && stop.acting_strategy().is_some() {
        let missing_name = desk.trading.configuration.missing_name(&stop.position_key());
        reasons.extend(missing_name.map(Reason::NotPermitted));
    }
    if reasons.is_empty() {
        reasons = reasons_as_entry(desk, key, stop, request);
    }

    // The bot could neither sell nor protect coins that belong to no strategy yet.
    if key.holder == Holder::Restored && !desk.is_dust(key, desk.trading.held(key)) && reasons.is_empty() {
        reasons.push(Reason::Unreconciled);
    }
    reasons
}

/// Returns the controls that would refuse the next stop as an entry, because the position is smaller than
/// its bot believes, or trades by hand may have made it so.
fn reasons_as_entry(
    desk: DeskView<'_>,
    key: &PositionKey,
    stop: &Order,
    request: &CheckContext<'_>,
) -> Vec<Reason> {
    let risk = desk.risk();
    let Some(intent) = desk.intent_of(stop) else { return Vec::new() };

    // Without trades by hand, only the successor of a stop that exceeds its position can be refused.
    if risk.all_unassigned_against(key, intent.side).is_zero() || risk.sells_only_own_coins(key) {
        let long_only = reasons_against_size(desk, stop);
        if !long_only.is_empty() || sellable_below_stop(desk, stop).is_none() {
            return long_only;
        }
    }

    // An entry needs a trial order of a half-open breaker, and others can take the last one before it.
    let venue = desk.trading.configuration.venue_of(&key.account);
    let breaker = venue.and_then(|venue| desk.trading.breakers.get(&venue.id));
    let is_on_trial = breaker.is_some_and(|breaker| breaker.phase == Phase::HalfOpen);
    if is_on_trial && sellable_below_stop(desk, stop).is_some() {
        return vec![Reason::BreakerOpen];
    }

    // Try to replace the stop by itself, and keep the reasons that an exit would have passed.
    let Some(overlap) = desk.conditional_overlap(stop, &intent) else { return Vec::new() };
    let mut reasons = risk.replace(&intent, overlap, &intent, request).err().unwrap_or_default();
    reasons.retain(Reason::spares_exits);
    reasons
}

/// Returns each `long_only` that would refuse another Spot stop for the open quantity of this one.
pub(crate) fn reasons_against_size(desk: DeskView<'_>, stop: &Order) -> Vec<Reason> {
    let Some((intent, sellable)) = desk.intent_of(stop).zip(sellable_below_stop(desk, stop)) else {
        return Vec::new();
    };

    let tables = desk.trading.configuration.long_only_tables(&PositionKey::of(&intent));
    tables.iter().map(|key| Reason::LongOnly { scope: key.scope(), sellable: sellable.decimal() }).collect()
}

/// Returns the quantity that the exits of a protected Spot position can have, if that is less than the
/// successor of its stop would sell.
fn sellable_below_stop(desk: DeskView<'_>, stop: &Order) -> Option<Total> {
    let key = &position_stops::current_holder(desk, stop.position_key());
    if stop.market != Market::Spot || stop.side() != Some(Side::Sell) || !desk.protects(key) {
        return None;
    }

    let risk = desk.risk();
    let quantity = Total::from(stop.open_quantity().unwrap_or_default());
    if !risk.sells_only_own_coins(key) {
        return Some(risk.closable(key, Side::Sell)).filter(|closable| *closable < quantity);
    }

    // In doubt, the bot of a stand-in or of an earlier stop would ask for the whole position again.
    let overlap = Overlap::Greater { quantity, notional: Total::ZERO };
    let sellable = risk.room_for_sale(key, overlap).max(Total::ZERO);
    let must_stay = (stop.is_closing || doubts::is_earlier_sale(desk, stop)) && desk.is_in_doubt(key);
    (must_stay || sellable.plus(desk.cut_max(key)) < quantity).then_some(sellable)
}

/// Returns all message rates of a position while its strategy's allowance for exits has no room. The
/// successor of a stop would pass them in any case, so only the refusal of the cancel can slow down a
/// bot.
fn rates_against_cancel(desk: DeskView<'_>, position: &PositionKey) -> Vec<Reason> {
    let Some(strategy) = position.holder.strategy() else { return Vec::new() };
    let retry_ms = allowance::allowance_wait_ms(desk, strategy);
    if retry_ms == 0 {
        return Vec::new();
    }

    let mut reasons = Vec::new();
    for key in LimitKey::all(&position.account, Some(strategy), &position.symbol) {
        let rate = desk.trading.configuration.limits(&key).and_then(|limits| limits.message_rate);
        let Some(MessageRate { count, per_ms }) = rate else { continue };
        reasons.push(Reason::MessageRate { scope: key.scope(), count, per_ms, retry_ms });
    }
    reasons
}
