//! Keeps a bot's state files in step with its orders.
//!
//! A bot with state files learns of an order only from the answer, and can end before it has written that
//! down. So its order is unsaved until a saved version of the files follows it, and unclaimed if the grant
//! ends first. The next bot could place such an order again, so until then the strategy takes no entries in
//! that symbol.

use std::collections::BTreeMap;

use crate::desk::{DeskMut, DeskView, protection};
use crate::limits::{ALL_UNSAVED_ORDERS_MAX, EXIT_STATE_BYTES_MAX, UNSAVED_ORDERS_MAX};
use crate::orders::command::{BotState, StateFiles};
use crate::orders::{Intent, Order, OrderId, Reason};
use crate::trading::bots::UnsavedOrder;
use crate::trading::check::Checked;
use crate::trading::controls::{Circumstances, Control};
use crate::trading::{Overlap, PositionKey};
use crate::{Answer, Audit, LeaseName, Refusal, Token};

/// Refuses an entry whose bot may not know all of its orders, or whose successor would not. The state of
/// an exit can use a reserve.
pub(crate) fn with_saved_state(
    desk: DeskView<'_>,
    (intent, overlap): (&Intent, Overlap),
    BotState { change, files }: &BotState,
    checked: Checked,
) -> Checked {
    let is_in_symbol = |(_, position): &(OrderId, &PositionKey)| {
        position.holder.strategy() == Some(&intent.strategy)
            && position.account == intent.account
            && position.symbol == intent.symbol
    };
    let has_room = |reserve| desk.lease_states.has_room(&intent.lease, change, reserve);

    // The first arm that matches gives the reason, and whether an exit passes it. Only a state that is
    // full with its reserve refuses exits too.
    let (reason, spares_exits) = match unclaimed_orders(desk).find(is_in_symbol) {
        _ if !has_room(EXIT_STATE_BYTES_MAX) => (Reason::StateFull, false),
        Some((order, _)) => (Reason::Unclaimed(order), true),
        None if *files == StateFiles::Unsaved => (Reason::StateUnsaved, true),
        None if !has_room(0) => (Reason::StateFull, true),
        None => return checked,
    };

    // `Control::SavedState` applies only to entries.
    let class = desk.risk().classify(intent, overlap.added_quantity(intent.quantity.into()));
    if spares_exits && !Control::SavedState.applies_to(class, Circumstances::default()) {
        return checked;
    }

    let mut reasons = checked.err().unwrap_or_default();
    reasons.push(reason);
    Err(reasons)
}

/// Records a newly authorised order as unsaved, and its other leg if it has one. No bot knows a safety stop.
pub(crate) fn note_unsaved(desk: &mut DeskMut<'_>, id: OrderId) {
    let Some(order) = desk.orders.get(id) else { return };
    let Some(intent) = order.intent() else { return };
    let record = UnsavedOrder { position: order.position_key(), token: intent.token };

    let known = (!protection::is_safety_stop(order)).then_some(id);
    let unsaved = &mut desk.trading.bots.unsaved;
    for leg in known.into_iter().chain(order.other_leg()) {
        unsaved.insert(leg, record.clone());
    }

    // A bot that never writes its files must not fill the memory. Unclaimed orders stay: they stop its
    // entries.
    let same_grant = unsaved.iter().filter(|(_, other)| other.token == record.token);
    let surplus = Vec::from_iter(same_grant.rev().skip(UNSAVED_ORDERS_MAX).map(|(id, _)| *id));
    for id in surplus {
        unsaved.remove(&id);
    }

    // Nor must many such grants. The newest order of a position is enough to stop its entries.
    if unsaved.len() > ALL_UNSAVED_ORDERS_MAX {
        let newest = BTreeMap::from_iter(unsaved.iter().map(|(id, order)| (order.position.clone(), *id)));
        let mut surplus = unsaved.len() - ALL_UNSAVED_ORDERS_MAX;
        unsaved.retain(|id, order| {
            let is_dropped = surplus > 0 && newest[&order.position] != *id;
            surplus -= usize::from(is_dropped);
            !is_dropped
        });
    }
}

/// Records an order as unclaimed although its grant goes on, unless it has closed without a fill.
pub(super) fn note_disowned(desk: &mut DeskMut<'_>, lease: &LeaseName, id: OrderId) {
    let Some(order) = desk.orders.get(id) else { return };
    let position = order.position_key();
    let is_of_consequence = order.is_open() || !order.filled_quantity().is_zero();
    if !is_of_consequence || !desk.view().is_traded_under(&position, lease) {
        return;
    }

    // One order of a position is enough to stop its entries, so a full table takes no second one.
    let unsaved = &mut desk.trading.bots.unsaved;
    if unsaved.len() < ALL_UNSAVED_ORDERS_MAX || unsaved.values().all(|other| other.position != position) {
        // No grant has the serial of this command in its token.
        unsaved.insert(id, UnsavedOrder { position, token: Token::new(desk.clock.epoch, desk.clock.serial) });
    }
}

/// Forgets an unsaved order that has closed without a fill: it has left nothing that a bot must know.
pub(crate) fn follow_unsaved(desk: &mut DeskMut<'_>, order: &Order) {
    let unsaved = &mut desk.trading.bots.unsaved;
    if unsaved.contains_key(&order.id) && !order.is_open() && order.filled_quantity().is_zero() {
        unsaved.remove(&order.id);
    }
}

/// Returns the unsaved orders whose grants have ended, each with its position. A strategy that has left
/// the desk has none.
pub fn unclaimed_orders(desk: DeskView<'_>) -> impl Iterator<Item = (OrderId, &PositionKey)> {
    let is_unclaimed = move |order: &UnsavedOrder| {
        let Some(strategy) = desk.strategy_of(&order.position) else { return false };
        desk.lease_of(&strategy.lease).is_none_or(|lease| lease.token != order.token)
    };
    let unclaimed = desk.trading.bots.unsaved.iter().filter(move |(_, order)| is_unclaimed(order));
    unclaimed.map(|(id, order)| (*id, &order.position))
}

pub(crate) fn is_unclaimed(desk: DeskView<'_>, id: OrderId) -> bool {
    unclaimed_orders(desk).any(|(unclaimed, _)| unclaimed == id)
}

/// Returns the unclaimed orders of the strategies that trade under a lease.
pub fn unclaimed_under(desk: DeskView<'_>, lease: &LeaseName) -> Vec<OrderId> {
    let own = unclaimed_orders(desk).filter(|(_, position)| desk.is_traded_under(position, lease));
    own.map(|(id, _)| id).collect()
}

/// Records that the holder of a lease knows these orders. Those of other leases stay as they are.
pub(super) fn claim_orders(desk: &mut DeskMut<'_>, lease: &LeaseName, orders: &[OrderId]) {
    for id in orders {
        let unsaved = desk.trading.bots.unsaved.get(id);
        if unsaved.is_some_and(|order| desk.view().is_traded_under(&order.position, lease)) {
            desk.trading.bots.unsaved.remove(id);
        }
    }
}

/// Accepts on an operator's word that no bot knows an unclaimed order. Answers whether the order was
/// unclaimed.
pub(crate) fn acknowledge_order(
    desk: &mut DeskMut<'_>,
    id: OrderId,
    audit: Audit,
) -> Result<Answer, Refusal> {
    if !is_unclaimed(desk.view(), id) {
        return Ok(Answer::Changed(false));
    }

    desk.audit(audit)?;
    desk.trading.bots.unsaved.remove(&id);
    Ok(Answer::Changed(true))
}
