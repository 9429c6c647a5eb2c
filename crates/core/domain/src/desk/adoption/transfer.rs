//! Puts external orders under a strategy's lease, kill switch and limits.
//!
//! An adoption must never move a fill: an operator may have assigned that already. An order that has closed
//! since the operator saw it is adopted all the same, so that its bot learns what became of it.

use super::checks;
use crate::desk::protection::{self, Event, PositionStops};
use crate::desk::{DeskMut, DeskView, kill_switch, order_store};
use crate::limits::ADOPTED_ORDERS_MAX;
use crate::orders::command::Adoption;
use crate::orders::reason::Field;
use crate::orders::{Order, OrderId, Reason};
use crate::trading::Market;
use crate::trading::venue::Valuation;
use crate::{Answer, Audit, LogTime, Refusal, Serial, StrategyId, level};

/// Applies an adoption. Answers whether it had an order that was not the strategy's yet.
pub(crate) fn adopt_orders(
    desk: &mut DeskMut<'_>,
    adoption: &Adoption,
    audit: Audit,
) -> Result<Answer, Refusal> {
    if adoption.orders.len() > ADOPTED_ORDERS_MAX {
        return Err(Refusal::TooLarge);
    }
    if checks::obstacle_to_adoption(desk.view(), adoption).is_some() {
        return Ok(Answer::order_refused(vec![Reason::NotPermitted(Field::Order)]));
    }

    let orders = Vec::from_iter(checks::newly_adopted(desk.view(), adoption).map(|order| order.id));
    if orders.is_empty() {
        return Ok(Answer::Changed(false));
    }

    desk.audit(audit)?;
    let relying = protection::covers_of_moved_stops(desk.view());
    for id in orders {
        give_order(desk, id, adoption.strategy.clone(), Some(desk.clock.now));

        let position = desk.orders.get(id).expect("the order was just stored").position_key();
        kill_switch::note_adopted_stops(desk, &position);
    }

    for (key, cover_before) in relying {
        if PositionStops::of(desk.view(), &key).cover().quantity < cover_before {
            protection::on(desk, Event::RestoredStopTaken(&key));
        }
    }
    Ok(Answer::Changed(true))
}

/// Lets the open external orders on futures follow their symbols to new owners, as the positions do. An
/// adopted order stays with its strategy, like one that it has submitted.
pub(crate) fn move_orders_to_owners(desk: &mut DeskMut<'_>) {
    if desk.clock.level < level::ADOPTION {
        return;
    }

    let mut moves = Vec::new();
    for order in desk.orders.before(OrderId(Serial(u64::MAX)), |stage| stage.end.is_none()) {
        if order.acting_strategy().is_none()
            && order.market == Market::Linear
            && let Some(owner) = desk.trading.configuration.owner_of(order.account(), order.symbol())
            && order.strategy() != Some(owner)
        {
            moves.push((order.id, owner.clone()));
        }
    }

    for (id, owner) in moves {
        give_order(desk, id, owner, None);
    }
}

/// Makes a strategy the owner of an external order. Its earlier fills stay in the position that has them.
fn give_order(desk: &mut DeskMut<'_>, id: OrderId, owner: StrategyId, adopted_at: Option<LogTime>) {
    let mut order = (**desk.orders.get(id).expect("the order was just read")).clone();
    let former = order.position_key();
    order.set_owner(owner, adopted_at);

    // A booking stands for fills, and a new price would book it again, for the new owner.
    if order.is_adopted() && order.end_at_venue().is_none() && order.booking().is_none() {
        order.valuation = valuation_by_terms(desk.view(), &order);
    }
    order.changed(desk.clock.serial, desk.clock.now);

    desk.trading.reserves.release(&former.owner(), id);
    kill_switch::leave_mass_cancels(desk, &order);
    order_store::put_order(desk, order);
    order_store::follow_position(desk, &former);
}

/// Returns the valuation with which an adopted order counts towards limits on notionals.
fn valuation_by_terms(desk: DeskView<'_>, order: &Order) -> Option<Valuation> {
    let instrument = desk.trading.configuration.instrument_of(order.account(), order.symbol())?;
    let wall_ms = desk.clock.wall_ms().unwrap_or_default();
    let market_price = desk.trading.market_price(order.account(), order.symbol(), wall_ms);

    let (_, terms) = order.venue.terms.as_ref()?;
    let price = terms.price.or(terms.conditions.stop_price).or(market_price)?;
    Some(instrument.valuation(price))
}
