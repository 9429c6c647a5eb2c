//! Finds the causes for which an adoption is refused. Above all, it must never cost a position its stop.

use std::collections::BTreeSet;
use std::fmt;

use crate::StrategyId;
use crate::desk::DeskView;
use crate::desk::protection::{self, PositionStops};
use crate::orders::command::Adoption;
use crate::orders::reason::Field;
use crate::orders::table::Row;
use crate::orders::{Order, OrderId, Reason, StopKind};
use crate::trading::account::AccountMode;
use crate::trading::{Holder, Market, PositionKey, Subject};

/// Cause for which a whole adoption is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdoptionObstacle {
    /// The desk lacks the account or the strategy.
    UnknownName(Field),
    /// The strategy may not trade on the account.
    ForeignAccount,
    DirectAccount,
    /// The account has no such order in memory.
    UnknownOrder(OrderId),
    /// The strategy may not trade the symbol of the order.
    ForeignSymbol(OrderId),
    /// The order is of this strategy, which can still act on it.
    Taken(OrderId, StrategyId),
    Forced(OrderId),
    /// No report has had the terms of the order, or the trigger of an open stop.
    Undescribed(OrderId),
    /// The stop is still open in the log, but its triggered order is an external order of its own already.
    Triggered(OrderId),
    /// This leg of an order list would stay behind.
    OtherLeg(OrderId),
    /// The mass cancel of this scope would cancel the stop. The text has the cause and the remedy.
    StopCanceled(OrderId, Subject, &'static str),
}

/// Returns the first cause for which an adoption is refused now.
pub fn obstacle_to_adoption(desk: DeskView<'_>, adoption: &Adoption) -> Option<AdoptionObstacle> {
    let configuration = &desk.trading.configuration;
    let Some(account) = configuration.account(&adoption.account) else {
        return Some(AdoptionObstacle::UnknownName(Field::Account));
    };
    let Some(strategy) = configuration.strategy(&adoption.strategy) else {
        return Some(AdoptionObstacle::UnknownName(Field::Strategy));
    };
    if !strategy.accounts.contains(&account.id) {
        return Some(AdoptionObstacle::ForeignAccount);
    }
    if account.mode != AccountMode::Gateway {
        return Some(AdoptionObstacle::DirectAccount);
    }

    let is_known = |id: OrderId| desk.orders.get(id).is_some_and(|order| *order.account() == account.id);
    if let Some(id) = adoption.orders.iter().find(|id| !is_known(**id)) {
        return Some(AdoptionObstacle::UnknownOrder(*id));
    }

    let of_one_order = newly_adopted(desk, adoption).find_map(|order| {
        let awaits_terms = order.stop_kind() == Some(StopKind::Unknown) && order.end_at_venue().is_none();
        obstacle_to_adopting(desk, order, &adoption.strategy)
            // A selection includes such a stop: its bot must not move in without it.
            .or_else(|| awaits_terms.then_some(AdoptionObstacle::Undescribed(order.id)))
            .or_else(|| leg_left_behind(desk, order, adoption))
    });

    of_one_order.or_else(|| {
        let is_open_stop = |order: &&Row| order.may_be_stop_loss() && order.end_at_venue().is_none();
        let stops = newly_adopted(desk, adoption).filter(is_open_stop);
        let positions = BTreeSet::from_iter(stops.map(|stop| position_under(stop, &adoption.strategy)));
        positions.iter().find_map(|position| mass_cancel_against(desk, position, adoption))
    })
}

/// Returns the cause for which a strategy cannot get an order, whatever else it adopts.
pub(super) fn obstacle_to_adopting(
    desk: DeskView<'_>,
    order: &Order,
    strategy: &StrategyId,
) -> Option<AdoptionObstacle> {
    let configuration = &desk.trading.configuration;

    // An adopted order can move on once its strategy has left the desk, or has lost the symbol.
    let is_stranded = order.is_adopted() && configuration.missing_name(&order.position_key()).is_some();
    if let Some(holder) = order.acting_strategy().filter(|_| !is_stranded) {
        return Some(AdoptionObstacle::Taken(order.id, holder.clone()));
    }

    if order.forced().is_some() {
        Some(AdoptionObstacle::Forced(order.id))
    } else if order.venue.terms.is_none() {
        Some(AdoptionObstacle::Undescribed(order.id))
    } else if configuration.missing_name(&position_under(order, strategy)).is_some() {
        Some(AdoptionObstacle::ForeignSymbol(order.id))
    } else {
        has_triggered_apart(desk, order).then_some(AdoptionObstacle::Triggered(order.id))
    }
}

/// Returns whether the log has the triggered order of an open stop on futures as an order of its own. If
/// the stop were adopted, it would wait for that order forever.
fn has_triggered_apart(desk: DeskView<'_>, stop: &Order) -> bool {
    if stop.is_adopted() || stop.venue_stop_id().is_none() || stop.end_at_venue().is_some() {
        return false;
    }

    let mut later = desk.orders.iter().rev().take_while(|order| order.id > stop.id);
    later.any(|order| order.shares_client_id(stop) && order.venue_order_id().is_some())
}

/// Names a leg of an order's list that the adoption lacks. The venue cancels the legs together, so they
/// must have one owner.
fn leg_left_behind(desk: DeskView<'_>, order: &Order, adoption: &Adoption) -> Option<AdoptionObstacle> {
    let is_included =
        |leg: &Order| adoption.orders.contains(&leg.id) || leg.acting_strategy() == Some(&adoption.strategy);
    let left = desk.orders.legs_of(order).find(|leg| !is_included(leg))?;
    Some(AdoptionObstacle::OtherLeg(left.id))
}

/// Names the mass cancel that would take a stop-loss order of a position after an adoption: an adopted
/// one, or one that it displaces.
fn mass_cancel_against(
    desk: DeskView<'_>,
    position: &PositionKey,
    adoption: &Adoption,
) -> Option<AdoptionObstacle> {
    let open = open_after(desk, adoption, position);
    let protective = PositionStops::among(desk, position, open.iter().collect()).kept();
    let is_at_stake =
        |stop: &&Row| stop.may_be_stop_loss() && !stop.is_by_hand() && !protection::is_leaving(desk, stop);

    let risk = desk.risk();
    for subject in risk.subjects_of(position, None) {
        let Some(running) = desk.trading.switches.mass_cancels.get(&subject) else { continue };

        for stop in open.iter().filter(is_at_stake) {
            let cause = if running.cancels_stops_on(stop.market) {
                "it keeps no stops; release the switch first"
            } else if protective.contains(&stop.id) {
                continue;
            } else if stop.market == Market::Linear && !desk.protects(position) {
                "that stop is not reducing, and the stored desk does not protect its position yet; apply the desk file once, or release the switch first"
            } else {
                "that stop would not fit the strategy's position beside its other stops; on Spot assign the position, or release the switch first"
            };
            return Some(AdoptionObstacle::StopCanceled(stop.id, subject, cause));
        }
    }
    None
}

/// Returns the open orders of a position as they would be after an adoption, the oldest first.
fn open_after(desk: DeskView<'_>, adoption: &Adoption, position: &PositionKey) -> Vec<Row> {
    let mut open = Vec::new();
    for row in desk.orders.open_in(&position.account, &position.symbol) {
        let mut order = Row::clone(row);
        if adoption.orders.contains(&order.id) {
            Row::make_mut(&mut order).set_owner(adoption.strategy.clone(), Some(desk.clock.now));
        }
        if order.position_key() == *position {
            open.push(order);
        }
    }
    open
}

/// Returns the orders of an adoption that its strategy has not adopted before.
pub(super) fn newly_adopted<'a>(desk: DeskView<'a>, adoption: &'a Adoption) -> impl Iterator<Item = &'a Row> {
    let orders = adoption.orders.iter().filter_map(|id| desk.orders.get(*id));
    orders.filter(|order| !order.is_adopted() || order.strategy() != Some(&adoption.strategy))
}

/// Returns the position for which an order counts once a strategy has adopted it.
pub(super) fn position_under(order: &Order, strategy: &StrategyId) -> PositionKey {
    order.position_key().held_by(Holder::Strategy(strategy.clone()))
}

impl fmt::Display for AdoptionObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownName(field) => write!(f, "{}", Reason::Unknown(*field)),
            Self::ForeignAccount => write!(f, "{}", Reason::NotPermitted(Field::Account)),
            Self::DirectAccount => {
                f.write_str("only orders of a gateway account can be adopted: on a direct one the bot follows its orders itself")
            }
            Self::UnknownOrder(order) => write!(f, "the account has no order {order}, or it has moved to the history"),
            Self::ForeignSymbol(order) => {
                write!(f, "the strategy may not trade the symbol of order {order}; add that to the desk file first")
            }
            Self::Taken(order, strategy) => write!(f, "order {order} belongs to strategy {strategy} already"),
            Self::Forced(order) => write!(f, "the exchange itself has placed order {order}, so no bot can act on it"),
            Self::Undescribed(order) => write!(f, "the exchange has not shown the terms of order {order} yet; retry"),
            Self::Triggered(order) => write!(f, "stop {order} has triggered, and its order is listed by itself"),
            Self::OtherLeg(order) => write!(f, "order {order} is in the same order list; adopt all legs or none"),
            Self::StopCanceled(order, subject, cause) => {
                write!(f, "the kill switch of {subject} would cancel stop {order}, because {cause}")
            }
        }
    }
}
