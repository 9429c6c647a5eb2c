//! Keeps a bot's state in step with its orders.
//!
//! An order can carry a change of its lease's state, which happens when the order is authorised, and so
//! exactly once.
//!
//! A bot with state files learns of an order only from the answer, and can end before it has written that
//! down. So its order is *unsaved* until a saved version of the files follows it, and *unclaimed* if the
//! grant ends first. The successor could place such an order again, so the strategy takes no entries in that
//! symbol meanwhile.
//!
//! A *grant* is one holding of a lease, under one fencing token. An *exit* makes its strategy's position
//! smaller, and any other order is an *entry*.

use std::collections::BTreeMap;

use super::State;
use crate::limits::{ALL_UNSAVED_ORDERS_MAX, EXIT_STATE_BYTES_MAX, UNSAVED_ORDERS_MAX};
use crate::orders::command::{BotState, OrderAction, OrderAnswer, StateFiles};
use crate::orders::id::OrderId;
use crate::orders::intent::Intent;
use crate::orders::order::Order;
use crate::orders::reason::Reason;
use crate::trading::bots::UnsavedOrder;
use crate::trading::check::Checked;
use crate::trading::controls::{Choices, Control};
use crate::trading::{Overlap, PositionKey};
use crate::{Answer, Audit, LeaseName, Position, Refusal};

// Orders.
impl State {
    /// Runs a command on an order. If that authorises a new order, the state that it carries changes too.
    pub(super) fn order_with_state(&mut self, at: Position, action: OrderAction) -> Result<Answer, Refusal> {
        let Some(submit) = action.submit().filter(|submit| submit.state != BotState::default()) else {
            return self.order_action(at, action);
        };
        let lease = submit.intent.lease.clone();
        let BotState { change, files } = submit.state.clone();

        // Check first: once the order is authorised, its change must not fail.
        change.check_limits()?;

        let is_replacement = matches!(action, OrderAction::Replace(_));
        let answer = self.order_action(at, action)?;
        let Some(order) = authorized_order(&answer) else { return Ok(answer) };

        // The product always makes the change: the exception is a planted bug for the checkers.
        if !(is_replacement && planted::is_active(planted::Bug::OrderWithoutState)) {
            self.lease_states.change(&lease, change, self.serial, self.now);
        }
        if files != StateFiles::None {
            self.note_unsaved(order);
        }
        Ok(answer)
    }

    /// Refuses an entry whose bot may not know all of its orders, or whose successor would not. The state of
    /// an exit can use a reserve.
    pub(super) fn with_saved_state(
        &self,
        (intent, overlap): (&Intent, Overlap),
        BotState { change, files }: &BotState,
        checked: Checked,
    ) -> Checked {
        let is_in_symbol = |(_, position): &(OrderId, &PositionKey)| {
            position.holder.strategy() == Some(&intent.strategy)
                && position.account == intent.account
                && position.symbol == intent.symbol
        };
        let has_room = |reserve| self.lease_states.has_room(&intent.lease, change, reserve);

        // The first arm that matches gives the reason, and whether an exit passes it. Only a state that is
        // full with its reserve refuses exits too.
        let (reason, spares_exits) = match self.unclaimed_orders().find(is_in_symbol) {
            _ if !has_room(EXIT_STATE_BYTES_MAX) => (Reason::StateFull, false),
            Some((order, _)) => (Reason::Unclaimed(order), true),
            None if *files == StateFiles::Unsaved => (Reason::StateUnsaved, true),
            None if !has_room(0) => (Reason::StateFull, true),
            None => return checked,
        };

        // `Control::SavedState` applies only to entries.
        let class = self.desk().classify(intent, overlap.added_quantity(intent.quantity.into()));
        if spares_exits && !Control::SavedState.applies_to(class, Choices::default()) {
            return checked;
        }

        let mut reasons = checked.err().unwrap_or_default();
        reasons.push(reason);
        Err(reasons)
    }

    /// Records a newly authorised order as unsaved, and its other leg if it has one.
    fn note_unsaved(&mut self, id: OrderId) {
        let Some(order) = self.orders.get(id) else { return };
        let Some(intent) = order.intent() else { return };
        let record = UnsavedOrder { position: order.position_key(), token: intent.token };

        let unsaved = &mut self.trading.bots.unsaved;
        for leg in std::iter::once(id).chain(order.other_leg()) {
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
        self.trading_touched.records = true;
    }

    /// Forgets an unsaved order that has closed without a fill: it has left nothing that a bot must know.
    pub(super) fn follow_unsaved(&mut self, order: &Order) {
        let unsaved = &mut self.trading.bots.unsaved;
        if unsaved.contains_key(&order.id) && !order.is_open() && order.filled_quantity().is_zero() {
            unsaved.remove(&order.id);
        }
    }
}

// Claims.
impl State {
    /// Returns the unsaved orders whose grants have ended, each with its position. A strategy that has left
    /// the desk has none.
    pub fn unclaimed_orders(&self) -> impl Iterator<Item = (OrderId, &PositionKey)> {
        let is_unclaimed = |order: &UnsavedOrder| {
            let Some(strategy) = self.strategy_of(&order.position) else { return false };
            self.lease_of(&strategy.lease).is_none_or(|lease| lease.token != order.token)
        };
        let unclaimed = self.trading.bots.unsaved.iter().filter(move |(_, order)| is_unclaimed(order));
        unclaimed.map(|(id, order)| (*id, &order.position))
    }

    /// Returns whether an order has added to a position of which a part has no confirmed stop. An order that
    /// has left the memory counts as an entry, because its side is unknown.
    pub fn is_entry_without_stop(&self, id: OrderId, position: &PositionKey) -> bool {
        let closing_side = self.desk().closing_side(position);
        let is_exit = self.orders.get(id).is_some_and(|order| order.side() == Some(closing_side));
        !is_exit && !self.is_dust(position, self.cover(position).uncovered)
    }

    pub(super) fn is_unclaimed(&self, id: OrderId) -> bool {
        self.unclaimed_orders().any(|(unclaimed, _)| unclaimed == id)
    }

    /// Returns the unclaimed orders of the strategies that trade under a lease.
    pub fn unclaimed_under(&self, lease: &LeaseName) -> Vec<OrderId> {
        let own = self.unclaimed_orders().filter(|(_, position)| self.is_traded_under(position, lease));
        own.map(|(id, _)| id).collect()
    }

    /// Records that the holder of a lease knows these orders. Those of other leases stay as they are.
    pub(super) fn claim_orders(&mut self, lease: &LeaseName, orders: &[OrderId]) {
        for id in orders {
            let unsaved = self.trading.bots.unsaved.get(id);
            if unsaved.is_some_and(|order| self.is_traded_under(&order.position, lease)) {
                self.trading.bots.unsaved.remove(id);
                self.trading_touched.records = true;
            }
        }
    }

    /// Accepts on an operator's word that no bot knows an unclaimed order. Answers whether the order was
    /// unclaimed.
    pub(super) fn acknowledge_order(
        &mut self,
        at: Position,
        id: OrderId,
        audit: Audit,
    ) -> Result<Answer, Refusal> {
        if !self.is_unclaimed(id) {
            return Ok(Answer::Changed(false));
        }

        self.audit(at, audit)?;
        self.trading.bots.unsaved.remove(&id);
        self.trading_touched.records = true;
        Ok(Answer::Changed(true))
    }

    /// Returns whether a position belongs to a strategy that trades under this lease.
    pub(super) fn is_traded_under(&self, position: &PositionKey, lease: &LeaseName) -> bool {
        self.strategy_of(position).is_some_and(|strategy| strategy.lease == *lease)
    }
}

/// Returns the order that a command has authorised.
fn authorized_order(answer: &Answer) -> Option<OrderId> {
    let Answer::Order(answer) = answer else { return None };
    match **answer {
        OrderAnswer::Authorized { order, .. } | OrderAnswer::Replacing { order, .. } => Some(order),
        _ => None,
    }
}
